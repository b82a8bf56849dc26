package jobfile

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/jobrunner"
	"stadion/marathonapi/checks/schema"
	"stadion/marathonapi/definitions"
	"stadion/marathonapi/definitions/editable"
	"stadion/marathonapi/jobs/chronos"
	"stadion/marathonapi/jobs/dialect"
	"stadion/marathonapi/jobs/metronome"
	"stadion/marathonapi/jobs/workflows"
)

// apis describes the API of each dialect.
var apis = map[core.Dialect]struct {
	kind schema.Kind
	path string // path prefix for reading and deleting a definition
}{
	core.Metronome: {schema.Job, "/v1/jobs"},
	core.Workflows: {schema.Workflow, "/v1/workflows"},
	core.Chronos:   {schema.ChronosJob, "/v1/scheduler/job"},
}

// Path returns the API path at which a job's definition can be read and deleted.
func Path(key core.JobKey) string { return apis[key.Dialect()].path + "/" + url.PathEscape(key.Name()) }

// Response returns the value with which the server responds to a GET request for the Path of a job.
func Response(c *dialect.Call, e *state.JobEntry) any {
	switch e.Key.Dialect() {
	case core.Chronos:
		return chronos.Response(e)
	case core.Workflows:
		return workflows.Response(c, e)
	}
	return metronome.Response(c, e)
}

// Key returns the job's key. The name in the key is empty if the definition has no name. A definition with a "steps"
// field is a workflow. A definition with a "name" field and no "run" field is a Chronos job. Any other definition is a
// Metronome job.
func Key(d editable.Definition) core.JobKey {
	name := nameInAPI(d.Get("name").Str)
	switch {
	case d.Has("steps"):
		return core.Workflows.Key(nameInAPI(d.Get("id").Str))
	case !d.Has("run") && name != "":
		return core.Chronos.Key(name)
	}
	return core.Metronome.Key(nameInAPI(d.Get("id").Str))
}

// nameInAPI converts an ID such as /shop/report to the job's name in its API. It returns any other string unchanged.
func nameInAPI(ref string) string {
	if !strings.Contains(ref, "/") {
		return ref
	}

	id, err := core.ParsePath(ref, core.Root)
	if err != nil || id == core.Root {
		return ref
	}
	return core.JobNameOf(id)
}

// WithIDs returns a definition from the API in which IDs replace the names of jobs. It keeps a name that its ID does not
// determine, such as the Chronos name Daily_Report.
func WithIDs(d editable.Definition) editable.Definition {
	return rename(d, func(name string) string {
		if id := string(core.Metronome.Key(name).ID()); nameInAPI(id) == name {
			return id
		}
		return name
	})
}

// rename converts the name of a job and all of its references to other jobs.
func rename(d editable.Definition, convert func(string) string) editable.Definition {
	renameField := func(owner *editable.Definition, field string) {
		if old := owner.Get(field).Str; old != "" && convert(old) != old {
			owner.Set(field, convert(old))
		}
	}

	if Key(d).Dialect() == core.Chronos {
		renameField(&d, "name")
	} else {
		renameField(&d, "id")
	}

	// Each list is replaced once, because an edit takes time in proportion to the whole definition.
	d.EditEach("dependencies", func(dependency *editable.Definition) { renameField(dependency, "id") })
	d.EditEach("steps", func(step *editable.Definition) { renameField(step, "job") })

	var parents []any
	for _, parent := range d.List("parents") {
		if parent.Type == gjson.String {
			parents = append(parents, convert(parent.Str))
		} else {
			parents = append(parents, json.RawMessage(parent.Raw))
		}
	}
	if parents != nil {
		d.Set("parents", parents)
	}
	return d
}

// Kind returns the kind of schema that describes a job's definition.
func Kind(d editable.Definition) schema.Kind { return apis[Key(d).Dialect()].kind }

// Parents returns the jobs that must exist before the job in d can be created.
func Parents(d editable.Definition) (keys []core.JobKey) {
	add := func(parentDialect core.Dialect, path string) {
		for _, name := range d.List(path) {
			if name.Type == gjson.String {
				keys = append(keys, parentDialect.Key(nameInAPI(name.Str)))
			}
		}
	}

	if Key(d).Dialect() == core.Chronos {
		add(core.Chronos, "parents")
		return keys
	}
	add(core.Metronome, "dependencies.#.id")
	add(core.Metronome, "steps.#.job")
	return keys
}

// Complete returns the definition prepared for the API. It converts IDs to names, sets a missing disk to 0, as "dcos job add"
// does, and removes the read-only fields, which Metronome's API rejects.
func Complete(d editable.Definition) editable.Definition {
	d = rename(d, nameInAPI)
	fields := schema.Of(Kind(d))
	for name := range d.Map() {
		if f := fields.Field(name); f != nil && f.ReadOnly {
			d.SetField(name, nil)
		}
	}

	setDisk := func(owner *editable.Definition) {
		if owner.Get("run").IsObject() && !owner.Has("run.disk") {
			owner.Set("run.disk", 0)
		}
	}
	setDisk(&d)
	d.EditEach("steps", setDisk)
	return d
}

// SaveRequest returns the method and path of the request that creates the job, or replaces it if it exists. A Metronome
// job keeps its schedule unless the definition has a "schedules" field.
func SaveRequest(d editable.Definition, exists bool) (method, path string) {
	key := Key(d)
	switch {
	case key.Dialect() == core.Chronos && len(Parents(d)) > 0:
		return http.MethodPost, chronosPrefix(d) + "/dependency"
	case key.Dialect() == core.Chronos:
		return http.MethodPost, chronosPrefix(d) + "/iso8601"
	case !exists:
		return http.MethodPost, apis[key.Dialect()].path
	case key.Dialect() == core.Metronome && d.Has("schedules"):
		return http.MethodPut, "/v0/scheduled-jobs/" + url.PathEscape(key.Name())
	}
	return http.MethodPut, Path(key)
}

// isChronos3 reports whether the rules of Chronos 3 apply to a definition. They do unless it has a field or a name that only
// version 2 supports.
func isChronos3(d editable.Definition) bool {
	return !d.Has("epsilon") && !d.Get("async").Bool() && chronos.IsChronos3Name(Key(d).Name())
}

func chronosPrefix(d editable.Definition) string {
	if isChronos3(d) {
		return "/v1/scheduler"
	}
	return "/scheduler"
}

// SortParentsFirst sorts jobs so that each comes after its parents. The order of a cycle is arbitrary, and the server rejects it.
func SortParentsFirst(defs []editable.Definition) []editable.Definition {
	return jobrunner.SortJobs(defs, Key, Parents)
}

// CheckCycles returns a validation error if two or more of the jobs depend on each other.
func CheckCycles(defs []editable.Definition) error {
	sorted := SortParentsFirst(defs)
	positions := make(map[core.JobKey]int, len(sorted))
	for n, d := range sorted {
		positions[Key(d)] = n
	}

	// Parents come first, so a parent that follows its child is part of a cycle.
	for n, d := range sorted {
		for _, parent := range Parents(d) {
			if positions[parent] > n {
				return core.NewValidationError("/jobs", fmt.Sprintf("the dependencies of %s and %s form a cycle", Key(d).ID(), parent.ID()))
			}
		}
	}
	return nil
}

// Plan completes a definition, and returns the checked change that creates or replaces its job. The change has the effect of
// SaveRequest with PauseQuery.
func Plan(c *dialect.Call, d editable.Definition, defaults chronos.Config) (ch jobrunner.JobChange, err error) {
	body := Complete(d).JSON()
	switch Key(d).Dialect() {
	case core.Chronos:
		ch, err = chronos.Plan(defaults, c, body, len(Parents(d)) > 0, isChronos3(d))
	case core.Workflows:
		ch, err = workflows.Plan(c, body)
	default:
		ch, err = metronome.Plan(c, body, d.Has("schedules"))
	}
	if err != nil {
		return ch, err
	}
	return c.Check(ch, keepsPause(d))
}

// Decode returns the job that a server would store, or the error with which a server would reject the new job. It assumes that the
// job's parents exist.
func Decode(d editable.Definition, rules *definitions.Config, now core.Timestamp) (*core.Job, error) {
	ch, err := Plan(dialect.NewOfflineCall(rules, now), d, chronos.Config{})
	if err != nil {
		return nil, err
	}
	return ch.Put[0], nil
}
