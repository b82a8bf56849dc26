package admission

import (
	"fmt"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

// checkAutoscaleQueries rejects a change that adds an unknown query to an autoscaling policy. A query is unknown if it
// is not configured on the server.
func (s *Service) checkAutoscaleQueries(tree core.Tree, ch core.Change) error {
	var v core.Violations
	for _, spec := range ch.Put {
		policy, hasPolicy := core.AutoscalePolicyOf(spec)
		if !hasPolicy || s.Autoscaler == nil {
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
			if names := s.Autoscaler.QueryNames(); !slices.Contains(names, name) {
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

// Autoscaler gives the API access to the controller that scales apps.
type Autoscaler interface {
	// Status returns the result of the latest evaluation of an app, or the zero value if the app has not been
	// evaluated.
	Status(core.PathID) types.AutoscalerStatus
	// QueryNames returns the sorted names of the queries that a policy may use.
	QueryNames() []string
}
