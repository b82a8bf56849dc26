package kubernetes

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"stadion/core"
	"stadion/offers"
)

// Resources that become free while an offer is outstanding are offered when that offer is declined.
func TestDeclineCoversOnlyOfferedResources(t *testing.T) {
	s := newFakeCluster(t, "web")
	s.markConnected("")
	s.onNodeUpdate(aNode("n1", "4"))
	s.onForeignPodUpdate(aPod("other", "n1", "3"))
	first := s.newOffers()
	s.onForeignPodDelete(aPod("other", "n1", "3"))
	s.decline(s.now, []string{first[0].ID}, 120)
	if got := s.newOffers(); len(got) != 1 {
		t.Errorf("sendOffers after the decline created %d offers, want 1", len(got))
	}
}

// K-47: only the deletion of a pod is final. An eviction that has merely been announced may still be rejected.
func TestDeletionIsReported(t *testing.T) {
	s := newFakeCluster(t, "web")
	s.markConnected("")
	s.onNodeUpdate(aNode("n1", "4"))
	pod := s.launchApp(`{"cmd":"x","networks":[{"mode":"host"}]}`)
	s.markRunning(pod)
	takeEvents[offers.StatusUpdate](s)
	pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue}}
	s.onPodUpdate(packPod(pod))
	pod.DeletionTimestamp = new(metav1.Now())
	s.onPodUpdate(packPod(pod))
	var got []bool
	for _, u := range takeEvents[offers.StatusUpdate](s) {
		if u.State == core.TaskKilling {
			got = append(got, u.IsDeleting)
		}
	}
	if want := []bool{false, true}; !slices.Equal(got, want) {
		t.Errorf("IsDeleting of the TASK_KILLING updates = %v, want %v", got, want)
	}
}
