package kubernetes

import (
	"iter"
	"maps"
	"strconv"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes/translate"
)

// T-64: a pod starts behind its Service only if the kubelet knows all its checks.
func TestInitialAdmission(t *testing.T) {
	for name, test := range map[string]struct {
		spec core.RunSpec
		want string
	}{
		"one health check":  {&core.App{HealthChecks: make([]core.HealthCheck, 1)}, "true"},
		"two health checks": {&core.App{HealthChecks: make([]core.HealthCheck, 2)}, "false"},
		"readiness check":   {&core.App{ReadinessChecks: make([]core.ReadinessCheck, 1)}, "false"},
		"canary":            {&core.Pod{}, "false"},
	} {
		pod := &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{ReadinessProbe: &corev1.Probe{}}}}}
		pod.Labels = map[string]string{}
		setInitialAdmission(pod, &offers.Operation{Spec: test.spec, AwaitsAdmission: name == "canary"})
		if got := pod.Labels[labelAdmitted]; got != test.want {
			t.Errorf("%s: label = %q, want %q", name, got, test.want)
		}
	}
}

// T-64: the label follows the verdict, even if the verdict changes faster than the pod cache.
func TestRealAdmissionFollowsVerdict(t *testing.T) {
	t.Parallel()
	verdicts := map[core.TaskID]bool{}
	d := newRealDriver(t, func(c *Config) {
		c.Admissions = func(core.PathID) iter.Seq2[core.TaskID, bool] { return maps.All(verdicts) }
	})
	task := d.launchUntil(core.TaskRunning, sleepingApp(t), nil)
	c := newSliceController(d.Driver, nil)
	for _, want := range []bool{true, false, true} {
		verdicts[task] = want
		err := c.admission.sync(t.Context(), "/web")
		if err != nil {
			t.Fatal(err)
		}
		pod, err := d.api.core.Pods(d.cfg.Namespace).Get(t.Context(), translate.PodName(task), metav1.GetOptions{})
		if err != nil || pod.Labels[labelAdmitted] != strconv.FormatBool(want) {
			t.Fatalf("labels = %v, %v; want %s=%t", pod.Labels, err, labelAdmitted, want)
		}
	}
}
