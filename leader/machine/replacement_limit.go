package machine

import (
	"slices"

	"stadion/core"
)

// replacementLimiter limits how many unreachable instances are replaced per period. Instances over the limit wait for
// the next period. After a brief network partition, most of the waiting instances become reachable again before they
// are replaced.
type replacementLimiter struct {
	remaining int
	resetAt   core.Timestamp // end of the current period
	// expunged holds the recently expunged instances, whose tasks may still become reachable again.
	expunged map[core.InstanceID]expungedInstance
}

func (b *replacementLimiter) init() { b.expunged = make(map[core.InstanceID]expungedInstance) }

// expungedInstance is an unreachable instance that was expunged, together with its last known health.
type expungedInstance struct {
	instance           *core.Instance
	at                 core.Timestamp // when it was expunged
	alive, healthKnown bool
}

// allowReplacement reports whether the current period allows another replacement, and counts it if so.
func (m *Machine) allowReplacement() bool {
	if m.cfg.MaxReplacements <= 0 {
		return true
	}

	limiter := &m.limiter
	if m.now >= limiter.resetAt {
		limiter.remaining = m.cfg.MaxReplacements
		limiter.resetAt = m.now.Add(ms(m.cfg.LaunchTokenRefreshMs))
		m.timers.set(timerLimiter, "", limiter.resetAt)
	}
	if limiter.remaining == 0 {
		return false
	}

	limiter.remaining--
	if limiter.remaining == 0 {
		m.log(true, "", "reached the limit of %d replacements of unreachable instances per %v; "+
			"further replacements wait for the next period", m.cfg.MaxReplacements, ms(m.cfg.LaunchTokenRefreshMs))
	}

	return true
}

// pruneExpunged removes old entries from limiter.expunged. An entry is kept while its engine has a mass loss. It is also
// kept if the instance was expunged less than massLossWindowMs ago, because the instance could still count toward a
// mass loss.
func (m *Machine) pruneExpunged() {
	for id, expunged := range m.limiter.expunged {
		if !m.inMassLoss(m.connectionOf(expunged.instance)) && m.now >= expunged.at+massLossWindowMs {
			delete(m.limiter.expunged, id)
		}
	}

	if len(m.limiter.expunged) > 0 {
		m.timers.set(timerLimiter, "", m.now.Add(ms(m.cfg.LaunchTokenRefreshMs)))
	}
}

// rememberExpunged records an expunged instance for the rest of the period, so that it can be restored if its task
// becomes reachable again.
func (m *Machine) rememberExpunged(i *core.Instance) {
	if i.Goal == core.GoalRunning && m.now < m.limiter.resetAt && len(m.limiter.expunged) < m.cfg.MaxReplacements {
		alive, known := m.state.LastAlive(i.ID)
		m.limiter.expunged[i.ID] = expungedInstance{instance: i, at: m.now, alive: alive, healthKnown: known}
	}
}

// restoreExpunged restores an expunged instance whose task has turned out to be alive, and returns the instance. It
// withdraws a replacement that has not been launched yet. If the instance cannot be restored, restoreExpunged returns
// nil and the caller treats the task as unknown.
func (m *Machine) restoreExpunged(id core.InstanceID, task core.TaskID, cond core.Condition) *core.Instance {
	expunged, ok := m.limiter.expunged[id]
	mayStillServe := !cond.IsTerminal() && cond != core.Killing && cond != core.Unreachable
	if !ok || !mayStillServe {
		return nil
	}
	i := expunged.instance
	delete(m.limiter.expunged, id)

	// An instance of an earlier configuration must not displace a replacement that would run the current one.
	spec, ok := m.state.Spec(i.Spec)
	if !ok || !spec.SpecVersionInfo().IsUpToDate(i.Version) {
		return nil
	}
	if !slices.ContainsFunc(i.Tasks, func(t core.Task) bool { return t.ID == task }) {
		return nil
	}

	if !m.withdrawReplacement(i) {
		return nil
	}

	m.putInstance(i)
	if expunged.healthKnown {
		m.state.SetLastAlive(i.ID, expunged.alive)
	}
	return i
}

// withdrawReplacement removes a waiting instance that would replace i and has never been launched. It reports whether
// there was such an instance.
func (m *Machine) withdrawReplacement(i *core.Instance) bool {
	for waiting := range m.state.WaitingOf(i.Spec) {
		if !waiting.IsDurable() && waiting.Role == i.Role {
			m.setGoal(waiting, core.GoalDecommissioned, "Returned")
			return true
		}
	}
	return false
}
