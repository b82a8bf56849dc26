package machine

import (
	"strings"

	"stadion/core"
)

const (
	sweepMs       = 10000
	gcEveryMs     = 300000
	gcAfterWrites = 100
	gcSpecs       = 500 // specs one batch of the collection looks at
	gcPauseMs     = 5
	specsPerScale = 100 // specs looked at per second by the periodic scale check (D-60)
	scaleEveryMs  = 1000
)

// runTimers does what has become due.
func (m *Machine) runTimers() {
	for m.budget.HasRoom() {
		t, ok := m.timers.pop(m.now)
		if !ok {
			return
		}
		m.onTimer(t)
	}
}

func (m *Machine) onTimer(t timer) {
	switch t.kind {
	case timerSpec:
		m.review(core.PathID(t.key))
	case timerBackoff:
		spec, _, _ := strings.Cut(t.key, "@")
		m.queue.RequestOffers(core.PathID(spec))
	case timerUnreachable:
		m.unreachableDue(core.InstanceID(t.key))
	case timerReconcileUnreachable:
		m.reconcileUnreachable(core.InstanceID(t.key))
	case timerKillRetry:
		m.retryKill(core.InstanceID(t.key))
	case timerReservation:
		m.reservationDue(core.InstanceID(t.key))
	case timerTokens:
		m.queue.RefillTokens()
		m.timers.set(timerTokens, "", m.now.Add(ms(m.cfg.LaunchTokenRefreshMs)))
	case timerReconcile:
		if c := m.connection(core.Engine(t.key)); c.connected {
			m.reconcileAll(c)
		}
	case timerRetry:
		m.connection(core.Engine(t.key)).reconciling.ask()
	case timerScale:
		m.scaleAll()
	case timerOverdue:
		m.killOverdue()
	case timerSweep:
		m.sweepDelays()
		m.queue.ForgetFailures()
		m.sweepRoles()
		m.timers.set(timerSweep, "", m.now+sweepMs)
		m.startGC()
	case timerLimiter:
		m.resetLimiter()
	case timerDropStats:
		m.queue.DropStats(core.PathID(t.key))
	case timerDeadline:
		m.deadlinePassed(t.key)
	case timerUnreserve:
		m.unreserveDue(t.key)
	case timerLook:
		m.lookRound()
	case timerSafeMode:
		m.tellSafeMode()
	case timerOrphan:
		m.orphanDue(core.InstanceID(t.key))
	case timerJob:
		m.jobs.jobs.add(core.JobKey(t.key))
	case timerRun:
		m.jobs.runs.add(core.PathID(t.key))
	case timerGC:
		m.collectVersions()
	case timerRevive, timerPublishStats:
		// Being due is all: Settle looks at offers and roles after every event.
	}
}

// scaleAll spreads the periodic look at every spec over time (D-60).
func (m *Machine) scaleAll() {
	n := 0
	for s := range m.st.SpecsBelow(core.Root) {
		m.timers.ensure(timerSpec, string(s.SpecID()), m.now+core.Timestamp(n/specsPerScale*scaleEveryMs))
		n++
	}
	m.timers.set(timerScale, "", m.now.Add(ms(m.cfg.ScaleIntervalMs)))
}
