package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"go.uber.org/zap"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes/translate"
)

// labelAdmitted is "true" on the pods that an app's Service may select. The kubelet knows neither canaries nor readiness
// checks, and it runs only one health check per container, so the label carries the rest of the scheduler's verdict.
const labelAdmitted = "stadion.io/admitted"

// setInitialAdmission labels a new pod. It is admitted from the start if its readiness probes are a sufficient guard, so
// that an ordinary launch needs no second write.
func setInitialAdmission(pod *corev1.Pod, op *offers.Operation) {
	isAdmitted := !op.AwaitsAdmission && !op.Spec.HasReadinessChecks()
	if app, isApp := op.Spec.(*core.App); isApp && app.HasHealthChecks() {
		isAdmitted = isAdmitted && len(app.HealthChecks) == 1 && pod.Spec.Containers[0].ReadinessProbe != nil
	}

	pod.Labels[labelAdmitted] = strconv.FormatBool(isAdmitted)
}

// admissionController keeps labelAdmitted in line with the scheduler's verdicts.
type admissionController struct {
	d     *Driver
	queue workqueue.TypedRateLimitingInterface[string] // IDs of the apps to sync
	// known holds a map[core.TaskID]bool for each app, with the labels of its running pods as of the last sync. The pod
	// cache lags behind this controller's writes.
	known sync.Map
}

// sync updates the labels of the pods of one app. An error causes a retry.
func (c *admissionController) sync(ctx context.Context, app string) (failure error) {
	stored, _ := c.known.LoadAndDelete(app)
	before, _ := stored.(map[core.TaskID]bool)

	after := make(map[core.TaskID]bool, len(before))
	for task, wanted := range c.d.cfg.Admissions(core.PathID(app)) {
		actual, isKnown := before[task]
		if !isKnown {
			actual, isKnown = c.cachedLabel(task)
		}

		if !isKnown || actual != wanted {
			if err := c.writeLabel(ctx, task, wanted); err != nil {
				failure = err
				continue
			}
		}
		after[task] = wanted
	}

	c.d.recordWrite(core.PathID(app), writeAdmission, failure)
	if len(after) > 0 {
		c.known.Store(app, after)
	}

	if failure != nil && !errors.Is(failure, context.Canceled) && c.queue.NumRequeues(app) == failuresBeforeWarning {
		c.d.cfg.Log.Warn("failed to label a pod for its Service; retrying", zap.String("app", app), zap.Error(failure))
	}
	return failure
}

func (c *admissionController) cachedLabel(task core.TaskID) (isAdmitted, isCached bool) {
	found, isCached, _ := c.d.objects.pods.GetByKey(c.d.cfg.Namespace + "/" + translate.PodName(task))
	return isCached && found.(*packedPod).isAdmitted, isCached
}

func (c *admissionController) writeLabel(ctx context.Context, task core.TaskID, isAdmitted bool) error {
	patch := fmt.Appendf(nil, `{"metadata":{"labels":{%q:"%t"}}}`, labelAdmitted, isAdmitted)
	return c.d.writeAsLeader(ctx, func(ctx context.Context) error {
		_, err := c.d.api.core.Pods(c.d.cfg.Namespace).Patch(ctx, translate.PodName(task), types.MergePatchType, patch,
			metav1.PatchOptions{})
		if apierrors.IsNotFound(err) {
			return nil
		}
		return err
	})
}

// indexUnadmitted is the name of the cache index that finds the ready pods of an app that its Service does not select.
const indexUnadmitted = "unadmitted"

func unadmittedKeys(o any) ([]string, error) {
	p, isPacked := o.(*packedPod)
	if !isPacked || p.deleted {
		return nil, nil
	}
	if p.isAdmitted || !p.isReady {
		return nil, nil
	}

	return []string{p.app.Value()}, nil
}

var errAdmissionPending = errors.New("a new pod of the app has not been added to its Service yet")

// checkAdmissions returns an error if the named pod serves while another pod of its app still waits for its label. The
// scheduler already counts that pod as available, so a slow or rejected label would leave the Service without endpoints.
func (o *appObjects) checkAdmissions(name string) error {
	prefix := o.d.cfg.Namespace + "/"
	found, _, _ := o.pods.GetByKey(prefix + name)
	p, exists := found.(*packedPod)
	if !exists || !p.isAdmitted || !p.isReady {
		return nil
	}

	waiting, _ := o.pods.(cache.Indexer).IndexKeys(indexUnadmitted, p.app.Value())
	if len(waiting) == 0 {
		return nil
	}

	for task, isWanted := range o.d.cfg.Admissions(core.PathID(p.app.Value())) {
		if isWanted && slices.Contains(waiting, prefix+translate.PodName(task)) {
			return errAdmissionPending
		}
	}
	return nil
}
