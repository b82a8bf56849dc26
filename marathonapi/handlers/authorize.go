package handlers

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"

	"stadion/core"
	"stadion/deployments"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/render"
)

// scope selects the resource on which a route requires its permission.
type scope uint8

const (
	scopeNone scope = iota // no check; the route exposes no data, or filters its response for each client
	scopeAny               // the client needs at least one permission of any kind
	scopeID                // the client needs the permission on the ID in the path
	// With scopeSubtree, the client needs the permission on the ID in the path or on any ID below it. The handler then
	// checks or filters the individual IDs.
	scopeSubtree
	scopeSubtreeOrJobs // like scopeSubtree, but the ID may also be a path of jobs
	scopeServer        // the client needs the permission on the server itself
	scopeAdministrator // the client needs every permission, on the server and on the root group
)

// Requirement is the condition that a client must meet before a route's handler runs. If Permission combines several
// permissions, the client needs only one of them at this stage. The exact permission is checked later for every app,
// pod and group that the request returns or changes.
type Requirement struct {
	Permission auth.Permission
	scope      scope
}

// These are the requirements that the route table uses.
var (
	needNothing        = Requirement{}
	needFilter         = Requirement{auth.View, scopeNone} // for lists, which contain only the items that the client may view
	needAny            = Requirement{0, scopeAny}
	needView           = Requirement{auth.View, scopeID}
	needViewBelow      = Requirement{auth.View, scopeSubtree}
	needCreate         = Requirement{auth.Create, scopeSubtree}
	needCreateOrUpdate = Requirement{auth.Create | auth.Update, scopeID}
	needUpdate         = Requirement{auth.Update, scopeID}
	needViewEngine     = Requirement{auth.View, scopeSubtreeOrJobs}
	needUpdateEngine   = Requirement{auth.Update, scopeSubtreeOrJobs}
	needDelete         = Requirement{auth.Delete, scopeID}
	needChangeBelow    = Requirement{auth.Create | auth.Update | auth.Delete, scopeSubtree}
	needSystem         = Requirement{auth.System, scopeServer}
	needDrain          = Requirement{auth.Drain, scopeServer}
	needLeader         = Requirement{auth.Leader, scopeServer}
	needLogging        = Requirement{auth.Logging, scopeServer}

	needAdministrator = Requirement{auth.All, scopeAdministrator}
)

// authorize returns an error that names the missing permission if the client does not meet the route's requirement.
func (r *request) authorize(need Requirement) error {
	if !r.actor.IsRestricted() {
		return nil
	}

	id, _ := r.id()
	perm := need.Permission
	switch {
	case need.scope == scopeAny && !r.actor.HasAny():
		return auth.Denied(auth.View, "at least one ID")
	case need.scope == scopeID && !r.actor.Allowed(perm, id),
		need.scope == scopeSubtree && !r.actor.AllowedBelow(perm, id),
		need.scope == scopeSubtreeOrJobs && !r.actor.AllowedBelow(perm, id) && !r.actor.AllowedOnJob(perm, id):
		return auth.Denied(perm, cmp.Or(strings.TrimSuffix(string(id), "/"), "the affected IDs"))
	case need.scope == scopeServer && !r.actor.AllowedOnServer(perm):
		return auth.Denied(perm, "the server")
	case need.scope == scopeAdministrator && !r.actor.IsAdministrator():
		return auth.Denied(perm, "/")
	}
	return nil
}

// checkPermission returns an error unless the actor has the permission on id. The error names the ID only if the actor
// may view it.
func checkPermission(actor *auth.Actor, perm auth.Permission, id core.PathID) error {
	if actor.Allowed(perm, id) {
		return nil
	}
	if !actor.Allowed(auth.View, id) {
		return auth.Denied(perm, "every affected ID")
	}
	return auth.Denied(perm, string(id))
}

// authorizeChange checks the client's permissions on every ID that a change affects, regardless of whether the ID came
// from the path or from the body.
func (r *request) authorizeChange(tree core.Tree, ch core.Change) error {
	if !r.actor.IsRestricted() {
		return nil
	}

	for perm, id := range affectedIDs(tree, ch) {
		if err := checkPermission(r.actor, perm, id); err != nil {
			return err
		}
		if ch.Force {
			if err := checkPermission(r.actor, auth.Force, id); err != nil {
				return err
			}
		}
	}
	return nil
}

// permittedIDs returns the IDs that the actor may update. A plan can act on a spec that a request covers without changing
// it, so the specs of other teams must be left out of core.Change.Unchanged.
func permittedIDs(actor *auth.Actor, ids []core.PathID, force bool) []core.PathID {
	return slices.DeleteFunc(slices.Clone(ids), func(id core.PathID) bool {
		lacksForce := force && !actor.Allowed(auth.Force, id)
		return !actor.Allowed(auth.Update, id) || lacksForce
	})
}

// affectedIDs yields each ID that a change affects, with the permission that it requires. Parent groups that are
// created implicitly need no permission of their own.
func affectedIDs(tree core.Tree, ch core.Change) func(func(auth.Permission, core.PathID) bool) {
	return func(yield func(auth.Permission, core.PathID) bool) {
		put := map[core.PathID]bool{}
		for _, s := range ch.Put {
			put[s.SpecID()] = true
			perm := auth.Update
			if _, exists := tree.Spec(s.SpecID()); !exists {
				perm = auth.Create
			}
			if !yield(perm, s.SpecID()) {
				return
			}
		}

		for _, id := range slices.Concat(ch.Restart, slices.Sorted(maps.Keys(ch.Engines))) {
			if !yield(auth.Update, id) {
				return
			}
		}

		for _, id := range ch.Remove {
			if !put[id] && !yield(auth.Delete, id) {
				return
			}
		}

		for _, g := range ch.PutGroups {
			perm := auth.Update
			if _, exists := tree.Group(g.ID); !exists {
				if isImplicitParent(g, ch) {
					continue
				}
				perm = auth.Create
			}
			if !yield(perm, g.ID) {
				return
			}
		}

		for _, id := range ch.RemoveGroups {
			if !yield(auth.Delete, id) {
				return
			}
		}
	}
}

// isImplicitParent reports whether a new group is created only as a parent for other IDs. That is the case if the group
// has no dependencies, and the same change adds a spec or another group below it.
func isImplicitParent(g core.Group, ch core.Change) bool {
	if len(g.Dependencies) > 0 {
		return false
	}
	return slices.ContainsFunc(ch.Put, func(s core.RunSpec) bool { return s.SpecID().IsBelow(g.ID) }) ||
		slices.ContainsFunc(ch.PutGroups, func(o core.Group) bool { return o.ID.IsBelow(g.ID) })
}

// authorizeKill checks that the client may update the spec of every instance to be killed.
func (r *request) authorizeKill(instances []*core.Instance) error {
	for _, i := range instances {
		if err := checkPermission(r.actor, auth.Update, i.Spec); err != nil {
			return err
		}
	}
	return nil
}

// authorizeDeployment checks that the client may update every app and pod that a deployment affects. If force is set,
// the client also needs the force permission on each of them. For an unknown deployment, authorizeDeployment returns
// nil, and the caller reports that the deployment was not found.
func (r *request) authorizeDeployment(id string, force bool) error {
	d, ok := r.snap.ListedDeployment(id)
	if !ok || !r.actor.IsRestricted() {
		return nil
	}

	for _, a := range d.AffectedSpecs() {
		if err := checkPermission(r.actor, auth.Update, a.Spec); err != nil {
			return err
		}
		if force {
			if err := checkPermission(r.actor, auth.Force, a.Spec); err != nil {
				return err
			}
		}
	}

	// A rollback also reverts the changes that needed no action.
	for _, c := range d.Specs {
		if err := checkPermission(r.actor, auth.Update, c.ID); err != nil {
			return err
		}
	}
	for _, c := range d.Groups {
		isNewParent := c.From == nil && r.actor.AllowedBelow(auth.Update, c.ID)
		if isNewParent {
			continue // New parent groups need no permission.
		}
		if err := checkPermission(r.actor, auth.Update, c.ID); err != nil {
			return err
		}
	}
	return nil
}

// mayViewDeployment reports whether a deployment affects at least one spec that the client may view.
func (r *request) mayViewDeployment(d *core.Deployment) bool {
	return !r.actor.IsRestricted() || slices.ContainsFunc(d.AffectedSpecs(), func(a core.Action) bool {
		return r.mayView(a.Spec)
	})
}

// mayView reports whether the client may view an app, pod, group or job. It returns false for the path of a job run.
// Permissions are granted on jobs, so a run is visible only through its job.
func (r *request) mayView(id core.PathID) bool { return !id.IsRun() && r.isAllowed(auth.View, id) }

// isAllowed reports whether the client has a permission on an ID, which may be the path of a job. If an app, pod or group has
// the same ID as the job, the permissions of the job's group do not count.
func (r *request) isAllowed(perm auth.Permission, id core.PathID) bool {
	mayBeJob := id.IsBelow(core.JobsRoot) && !isInTree(r.snap, id) && len(r.snap.SpecVersions(id)) == 0
	if mayBeJob {
		for range r.snap.JobsAt(id) {
			return r.actor.AllowedOnJob(perm, id)
		}
	}
	return r.actor.Allowed(perm, id)
}

// visibleApps returns the apps below a group that the client may view. If the list had to be filtered, its revisions
// are set to 0 so that it bypasses the list cache. That cache is reserved for the common case of clients that may view
// everything.
func (r *request) visibleApps(group core.PathID) []render.ListedApp {
	list := render.AppsBelow(r.snap, group)
	mayViewEverything := group == core.Root && r.actor.Allowed(auth.View, group)
	if !r.actor.IsRestricted() || mayViewEverything {
		return list
	}

	list = slices.DeleteFunc(list, func(a render.ListedApp) bool { return !r.actor.Allowed(auth.View, a.App.ID) })
	for n := range list {
		list[n].Revision = 0
	}
	return list
}

// visiblePods yields the pods that the client may view.
func (r *request) visiblePods(yield func(*core.Pod) bool) {
	for spec := range r.snap.SpecsBelow(core.Root) {
		if p, ok := spec.(*core.Pod); ok && r.actor.Allowed(auth.View, p.ID) && !yield(p) {
			return
		}
	}
}

// auditChange adds a change to the request's audit record. The audit entries for the change are computed later, when
// the record is written. Dry runs are not recorded.
func (r *request) auditChange(tree core.Tree, ch core.Change) {
	rec := auth.AuditRecordFrom(r.Request().Context())
	if rec == nil || r.dryRun {
		return
	}

	rec.Defer(func() { addAuditEntries(rec, tree, ch) })
}

// auditRevert records the rollback of a canceled deployment in the request's audit record. The deployment ID is taken
// from the URL path. A forced cancellation rolls nothing back unless the deployment is a move between engines, so other
// forced cancellations add no entries.
func (r *request) auditRevert(force bool) {
	d, ok := r.snap.Deployment(r.vars["id"])
	if !ok {
		return
	}
	if force && !d.IsMove() {
		return
	}

	if ch, err := deployments.Revert(d, r.snap); err == nil {
		r.auditChange(r.snap, ch)
	}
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
		if from := storedEngine(tree, id); from != ch.Engines[id] {
			rec.Add(newEngineAuditEntry(id, from, ch.Engines[id]))
		}
	}

	for _, g := range ch.PutGroups {
		e := auth.Entry{ID: g.ID, Change: "group", Diff: map[string]auth.FieldChange{}}
		old, _ := tree.Group(g.ID)
		e.Diff["dependencies"] = auth.FieldChange{From: jsonOrNil(old.Dependencies), To: jsonOrNil(g.Dependencies)}
		e.Diff["enforceRole"] = auth.FieldChange{From: jsonOrNil(old.EnforceRole), To: jsonOrNil(g.EnforceRole)}
		rec.Add(e)
	}
}

// auditKill adds the instances that a request kills to its audit record, with one entry per spec.
func (r *request) auditKill(instances []*core.Instance) {
	rec := auth.AuditRecordFrom(r.Request().Context())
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

	to, err := topLevelFields(spec)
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
	from, err := topLevelFields(old)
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

// jsonOrNil encodes a small value as JSON. It returns nil if encoding fails.
func jsonOrNil(v any) []byte {
	data, err := core.EncodeJSON(v)
	if err != nil {
		return nil
	}
	return data
}

// forceOr returns the value of the force query parameter. If the parameter is missing, forceOr returns fallback for
// clients that have the force permission on id, and false for all other clients.
func (r *request) forceOr(fallback bool, id core.PathID) bool {
	return r.boolParamOr("force", fallback && r.actor.Allowed(auth.Force, id))
}
