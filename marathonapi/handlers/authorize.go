package handlers

import (
	"cmp"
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
		r.caller().AuditChange(r.snap, ch)
	}
}

// forceOr returns the value of the force query parameter. If the parameter is missing, forceOr returns fallback for
// clients that have the force permission on id, and false for all other clients.
func (r *request) forceOr(fallback bool, id core.PathID) bool {
	return r.boolParamOr("force", fallback && r.actor.Allowed(auth.Force, id))
}
