package deployments

import (
	"stadion/core"
)

// Next returns the work that an action requires now. It depends only on the current state, so any leader may call it at
// any time and as often as necessary.
//
// The caller must stop every instance in Decision.Stop. An instance that keeps its reservation gets the goal Stopped,
// and any other instance gets the goal Decommissioned. The caller must also schedule as many instances of the target
// version as Decision.Start specifies, and must reuse stopped instances with a reservation before creating new ones. If
// there is nothing to start or stop and the action is not done, Waiting and Missing describe what the action is waiting
// for.
func Next(a core.Action, v *SpecView) Decision {
	isUpgrade := a.Kind == core.ActionRestart && !v.Release.Is(core.ReleaseWaiting)
	v = v.withSpares(v.NeededVolumes(), isUpgrade)

	d := decideAction(a, v)
	d.Spares = v.spares
	v.limitToFreeMembers(&d)
	v.recheckAfterHealthyTime(&d)
	return d
}

func decideAction(a core.Action, v *SpecView) Decision {
	if a.Kind == core.ActionStart {
		return Decision{Done: true} // The action only announces the new spec.
	}

	// A release that waits for a dependency must not start its candidate, whichever action the plan has for it.
	if v.Release.Is(core.ReleaseWaiting) {
		return nextWaiting(v)
	}

	if v.Canary != nil {
		return nextCanary(v)
	}

	switch a.Kind {
	case core.ActionStop:
		return nextStop(v)
	case core.ActionScale:
		return nextScale(v)
	}

	if stop := withdrawnCanaries(v); len(stop) > 0 {
		return Decision{Stop: stop}
	}
	return nextRestart(v)
}

// nextStop returns the next decision of an action that stops all instances of a spec. The action is done when every
// instance has terminated or is unreachable. An instance whose volumes hold data may keep the goal Stopped. All other
// instances must be decommissioned. The caller releases the volumes once all removed specs have stopped.
func nextStop(v *SpecView) (d Decision) {
	for _, i := range v.Instances {
		keepsData := i.Goal == core.GoalStopped && i.HoldsData()
		hasFinalGoal := i.Goal == core.GoalDecommissioned || keepsData
		switch {
		case !hasFinalGoal:
			d.Stop = append(d.Stop, i.ID)
		case isStopping(i):
			d.Missing++
		}
	}

	switch {
	case len(d.Stop) > 0:
		d.Missing = 0
	case d.Missing > 0:
		d.Waiting = ForKill
	default:
		d.Done = true
	}
	return d
}

// isStopping reports whether an instance is being stopped and may still occupy resources on its agent. It is false for
// unreachable instances, which deployments do not wait for.
func isStopping(i *core.Instance) bool {
	return i.Goal != core.GoalRunning && occupiesAgent(i)
}

// occupiesAgent reports whether an instance is launched, has not terminated, and is reachable.
func occupiesAgent(i *core.Instance) bool {
	return i.Condition.IsActive() && i.Condition != core.Unreachable
}

// isHealthy reports whether an instance is running and healthy, and its kill has not been decided.
func (v *SpecView) isHealthy(i *core.Instance) bool {
	// The checks keep passing during a kill delay, but the instance receives no requests.
	if i.IsTerminating() {
		return false
	}
	return i.Condition == core.Running && (v.Healthy == nil || v.Healthy(i))
}

// isReady reports whether an instance is running and has passed its readiness check.
func (v *SpecView) isReady(i *core.Instance) bool {
	return i.Condition == core.Running && (v.Ready == nil || v.Ready(i))
}

// isAvailable reports whether an instance is running, healthy and ready. Only such an instance counts as capacity.
func (v *SpecView) isAvailable(i *core.Instance) bool { return v.isHealthy(i) && v.isReady(i) }

// isStable reports whether an instance has the configuration of the stable version.
func (v *SpecView) isStable(i *core.Instance) bool { return v.IsStable == nil || v.IsStable(i) }

// canLaunchTarget reports whether instances may be stopped to make room for the target version.
func (v *SpecView) canLaunchTarget() bool {
	if v.CanLaunch == nil {
		return true
	}
	if v.IsHalted && v.Stable != nil {
		return v.CanLaunch(v.Stable)
	}
	return v.CanLaunch(v.Target)
}

// progress counts the unfinished instances of an action by stage, in order to report what the action is waiting for.
type progress struct {
	waiting   int // waiting for an offer
	unhealthy int // launched, but not healthy
	unready   int // healthy, but not ready
	unstable  int // running, but not for long enough to count as stable
	stopping  int // being stopped, and possibly still occupying their agents
}

// add counts one instance whose goal is Running, and reports whether it is healthy and ready, and has been so for
// the minimum healthy time.
func (p *progress) add(v *SpecView, i *core.Instance) bool {
	switch {
	case i.IsScheduled():
		p.waiting++
	case !v.isHealthy(i):
		p.unhealthy++
	case !v.isReady(i):
		p.unready++
	case !v.hasStayedHealthy(i):
		p.unstable++
	default:
		return true
	}
	return false
}

// waitForLaunch records that the target cannot launch. The action then reports that it waits for offers, even if no instance
// is scheduled.
func (p *progress) waitForLaunch() { p.waiting = max(1, p.waiting) }

// isIdle reports whether no instance is unfinished.
func (p *progress) isIdle() bool { return *p == progress{} }

// setWaitReason sets d.Waiting and d.Missing from the earliest stage that has unfinished instances.
func (p *progress) setWaitReason(d *Decision) {
	switch {
	case p.waiting > 0:
		d.Waiting, d.Missing = ForOffers, p.waiting
	case p.unhealthy > 0:
		d.Waiting, d.Missing = ForHealth, p.unhealthy
	case p.unready > 0:
		d.Waiting, d.Missing = ForReadiness, p.unready
	case p.unstable > 0:
		d.Waiting, d.Missing = ForHealth, p.unstable
	default:
		d.Waiting, d.Missing = ForKill, p.stopping
	}
}
