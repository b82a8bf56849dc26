package deployments

import (
	"stadion/core"
)

// nextScale returns the next decision of a scale action, which brings the number of instances to the target's count.
//
//   - An instance is live if its goal is Running and it is not UnreachableInactive, regardless of its version.
//   - Surplus instances are stopped in kill order. Instances that a request named are always stopped, and are replaced
//     if necessary.
//   - Live and terminating instances together never exceed the target count. Replacements therefore start after the
//     kills have completed, as in Marathon.
//   - The action waits until all instances of the target version are running, healthy and ready. Every update creates a
//     new version, so these are exactly the instances that the action scheduled, even after a failover. It does not
//     wait for instances of earlier versions. Otherwise, scaling down a crashing app would lock it forever.
//   - The action is done only when every stopped instance has terminated or is unreachable.
func nextScale(v *SpecView) (d Decision) {
	target := v.Target.InstanceCount()
	p := propose(target, v, v.Sentenced, v.Target.SpecVersion())
	d.Stop = p.stop
	room := target - (p.live - len(p.stop)) - p.progress.stopping - p.occupied
	d.Start = min(p.start, max(0, room))
	if d.Start > 0 || len(d.Stop) > 0 {
		return d
	}
	g := p.progress
	if p.start == 0 && g == (progress{}) {
		d.Done = true
		return d
	}
	g.explain(&d)
	return d
}

// ScaleCheck returns the starts and stops that bring a spec without a deployment to the target count. It runs
// periodically and after an instance has terminated. Unlike a scale action, it never waits. Instances that are waiting
// for an offer are canceled before running ones are killed. v.Target must be the newest version, which new instances
// get. Done means that there is nothing to do.
func ScaleCheck(target int, v *SpecView) Decision {
	p := propose(target, v, nil, noVersion)
	return Decision{Start: p.start, Stop: p.stop, Done: p.start == 0 && len(p.stop) == 0}
}

// proposal holds the starts and stops that would bring a spec to its target count.
type proposal struct {
	live     int
	start    int               // number of instances that are missing after the stops
	stop     []core.InstanceID // instances to stop, in kill order
	occupied int               // instances in stop that occupy an agent until they terminate
	progress progress          // covers the live instances of one version and all terminating instances
}

// noVersion is a version that matches no instance.
const noVersion core.Timestamp = -1

// propose computes a proposal in one pass over the instances. A second pass selects the instances to stop, if there are
// any. Progress is counted for the instances of version own.
func propose(target int, v *SpecView, sentenced func(core.InstanceID) bool, own core.Timestamp) (p proposal) {
	target = max(0, target)
	named := 0
	for _, i := range v.Instances {
		if !counts(i) {
			if dying(i) {
				p.progress.stopping++
			}
			continue
		}
		p.live++
		if sentenced != nil && sentenced(i.ID) {
			named++
		}
		if i.Version == own {
			p.progress.note(v, i)
		}
	}
	kill := max(p.live-target, named, 0)
	p.start = max(0, target-p.live+kill)
	if kill > 0 {
		for _, c := range victims(v, kill, sentenced) {
			p.stop = append(p.stop, c.inst.ID)
			if c.rank == rankSentenced && c.inst.Launched() || c.rank > rankWaiting {
				p.occupied++
			}
		}
	}
	return p
}

// counts reports whether an instance counts toward the desired number of instances.
func counts(i *core.Instance) bool {
	return i.Goal == core.GoalRunning && i.Condition != core.UnreachableInactive
}

// victims returns the first n live instances in kill order. Constraints select only among the instances that are not
// already chosen for a stronger reason.
func victims(v *SpecView, n int, sentenced func(core.InstanceID) bool) []candidate {
	sel := core.YoungestFirst
	if v.Target != nil {
		sel = v.Target.Kill()
	}
	driven := constraintVictims(v, n, sentenced, sel)
	pick := newFirstN(n, sel)
	for _, i := range v.Instances {
		if counts(i) {
			pick.offer(classed(v, i, sentenced, driven))
		}
	}
	return pick.sorted()
}

func classed(v *SpecView, i *core.Instance, sentenced func(core.InstanceID) bool,
	driven map[core.InstanceID]bool) candidate {
	c := candidateOf(i, v.healthy(i))
	switch {
	case sentenced != nil && sentenced(i.ID):
		c.rank = rankSentenced
	case c.rank == rankHealthy && driven[i.ID]:
		c.rank = rankConstraint
	}
	return c
}

// constraintVictims returns the instances whose removal keeps GROUP_BY constraints balanced, after subtracting from n
// the instances that are stopped first anyway.
func constraintVictims(v *SpecView, n int, sentenced func(core.InstanceID) bool,
	sel core.KillSelection) map[core.InstanceID]bool {
	if v.ConstraintKills == nil {
		return nil
	}
	var live []*core.Instance
	for _, i := range v.Instances {
		if !counts(i) {
			continue
		}
		if classed(v, i, sentenced, nil).rank < rankConstraint {
			n--
		} else {
			live = append(live, i)
		}
	}
	if n <= 0 || len(live) == 0 {
		return nil
	}
	out := make(map[core.InstanceID]bool)
	for _, id := range v.ConstraintKills(KillOrder(live, sel, v.healthy), min(n, len(live))) {
		out[id] = true
	}
	return out
}
