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
	waiting   deployments.WaitReason // of the latest decision
}

// record updates the best counts, and reports whether the current counts improve on them.
func (best *actionProgress) record(current actionProgress) (hasProgressed bool) {
	hasProgressed = current.running > best.running || current.ready > best.ready || current.remaining < best.remaining
	if hasProgressed {
		best.since = current.since
	}

	best.running = max(best.running, current.running)
	best.ready = max(best.ready, current.ready)
	best.remaining = min(best.remaining, current.remaining)

	return hasProgressed
}

// trackProgress updates the progress of an action. It marks the deployment as stalled after StallTimeoutMs without
// progress, or immediately if the deployment is waiting for a user to promote it.
func (m *releaseManager) trackProgress(d *core.Deployment, a core.Action, v *deployments.SpecView, decision deployments.Decision) {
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

	key := stallKey{d.ID, a.Spec}
	best := m.stalls[key]
	if best == nil || current.step != best.step {
		best = &current
		m.stalls[key] = best
	}
	hasProgressed := best.record(current)
	best.waiting = decision.Waiting
	m.watchProgress(v, decision, hasProgressed)

	stallsAt := best.since.Add(ms(m.cfg.StallTimeoutMs)) + v.PlannedWaitMs()
	isStalled := !decision.Done && (m.now >= stallsAt || decision.Waiting == deployments.ForPromotion)
	m.reportStall(state.Stall{Deployment: d.ID, Since: best.since, Spec: a.Spec, Missing: decision.Missing}, isStalled)
}

// reportStall reports or withdraws the stall of one action. A deployment reports only the action that has waited longest.
func (m *releaseManager) reportStall(stall state.Stall, isStalled bool) {
	reported, hasReport := m.state.Stall(stall.Deployment)
	isOwnReport := hasReport && reported.Spec == stall.Spec
	if !isStalled {
		if isOwnReport {
			m.state.DropStall(stall.Deployment)
		}
		return
	}

	hasWaitedLongest := !hasReport || isOwnReport || stall.Since < reported.Since
	if hasWaitedLongest && stall != reported {
		m.state.SetStall(stall)
	}
}

// forgetProgress discards the progress of a deployment's actions.
func (m *releaseManager) forgetProgress(d *core.Deployment) {
	for _, a := range d.AffectedSpecs() {
		delete(m.stalls, stallKey{d.ID, a.Spec})
	}
}
