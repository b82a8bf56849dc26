package handlers

import (
	"cmp"
	"net/http"

	"stadion/core"
	"stadion/leader/machine"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/auth/access"
	"stadion/marathonapi/status/overview"
)

// listUnknownTasks handles GET /v2/unknowntasks, which lists the tasks that belong to no instance.
func (s *Server) listUnknownTasks(r *request) error {
	return r.respond(http.StatusOK, map[string]any{"tasks": overview.VisibleUnknownTasks(r.caller())})
}

// killUnknownTask handles DELETE /v2/unknowntasks/{id}. It responds as soon as the kill request is stored, without
// waiting for the task to terminate.
func (s *Server) killUnknownTask(r *request) error {
	id := core.TaskID(r.vars["id"])
	t, recorded := r.snap.UnknownTask(id)
	if !recorded {
		return machine.UnknownTaskNotFound(id)
	}
	spec := cmp.Or(t.Spec, core.Root)
	if err := access.CheckPermission(r.actor, auth.Delete, spec); err != nil {
		return err
	}

	if !r.dryRun {
		if rec := auth.AuditRecordFrom(r.Request().Context()); rec != nil {
			rec.Add(auth.Entry{ID: spec, Change: "kill", Instances: []string{string(id)}})
		}
		if _, err := submit[any](s, r, machine.KillUnknownTask{ID: id}); err != nil {
			return err
		}
	}

	requested := *t
	requested.KillRequested = true
	return r.respond(http.StatusOK, map[string]any{"task": requested})
}
