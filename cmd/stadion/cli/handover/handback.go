package handover

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"stadion/core"
	"stadion/marathonapi/checks/jobfile"
)

// returnJobs implements Migration.ReturnJobs.
func (h *jobHandover) returnJobs() error {
	families, err := h.findFamilies()
	if err != nil {
		return err
	}

	return h.repeat(h.countActiveRuns, func() {
		for _, family := range families {
			if h.jobs[family[0].key] == nil || family[0].hasFailed {
				continue
			}
			err := h.returnFamily(family)
			for _, j := range family {
				h.failOn(j, err)
			}
		}
	})
}

// countActiveRuns sets h.activeRuns.
func (h *jobHandover) countActiveRuns() error {
	list, err := h.Cluster.ListJobs()
	if err != nil {
		return err
	}

	h.activeRuns = map[core.JobKey]int{}
	for _, job := range list.Jobs {
		h.activeRuns[job.Key()] = job.Active
	}
	return nil
}

// findFamilies fills h.jobs, and returns the sets of jobs that are connected by dependencies, each with parents first.
func (h *jobHandover) findFamilies() (families [][]*movingJob, err error) {
	list, err := h.Cluster.ListJobs()
	if err != nil {
		return nil, err
	}

	var defs []definition
	for _, summary := range list.Jobs {
		j := &movingJob{key: summary.Key()}
		_, isKnown := h.Old.jobs[j.key]
		for _, name := range summary.Parents {
			if _, isParentKnown := h.Old.jobs[summary.Dialect.Key(name)]; isParentKnown != isKnown {
				return nil, failuref("The old scheduler has only one of %s and its parent %s. "+
					"Create the other job there in a disabled state. Nothing was changed.", j.key.ID(), name)
			}
		}
		if !isKnown {
			if summary.Dialect == h.Old.keys[0].Dialect() {
				h.Log.PrintLine("%s stays in Stadion, because the old scheduler does not have it.", j.key.ID())
			}
			continue
		}

		d, err := h.Cluster.ReadDefinition(j.key)
		if err != nil {
			return nil, err
		}
		if err := h.reload(j); err != nil {
			return nil, err
		}

		h.jobs[j.key] = j
		defs = append(defs, d)
	}

	for _, d := range jobfile.SortParentsFirst(defs) {
		parents := jobfile.Parents(d)
		var merged []*movingJob
		var others [][]*movingJob
		for _, family := range families {
			if slices.ContainsFunc(family, func(j *movingJob) bool { return slices.Contains(parents, j.key) }) {
				merged = append(merged, family...)
			} else {
				others = append(others, family)
			}
		}
		families = append(others, append(merged, h.jobs[jobfile.Key(d)]))
	}
	return families, nil
}

// returnFamily performs the next step of a family's return. Stadion finishes the chains that it has started, and the old
// scheduler enables children before their parents, so that no success of a parent is missed.
func (h *jobHandover) returnFamily(family []*movingJob) error {
	isDrained, err := h.drainFamily(family)
	if err != nil || !isDrained {
		return err
	}

	// drainFamily has not read the jobs that seemed unchanged, and a user may have started a run since.
	for _, j := range family {
		if err := h.reload(j); err != nil {
			return err
		}
		if j.stored.Active > 0 && !j.stored.Progress.Stage.IsCopy() {
			return nil
		}
	}

	owned := slices.DeleteFunc(slices.Clone(family), func(j *movingJob) bool { return j.stored.Progress.Stage.IsCopy() })
	if err := h.restoreDependencies(family); err != nil {
		return err
	}
	for _, j := range owned {
		if err := h.exportJob(j); err != nil {
			return err
		}
	}

	for _, j := range slices.Backward(family) {
		p := j.stored.Progress
		haveAllParentsSucceeded := len(p.SucceededParents) >= max(1, len(j.stored.Parents))
		if len(owned) > 0 && p.Stage != core.StageDisabled && haveAllParentsSucceeded {
			h.report(j.key, "the handover skipped the runs after the successes of its parents since it last ran.")
		}

		if p.Stage == core.StageHeldOld {
			if err := h.enableOldJob(j); err != nil {
				return err
			}
		}
	}

	for _, j := range family {
		delete(h.jobs, j.key)
	}
	return nil
}

// drainFamily pauses each job whose parents are paused and idle, and reports whether all jobs are paused and idle.
func (h *jobHandover) drainFamily(family []*movingJob) (bool, error) {
	busy := map[string]bool{}
	for _, j := range family {
		if slices.ContainsFunc(j.stored.Parents, func(name string) bool { return busy[name] }) {
			busy[j.key.Name()] = true
			continue
		}

		if h.activeRuns[j.key] != j.stored.Active || j.shouldPause() {
			if err := h.reload(j); err != nil {
				return false, err
			}
		}
		if j.stored.Progress.Stage.IsCopy() {
			continue
		}

		if j.shouldPause() {
			if err := h.pauseJob(j); err != nil {
				return false, err
			}
		}

		// Metronome would repeat the last run if its clock had not passed that time yet.
		isTooEarly := j.key.Dialect() == core.Metronome && h.Old.now() <= j.stored.Progress.HandledUntil.Add(timerTolerance)
		if j.suspendedAt == 0 || j.stored.Active > 0 || isTooEarly {
			busy[j.key.Name()] = true
		}
	}
	return len(busy) == 0, nil
}

// shouldPause reports whether it is time to pause a job in Stadion. Pausing a Chronos job stops its waiting runs, so they get time
// to finish.
func (j *movingJob) shouldPause() bool {
	if j.suspendedAt != 0 || j.stored.Progress.Stage.IsCopy() {
		return false
	}
	return j.stored.Active == 0 || j.waited() > handoverPatience
}

// pauseJob pauses a job in Stadion. It first disables the job in the old scheduler, which also proves that the old
// scheduler accepts changes.
func (h *jobHandover) pauseJob(j *movingJob) error {
	if err := h.Old.write(h.Old.jobs[j.key], false); err != nil {
		return err
	}
	if !j.stored.Paused {
		if err := h.setStage(j, core.StageHeldNew); err != nil {
			return err
		}
	}

	j.suspendedAt = h.Cluster.Now()
	err := h.Cluster.Do(http.MethodPost, j.key, "/pause", nil, nil)
	return errors.Join(err, h.reload(j))
}

// restoreDependencies makes Chronos know which parents of each job have succeeded. Chronos counts a success for all children
// of a job at once, so the successes are replayed in order, and each child is reset before the first one that counts for it.
func (h *jobHandover) restoreDependencies(family []*movingJob) error {
	children := slices.DeleteFunc(slices.Clone(family), func(j *movingJob) bool {
		return len(j.stored.Parents) < 2 || j.stored.Progress.Stage != core.StageHeldNew
	})

	// A replayed success would start a child that is enabled in the old scheduler.
	isEnabledInOld := func(j *movingJob) bool { return j.suspendedAt == 0 && isJobEnabled(h.Old.jobs[j.key]) }
	if family[0].key.Dialect() != core.Chronos || slices.ContainsFunc(family, isEnabledInOld) {
		for _, j := range children {
			h.report(j.key, "the old scheduler cannot be given the progress of its parents. These have succeeded since its last run: %s.",
				cmp.Or(strings.Join(idsOfJobs(j.stored.Progress.SucceededParents), ", "), "none"))
		}
		return nil
	}

	isReset := map[*movingJob]bool{}
	byLastResult := slices.SortedFunc(slices.Values(family), func(a, b *movingJob) int {
		return cmp.Compare(lastResultAt(a.stored.JobCounters), lastResultAt(b.stored.JobCounters))
	})
	for _, parent := range byLastResult {
		waiting := slices.DeleteFunc(slices.Clone(children), func(j *movingJob) bool {
			return !slices.Contains(j.stored.Progress.SucceededParents, parent.key)
		})
		if len(waiting) == 0 {
			continue
		}

		if err := h.resetOldChildren(waiting, isReset); err != nil {
			return err
		}
		if err := h.replaySuccess(parent.key); err != nil {
			return err
		}
	}
	return h.resetOldChildren(children, isReset)
}

// replaySuccess makes Chronos count a success of a job for its children. It then restores the job's counters, even if the
// first request has failed.
func (h *jobHandover) replaySuccess(key core.JobKey) error {
	_, err := h.Old.send(http.MethodPut, h.Old.chronosPrefix+"/job/success/"+url.PathEscape(key.Name()), nil)
	return errors.Join(err, h.Old.write(h.Old.jobs[key], false))
}

// resetOldChildren makes Chronos forget the successes of each job's parents, by removing the dependencies and adding them
// again. It skips the jobs in isReset and adds the others to it.
func (h *jobHandover) resetOldChildren(children []*movingJob, isReset map[*movingJob]bool) error {
	for _, j := range children {
		if isReset[j] {
			continue
		}
		isReset[j] = true

		d, err := h.Cluster.ReadDefinition(j.key)
		if err != nil {
			return err
		}

		independent := d
		independent.Set("parents", nil)
		independent.Set("schedule", "R0//P1D")
		err = errors.Join(h.Old.write(independent, false), h.Old.write(d, false))
		if err != nil {
			return err
		}
	}
	return nil
}

// exportJob makes the old scheduler hold a job's current state. The job stays disabled there.
func (h *jobHandover) exportJob(j *movingJob) error {
	p := j.stored.Progress
	if j.key.Dialect() == core.Chronos {
		d, err := h.Cluster.ReadDefinition(j.key)
		if err != nil {
			return err
		}
		if p.Remaining != "" {
			d.Set("schedule", p.Remaining)
		}
		err = h.Old.write(d, false)
		if err != nil {
			return err
		}
	}

	if p.Stage != core.StageHeldNew {
		return h.setStage(j, core.StageDisabled)
	}
	for _, run := range j.stored.Runs {
		isRecent := run.EndedAt >= j.suspendedAt.Add(-timerTolerance) || run.ID == j.stored.Runs[0].ID
		if run.State == core.StateStopped && isRecent && run.ScheduledAt <= p.HandledUntil {
			h.report(j.key, "the run %s for %s was stopped before it succeeded.", run.ID, cmp.Or(run.ScheduledAt, run.CreatedAt))
		}
	}
	return h.setStage(j, core.StageHeldOld)
}

// enableOldJob enables a job in the old scheduler, and names the scheduled times that it will not catch up on.
func (h *jobHandover) enableOldJob(j *movingJob) error {
	d, err := h.Old.readJob(j.key)
	if err != nil {
		return err
	}

	if !isJobEnabled(d) {
		err = h.Old.write(d, true)
		if err != nil {
			return err
		}
		h.reportMissedTimes(j, d)
	}

	h.result.Moved++
	return h.setStage(j, core.StageCopied)
}

func (h *jobHandover) reportMissedTimes(j *movingJob, d definition) {
	now := h.Old.now()
	s := scheduleOf(d, now)
	if s == nil {
		return
	}

	after := j.stored.Progress.HandledUntil
	first := s.NextDue(&core.JobState{HandledUntil: after})
	last := s.Last(after, now)
	if last != 0 && rulesOf(d).StaysDue {
		last = s.Last(after, last-1)
	}
	if first == 0 || last == 0 {
		return
	}

	if rulesOf(d).HasEpsilon {
		h.report(j.key, "the old scheduler catches up on %s only within the job's epsilon.", DescribeRuns(first, last))
	} else {
		h.report(j.key, "the handover skipped %s.", DescribeRuns(first, last))
	}
}
