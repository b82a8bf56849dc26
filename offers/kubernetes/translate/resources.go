package translate

import (
	"maps"
	"math"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	podresource "k8s.io/component-helpers/resource"

	"stadion/core"
	"stadion/offers"
)

// executorMemoryMiB is the extra memory that a Mesos agent grants a command task for its executor, in MiB.
const executorMemoryMiB = 32

// setResources requests the resources that the launch consumed, and limits memory as Mesos does.
func (c *containerBuilder) setResources() {
	requests := make(map[string]float64)
	for _, r := range c.task.Resources {
		isVolume := r.Disk != nil && r.Disk.PersistenceID != ""
		if r.Type == offers.Scalar && !isVolume {
			requests[r.Name] += r.Value
		}
	}

	unlimited := math.Inf(1)
	limits := map[string]float64{
		"cpus": unlimited,
		"mem":  requests["mem"] + executorMemoryMiB,
		"disk": unlimited,
		"gpus": requests["gpus"],
	}
	if c.CPULimits {
		limits["cpus"] = requests["cpus"]
	}
	if c.DiskLimits {
		limits["disk"] = requests["disk"]
	}
	maps.Copy(limits, c.task.Limits)

	c.Resources = corev1.ResourceRequirements{Requests: make(corev1.ResourceList), Limits: make(corev1.ResourceList)}
	for _, r := range []struct {
		name     string
		here     corev1.ResourceName
		quantity func(float64) resource.Quantity
	}{
		{"cpus", corev1.ResourceCPU, cpuQuantity},
		{"mem", corev1.ResourceMemory, MebibyteQuantity},
		{"disk", corev1.ResourceEphemeralStorage, MebibyteQuantity},
		{"gpus", corev1.ResourceName(c.GPUResource), wholeQuantity},
	} {
		if requests[r.name] <= 0 {
			continue
		}
		c.Resources.Requests[r.here] = r.quantity(requests[r.name])
		if !math.IsInf(limits[r.name], 1) {
			c.Resources.Limits[r.here] = r.quantity(limits[r.name])
		}
	}
}

func cpuQuantity(cpus float64) resource.Quantity {
	return *resource.NewMilliQuantity(int64(math.Round(cpus*1000)), resource.DecimalSI)
}

// MebibyteQuantity converts a size in MiB to a quantity.
func MebibyteQuantity(n float64) resource.Quantity {
	return *resource.NewQuantity(int64(math.Round(n*mebibyte)), resource.BinarySI)
}

func wholeQuantity(n float64) resource.Quantity {
	return *resource.NewQuantity(int64(math.Ceil(n)), resource.DecimalSI)
}

// roundedRequests returns the resources that the Kubernetes scheduler charges to a pod, with memory and disk rounded up to
// whole mebibytes.
func roundedRequests(p *corev1.Pod) core.Resources {
	requests := podresource.PodRequests(p, podresource.PodResourcesOptions{})
	gpus := requests[corev1.ResourceName(DefaultOptions().GPUResource)]
	toMebibytes := func(q *resource.Quantity) float64 { return float64((q.Value() + mebibyte - 1) / mebibyte) }
	return core.Resources{
		CPUs: float64(requests.Cpu().MilliValue()) / 1000,
		Mem:  toMebibytes(requests.Memory()),
		Disk: toMebibytes(requests.StorageEphemeral()),
		GPUs: float64(gpus.Value()),
	}
}

const mebibyte = 1 << 20
