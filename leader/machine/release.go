package machine

import (
	"cmp"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/deployments"
	"stadion/leader/observed"
)

// progressDeadlineMs is the shortest time without progress after which a release with a rollback policy fails.
const progressDeadlineMs = 300000

// setRelease stores a new release of a spec, or ends the release if r is nil. The deadlines start again.
func (m *Machine) setRelease(id core.PathID, r *core.Release) {
	m.state.PutRelease(id, r)
	m.cancelCountdown(timerDeadline, string(id))
	m.cancelCountdown(timerProgress, string(id))
}

// storeReleases stores the releases and stable versions that result from an update, before its definitions are stored.
func (m *Machine) storeReleases(ch core.Change, u *deployments.Update) {
	actions := deployments.ActionsIn(u.Steps)
	for _, c := range u.Changes {
		if actions[c.ID] == "" {
			m.state.PutRelease(c.ID, u.Releases[c.ID])
		} else {
			m.setRelease(c.ID, u.Releases[c.ID])
		}
		m.markDirty(c.ID)

		old, existed := m.state.Spec(c.ID)
		if s, exists := u.Target.Spec(c.ID); existed && exists {
			m.carryStable(old, s, ch.RejectsCurrent())
		} else {
			m.state.PutStable(c.ID, core.StableVersions{})
		}
	}

	// A user's change of a spec dismisses its failed deployment. Scaling does so only with force.
	isPlainScaling := ch.IsScaling && !ch.Force
	if ch.By.IsAutomatic() || isPlainScaling {
		return
	}
	for _, id := range slices.Concat(ch.Unchanged, ch.Remove, ch.Restart) {
		m.state.RemoveFailedDeploymentOf(id)
	}
	for _, s := range ch.Put {
		m.state.RemoveFailedDeploymentOf(s.SpecID())
	}
}

// settleRelease starts the timeout of a spec's release, and lets a Waiting release begin when its turn has come in d.
func (m *Machine) settleRelease(id core.PathID, d *core.Deployment) {
	r := *m.state.Release(id)
	if r.Policy.TimeoutSeconds > 0 {
		m.startCountdown(timerDeadline, string(id), 1000*int64(r.Policy.TimeoutSeconds), m.appendEnginesOf(nil, id)...)
	}

	if r.State != core.ReleaseWaiting || hasLaterAction(d, id) || observed.UnfinishedDependency(&m.state.View, d, id) != "" {
		return
	}

	r.WaitsFor = nil
	r.State = core.ReleaseRolling
	if spec, _ := m.state.Spec(id); core.UnpromotedCanary(spec) != nil {
		r.State = core.ReleaseCanary
	}
	m.state.PutRelease(id, &r)
	delete(m.deploys.stalls, stallKey{d.ID, id})

	if r.Fallback == 0 { // A new spec has nothing to return to.
		m.setRelease(id, nil)
	}
}

// watchProgress runs the progress deadline of a release. The deadline allows for the launch timeout and for the grace periods
// of the health checks. It does not run while the release waits for a user, a dependency or a slow shutdown.
func (m *Machine) watchProgress(v *deployments.SpecView, decision deployments.Decision, hasProgressed bool) {
	if v.Release == nil || !v.Release.Policy.IsEnabled() || v.Release.Policy.TimeoutSeconds > 0 {
		return
	}

	id := v.Target.SpecID()
	isWaitingForOthers := decision.Waiting == deployments.ForPromotion || decision.Waiting == deployments.ForDependency
	isStopping := func(i *core.Instance) bool { return i.Goal != core.GoalRunning && i.IsTerminating() && v.IsStable(i) }
	if hasProgressed || isWaitingForOthers || slices.ContainsFunc(v.Instances, isStopping) {
		m.cancelCountdown(timerProgress, string(id))
	}

	deadlineMs := max(progressDeadlineMs, m.cfg.LaunchTimeoutMs, 1000*int64(core.LongestGraceSeconds(v.Target)))
	m.startCountdown(timerProgress, string(id), deadlineMs+int64(v.HealthyTimeMs), m.appendEnginesOf(nil, id)...)

	// The command line fails a release whose instance is unhealthy after its grace period, so the retry must come first.
	for _, i := range m.stuckOnOneAgent(id) {
		graceEnd := i.ActiveSince + 1000*core.Timestamp(core.LongestGraceSeconds(v.Target))
		if m.now < graceEnd {
			m.timers.setIfEarlier(timerSpec, string(id), graceEnd)
		} else if observed.HasFailedCheck(&m.state.View, i, m.now) {
			m.retryElsewhere(i)
		}
	}
}

// handleProgressDeadline fails a release that has stopped making progress, unless a single agent may be the cause.
func (m *Machine) handleProgressDeadline(id core.PathID) {
	suspects := m.stuckOnOneAgent(id)
	if len(suspects) == 0 {
		m.failRelease(id, "it stopped making progress")
	}
	for _, i := range suspects {
		m.retryElsewhere(i)
	}
}

// stuckOnOneAgent returns the launched instances of a candidate that have not become available and may be retried. It returns
// none if the candidate is stuck or has failed on more than one agent.
func (m *Machine) stuckOnOneAgent(id core.PathID) (suspects []*core.Instance) {
	spec, _ := m.state.Spec(id)
	r := m.state.Release(id)
	agent := r.FailedOn
	hasFailedOnSeveralAgents := agent == "" && r.Failures > 0
	if hasFailedOnSeveralAgents {
		return nil
	}

	for i := range m.state.InstancesOf(id) {
		isCandidate := i.Goal == core.GoalRunning && i.IsLaunched() && spec.SpecVersionInfo().IsUpToDate(i.Version)
		if !isCandidate || m.availabilityOf(i) != core.Unproven {
			continue
		}

		agent = cmp.Or(agent, i.Agent.ID)
		if agent != i.Agent.ID {
			return nil
		}

		if i.KillReason != deployments.KilledForRetry && m.mayRetryElsewhere(i, spec) {
			suspects = append(suspects, i)
		}
	}

	return suspects
}

// mayRetryElsewhere reports whether an instance is in its first launch, and its next launch could use another agent.
func (m *Machine) mayRetryElsewhere(i *core.Instance, spec core.RunSpec) bool {
	isTiedToAgent := i.Reservation != nil || core.IsDaemon(spec)
	return !deployments.IsRelaunched(i) && !isTiedToAgent && !m.queue.IsOnlyAgent(i.Agent)
}

// retryElsewhere kills an instance of a candidate without counting a failure, and restarts the progress deadline.
func (m *Machine) retryElsewhere(i *core.Instance) {
	r := *m.state.Release(i.Spec)
	r.FailedOn = i.Agent.ID
	m.setRelease(i.Spec, &r)
	m.killToRestart(i, deployments.KilledForRetry)
}

// appendEnginesOf appends the engines that run the tasks of a spec or are selected for its new instances. It skips
// duplicates, and engines that the server is not configured for.
func (m *Machine) appendEnginesOf(engines []core.Engine, id core.PathID) []core.Engine {
	add := func(e core.Engine) {
		if !slices.Contains(engines, e) && m.cfg.Offers.HasEngine(e) {
			engines = append(engines, e)
		}
	}

	if spec, ok := m.state.Spec(id); ok {
		add(m.cfg.Offers.EngineOf(spec))
	}
	for i := range m.state.InstancesOf(id) {
		if i.Agent != nil && i.IsLaunched() {
			add(i.Agent.Engine)
		}
	}

	return engines
}

// countFailure counts a failed instance of the current definition against its trial or its release. Failures on a single agent
// may be the fault of that agent. They fail a release only after a retry, and only if no candidate is launched elsewhere.
func (m *Machine) countFailure(i *core.Instance) {
	spec, exists := m.state.Spec(i.Spec)
	if !exists || !spec.SpecVersionInfo().IsUpToDate(i.Version) {
		return
	}

	// A version that fails during its trial is not stable.
	if versions := m.state.Stable(i.Spec); m.now < versions.TrialEndsAt {
		m.state.PutStable(i.Spec, *versions.BeforeTrial)
	}

	current := m.state.Release(i.Spec)
	if current == nil || current.Policy.Failures == 0 {
		return
	}

	// FailedOn names the agent for as long as all failures have been on the same one.
	r := *current
	r.Failures++
	if r.Failures == 1 && r.FailedOn == "" {
		r.FailedOn = i.Agent.ID
	} else if r.FailedOn != i.Agent.ID {
		r.FailedOn = ""
	}
	m.state.PutRelease(i.Spec, &r)

	isAgentSuspected := r.FailedOn != ""
	if isAgentSuspected && m.mayRetryElsewhere(i, spec) {
		m.cancelCountdown(timerProgress, string(i.Spec))
		return
	}
	if isAgentSuspected && m.hasLaunchElsewhere(i, spec) {
		return
	}

	if r.Failures >= r.Policy.Failures {
		m.failRelease(i.Spec, format.Count(r.Failures, "new instance")+" failed")
	}
}

// hasLaunchElsewhere reports whether the spec of a failed instance has a launch on another agent. Once the failed instance
// has been retried, only a launch of the candidate counts.
func (m *Machine) hasLaunchElsewhere(failed *core.Instance, candidate core.RunSpec) bool {
	for other := range m.state.InstancesOf(failed.Spec) {
		if !other.IsLaunched() || other.Agent.ID == failed.Agent.ID {
			continue
		}

		if !deployments.IsRelaunched(failed) || candidate.SpecVersionInfo().IsUpToDate(other.Version) {
			return true
		}
	}

	return false
}

// recordRequestedKill records in a Rolling release that a user has killed one of the instances that it replaces.
func (m *Machine) recordRequestedKill(i *core.Instance) {
	spec, _ := m.state.Spec(i.Spec)
	current := m.state.Release(i.Spec)
	if current.Is(core.ReleaseRolling) && !spec.SpecVersionInfo().IsUpToDate(i.Version) {
		r := *current
		r.HasKilledOld = true
		m.state.PutRelease(i.Spec, &r)
	}
}

// failRelease withdraws the release of a spec and the releases that wait for it. A spec without a stable version keeps retrying.
func (m *Machine) failRelease(id core.PathID, reason string) {
	d, isHeld := m.state.HolderOf(id)
	if !isHeld || m.state.Stable(id).Stable == 0 {
		return
	}

	ch := core.Change{Rollback: true, Force: true, By: core.Author{Client: core.ClientServer}}
	deployments.Withdraw(&m.state.View, id, &ch)
	_, err := m.applyChange(ch, nil, rollback{deploymentID: d.ID, reason: reason})
	m.logRollback(d, reason, err)
}

// logRollback logs the result of an automatic rollback.
func (m *Machine) logRollback(d *core.Deployment, reason string, err error) {
	if err != nil {
		m.log(true, "", "failed to roll back deployment %s (%s): %v", d.ID, reason, err)
		return
	}
	m.log(true, "", "rolling back deployment %s: %s", d.ID, reason)
}
