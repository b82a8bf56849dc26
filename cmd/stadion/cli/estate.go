package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"stadion/cmd/stadion/cli/terminal"
	"stadion/core"
	"stadion/core/textfile"
	"stadion/marathonapi/checks/assess"
	"stadion/marathonapi/checks/jobfile"
	"stadion/marathonapi/checks/schema"
	"stadion/marathonapi/client"
	"stadion/marathonapi/definitions/editable"
	"stadion/marathonapi/types"
)

// Estate holds the definitions that stadion assess has read.
type Estate struct {
	Definitions []assess.Definition
	Framework   string         // the framework name of a running server, or empty
	Settings    map[string]any // the flags of a running server, if it reports them
	Remarks     []string       // notes about definitions that could not be read from a server

	onlyJobs   bool
	relatedTo  core.PathID
	variables  schema.Variables // the values for references in files
	referenced []string         // the names of the variables that the files refer to
}

// Sources selects the definitions that ReadEstate reads.
type Sources struct {
	Names         []string // files, directories and URLs of servers
	Variables     []string // the values of --var
	VariableFiles []string
	OnlyJobs      bool // skips the apps and pods of a server, which are slow to validate
	// RelatedTo lets a server omit the jobs that cannot affect the export of this ID. It may be empty.
	RelatedTo core.PathID
}

// ReadEstate reads apps, pods and jobs from files, directories and the URLs of servers. If no sources are given, it
// reads from the server that the connection selects.
//
// An invalid file or definition is not an error. It is returned as a Definition whose Invalid field describes the
// problem. ReadEstate returns an error only if a source is missing or unreachable.
func ReadEstate(ctx context.Context, sources Sources, connection Connection) (*Estate, error) {
	c := &invocation{ctx: ctx, in: os.Stdin, log: terminal.NewStream(os.Stderr)}
	options := variableOptions{sources.Variables, sources.VariableFiles}
	variables, _, err := c.readVariables(options)
	if err != nil {
		return nil, err
	}

	e := &Estate{onlyJobs: sources.OnlyJobs, relatedTo: sources.RelatedTo, variables: variables}
	if len(sources.Names) == 0 {
		if err := e.readServer(ctx, connection); err != nil {
			return nil, err
		}
	}

	for _, source := range sources.Names {
		if strings.HasPrefix(source, "http://") || strings.HasPrefix(source, "https://") {
			err = e.readURL(ctx, source, connection.caFile)
		} else {
			err = e.readFiles(source)
		}
		if err != nil {
			return nil, err
		}
	}

	c.warnAboutUnusedVariables(options, e.referenced)
	return e, nil
}

// readURL reads from a server that the user has named. That is usually a Marathon, so starting Stadion is no remedy.
func (e *Estate) readURL(ctx context.Context, server, caFile string) error {
	err := e.readServer(ctx, Connection{urls: server, caFile: caFile})
	if isUnreachable(err) {
		return toError(err).withHint("Check the URL, and that this machine can reach its host and port.")
	}
	return err
}

func (e *Estate) readFiles(source string) error {
	if source == "-" {
		data, err := textfile.ReadAll(os.Stdin, stdinName)
		e.addFile(stdinName, data, err)
		return nil
	}

	if _, err := os.Stat(source); err != nil {
		return exitErrorf(exitUsage, "%w", err).withHint("Name a file, a directory, or a URL that starts with http:// or https://.")
	}

	files, err := findFiles([]string{source}, terminal.NewStream(os.Stderr))
	if err != nil {
		return err
	}
	for _, file := range files {
		data, err := textfile.ReadBytes(file)
		e.addFile(file, data, err)
	}
	return nil
}

// These are the paths at which Marathon, Metronome, Chronos and Stadion list their definitions. The paths in one row are
// alternatives, and only the first one that the server supports is read.
var (
	specLists = [][]string{{"/v2/groups?embed=group.groups&embed=group.apps"}, {"/v2/pods"}}
	jobLists  = [][]string{{"/v1/jobs?embed=schedules"}, {"/v1/scheduler/jobs", "/scheduler/jobs"}, {"/v1/workflows"}}
)

func (e *Estate) readServer(ctx context.Context, connection Connection) error {
	target, err := connection.resolve()
	if err != nil {
		return err
	}
	api, err := newClient(target)
	if err != nil {
		return err
	}

	lists := jobLists
	if !e.onlyJobs {
		lists = slices.Concat(specLists, jobLists)
	}

	hasLists := false
	for _, paths := range lists {
		for _, path := range paths {
			var data json.RawMessage
			err := api.Get(ctx, withRelatedTo(path, e.relatedTo), &data)
			if isNotFound(err) {
				continue
			}

			switch {
			case err == nil:
				e.addResponse(target.Server, data)
			case !hasLists:
				failure := toError(err)
				return failure.withHint("%s", commonFlags{servers: connection}.fullHint(failure))
			default:
				e.Remarks = append(e.Remarks, fmt.Sprintf("The report lacks the definitions at %s%s. %v", target.Server, path,
					toError(err).Err))
			}
			hasLists = true
			break
		}
	}
	if !hasLists && !e.onlyJobs { // Marathon has no jobs.
		return exitErrorf(exitFailed, "%s is not a Stadion, Marathon, Metronome or Chronos server.", target.Server)
	}

	e.readSettings(ctx, api)
	return nil
}

// withRelatedTo adds the parameter relatedTo to a path, unless the ID is empty.
func withRelatedTo(path string, id core.PathID) string {
	if id == "" {
		return path
	}

	separator := "?"
	if strings.Contains(path, "?") {
		separator = "&"
	}
	return path + separator + types.ParamRelatedTo + "=" + url.QueryEscape(string(id))
}

// addResponse adds the definitions in a server's response. It is valid JSON, so it needs none of the conversions of a file.
func (e *Estate) addResponse(server string, data json.RawMessage) {
	// Array returns a single object as a list of one.
	for _, item := range gjson.ParseBytes(data).Array() {
		if !item.IsObject() {
			e.addInvalidFile(server, "the response cannot be read: a definition must be a JSON object")
			return
		}
		e.add(server, editable.From(item), core.Root, nil)
	}
}

// readSettings reads the framework name and the flags of a server. It ignores errors, because Metronome and Chronos
// report neither, and because reading the flags requires a permission that the user may lack.
func (e *Estate) readSettings(ctx context.Context, api *client.Client) {
	if info, err := api.Info(ctx); err == nil && e.Framework == "" {
		e.Framework = info.FrameworkName()
		_ = api.Get(ctx, "/config", &e.Settings)
	}
}

// addFile substitutes the variables in the definitions of a file, and adds the definitions.
func (e *Estate) addFile(name string, data []byte, readErr error) {
	docs, earlier := e.parse(name, data, readErr), len(e.referenced)
	for _, d := range docs {
		e.referenced = append(e.referenced, schema.ReferencedNames(string(d.definition))...)
	}
	if err := e.variables.CheckSize(e.referenced[earlier:]); err != nil {
		e.addInvalidFile(name, err.Error())
		return
	}

	for _, d := range docs {
		substituted, err := e.variables.Substitute(d.schemaKind, string(d.definition))
		if err != nil {
			e.addInvalidFile(name, err.Error()+"; pass --var NAME=VALUE or --var_file FILE")
			continue
		}
		e.add(name, definition(substituted), core.Root, nil)
	}
}

// parse returns the definitions in a file. If readErr is not nil or the data cannot be parsed, it adds
// an invalid definition that describes the error.
func (e *Estate) parse(source string, data []byte, readErr error) []document {
	docs, err := parseDocuments(source, data)
	if err := cmp.Or(readErr, err); err != nil {
		e.addInvalidFile(source, "the file cannot be read: "+err.Error())
		return nil
	}
	return docs
}

// addInvalidFile records a problem of a source that concerns no single definition.
func (e *Estate) addInvalidFile(source, problem string) {
	e.Definitions = append(e.Definitions, assess.Definition{ID: source, Kind: assess.KindFile, Source: source, Invalid: problem})
}

// add adds a definition, or the members of a group or list. A relative ID is resolved against base. The inherited
// argument holds the dependencies of the enclosing groups.
func (e *Estate) add(source string, d definition, base core.PathID, inherited []core.PathID) {
	// Unwrap API responses. GET /v2/apps/ID has the definition in the "app" field, and a pod's status has it in the
	// "spec" field.
	for _, wrapper := range []string{"app", "spec"} {
		if inner := d.Get(wrapper); inner.IsObject() && !d.Has("cmd") && !d.Has("container") {
			d = editable.From(inner)
		}
	}

	kind := detectSchemaKind(d)
	if kind != schema.Group && !d.Has("pods") {
		definition := toAssessed(d, kind, base, inherited)
		definition.ID = cmp.Or(definition.ID, source)
		definition.Source = source
		e.Definitions = append(e.Definitions, definition)
		return
	}

	id := cmp.Or(d.ID(base), base)
	for _, item := range d.List("dependencies") {
		if dependency, err := core.ParsePath(item.String(), id); err == nil {
			inherited = append(slices.Clip(inherited), dependency)
		}
	}

	for _, field := range []string{"apps", "pods", "groups"} {
		members := d.List(field)
		if d.Has(field) && !d.Get(field).IsArray() {
			members = []gjson.Result{{}}
		}
		for _, member := range members {
			object := editable.From(member)
			if !member.IsObject() {
				e.addInvalidFile(source, fmt.Sprintf("the field %s of the group %s must be a list of objects", field, id))
				continue
			}

			// Add an empty "apps" field, because schema.KindOf would otherwise mistake an empty subgroup for an app.
			if field == "groups" && !object.Has("apps") {
				object.Set("apps", []any{})
			}
			e.add(source, object, id, inherited)
		}
	}
}

// detectSchemaKind applies schema.KindOf to the top-level fields. Decoding a whole group would decode its members again at each level.
func detectSchemaKind(d definition) schema.Kind {
	fields := map[string]any{}
	for name, value := range gjson.Parse(string(d)).ForEach {
		switch {
		case value.IsObject():
			fields[name.Str] = map[string]any{}
		case value.IsArray():
			fields[name.Str] = []any{}
		default:
			fields[name.Str] = value.Value()
		}
	}
	return schema.KindOf(fields)
}

// toAssessed decodes an app, pod or job for the assessment. It applies only the validation rules that do not depend on
// the flags of a server.
func toAssessed(d definition, kind schema.Kind, base core.PathID, inherited []core.PathID) assess.Definition {
	rules := document{definition: d, schemaKind: kind}.offlineConfig()

	if kind.IsJob() {
		job, err := jobfile.Decode(d, rules, core.NewTimestamp(time.Now()))
		if err != nil {
			return assess.Definition{ID: string(jobfile.Key(d)), Kind: assess.KindJob, Invalid: toError(err).Err.Error()}
		}
		return assess.FromJob(job)
	}

	invalid := assess.Definition{Kind: assess.KindApp}
	decode := rules.ImportApp
	if kind == schema.Pod {
		invalid.Kind = assess.KindPod
		decode = rules.ImportPod
	}

	if id := d.ID(base); id != "" {
		d.Set("id", id)
	}
	invalid.ID = d.Get("id").Str
	if invalid.ID == "" {
		invalid.Invalid = "the object has no id, so it is not the definition of an app or pod"
		return invalid
	}

	imported, err := decode(d.JSON())
	// Validation errors make a definition invalid only if it has no version. A definition with a version was exported
	// from a server that already runs it despite those errors.
	if err == nil && !d.Has("version") {
		err = imported.Violations
	}
	if err != nil {
		invalid.Invalid = toError(err).Err.Error()
		return invalid
	}

	out := assess.FromSpec(imported.Spec, inherited)
	if imported.Violations != nil {
		out.Violations = toError(imported.Violations).Err.Error()
	}
	return out
}
