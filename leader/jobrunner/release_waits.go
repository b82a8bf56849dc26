package jobrunner

// This file keeps the cost of pending jobs independent of the size of their release. The jobs of one release share a wait, which
// checks only the app that has changed and the first one that is not stable. The jobs are judged again when the wait ends.

import (
	"slices"

	"stadion/core"
	"stadion/core/ordered"
	"stadion/leader/observed"
)

// releaseWait holds the pending jobs that wait for the same configurations.
type releaseWait struct {
	awaits    []core.ConfigRef
	passed    int            // the number of configurations at the start of awaits that need at most the end of their trial
	recheckAt core.Timestamp // see observed.JobVerdict
	jobs      ordered.Set[core.JobKey]
}

// awaitedConfig is one element of releaseWait.awaits.
type awaitedConfig struct {
	wait  *releaseWait
	index int
}

// releaseWaits indexes the waits. Each wait has at least one job, and each job has at most one wait.
type releaseWaits struct {
	byJob      map[core.JobKey]*releaseWait
	bySpec     map[core.PathID][]awaitedConfig
	dirtySpecs ordered.Queue[core.PathID] // the awaited specs that Settle has to check

	// finished holds the configurations of the last release that was judged to have a result, and rejection is that result. They
	// are valid only while no spec changes.
	finished  []core.ConfigRef
	rejection string
}

func newReleaseWaits() releaseWaits {
	return releaseWaits{byJob: map[core.JobKey]*releaseWait{}, bySpec: map[core.PathID][]awaitedConfig{}}
}

// MarkSpecDirty makes the next Settle check the pending definitions that wait for an app or pod.
func (jr *Runner) MarkSpecDirty(id core.PathID) {
	if len(jr.waits.bySpec[id]) > 0 {
		jr.waits.dirtySpecs.Add(id)
	}
}

// settleWaits ends the waits whose releases may have a result.
func (jr *Runner) settleWaits() {
	jr.waits.finished, jr.waits.rejection = nil, ""
	for jr.waits.dirtySpecs.Len() > 0 {
		for _, config := range slices.Clone(jr.waits.bySpec[jr.waits.dirtySpecs.Pop()]) {
			if w := config.wait; jr.judgeConfig(w, config.index).Rejection != "" || !jr.isBlocked(w) {
				jr.endWait(w)
			}
		}
	}
}

func (jr *Runner) judgeConfig(w *releaseWait, index int) observed.JobVerdict {
	return observed.JudgePendingJob(&jr.state.View, w.awaits[index:index+1], jr.now())
}

// isBlocked reports whether a wait has a configuration that time alone does not make stable. It advances w.passed to that one.
func (jr *Runner) isBlocked(w *releaseWait) bool {
	for ; w.passed < len(w.awaits); w.passed++ {
		verdict := jr.judgeConfig(w, w.passed)
		if verdict.Rejection != "" {
			return false
		}
		if len(verdict.WaitsFor) > 0 && verdict.RecheckAt == 0 {
			return true
		}
	}
	return false
}

// awaitRelease adds a pending job to the wait for its release, and returns that wait. If the release has a result, it returns nil
// and the reason to discard the job, which is empty after a success.
func (jr *Runner) awaitRelease(key core.JobKey, awaits []core.ConfigRef) (w *releaseWait, rejection string) {
	w = jr.findWait(awaits)
	if w != nil && w.recheckAt != 0 && w.recheckAt <= jr.now() {
		jr.endWait(w)
		w = nil
	}
	if w != jr.waits.byJob[key] {
		jr.leaveWait(key)
	}

	if w == nil && slices.Equal(awaits, jr.waits.finished) {
		return nil, jr.waits.rejection
	}
	if w == nil {
		verdict := observed.JudgePendingJob(&jr.state.View, awaits, jr.now())
		if len(verdict.WaitsFor) == 0 {
			jr.waits.finished, jr.waits.rejection = awaits, verdict.Rejection
			return nil, verdict.Rejection
		}
		w = jr.startWait(awaits, verdict.RecheckAt)
	}

	w.jobs.Insert(key)
	jr.waits.byJob[key] = w
	return w, ""
}

// findWait returns the wait for a list of configurations, or nil.
func (jr *Runner) findWait(awaits []core.ConfigRef) *releaseWait {
	if len(awaits) == 0 {
		return nil
	}

	for _, config := range jr.waits.bySpec[awaits[0].Spec] {
		if slices.Equal(config.wait.awaits, awaits) {
			return config.wait
		}
	}
	return nil
}

func (jr *Runner) startWait(awaits []core.ConfigRef, recheckAt core.Timestamp) *releaseWait {
	w := &releaseWait{awaits: awaits, recheckAt: recheckAt}
	for n, config := range awaits {
		jr.waits.bySpec[config.Spec] = append(jr.waits.bySpec[config.Spec], awaitedConfig{wait: w, index: n})
	}
	return w
}

// leaveWait removes a job from its wait, if it has one.
func (jr *Runner) leaveWait(key core.JobKey) {
	w := jr.waits.byJob[key]
	if w == nil {
		return
	}

	delete(jr.waits.byJob, key)
	w.jobs.Delete(key)
	if w.jobs.Len() == 0 {
		jr.endWait(w)
	}
}

// endWait removes a wait and queues its jobs.
func (jr *Runner) endWait(w *releaseWait) {
	for _, key := range w.jobs.Keys() {
		delete(jr.waits.byJob, key)
		jr.dirtyJobs.Add(key)
	}

	for _, config := range w.awaits {
		others := slices.DeleteFunc(jr.waits.bySpec[config.Spec], func(c awaitedConfig) bool { return c.wait == w })
		if len(others) == 0 {
			delete(jr.waits.bySpec, config.Spec)
		} else {
			jr.waits.bySpec[config.Spec] = others
		}
	}
}
