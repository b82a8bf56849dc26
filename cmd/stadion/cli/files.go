package cli

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/definitions"
	"stadion/marathonapi/status"
)

// definition is an app, pod, group or job as somebody wrote it. Numbers keep their digits.
type definition map[string]any

// document is a definition and the file that it stands in.
type document struct {
	definition
	file string
}

func decodeDefinition(text []byte) (d definition, err error) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	return d, decoder.Decode(&d)
}

func (d definition) json() json.RawMessage {
	text, _ := json.Marshal(d) // it was JSON before
	return text
}

func (d definition) kind() status.Kind {
	switch {
	case d["containers"] != nil:
		return status.Pod
	case d["apps"] != nil || d["groups"] != nil:
		return status.Group
	}
	return status.App
}

// id is empty where there is none, or a bad one.
func (d definition) id(base core.PathID) core.PathID {
	text, _ := d["id"].(string)
	if id, err := core.ParsePath(text, base); err == nil && text != "" {
		return id
	}
	return ""
}

// specs adds an app or pod, or all of a group, to a map.
func (d definition) specs(base core.PathID, into map[core.PathID]definition) {
	id := d.id(base)
	if d.kind() != status.Group {
		into[id] = d
		return
	}
	apps, _ := d["apps"].([]any)
	groups, _ := d["groups"].([]any)
	for n, child := range slices.Concat(apps, groups) {
		if child, ok := child.(map[string]any); ok && (n < len(apps) || definition(child).kind() == status.Group) {
			definition(child).specs(id, into)
		}
	}
}

// object is the one under a name, which is made where there is none.
func (d definition) object(name string) definition {
	inner, ok := d[name].(map[string]any)
	if !ok {
		inner = map[string]any{}
		d[name] = inner
	}
	return inner
}

// keepInstances gives definitions that name no number of instances the present one (U-35), for the requests of
// Marathon's API, which would make it 1.
func keepInstances(b backend, all []definition) error {
	specs := map[core.PathID]definition{}
	for _, d := range all {
		d.specs(core.Root, specs)
	}
	list, err := b.apps("", "", 0)
	if err != nil {
		return err
	}
	for _, row := range list.Rows {
		d, named := specs[row.ID]
		if named && d.kind() == status.Pod {
			d = d.object("scaling")
			d["kind"] = "fixed"
		}
		if named && d["instances"] == nil {
			d["instances"] = row.Wanted
		}
	}
	return nil
}

var extensions = []string{".json", ".yaml", ".yml"}

// expand is a file, or those of a directory that hold definitions.
func expand(name string) (files []string) {
	entries, err := os.ReadDir(name)
	if err != nil {
		return []string{name} // reading it tells what is wrong
	}
	for _, e := range entries {
		if !e.IsDir() && !strings.HasPrefix(e.Name(), ".") && slices.Contains(extensions, filepath.Ext(e.Name())) {
			files = append(files, filepath.Join(name, e.Name()))
		}
	}
	return files
}

func (c *call) readFile(name string) ([]byte, error) {
	if name == "-" {
		return c.readInput()
	}
	text, err := os.ReadFile(name)
	if err != nil {
		return nil, fail(exitUsage, "%w", err)
	}
	return text, nil
}

// readDocuments reads files, directories, and stdin for "-". Each has to hold something: an empty one is mostly what a
// step before has left when it failed.
func (c *call) readDocuments(names []string) (all []document, err error) {
	for _, name := range names {
		files := expand(name)
		if len(files) == 0 {
			return nil, fail(exitUsage, "%s holds no file that ends in %s.", name, strings.Join(extensions, ", "))
		}
		for _, file := range files {
			text, err := c.readFile(file)
			if err != nil {
				return nil, err
			}
			if file == "-" {
				file = "stdin"
			}
			list, err := parseDefinitions(text)
			if err != nil {
				return nil, fail(exitUsage, "%s: %w", file, err).help("An example: stadion init")
			}
			for _, d := range list {
				all = append(all, document{d, file})
			}
		}
	}
	return all, nil
}

var documentStart = regexp.MustCompile(`(?m)^---(?:\s|$)`)

// parseDefinitions reads JSON or YAML: objects, one after the other or in lists.
func parseDefinitions(text []byte) (all []definition, err error) {
	if text, err = asJSON(bytes.TrimPrefix(text, []byte("\ufeff"))); err != nil {
		return nil, err
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	for {
		var v any
		if err := decoder.Decode(&v); err == io.EOF {
			break
		} else if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
			return nil, fmt.Errorf("line %d: %w", 1+bytes.Count(text[:syntax.Offset], []byte("\n")), err)
		} else if err != nil {
			return nil, errors.New("it ends in the middle of a definition")
		}
		list, many := v.([]any)
		if !many && v != nil {
			list = []any{v}
		}
		for _, item := range list {
			d, ok := item.(map[string]any)
			if !ok {
				return nil, errors.New("a definition is an object of JSON or YAML")
			}
			all = append(all, d)
		}
	}
	if len(all) == 0 {
		return nil, errors.New("it holds no definition")
	}
	return all, nil
}

func asJSON(text []byte) (out []byte, err error) {
	if bytes.IndexAny(bytes.TrimSpace(text), "{[") == 0 {
		return text, nil
	}
	before := "" // as many lines as went before, so that errors name the right one
	for _, part := range documentStart.Split(string(text), -1) {
		converted, err := yaml.YAMLToJSONStrict([]byte(before + part))
		if err != nil {
			return nil, err
		}
		out = append(append(out, converted...), '\n')
		before += strings.Repeat("\n", strings.Count(part, "\n")+1)
	}
	return out, nil
}

// validate checks by the server's own rules. What depends on its flags, or on other apps, is taken to be allowed.
func (c *call) validate(args []string) error {
	all, err := c.readDocuments(args)
	if err != nil {
		return err
	}
	var problems []string
	for _, d := range all {
		if err := d.check(); err != nil {
			problems = append(problems, fmt.Sprintf("%s: %v", d.file, failed(err).Err))
		} else {
			c.out.line("%s: the %s %s is valid", d.file, d.kind(), d.id(core.Root))
		}
	}
	if len(problems) > 0 {
		return fail(exitUsage, "%s", strings.Join(problems, "\n")).help("An example: stadion init")
	}
	return nil
}

func (d definition) check() (err error) {
	role, _ := d["role"].(string)
	rules := definitions.Config{MesosRole: cmp.Or(role, "marathon"), DefaultNetworkName: "default",
		Features: map[string]bool{definitions.FeatureSecrets: true, definitions.FeatureExternalVolumes: true,
			definitions.FeatureGPUs: true}}
	if accepted, _ := d["acceptedResourceRoles"].([]any); role == "" {
		for _, name := range accepted {
			if name != "*" {
				rules.MesosRole = fmt.Sprint(name)
			}
		}
	}
	switch empty := state.New(); d.kind() {
	case status.Group:
		var change core.Change
		if change, err = rules.PutGroup(core.Root, d.json(), false, empty); err == nil {
			err = rules.CheckChange(empty, change)
		}
	case status.Pod:
		_, err = rules.CreatePod(d.json(), empty)
	default:
		_, err = rules.CreateApp(d.json(), empty)
	}
	return err
}

// The example names no number of instances, so that deploying it again does not undo a scaling (U-35).
const (
	example = `{
  "id": %q,
  %s,
  "cpus": 0.1,
  "mem": 128,
  "healthChecks": [{"protocol": "HTTP", "path": "/", "intervalSeconds": 2, "timeoutSeconds": 1}]
}
`
	exampleCommand = `"cmd": "mkdir www && cd www && echo Hello from $MARATHON_APP_ID > index.html && ` +
		`exec python3 -u -m http.server --bind $HOST $PORT0"`
	exampleImage = `"container": {
    "type": "DOCKER",
    "docker": {"image": %q},
    "portMappings": [{"containerPort": %d, "hostPort": 0}]
  },
  "networks": [{"mode": "container/bridge"}]`
)

func (c *call) printExample(args []string) error {
	id, err := parseID(cmp.Or(arg(args, 0), "/hello"))
	if err != nil {
		return err
	}
	what := exampleCommand
	if c.image != "" {
		what = fmt.Sprintf(exampleImage, c.image, c.port)
	}
	_, err = fmt.Fprintf(c.out, example, id, what)
	return err
}
