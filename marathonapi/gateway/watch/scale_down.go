package watch

import (
	"time"

	"stadion/core"
	"stadion/marathonapi/routing"
)

const (
	// largeSurplus is the number of an app's surplus instances from which changes are postponed.
	largeSurplus = 100
	// largeAppInstances is the size from which a read of an app costs enough to be worth avoiding.
	largeAppInstances = 1000
)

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
	definition, isKnown := tasks.App().DefinitionAt(t.Version)
	hasPorts := isKnown && len(definition.Ports) > 0

	// A task whose kill waits for this gateway can keep serving, so maxRebuildPause need not apply.
	isKillHeld := w.holdsScaleDowns() && t.Availability == core.Available && hasPorts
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

// holdsScaleDowns reports whether the kills of a scale-down wait for this gateway. Unlike those of a release, they never wait
// for a late one.
func (w *Watcher) holdsScaleDowns() bool { return w.reports.gateways > 0 && !w.reports.isLate }

// postponeReadOfScaledApp reports whether a plan only scales one large app. If so, the read of that app waits until the next tick,
// because an api_post_event usually follows and makes it unnecessary.
func (w *Watcher) postponeReadOfScaledApp(plan core.Plan) bool {
	if len(plan.Steps) != 1 || len(plan.Steps[0].Actions) != 1 || w.reads.scaledApp != "" {
		return false
	}

	action := plan.Steps[0].Actions[0]
	isScaling := action.Action == core.Action{Kind: core.ActionScale}.WireName()
	if !isScaling {
		return false
	}
	if tasks := w.builder.EditTasks(action.App); tasks == nil || tasks.InstanceCount() < largeAppInstances {
		return false
	}

	w.reads.scaledApp = action.App
	w.reads.plannedVersion = max(w.reads.plannedVersion, plan.Version)
	return true
}

// applyScaleDown takes the new size of the app whose read is postponed from its event. It returns false if the app must be read.
func (w *Watcher) applyScaleDown(e *appPosted) bool {
	if e.App.ID != w.reads.scaledApp {
		return false
	}
	w.reads.scaledApp = ""

	// A running read could bring back the old size.
	state := w.builder.App(e.App.ID)
	if state == nil || w.reads.isRunning || w.handBack.held[e.App.ID] {
		return false
	}

	isSettled := state.HasVerdicts && !state.HasDeployment && !state.HasPendingRoutes && len(state.OldDefinitions) == 0
	isSameConfig := e.App.Version > state.Version && e.App.VersionInfo.LastConfigChangeAt == state.ConfigChangedAt
	if !isSettled || !isSameConfig || e.App.Instances >= state.Instances {
		return false
	}

	scaled := *state
	scaled.Instances, scaled.HasDeployment = e.App.Instances, true
	scaled.Version, scaled.ScaledAt = e.App.Version, e.App.Version
	w.builder.SetApp(&scaled)
	w.postponed.publishWithin(maxRebuildPause)
	return true
}
