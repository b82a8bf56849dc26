package gateways

import (
	"cmp"
	"fmt"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/leader/observed"
	"stadion/marathonapi/status/reach"
	"stadion/marathonapi/types"
	"stadion/offers"
)

func (s *Service) agentNames(snap *state.Snapshot) observed.AgentNames {
	return observed.AgentNames{Cluster: &snap.View, Config: s.Offers}
}

// addAgentServices adds the gateways of agents to the facts about a cluster. Those with the most common settings count as one.
func (s *Service) addAgentServices(c *reach.Cluster, snap *state.Snapshot) {
	names := s.agentNames(snap)
	c.ProblemOfAgents = names.DescribeSpec

	for g := range snap.AgentGateways() {
		if state.NameSettingsOf(g) != snap.CommonNameSettings() {
			continue
		}

		services := types.GatewayServices{DNSDomain: names.Domain(), HasMesosDNS: g.HasMesosDNS, HasVIPs: true, VIPNetwork: g.VIPNetwork}
		c.Gateways = append(c.Gateways, &services)
		break
	}
}

// agentsByNames groups the connected Mesos agents by whether their names work.
type agentsByNames struct {
	working int
	failing []*core.SurveyedAgent // the names do not work, and tasks on the agent use them
	avoided []*core.SurveyedAgent // the names do not work, and callers start elsewhere
}

func (s *Service) groupAgentsByNames(snap *state.Snapshot) (groups agentsByNames) {
	if snap.AgentGatewayCounts().All == 0 {
		return groups
	}

	names := s.agentNames(snap)
	agents := snap.Connection(core.Mesos).Survey.Agents
	for n := range agents {
		switch a := &agents[n]; {
		case !a.IsConnected:
			// A lost agent is reported as such.
		case names.Problem(a.AgentInfo, offers.UsesVIPs) == "":
			groups.working++
		case snap.CallersOn(a.Host) > 0 && names.Problem(a.AgentInfo, offers.UsesMesosNames) != "":
			groups.failing = append(groups.failing, a)
		default:
			groups.avoided = append(groups.avoided, a)
		}
	}
	return groups
}

// agentProblems returns a sentence about the agents that run callers although their names do not work, or "" if there are none.
func (s *Service) agentProblems(snap *state.Snapshot) (sentence string, count int) {
	failing := s.groupAgentsByNames(snap).failing
	if len(failing) == 0 {
		return "", 0
	}

	problem, remedy := s.agentNames(snap).Describe(failing)
	return format.Sentence(problem) + " Tasks there use these names. " + format.Sentence(remedy), len(failing)
}

// DescribeAgentNames says on which agents callers can start. It returns "" if no agent has a gateway.
func (s *Service) DescribeAgentNames(snap *state.Snapshot) string {
	if snap.AgentGatewayCounts().All == 0 {
		return ""
	}

	groups := s.groupAgentsByNames(snap)
	total := groups.working + len(groups.failing) + len(groups.avoided)
	if total == 0 { // The last gateway stays registered after Mesos has been switched off.
		return ""
	}

	text := fmt.Sprintf("The names of apps work on %d of %s, in the host's network and on the default bridge.",
		groups.working, format.Count(total, "agent"))
	if problem, remedy := s.agentNames(snap).Describe(groups.avoided); problem != "" {
		text += " " + format.Sentence(problem+"; "+remedy)
	}

	// The sentence names no app, because the reader may not be allowed to view it.
	if untested := s.countUntestedCallers(snap); untested > 0 {
		text += fmt.Sprintf(" They may not work for %s in other networks.", format.Count(untested, "app"))
	}
	return text
}

// countUntestedCallers returns the number of apps and pods that use names in a network that no gateway has tested.
func (s *Service) countUntestedCallers(snap *state.Snapshot) (count int) {
	names := s.agentNames(snap)
	for spec := range snap.SpecsBelow(core.Root) {
		if names.UntestedNetwork(spec) != "" {
			count++
		}
	}
	return count
}

// WithAgentGateways adds the gateways of agents to a list of gateways, and sorts it by ID.
func (s *Service) WithAgentGateways(gateways []types.Gateway, snap *state.Snapshot) []types.Gateway {
	for stored := range snap.AgentGateways() {
		g := types.Gateway{ID: stored.ID, Version: stored.Version, Agent: stored.AgentHost, State: types.GatewayCurrent}
		if problem := s.agentNames(snap).GatewayProblem(stored); problem != "" {
			g.Problem = format.Sentence("names may not work on this agent, because " + problem)
			g.State = types.GatewayCutOff
			if stored.IsOutdated && stored.Problem == "" {
				g.State = types.GatewayStale
			}
		}
		gateways = append(gateways, g)
	}

	slices.SortFunc(gateways, func(a, b types.Gateway) int { return cmp.Compare(a.ID, b.ID) })
	return gateways
}
