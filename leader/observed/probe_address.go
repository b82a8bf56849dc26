package observed

import "stadion/core"

// ProbeAddress returns the host and port at which to probe an instance, given either a port index or a fixed port. If
// the host cannot be determined, it is empty. If the port cannot be determined, it is 0.
func ProbeAddress(app *core.App, i *core.Instance, portIndex, fixedPort *int) (string, int) {
	if i.Agent == nil || len(i.Tasks) == 0 {
		return "", 0
	}

	host := i.Address()
	t := i.Tasks[0]
	ip := ""
	if len(t.IPs) > 0 {
		ip = t.IPs[0].Address
	}
	if len(app.Networks) > 0 && app.Networks[0].Mode == core.NetworkContainer {
		host = ip
	}

	if fixedPort != nil {
		if i.Agent.HasPrivatePorts && len(app.Networks) > 0 && app.Networks[0].Mode == core.NetworkBridge {
			// The check names a host port, but this agent publishes no ports. Probe the corresponding container port.
			return host, app.ContainerPortOf(*fixedPort)
		}
		return host, *fixedPort
	}

	n := 0
	if portIndex != nil {
		n = *portIndex
	}
	if n < len(t.HostPorts) && t.HostPorts[n] != 0 {
		return i.Address(), t.HostPorts[n]
	}
	if !app.HostNetworking() && app.Container != nil && n < len(app.Container.PortMappings) {
		return ip, app.Container.PortMappings[n].ContainerPort
	}
	return host, 0
}
