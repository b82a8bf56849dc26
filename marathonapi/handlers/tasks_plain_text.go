package handlers

import (
	"fmt"
	"slices"
	"strings"

	"stadion/core"
	"stadion/marathonapi/render"
)

// respondTextTasks writes the plain text task list of Marathon 1.9. It has one line per app and service port, with the
// addresses of the running tasks.
func (r *request) respondTextTasks(list []render.ListedApp) error {
	var networks []string
	for _, n := range r.QueryParams()["containerNetworks"] {
		networks = append(networks, strings.Split(n, ",")...)
	}

	h := r.Response().Header()
	h.Set("Content-Type", typeText)
	return render.Stream(r.Response(), func(e *render.Encoder) {
		for _, a := range list {
			r.writeTextApp(e, a.App, networks)
			e.FlushIfFull()
		}
	})
}

func (r *request) writeTextApp(e *render.Encoder, a *core.App, networks []string) {
	var running []*core.Instance
	for i := range r.snap.InstancesOf(a.ID) {
		if render.IsListed(i) && render.TaskState(i, &i.Tasks[0]) == core.TaskRunning {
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
			if address := r.taskAddress(a, i, n, networks); address != "" {
				e.Raw(address + "\t")
			}
		}
		e.Raw("\n")
	}
}

// taskAddress returns the host:port of a task's nth port, or "" if that port has no address. If the app is on one of
// the given container networks, taskAddress returns the container's IP address and the container port instead.
func (r *request) taskAddress(a *core.App, i *core.Instance, n int, networks []string) string {
	t := &i.Tasks[0]
	if isOnNetwork(a, networks) && len(t.IPs) > 0 && n < len(a.Container.PortMappings) {
		return fmt.Sprintf("%s:%d", t.IPs[0].Address, a.Container.PortMappings[n].ContainerPort)
	}
	if n < len(t.HostPorts) && t.HostPorts[n] != 0 {
		return fmt.Sprintf("%s:%d", i.Address(), t.HostPorts[n])
	}
	if a.HostNetworking() {
		return ""
	}
	return r.translator.AddressWithoutHostPort(i, a.Container.PortMappings[n])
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
