package handlers

import (
	"fmt"
	"net/http"

	"stadion/core"
	"stadion/core/format"
	"stadion/deployments"
	"stadion/marathonapi/openapi"
	"stadion/marathonapi/types"
)

var autoscaleRoutes = []Route{{
	Method: "GET", Pattern: "/v2/autoscalers", Produces: jsonOnly, IsExtension: true,
	Summary:  "list the autoscaled apps and the autoscaler's decisions (extension)",
	Response: openapi.SchemaOf[types.AutoscalerList](), Needs: needFilter, handle: (*Server).listAutoscalers,
}}

// listAutoscalers handles GET /v2/autoscalers.
func (s *Server) listAutoscalers(r *request) error {
	list := types.AutoscalerList{Autoscalers: []types.Autoscaler{}}
	for spec := range r.snap.SpecsBelow(core.Root) {
		_, isSet := core.PromotedVersion(r.snap, spec).SpecLabels()[core.LabelAutoscale]
		if !isSet || !r.caller().MayView(spec.SpecID()) {
			continue
		}
		if a := s.autoscalerOf(r, spec.SpecID()); a != nil {
			list.Autoscalers = append(list.Autoscalers, *a)
		}
	}
	return r.respond(http.StatusOK, list)
}

// autoscalerOf describes the autoscaling of an app. It returns nil if the app does not exist or has no valid
// autoscaling policy.
func (s *Server) autoscalerOf(r *request, id core.PathID) *types.Autoscaler {
	app, exists := r.snap.Spec(id)
	if !exists {
		return nil
	}
	stable := core.PromotedVersion(r.snap, app)
	policy, hasPolicy := core.AutoscalePolicyOf(stable)
	if !hasPolicy {
		return nil
	}

	a := &types.Autoscaler{
		ID:        id,
		Min:       policy.Min,
		Max:       policy.Max,
		Targets:   policy.Targets,
		Version:   app.SpecVersion(),
		DryRun:    core.IsAutoscaleDryRun(stable),
		Instances: app.InstanceCount(),
	}
	if r.snap.Release(id) == nil {
		a.Outdated = deployments.CountOutdated(app, r.snap.InstancesOf(id))
		if d, isLocked := r.snap.DeploymentAgainstAutoscaler(id); isLocked {
			a.Deployment = d.ID
		}
	}
	if s.autoscaler != nil {
		a.AutoscalerStatus = s.autoscaler.Status(id)
	}

	now := core.NewTimestamp(s.now())
	scaledAt := app.SpecVersionInfo().ManuallyScaledAt
	switch {
	case a.Instances == 0:
		a.Reason = "The app is suspended. Autoscaling resumes after you scale it up."
		a.Recommended = 0
		a.Blocked = nil
	case scaledAt != 0 && now.Sub(scaledAt) < core.AutoscalePause:
		a.PausedUntil = scaledAt.Add(core.AutoscalePause)
		a.Reason = fmt.Sprintf("A user has scaled the app. Autoscaling resumes in %s.", format.Duration(a.PausedUntil.Sub(now)))
	case a.Reason == "":
		a.Reason = "The autoscaler has not evaluated the app yet."
	}
	return a
}
