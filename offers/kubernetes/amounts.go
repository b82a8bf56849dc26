package kubernetes

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/component-helpers/resource"

	"stadion/core"
	"stadion/offers"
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
	return amounts{
		cpus:   l.Cpu().MilliValue(),
		memory: l.Memory().Value(),
		disk:   l.StorageEphemeral().Value(),
		gpus:   gpus.Value(),
		pods:   l.Pods().Value(),
	}
}

// podRequests returns the total resources that the Kubernetes scheduler charges to a pod, including sidecars, init
// containers and overhead.
func (c *Config) podRequests(p *corev1.Pod) amounts {
	out := c.amountsOf(resource.PodRequests(p, resource.PodResourcesOptions{}))
	out.pods = 1
	return out
}

// roundedUp converts the amounts to resources, with memory and disk rounded up to whole mebibytes.
func (a amounts) roundedUp() core.Resources {
	a.memory += mebibyte - 1
	a.disk += mebibyte - 1
	return a.toCore()
}

// withPolicy returns the amounts that a pod occupies under a policy, which may be nil.
func (a amounts) withPolicy(p *offers.Policy) amounts {
	if p == nil {
		return a
	}

	total := func(own int64, overhead, minimum, unit float64) int64 {
		return max(own+int64(overhead*unit), int64(minimum*unit))
	}
	return amounts{
		cpus:   total(a.cpus, p.Overhead.CPUs, p.Minimum.CPUs, 1000),
		memory: total(a.memory, p.Overhead.Mem, p.Minimum.Mem, mebibyte),
		disk:   total(a.disk, p.Overhead.Disk, p.Minimum.Disk, mebibyte),
		gpus:   total(a.gpus, p.Overhead.GPUs, p.Minimum.GPUs, 1),
		pods:   a.pods,
	}
}
