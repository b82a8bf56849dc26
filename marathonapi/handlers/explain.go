package handlers

import (
	"fmt"
	"maps"
	"net/http"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/definitions"
	"stadion/marathonapi/explain"
	"stadion/marathonapi/schema"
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
		explanation := explain.Stall(&r.snap.View, s.cfg.Offers, state.Stall{Spec: id}, core.NewTimestamp(s.now()), r.mayView,
			true)
		return notFoundDirect(fmt.Sprintf("'%s' is being removed: %s", id, explanation.Text))
	}
	return notFoundErr
}

func (s *Server) explainSpec(r *request, spec core.RunSpec) error {
	explanation := explain.Explain(&r.snap.View, s.cfg.Offers, spec, core.NewTimestamp(s.now()), r.mayView)
	explanation.AddAgentsNeeded(s.agentsNeeded)
	explanation.AddRequests(&r.snap.View, spec, s.statusReader(r).RecentRequests(spec))

	cluster := s.reachCluster(r)
	explanation.Notes = slices.Concat(describeUnserved(cluster, spec), cluster.Notes(spec), explanation.Notes)

	service := s.serviceOf(spec.SpecID())
	explanation.Service = service.Name
	explanation.ServiceNote = service.Note

	explanation.IgnoredLabels = s.ignoredLabels(spec)
	for _, problem := range explanation.IgnoredLabels {
		explanation.Text += "; a label is ignored: " + problem
	}

	for _, warning := range s.sharedNameWarnings(r, []core.RunSpec{spec}) {
		explanation.SharedNames = append(explanation.SharedNames, warning.Message)
		explanation.Text += "; " + warning.Message
	}

	return r.respond(http.StatusOK, explainResponse{*explanation, s.autoscalerOf(r, spec.SpecID())})
}

// ignoredLabels returns a message for each label of a spec that has no effect.
func (s *Server) ignoredLabels(spec core.RunSpec) []string {
	problems := definitions.InvalidLabels(spec.SpecLabels())
	problems = append(problems, definitions.IgnoredBindingLabel(spec)...)
	problems = append(problems, s.unavailableReceivers(spec.SpecLabels())...)
	problems = append(problems, definitions.IgnoredAutoscaleLabel(spec)...)

	for _, name := range slices.Sorted(maps.Keys(spec.SpecLabels())) {
		if warning := schema.LabelWarning(schema.App, name); warning != "" && len(problems) < maxWarnings {
			problems = append(problems, warning)
		}
	}
	return problems
}

// explainResponse is the scheduler's explanation, together with the status of the app's autoscaler.
type explainResponse struct {
	explain.Explanation
	Autoscaler *types.Autoscaler `json:"autoscaler,omitempty"`
}
