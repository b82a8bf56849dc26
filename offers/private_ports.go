package offers

import (
	"slices"

	"stadion/core"
)

// OwnAddress is a placeholder for the value of the HOST variable on an agent with private ports (see
// core.AgentInfo.HasPrivatePorts). The engine must replace it with the instance's IP address, which is not known when
// the launch is built.
const OwnAddress = "<address of the instance>"

// hostVariable returns the value of the variable HOST.
func (t *attempt) hostVariable() string {
	if t.offer.Agent.HasPrivatePorts {
		return OwnAddress
	}
	return t.offer.Agent.Host
}

// listeningPorts returns the ports at which an instance is reachable on an agent with private ports. Such an agent does
// not map host ports to container ports. If the definition has a fixed container port, that port therefore replaces the
// assigned host port. An entry without a host port stays 0.
func listeningPorts(spec core.RunSpec, assigned []int) []int {
	var ports []TaskPort
	switch s := spec.(type) {
	case *core.App:
		ports = appPorts(s, assigned)
	case *core.Pod:
		for n := range s.Containers {
			ports = append(ports, endpointPorts(s.Containers[n].Endpoints, assigned[len(ports):])...)
		}
	}

	out := slices.Clone(assigned)
	for n := range ports {
		if out[n] != 0 {
			out[n] = ports[n].Container
		}
	}
	return out
}
