package inspect

import (
	"time"

	"stadion/core"
)

// Usage is a measurement of one instance. For a pod, it is the total of its containers.
type Usage struct {
	CPUs        float64       // cores, averaged over the engine's sampling window
	MemoryBytes float64       // resident memory on Mesos, and the working set on Kubernetes
	At          time.Time     // end of the sampling window
	Window      time.Duration // length of the sampling window
}

// UsageReport is the result of one request to an agent or to a metrics API.
type UsageReport struct {
	Instances []*core.Instance          // the instances that the request covered
	Usage     map[core.InstanceID]Usage // omits the instances that the engine has not measured yet
	Err       error                     // set if the request failed; users see its message
}
