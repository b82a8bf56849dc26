package machine

import (
	"strings"

	"github.com/tidwall/btree"

	"stadion/core"
)

// timerKind says what a timer is for; its key says for whom.
type timerKind uint8

const (
	timerSpec                 timerKind = iota // look at a spec again; key: spec id
	timerBackoff                               // a delay has passed; key: spec id, then @ and what passed
	timerUnreachable                           // key: instance id
	timerKillRetry                             // key: instance id
	timerRevive                                // offers may be asked for again
	timerTokens                                // launch tokens are filled up
	timerReconcile                             // full reconciliation
	timerRetry                                 // repeat unanswered reconciliation
	timerScale                                 // scale check of all specs
	timerOverdue                               // launches that take too long
	timerSweep                                 // delays, statistics; begins retention runs
	timerReservation                           // key: instance id; a reservation was not used in time
	timerLimiter                               // unreachable instances may be given up again
	timerPublishStats                          // statistics of the queue are due
	timerDropStats                             // key: id of a spec that waits no more
	timerDeadline                              // key: deployment id
	timerUnreserve                             // key: unreserveKey; see whether a reservation is gone
	timerGC                                    // the collection of versions goes on
	timerReconcileUnreachable                  // key: instance id; ask for what is out of sight
	timerLook                                  // see what agents hold reserved; begins lookRound
	timerSafeMode                              // key: engine; safe mode is reported or logged again
	timerSafeModeTimeout                       // key: engine; a cause of safe mode may have timed out
	timerOrphan                                // key: instance id; its volumes are kept for nobody until then
	timerJob                                   // key: job; its next instant
	timerRun                                   // key: path of a run; a pause, a deadline or a time limit is over
	timerReclaim                               // the next pass of reclaimHistory may start
)

type timer struct {
	due  core.Timestamp
	kind timerKind
	key  string
}

// timers are rows ordered by due time; each (kind, key) has at most one.
type timers struct {
	rows *btree.BTreeG[timer]
	due  map[timer]core.Timestamp // key with due zero
}

func newTimers() timers {
	return timers{
		rows: btree.NewBTreeGOptions(func(a, b timer) bool {
			if a.due != b.due {
				return a.due < b.due
			}
			if a.kind != b.kind {
				return a.kind < b.kind
			}
			return a.key < b.key
		}, btree.Options{NoLocks: true}),
		due: make(map[timer]core.Timestamp),
	}
}

// set makes the timer due at the given time, replacing an earlier setting.
func (t *timers) set(kind timerKind, key string, due core.Timestamp) {
	k := timer{kind: kind, key: key}
	if old, ok := t.due[k]; ok {
		if old == due {
			return
		}
		t.rows.Delete(timer{old, kind, key})
	}
	t.due[k] = due
	t.rows.Set(timer{due, kind, key})
}

// ensure sets the timer unless it is due earlier already.
func (t *timers) ensure(kind timerKind, key string, due core.Timestamp) {
	if old, ok := t.due[timer{kind: kind, key: key}]; !ok || old > due {
		t.set(kind, key, due)
	}
}

// drop unsets the timer.
func (t *timers) drop(kind timerKind, key string) {
	k := timer{kind: kind, key: key}
	if old, ok := t.due[k]; ok {
		delete(t.due, k)
		t.rows.Delete(timer{old, kind, key})
	}
}

// next is the earliest due time.
func (t *timers) next() (core.Timestamp, bool) {
	r, ok := t.rows.Min()
	return r.due, ok
}

// pop takes the earliest timer if it is due.
func (t *timers) pop(now core.Timestamp) (timer, bool) {
	r, ok := t.rows.Min()
	if !ok || r.due > now {
		return timer{}, false
	}
	t.drop(r.kind, r.key)
	return r, true
}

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
		m.queue.ForgetSilentAgents()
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
		m.repeatSafeModes(core.Engine(t.key))
	case timerSafeModeTimeout:
		m.expireSafeMode(m.connection(core.Engine(t.key)))
	case timerOrphan:
		m.orphanDue(core.InstanceID(t.key))
	case timerJob:
		m.jobs.jobs.add(core.JobKey(t.key))
	case timerRun:
		m.jobs.runs.add(core.PathID(t.key))
	case timerGC:
		m.collectVersions()
	case timerRevive, timerPublishStats, timerReclaim:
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
