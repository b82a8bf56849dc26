package handlers

import (
	"fmt"
	"net/http"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/deployments"
	"stadion/marathonapi/types"
)

// Autoscaler gives the API access to the controller that scales apps.
type Autoscaler interface {
	// Status returns the result of the latest evaluation of an app, or the zero value if the app has not been
	// evaluated.
	Status(core.PathID) types.AutoscalerStatus
	// QueryNames returns the sorted names of the queries that a policy may use.
	QueryNames() []string
}

var autoscaleRoutes = []Route{{
	Method: "GET", Pattern: "/v2/autoscalers", Produces: jsonOnly, IsExtension: true,
	Summary:  "list the autoscaled apps and the autoscaler's decisions (extension)",
	Response: schemaOf[types.AutoscalerList](), Needs: needFilter, handle: (*Server).listAutoscalers,
}}

// listAutoscalers handles GET /v2/autoscalers.
func (s *Server) listAutoscalers(r *request) error {
	list := types.AutoscalerList{Autoscalers: []types.Autoscaler{}}
	for spec := range r.snap.SpecsBelow(core.Root) {
		_, isSet := core.PromotedVersion(r.snap, spec).SpecLabels()[core.LabelAutoscale]
		if !isSet || !r.mayView(spec.SpecID()) {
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

// checkAutoscaleQueries rejects a change that adds an unknown query to an autoscaling policy. A query is unknown if it
// is not configured on the server.
func (s *Server) checkAutoscaleQueries(tree core.Tree, ch core.Change) error {
	var v core.Violations
	for _, spec := range ch.Put {
		policy, hasPolicy := core.AutoscalePolicyOf(spec)
		if !hasPolicy || s.autoscaler == nil {
			continue
		}

		var previous core.AutoscalePolicy
		if old, exists := tree.Spec(spec.SpecID()); exists {
			previous, _ = core.AutoscalePolicyOf(old)
		}

		for _, target := range policy.Targets {
			name, isQuery := target.QueryName()
			if !isQuery || slices.Contains(previous.Targets, target) {
				continue
			}
			if names := s.autoscaler.QueryNames(); !slices.Contains(names, name) {
				v.Add("/labels/"+core.LabelAutoscale, describeUnknownQuery(spec.SpecID(), name, names))
			}
		}
	}
	return v.Err(core.ValidationFailedMessage)
}

func describeUnknownQuery(app core.PathID, name string, known []string) string {
	text := fmt.Sprintf("%s uses the unknown query %q; ask an operator to add it to --autoscale_queries_file", app, name)
	if len(known) > 0 {
		text += ", or use one of " + format.List(known, 20)
	}
	return text
}
