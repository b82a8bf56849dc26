package kubernetes

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/component-helpers/resource"
)

const mebibyte = 1 << 20

// amounts holds quantities of the resources that pods share on a node.
type amounts struct {
	cpus   int64 // thousandths
	memory int64 // bytes
	disk   int64 // bytes
	gpus   int64
	pods   int64
}

func (a amounts) plus(b amounts) amounts {
	return amounts{a.cpus + b.cpus, a.memory + b.memory, a.disk + b.disk, a.gpus + b.gpus, a.pods + b.pods}
}

func (a amounts) minus(b amounts) amounts {
	return amounts{a.cpus - b.cpus, a.memory - b.memory, a.disk - b.disk, a.gpus - b.gpus, a.pods - b.pods}
}

// amountsOf converts a Kubernetes resource list to amounts.
func (c *Config) amountsOf(l corev1.ResourceList) amounts {
	gpus := l[corev1.ResourceName(c.GPUResource)]
	return amounts{l.Cpu().MilliValue(), l.Memory().Value(), l.StorageEphemeral().Value(), gpus.Value(),
		l.Pods().Value()}
}

// podRequests returns the total resources that the Kubernetes scheduler charges to a pod, including sidecars, init
// containers and overhead.
func (c *Config) podRequests(p *corev1.Pod) amounts {
	out := c.amountsOf(resource.PodRequests(p, resource.PodResourcesOptions{}))
	out.pods = 1
	return out
}
