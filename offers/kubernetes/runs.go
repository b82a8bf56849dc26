package kubernetes

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes/translate"
)

// maxFinishedPerJob is the number of finished pods that are kept so that users can read their logs. It applies to each
// job, and to each step of a workflow run.
const maxFinishedPerJob = 10

func isJobRunTask(id core.TaskID) bool {
	instance, _ := id.Instance()
	return instance.Spec().IsRun()
}

// jobOfRun returns the part of a run's path that names its job. The path of a step lies below that of its workflow's run.
func jobOfRun(run core.PathID) core.PathID {
	job := run.Parent()
	for p := job; p != core.Root; p = p.Parent() {
		if p.IsRun() {
			job = p.Parent()
		}
	}
	return job
}

func (p *pod) awaitsAck() bool {
	return p.observed != nil && p.observed.hasFinalizer
}

// withAckUUID adds a UUID to a terminal status if the pod has the finalizer. When the scheduler acknowledges that
// status, the driver removes the finalizer.
func (p *pod) withAckUUID(u offers.StatusUpdate) offers.StatusUpdate {
	if p.awaitsAck() && isTerminal(u.State) {
		u.UUID = []byte(p.uid)
	}
	return u
}

// stateWithoutPod returns the state of a task that has no pod. Normally, such a task counts as killed. A job run is
// different, because the finalizer would have preserved its pod. If the pod of a run is missing, it was never created,
// so the task is reported as gone.
func stateWithoutPod(id core.TaskID) core.TaskState {
	if isJobRunTask(id) {
		return core.TaskGone
	}
	return core.TaskKilled
}

// removeFinalizer removes the finalizer from a pod.
func (w *writer) removeFinalizer(name string) {
	w.enqueue("remove the finalizer of pod "+name, func(ctx context.Context) error {
		return w.d.api.removeFinalizer(ctx, w.d.cfg.Namespace, name)
	})
}

// removeFinalizer removes the finalizer from a pod, if the pod still exists.
func (c *clientset) removeFinalizer(ctx context.Context, namespace, name string) error {
	const patch = `{"metadata":{"$deleteFromPrimitiveList/finalizers":["` + translate.Finalizer + `"]}}`
	_, err := c.core.Pods(namespace).Patch(ctx, name, types.StrategicMergePatchType, []byte(patch), metav1.PatchOptions{})
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}
