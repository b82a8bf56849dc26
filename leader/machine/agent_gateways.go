package machine

import (
	"slices"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/core/state"
	"stadion/leader/observed"
)

// agentCheckMs is the interval at which the gateways of agents are checked for silence.
const agentCheckMs = 2000

// ReportAgents carries the reports that the gateways of agents have sent since the previous command. It has no result.
type ReportAgents struct {
	Reports []AgentReport
}

func (ReportAgents) command() {}

// AgentReport registers the gateway of an agent or records its progress.
type AgentReport struct {
	ID        string
	Names     core.AgentNames
	Addresses []string // see core.AgentGateway
	// Applied is the last event that the gateway's routes reflect. It is nil if the routes are from an earlier term.
	Applied *core.EventPosition

	// SampledAt and Responses are the fields of ReportResponses. Only the apps that the agent's tasks call are counted.
	SampledAt core.Timestamp
	Responses []SpecResponses
}

// machineForAgents lists the methods of Machine that the agentTracker uses.
type machineForAgents interface {
	// specFor returns the definition that an instance runs.
	specFor(i *core.Instance) (core.RunSpec, bool)
	// reportResponses adds a report to the evidence of the running releases.
	reportResponses(c ReportResponses)
}

// agentTracker records whether the gateway of each agent follows the leader, which apps the agent's tasks call (agent_callers.go),
// and which kills wait for it (agent_kills.go).
type agentTracker struct {
	*shared
	machine machineForAgents
	names   observed.AgentNames

	progress map[string]agentProgress // by gateway ID
	callers  callerIndex
	waits    map[core.PathID]*agentWait
	listed   *observed.ListedAgents // nil until listedAgents has indexed the latest survey

	needsMatching       bool // a gateway or an agent may have appeared or disappeared
	haveWaitsChanged    bool // a kill in waits may be able to proceed
	hasPlacementChanged bool // a waiting spec may use other names, or its names may work on other agents
}

// agentProgress is the progress of a gateway in this term.
type agentProgress struct {
	followedAt core.Timestamp // the time of the last report with routes of this term
	applied    core.EventPosition
	missed     core.EventPosition // the last event for which a kill has waited in vain
}

func newAgentTracker(s *shared, machine machineForAgents) *agentTracker {
	return &agentTracker{
		shared:   s,
		machine:  machine,
		names:    observed.AgentNames{Cluster: &s.state.View, Config: &s.cfg.Offers},
		progress: make(map[string]agentProgress),
		waits:    make(map[core.PathID]*agentWait),
	}
}

// onSurvey notes that Mesos has listed its agents again.
func (t *agentTracker) onSurvey() {
	t.listed = nil
	t.needsMatching = true
}

func (t *agentTracker) listedAgents() *observed.ListedAgents {
	if t.listed == nil {
		t.listed = observed.NewListedAgents(new(t.state.Connection(core.Mesos).Survey))
	}
	return t.listed
}

func (t *agentTracker) handleReports(c ReportAgents) {
	for _, r := range c.Reports {
		_, isKnown := t.state.AgentGateway(r.ID)
		if !isKnown && t.state.AgentGatewayCounts().All >= state.MaxAgentGateways {
			t.log(true, "", "ignoring the gateway of agent %s, because %d others are registered", r.ID, state.MaxAgentGateways)
			continue
		}

		g := t.recordReport(r)
		t.passResponses(g, r)
	}
}

// recordReport records the progress of a gateway, and returns its row. Most reports leave the row unchanged.
func (t *agentTracker) recordReport(r AgentReport) *core.AgentGateway {
	progress := t.progress[r.ID]
	if r.Applied != nil {
		if _, isAwaited := t.state.AwaitedAgents()[r.ID]; isAwaited && progress.applied != *r.Applied {
			t.haveWaitsChanged = true
		}
		progress.followedAt = t.now
		progress.applied = *r.Applied
		t.progress[r.ID] = progress
	}

	old, isKnown := t.state.AgentGateway(r.ID)
	if !isKnown {
		old = &core.AgentGateway{ID: r.ID, IsOutdated: true}
	}

	// A gateway that reports but still lags would delay the next kill again.
	hasCaughtUp := r.Applied != nil && !r.Applied.IsBefore(progress.missed)
	isOutdated := old.IsOutdated && !hasCaughtUp

	agentIDs := old.AgentIDs
	if listed := t.listedAgents(); listed.Has(old.AgentHost) {
		agentIDs = listed.IDs(old.AgentHost)
	}

	isSameMachine := old.Equal(r.Names) && slices.Equal(old.Addresses, r.Addresses) && slices.Equal(old.AgentIDs, agentIDs)
	if isKnown && isOutdated == old.IsOutdated && isSameMachine {
		return old
	}

	g := &core.AgentGateway{
		ID:         r.ID,
		AgentNames: r.Names,
		Addresses:  r.Addresses,
		AgentHost:  old.AgentHost,
		AgentIDs:   agentIDs,
		IsOutdated: isOutdated,
	}
	t.put(g)
	t.needsMatching = t.needsMatching || g.AgentHost == ""
	return g
}

// passResponses lets the responses in a report judge the releases of the apps that the agent's tasks call. An agent therefore
// cannot fail the release of an unrelated app.
func (t *agentTracker) passResponses(g *core.AgentGateway, r AgentReport) {
	var accepted []SpecResponses
	for _, reported := range r.Responses {
		if spec, exists := t.state.Spec(reported.ID); exists && t.callers.isCalledFrom(g.AgentHost, discovery.CalledAs(spec)) {
			accepted = append(accepted, reported)
		}
	}

	if len(accepted) > 0 {
		t.machine.reportResponses(ReportResponses{Gateway: g.ID, SampledAt: r.SampledAt, Specs: accepted})
	}
}

func (t *agentTracker) put(g *core.AgentGateway) {
	t.state.PutAgentGateway(g)
	if g.AgentHost != "" {
		t.haveWaitsChanged = true
		t.hasPlacementChanged = true
	}
}

// remove forgets the gateway of an agent, if it exists.
func (t *agentTracker) remove(id string) {
	if _, exists := t.state.AgentGateway(id); !exists {
		return
	}

	t.state.RemoveAgentGateway(id)
	delete(t.progress, id)
	t.haveWaitsChanged = true
	t.hasPlacementChanged = true
}

func (t *agentTracker) markOutdated(g *core.AgentGateway) {
	outdated := *g
	outdated.IsOutdated = true
	t.put(&outdated)
	t.log(true, "", "the gateway of agent %s has not followed the leader for %s", g.ID, core.GatewayTimeout)
}

// settle updates the facts on which placement and kills depend. It reports whether the waiting specs must be matched again.
func (t *agentTracker) settle() (hasPlacementChanged bool) {
	if domain := t.names.Domain(); domain != t.callers.domain {
		t.rebuildCallers(domain)
		t.hasPlacementChanged = true
	}

	if t.state.AgentGatewayCounts().All > 0 {
		t.timers.setIfEarlier(timerAgentGateways, "", t.now+agentCheckMs)
		if t.needsMatching {
			t.matchAgents()
		}
	}

	hasPlacementChanged = t.hasPlacementChanged
	t.hasPlacementChanged = false
	return hasPlacementChanged
}

// onTimer marks the silent gateways as outdated, and lets the waiting kills check their deadlines.
func (t *agentTracker) onTimer() {
	t.haveWaitsChanged = true

	var silent []*core.AgentGateway
	for g := range t.state.AgentGateways() {
		silence := t.now.Sub(max(t.progress[g.ID].followedAt, t.termStartedAt))
		if !g.IsOutdated && silence >= core.GatewayTimeout {
			silent = append(silent, g)
		}
	}

	for _, g := range silent {
		if t.batchLimit.HasCapacity() {
			t.markOutdated(g)
			t.needsMatching = true
		}
	}
}

// matchAgents assigns Mesos agents to the gateways that have none, and forgets the gateways whose agents Mesos has removed. A
// gateway keeps its agent for as long as Mesos lists that, so it cannot begin to report for another one.
func (t *agentTracker) matchAgents() {
	survey := t.state.Connection(core.Mesos).Survey
	if !survey.IsKnown {
		return
	}

	t.needsMatching = false
	hasAgent := func(g *core.AgentGateway) bool { return t.listedAgents().Has(g.AgentHost) }
	unmatched := slices.DeleteFunc(slices.Collect(t.state.AgentGateways()), hasAgent)

	for _, g := range unmatched {
		if !t.batchLimit.HasCapacity() {
			t.needsMatching = true
			return
		}

		if !g.IsOutdated {
			t.assignAgent(g)
		} else if !survey.IsPartial {
			t.forgetIfUnused(g)
		}
	}
}

// forgetIfUnused removes an outdated gateway whose agent Mesos does not list. If it is still running, it registers again.
func (t *agentTracker) forgetIfUnused(g *core.AgentGateway) {
	// Unreachable callers may return with their agent.
	if t.state.CallersOn(g.AgentHost) > 0 {
		return
	}

	// The last row records that the cluster uses these gateways, so that callers wait for the gateway of the next agent.
	if t.state.AgentGatewayCounts().All > 1 || g.AgentHost == "" {
		t.remove(g.ID)
	}
}

// assignAgent gives a gateway the first connected agent for which it may speak.
func (t *agentTracker) assignAgent(g *core.AgentGateway) {
	listed := t.listedAgents()
	for _, host := range listed.Find(g) {
		previous, isTaken := t.state.GatewayOnAgent(host)
		isAvailable := !isTaken || listed.MayReplace(g, previous)
		if !isAvailable || !listed.IsConnected(host) {
			continue
		}

		if isTaken {
			t.remove(previous.ID)
		}

		assigned := *g
		assigned.AgentHost = host
		assigned.AgentIDs = listed.IDs(host)
		t.put(&assigned)
		return
	}
}
