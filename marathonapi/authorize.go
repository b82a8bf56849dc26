package marathonapi

import (
	"slices"

	"stadion/core"
	"stadion/core/observed"
	"stadion/deployments"
	"stadion/marathonapi/auth"
)

// scope says of what a route's right is asked.
type scope uint8

const (
	ofNothing scope = iota // everybody: shows nothing, or shows each client what it may see
	ofAnybody              // whoever has any right at all
	ofID                   // of the id of the path
	ofTree                 // of the id of the path or something below it: the rest is filtered or judged further in
	ofServer               // of the server itself
)

// Permission is what a route asks of its client before anything else is looked at (S5). One of the rights is enough;
// which one it must be is judged again for every app, pod and group that the request shows or touches.
type Permission struct {
	Right auth.Right
	of    scope
}

// The needs of the table.
var (
	needNothing = Permission{}
	needFilter  = Permission{auth.View, ofNothing} // lists: shows what the client may see, be it nothing
	needAny     = Permission{0, ofAnybody}
	needView    = Permission{auth.View, ofID}
	needViewIn  = Permission{auth.View, ofTree}
	needCreate  = Permission{auth.Create, ofTree}
	needPut     = Permission{auth.Create | auth.Update, ofID}
	needUpdate  = Permission{auth.Update, ofID}
	needDelete  = Permission{auth.Delete, ofID}
	needGroup   = Permission{auth.Create | auth.Update | auth.Delete, ofTree}
	needSystem  = Permission{auth.System, ofServer}
	needDrain   = Permission{auth.Drain, ofServer}
	needLeader  = Permission{auth.Leader, ofServer}
	needLogging = Permission{auth.Logging, ofServer}
)

// authorize refuses a client that cannot have a right to this route.
func (r *request) authorize(n Permission) error {
	ok := true
	switch n.of {
	case ofAnybody:
		ok = r.actor.HasAny()
	case ofID:
		id, _ := r.id()
		ok = r.actor.Allowed(n.Right, id)
	case ofTree:
		id, _ := r.id()
		ok = r.actor.AllowedBelow(n.Right, id)
	case ofServer:
		ok = r.actor.AllowedOnServer(n.Right)
	}
	if !ok {
		return errForbidden
	}
	return nil
}

var errForbidden = &core.Error{Kind: core.Forbidden, Message: "Not Authorized to perform this action!"}

// forbids asks for rights on an id. The refusal names the id only to whoever may know of it.
func forbids(a *auth.Actor, right auth.Right, id core.PathID) error {
	if a.Allowed(right, id) {
		return nil
	}
	if !a.Allowed(auth.View, id) {
		return errForbidden
	}
	return &core.Error{Kind: core.Forbidden, Message: errForbidden.Message,
		Details: []core.Detail{{Path: string(id), Errors: []string{"may not be changed by this user"}}}}
}

// mayChange judges a change by everything it touches, wherever the request got the ids from (S5).
func (r *request) mayChange(tree core.Tree, ch core.Change) error {
	if !r.actor.Restricted() {
		return nil
	}
	for right, id := range touched(tree, ch) {
		if err := forbids(r.actor, right, id); err != nil {
			return err
		}
		if ch.Force {
			if err := forbids(r.actor, auth.Force, id); err != nil {
				return err
			}
		}
	}
	return nil
}

// touched yields what a change does to which id. Groups that only come into being around something else need no right
// of their own.
func touched(tree core.Tree, ch core.Change) func(func(auth.Right, core.PathID) bool) {
	return func(yield func(auth.Right, core.PathID) bool) {
		put := map[core.PathID]bool{}
		for _, s := range ch.Put {
			put[s.SpecID()] = true
			right := auth.Update
			if _, exists := tree.Spec(s.SpecID()); !exists {
				right = auth.Create
			}
			if !yield(right, s.SpecID()) {
				return
			}
		}
		for _, id := range ch.Restart {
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
			right := auth.Update
			if _, exists := tree.Group(g.ID); !exists {
				if right = auth.Create; encloses(g, ch) {
					continue
				}
			}
			if !yield(right, g.ID) {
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

// encloses reports whether a new group that asks for nothing itself holds something else of the change.
func encloses(g core.Group, ch core.Change) bool {
	if len(g.Dependencies) > 0 {
		return false
	}
	return slices.ContainsFunc(ch.Put, func(s core.RunSpec) bool { return s.SpecID().Below(g.ID) }) ||
		slices.ContainsFunc(ch.PutGroups, func(o core.Group) bool { return o.ID.Below(g.ID) })
}

// mayKill judges the killing of instances by the specs they belong to.
func (r *request) mayKill(victims []*core.Instance) error {
	for _, i := range victims {
		if err := forbids(r.actor, auth.Update, i.Spec); err != nil {
			return err
		}
	}
	return nil
}

// mayControl judges what is done to a deployment by the apps and pods it is about. What does not exist is nobody's.
func (r *request) mayControl(id string, force bool) error {
	d, ok := r.snap.Deployment(id)
	if !ok || !r.actor.Restricted() {
		return nil
	}
	for _, a := range d.AffectedSpecs() {
		if err := forbids(r.actor, auth.Update, a.Spec); err != nil {
			return err
		}
		if force {
			if err := forbids(r.actor, auth.Force, a.Spec); err != nil {
				return err
			}
		}
	}
	return nil
}

// sees reports whether a deployment is about something the client may view.
func (r *request) sees(d *core.Deployment) bool {
	return !r.actor.Restricted() || slices.ContainsFunc(d.AffectedSpecs(), func(a core.Action) bool {
		return r.mayView(a.Spec)
	})
}

// mayView reports whether the client may know of an app, pod, group or job. The instance of a run is shown by its job
// alone: its path is not the one that rights are given on.
func (r *request) mayView(id core.PathID) bool { return !id.IsRun() && r.actor.Allowed(auth.View, id) }

// shownApps are the apps below a group that the client may see. What is filtered is not kept in caches: those are for
// the many clients that see all.
func (r *request) shownApps(group core.PathID) []shownApp {
	list := shownApps(r.snap, group)
	if !r.actor.Restricted() || r.actor.Allowed(auth.View, group) && group == core.Root {
		return list
	}
	list = slices.DeleteFunc(list, func(a shownApp) bool { return !r.actor.Allowed(auth.View, a.app.ID) })
	for n := range list {
		list[n].revision = 0
	}
	return list
}

// shownPods are the pods that the client may see.
func (r *request) shownPods(yield func(*core.Pod) bool) {
	for spec := range r.snap.SpecsBelow(core.Root) {
		if p, ok := spec.(*core.Pod); ok && r.actor.Allowed(auth.View, p.ID) && !yield(p) {
			return
		}
	}
}

// recordChange has written down what a change does, for the audit log (S8). A change that cannot be prepared is about
// to be refused for that.
func (r *request) recordChange(tree core.Tree, ch core.Change) {
	rec := auth.AuditRecordOf(r.Request().Context())
	if rec == nil || r.dry {
		return
	}
	rec.Later(func() { writeDown(rec, tree, ch) })
}

// recordRevert writes down what taking back the deployment of the path does; a forced stop changes no definition.
func (r *request) recordRevert(force bool) {
	d, ok := r.snap.Deployment(r.vars["id"])
	if !ok || force {
		return
	}
	if ch, err := observed.Revert(&r.snap.View, d); err == nil {
		r.recordChange(r.snap, ch)
	}
}

// writeDown makes the entries of a change of a tree; neither changes any more. What is removed comes first: the number
// of entries is bounded, and nobody may learn of a lost app by its absence.
func writeDown(rec *auth.AuditRecord, tree core.Tree, ch core.Change) {
	for _, id := range ch.Remove {
		rec.Add(auth.Entry{ID: id, Change: "remove"})
	}
	for _, id := range ch.RemoveGroups {
		rec.Add(auth.Entry{ID: id, Change: "remove-group"})
	}
	for _, s := range ch.Put {
		if !rec.Room() {
			rec.Add(auth.Entry{ID: s.SpecID()}) // counted
			continue
		}
		old, had := tree.Spec(s.SpecID())
		rec.Add(entryOf(old, had, s))
	}
	for _, id := range ch.Restart {
		rec.Add(auth.Entry{ID: id, Change: "restart"})
	}
	for _, g := range ch.PutGroups {
		e := auth.Entry{ID: g.ID, Change: "group", Diff: map[string]auth.Change{}}
		old, _ := tree.Group(g.ID)
		e.Diff["dependencies"] = auth.Change{From: textOf(old.Dependencies), To: textOf(g.Dependencies)}
		e.Diff["enforceRole"] = auth.Change{From: textOf(old.EnforceRole), To: textOf(g.EnforceRole)}
		rec.Add(e)
	}
}

// recordKill writes down which instances a request kills.
func (r *request) recordKill(victims []*core.Instance) {
	rec := auth.AuditRecordOf(r.Request().Context())
	if rec == nil {
		return
	}
	by := map[core.PathID]int{}
	var list []auth.Entry
	for _, i := range victims {
		n, known := by[i.Spec]
		if !known {
			n = len(list)
			by[i.Spec] = n
			list = append(list, auth.Entry{ID: i.Spec, Change: "kill"})
		}
		list[n].Instances = append(list[n].Instances, string(i.ID))
	}
	for _, e := range list {
		rec.Add(e)
	}
}

// entryOf tells how a definition differs from the one before; all of it where there was none.
func entryOf(old core.RunSpec, had bool, s core.RunSpec) auth.Entry {
	e := auth.Entry{ID: s.SpecID(), Change: "create", Diff: map[string]auth.Change{}}
	to, err := fieldsOf(s)
	if err != nil {
		return e
	}
	if !had {
		delete(to, "version") // it has none yet
		for name, v := range to {
			e.Diff[name] = auth.Change{To: v}
		}
		return e
	}
	e.Change = "update"
	from, err := fieldsOf(old)
	if err != nil {
		return e
	}
	fields, err := deployments.ChangedFields(old, s)
	if err != nil {
		return e
	}
	for _, name := range fields {
		e.Diff[name] = auth.Change{From: from[name], To: to[name]}
	}
	return e
}

// textOf is a small value as JSON.
func textOf(v any) []byte {
	t, err := core.EncodeJSON(v)
	if err != nil {
		return nil
	}
	return t
}

// forceOr is the parameter force with a default that only holds for whoever may force.
func (r *request) forceOr(absent bool, id core.PathID) bool {
	return r.flagOr("force", absent && r.actor.Allowed(auth.Force, id))
}
