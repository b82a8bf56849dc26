package handlers

import (
	"fmt"
	"net/http"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/leader/observed"
	"stadion/marathonapi/checks"
	"stadion/marathonapi/status/explain"
	"stadion/marathonapi/types"
)

// explainApp handles GET /v2/apps/{id}/explain, an extension that reports why an app is not running as desired. If an
// app with the ID {id}/explain exists, the handler returns that app instead. Existing clients can therefore still read
// an app that is named "explain".
func (s *Server) explainApp(r *request) error {
	id, _ := r.id()
	if childID, err := core.ParsePath("explain", id); err == nil {
		if _, err := findApp(r.snap, childID); err == nil {
			r.vars["id"] += "/explain"
			return s.getApp(r)
		}
	}

	a, err := r.lookupApp()
	if err != nil {
		return s.describeMissing(r, err)
	}
	return s.explainSpec(r, a)
}

// explainPod handles GET /v2/pods/{id}::explain, which is an extension.
func (s *Server) explainPod(r *request) error {
	p, err := r.lookupPod()
	if err != nil {
		return s.describeMissing(r, err)
	}
	return s.explainSpec(r, p)
}

// describeMissing returns the 404 error for an app or pod that does not exist. If a deleted spec with that ID still has
// orphaned volumes or terminating instances, the message describes them. Otherwise, describeMissing returns notFoundErr
// unchanged.
func (s *Server) describeMissing(r *request, notFoundErr error) error {
	id, _ := r.id()
	if n := len(r.snap.OrphanedVolumes(id)); n > 0 {
		return notFoundDirect(fmt.Sprintf("'%s' does not exist. %d of its persistent volumes are retained "+
			"(see GET /v2/volumes). Create it again with the same volumes to reuse them.", id, n))
	}

	if _, exists := r.snap.Spec(id); !exists && r.snap.Counts(id).Instances > 0 {
		last := observed.LastVolumes(&r.snap.View, id)
		if len(last) > 0 && last[0].IsDiscarded() {
			return notFoundDirect(fmt.Sprintf(`'%s' does not exist. Its persistent volumes are kept until %s, and `+
				`"stadion rollback %[1]s" `+
				"restores it with their data.", id, format.Time(last[0].Reservation.ExpiresAt)))
		}

		explanation := explain.Stall(&r.snap.View, s.cfg.Offers, state.Stall{Spec: id}, core.NewTimestamp(s.now()), r.caller().MayView,
			true)
		return notFoundDirect(fmt.Sprintf("'%s' is being removed: %s", id, explanation.Text))
	}
	return notFoundErr
}

func (s *Server) explainSpec(r *request, spec core.RunSpec) error {
	explanation := s.statusReader(r).Explain(spec)

	facts := s.clusterFacts(r)
	warnings := checks.Run(checks.Spec(spec), facts)
	explanation.Notes = slices.Concat(facts.Reach.Notes(spec), explanation.Notes)

	service := s.engineService().ServiceOf(spec.SpecID())
	explanation.Service = service.Name
	explanation.ServiceNote = service.Note

	return r.respond(http.StatusOK, explainResponse{*explanation, warnings, s.autoscalerOf(r, spec.SpecID())})
}

// explainResponse is the scheduler's explanation, together with the mistakes in the definition and the status of its autoscaler.
type explainResponse struct {
	explain.Explanation
	Warnings   []types.Warning   `json:"warnings,omitempty"`
	Autoscaler *types.Autoscaler `json:"autoscaler,omitempty"`
}
