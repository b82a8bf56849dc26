package routing

import (
	"fmt"
	"net/netip"
	"slices"
)

// withoutGatewayTargets returns a table in which no static server or fixed port leads to the gateway itself, and reports
// each target that it removes. Such a target would forward requests in a loop, publish the admin port, or reach another
// app from an address that its allow list trusts. The argument is not modified.
func (b *Builder) withoutGatewayTargets(table *Table) *Table {
	changes := newPatch()
	var problems []Problem
	for _, position := range table.layout.fixedBackends {
		backend := table.Backends[position]
		filtered := *backend
		filtered.Targets = nil
		for _, target := range backend.Targets {
			if !b.options.isGatewayAddress(table, target.Addr) {
				filtered.Targets = append(filtered.Targets, target)
				continue
			}
			problems = append(problems, Problem{
				App: target.App,
				Message: fmt.Sprintf(
					"The server %s is not used, because it is an endpoint of the gateway itself.", target.Addr),
			})
			changes.backends[backend] = &filtered
		}
	}

	if len(problems) == 0 {
		return table
	}
	table = changes.apply(table)
	table.Problems = SortProblems(slices.Concat(table.Problems, problems))
	return table
}

// isGatewayAddress reports whether a connection to addr would arrive at a listener of the gateway.
func (o *Options) isGatewayAddress(table *Table, addr netip.AddrPort) bool {
	ip := addr.Addr().Unmap().WithZone("")
	isVIP := o.VIPNetwork.Contains(ip) ||
		slices.ContainsFunc(table.VIPs, func(vip *VIP) bool { return vip.Addr == ip && vip.Port == addr.Port() })
	if isVIP {
		return true
	}

	isLocal := ip.IsLoopback() || ip.IsUnspecified() || slices.Contains(o.OwnAddrs, ip)
	if isLocal && slices.Contains(o.OwnPorts, addr.Port()) {
		return true
	}

	return slices.ContainsFunc(table.ServicePorts, func(port ServicePort) bool {
		return port.Port == addr.Port() && (isLocal || port.Addr == ip)
	})
}
