package machine

import (
	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
)

// stallKey identifies an action in the current step of a deployment.
type stallKey struct {
	deployment string
	spec       core.PathID
}

// actionProgress holds the best instance counts that an action has reached so far. Only an improvement on these counts
// is treated as progress. If every change were treated as progress, an app in a crash loop would never be reported as
// stalled.
type actionProgress struct {
	step      int
	running   int // highest number of running instances of the target version
	ready     int // highest number of those running instances that were also healthy and ready
	remaining int // lowest number of instances of other versions; for a Stop action, of all instances
	since     core.Timestamp
	// timeoutRestartedAt is when a move's timeout was last restarted for a reason other than progress.
	timeoutRestartedAt core.Timestamp
}

// trackProgress updates the progress of an action. It marks the deployment as stalled after StallTimeoutMs without
// progress, or immediately if the deployment is waiting for a user to promote it.
func (m *Machine) trackProgress(d *core.Deployment, a core.Action, v *deployments.SpecView, dec deployments.Decision) {
	k := stallKey{d.ID, a.Spec}
	current := actionProgress{step: d.CurrentStep, since: m.now}
	for _, i := range v.Instances {
		switch {
		case v.Target == nil || !a.CountsTowardTarget(v.Target, i):
			current.remaining++
		case i.Condition == core.Running:
			current.running++
			if v.Healthy(i) && v.Ready(i) {
				current.ready++
			}
		}
	}
	best := m.deploys.stalls[k]
	if best == nil || current.step != best.step {
		best = &current
		m.deploys.stalls[k] = best
	}
	hasProgressed := current.running > best.running || current.ready > best.ready || current.remaining < best.remaining
	m.watchProgress(v, dec, hasProgressed)
	if hasProgressed {
		best.since = m.now
	}
	best.running, best.ready = max(best.running, current.running), max(best.ready, current.ready)
	best.remaining = min(best.remaining, current.remaining)
	stallsAt := best.since.Add(ms(m.cfg.StallTimeoutMs)) + v.HealthyTimeMs
	stalled := !dec.Done && (m.now >= stallsAt || dec.Waiting == deployments.ForPromotion)
	prev, reported := m.st.Stall(d.ID)
	switch {
	case stalled && (!reported || prev.Spec == a.Spec || best.since < prev.Since): // report the action that has waited longest
		stall := state.Stall{Deployment: d.ID, Since: best.since, Spec: a.Spec, Missing: dec.Missing}
		if stall != prev {
			m.st.SetStall(stall)
		}
	case !stalled && reported && prev.Spec == a.Spec:
		m.st.DropStall(d.ID)
	}
}

// forgetDeployment discards the in-memory state of a deployment that has finished.
func (m *Machine) forgetDeployment(d *core.Deployment) {
	delete(m.deploys.completedActions, d.ID)
	for _, a := range d.AffectedSpecs() {
		delete(m.deploys.stalls, stallKey{d.ID, a.Spec})
	}
}
