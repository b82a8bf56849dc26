package simulation

import (
	"slices"
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/offers"
)

const (
	oversizedMem = 20_000 // MiB; more than any agent has

	seenGrown      = "instances stopped for a larger size"
	seenShrunk     = "reservations shrunk"
	seenLostResize = "resize operations lost"
)

// TestResizes changes the size of one database far more often than the swarm does.
func TestResizes(t *testing.T) {
	t.Parallel()
	opt := Options{Agents: 4, Actions: 8, Operations: 8, Span: 300_000, Quiet: 400_000, Resizes: 30,
		Crashes: true, Zombies: true, Store: true, Losses: true, Network: true, Failing: true, Rollbacks: true}
	from, count := seedRange(*seeds)
	sum := runSeeds(t, opt, from, count)

	t.Log(sum.Seen)
	if count >= defaultSeeds {
		sum.wantSeen(t, seenGrown, seenShrunk, seenLostResize)
	}
}

// resize gives the database a random size, or interferes with its resize.
func (c *client) resize() {
	l, r := c.leader(), c.w.rnd
	if l == nil {
		return
	}

	switch r.IntN(8) {
	case 0:
		c.cancel(l)
	case 1:
		c.scale(l, "/db", r.IntN(3), true)
	case 2:
		c.resident(l, true)
	default:
		a := c.database("/db")
		if current, exists := l.snap.Spec(a.ID); exists {
			a.Instances = current.InstanceCount()
		}
		a.CPUs = []core.Num{0.1, 0.5, 0.7}[r.IntN(3)]
		a.Mem = []core.Num{64, 128, 300, 512, oversizedMem}[r.IntN(5)]
		c.put(l, a, r.IntN(4) > 0)
	}
}

// shrinkToFit replaces a definition that no agent has room for, as a person would.
func (c *client) shrinkToFit(l *server) {
	if spec, exists := l.snap.Spec("/db"); exists && core.RequestedResources(spec).Mem == oversizedMem {
		c.put(l, core.WithWorkload(spec, func(w *core.Workload) { w.Tasks[0].Mem = 256 }), true)
	}
}

// losesResize reports whether the master silently drops an operation that changes the size of a reservation.
func (m *master) losesResize(op offers.Operation) bool {
	changed := slices.Concat(op.Reserve, op.Unreserve)
	hasDisk := slices.ContainsFunc(changed, func(r offers.Resource) bool { return r.Name == "disk" })
	if len(changed) == 0 || hasDisk {
		return false
	}

	if m.w.chance(m.w.opt.Resizes > 0, 4) {
		m.w.Seen[seenLostResize]++
		return true
	}
	if len(op.Unreserve) > 0 {
		m.w.Seen[seenShrunk]++
	}
	return false
}

// reservedOnAgent returns the CPUs and memory that an instance's agent really reserves for it.
func (w *World) reservedOnAgent(i *core.Instance) (sum core.Resources) {
	for _, r := range w.agent(i.Agent.ID).total {
		if reservationID(r) == i.Reservation.ID && (r.Name == "cpus" || r.Name == "mem") {
			*sum.Field(r.Name) += r.Value
		}
	}
	return sum
}

// checkRoomBeforeStop checks that an upgrade stops a running database only if its agent has reserved the new size.
func (j *checker) checkRoomBeforeStop(l *server, old, i *core.Instance) {
	wasRunning := old.Goal == core.GoalRunning && i.Condition == core.Running && old.HoldsData()
	isUpgraded := i.Goal == core.GoalStopped && i.KillReason == deployments.KilledForUpgrade
	target, exists := l.m.State().Spec(i.Spec)
	if !wasRunning || !isUpgraded || !exists {
		return
	}

	// An instance beyond the new count does not come back.
	wanted := 0
	for other := range l.history.prev.InstancesOf(i.Spec) {
		if other.Goal == core.GoalRunning {
			wanted++
		}
	}
	own, _ := l.m.State().SpecOf(old)
	needed := core.RequestedResources(target)
	if wanted > target.InstanceCount() || core.RequestedResources(own).Covers(needed) {
		return
	}

	j.w.Seen[seenGrown]++
	if reserved := j.w.reservedOnAgent(i); !reserved.Covers(needed) {
		j.w.fail("I6 resize: %s is stopped for %+v, but its agent reserves only %+v", i.ID, needed, reserved)
	}
}

// checkFinalSizes checks that no reservation is larger than its spec needs. A suspended spec may keep the room for a rollback.
func (j *checker) checkFinalSizes(st *state.State) {
	for i := range st.Instances() {
		spec, exists := st.Spec(i.Spec)
		isInUse := exists && i.HoldsData() && !i.IsOrphaned()
		if !isInUse || spec.InstanceCount() == 0 || j.w.agent(i.Agent.ID).gone {
			continue
		}

		if reserved, needed := j.w.reservedOnAgent(i), core.RequestedResources(spec); !needed.Covers(reserved) {
			j.w.fail("I6 resize: %s needs %+v, but its agent still reserves %+v", describeInstance(i), needed, reserved)
		}
	}
}
