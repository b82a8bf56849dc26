package kubernetes

import (
	"testing"

	corev1 "k8s.io/api/core/v1"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes/translate"
)

func (s *fakeCluster) removeFinalizer(name string) { s.deleted = append(s.deleted, "release "+name) }

// A run's terminal status is resent until it is acknowledged, even if the leader does not request it. A run without a
// pod is not reported as killed (K-02).
func TestRunTerminationIsResent(t *testing.T) {
	const task core.TaskID = "a_20240105070000Ab3dE.instance-1._app.1"
	s := newFakeCluster(t, "*")
	s.reconcile([]offers.TaskRef{{TaskID: task}})
	if got := takeEvents[offers.StatusUpdate](s); got[0].State != "TASK_GONE" {
		t.Errorf("without a pod: %+v", got)
	}
	p := aPod(translate.PodName(task), "n1", "1")
	p.Annotations, p.Finalizers = map[string]string{translate.AnnotationTask: string(task)}, []string{translate.Finalizer}
	p.Status = corev1.PodStatus{Phase: corev1.PodSucceeded, ContainerStatuses: []corev1.ContainerStatus{
		{State: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{}}}}}
	s.onPodUpdate(packPod(p))
	s.reconcile(nil)
	if got := takeEvents[offers.StatusUpdate](s); len(got) != 1 || got[0].State != "TASK_FINISHED" || got[0].UUID == nil {
		t.Errorf("before the acknowledgement: %+v", got)
	}
	p.Finalizers = nil
	s.onPodUpdate(packPod(p))
	s.reconcile(nil)
	if got := takeEvents[offers.StatusUpdate](s); len(got) > 0 {
		t.Errorf("after it: %+v", got)
	}
}
