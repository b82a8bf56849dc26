package routing

// This file serves the names of members, such as 2.etcd. They lead to a member whatever its health is, because the members of a cluster
// become healthy only after they have found each other.

import (
	"net/netip"

	"stadion/core"
	"stadion/core/discovery"
)

// memberCount returns the number of members that have names. The names precede the tasks, and remain while a surplus member still runs.
func (s *AppState) memberCount() int {
	if !s.Definition.HasMembers {
		return 0
	}

	count := s.Instances
	for n := range s.Tasks {
		if t := &s.Tasks[n]; t.IsRunning() {
			count = max(count, t.InstanceID.Member())
		}
	}
	return min(count, core.MaxMembers)
}

// addMemberVIPs adds a service for each member's name within a named VIP.
func (p *parser) addMemberVIPs(portIndex int, vip VIP, protocol Protocol) {
	if vip.Name == "" {
		return
	}

	for n := range p.state.memberCount() {
		p.addVIP(portIndex, VIP{Name: discovery.MemberName(n+1, vip.Name), Port: vip.Port, Member: n + 1}, protocol)
	}
}

// findMembers returns the value of App.Members. If a member has two tasks, the task on a reachable agent has replaced the other one.
func findMembers(s *AppState, tasks []Task) []*Task {
	count := s.memberCount()
	if count == 0 {
		return nil
	}

	// A successor may resolve its own name before it is reported as running, and ZooKeeper then advertises that address for good.
	hasReachableTask := map[int]bool{}
	for n := range s.Tasks {
		if t := &s.Tasks[n]; !t.IsUnreachable() {
			hasReachableTask[t.InstanceID.Member()] = true
		}
	}

	members := make([]*Task, count)
	for n := range tasks {
		task := &tasks[n]
		at := task.instance.Member() - 1
		isReplaced := task.Unreachable && (task.Draining || hasReachableTask[at+1])
		if at < 0 || at >= count || isReplaced {
			continue
		}

		if other := members[at]; other == nil || other.Unreachable || (other.Draining && !task.Unreachable) {
			members[at] = task
		}
	}
	return members
}

// buildMemberTargets returns the only target of a member's VIP, if the member runs. The target is also up while it is being stopped,
// because it may have to hand its work to its peers.
func buildMemberTargets(s *service, app *App) []Target {
	task := app.Members[s.vip.Member-1]
	if task == nil || len(task.Addrs) == 0 {
		return nil
	}

	at := task.portIndex(s.portIndex)
	if at < 0 || task.Ports[at].Port == 0 {
		return nil
	}

	target := newTarget(s, app, task, netip.AddrPortFrom(task.Addrs[0], task.Ports[at].Port))
	target.State = Up
	return []Target{target}
}
