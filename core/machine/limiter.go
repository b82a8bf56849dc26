package machine

import (
	"slices"

	"stadion/core"
)

// replacementLimiter bounds how many unreachable instances are given up, and so replaced, in one period. In a partition
// those beyond it stay as they are until the next period, and most of them come back before (D-61, F16).
type replacementLimiter struct {
	left     int
	resetAt  core.Timestamp                       // when the present period ends
	expunged map[core.InstanceID]expungedInstance // in this period: they may come back while their replacements wait
}

func (b *replacementLimiter) init() { b.expunged = make(map[core.InstanceID]expungedInstance) }

// expungedInstance is an instance that was given up, with its last health.
type expungedInstance struct {
	instance     *core.Instance
	at           core.Timestamp // when it was expunged
	alive, known bool
}

// allowReplacement takes one of the period's replacements.
func (m *Machine) allowReplacement() bool {
	if m.cfg.ReplacedPerPeriod <= 0 {
		return true
	}
	b := &m.limiter
	if m.now >= b.resetAt {
		b.left = m.cfg.ReplacedPerPeriod
		b.resetAt = m.now.Add(ms(m.cfg.LaunchTokenRefreshMs))
		m.timers.set(timerLimiter, "", b.resetAt)
	}
	if b.left == 0 {
		return false
	}
	if b.left--; b.left == 0 {
		m.log(true, "", "%d unreachable instances were given up within %v; the others are kept until then",
			m.cfg.ReplacedPerPeriod, ms(m.cfg.LaunchTokenRefreshMs))
	}
	return true
}

// resetLimiter forgets expunged instances, except those that belong or may yet belong to a mass loss.
func (m *Machine) resetLimiter() {
	for id, g := range m.limiter.expunged {
		if !m.inMassLoss(m.connectionOf(g.instance)) && m.now >= g.at+massLossMs {
			delete(m.limiter.expunged, id)
		}
	}
	if len(m.limiter.expunged) > 0 {
		m.timers.set(timerLimiter, "", m.now.Add(ms(m.cfg.LaunchTokenRefreshMs)))
	}
}

// keepExpunged keeps an expunged instance for the rest of the period.
func (m *Machine) keepExpunged(i *core.Instance) {
	if i.Goal == core.GoalRunning && m.now < m.limiter.resetAt && len(m.limiter.expunged) < m.cfg.ReplacedPerPeriod {
		alive, known := m.st.LastAlive(i.ID)
		m.limiter.expunged[i.ID] = expungedInstance{i, m.now, alive, known}
	}
}

// restoreExpunged takes up an expunged instance whose task lives, in the place of one that waits and was never
// launched. Nil when there is nothing to take up: the task is killed as unknown (D-61, behaviour.md 7.6).
func (m *Machine) restoreExpunged(id core.InstanceID, task core.TaskID, cond core.Condition) *core.Instance {
	g, ok := m.limiter.expunged[id]
	i := g.instance
	if !ok || cond.Terminal() || cond == core.Killing || cond == core.Unreachable {
		return nil
	}
	delete(m.limiter.expunged, id)
	spec, ok := m.st.Spec(i.Spec)
	if !ok || !spec.Stamps().UpToDate(i.Version) || !slices.ContainsFunc(i.Tasks, func(t core.Task) bool {
		return t.ID == task
	}) {
		return nil
	}
	for w := range m.st.WaitingOf(i.Spec) {
		if !w.Durable() && w.Role == i.Role {
			m.setGoal(w, core.GoalDecommissioned, "Returned")
			m.put(i)
			if g.known {
				m.st.SetLastAlive(i.ID, g.alive)
			}
			return i
		}
	}
	return nil
}
