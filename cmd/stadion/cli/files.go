package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/core"
	"stadion/core/format"
	"stadion/core/textfile"
	"stadion/marathonapi/checks/schema"
	"stadion/marathonapi/definitions/editable"
	"stadion/marathonapi/types"
)

// definition is an app, pod, group or job as the user wrote it.
type definition = editable.Definition

// document is a definition together with its source file and position.
type document struct {
	definition
	source     string // the JSON before its variables were replaced
	file       string
	schemaKind schema.Kind
	location   *schema.Location
}

// stdinName is the name of the standard input in messages.
const stdinName = "stdin"

// kindOf returns whether a definition is an app, a pod or a group.
func kindOf(d definition) types.Kind {
	switch schema.KindOf(d.Map()) {
	case schema.Pod:
		return types.KindPod
	case schema.Group:
		return types.KindGroup
	}
	return types.KindApp
}

// editSpecs calls edit for the app or pod in d. For a group, it calls edit for the apps of the group and its subgroups.
func editSpecs(d *definition, base core.PathID, edit func(id core.PathID, spec *definition)) {
	id := d.ID(base)
	if kindOf(*d) != types.KindGroup {
		edit(id, d)
		return
	}

	d.EditEach("apps", func(app *definition) { editSpecs(app, id, edit) })
	d.EditEach("groups", func(group *definition) {
		if kindOf(*group) == types.KindGroup {
			editSpecs(group, id, edit)
		}
	})
}

// keepInstanceCounts fills in the current instance count in every definition that omits it. Marathon's API would
// otherwise reset the count to 1.
func keepInstanceCounts(b backend, defs []definition) error {
	list, err := b.listApps("", "", 0)
	if err != nil {
		return err
	}

	counts := map[core.PathID]int{}
	for _, row := range list.Rows {
		counts[row.ID] = row.Desired
	}

	keepCount := func(id core.PathID, spec *definition) {
		count, exists := counts[id]
		if !exists {
			return
		}

		path := "instances"
		if kindOf(*spec) == types.KindPod {
			path = "scaling.instances"
			spec.Set("scaling.kind", "fixed")
		}
		if !spec.Has(path) {
			spec.Set(path, count)
		}
	}

	for n := range defs {
		editSpecs(&defs[n], core.Root, keepCount)
	}
	return nil
}

var definitionExtensions = []string{".json", ".yaml", ".yml"}

func hasDefinitionExtension(name string) bool {
	return slices.Contains(definitionExtensions, strings.ToLower(filepath.Ext(name)))
}

func isHidden(name string) bool { return filepath.Base(name)[0] == '.' }

// findFiles expands the arguments of every command that reads definitions. It replaces each directory with the JSON and YAML
// files in it and in its subdirectories, and reports the entries that it skips. It follows symbolic links, and returns each
// file once. A missing argument, an unreadable directory and an argument without definition files are errors.
func findFiles(names []string, log *terminal.Stream) (files []string, err error) {
	var skipped []string
	counts := map[string]int{} // number of definition files at or below each visited real path
	var visit func(name string, isArgument bool) (int, error)
	visit = func(name string, isArgument bool) (int, error) {
		info, err := os.Stat(name)
		isOtherFile := err == nil && !info.IsDir() && !hasDefinitionExtension(name)
		if !isArgument && (isHidden(name) || isOtherFile) {
			skipped = append(skipped, name)
			return 0, nil
		}
		if err != nil && name != "-" {
			return 0, err
		}

		resolved, _ := filepath.EvalSymlinks(name) // A pipe has no real path.
		resolved, _ = filepath.Abs(cmp.Or(resolved, name))
		if count, isVisited := counts[resolved]; isVisited {
			return count, nil
		}

		if name == "-" || !info.IsDir() {
			files = append(files, name)
			counts[resolved] = 1
			return 1, nil
		}

		counts[resolved] = 0
		entries, err := os.ReadDir(name)
		for _, entry := range entries {
			count, entryErr := visit(filepath.Join(name, entry.Name()), false)
			counts[resolved] += count
			err = cmp.Or(err, entryErr)
		}
		return counts[resolved], err
	}

	for _, name := range names {
		count, err := visit(name, true)
		if err != nil {
			return nil, exitErrorf(exitUsage, "%w", err)
		}
		if count == 0 {
			return nil, exitErrorf(exitUsage, "Directory %s contains no definition files (%s).", name,
				strings.Join(definitionExtensions, ", "))
		}
	}

	if len(skipped) > 0 {
		log.PrintLine("Skipped files that are hidden or neither JSON nor YAML: %s.", format.List(skipped, 20))
	}
	return files, nil
}

// readFile returns the unchanged bytes of a file, or of stdin for "-".
func (c *invocation) readFile(name string) ([]byte, error) {
	if name == "-" {
		return c.readStdin()
	}
	data, err := textfile.ReadBytes(name)
	if err != nil {
		return nil, exitErrorf(exitUsage, "%w", err)
	}
	return data, nil
}

// readDocuments reads definitions from files and directories, and from stdin for "-". An empty input is an error,
// because it usually means that an earlier step of a pipeline failed.
func (c *invocation) readDocuments(names []string) (docs []document, err error) {
	files, err := findFiles(names, c.log)
	if err != nil {
		return nil, err
	}

	for _, file := range files {
		data, err := c.readFile(file)
		if err != nil {
			return nil, err
		}
		if file == "-" {
			file = stdinName
		}

		found, err := parseDocuments(file, data)
		if err != nil {
			return nil, exitErrorf(exitUsage, "%s: %w", file, err).withHint("Print an example: stadion init")
		}
		if err := checkLimits(found); err != nil {
			return nil, exitErrorf(exitUsage, "%s: %w", file, err).withHint("Print an example: stadion init")
		}
		docs = append(docs, found...)
	}
	return docs, nil
}

// ReadDefinitions reads files and directories like the deploy command. It calls visit with
// the JSON of each app and pod, including those inside groups. The ID in that JSON is absolute.
func ReadDefinitions(ctx context.Context, names []string, visit func(file string, isPod bool, text []byte)) error {
	c := &invocation{ctx: ctx, in: os.Stdin, log: terminal.NewStream(os.Stderr)}
	documents, err := c.readDocuments(names)
	for _, doc := range documents {
		if doc.schemaKind.IsJob() {
			continue
		}

		specs := map[core.PathID]definition{}
		editSpecs(&doc.definition, core.Root, func(id core.PathID, spec *definition) { specs[id] = *spec })
		for _, id := range slices.Sorted(maps.Keys(specs)) {
			spec := specs[id]
			if id != "" {
				spec.Set("id", id)
			}
			visit(doc.file, kindOf(spec) == types.KindPod, spec.JSON())
		}
	}
	return err
}

var errComposeFile = errors.New("this is a Docker Compose file, but Stadion reads only Marathon's apps, pods and groups, " +
	"and jobs, so write one app for each service")

// maxDefinitionsPerFile limits the apps, pods, groups and jobs in one file, including the members of groups. It is twice the number of
// apps in the largest cluster that has been measured.
const maxDefinitionsPerFile = 20_000

// parseDocuments returns the definitions in the bytes of a file. The result is empty for an empty list.
func parseDocuments(file string, data []byte) (docs []document, err error) {
	sources, err := schema.ReadFile(file, data)
	if err != nil {
		return nil, err
	}

	for _, source := range sources {
		d := definition(source.JSON)
		if d.Get("services").IsObject() && !d.Has("id") {
			return nil, errComposeFile
		}
		// Later checks parse the contents of a group again at each level. One more level allows for the root group.
		if source.Kind == schema.Group && countLevels(d.Map()) > core.MaxPathDepth+1 {
			return nil, fmt.Errorf("groups must be nested at most %d levels deep", core.MaxPathDepth)
		}
		docs = append(docs, document{definition: d, file: file, schemaKind: source.Kind, location: source.Location})
	}
	return docs, nil
}

// countLevels returns the depth of a decoded group. It is 1 if the group has no nested groups.
func countLevels(group map[string]any) int {
	deepest := 0
	nested, _ := group["groups"].([]any)
	for _, item := range nested {
		child, _ := item.(map[string]any)
		deepest = max(deepest, countLevels(child))
	}
	return deepest + 1
}

// checkLimits returns an error if a file is empty or too large. It runs before all other checks, whose cost grows with the file.
func checkLimits(docs []document) error {
	count := 0
	for _, d := range docs {
		count += len(d.members(core.Root))
		if d.schemaKind != schema.Workflow {
			continue
		}

		steps, maxSteps := d.Get("steps.#").Int(), int64(*schema.Of(schema.Workflow).Field("steps").MaxItems)
		if steps > maxSteps {
			return fmt.Errorf("line %d: the workflow has %d steps, and the limit is %d; use forEach for steps that differ only in a value",
				d.location.LineOf("steps"), steps, maxSteps)
		}
	}

	switch {
	case count == 0:
		return schema.ErrNoDefinitions
	case count > maxDefinitionsPerFile:
		return fmt.Errorf("the file has %d definitions, and the limit is %d; split it into several files", count, maxDefinitionsPerFile)
	}
	return nil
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
