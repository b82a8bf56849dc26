package kubernetes

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"stadion/offers/kubernetes/spectest"
)

func TestTrimmedPodIsChargedLikeTheOriginal(t *testing.T) {
	c := testConfig()
	pod := podOfSpec(t, c, spectest.Parse(t, []byte(oneCPU)))
	pod.Spec.Overhead = corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("120Mi")}
	pod.Spec.Resources = &corev1.ResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("3")}}

	for name, trim := range map[string]func(*corev1.Pod){"trimPod": trimPod, "trimForeignPod": trimForeignPod} {
		trimmed := pod.DeepCopy()
		trim(trimmed)
		if got, want := c.podRequests(trimmed), c.podRequests(pod); got != want {
			t.Errorf("after %s, the pod requests %v, want %v", name, got, want)
		}
	}
}
