package access

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/marathonapi/auth"
)

// AuditChange adds a change to the request's audit record. The audit entries for the change are computed later, when
// the record is written. Dry runs are not recorded.
func (r Request) AuditChange(tree core.Tree, ch core.Change) {
	rec := auth.AuditRecordFrom(r.Ctx)
	if rec == nil || r.IsDryRun {
		return
	}

	rec.Defer(func() { addAuditEntries(rec, tree, ch) })
}

// addAuditEntries adds entries to rec that describe the effect of applying ch to tree. Neither tree nor ch may be
// modified during the call. Removals are added first, because a record holds a limited number of entries and the
// removal of an app must never be missing from the log.
func addAuditEntries(rec *auth.AuditRecord, tree core.Tree, ch core.Change) {
	for _, id := range ch.Remove {
		rec.Add(auth.Entry{ID: id, Change: "remove"})
	}
	for _, id := range ch.RemoveGroups {
		rec.Add(auth.Entry{ID: id, Change: "remove-group"})
	}

	for _, s := range ch.Put {
		if !rec.HasCapacity() {
			rec.Add(auth.Entry{ID: s.SpecID()}) // the record is full, so the entry is only counted
			continue
		}
		old, existed := tree.Spec(s.SpecID())
		rec.Add(newAuditEntry(old, existed, s))
	}

	for _, id := range ch.Restart {
		rec.Add(auth.Entry{ID: id, Change: "restart"})
	}

	for _, id := range slices.Sorted(maps.Keys(ch.Engines)) {
		if from := StoredEngine(tree, id); from != ch.Engines[id] {
			rec.Add(newEngineAuditEntry(id, from, ch.Engines[id]))
		}
	}

	for _, g := range ch.PutGroups {
		e := auth.Entry{ID: g.ID, Change: "group", Diff: map[string]auth.FieldChange{}}
		old, _ := tree.Group(g.ID)
		e.Diff["dependencies"] = auth.FieldChange{From: JSONOrNil(old.Dependencies), To: JSONOrNil(g.Dependencies)}
		e.Diff["enforceRole"] = auth.FieldChange{From: JSONOrNil(old.EnforceRole), To: JSONOrNil(g.EnforceRole)}
		rec.Add(e)
	}
}

// AuditKill adds the instances that a request kills to its audit record, with one entry per spec.
func (r Request) AuditKill(instances []*core.Instance) {
	rec := auth.AuditRecordFrom(r.Ctx)
	if rec == nil {
		return
	}

	indexBySpec := map[core.PathID]int{}
	var entries []auth.Entry
	for _, i := range instances {
		n, known := indexBySpec[i.Spec]
		if !known {
			n = len(entries)
			indexBySpec[i.Spec] = n
			entries = append(entries, auth.Entry{ID: i.Spec, Change: "kill"})
		}
		entries[n].Instances = append(entries[n].Instances, string(i.ID))
	}

	for _, e := range entries {
		rec.Add(e)
	}
}

// newAuditEntry returns an audit entry with the fields in which spec differs from old. If existed is false, the spec is
// new and the entry lists all fields.
func newAuditEntry(old core.RunSpec, existed bool, spec core.RunSpec) auth.Entry {
	entry := auth.Entry{ID: spec.SpecID(), Change: "create", Diff: map[string]auth.FieldChange{}}

	// Most changes touch few fields, and encoding the others would take most of the time.
	if existed {
		old, spec = withoutEqualFields(old, spec)
	}

	to, err := TopLevelFields(spec)
	if err != nil {
		return entry
	}

	if !existed {
		delete(to, "version") // the version has not been assigned yet
		for name, v := range to {
			entry.Diff[name] = auth.FieldChange{To: v}
		}
		return entry
	}

	entry.Change = "update"
	from, err := TopLevelFields(old)
	if err != nil {
		return entry
	}
	fields, err := deployments.ChangedFields(old, spec)
	if err != nil {
		return entry
	}

	for _, name := range fields {
		entry.Diff[name] = auth.FieldChange{From: from[name], To: to[name]}
	}
	return entry
}

// withoutEqualFields returns copies of two apps in which the fields that are equal in both are cleared. It returns pods unchanged.
// It relies on core.App having only exported fields, each of which is encoded independently of the others.
func withoutEqualFields(old, spec core.RunSpec) (_, _ core.RunSpec) {
	oldApp, wasApp := old.(*core.App)
	app, isApp := spec.(*core.App)
	if !wasApp || !isApp {
		return old, spec
	}

	oldApp, app = new(*oldApp), new(*app)
	oldFields, fields := reflect.ValueOf(oldApp).Elem(), reflect.ValueOf(app).Elem()
	for n := range fields.NumField() {
		before, after := oldFields.Field(n), fields.Field(n)
		if reflect.DeepEqual(before.Addr().Interface(), after.Addr().Interface()) {
			before.SetZero()
			after.SetZero()
		}
	}
	return oldApp, app
}

// JSONOrNil encodes a small value as JSON. It returns nil if encoding fails.
func JSONOrNil(v any) []byte {
	data, err := core.EncodeJSON(v)
	if err != nil {
		return nil
	}
	return data
}

// AuditMovedJobs adds the jobs of a move to the request's audit record. The snapshot is the one from before the move.
func (r Request) AuditMovedJobs(before *state.Snapshot, move *core.Move) {
	if r.IsDryRun {
		return
	}

	rec := auth.AuditRecordFrom(r.Ctx)
	rec.DeferMore(func() {
		for _, key := range move.Jobs {
			job, _ := before.Job(key)
			entry := newEngineAuditEntry(key.ID(), job.State.Engine, move.JobEngine)
			entry.Job = key
			rec.Add(entry)
		}
	})
}

func newEngineAuditEntry(id core.PathID, from, to string) auth.Entry {
	return auth.Entry{
		ID:     id,
		Change: "engine",
		Diff:   map[string]auth.FieldChange{"engine": {From: JSONOrNil(from), To: JSONOrNil(to)}},
	}
}

// StoredEngine returns the stored engine of an app, pod or group, or "" if it has none.
func StoredEngine(tree core.Tree, id core.PathID) string {
	if spec, ok := tree.Spec(id); ok {
		return spec.SpecVersionInfo().Engine
	}
	g, _ := tree.Group(id)
	return g.Engine
}

const typicalFieldCount = 24 // number of top-level fields in a typical definition

// TopLevelFields returns the top-level JSON fields of a definition. The audit log calls it for every change, so speed
// matters. It therefore uses gjson, which is four times as fast as encoding/json.
func TopLevelFields(spec core.RunSpec) (map[string]json.RawMessage, error) {
	data, err := core.EncodeJSON(spec)
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", spec.SpecID(), err)
	}

	out := make(map[string]json.RawMessage, typicalFieldCount)
	gjson.ParseBytes(data).ForEach(func(name, value gjson.Result) bool {
		out[name.Str] = json.RawMessage(value.Raw)
		return true
	})
	return out, nil
}
