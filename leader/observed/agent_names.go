package observed

import (
	"cmp"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/core/state"
	"stadion/offers"
)

// AgentNames decides on which agents a task can reach other apps by name. For example, an app with DB_HOST=db.marathon.mesos is a
// "caller", and /db is its "callee". The gateway on the caller's agent resolves that name, so the caller should start only where
// that gateway works. Placement, releases and the cluster's status all use this type. It implements offers.AgentNames.
type AgentNames struct {
	Cluster *state.View
	Config  *offers.Config
}

// Domain returns the domain of Mesos-DNS that the gateways of agents serve, or "" if no agent has a gateway.
func (n AgentNames) Domain() string {
	if n.Cluster.AgentGatewayCounts().All == 0 {
		return ""
	}
	return cmp.Or(n.Cluster.CommonNameSettings().Domain, discovery.DefaultDomain)
}

// SecretHosts returns the host names of apps in the current values of a spec's secrets, in the form of discovery.JoinHosts.
func (n AgentNames) SecretHosts(spec core.RunSpec) string {
	secrets := offers.SecretsOf(spec)
	if len(secrets) == 0 {
		return ""
	}

	var hosts []string
	for _, source := range n.Config.Secrets.ReadSources(secrets) {
		status, _ := n.Cluster.SecretStatus(source.String())
		hosts = append(hosts, status.Hosts)
	}
	return discovery.JoinHosts(strings.Join(hosts, " "))
}

// Callees returns a sorted key for each app or VIP whose host name appears in a definition, its files or its secrets. It returns
// nil if no agent has a gateway. See discovery.Mention.Callee.
func (n AgentNames) Callees(spec core.RunSpec, secretHosts string) (callees []string) {
	domain := n.Domain()
	if domain == "" {
		return nil
	}

	inSecrets := discovery.Setting{Value: secretHosts}.Mentions(domain)
	for _, m := range append(discovery.FindMentions(spec, domain), inSecrets...) {
		callees = append(callees, m.Callee(n.Config.FrameworkName, domain))
	}

	slices.Sort(callees)
	return slices.Compact(callees)
}

// UseOf implements offers.AgentNames.
func (n AgentNames) UseOf(spec core.RunSpec) offers.NameUse {
	if n.Cluster.AgentGatewayCounts().All == 0 {
		return offers.UsesNoNames
	}
	return UseOfCallees(n.Callees(spec, n.SecretHosts(spec)))
}

// UseOfCallees returns the kind of names in a result of AgentNames.Callees.
func UseOfCallees(callees []string) offers.NameUse {
	switch {
	case slices.ContainsFunc(callees, discovery.IsVIPCallee):
		return offers.UsesVIPs
	case len(callees) > 0:
		return offers.UsesMesosNames
	}
	return offers.UsesNoNames
}

// NeedsGateway reports whether the given kind of names resolves only on agents with a gateway.
func (n AgentNames) NeedsGateway(use offers.NameUse) bool {
	return use == offers.UsesVIPs || (use == offers.UsesMesosNames && n.Cluster.AgentGatewayCounts().WithMesosDNS == 0)
}

// Problem returns a clause that says why names of the given kind are not known to work on an agent, as in "it has no gateway". It
// returns "" if they work, or if no gateway is responsible for them.
func (n AgentNames) Problem(agent *core.AgentInfo, use offers.NameUse) string {
	counts := n.Cluster.AgentGatewayCounts()
	if use == offers.UsesNoNames || agent.Engine != core.Mesos || counts.All == 0 {
		return ""
	}

	g, hasGateway := n.Cluster.GatewayOnAgent(agent.Host)
	if !hasGateway {
		// If Mesos-DNS resolves the names, the agent needs no gateway. Otherwise, adding a gateway to the first agent of such a
		// cluster would confine all callers to that agent.
		if !n.NeedsGateway(use) {
			return ""
		}
		return "it has no gateway"
	}
	if g.Predates(agent.ID) {
		return nameGateway(g) + " has not reported since the agent registered"
	}
	return n.GatewayProblem(g)
}

// nameGateway returns the subject of a clause about an agent's gateway. It includes the gateway's ID if that differs from the
// agent's host, so that an operator can recognize and remove a gateway that only claims to run there.
func nameGateway(g *core.AgentGateway) string {
	if g.AgentHost == "" || g.AgentHost == g.ID {
		return "its gateway"
	}
	return "its gateway " + g.ID
}

// GatewayProblem is like Problem for an agent that has a gateway.
func (n AgentNames) GatewayProblem(g *core.AgentGateway) string {
	switch {
	case g.Problem != "":
		return nameGateway(g) + " reports that " + g.Problem
	case state.NameSettingsOf(g) != n.Cluster.CommonNameSettings():
		return nameGateway(g) + " has another --vip_network or --dns_domain than most others"
	case g.IsOutdated:
		return nameGateway(g) + " does not follow the leader"
	}
	return ""
}

// Allows implements offers.AgentNames.
func (n AgentNames) Allows(agent *core.AgentInfo, use offers.NameUse) bool {
	if n.Problem(agent, use) == "" {
		return true
	}

	// If there are several gateways and none of them follows the leader, the fault probably lies with the leader. The gateways keep
	// serving their last routes, so the agent is allowed, and a caller that crashes can still be replaced.
	counts := n.Cluster.AgentGatewayCounts()
	g, hasGateway := n.Cluster.GatewayOnAgent(agent.Host)
	return hasGateway && g.Problem == "" && counts.All > 1 && counts.Outdated == counts.All
}

// Describe returns the problem of some agents and its remedy, as clauses. It gives the reason for only the first agent. Both results
// are empty if there are no agents.
func (n AgentNames) Describe(agents []*core.SurveyedAgent) (problem, remedy string) {
	if len(agents) == 0 {
		return "", ""
	}

	first := agents[0]
	reason := n.Problem(first.AgentInfo, offers.UsesVIPs)
	if len(agents) > 1 {
		reason = first.Host + ": " + reason
	}
	problem = "the names of apps may not work on " + NameAgents(agents) + " (" + reason + ")"

	if _, hasGateway := n.Cluster.GatewayOnAgent(first.Host); hasGateway {
		return problem, "check that stadion-gateway runs there and reaches the servers, read its log, or drain the agent"
	}
	return problem, `run "sudo stadion setup --agent --join TOKEN" there, with the agent's name in Mesos as --hostname ` +
		`and the token that "sudo stadion setup" prints on a server`
}

// Obstacle explains why the names that a spec uses work on none of the agents that it may use, or not on an agent that holds its
// volumes. It returns "" if there is no such obstacle.
func (n AgentNames) Obstacle(spec core.RunSpec) string {
	problem, remedy := n.Describe(n.blockingAgents(spec, n.UseOf(spec)))
	if problem == "" {
		return ""
	}
	return problem + "; " + remedy
}

func (n AgentNames) blockingAgents(spec core.RunSpec, use offers.NameUse) []*core.SurveyedAgent {
	if use == offers.UsesNoNames || LaunchEngine(n.Cluster, n.Config, spec) != core.Mesos {
		return nil
	}
	return blockingAgents(n.Cluster, n.Config, spec, func(a *core.SurveyedAgent) bool { return !n.Allows(a.AgentInfo, use) })
}

// AffectedAgents returns the connected agents on which instances of a spec run although its names do not work there. If there are
// none, it returns the agents that Obstacle describes.
func (n AgentNames) AffectedAgents(spec core.RunSpec) (agents []*core.SurveyedAgent) {
	use := n.UseOf(spec)
	if use == offers.UsesNoNames {
		return nil
	}

	survey := n.Cluster.Connection(core.Mesos).Survey
	for i := range n.Cluster.InstancesOf(spec.SpecID()) {
		if i.Condition != core.Running || n.Problem(i.Agent, use) == "" {
			continue
		}
		if a := survey.Agent(i.Agent.ID); a != nil && a.IsConnected && !slices.Contains(agents, a) {
			agents = append(agents, a)
		}
	}

	if len(agents) == 0 {
		return n.blockingAgents(spec, use)
	}
	return agents
}

// UntestedNetwork returns the network of a caller on Mesos if the gateways' tests say nothing about it, and otherwise "". See
// offers.UntestedNetwork.
func (n AgentNames) UntestedNetwork(spec core.RunSpec) string {
	if n.Cluster.AgentGatewayCounts().All == 0 {
		return ""
	}

	network := offers.UntestedNetwork(spec)
	if network == "" || !n.NeedsGateway(n.UseOf(spec)) || LaunchEngine(n.Cluster, n.Config, spec) != core.Mesos {
		return ""
	}
	return network
}

// DescribeSpec returns the reason why the names that a spec uses may not work, and its remedy, as clauses. Both results are empty if
// no reason is known.
func (n AgentNames) DescribeSpec(spec core.RunSpec) (problem, remedy string) {
	network := n.UntestedNetwork(spec)
	if network == "" || !offers.LeavesNameServerToDocker(spec) {
		return n.Describe(n.AffectedAgents(spec))
	}

	return "the names of apps may not work in the network " + network + ", whose containers keep Docker's name servers",
		"use the mode container/bridge, or set the Docker parameter dns to " + n.Cluster.CommonNameSettings().Resolver +
			" if that network reaches the agent's gateway"
}
