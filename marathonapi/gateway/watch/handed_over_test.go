package watch

import (
	"slices"
	"testing"
)

// A gateway in the cluster sends the traffic of a handed-over app to its Service, and other gateways use node ports.
func TestHandedOverAddresses(t *testing.T) {
	h := &handover{ID: "/shop/api", Routing: []byte(`{"Definition": {"HasContainerNetwork": true, "Ports": [{"TCP": true}]}}`),
		ClusterIPs: []string{"10.96.0.7"}, Ports: []int{80}, NodePorts: []int{30080}}
	for inCluster, want := range map[bool]struct {
		host string
		port int
	}{true: {"10.96.0.7", 80}, false: {"node1", 30080}} {
		state := newHandedOverState(h, []string{"node1"}, inCluster)
		if len(state.Tasks) != 1 || state.Tasks[0].Host != want.host || !slices.Equal(state.Tasks[0].HostPorts, []int{want.port}) ||
			!state.Definition.Ports[0].HasHostPort {
			t.Errorf("with inCluster=%t, the tasks are %+v, want one task at %v", inCluster, state.Tasks, want)
		}
	}
	h.ClusterIPs = nil
	if state := newHandedOverState(h, []string{"node1"}, false); state != nil {
		t.Errorf("before the traffic has moved, the state is %+v, want none", state)
	}
}
