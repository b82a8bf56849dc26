package deployments

import (
	"stadion/core"
)

// nextScale returns the next decision of a scale action, which brings the number of instances to the target's count.
//
//   - An instance is live if its goal is Running and it is not UnreachableInactive, regardless of its version.
//   - Surplus instances are stopped in kill order. Instances named in a kill request are always stopped, and are
//     replaced if necessary.
//   - An instance starts only if the total of live and terminating instances stays within the target count.
//     Replacements therefore start after the kills have completed, as in Marathon. Instances that their engine is
//     deleting may be exempt (see MayOverlap).
//   - The action waits until all instances of the target version are running, healthy and ready. Every update creates a
//     new version, so these are exactly the instances that the action scheduled, even after a failover.
//   - The action does not wait for instances of earlier versions. Otherwise, a deployment that scales down a crashing
//     app would never finish, and the app would stay locked.
//   - The action is done only when every stopped instance has terminated or is unreachable.
func nextScale(v *SpecView) Decision {
	target := v.Target.InstanceCount()
	plan := planScale(target, v, v.KillRequested, v.Target.SpecVersion())
	plan.keepNeededSpares(v)

	// The instances that this decision stops keep their room until they terminate, as do those that were stopped earlier. A spare
	// that stays only until the other instances work must not keep them from starting.
	staying := plan.live - len(plan.stop) - plan.keptSpares
	terminating := plan.progress.stopping - plan.released
	room := target - staying - terminating - plan.stopsOnAgents

	d := Decision{Start: min(plan.start, max(0, room)), Stop: plan.stop}
	if d.Start > 0 || len(d.Stop) > 0 {
		return d
	}

	if plan.start == 0 && plan.progress.isIdle() {
		d.Done = true
		return d
	}

	plan.progress.setWaitReason(&d)
	return d
}

// ScaleCheck returns the starts and stops that bring a spec to the target count outside of a deployment. It is called periodically
// and after an instance has terminated. Unlike a scale action, it normally does not wait for terminating instances. The exception
// is a spec with a maximumOverCapacity of 0 whose canceled upgrade has stopped an instance. That instance must exit first, so that
// the spec does not run twice. Instances that are waiting for an offer are canceled before running ones are killed. New instances
// get the version in v.Target, which must be the newest. Decision.Done is set if there is nothing to do.
func ScaleCheck(target int, v *SpecView) Decision {
	v = v.withSpares(target, false)
	plan := planScale(target, v, nil, noVersion)
	d := Decision{
		Spares: v.spares,
		Start:  plan.start,
		Stop:   plan.stop,
		Done:   plan.start == 0 && len(plan.stop) == 0,
	}

	if d.Start > 0 && v.Target != nil && v.Target.UpgradePolicy().MaximumOverCapacity == 0 {
		isReplaced := func(i *core.Instance) bool {
			return i.KillReason == KilledForUpgrade && isStopping(i) && !v.isReleased(i)
		}
		d.Start = max(0, d.Start-countInstances(v, isReplaced))
	}
	return d
}

// scalePlan holds the starts and stops that would bring a spec to its target count.
type scalePlan struct {
	live          int               // number of instances that count toward the target before the stops; see isLive
	start         int               // number of instances that are missing after the stops
	stop          []core.InstanceID // instances to stop, in kill order
	stopsOnAgents int               // number of entries in the stop list that occupy an agent until they terminate
	keptSpares    int               // number of spares whose stops keepNeededSpares has postponed
	released      int               // number of terminating instances that no longer count against the capacity
	progress      progress          // covers the live instances of one version and all terminating instances
}

// noVersion is a version that matches no instance.
const noVersion core.Timestamp = -1

// planScale computes a scalePlan in one pass over the instances. A second pass selects the instances to stop, if there
// are any. Progress is counted for the instances of the given version.
func planScale(target int, v *SpecView, killRequested func(core.InstanceID) bool, version core.Timestamp) (plan scalePlan) {
	target = max(0, target)

	// The spares of a resident spec are its whole surplus, so they are stopped as if a request had named them.
	if v.spares != nil {
		isNamed := killRequested
		killRequested = func(id core.InstanceID) bool { return v.spares[id] || (isNamed != nil && isNamed(id)) }
	}

	requested := 0
	for _, i := range v.Instances {
		switch {
		case isLive(i):
			plan.live++
			if killRequested != nil && killRequested(i.ID) {
				requested++
			}
			if v.isAddedBy(version, i) {
				plan.progress.add(v, i)
			}
		case isStopping(i):
			plan.progress.stopping++
			if v.isReleased(i) {
				plan.released++
			}
		}
	}

	// Every instance that a kill request names is stopped. If that leaves too few instances, the difference is started.
	kill := max(plan.live-target, requested, 0)
	plan.start = max(0, target-plan.live+kill)
	if kill == 0 {
		return plan
	}

	for _, victim := range selectVictims(v, kill, killRequested) {
		plan.stop = append(plan.stop, victim.inst.ID)
		if victim.inst.IsLaunched() {
			plan.stopsOnAgents++
		}
	}
	return plan
}

// isLive reports whether an instance counts toward the desired number of instances.
func isLive(i *core.Instance) bool {
	return i.Goal == core.GoalRunning && i.Condition != core.UnreachableInactive
}

// selectVictims returns the first n live instances in kill order. Constraints are consulted only to choose among
// healthy instances, after all lower ranks have been selected.
func selectVictims(v *SpecView, n int, killRequested func(core.InstanceID) bool) []candidate {
	selection := core.YoungestFirst
	if v.Target != nil {
		selection = v.Target.KillPolicy()
	}
	byConstraint := constraintVictims(v, n, killRequested, selection)

	selector := victimSelector{n: n, selection: selection}
	for _, i := range v.Instances {
		if isLive(i) {
			selector.add(rankCandidate(v, i, killRequested, byConstraint))
		}
	}
	return selector.sorted()
}

// rankCandidate returns the position of an instance in the kill order. It refines candidateOf with the kill request, the
// readiness check and the result of constraintVictims. Both killRequested and byConstraint may be nil.
func rankCandidate(v *SpecView, i *core.Instance, killRequested func(core.InstanceID) bool,
	byConstraint map[core.InstanceID]bool) candidate {
	c := candidateOf(i, v.isHealthy(i))
	switch {
	case killRequested != nil && killRequested(i.ID):
		c.rank = rankKillRequested
	case c.rank == rankHealthy && !v.isReady(i):
		c.rank = rankUnready
		if v.Stable != nil && v.isStable(i) {
			c.rank = rankWarmingUp
		}
	case c.rank == rankHealthy && byConstraint[i.ID]:
		c.rank = rankConstraint
	}

	// The data decides which instances a resident spec keeps.
	if v.isHaltedCandidate(i) && !v.Target.IsResident() {
		c.rank = min(c.rank, rankUnproven)
	}
	return c
}

// constraintVictims returns the healthy instances whose removal keeps GROUP_BY constraints balanced. The n argument is
// the total number of instances to stop. Instances of a lower kill rank are stopped first, so the result holds at most
// n minus the number of those instances.
func constraintVictims(v *SpecView, n int, killRequested func(core.InstanceID) bool,
	selection core.KillSelection) map[core.InstanceID]bool {
	if v.ConstraintKills == nil {
		return nil
	}

	var healthy []*core.Instance
	for _, i := range v.Instances {
		if !isLive(i) {
			continue
		}
		if rankCandidate(v, i, killRequested, nil).rank < rankConstraint {
			n--
		} else {
			healthy = append(healthy, i)
		}
	}
	if n <= 0 || len(healthy) == 0 {
		return nil
	}

	ordered := KillOrder(healthy, selection, v.isHealthy)
	victims := make(map[core.InstanceID]bool)
	for _, id := range v.ConstraintKills(ordered, min(n, len(healthy))) {
		victims[id] = true
	}
	return victims
}
