package kubernetes

import (
	"fmt"
	"runtime"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"

	"stadion/offers/kubernetes/spectest"
	"stadion/offers/kubernetes/translate"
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

// BenchmarkMemory measures the memory per running pod, excluding its instance: the driver's record and the cached pod
// object. kubernetes-memory in "make bench" measures the whole process.
func BenchmarkMemory(b *testing.B) {
	const pods = 10000
	heap := func() uint64 {
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	for b.Loop() {
		s := newFakeCluster(nil, "web")
		before := heap()
		for n := range pods {
			p, err := s.cfg.BuildPod("fw", "n1", launch(b, s.cfg, spectest.Parse(b, []byte(oneCPU))))
			if err != nil {
				b.Fatal(err)
			}
			p.Name, p.UID, p.Spec.NodeName = fmt.Sprint("web-", n), types.UID(fmt.Sprint("uid-", n)),
				fmt.Sprint("n", n%500)
			p.Status.Phase = corev1.PodRunning
			p.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: translate.AppContainer, Image: "debian:12",
				ContainerID: "x",
				State:       corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}}}
			trimPod(p)
			s.onPodUpdate(packPod(p))
		}
		b.ReportMetric(float64(heap()-before)/pods, "B/pod")
		runtime.KeepAlive(s)
	}
}
