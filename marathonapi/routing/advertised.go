package routing

import (
	"fmt"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/discovery"
)

// ImplicitPortName is the name of the port that an app gets if its definition mentions no ports.
const ImplicitPortName = "default"

var (
	// webPorts are the usual ports of web servers and frameworks.
	webPorts = []uint16{80, 3000, 5000, 8000, 8080}
	// dataPorts are the ports of SQL Server, MQTT, ZooKeeper, MySQL, NATS, Postgres, AMQP, Redis, Cassandra, Kafka, Memcached and MongoDB.
	dataPorts = []uint16{1433, 1883, 2181, 3306, 4222, 5432, 5672, 6379, 9042, 9092, 11211, 27017}
)

// DeclaredRoutes returns the sorted routes that the labels of an app or pod request from any gateway, in the form of Match.String.
// Two specs with a common route serve the same requests, whichever labels they use.
func DeclaredRoutes(spec core.RunSpec) []string {
	return listRoutes(spec, func(Match) bool { return true })
}

// DeclaredHosts returns those of the DeclaredRoutes that name a host.
func DeclaredHosts(spec core.RunSpec) []string {
	return listRoutes(spec, func(m Match) bool { return m.Host != "" })
}

func listRoutes(spec core.RunSpec, isWanted func(Match) bool) (routes []string) {
	for _, s := range parsePortable(spec).services {
		for _, r := range s.rules {
			// The prefix / matches every path, so it must compare equal to the same host without a path.
			if r.Path == "/" && !r.ExactPath {
				r.Path = ""
			}
			if isWanted(r.Match) {
				routes = append(routes, r.String())
			}
		}
	}

	slices.Sort(routes)
	return slices.Compact(routes)
}

// HasOnlyUnusedPort reports whether an app has only the implicit port, and nothing in its definition refers to it. That is usual
// for a worker. The result is a guess, so it must not influence any route.
func HasOnlyUnusedPort(spec core.RunSpec) bool {
	app, isApp := spec.(*core.App)
	ports := StateWithoutTasks(spec).Definition.Ports
	if !isApp || len(ports) != 1 {
		return false
	}

	port := ports[0]
	command := strings.Join(app.Args, " ")
	if app.Cmd != nil {
		command = *app.Cmd
	}

	isImplicit := port.Name == ImplicitPortName && port.ContainerPort == 0
	isRouted := len(port.Labels) > 0 || discovery.HasRoutingLabel(app.SpecLabels())
	isChecked := port.HasHTTPCheck || strings.Contains(port.CheckProtocol, "TCP") || app.HasReadinessChecks()
	isUsed := isRouted || isChecked || strings.Contains(command, "PORT")
	return isImplicit && !isUsed
}

// MaySpeakHTTP reports whether an HTTP URL is worth showing for an app or pod. A gateway with --domain gives a host to every app with
// a TCP port, including databases. The result is a guess, so it must not influence any route.
func MaySpeakHTTP(spec core.RunSpec) bool {
	if HasOnlyUnusedPort(spec) {
		return false
	}

	state := StateWithoutTasks(spec)
	if hasVHostLabel(state) || HasTraefikLabels(state.Labels) {
		return true
	}

	for n, port := range state.Definition.Ports {
		if strings.EqualFold(state.Labels[fmt.Sprintf("HAPROXY_%d_MODE", n)], string(HTTP)) || port.maySpeakHTTP() {
			return true
		}
	}
	return false
}

func (p PortDefinition) maySpeakHTTP() bool {
	vips := discovery.ParseVIPs(p.Labels)
	isNumbered := func(number uint16) bool {
		isVIPPort := slices.ContainsFunc(vips, func(vip discovery.VIP) bool { return vip.Port == number })
		return isVIPPort || p.ContainerPort == number || p.ServicePort == number
	}

	if p.HasHTTPCheck || strings.HasPrefix(p.Name, "http") || slices.ContainsFunc(webPorts, isNumbered) {
		return true
	}

	// Without a sign of HTTP, a VIP suggests an internal service. Its address is shown instead, which suits every protocol.
	return len(vips) == 0 && !slices.ContainsFunc(dataPorts, isNumbered)
}
