package simulation

import (
	"math"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/leader/machine"
	"stadion/leader/observed"
)

const (
	seenCanary      = "canaries launched"
	seenWaitingGate = "canaries that waited until the end"
)

// gateLedger records which releases a person has yet to promote (I16). A release is identified by its command, so the
// ledger is independent of the versions and deployments in which the scheduler carries the release.
type gateLedger struct {
	canaries map[string]int  // by command; the number of canaries of each unpromoted release
	isKnown  map[string]bool // commands that have been submitted before
}

func newGateLedger() gateLedger {
	return gateLedger{canaries: map[string]int{}, isKnown: map[string]bool{}}
}

// oldInstancesKept returns the number of old instances that the manual promises beside a number of canaries.
func oldInstancesKept(spec core.RunSpec, canaries int) int {
	n := spec.InstanceCount()
	most := int(math.Trunc(float64(n) * (1 + float64(spec.UpgradePolicy().MaximumOverCapacity))))
	return max(1, min(n, most-min(canaries, n)))
}

// recordRequest records the gates that a command closes or opens. It returns a function that closes the opened gates
// again, which must be called if the server rejects the command.
func (g *gateLedger) recordRequest(l *server, cmd machine.Command) (withdraw func()) {
	st := l.m.State()
	opened := map[string]int{}
	open := func(spec core.RunSpec) {
		if n := g.canaries[commandOf(spec)]; n > 0 {
			opened[commandOf(spec)] = n
			delete(g.canaries, commandOf(spec))
		}
	}

	switch c := cmd.(type) {
	case machine.Promote:
		if d, ok := st.Deployment(c.ID); ok {
			for _, a := range d.CurrentActions() {
				if spec, ok := st.SpecAt(a.Spec, a.Version); ok {
					open(spec)
				}
			}
		}

	case machine.UpdateTree:
		ch := effectiveChange(l, c)
		for _, spec := range ch.Put {
			current, exists := st.Spec(spec.SpecID())
			if exists && commandOf(current) == commandOf(spec) {
				continue
			}

			open(spec) // A person who returns to an earlier release decides again how it is rolled out.
			if exists && !g.isKnown[commandOf(spec)] {
				g.closeGate(l, ch, spec)
			}
			g.isKnown[commandOf(spec)] = true
		}
	}

	return func() {
		for command, n := range opened {
			g.canaries[command] = n
		}
	}
}

// closeGate records a new release that has canaries. There is no gate unless a released version is running.
func (g *gateLedger) closeGate(l *server, ch core.Change, spec core.RunSpec) {
	canaries := ch.Canaries
	if canaries == 0 {
		canaries, _ = deployments.ParseRolloutLabel(spec.SpecLabels()[deployments.LabelCanary])
	}

	current, _ := l.m.State().Spec(spec.SpecID())
	if canaries == 0 || current.InstanceCount() == 0 || spec.InstanceCount() == 0 {
		return
	}

	st := l.m.State()
	for i := range st.InstancesOf(spec.SpecID()) {
		old, ok := st.SpecOf(i)
		isRunning := i.Goal == core.GoalRunning && i.Condition == core.Running
		if ok && isRunning && g.canaries[commandOf(old)] == 0 {
			g.canaries[commandOf(spec)] = canaries
			return
		}
	}
}

// countServing returns the number of instances of a spec that have a matching task on an agent and are not being stopped.
func (j *checker) countServing(id core.PathID, matches func(*Task) bool) int {
	isServing := map[core.InstanceID]bool{}
	for _, a := range j.w.agents() {
		for _, t := range a.tasks {
			if t.Name.Spec != id || !t.isStaying() || !matches(t) {
				continue
			}

			if i := j.w.durable.instance(t.Name.Instance); i != nil && i.Goal == core.GoalRunning && taskOf(i, t.ID) != nil {
				isServing[i.ID] = true
			}
		}
	}
	return len(isServing)
}

// checkCanaryLaunch checks that an unpromoted release has no more instances than canaries (I16). A restart or a drain
// replaces canaries, and each of those may keep running until its replacement is healthy.
func (j *checker) checkCanaryLaunch(t *Task) {
	canaries := j.gates.canaries[t.command]
	if canaries == 0 {
		return
	}
	j.w.Seen[seenCanary]++

	// The scheduler has had reason to replace the tasks that were unreachable, and those that a restore has orphaned.
	isCanary := func(other *Task) bool { return other.command == t.command && !other.foreign && !other.wasUnreachable }
	n := j.countServing(t.Name.Spec, isCanary)
	staying := j.countServing(t.Name.Spec, func(other *Task) bool {
		return isCanary(other) && !other.agent.wasDrained && core.ConfigRefOf(other.spec) == core.ConfigRefOf(t.spec)
	})

	if staying > canaries || n > 2*canaries {
		j.w.fail("I16 escape: %s runs %q on %d instances, but nobody has promoted its %d canaries", t.Name.Spec, t.command, n,
			canaries)
	}
}

// dependsOnOtherDeployment reports whether an app depends on an app that a deployment other than the given one is changing.
func dependsOnOtherDeployment(v *state.View, id core.PathID, own *core.Deployment) bool {
	var changing []core.PathID
	for spec := range v.SpecsBelow(core.Root) {
		if d, isHeld := v.HolderOf(spec.SpecID()); isHeld && d.ID != own.ID {
			changing = append(changing, spec.SpecID())
		}
	}
	return dependsOnAny(v, id, changing, map[core.PathID]bool{})
}

// checkWaitingCanaries checks the counts of both versions after canaries have waited for a long time without
// faults (I16).
func (j *checker) checkWaitingCanaries() {
	w := j.w
	if w.Failure != "" || !w.leader.isServing() {
		return
	}

	st := w.leader.m.State()
	for spec := range st.SpecsBelow(core.Root) {
		id := spec.SpecID()
		canaries := j.gates.canaries[commandOf(spec)]
		if canaries == 0 || spec.InstanceCount() == 0 {
			continue
		}
		d, isDeploying := st.DeploymentOf(id)
		if isDeploying && !isRestarting(&st.View, id) {
			continue // an earlier step of the deployment waits
		}

		w.Seen[seenWaitingGate]++
		want := oldInstancesKept(spec, canaries)

		// A release that waits for an app in another deployment keeps its stable count, and must not start any canary.
		// The definitions must justify the wait, so that the scheduler cannot excuse itself.
		r := st.Release(id)
		isHeld := r.Is(core.ReleaseWaiting) && observed.UnfinishedDependency(&st.View, d, id) != ""
		if isHeld && dependsOnOtherDeployment(&st.View, id, d) {
			want, canaries = r.Count, 0
		}

		unpromoted := j.countServing(id, func(t *Task) bool { return t.command == commandOf(spec) })
		old := j.countServing(id, func(*Task) bool { return true }) - unpromoted
		if old < want || unpromoted > canaries {
			w.fail("I16 counts: %s has %d old and %d unpromoted instances, want at least %d and at most %d", id, old,
				unpromoted, want, canaries)
		}
	}
}
