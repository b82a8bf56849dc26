package kubernetes

import (
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"stadion/offers"
)

// K-19: the scheduler learns of cordons.
func TestCordons(t *testing.T) {
	s := newFakeCluster(t, "web")
	s.onNodeUpdate(aNode("n1", "1", func(o *corev1.Node) { o.Spec.Unschedulable = true }))
	s.markConnected("")
	subscriptions := takeEvents[offers.Subscribed](s)
	if got := subscriptions[len(subscriptions)-1].Cordoned; !slices.Equal(got, []string{"n1"}) {
		t.Errorf("cordoned at the subscription = %v, want n1", got)
	}

	s.onNodeDelete("n1")
	if got := takeEvents[offers.Cordons](s); len(got) != 1 || len(got[0].AgentIDs) > 0 {
		t.Errorf("reports after the node was deleted = %v, want one without agents", got)
	}
}

// K-19: an exhausted budget releases one pod after each maxEvictionDelay, and rises again with the ready pods.
func TestBudgetNeverBlocksForever(t *testing.T) {
	o := newAppObjects(New(*testConfig(), nil))
	b := &policyv1.PodDisruptionBudget{Spec: policyv1.PodDisruptionBudgetSpec{MinAvailable: new(intstr.FromInt32(2))}}
	now := time.Now()
	for n, step := range []struct {
		elapsed       time.Duration
		healthy, want int32
	}{{0, 3, 2}, {time.Hour, 2, 2}, {maxEvictionDelay - 1, 2, 2}, {1, 2, 1}, {0, 1, 1}, {maxEvictionDelay, 1, 0}, {0, 0, 0}, {0, 3, 2}} {
		now = now.Add(step.elapsed)
		b.Status.CurrentHealthy = step.healthy
		b.Spec.MinAvailable.IntVal = o.maxProtected(b, now)
		if b.Spec.MinAvailable.IntVal != step.want {
			t.Fatalf("minAvailable in step %d = %v, want %d", n, b.Spec.MinAvailable, step.want)
		}
	}
}
