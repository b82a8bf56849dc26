package routing

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"stadion/core"
)

// buildApp computes the tasks of an entry, with their addresses and eligibility.
func (b *Builder) buildApp(e *entry) {
	s := e.state
	e.app = &App{ID: s.ID, ClusterIPs: s.ClusterIPs, Tasks: make([]Task, 0, len(s.Tasks))}

	hasHealthyTask := false
	unroutable := 0
	versions := map[core.Timestamp]string{}
	routePorts := map[*Definition][]int{}
	for n := range s.Tasks {
		t := &s.Tasks[n]
		if !t.IsRunning() {
			continue
		}

		definition, _ := s.DefinitionAt(t.Version)
		if versions[t.Version] == "" {
			versions[t.Version] = t.Version.String()
			if definition != s.Definition {
				routePorts[definition] = definition.matchPorts(s.Definition)
			}
		}

		// Marathon has no verdicts, so every task that runs the current configuration counts as a canary there.
		isNewWithoutVerdict := !s.HasVerdicts && t.Version >= s.ConfigChangedAt
		task := Task{
			ID:             t.ID,
			instance:       t.InstanceID,
			AgentID:        t.AgentID,
			Host:           t.Host,
			Version:        versions[t.Version],
			AgentAddrs:     b.resolve(e, t.Host),
			ContainerAddrs: t.IPs,
			Unreachable:    t.IsUnreachable(),
			Draining:       t.IsStopping || t.State == core.TaskKilling,
			Withheld:       t.IsWithheld,
			routePorts:     routePorts[definition],
			isCanary:       t.IsCanary || isNewWithoutVerdict,
		}

		availability := s.AvailabilityOf(t)
		task.Healthy = availability == core.Available && !t.IsWithheld
		task.Eligible = availability != core.Unproven && !t.IsWithheld
		if task.Healthy && !task.Draining {
			hasHealthyTask = true
		}

		if !b.options.setAddresses(&task, t, definition) {
			unroutable++
		}
		e.app.Tasks = append(e.app.Tasks, task)
	}

	e.app.Members = findMembers(s, e.app.Tasks)
	if hasHealthyTask {
		for n := range e.app.Tasks {
			e.app.Tasks[n].Eligible = e.app.Tasks[n].Healthy
		}
	}
	if unroutable > 0 {
		e.report("", "%d of %d tasks are omitted, because they have neither a routable container address nor a host "+
			"port. Add a hostPort to the port mappings.", unroutable, len(e.app.Tasks))
	}
}

// setAddresses sets the addresses and ports of a task. It returns false if callers cannot reach the task.
func (o *Options) setAddresses(task *Task, t *TaskState, definition *Definition) bool {
	isDirect := definition.HasContainerNetwork && len(t.IPs) > 0 && !slices.ContainsFunc(t.IPs, o.isUnroutable)
	hostPorts := t.HostPorts
	for _, p := range definition.Ports {
		port := TaskPort{Name: p.Name, TCP: p.TCP, UDP: p.UDP}
		if t.EndpointPorts != nil {
			port.HostPort = toPort(t.EndpointPorts[p.Name])
		} else if p.HasHostPort && len(hostPorts) > 0 {
			port.HostPort, hostPorts = toPort(hostPorts[0]), hostPorts[1:]
		}
		port.Port = port.HostPort
		if isDirect {
			port.Port = cmp.Or(p.ContainerPort, port.HostPort)
		}
		task.Ports = append(task.Ports, port)
	}

	switch {
	case isDirect:
		task.Addrs = t.IPs
	case definition.HasContainerNetwork && len(t.HostPorts) == 0:
		return false
	default:
		task.Addrs = task.AgentAddrs
	}
	return true
}

func (o *Options) isUnroutable(ip netip.Addr) bool {
	return slices.ContainsFunc(o.UnroutableNetworks, func(network netip.Prefix) bool { return network.Contains(ip) })
}

// buildTargets returns the targets of a service, built from the tasks of members. Tasks whose IDs are in the drained
// set are marked as Draining.
func buildTargets(s *service, members []*entry, drained map[string]bool) []Target {
	isUsable := func(t *Task) bool { return t.Eligible }
	if slices.ContainsFunc(members, func(e *entry) bool { return e.countHealthyTasks() > 0 }) {
		isUsable = func(t *Task) bool { return t.Healthy }
	}

	var targets []Target
	for _, e := range members {
		targets = slices.Grow(targets, len(e.app.Tasks))
		for n := range e.app.Tasks {
			task, port := &e.app.Tasks[n], s.targetPort
			if at := task.portIndex(s.portIndex); port == 0 && at >= 0 {
				port = task.Ports[at].Port
			}
			if port == 0 || len(task.Addrs) == 0 {
				continue
			}
			// On a container network, a fixed port needs no permission, so it must never select a port of the agent.
			if s.targetPort != 0 && members[0].state.Definition.HasContainerNetwork && task.isPortOfAgent(port) {
				continue
			}

			target := newTarget(s, e.app, task, netip.AddrPortFrom(task.Addrs[0], port))
			if task.Draining || drained[task.ID] {
				target.State = Draining
			} else if isUsable(task) {
				target.State = Up
			}
			targets = append(targets, target)
		}
	}
	return sortTargets(targets)
}

// newTarget returns the target for a task at an address, in the state Down.
func newTarget(s *service, app *App, task *Task, addr netip.AddrPort) Target {
	return Target{
		Name:        serverName(task.Host, addr),
		Addr:        addr,
		App:         app.ID,
		Version:     task.Version,
		State:       Down,
		Weight:      max(s.targetWeight, 1),
		IsCanary:    task.isCanary,
		Unreachable: task.Unreachable,
		Instance:    task.instance,
	}
}

// isPortOfAgent reports whether a connection to the port at t.Addrs would reach the agent instead of the task.
func (t *Task) isPortOfAgent(port uint16) bool {
	return slices.Contains(t.AgentAddrs, t.Addrs[0]) &&
		!slices.ContainsFunc(t.Ports, func(p TaskPort) bool { return p.HostPort == port })
}

func (e *entry) countHealthyTasks() (count int) {
	for n := range e.app.Tasks {
		if task := &e.app.Tasks[n]; task.Healthy && !task.Draining {
			count++
		}
	}
	return count
}

// sortTargets sorts targets by name and removes duplicates. Two targets have the same name if a new task has reused the
// address of an unreachable or terminating task. In that case, the new task is kept.
func sortTargets(targets []Target) []Target {
	rank := func(t *Target) int {
		switch {
		case t.Unreachable:
			return 2
		case t.State == Draining:
			return 1
		}
		return 0
	}

	if len(targets) == 0 {
		return nil
	}

	// Sort pointers, because a Target is large.
	order := make([]*Target, len(targets))
	for n := range targets {
		order[n] = &targets[n]
	}
	slices.SortFunc(order, func(a, b *Target) int {
		byName := strings.Compare(a.Name, b.Name)
		if byName != 0 {
			return byName
		}
		return rank(a) - rank(b)
	})

	sorted := make([]Target, 0, len(order))
	for n, t := range order {
		if n == 0 || t.Name != order[n-1].Name {
			sorted = append(sorted, *t)
		}
	}
	return sorted
}

// serverName returns the name that marathon-lb gives to a target.
func serverName(host string, addr netip.AddrPort) string {
	return MarathonLBHost(host, addr.Addr().String()) + "_" + strconv.Itoa(int(addr.Port()))
}

// MarathonLBHost returns the name that marathon-lb gives to the servers of a task in its statistics, without the port.
func MarathonLBHost(host, ip string) string {
	if ip != host {
		host += "_" + ip
	}
	return sanitizeName(host)
}

// sanitizeName replaces all characters other than letters, digits and "-" with "_".
func sanitizeName(name string) string {
	return strings.Map(func(r rune) rune {
		isLetter := r <= unicode.MaxASCII && unicode.IsLetter(r)
		isDigit := '0' <= r && r <= '9'
		if isLetter || isDigit || r == '-' {
			return r
		}
		return '_'
	}, name)
}

// buildStaticTargets returns the targets for the static servers declared in a template.
func (b *Builder) buildStaticTargets(e *entry, s *service) []Target {
	var targets []Target
	for _, server := range s.servers {
		addrs := b.resolve(e, server.host)
		if len(addrs) == 0 {
			continue
		}
		if isMetadataAddress(addrs[0]) {
			e.report(s.label(serverTemplate), "The server %s is not used, because it resolves to the link-local "+
				"address %s.", server.host, addrs[0])
			continue
		}

		addr := netip.AddrPortFrom(addrs[0], server.port)
		targets = append(targets, Target{
			Name:       cmp.Or(server.name, serverName(server.host, addr)),
			Addr:       addr,
			App:        e.state.ID,
			Version:    e.state.Version.String(),
			State:      Up,
			Weight:     1,
			ServerName: server.host,
		})
	}
	return sortTargets(targets)
}

// awsMetadataV6 is the IPv6 address of the EC2 metadata service. It needs a separate check, because it is not
// link-local.
var awsMetadataV6 = netip.MustParseAddr("fd00:ec2::254")

// isMetadataAddress reports whether ip may belong to a cloud metadata service, which hands out credentials.
func isMetadataAddress(ip netip.Addr) bool {
	return ip.Unmap().IsLinkLocalUnicast() || ip.WithZone("") == awsMetadataV6
}

func (e *entry) report(label, format string, args ...any) {
	e.problems = append(e.problems, Problem{App: e.state.ID, Label: label, Message: fmt.Sprintf(format, args...)})
}
