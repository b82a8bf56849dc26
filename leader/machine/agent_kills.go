package machine

import (
	"maps"
	"slices"
	"time"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/leader/observed"
)

// drainedCallerTimeout is the time that callers get to leave a drained agent. After that, no kill waits for the agent, because some
// of them may be unable to leave.
const drainedCallerTimeout = time.Minute

// agentWait holds the kills of one spec that wait for the agents that run its callers.
type agentWait struct {
	callees []string // the names of all versions that are being killed; sorted
	kills   []heldKill
}

// laggingAgents summarizes the agents that have not confirmed all kills of an agentWait.
type laggingAgents struct {
	// These are the positions of the slowest gateways that follow the leader and that are outdated.
	following, outdated core.EventPosition
	outdatedHosts       []string
}

// passKills takes kills that no longer wait for a public gateway. It returns those of them, and of earlier calls, that no longer wait
// for an agent either.
func (t *agentTracker) passKills(kills []heldKill) (passed []heldKill) {
	if len(t.callers.byCallee) == 0 && len(t.waits) == 0 {
		return kills
	}

	for _, kill := range kills {
		if !t.holdForCallers(kill) {
			passed = append(passed, kill)
		}
	}

	if t.haveWaitsChanged && len(t.waits) > 0 {
		passed = append(passed, t.settleWaits()...)
	}
	t.haveWaitsChanged = false
	return passed
}

// holdForCallers adds a kill to the waits if its instance has callers, and reports whether it has.
func (t *agentTracker) holdForCallers(kill heldKill) bool {
	i, exists := t.state.Instance(kill.instance)
	if !exists {
		return false
	}
	spec, isKnown := t.machine.specFor(i)
	if !isKnown {
		return false
	}

	callees := discovery.CalledAs(spec)
	if !slices.ContainsFunc(callees, func(callee string) bool { return t.callers.byCallee[callee] != nil }) {
		return false
	}

	w := t.waits[i.Spec]
	if w == nil {
		w = &agentWait{}
		t.waits[i.Spec] = w
	}

	w.callees = append(w.callees, callees...)
	slices.Sort(w.callees)
	w.callees = slices.Compact(w.callees)

	kill.deadline = t.now.Add(core.GatewayTimeout)
	w.kills = append(w.kills, kill)
	t.haveWaitsChanged = true
	return true
}

// settleWaits removes and returns the kills that may proceed, and publishes the agents that the others wait for.
func (t *agentTracker) settleWaits() (passed []heldKill) {
	isDrained := make(map[string]bool)
	for d := range t.state.Drains() {
		isDrained[d.Host] = isDrained[d.Host] || t.now.Sub(d.Since) >= drainedCallerTimeout
	}

	awaited := make(map[string]core.EventPosition)
	outdatedCallers := make(map[core.PathID][]string)
	for _, id := range slices.Sorted(maps.Keys(t.waits)) {
		w := t.waits[id]
		hosts := slices.DeleteFunc(t.callers.hostsCalling(w.callees), func(host string) bool { return isDrained[host] })
		lagging := t.findLagging(w, hosts, awaited)

		passed = append(passed, t.takePassedKills(id, w, lagging)...)
		if len(w.kills) == 0 {
			delete(t.waits, id)
		} else if len(lagging.outdatedHosts) > 0 {
			outdatedCallers[id] = lagging.outdatedHosts
		}
	}

	t.state.SetAgentWaits(awaited, outdatedCallers)
	return passed
}

// findLagging compares the gateways of some agents with the kills of a spec. It marks those that have missed a deadline as outdated,
// and adds the other lagging ones to awaited.
func (t *agentTracker) findLagging(w *agentWait, hosts []string, awaited map[string]core.EventPosition) laggingAgents {
	var latest, overdue core.EventPosition
	for _, kill := range w.kills {
		latest = laterPosition(latest, kill.position)
		if t.now >= kill.deadline {
			overdue = laterPosition(overdue, kill.position)
		}
	}

	lagging := laggingAgents{following: latest, outdated: latest}
	for _, host := range hosts {
		g, hasGateway := t.state.GatewayOnAgent(host)
		if !hasGateway {
			continue
		}
		progress := t.progress[g.ID]
		if !progress.applied.IsBefore(latest) {
			continue
		}

		hasMissedDeadline := !g.IsOutdated && progress.applied.IsBefore(overdue)
		if hasMissedDeadline {
			progress.missed = overdue
			t.progress[g.ID] = progress
			t.markOutdated(g)
		}

		if g.IsOutdated || hasMissedDeadline {
			lagging.outdated = earlierPosition(lagging.outdated, progress.applied)
			lagging.outdatedHosts = append(lagging.outdatedHosts, host)
		} else {
			lagging.following = earlierPosition(lagging.following, progress.applied)
			awaited[g.ID] = laterPosition(awaited[g.ID], latest)
		}
	}
	return lagging
}

// takePassedKills removes and returns the kills that every following agent has confirmed, unless an outdated agent depends on
// their instances.
func (t *agentTracker) takePassedKills(id core.PathID, w *agentWait, lagging laggingAgents) (passed []heldKill) {
	var needed []core.InstanceID
	if len(lagging.outdatedHosts) > 0 {
		needed = observed.NeededByOutdatedRoutes(&t.state.View, id)
	}

	var remaining []heldKill
	for _, kill := range w.kills {
		_, isNeeded := slices.BinarySearch(needed, kill.instance)
		wouldStrandCallers := isNeeded && lagging.outdated.IsBefore(kill.position)
		if wouldStrandCallers || lagging.following.IsBefore(kill.position) {
			remaining = append(remaining, kill)
		} else {
			passed = append(passed, kill)
		}
	}

	w.kills = remaining
	return passed
}

func earlierPosition(a, b core.EventPosition) core.EventPosition {
	if a.IsBefore(b) {
		return a
	}
	return b
}

func laterPosition(a, b core.EventPosition) core.EventPosition {
	if a.IsBefore(b) {
		return b
	}
	return a
}
