package watch

import (
	"time"

	"stadion/core"
	"stadion/marathonapi/routing"
)

// largeSurplus is the number of an app's surplus instances from which changes are postponed.
const largeSurplus = 100

// postponedChanges describes the changes of a large scale-down that the builder has and the table lacks. They are combined
// because each table costs time in proportion to all remaining tasks. Any other change publishes them too.
type postponedChanges struct {
	dueAt time.Time       // zero if there are none
	stops map[string]bool // the stopping tasks that still receive traffic; no event is acknowledged while there is one
}

func (p *postponedChanges) isDue(now time.Time) bool {
	return !p.dueAt.IsZero() && !now.Before(p.dueAt)
}

func (p *postponedChanges) publishWithin(delay time.Duration) {
	if at := time.Now().Add(delay); p.dueAt.IsZero() || at.Before(p.dueAt) {
		p.dueAt = at
	}
}

func hasLargeSurplus(tasks *routing.TaskEditor) bool {
	return tasks.InstanceCount()-tasks.App().Instances >= largeSurplus
}

// isDrained reports whether a task has left the rotation, or leaves it with a table that is already scheduled.
func (w *Watcher) isDrained(t *routing.TaskState) bool {
	return t.IsStopping && !w.postponed.stops[t.ID]
}

// markTaskChanged schedules a new table after a task's status has changed.
func (w *Watcher) markTaskChanged(tasks *routing.TaskEditor, wasDrained bool) {
	if wasDrained && hasLargeSurplus(tasks) {
		w.postponed.publishWithin(w.intervals.prune)
		return
	}
	w.isChanged = true
}

// markStopChanged schedules a new table after the server has announced the stop of a task.
func (w *Watcher) markStopChanged(tasks *routing.TaskEditor, t *routing.TaskState) {
	// A task whose kill waits for this gateway can keep serving, so maxRebuildPause need not apply.
	isKillHeld := w.isAwaited() && t.Availability == core.Available
	pause := time.Duration(tasks.InstanceCount()) * rebuildPausePerTask
	if !isKillHeld || !hasLargeSurplus(tasks) || pause <= maxRebuildPause {
		w.isChanged = true
		return
	}

	if w.postponed.stops == nil {
		w.postponed.stops = make(map[string]bool)
	}
	w.postponed.stops[t.ID] = true
	w.postponed.publishWithin(min(pause, w.intervals.prune))
}
