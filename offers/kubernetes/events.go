package kubernetes

import (
	"context"
	"fmt"
	"strings"
	"time"

	"go.uber.org/zap"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"stadion/core"
	"stadion/offers/kubernetes/translate"
)

// ReportWaiting writes a Kubernetes Event that says why an app or pod is waiting. A waiting instance has no pod, so the
// Event refers to the app's PodTemplate, which need not exist yet. ReportWaiting does not block. An app has at most one
// pending Event, and nothing is written while the driver is disconnected.
func (d *Driver) ReportWaiting(app core.PathID, message string) {
	d.writeEvent(app, corev1.EventTypeWarning, "Waiting", message)
}

// ReportRelease writes a Kubernetes Event about a deployment that has released a version of an app or pod, or has failed.
// Like ReportWaiting, it does not block.
func (d *Driver) ReportRelease(app core.PathID, ended *core.EndedDeployment) {
	switch {
	case ended.Result == core.ResultRolledBack:
		message := fmt.Sprintf("Deployment %s was rolled back. %s", ended.ID, ended.Reason)
		d.writeEvent(app, corev1.EventTypeWarning, "ReleaseWithdrawn", strings.TrimSpace(message))
	case ended.Result == core.ResultHalted:
		d.writeEvent(app, corev1.EventTypeWarning, "ReleaseHalted", fmt.Sprintf("Deployment %s was halted. %s", ended.ID, ended.Reason))
	case ended.Result == core.ResultDone && ended.IsRollback:
		d.writeEvent(app, corev1.EventTypeNormal, "RolledBack", "Deployment "+ended.ID+" has restored an earlier version.")
	case ended.Result == core.ResultDone:
		d.writeEvent(app, corev1.EventTypeNormal, "Deployed", "Deployment "+ended.ID+" has finished.")
	}
}

// writeEvent queues an Event. It replaces the app's pending Event with the same reason.
func (d *Driver) writeEvent(app core.PathID, eventType, reason, message string) {
	if !d.online.Load() {
		return
	}

	name := translate.ObjectName(app, string(app))
	now := metav1.NewTime(d.clock.At(time.Now()))
	event := &corev1.Event{
		ObjectMeta:     metav1.ObjectMeta{GenerateName: name + "."},
		InvolvedObject: corev1.ObjectReference{APIVersion: "v1", Kind: "PodTemplate", Namespace: d.cfg.Namespace, Name: name},
		Type:           eventType,
		Reason:         reason,
		Message:        fmt.Sprintf("%s: %s", app, message),
		Source:         corev1.EventSource{Component: translate.FieldManager},
		FirstTimestamp: now,
		LastTimestamp:  now,
		Count:          1,
	}

	d.writer.enqueue("write the Event "+reason+" for "+string(app), func(ctx context.Context) error {
		_, err := d.api.core.Events(d.cfg.Namespace).Create(ctx, event, metav1.CreateOptions{})
		if isRejection(err) {
			d.cfg.Log.Warn("failed to write a Kubernetes Event", zap.Error(err))
			return nil // A later Event reports the current state.
		}
		return err
	})
}
