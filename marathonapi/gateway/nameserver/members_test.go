package nameserver

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"stadion/core"
	"stadion/marathonapi/routing"
)

// newMemberState returns an app with the VIP etcd whose given members run, but have never been healthy.
func newMemberState(count int, running ...int) *routing.AppState {
	port := routing.PortDefinition{TCP: true, HasHostPort: true, Labels: map[string]string{"VIP_0": "/etcd:2380"}}
	state := &routing.AppState{ID: "/shop/etcd", Instances: count, HasVerdicts: true,
		Definition: &routing.Definition{HasMembers: true, HealthChecks: 1, Ports: []routing.PortDefinition{port}}}

	for _, member := range running {
		id := core.NewInstanceID(state.ID, core.MemberUUID("4f0c1a2b-0000-4000-8000-0123456789ab", member))
		state.Tasks = append(state.Tasks, routing.TaskState{ID: string(id.TaskID(core.AppContainer, 1)), InstanceID: id,
			Host: fmt.Sprintf("10.0.0.%d", member), IPs: parseAddrs(fmt.Sprintf("10.1.0.%d", member)), HostPorts: []int{31000},
			State: core.TaskRunning, StartedAt: 1, Availability: core.Unproven})
	}
	return state
}

func TestMemberNames_WorkBeforeMembersAreHealthy(t *testing.T) {
	builder := routing.NewBuilder(routing.Options{VIPNetwork: netip.MustParsePrefix("127.77.0.0/16")})
	onAgent, inCluster := newIndex("mesos.", false), newIndex("mesos.", true)
	update := func(state *routing.AppState) *routing.Table {
		builder.SetApp(state)
		table := builder.Build()
		onAgent.update(table)
		inCluster.update(table)
		return table
	}
	check := func(x *index, name string, want outcome, addrs ...string) {
		t.Helper()
		if got := x.lookup(name); got.outcome != want || !slices.Equal(got.addrs, parseAddrs(addrs...)) {
			t.Errorf("%s has the outcome %d and the addresses %v, want %d and %v", name, got.outcome, got.addrs, want, addrs)
		}
	}
	const vips, apps = ".etcd.marathon.l4lb.thisdcos.directory.", ".etcd-shop.marathon.mesos."

	// The names precede the tasks.
	update(newMemberState(3))
	if got := onAgent.lookup("3" + vips); len(got.addrs) != 1 {
		t.Errorf("the VIP of member 3 has the addresses %v", got.addrs)
	}
	check(inCluster, "3"+vips, found)
	check(onAgent, "3"+apps, found)
	check(onAgent, "4"+vips, unknown)
	check(onAgent, "4"+apps, unknown)
	check(onAgent, "03"+apps, unknown)

	var targets []string
	for _, vip := range update(newMemberState(3, 1, 2)).VIPs {
		for _, target := range vip.Backend.Targets {
			if vip.Backend.IsOfMember != (vip.Name != "etcd") {
				t.Errorf("the VIP %s has IsOfMember %t", vip.Name, vip.Backend.IsOfMember)
			}
			if target.State == routing.Up {
				targets = append(targets, vip.Name+" "+target.Addr.String())
			}
		}
	}
	if want := []string{"1.etcd 10.0.0.1:31000", "2.etcd 10.0.0.2:31000"}; !slices.Equal(targets, want) {
		t.Errorf("the VIPs lead to %q, want %q", targets, want)
	}
	check(inCluster, "2"+vips, found, "10.1.0.2")
	check(onAgent, "2"+apps, found, "10.0.0.2")
	check(onAgent, "2.etcd.shop.marathon.mesos.", found, "10.0.0.2")

	// A surplus member keeps its names until it has stopped.
	update(newMemberState(1, 1, 2))
	check(inCluster, "2"+vips, found, "10.1.0.2")
	check(onAgent, "3"+vips, unknown)
	update(newMemberState(1, 1))
	check(inCluster, "2"+vips, unknown)

	plain := newMemberState(3, 1, 2)
	plain.Definition.HasMembers = false
	update(plain)
	check(onAgent, "1"+vips, unknown)
	check(onAgent, "1"+apps, unknown)
}

// ZooKeeper resolves its own name once, and advertises that address to its peers. A replacement that got the address of its lost
// predecessor could never join.
func TestMemberNames_DoNotLeadToReplacedTask(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*routing.AppState)
		want   []netip.Addr
	}{
		"unreachable": {func(*routing.AppState) {}, parseAddrs("10.1.0.1")},
		"wiped":       {func(s *routing.AppState) { s.Tasks[0].IsStopping = true }, nil},
		"successor is starting": {func(s *routing.AppState) {
			id := core.NewInstanceID(s.ID, core.MemberUUID("5f0c1a2b-0000-4000-8000-0123456789ab", 1))
			successor := routing.TaskState{ID: string(id.TaskID(core.AppContainer, 1)), InstanceID: id, State: core.TaskStaging}
			s.Tasks = append(s.Tasks, successor)
		}, nil},
	} {
		state := newMemberState(1, 1)
		state.Tasks[0].State = core.TaskUnreachable
		c.change(state)

		builder := routing.NewBuilder(routing.Options{})
		builder.SetApp(state)
		x := newIndex("mesos.", true)
		x.update(builder.Build())

		if got := x.lookup("1.etcd.marathon.l4lb.thisdcos.directory.").addrs; !slices.Equal(got, c.want) {
			t.Errorf("%s: the member has the addresses %v, want %v", name, got, c.want)
		}
	}
}
