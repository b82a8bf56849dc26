package deployments

import (
	"stadion/core"
)

// Next returns the work that an action requires now. It depends only on the current state, so any leader may call it at
// any time and as often as necessary.
//
// The caller must stop every instance in Stop by changing its goal to Stopped, if its reservation is to be kept, or to
// Decommissioned. It must also schedule Start instances of the target version, reusing stopped instances with a
// reservation first. If there is nothing to start or stop and the action is not done, Waiting and Missing describe what
// it is waiting for.
func Next(a core.Action, v *SpecView) Decision {
	switch a.Kind {
	case core.ActionStop:
		return nextStop(v)
	case core.ActionScale:
		return nextScale(v)
	case core.ActionRestart:
		return nextRestart(v)
	}
	return Decision{Done: true} // a Start action only announces the new spec
}

// nextStop stops all instances of a spec. It is done when every instance has terminated or is unreachable, and is
// either decommissioned or stopped with data. Volumes are released only when the whole deployment finishes, because it
// can be rolled back until then.
func nextStop(v *SpecView) (d Decision) {
	for _, i := range v.Instances {
		kept := i.Goal == core.GoalStopped && i.HoldsData()
		switch {
		case dying(i) && (i.Goal == core.GoalDecommissioned || kept):
			d.Missing++
		case i.Goal != core.GoalDecommissioned && !kept:
			d.Stop = append(d.Stop, i.ID)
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

// dying reports whether an instance is being stopped and may still occupy resources on its agent. It is false for
// unreachable instances, which deployments do not wait for.
func dying(i *core.Instance) bool {
	return i.Goal != core.GoalRunning && i.Condition.Active() && i.Condition != core.Unreachable
}

// healthy reports whether an instance is running and healthy.
func (v *SpecView) healthy(i *core.Instance) bool {
	return i.Condition == core.Running && (v.Healthy == nil || v.Healthy(i))
}

// ready reports whether an instance is running and has passed its readiness check.
func (v *SpecView) ready(i *core.Instance) bool {
	return i.Condition == core.Running && (v.Ready == nil || v.Ready(i))
}

// progress counts the unfinished instances of an action by stage, in order to report what the action is waiting for.
type progress struct {
	waiting   int // waiting for an offer
	unhealthy int // launched, but not healthy
	unready   int // healthy, but not ready
	unproven  int // running, but not for long enough to count as stable
	stopping  int // being stopped, and possibly still occupying their agents
}

// note counts one instance whose goal is Running, and reports whether it is healthy and ready.
func (p *progress) note(v *SpecView, i *core.Instance) bool {
	switch {
	case i.Scheduled():
		p.waiting++
	case !v.healthy(i):
		p.unhealthy++
	case !v.ready(i):
		p.unready++
	default:
		return true
	}
	return false
}

// explain sets d.Waiting and d.Missing from the earliest stage that has unfinished instances.
func (p *progress) explain(d *Decision) {
	switch {
	case p.waiting > 0:
		d.Waiting, d.Missing = ForOffers, p.waiting
	case p.unhealthy > 0:
		d.Waiting, d.Missing = ForHealth, p.unhealthy
	case p.unready > 0:
		d.Waiting, d.Missing = ForReadiness, p.unready
	case p.unproven > 0:
		d.Waiting, d.Missing = ForHealth, p.unproven
	default:
		d.Waiting, d.Missing = ForKill, p.stopping
	}
}
