package gateway

import (
	"cmp"
	"context"
	"os"
	"strings"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/format"
	"stadion/leader/hostnames"
	"stadion/marathonapi/gateway/agentfeed"
	"stadion/marathonapi/gateway/watch"
)

const (
	selfTestInterval = 2 * time.Second
	// firewallErrorFile exists while keep-vip-network.sh cannot restore the firewall rules. The gateway's own queries do not pass
	// the rules for containers, and it has no privileges to list them.
	firewallErrorFile     = "/run/stadion-vip-network/error"
	maxFirewallErrorRunes = 200
)

// isAgent reports whether the gateway serves the tasks of a Mesos agent on its machine.
func (c *Config) isAgent() bool { return c.Proxy.VIPPort != 0 }

// isAgentOnly reports whether the gateway serves nothing but names and VIPs, so that it needs no labels.
func (c *Config) isAgentOnly() bool {
	return c.isAgent() && len(c.Routing.Groups) == 0 && !c.Routing.Traefik
}

// newAgent returns the identity under which the gateway reports as an agent, or nil if it is not an agent's.
func (g *Gateway) newAgent() *watch.Agent {
	if !g.config.isAgent() {
		return nil
	}

	hostname, _ := os.Hostname() // identify replaces an unknown name.
	id, _ := identify(cmp.Or(g.config.Hostname, hostname), "")
	return &watch.Agent{
		Subscription: agentfeed.Subscription{ID: id, OnlyReports: !g.config.isAgentOnly()},
		Names:        func() core.AgentNames { return *g.names.Load() },
		TakeResponses: func(apps map[core.PathID]bool) map[core.PathID][]core.InstanceResponses {
			g.proxy.DrainingInstances() // VIPs carry no HTTP requests, but this call also releases old targets.
			return g.proxy.TakeResponses(apps, agentfeed.MaxReportedInstances)
		},
	}
}

// testNames keeps g.names current. When ctx is canceled, it reports that the gateway is stopping.
func (g *Gateway) testNames(ctx context.Context) {
	defer g.setNamesProblem("it was stopped")

	last := ""
	g.repeatProbe(ctx, selfTestInterval, func() {
		problem := g.findNamesProblem()
		if problem != "" && last == "" {
			g.log.Error("the names and VIPs do not work on this machine", zap.String("problem", problem))
		}
		if problem == "" && last != "" {
			g.log.Info("the names and VIPs work again")
		}

		last = problem
		g.setNamesProblem(problem)
	})
}

// findNamesProblem returns a value for core.AgentNames.Problem. It ignores the upstream name servers, because their outage
// affects all agents alike and must not stop every launch.
func (g *Gateway) findNamesProblem() string {
	if output, err := os.ReadFile(firewallErrorFile); err == nil {
		return "its firewall rules cannot be restored: " + format.Truncate(strings.TrimSpace(string(output)), maxFirewallErrorRunes)
	}
	if err := g.dns.CheckRedirection(); err != nil {
		return err.Error()
	}
	return ""
}

// setNamesProblem updates g.names, and reports a change at once.
func (g *Gateway) setNamesProblem(problem string) {
	c := &g.config
	names := &core.AgentNames{
		Version:     c.DNS.Version,
		Hosts:       hostnames.Own(c.Hostname),
		Resolver:    c.DNS.LocalAddr.Addr().String(),
		VIPNetwork:  c.Proxy.VIPNetwork.String(),
		Domain:      c.DNS.Domain,
		HasMesosDNS: g.dns.HasMesosDNS(),
		Problem:     problem,
	}

	if previous := g.names.Swap(names); previous != nil && !previous.Equal(*names) {
		g.watcher.RequestReport()
	}
}
