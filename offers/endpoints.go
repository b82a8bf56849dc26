package offers

import "stadion/core"

// Endpoint describes how callers reach one instance, and whether it should receive their traffic.
type Endpoint struct {
	Host       string // host name or IP address of the agent
	IPs        []core.IPAddress
	Ports      []TaskPort // in the order of the definition that governs the routes; zero if the instance lacks a port
	IsEligible bool       // the instance's health and readiness allow it to receive traffic
	IsStopping bool       // the instance is about to be killed and must receive no new connections
}

// DeclaredPorts returns the ports of a definition in order. For a pod, the ports of all containers are concatenated. No
// host ports have been allocated, so the Host field is always 0. The Container field is 0 unless the definition names a
// container port.
func DeclaredPorts(spec core.RunSpec) []TaskPort { return InstancePorts(spec, &core.Instance{}) }

// InstancePorts is like DeclaredPorts, but includes the host ports of an instance that was launched from spec.
func InstancePorts(spec core.RunSpec, i *core.Instance) (ports []TaskPort) {
	hostPorts := func(container string, count int) []int {
		allocated := make([]int, count)
		for n := range i.Tasks {
			if !spec.IsPod() || i.Tasks[n].Container == container {
				copy(allocated, i.Tasks[n].HostPorts)
			}
		}
		return allocated
	}

	switch s := spec.(type) {
	case *core.App:
		return appPorts(s, hostPorts(core.AppContainer, len(core.HostPorts(s))))
	case *core.Pod:
		for n := range s.Containers {
			c := &s.Containers[n]
			ports = append(ports, endpointPorts(c.Endpoints, hostPorts(c.Name, len(c.Endpoints)))...)
		}
	}
	return ports
}
