package handlers

import (
	"net/http"
	"slices"
	"strings"

	"stadion/core"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/render"
	"stadion/marathonapi/status/selector"
)

// lookupApp returns the app whose ID is in the URL path, or a 404 error.
func (r *request) lookupApp() (*core.App, error) {
	id, _ := r.id()
	if a, ok := core.Lookup[*core.App](r.snap, id); ok {
		return a, nil
	}
	return nil, doesNotExist("App", id)
}

// appFilter holds the filters of GET /v2/apps. An app must match all of them.
type appFilter struct {
	id, cmd  string
	hasCmd   bool
	label    selector.Selector
	exactIDs []core.PathID // sorted and unique; empty if the request names no apps
}

func (r *request) appFilter() (f appFilter, err error) {
	q := r.QueryParams()
	f.id = strings.ToLower(q.Get("id"))
	f.cmd = strings.ToLower(q.Get("cmd"))
	f.hasCmd = q.Has("cmd")
	for _, id := range q["exactId"] {
		f.exactIDs = append(f.exactIDs, core.PathID(id))
	}
	slices.Sort(f.exactIDs)
	f.exactIDs = slices.Compact(f.exactIDs)

	f.label, err = selector.Parse(q.Get("label"))
	return f, err
}

// matches reports whether an app passes the conditions other than exactIDs.
func (f *appFilter) matches(a *core.App) bool {
	if f.id != "" && !strings.Contains(string(a.ID), f.id) {
		return false
	}
	if f.hasCmd && (a.Cmd == nil || !strings.Contains(strings.ToLower(*a.Cmd), f.cmd)) {
		return false
	}
	return f.label.Matches(a.Labels)
}

// filteredApps returns the apps that the client may view and that pass a filter, sorted by ID.
func (r *request) filteredApps(f *appFilter) (list []render.ListedApp) {
	if len(f.exactIDs) == 0 {
		list = r.visibleApps(core.Root)
	}

	// Gateways name the apps that have changed, so their requests must not visit all others. Such a selection rarely recurs, and
	// leaving out the revisions keeps it out of the cache of lists.
	for _, id := range f.exactIDs {
		if app, exists := core.Lookup[*core.App](r.snap, id); exists && r.actor.Allowed(auth.View, id) {
			list = append(list, render.ListedApp{App: app})
		}
	}

	hasConditions := f.id != "" || f.hasCmd || len(f.label) > 0
	if !hasConditions {
		return list
	}
	return slices.DeleteFunc(list, func(a render.ListedApp) bool { return !f.matches(a.App) })
}

// listApps handles GET /v2/apps.
func (s *Server) listApps(r *request) error {
	filter, err := r.appFilter()
	if err != nil {
		return err
	}

	embed := r.parseEmbeds(render.Embeds{Counts: true, Deployments: true})

	// Only this list hides new tasks, because marathon-lb and Traefik read it. Scripts and clustered apps read a single app or a task
	// list, and would take the old tasks for a finished release. Gateways request verdicts instead.
	embed.HidesStarts = embed.Tasks && !embed.Serving

	if !embed.Stats && r.respondIfNotModified() {
		return nil
	}

	return r.stream(func(e *render.Encoder) {
		e.Raw(`{"apps":[`)
		first := true
		s.caches.WriteApps(e, r.snap, r.filteredApps(&filter), embed, &first)
		e.Raw("]}")
	})
}

// singleAppEmbeds are the parts that the response for a single app always includes.
var singleAppEmbeds = render.Embeds{Counts: true, Tasks: true, Failure: true, Deployments: true}

// getApp handles GET /v2/apps/{id}.
func (s *Server) getApp(r *request) error {
	a, err := r.lookupApp()
	if err != nil {
		return err
	}

	embed := r.parseEmbeds(singleAppEmbeds)
	if !embed.Stats && r.respondIfNotModified() {
		return nil
	}

	return r.stream(func(e *render.Encoder) {
		e.Raw(`{"app":`)
		s.caches.WriteApp(e, r.snap, a, embed)
		e.Raw("}")
	})
}

// listWildcardApps handles GET /v2/apps/{group}/*. It returns all apps below the group under the key "*".
func (s *Server) listWildcardApps(r *request) error {
	id, _ := r.id()
	if _, ok := r.snap.Group(id); !ok {
		return doesNotExist("Group", id)
	}

	embed := r.parseEmbeds(singleAppEmbeds)
	return r.stream(func(e *render.Encoder) {
		e.Raw(`{"*":[`)
		first := true
		s.caches.WriteApps(e, r.snap, r.visibleApps(id), embed, &first)
		e.Raw("]}")
	})
}

// listAppVersions handles GET /v2/apps/{id}/versions.
func (s *Server) listAppVersions(r *request) error {
	a, err := r.lookupApp()
	if err != nil {
		return err
	}
	return r.respond(http.StatusOK, map[string]any{"versions": versionsNewestFirst(r.snap.SpecVersions(a.ID))})
}

// versionsNewestFirst returns the version timestamps of the given specs, newest first. The specs must be ordered oldest
// first.
func versionsNewestFirst(specs []core.RunSpec) []core.Timestamp {
	out := make([]core.Timestamp, 0, len(specs))
	for i := len(specs) - 1; i >= 0; i-- {
		out = append(out, specs[i].SpecVersion())
	}
	return out
}

// getAppVersion handles GET /v2/apps/{id}/versions/{version}.
func (s *Server) getAppVersion(r *request) error {
	version, err := core.ParseTimestamp(r.vars["version"])
	if err != nil {
		return err
	}

	id, _ := r.id()
	spec, ok := r.snap.SpecAt(id, version)
	if a, isApp := spec.(*core.App); ok && isApp {
		return r.respond(http.StatusOK, a)
	}
	return notFoundDirect("App '" + string(id) + "' does not exist in version " + version.String())
}
