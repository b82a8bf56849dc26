package kubernetes

import (
	"context"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"stadion/core"
	"stadion/offers"
)

// finalizer keeps the pod of a run until its end is stored, as a Mesos agent keeps an update: a run whose pod is gone
// with its exit code would be lost, or run twice (K-02).
const finalizer = "stadion.io/unacknowledged"

// keptOfJob bounds the ended pods of a job, or of a step of a workflow's run, that stay for their logs.
const keptOfJob = 10

func ofRun(id core.TaskID) bool {
	instance, _ := id.Instance()
	return instance.Spec().IsRun()
}

func (p *pod) unacknowledged() bool {
	return p.seen != nil && p.seen.finalized
}

// toAcknowledge marks the status whose acknowledgement lets the pod go.
func (p *pod) toAcknowledge(u offers.StatusUpdate) offers.StatusUpdate {
	if p.unacknowledged() && terminal(u.State) {
		u.UUID = []byte(p.uid)
	}
	return u
}

// withoutPod is the state of a task that has none. Nobody has killed that of a run: it was never made.
func withoutPod(id core.TaskID) string {
	if ofRun(id) {
		return "TASK_GONE"
	}
	return "TASK_KILLED"
}

// release takes the finalizer from a pod.
func (w *writer) release(name string) {
	const patch = `{"metadata":{"$deleteFromPrimitiveList/finalizers":["` + finalizer + `"]}}`
	w.do("release the pod "+name, func(ctx context.Context) error {
		_, err := w.d.api.CoreV1().Pods(w.d.cfg.Namespace).Patch(ctx, name, types.StrategicMergePatchType,
			[]byte(patch),
			metav1.PatchOptions{})
		if apierrors.IsNotFound(err) {
			return nil
		}
		return err
	})
}
