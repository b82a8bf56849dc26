package server

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"strconv"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
)

const (
	witnessesPerAgent = 2
	// maxComparedAgents limits the agents by which the servers are compared. Their witnesses fill half of a connect test.
	maxComparedAgents = maxConnectAddresses / 2 / witnessesPerAgent
)

// witness is a health check that represents its agent. A server reaches an agent if it can connect to any of its witnesses.
type witness struct {
	check    checkID
	address  string
	team     core.Team
	instance *core.Instance
}

// selectWitnesses returns the witnesses by agent ID. They depend neither on the results of checks nor on the leader, so every
// leader compares the servers in the same way.
//
// A task can choose whose connections it accepts, and must not be able to cause failovers that way. The tasks of restricted users
// therefore count only on an agent without other checked tasks, and only if they belong to different teams.
func selectWitnesses(view *state.View) map[string][]witness {
	byAgent := map[string][]witness{}
	for i := range view.Instances() {
		if w, ok := witnessOf(view, i); ok {
			byAgent[i.Agent.ID] = append(byAgent[i.Agent.ID], w)
		}
	}

	for agent, candidates := range byAgent {
		// The oldest tasks are the most likely to listen.
		slices.SortStableFunc(candidates, func(a, b witness) int { return cmp.Compare(a.instance.ActiveSince, b.instance.ActiveSince) })
		trusted := slices.DeleteFunc(slices.Clone(candidates), func(w witness) bool { return w.team.IsRestricted })
		otherTeam := slices.IndexFunc(candidates, func(w witness) bool { return w.team != candidates[0].team })

		switch {
		case len(trusted) > 0:
			byAgent[agent] = trusted[:min(len(trusted), witnessesPerAgent)]
		case otherTeam > 0:
			byAgent[agent] = []witness{candidates[0], candidates[otherTeam]}
		default:
			delete(byAgent, agent)
		}
	}
	return byAgent
}

// witnessOf returns the first health check that the server runs against an instance, if there is one.
func witnessOf(view *state.View, i *core.Instance) (witness, bool) {
	if i.Condition != core.Running || i.Spec.IsRun() {
		return witness{}, false
	}
	spec, _ := view.SpecOf(i)
	app, isApp := spec.(*core.App)
	if !isApp {
		return witness{}, false
	}
	n := slices.IndexFunc(app.HealthChecks, core.HealthCheck.IsRunByServer)
	if n < 0 {
		return witness{}, false
	}

	p := machine.HealthProbe(app, i, n)
	w := witness{
		check:    checkID{instance: i.ID, task: p.Task, index: n},
		address:  net.JoinHostPort(p.Host, strconv.Itoa(p.Port)),
		team:     core.TeamOf(app),
		instance: i,
	}
	return w, p.Host != "" && p.Port != 0
}

// limitAgents returns the witnesses of the first maxComparedAgents agents.
func limitAgents(witnesses map[string][]witness) map[string][]witness {
	limited := map[string][]witness{}
	for _, agent := range slices.Sorted(maps.Keys(witnesses))[:min(len(witnesses), maxComparedAgents)] {
		limited[agent] = witnesses[agent]
	}
	return limited
}

// agentReach holds whether a server reaches an agent, by server and then by agent ID.
type agentReach map[string]map[string]bool

func newAgentReach(witnesses map[string][]witness, results connectResults) agentReach {
	reach := agentReach{}
	for server, accepted := range results {
		reach[server] = map[string]bool{}
		for agent, list := range witnesses {
			reach[server][agent] = slices.ContainsFunc(list, func(w witness) bool { return accepted[w.address] })
		}
	}
	return reach
}
