package queue

import (
	"stadion/core"
	"stadion/core/ordered"
)

// minRetainedCount is the number of placed instances from which a spec keeps its agentCounts while it has no waiting
// instance. Counting all instances again for every relaunch would be too slow for such a spec.
const minRetainedCount = 500

// agentCounts holds the number of placed instances of a spec on each agent.
type agentCounts struct {
	versionInfo core.VersionInfo // of the spec's current definition
	byAgent     map[string]agentCount
	total       int
}

type agentCount struct{ upToDate, all int32 }

// on returns the number of instances on an agent that a new instance of a version should avoid. An up-to-date instance
// ignores the outdated ones, so that an upgrade leaves the spec evenly spread.
func (c *agentCounts) on(agentID string, version core.Timestamp) int {
	if c.versionInfo.IsUpToDate(version) {
		return int(c.byAgent[agentID].upToDate)
	}
	return int(c.byAgent[agentID].all)
}

func isCountedOnAgent(i *core.Instance) bool {
	return i != nil && i.Goal == core.GoalRunning && i.IsPlaced()
}

func (c *agentCounts) add(i *core.Instance, delta int32) {
	n := c.byAgent[i.Agent.ID]
	n.all += delta
	if c.versionInfo.IsUpToDate(i.Version) {
		n.upToDate += delta
	}

	c.total += int(delta)
	if n.all == 0 {
		delete(c.byAgent, i.Agent.ID)
	} else {
		c.byAgent[i.Agent.ID] = n
	}
}

// countsOf returns the agentCounts of a waiting spec. It counts the instances on first use and after a change of the
// configuration.
func (q *Queue) countsOf(id core.PathID) *agentCounts {
	var info core.VersionInfo
	if spec, exists := q.state.Spec(id); exists {
		info = spec.SpecVersionInfo()
	}

	c := q.agentCounts[id]
	if c != nil && c.versionInfo.LastConfigChangeAt == info.LastConfigChangeAt {
		return c
	}

	c = &agentCounts{versionInfo: info, byAgent: make(map[string]agentCount)}
	for i := range q.state.InstancesOf(id) {
		if isCountedOnAgent(i) {
			c.add(i, 1)
		}
	}
	q.agentCounts[id] = c
	return c
}

// updateAgentCounts applies the change of an instance to the counts of its spec, if they exist. The argument old is nil
// for a new instance, and i is nil for a removed instance.
func (q *Queue) updateAgentCounts(old, i *core.Instance) {
	wasCounted := isCountedOnAgent(old)
	isCounted := isCountedOnAgent(i)
	if wasCounted && isCounted && countsAlike(old, i) {
		return
	}

	if isCounted && q.agentCounts[i.Spec] != nil {
		q.agentCounts[i.Spec].add(i, 1)
	}
	if wasCounted && q.agentCounts[old.Spec] != nil {
		q.agentCounts[old.Spec].add(old, -1)
		q.releaseAgentCounts(old.Spec)
	}
}

// countsAlike reports whether two placed instances contribute to the same agentCount in the same way.
func countsAlike(a, b *core.Instance) bool { return a.Agent == b.Agent && a.Version == b.Version }

// releaseAgentCounts deletes the counts of a spec unless the spec is waiting or large.
func (q *Queue) releaseAgentCounts(id core.PathID) {
	if c := q.agentCounts[id]; c == nil || c.total >= minRetainedCount {
		return
	}
	if _, isWaiting := ordered.Get(&q.waiting, id); !isWaiting {
		delete(q.agentCounts, id)
	}
}
