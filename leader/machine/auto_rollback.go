package machine

import (
	"slices"
	"strconv"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
)

// isRollback reports whether a deployment reverts another deployment.
func isRollback(d *core.Deployment) bool { return d.Rollout != nil && d.Rollout.IsRollback }

// armDeadline starts a countdown for the shortest rollout deadline of the deployment's specs. Three kinds of deployments
// have no deadline. A recovery is never rolled back automatically. A move has its own timeout, because its WatchMs may
// exceed the deadline. A deployment of the autoscaler is exempt because a rollback would stop instances that are needed
// to handle the load.
func (m *Machine) armDeadline(d *core.Deployment) {
	if d.IsRecovery() || d.IsMove() || d.By.IsAutoscaler() {
		return
	}
	var seconds []int
	for _, a := range d.AffectedSpecs() {
		s, ok := m.st.SpecAt(a.Spec, a.Version)
		if !ok {
			continue
		}
		if n := deployments.RollbackPolicyOf(d, s).TimeoutSeconds; n > 0 {
			seconds = append(seconds, n)
		}
	}
	if len(seconds) == 0 {
		return
	}
	var engines []core.Engine
	for _, a := range d.AffectedSpecs() {
		engines = m.appendEnginesOf(engines, a.Spec)
	}
	m.startCountdown(timerDeadline, d.ID, 1000*int64(slices.Min(seconds)), engines...)
}

// appendEnginesOf appends the engines that run the tasks of a spec or are selected for its new instances. It skips
// duplicates, and engines that the server is not configured for.
func (m *Machine) appendEnginesOf(engines []core.Engine, id core.PathID) []core.Engine {
	add := func(e core.Engine) {
		if !slices.Contains(engines, e) && m.cfg.Offers.HasEngine(e) {
			engines = append(engines, e)
		}
	}
	if spec, ok := m.st.Spec(id); ok {
		add(m.cfg.Offers.EngineOf(spec))
	}
	for i := range m.st.InstancesOf(id) {
		if i.Agent != nil && i.IsLaunched() {
			add(i.Agent.Engine)
		}
	}
	return engines
}

// onDeadlineTimer rolls back a deployment that has exceeded its deadline.
func (m *Machine) onDeadlineTimer(id string) {
	if d, ok := m.st.Deployment(id); ok {
		m.rollBackAutomatically(d, "its deadline has passed")
	}
}

// countRolloutFailure counts a failed instance against the deployment that introduces its configuration. It rolls the
// deployment back when the count reaches the limit of the rollback policy.
func (m *Machine) countRolloutFailure(i *core.Instance) {
	d, ok := m.st.DeploymentOf(i.Spec)
	if !ok || d.IsRecovery() || d.By.IsAutoscaler() {
		return
	}
	spec, ok := m.st.Spec(i.Spec)
	if !ok || !spec.SpecVersionInfo().IsUpToDate(i.Version) {
		return
	}
	limit := deployments.RollbackPolicyOf(d, spec).Failures
	if limit == 0 {
		return
	}
	updated := *d
	rollout := core.Rollout{}
	if d.Rollout != nil {
		rollout = *d.Rollout
	}
	rollout.Failures++
	updated.Rollout = &rollout
	m.st.PutDeployment(&updated)
	if rollout.Failures >= limit {
		m.rollBackAutomatically(&updated, strconv.Itoa(rollout.Failures)+" new instances failed")
	}
}

// trackHealthyTime handles a successful probe of an instance that may be in its minimum healthy time. If the next regular
// probe would come after the end of that time, it is moved forward, so that a long interval does not delay the release.
func (m *Machine) trackHealthyTime(i *core.Instance, app *core.App, check int, before, after state.HealthResult) {
	d, isHeld := m.st.HolderOf(i.Spec)
	if !isHeld {
		return
	}
	a, isCurrent := d.CurrentActionOn(i.Spec)
	target, exists := m.st.Spec(i.Spec)
	if !isCurrent || !exists || !a.CountsTowardTarget(target, i) {
		return
	}
	requiredMs := deployments.HealthyTimeOf(d, a, target)
	remainingMs := int64(requiredMs - after.PassedForMs())
	switch {
	case before.PassedForMs() >= requiredMs:
	case remainingMs <= 0:
		m.markDirty(i.Spec)
	case remainingMs < 1000*int64(app.HealthChecks[check].IntervalSeconds):
		first := len(m.b.Probes)
		delete(m.activeProbes, probeKey{instance: i.ID, check: check})
		m.startProbes(i)
		for n := range m.b.Probes[first:] {
			m.b.Probes[first+n].InitialDelayMs = remainingMs
		}
	}
}

// rollBackAutomatically rolls a deployment back with the server as the author, and logs the reason.
func (m *Machine) rollBackAutomatically(d *core.Deployment, reason string) {
	if _, err := m.revertDeployment(d, core.Author{Client: core.ClientServer}, reason); err != nil {
		m.log(true, "", "failed to roll back deployment %s (%s): %v", d.ID, reason, err)
		return
	}
	m.log(true, "", "rolling back deployment %s: %s", d.ID, reason)
}
