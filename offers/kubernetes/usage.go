package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metrics "k8s.io/metrics/pkg/apis/metrics/v1beta1"

	"stadion/core"
	"stadion/offers/inspect"
	"stadion/offers/kubernetes/translate"
)

const usageTimeout = 30 * time.Second // timeout for listing the metrics of all pods

// Usage measures the given instances with one request to the metrics API, which metrics-server provides.
func (d *Driver) Usage(ctx context.Context, instances []*core.Instance, report func(inspect.UsageReport)) {
	pods, err := d.listPodMetrics(ctx)
	if err != nil && ctx.Err() != nil {
		return // the caller's deadline expired, which is not a failure of the metrics API
	}
	report(inspect.UsageReport{Instances: instances, Usage: usageOfInstances(pods, instances, time.Now()), Err: err})
}

// listPodMetrics returns the metrics of the pods that Stadion runs. Its errors name the remedy.
func (d *Driver) listPodMetrics(ctx context.Context) ([]metrics.PodMetrics, error) {
	if !d.online.Load() {
		return nil, errOffline
	}

	ctx, cancel := context.WithTimeout(d.cfg.WithLogger(ctx), usageTimeout)
	defer cancel()
	body, err := d.api.core.RESTClient().Get().AbsPath("/apis", metrics.SchemeGroupVersion.String()).
		Namespace(d.cfg.Namespace).Resource("pods").Param("labelSelector", translate.LabelFramework).
		SetHeader("Accept", "application/json").MaxRetries(0).DoRaw(ctx)
	switch {
	case apierrors.IsNotFound(err):
		return nil, errors.New("the Kubernetes cluster has no metrics API; install metrics-server")
	case apierrors.IsForbidden(err):
		return nil, fmt.Errorf("listing pods.metrics.k8s.io is forbidden; add the permission to the server's Role in "+
			"the namespace %s", d.cfg.Namespace)
	case apierrors.IsServiceUnavailable(err):
		return nil, errors.New("the Kubernetes metrics API is unavailable; check that metrics-server is running")
	case err != nil:
		return nil, fmt.Errorf("list pods.metrics.k8s.io: %w", err)
	}

	var list metrics.PodMetricsList
	if err := json.Unmarshal(body, &list); err != nil {
		return nil, fmt.Errorf("decode pods.metrics.k8s.io: %w", err)
	}
	return list.Items, nil
}

// usageOfInstances returns the usage of each instance, which is the sum over the containers of its pod. A timestamp in
// the future is replaced by now. Otherwise, a sample from a node whose clock is ahead would not expire on time.
func usageOfInstances(pods []metrics.PodMetrics, instances []*core.Instance, now time.Time) map[core.InstanceID]inspect.Usage {
	if len(pods) == 0 {
		return nil
	}

	byName := make(map[string]*metrics.PodMetrics, len(pods))
	for n := range pods {
		byName[pods[n].Name] = &pods[n]
	}

	usage := make(map[core.InstanceID]inspect.Usage, len(instances))
	for _, i := range instances {
		pod := byName[translate.PodName(i.Tasks[0].ID)]
		if pod == nil || len(pod.Containers) == 0 {
			continue
		}

		total := inspect.Usage{At: pod.Timestamp.Time, Window: pod.Window.Duration}
		if total.At.After(now) {
			total.At = now
		}
		for _, c := range pod.Containers {
			total.CPUs += c.Usage.Cpu().AsApproximateFloat64()
			total.MemoryBytes += c.Usage.Memory().AsApproximateFloat64()
		}
		usage[i.ID] = total
	}
	return usage
}
