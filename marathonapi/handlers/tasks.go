package handlers

import (
	"slices"
	"strings"

	"stadion/core"
	"stadion/marathonapi/render"
)

// respondTasks streams the tasks of the given apps as JSON or plain text. If keep is non-nil, the JSON response
// includes only the instances for which keep returns true. The plain text response ignores keep.
func (s *Server) respondTasks(r *request, list []render.ListedApp, keep func(*core.Instance) bool, servicePorts bool) error {
	if r.produces == typeText {
		return r.respondTextTasks(list)
	}
	if r.respondIfNotModified() {
		return nil
	}
	return r.stream(func(e *render.Encoder) { s.caches.WriteTaskList(e, r.snap, list, keep, servicePorts, r.translation()) })
}

// listAllTasks handles GET /v2/tasks.
func (s *Server) listAllTasks(r *request) error {
	q := r.QueryParams()
	firstStatus := q["status"][:min(1, len(q["status"]))]
	statuses := slices.Concat(firstStatus, q["status[]"])
	want := map[core.Condition]bool{}
	for _, status := range statuses {
		switch strings.ToLower(status) {
		case "running":
			want[core.Running] = true
		case "staging":
			want[core.Staging] = true
		}
	}

	var keep func(*core.Instance) bool
	if len(want) > 0 {
		keep = func(i *core.Instance) bool { return want[i.ReportedCondition(i.Condition)] }
	}
	return s.respondTasks(r, r.visibleApps(core.Root), keep, true)
}

// listAppTasks handles GET /v2/apps/{id}/tasks.
func (s *Server) listAppTasks(r *request) error {
	a, err := r.lookupApp()
	if err != nil {
		return err
	}
	return s.respondTasks(r, []render.ListedApp{{App: a}}, nil, false)
}

// listGroupTasks handles GET /v2/apps/{group}/*/tasks.
func (s *Server) listGroupTasks(r *request) error {
	id, _ := r.id()
	if _, ok := r.snap.Group(id); !ok {
		return doesNotExist("Group", id)
	}
	return s.respondTasks(r, r.visibleApps(id), nil, false)
}

// respondTextTasks writes the plain text task list of Marathon 1.9. It has one line per app and service port, with the
// addresses of the running tasks.
func (r *request) respondTextTasks(list []render.ListedApp) error {
	format := render.TextFormat{AddressWithoutHostPort: r.translator.AddressWithoutHostPort}
	for _, n := range r.QueryParams()["containerNetworks"] {
		format.Networks = append(format.Networks, strings.Split(n, ",")...)
	}

	h := r.Response().Header()
	h.Set("Content-Type", typeText)
	return render.Stream(r.Response(), func(e *render.Encoder) {
		for _, a := range list {
			e.TextTasks(r.snap, a.App, format)
			e.FlushIfFull()
		}
	})
}
