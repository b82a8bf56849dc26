package handlers

import (
	"cmp"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/status"
	"stadion/marathonapi/types"
)

// expandShortIDs replaces the short IDs that the command line and the web UI print by full IDs in the variables of a
// request's path. Handlers therefore only need to know full IDs. A value that is unknown, ambiguous or hidden from the
// client stays as it is, so the handler reports it in the usual way.
func (s *Server) expandShortIDs(route *Route, r *request) {
	if ref, ok := r.vars["task"]; ok {
		r.vars["task"] = s.expandTaskID(r, ref)
	}
	if ref, ok := r.vars["instance"]; ok {
		r.vars["instance"] = s.expandInstanceID(r, ref)
	}
	if ref, ok := r.vars["version"]; ok {
		r.vars["version"] = r.expandVersion(ref)
	}
	if strings.HasPrefix(route.Pattern, "/v2/deployments/{id}") {
		r.vars["id"] = s.expandDeploymentID(r, r.vars["id"])
	}
}

// expandTaskID expands the short ID of an instance or a launch to the ID of its task. A pod's instance can have several tasks,
// and the result is then the ID of the instance.
func (s *Server) expandTaskID(r *request, ref string) string {
	if types.IsShortTaskID(ref) {
		return cmp.Or(string(s.statusReader(r).FindShortTask(ref)), ref)
	}
	if !format.IsShortID(ref) {
		return ref
	}

	i, err := s.statusReader(r).Instance(ref)
	switch {
	case err != nil:
		return ref
	case len(i.Tasks) == 1:
		return string(i.Tasks[0])
	}
	return string(i.ID)
}

func (s *Server) expandInstanceID(r *request, ref string) string {
	if !format.IsShortID(ref) {
		return ref
	}
	if i, ok := s.statusReader(r).FindInstance(ref); ok {
		return string(i.ID)
	}
	return ref
}

// expandVersion expands the number or the name of a version of the request's app or pod to its timestamp.
func (r *request) expandVersion(ref string) string {
	id, _ := r.id()
	if _, err := core.ParseTimestamp(ref); err == nil || !r.caller().MayView(id) {
		return ref
	}

	spec, err := status.FindVersion(&r.snap.View, id, ref)
	if err != nil {
		return ref
	}
	return spec.SpecVersion().String()
}

// expandDeploymentID expands a prefix that is at least as long as a short ID. A shorter prefix could select a deployment
// by accident.
func (s *Server) expandDeploymentID(r *request, ref string) string {
	if _, isFull := r.snap.ListedDeployment(ref); isFull || len(ref) < format.ShortIDLength {
		return ref
	}

	d, err := s.statusReader(r).Deployment(ref, "")
	if err != nil {
		return ref
	}
	return d.ID
}
