package render

import (
	"fmt"
	"slices"

	"stadion/core"
	"stadion/core/state"
)

// TextFormat selects the addresses in the plain text task list.
type TextFormat struct {
	Networks []string // the container networks whose addresses are listed
	// AddressWithoutHostPort returns the address of a port mapping that has no host port, or "". It depends on the Marathon release.
	AddressWithoutHostPort func(*core.Instance, core.PortMapping) string
}

// TextTasks encodes the lines of one app in the plain text task list.
func (e *Encoder) TextTasks(snap *state.Snapshot, a *core.App, format TextFormat) {
	var running []*core.Instance
	for i := range snap.InstancesOf(a.ID) {
		if IsListed(i) && TaskState(i, &i.Tasks[0]) == core.TaskRunning {
			running = append(running, i)
		}
	}

	name, ports := a.ID.SafePath(), a.ServicePorts()
	if len(ports) == 0 {
		e.Raw(name + "\t \t")
		for _, i := range running {
			e.Raw(i.Address() + "\t")
		}
		e.Raw("\n")
	}

	for n, port := range ports {
		e.Raw(fmt.Sprintf("%s\t%d\t", name, port))
		for _, i := range running {
			if address := format.taskAddress(a, i, n); address != "" {
				e.Raw(address + "\t")
			}
		}
		e.Raw("\n")
	}
}

// taskAddress returns the host:port of a task's nth port, or "" if that port has no address. If the app is on one of
// the selected container networks, taskAddress returns the container's IP address and the container port instead.
func (f TextFormat) taskAddress(a *core.App, i *core.Instance, n int) string {
	t := &i.Tasks[0]
	if isOnNetwork(a, f.Networks) && len(t.IPs) > 0 && n < len(a.Container.PortMappings) {
		return fmt.Sprintf("%s:%d", t.IPs[0].Address, a.Container.PortMappings[n].ContainerPort)
	}
	if n < len(t.HostPorts) && t.HostPorts[n] != 0 {
		return fmt.Sprintf("%s:%d", i.Address(), t.HostPorts[n])
	}
	if a.HostNetworking() {
		return ""
	}
	return f.AddressWithoutHostPort(i, a.Container.PortMappings[n])
}

func isOnNetwork(a *core.App, names []string) bool {
	if a.Container == nil {
		return false
	}
	for _, n := range a.Networks {
		if n.Mode == core.NetworkContainer && n.Name != nil && slices.Contains(names, *n.Name) {
			return true
		}
	}
	return false
}
