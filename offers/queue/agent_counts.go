package queue

import (
	"cmp"
	"slices"

	"stadion/core"
	"stadion/core/ordered"
	"stadion/offers"
)

// minRetainedCount is the number of placed instances from which a spec keeps its agentCounts while it has no waiting
// instance. Counting all instances again for every relaunch would be too slow for such a spec.
const minRetainedCount = 500

// agentCounts holds the number of placed instances of a spec on each agent.
type agentCounts struct {
	versionInfo core.VersionInfo // of the spec's current definition
	byAgent     map[string]agentCount
	total       int
	replaced    int            // number of outdated instances, which an upgrade will remove
	size        core.Resources // of one instance of the current definition
}

// agentLoad holds the placed instances of all apps and pods on one agent.
type agentLoad struct {
	all      int
	replaced int            // number of outdated instances in Queue.agentCounts
	freed    core.Resources // estimate of the resources of these instances
}

// stayingOn returns the number of instances on an agent that are not being replaced.
func (q *Queue) stayingOn(agentID string) int {
	load := q.loads[agentID]
	return load.all - load.replaced
}

// withReplaced returns the free resources of an offer, and those of the instances on its agent that are being replaced.
func (q *Queue) withReplaced(held *heldOffer) []offers.Resource {
	load := q.loads[held.offer.Agent.ID]
	if load.replaced == 0 {
		return held.free
	}

	freed := load.freed
	return append(slices.Clip(held.free), offers.Resource{Name: "cpus", Value: freed.CPUs}, offers.Resource{Name: "mem", Value: freed.Mem},
		offers.Resource{Name: "disk", Value: freed.Disk}, offers.Resource{Name: "gpus", Value: freed.GPUs})
}

// addLoad changes the numbers of all instances and of the replaced instances of an agent. Each replaced one has the given size.
func (q *Queue) addLoad(agentID string, all, replaced int, size core.Resources) {
	load := q.loads[agentID]
	load.all += all
	load.replaced += replaced

	n := float64(replaced)
	load.freed = load.freed.Plus(core.Resources{CPUs: n * size.CPUs, Mem: n * size.Mem, Disk: n * size.Disk, GPUs: n * size.GPUs})
	if load.replaced == 0 { // Rounding errors must not accumulate.
		load.freed = core.Resources{}
	}

	if load == (agentLoad{}) {
		delete(q.loads, agentID)
	} else {
		q.loads[agentID] = load
	}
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

// count adds an instance to the counts of its spec if delta is 1, and removes it if delta is -1.
func (q *Queue) count(c *agentCounts, i *core.Instance, delta int32) {
	n := c.byAgent[i.Agent.ID]
	n.all += delta
	if c.versionInfo.IsUpToDate(i.Version) {
		n.upToDate += delta
	} else {
		c.replaced += int(delta)
		q.addLoad(i.Agent.ID, 0, int(delta), c.size)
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
	spec, exists := q.state.Spec(id)
	if exists {
		info = spec.SpecVersionInfo()
	}

	c := q.agentCounts[id]
	if c != nil && c.versionInfo.LastConfigChangeAt == info.LastConfigChangeAt {
		return c
	}

	if c != nil {
		for agent, n := range c.byAgent {
			q.addLoad(agent, 0, int(n.upToDate-n.all), c.size)
		}
	}

	c = &agentCounts{versionInfo: info, byAgent: make(map[string]agentCount), size: core.RequestedResources(spec)}
	for i := range q.state.InstancesOf(id) {
		if isCountedOnAgent(i) {
			q.count(c, i, 1)
		}
	}
	q.agentCounts[id] = c
	return c
}

// updateAgentCounts applies the change of an instance to the load of its agent, and to the counts of its spec if they exist.
// The argument old is nil for a new instance, and i is nil for a removed instance.
func (q *Queue) updateAgentCounts(old, i *core.Instance) {
	wasCounted := isCountedOnAgent(old)
	isCounted := isCountedOnAgent(i)
	if wasCounted && isCounted && countsAlike(old, i) {
		return
	}

	if !wasCounted && !isCounted {
		return
	}

	// After a change of the configuration, countsOf counts the instances again, which already includes this change.
	id := cmp.Or(i, old).Spec
	c := q.agentCounts[id]
	if c != nil && q.countsOf(id) != c {
		c = nil
	}

	apply := func(inst *core.Instance, delta int32) {
		if !id.IsRun() {
			q.addLoad(inst.Agent.ID, int(delta), 0, core.Resources{})
		}
		if c != nil {
			q.count(c, inst, delta)
		}
	}
	if isCounted {
		apply(i, 1)
	}
	if wasCounted {
		apply(old, -1)
		q.releaseAgentCounts(id)
	}
}

// countsAlike reports whether two placed instances contribute to the same agentCount in the same way.
func countsAlike(a, b *core.Instance) bool { return a.Agent == b.Agent && a.Version == b.Version }

// releaseAgentCounts deletes the counts of a spec unless the spec is waiting, large or has instances to replace.
func (q *Queue) releaseAgentCounts(id core.PathID) {
	if c := q.agentCounts[id]; c == nil || c.total >= minRetainedCount || c.replaced > 0 {
		return
	}
	if _, isWaiting := ordered.Get(&q.waiting, id); !isWaiting {
		delete(q.agentCounts, id)
	}
}
