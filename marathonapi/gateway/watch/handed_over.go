package watch

import (
	"encoding/json"
	"net/netip"
	"reflect"
	"slices"

	"stadion/core"
	"stadion/marathonapi/routing"
)

// handover is an entry of GET /v2/services that describes an app that runs on plain Kubernetes.
type handover struct {
	ID               core.PathID
	Routing          json.RawMessage // a routing.AppState without tasks
	ClusterIPs       []string
	Ports, NodePorts []int
}

// newHandedOverState returns the state of an app whose traffic goes to Kubernetes, or nil if its traffic still goes to
// Stadion's tasks. The app's Service is its only task in the cluster. Elsewhere, each of the given nodes is a task.
func newHandedOverState(h *handover, nodes []string, inCluster bool) *routing.AppState {
	state := &routing.AppState{}
	err := json.Unmarshal(h.Routing, state)
	if err != nil || state.Definition == nil || len(h.ClusterIPs) == 0 {
		return nil
	}

	state.ID = h.ID
	state.IsHandedOver = true
	state.Definition.HasContainerNetwork = false
	for n := range state.Definition.Ports {
		state.Definition.Ports[n].HasHostPort = true
	}

	hosts := nodes
	ports := h.NodePorts
	if inCluster {
		hosts = h.ClusterIPs[:1]
		ports = h.Ports
		state.ClusterIPs = parseAddrs(h.ClusterIPs)
	}

	for _, host := range slices.Sorted(slices.Values(hosts)) {
		state.Tasks = append(state.Tasks, routing.TaskState{
			ID:         string(h.ID) + "@" + host,
			AgentID:    host,
			Host:       host,
			State:      core.TaskRunning,
			Version:    state.Version,
			StartedAt:  state.Version,
			IPs:        state.ClusterIPs,
			HostPorts:  ports,
			Health:     routing.Passing,
			WasHealthy: true,
			IsReady:    true,
		})
	}
	state.Instances = len(state.Tasks)
	return state
}

// parseAddrs returns the valid IP addresses in a list.
func parseAddrs(list []string) (addrs []netip.Addr) {
	for _, text := range list {
		addr, err := netip.ParseAddr(text)
		if err == nil {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// setHandedOver replaces the set of apps whose traffic goes to Kubernetes. Their states take precedence over those
// that the API reports, because Stadion keeps its own tasks until the traffic has moved.
func (w *Watcher) setHandedOver(states map[core.PathID]*routing.AppState) {
	for id := range w.handedOver {
		if states[id] == nil {
			w.scheduleRead(id) // The read returns the traffic to Stadion's tasks, or removes the app.
		}
	}

	w.handedOver = states
	for id, state := range states {
		if !reflect.DeepEqual(state, w.builder.App(id)) {
			w.setApp(state)
		}
	}
}
