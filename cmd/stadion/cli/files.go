package cli

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"stadion/core"
	"stadion/marathonapi/schema"
	"stadion/marathonapi/types"
)

// definition is an app, pod, group or job as the user wrote it. Numbers are kept as json.Number to preserve their
// digits.
type definition map[string]any

// document is a definition together with its source file and position.
type document struct {
	definition
	file       string
	schemaKind schema.Kind
	location   *schema.Location
}

// stdinName is the name of the standard input in messages.
const stdinName = "stdin"

func decodeDefinition(data []byte) (d definition, err error) {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	return d, decoder.Decode(&d)
}

func (d definition) toJSON() json.RawMessage {
	data, _ := json.Marshal(d) // cannot fail: d was decoded from JSON
	return data
}

func (d definition) kind() types.Kind {
	switch schema.KindOf(d) {
	case schema.Pod:
		return types.KindPod
	case schema.Group:
		return types.KindGroup
	}
	return types.KindApp
}

// id returns the definition's ID resolved against base, or "" if the ID is missing or invalid.
func (d definition) id(base core.PathID) core.PathID {
	rawID, _ := d["id"].(string)
	if id, err := core.ParsePath(rawID, base); err == nil && rawID != "" {
		return id
	}
	return ""
}

// collectSpecs adds the app or pod to the given map. For a group, it adds the apps of the group and its subgroups.
func (d definition) collectSpecs(base core.PathID, specs map[core.PathID]definition) {
	id := d.id(base)
	if d.kind() != types.KindGroup {
		specs[id] = d
		return
	}
	apps, _ := d["apps"].([]any)
	groups, _ := d["groups"].([]any)
	for n, child := range slices.Concat(apps, groups) {
		if child, ok := child.(map[string]any); ok && (n < len(apps) || definition(child).kind() == types.KindGroup) {
			definition(child).collectSpecs(id, specs)
		}
	}
}

// ensureObject returns the nested object with the given name, creating it if necessary.
func (d definition) ensureObject(name string) definition {
	inner, ok := d[name].(map[string]any)
	if !ok {
		inner = map[string]any{}
		d[name] = inner
	}
	return inner
}

// keepInstanceCounts fills in the current instance count in every definition that omits it. Marathon's API would
// otherwise reset the count to 1.
func keepInstanceCounts(b backend, defs []definition) error {
	specs := map[core.PathID]definition{}
	for _, d := range defs {
		d.collectSpecs(core.Root, specs)
	}
	list, err := b.listApps("", "", 0)
	if err != nil {
		return err
	}
	for _, row := range list.Rows {
		d, found := specs[row.ID]
		if found && d.kind() == types.KindPod {
			d = d.ensureObject("scaling")
			d["kind"] = "fixed"
		}
		if found && d["instances"] == nil {
			d["instances"] = row.InstanceCount()
		}
	}
	return nil
}

var definitionExtensions = []string{".json", ".yaml", ".yml"}

// expandDirectory returns the JSON and YAML files in the directory name. If name is not a directory, it returns name itself.
func expandDirectory(name string) (files []string) {
	entries, err := os.ReadDir(name)
	if err != nil {
		return []string{name} // Any error is reported when the file is read.
	}
	for _, e := range entries {
		if !e.IsDir() && !strings.HasPrefix(e.Name(), ".") && slices.Contains(definitionExtensions, filepath.Ext(e.Name())) {
			files = append(files, filepath.Join(name, e.Name()))
		}
	}
	return files
}

func (c *invocation) readFile(name string) ([]byte, error) {
	if name == "-" {
		return c.readStdin()
	}
	data, err := os.ReadFile(name)
	if err != nil {
		return nil, exitErrorf(exitUsage, "%w", err)
	}
	return data, nil
}

// readDocuments reads definitions from files and directories, and from stdin for "-". An empty input is an error,
// because it usually means that an earlier step of a pipeline failed.
func (c *invocation) readDocuments(names []string) (docs []document, err error) {
	for _, name := range names {
		files := expandDirectory(name)
		if len(files) == 0 {
			return nil, exitErrorf(exitUsage, "Directory %s contains no definition files (%s).", name,
				strings.Join(definitionExtensions, ", "))
		}
		for _, file := range files {
			data, err := c.readFile(file)
			if err != nil {
				return nil, err
			}
			if file == "-" {
				file = stdinName
			}
			data = bytes.TrimPrefix(data, []byte("\ufeff"))
			defs, err := parseDefinitions(data)
			if err != nil {
				return nil, exitErrorf(exitUsage, "%s: %w", file, err).withHint("Print an example: stadion init")
			}
			locations := schema.Locate(data)
			if len(locations) != len(defs) {
				locations = make([]*schema.Location, len(defs))
			}
			for n, d := range defs {
				docs = append(docs, document{d, file, schema.KindOf(d), locations[n]})
			}
		}
	}
	return docs, nil
}

// ReadDefinitions reads files and directories like the deploy command, but includes subdirectories. It calls visit with
// the JSON of each app and pod, including those inside groups. The ID in that JSON is absolute.
func ReadDefinitions(ctx context.Context, names []string, visit func(file string, isPod bool, text []byte)) error {
	var expanded []string
	for _, name := range names {
		expanded = append(expanded, findDefinitionDirs(name)...)
	}
	documents, err := (&invocation{ctx: ctx, in: os.Stdin, log: newStream(os.Stderr)}).readDocuments(expanded)
	for _, doc := range documents {
		specs := map[core.PathID]definition{}
		doc.collectSpecs(core.Root, specs)
		for _, id := range slices.Sorted(maps.Keys(specs)) {
			if id != "" {
				specs[id]["id"] = id
			}
			visit(doc.file, specs[id].kind() == types.KindPod, specs[id].toJSON())
		}
	}
	return err
}

// findDefinitionDirs walks the given path and returns the directories that contain definition files. If there are none,
// it returns the path itself.
func findDefinitionDirs(name string) (dirs []string) {
	_ = filepath.WalkDir(name, func(path string, entry os.DirEntry, err error) error {
		switch {
		case err != nil || !entry.IsDir():
		case path != name && strings.HasPrefix(entry.Name(), "."):
			return filepath.SkipDir
		case len(expandDirectory(path)) > 0:
			// expandDirectory also returns a result for an unreadable directory, so that the error is reported when it
			// is read.
			dirs = append(dirs, path)
		}
		return nil
	})
	if len(dirs) == 0 {
		return []string{name}
	}
	return dirs
}

var yamlSeparator = regexp.MustCompile(`(?m)^---(?:\s|$)`)

// parseDefinitions parses JSON or YAML that contains a sequence of objects or of lists of objects.
func parseDefinitions(data []byte) (defs []definition, err error) {
	if data, err = convertToJSON(data); err != nil {
		return nil, err
	}
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	for {
		var v any
		if err := decoder.Decode(&v); err == io.EOF {
			break
		} else if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
			return nil, fmt.Errorf("line %d: %w", 1+bytes.Count(data[:syntax.Offset], []byte("\n")), err)
		} else if err != nil {
			return nil, errors.New("unexpected end of input in a definition")
		}
		list, isList := v.([]any)
		if !isList && v != nil {
			list = []any{v}
		}
		for _, item := range list {
			d, ok := item.(map[string]any)
			if !ok {
				return nil, errors.New("a definition must be a JSON or YAML object")
			}
			defs = append(defs, d)
		}
	}
	if len(defs) == 0 {
		return nil, errors.New("no definitions found")
	}
	return defs, nil
}

func convertToJSON(data []byte) (out []byte, err error) {
	if schema.IsJSON(data) {
		return data, nil
	}
	padding := "" // Pad each document with blank lines so that errors report the line number in the file.
	for _, part := range yamlSeparator.Split(string(data), -1) {
		converted, err := yaml.YAMLToJSONStrict([]byte(padding + part))
		if err != nil {
			return nil, err
		}
		out = append(append(out, converted...), '\n')
		padding += strings.Repeat("\n", strings.Count(part, "\n")+1)
	}
	return out, nil
}

// These templates make up the app that "stadion init" prints. The app omits the instance count, so that deploying it
// again does not undo scaling.
const (
	exampleApp = `{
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

func (c *invocation) printExample(o *initOptions, args []string) error {
	if c.command.Flags().Changed("example") {
		return c.printNamedExample(o, args)
	}
	if o.job {
		return c.printExampleJob(o, optionalArg(args, 0))
	}
	id, err := parseID(cmp.Or(optionalArg(args, 0), "/hello"))
	if err != nil {
		return err
	}
	workload := exampleCommand
	if o.image != "" {
		workload = fmt.Sprintf(exampleImage, o.image, o.port)
	}
	_, err = fmt.Fprintf(c.out, exampleApp, id, workload)
	return err
}
