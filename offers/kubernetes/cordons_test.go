package kubernetes

import (
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"stadion/offers"
)

// K-19: the scheduler learns of cordons, and an only instance does not block a drain forever.
func TestCordons(t *testing.T) {
	s := newFakeCluster(t, "web")
	s.onNodeUpdate(aNode("n1", "1", func(o *corev1.Node) { o.Spec.Unschedulable = true }))
	s.markConnected("")
	subscriptions := takeEvents[offers.Subscribed](s)
	if got := subscriptions[len(subscriptions)-1].Cordoned; !slices.Equal(got, []string{"n1"}) {
		t.Errorf("cordoned at the subscription = %v, want n1", got)
	}

	p := aPod("web", "n1", "1")
	p.Annotations = map[string]string{annotationTask + appContainer: "a.instance-1._app.1"}
	p.Spec.Containers[0].Name = appContainer
	p.OwnerReferences = []metav1.OwnerReference{{Kind: "PodTemplate", Name: "owner"}}
	s.onPodUpdate(packPod(p))
	if got := s.overdueOwners(time.Now()); len(got) > 0 {
		t.Errorf("overdue at once = %v, want none", got)
	}
	later := time.Now().Add(maxEvictionDelay)
	if got := s.overdueOwners(later); !got["owner"] {
		t.Errorf("overdue later = %v, want the pod's owner", got)
	}

	s.onNodeDelete("n1")
	if got := takeEvents[offers.Cordons](s); len(got) != 1 || len(got[0].AgentIDs) > 0 || len(s.overdueOwners(later)) > 0 {
		t.Errorf("reports after the node was deleted = %v, want one without agents", got)
	}
}
