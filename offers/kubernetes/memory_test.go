package kubernetes

import (
	"fmt"
	"runtime"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"stadion/offers/kubernetes/spectest"
	"stadion/offers/kubernetes/translate"
)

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
