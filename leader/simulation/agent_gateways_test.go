package simulation

import (
	"cmp"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/leader/machine"
	"stadion/leader/observed"
	"stadion/offers"
)

const (
	agentReportMs    = 3000
	calleeVariable   = "CALLEE"
	seenKeptForAgent = "instances kept for an outdated agent"
)

// agentGateway models the gateway of an agent.
type agentGateway struct {
	routes      *state.Snapshot // the state that it has last received
	frozenUntil core.Timestamp
}

func dnsName(id core.PathID) string { return id.Hostname() + ".marathon.mesos" }

// addCallee makes an app call a random app, which may be itself.
func (c *client) addCallee(a *core.App) {
	callee := appID(c.w.rnd.IntN(maxGroups), c.w.rnd.IntN(maxApps))
	a.Env = map[string]core.EnvValue{calleeVariable: {Value: dnsName(callee)}}
}

// freezeAgentGateway cuts the gateway of a random agent off from the servers, while its tasks keep running.
func (w *World) freezeAgentGateway() {
	agents := w.agents()
	a := agents[w.rnd.IntN(len(agents))]
	a.gateway.frozenUntil = w.clock.now + core.Timestamp(w.rnd.Int64N(120_000))
	w.tracef("freeze the gateway of %s", a.info.Host)
}

// runAgentGateways periodically surveys the agents, and lets their gateways receive the leader's state and confirm it.
func (w *World) runAgentGateways() {
	w.clock.after(agentReportMs, w.runAgentGateways)
	l := w.leader
	if !l.isServing() {
		return
	}

	survey := offers.Surveyed{IsKnown: true}
	var reports machine.ReportAgents
	for _, a := range w.agents() {
		if !a.lost && !a.gone {
			survey.Agents = append(survey.Agents, core.SurveyedAgent{AgentInfo: a.info, IsConnected: true})
		}

		isFrozen := w.faults && w.clock.now < a.gateway.frozenUntil
		if a.partitioned || a.gone || isFrozen {
			continue
		}

		a.gateway.routes = l.snap
		names := core.AgentNames{Hosts: []string{a.info.Host}}
		reports.Reports = append(reports.Reports, machine.AgentReport{ID: a.info.ID, Names: names, Applied: new(l.snap.Gauges().LastStop)})
	}

	slices.SortFunc(survey.Agents, func(a, b core.SurveyedAgent) int { return cmp.Compare(a.ID, b.ID) })
	l.step(machine.EngineEvent{Engine: core.Mesos, Event: survey})
	if l.isServing() {
		w.client.submit(l, reports, nil, nil)
	}
}

// checkCallers checks that an upgrade does not kill an instance to which the gateway of a caller still routes, unless that gateway
// also routes to an instance that stays.
func (j *checker) checkCallers(l *server, b *machine.Batch) {
	if !j.w.opt.Callers {
		return
	}

	now := &l.next.View
	for spec := range now.SpecsBelow(core.Root) {
		if len(now.OutdatedCallers(spec.SpecID())) > 0 {
			j.w.Seen[seenKeptForAgent]++
		}
	}

	// A kill cannot be taken back, so only the callers that have run ever since it was decided have a claim.
	claims := map[core.TaskID][]string{}
	for i := range now.Instances() {
		if !i.IsLaunched() || i.KillReason == "" {
			continue
		}

		task := i.Tasks[0].ID
		claims[task] = agentsDependingOn(now, i)
		if earlier, isKnown := l.history.callerClaims[task]; isKnown {
			claims[task] = slices.DeleteFunc(claims[task], func(id string) bool { return !slices.Contains(earlier, id) })
		}
	}
	l.history.callerClaims = claims

	for call := range b.AllCalls() {
		kill, _ := call.(offers.Kill)
		for _, agentID := range claims[kill.TaskID] {
			if isStrandedBy(kill.TaskID, j.w.agent(agentID).gateway.routes, now) {
				j.w.fail("T-02: the kill of %s strands the callers on agent %s", kill.TaskID, agentID)
			}
		}
	}
}

// agentsDependingOn returns the IDs of the agents that run callers of a working instance that an upgrade replaces.
func agentsDependingOn(v *state.View, i *core.Instance) (ids []string) {
	spec, exists := v.Spec(i.Spec)
	if !exists || spec.IsPod() || spec.InstanceCount() == 0 || i.KillReason != deployments.KilledForUpgrade || !isWorking(v, i) {
		return nil
	}

	for other := range v.Instances() {
		version, _ := v.SpecOf(other)
		app, isApp := version.(*core.App)
		if !isApp || other.Condition != core.Running || app.Env[calleeVariable].Value != dnsName(i.Spec) {
			continue
		}
		if _, isRegistered := v.GatewayOnAgent(other.Agent.Host); isRegistered {
			ids = append(ids, other.Agent.ID)
		}
	}
	return ids
}

func isWorking(v *state.View, i *core.Instance) bool {
	return i.Condition == core.Running && observed.AvailabilityOf(v, i) == core.Available
}

// isStrandedBy reports whether some routes lead to a task, and to no other instance of its app that stays.
func isStrandedBy(task core.TaskID, routes *state.Snapshot, now *state.View) bool {
	isRouted := func(v *state.View, id core.InstanceID) bool {
		i, exists := v.Instance(id)
		return exists && isWorking(v, i) && !i.IsTerminating()
	}

	id, _ := task.Instance()
	if !isRouted(&routes.View, id) {
		return false
	}

	victim, _ := now.Instance(id)
	for other := range now.InstancesOf(victim.Spec) {
		if isRouted(now, other.ID) && isRouted(&routes.View, other.ID) {
			return false
		}
	}
	return true
}
