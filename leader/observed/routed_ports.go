package observed

// This file decides which ports a new instance without checks must open before it is ready.

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/core/state"
	"stadion/offers"
)

// AwaitedPort is a TCP port that an instance must open.
type AwaitedPort struct {
	Address string // host and port
	// Reference is the address of the same port of an instance that serves, or "" if there is none. If it accepts no connection
	// either, the app does not use the port or a firewall rejects the leader, so the port is not awaited.
	Reference string
	// MayHaveProxy is set for a mapped port. Docker's proxy accepts connections to it, and closes them if nothing listens.
	MayHaveProxy bool
	// WasClosed is set once a probe has found the port closed. Only an accepted connection then ends the wait.
	WasClosed bool
}

// MustOpenPorts reports whether an instance runs the candidate of a protected release that has routes, but no checks.
func MustOpenPorts(cluster *state.View, i *core.Instance) bool {
	if !IsGuarded(cluster, i.Spec) || ComparedVersion(cluster, i.Spec) == nil {
		return false
	}

	spec, exists := cluster.Spec(i.Spec)
	if !exists || spec.HasHealthChecks() || spec.HasReadinessChecks() {
		return false
	}
	return spec.SpecVersionInfo().IsUpToDate(i.Version) && MayGetRequests(cluster, spec)
}

// AwaitedPorts returns the ports that a running instance must open, and the task that provides their references, if any.
// If requestedPorts returns indexes for the instance's definition, only those ports count.
func AwaitedPorts(cluster *state.View, i *core.Instance, requestedPorts func(core.RunSpec) []int) ([]AwaitedPort, core.TaskID) {
	spec, isStored := cluster.SpecOf(i)
	if !isStored {
		return nil, ""
	}

	var referenceTask core.TaskID
	var referencePorts []offers.TaskPort
	var referenceNames []string
	reference := oldestServingInstance(cluster, i.Spec)
	if reference != nil {
		referenceSpec, _ := cluster.SpecOf(reference)
		referencePorts = offers.InstancePorts(referenceSpec, reference)
		referenceNames = portNames(referenceSpec)
		referenceTask = reference.Tasks[0].ID
	}

	var awaited []AwaitedPort
	requested := requestedPorts(spec)
	ports, names := offers.InstancePorts(spec, i), portNames(spec)
	for n, port := range ports {
		p := AwaitedPort{Address: tcpAddressOf(i, port), MayHaveProxy: port.Host != 0 && !usesHostNetwork(spec)}
		if at := discovery.MatchPort(referenceNames, names, n); at >= 0 {
			p.Reference = tcpAddressOf(reference, referencePorts[at])
		}

		// Many workers have a port that they never open. If no port is requested, a port counts only if it can be compared with the
		// same port of a serving instance. See AwaitedPort.Reference.
		mayBeInUse := len(requested) == 0 && p.Reference != ""
		if p.Address != "" && (mayBeInUse || slices.Contains(requested, n)) {
			awaited = append(awaited, p)
		}
	}
	return awaited, referenceTask
}

// IsServing reports whether an instance is running, available and not about to stop.
func IsServing(cluster *state.View, i *core.Instance) bool {
	return i.Condition == core.Running && !i.IsTerminating() && AvailabilityOf(cluster, i) == core.Available
}

// oldestServingInstance returns the instance of a spec or its predecessor that has had the most time to open its ports, or nil.
func oldestServingInstance(cluster *state.View, id core.PathID) (oldest *core.Instance) {
	if r := cluster.Release(id); r != nil && r.Predecessor != "" {
		id = r.Predecessor
	}

	for i := range cluster.InstancesOf(id) {
		isOlder := oldest == nil || i.ActiveSince < oldest.ActiveSince
		if isOlder && IsServing(cluster, i) {
			oldest = i
		}
	}
	return oldest
}

// tcpAddressOf returns the address of an instance's port, or "" if it has none or does not use TCP.
func tcpAddressOf(i *core.Instance, port offers.TaskPort) string {
	switch ips := i.Tasks[0].IPs; {
	case !slices.Contains(port.Protocols, "tcp"):
		return ""
	case port.Host != 0:
		return joinHostPort(i.Address(), port.Host)
	case len(ips) > 0 && port.Container != 0:
		return joinHostPort(ips[0].Address, port.Container)
	}
	return ""
}

// AddressBehindProxy returns the container's own address for a mapped port on the loopback interface, and "" for any other port.
// Docker's proxy serves such a port, and accepts connections even if the container does not listen.
func AddressBehindProxy(app *core.App, i *core.Instance, host string, hostPort int) string {
	if !IsLoopback(host) || app.HostNetworking() || len(core.Images(app)) == 0 {
		return ""
	}

	ips := i.Tasks[0].IPs
	if len(ips) == 0 || IsLoopback(ips[0].Address) {
		return ""
	}

	for _, port := range offers.InstancePorts(app, i) {
		if port.Host == hostPort {
			return joinHostPort(ips[0].Address, cmp.Or(port.Container, hostPort))
		}
	}
	return ""
}

// joinHostPort is like net.JoinHostPort, which a package without I/O must not import.
func joinHostPort(host string, port int) string {
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	return host + ":" + strconv.Itoa(port)
}

func usesHostNetwork(spec core.RunSpec) bool {
	app, isApp := spec.(*core.App)
	return isApp && app.HostNetworking()
}

// HasRoutes reports whether a definition has a port with a VIP or with labels for a load balancer.
func HasRoutes(spec core.RunSpec) bool { return mayBeRouted(spec, false) }

// MayGetRequests is like HasRoutes, but also considers the gateways that serve the apps without labels.
func MayGetRequests(cluster *state.View, spec core.RunSpec) bool {
	return mayBeRouted(spec, hasGatewayForAllApps(cluster))
}

// hasGatewayForAllApps reports whether a registered gateway also serves the apps without labels.
func hasGatewayForAllApps(cluster *state.View) bool {
	for g := range cluster.Gateways() {
		if g.ServesAll {
			return true
		}
	}
	return false
}
