package state

import (
	"iter"

	"stadion/core"
	"stadion/core/ordered"
)

// MaxAgentGateways is the maximum number of registered gateways of agents.
const MaxAgentGateways = 20_000

// TableAgentGateway holds the gateways of agents, by ID.
var TableAgentGateway = declareTable("agent-gateways", schema[*core.AgentGateway]{
	key:  func(g *core.AgentGateway) string { return g.ID },
	load: func(s *State, _ string, g *core.AgentGateway) { s.agentGateways.put(g) },
	rows: func(v *View, add func(string, *core.AgentGateway)) { addAll(&v.agentGateways.byID, add) },
})

// AgentGatewayCounts counts the gateways of agents.
type AgentGatewayCounts struct {
	All, Outdated int
	WithMesosDNS  int // see core.AgentNames.HasMesosDNS
}

func (c *AgentGatewayCounts) add(g *core.AgentGateway, delta int) {
	c.All += delta
	if g.IsOutdated {
		c.Outdated += delta
	}
	if g.HasMesosDNS && g.AgentHost != "" {
		c.WithMesosDNS += delta
	}
}

// NameSettings holds the fields of core.AgentNames that must be the same on all agents.
type NameSettings struct{ Resolver, Domain string }

// NameSettingsOf returns the settings that a gateway has reported.
func NameSettingsOf(g *core.AgentGateway) NameSettings { return NameSettings{g.Resolver, g.Domain} }

func (s NameSettings) key() string { return s.Resolver + " " + s.Domain }

// settingsVote counts the gateways that serve an agent and have the same settings.
type settingsVote struct {
	settings NameSettings
	count    int
}

// agentGatewayTables holds the gateways of agents, and the volatile facts about their callers.
type agentGatewayTables struct {
	byID    ordered.Map[string, *core.AgentGateway]
	byAgent ordered.Map[string, *core.AgentGateway] // by AgentHost
	counts  AgentGatewayCounts
	votes   ordered.Map[string, settingsVote] // by NameSettings.key
	common  NameSettings                      // see CommonNameSettings

	callers         ordered.Map[string, int]      // see CallersOn
	awaited         map[string]core.EventPosition // replaced, never modified
	outdatedCallers map[core.PathID][]string      // replaced, never modified
}

func (t *agentGatewayTables) copy() agentGatewayTables {
	return agentGatewayTables{
		byID:            ordered.Copy(&t.byID),
		byAgent:         ordered.Copy(&t.byAgent),
		counts:          t.counts,
		votes:           ordered.Copy(&t.votes),
		common:          t.common,
		callers:         ordered.Copy(&t.callers),
		awaited:         t.awaited,
		outdatedCallers: t.outdatedCallers,
	}
}

func (t *agentGatewayTables) put(g *core.AgentGateway) {
	t.remove(g.ID)

	ordered.Put(&t.byID, g.ID, g)
	t.counts.add(g, 1)
	if g.AgentHost != "" {
		ordered.Put(&t.byAgent, g.AgentHost, g)
	}
	t.addVote(g, 1)
	t.electSettings()
}

func (t *agentGatewayTables) addVote(g *core.AgentGateway, delta int) {
	if g.AgentHost == "" {
		return
	}

	settings := NameSettingsOf(g)
	vote, _ := ordered.Get(&t.votes, settings.key())
	if count := vote.count + delta; count > 0 {
		ordered.Put(&t.votes, settings.key(), settingsVote{settings, count})
	} else {
		ordered.Delete(&t.votes, settings.key())
	}
}

// electSettings updates t.common. A tie changes nothing.
func (t *agentGatewayTables) electSettings() {
	best, _ := ordered.Get(&t.votes, t.common.key())
	for vote := range valuesWithPrefix(&t.votes, "") {
		if vote.count > best.count {
			best = vote
		}
	}
	t.common = best.settings
}

func (t *agentGatewayTables) remove(id string) bool {
	old, had := ordered.Delete(&t.byID, id)
	if !had {
		return false
	}

	t.counts.add(old, -1)
	t.addVote(old, -1)
	if indexed, _ := ordered.Get(&t.byAgent, old.AgentHost); indexed == old {
		ordered.Delete(&t.byAgent, old.AgentHost)
	}
	return true
}

// AgentGateway returns the gateway of an agent by the gateway's ID.
func (v *View) AgentGateway(id string) (*core.AgentGateway, bool) {
	return ordered.Get(&v.agentGateways.byID, id)
}

// GatewayOnAgent returns the gateway that serves the Mesos agent with the given host.
func (v *View) GatewayOnAgent(host string) (*core.AgentGateway, bool) {
	return ordered.Get(&v.agentGateways.byAgent, host)
}

// AgentGateways iterates over the gateways of agents, ordered by ID.
func (v *View) AgentGateways() iter.Seq[*core.AgentGateway] {
	return valuesWithPrefix(&v.agentGateways.byID, "")
}

// AgentGatewayCounts returns the numbers of the gateways of agents.
func (v *View) AgentGatewayCounts() AgentGatewayCounts { return v.agentGateways.counts }

// CommonNameSettings returns the settings of most gateways that serve an agent, or the zero value if there are none. A single
// misconfigured or stolen machine therefore chooses neither the domain of the cluster nor the name server of any container.
func (v *View) CommonNameSettings() NameSettings { return v.agentGateways.common }

// CallersOn returns the number of launched instances on a Mesos agent that use VIPs or .mesos names, including unreachable
// ones. It is 0 if no agent has a gateway.
func (v *View) CallersOn(host string) int {
	count, _ := ordered.Get(&v.agentGateways.callers, host)
	return count
}

// AwaitedAgents returns the latest event that a kill needs each gateway of an agent to confirm, by the gateway's ID. The caller
// must not modify the result.
func (v *View) AwaitedAgents() map[string]core.EventPosition { return v.agentGateways.awaited }

// OutdatedCallers returns the sorted hosts of the agents that run callers of a spec, and whose outdated gateways have missed one of
// its pending kills. The caller must not modify the result.
func (v *View) OutdatedCallers(id core.PathID) []string { return v.agentGateways.outdatedCallers[id] }

// PutAgentGateway stores the gateway of an agent.
func (s *State) PutAgentGateway(g *core.AgentGateway) {
	s.agentGateways.put(g)
	s.record(TableAgentGateway, g.ID, g)
}

// RemoveAgentGateway deletes the gateway of an agent, if it exists.
func (s *State) RemoveAgentGateway(id string) {
	if s.agentGateways.remove(id) {
		s.agentGateways.electSettings()
		s.record(TableAgentGateway, id, nil)
	}
}

// AddCallersOn changes the result of CallersOn.
func (s *State) AddCallersOn(host string, delta int) {
	if count := s.CallersOn(host) + delta; count > 0 {
		ordered.Put(&s.agentGateways.callers, host, count)
	} else {
		ordered.Delete(&s.agentGateways.callers, host)
	}
}

// SetAgentWaits replaces the results of AwaitedAgents and OutdatedCallers. The maps must not be modified afterwards.
func (s *State) SetAgentWaits(awaited map[string]core.EventPosition, outdatedCallers map[core.PathID][]string) {
	s.agentGateways.awaited = awaited
	s.agentGateways.outdatedCallers = outdatedCallers
}
