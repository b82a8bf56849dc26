package kubernetes

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes/spectest"
)

// The placeholder of a run selects the dedicated nodes, and that of an app avoids them.
func TestPlaceholderFollowsDedicatedNodes(t *testing.T) {
	c := testConfig()
	c.ShortWorkAgents = offers.ShortWorkAgents{Name: "example.com/pool", Value: "batch"}
	objects := &appObjects{d: &Driver{cfg: *c}}
	app := spectest.Parse(t, []byte(spectest.FetchingApp)).(*core.App)
	terms := objects.placeholder(app, 0).Spec.Affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution
	if got := terms.NodeSelectorTerms[0].MatchExpressions[0]; got.Key != "example.com/pool" ||
		got.Operator != corev1.NodeSelectorOpNotIn || got.Values[0] != "batch" {
		t.Errorf("node affinity of an app's placeholder = %v, want example.com/pool NotIn batch", got)
	}
	app.ID = "/backup/20260101000000Abcde"
	if got := objects.placeholder(app, 0).Spec; got.NodeSelector["example.com/pool"] != "batch" || got.Affinity != nil {
		t.Errorf("a run's placeholder has %v and %v, want only the selector example.com/pool=batch",
			got.NodeSelector, got.Affinity)
	}
}
