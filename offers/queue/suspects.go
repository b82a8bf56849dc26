package queue

import (
	"slices"

	"stadion/core"
)

// A broken agent stays the emptiest, so dealing would send it the first launch of every app and version, and a few such agents
// would fail every release. An agent is therefore a suspect from the failure of a launch until another launch runs there.
// The app may be at fault instead, so a suspect is not avoided. It only loses its preference for being empty.

// suspicionMs is how long an agent stays a suspect without further launches. It spans a weekend without releases.
const suspicionMs = 4 * 24 * 60 * 60 * 1000

// suspectAgent records that a launch of an app or pod has failed on an agent.
func (q *Queue) suspectAgent(id string) {
	if _, isSuspect := q.suspects[id]; isSuspect || len(q.suspects) < maxKnownAgents {
		q.suspects[id] = q.planner.Now() + suspicionMs
	}
}

// clearSuspicion ends the suspicion of an agent on which an instance has just started to run. The argument old may be nil.
func (q *Queue) clearSuspicion(old, i *core.Instance) {
	hasStarted := old != nil && old.Condition.IsLaunching() && i.Condition == core.Running
	if hasStarted && i.Agent != nil && !i.Spec.IsRun() {
		delete(q.suspects, i.Agent.ID)
	}
}

// handicapSuspects makes each suspect among the held offers count as at least as full as the median agent.
func (q *Queue) handicapSuspects() {
	var counts []int
	for _, held := range q.held {
		held.handicap = 0
		if len(q.suspects) > 0 {
			counts = append(counts, q.stayingOn(held.offer.Agent.ID))
		}
	}
	slices.Sort(counts)

	for _, held := range q.held {
		if _, isSuspect := q.suspects[held.offer.Agent.ID]; isSuspect {
			held.handicap = max(0, counts[len(counts)/2]-q.stayingOn(held.offer.Agent.ID))
		}
	}
}

// fullness returns the number of instances that the agent of an offer counts as having when launches are dealt.
func (q *Queue) fullness(held *heldOffer) int {
	return q.stayingOn(held.offer.Agent.ID) + held.handicap
}
