package kubernetes

import (
	"maps"
	"math"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"stadion/offers"
)

// executorMemory is the extra memory that a Mesos agent grants a command task for its executor, in MiB.
const executorMemory = 32

// setResources requests the resources that the launch consumed, and limits memory as Mesos does.
func (c *container) setResources() {
	sum := make(map[string]float64)
	for _, r := range c.task.Resources {
		if r.Type == offers.Scalar && (r.Disk == nil || r.Disk.PersistenceID == "") {
			sum[r.Name] += r.Value
		}
	}
	unlimited := math.Inf(1)
	most := map[string]float64{"cpus": unlimited, "mem": sum["mem"] + executorMemory, "disk": unlimited,
		"gpus": sum["gpus"]}
	if c.CPULimits {
		most["cpus"] = sum["cpus"]
	}
	if c.DiskLimits {
		most["disk"] = sum["disk"]
	}
	maps.Copy(most, c.task.Limits)
	c.Resources = corev1.ResourceRequirements{Requests: make(corev1.ResourceList), Limits: make(corev1.ResourceList)}
	for _, r := range []struct {
		name     string
		here     corev1.ResourceName
		quantity func(float64) resource.Quantity
	}{
		{"cpus", corev1.ResourceCPU, shares},
		{"mem", corev1.ResourceMemory, mebibytes},
		{"disk", corev1.ResourceEphemeralStorage, mebibytes},
		{"gpus", corev1.ResourceName(c.GPUResource), whole},
	} {
		if sum[r.name] <= 0 {
			continue
		}
		c.Resources.Requests[r.here] = r.quantity(sum[r.name])
		if !math.IsInf(most[r.name], 1) {
			c.Resources.Limits[r.here] = r.quantity(most[r.name])
		}
	}
}

func shares(cpus float64) resource.Quantity {
	return *resource.NewMilliQuantity(int64(math.Round(cpus*1000)), resource.DecimalSI)
}

func mebibytes(n float64) resource.Quantity {
	return *resource.NewQuantity(int64(math.Round(n*mebibyte)), resource.BinarySI)
}

func whole(n float64) resource.Quantity {
	return *resource.NewQuantity(int64(math.Ceil(n)), resource.DecimalSI)
}
