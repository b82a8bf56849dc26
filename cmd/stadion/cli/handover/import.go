package handover

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/calendar"
	"stadion/marathonapi/checks/jobfile"
	"stadion/marathonapi/types"
)

// ImportOptions changes the behavior of Import.
type ImportOptions struct {
	DryRun bool // only check that Stadion would accept the jobs
	Force  bool // replace the copies that are paused and have never run in Stadion
}

// ImportResult counts the jobs of an import.
type ImportResult struct {
	Imported, Skipped, Rejected int
	Enabled                     []core.JobKey // the imported and skipped jobs that are enabled in the old scheduler
}

// Import copies the jobs of the old scheduler. The copies are paused, so that no job runs on both schedulers. If the server
// rejects a job, the import continues with the other jobs, although jobs that depend on the rejected job are rejected too.
// It returns an error only if Explain calls it fatal.
func (m Migration) Import(o ImportOptions) (result ImportResult, _ error) {
	previewed := map[core.JobKey]bool{}
	for _, key := range m.Old.keys {
		d := m.Old.jobs[key]
		job, err := m.importJob(o, d, previewed)
		switch {
		case err != nil:
			message, isFatal := m.Explain(err)
			if isFatal {
				return result, err
			}
			result.Rejected++
			m.Log.PrintLine("%s: %s", key.ID(), message)
			continue
		case job == nil:
			result.Skipped++
			m.Log.PrintLine("%s already exists and was skipped.", key.ID())
		default:
			result.Imported++
			m.Log.PrintLine("%s: %s", key.ID(), job.describeNextRun(m.Old.now()))
			m.warnAboutDifferences(d)
		}

		if isJobEnabled(d) {
			result.Enabled = append(result.Enabled, key)
		}
	}
	return result, nil
}

// importJob stores a paused copy of one job and returns the copy. It returns nil if the job exists and must not be replaced.
// A dry run stores nothing, and records in previewed whether the server would accept the job.
func (m Migration) importJob(o ImportOptions, d definition, previewed map[core.JobKey]bool) (*jobCopy, error) {
	key := jobfile.Key(d)
	existing, err := m.Cluster.FindJob(key)
	if err != nil {
		return nil, err
	}
	if existing != nil {
		isReplaceable := o.Force && !isJobInUse(existing) && !existing.Progress.Stage.IsHeld()
		if !isReplaceable {
			return nil, nil
		}
	}

	job, err := m.Old.copyJob(d, m.Old.now())
	if err != nil {
		return nil, err
	}

	if !o.DryRun {
		return job, m.storeCopy(job, existing)
	}
	err = m.Cluster.PreviewJob(job.pausedDefinition(existing), existing != nil, previewed)
	previewed[key] = err == nil
	return job, err
}

// isJobInUse reports whether a job starts automatically on this server or has already run on it. An import must not
// overwrite such a job, because that would pause it.
func isJobInUse(j *types.JobDetail) bool {
	if j.Progress.Stage != "" {
		return !j.Progress.Stage.IsCopy()
	}

	startsAutomatically := !j.Paused && (j.Schedule != "" || len(j.Parents) > 0)
	hasRunHere := len(j.Runs) > 0 && j.Runs[0].Reason != core.ByImport
	return startsAutomatically || hasRunHere
}

// jobCopy is the state of a job in the old scheduler at one instant.
type jobCopy struct {
	definition definition
	history    types.JobHistory
	progress   types.JobProgress
	// isTriggered is set if all parents have succeeded since the job's last result. That run belongs to the old scheduler.
	isTriggered bool
}

// copyJob collects the state of a job, whose scheduled times up to the given time belong to the old scheduler.
func (o *OldScheduler) copyJob(d definition, at core.Timestamp) (job *jobCopy, err error) {
	job = &jobCopy{definition: d, progress: types.JobProgress{Stage: core.StageDisabled, HandledUntil: at}}
	if isJobEnabled(d) {
		job.progress.Stage = core.StageCopied
		if overdueSince(d, at) != 0 { // Chronos 3 still uses one repetition for the past times.
			job.progress.HandledUntil = scheduleOf(d, at).Last(0, at) - 1
		}
	}

	job.history, err = o.readHistory(d)
	if err != nil {
		return nil, err
	}

	succeeded, err := o.readSucceededParents(d, lastResultAt(job.history.JobCounters))
	if err != nil {
		return nil, err
	}
	job.isTriggered = len(succeeded) > 0 && len(succeeded) == len(jobfile.Parents(d))
	if !job.isTriggered {
		job.progress.SucceededParents = succeeded
	}
	return job, nil
}

// pausedDefinition returns the definition that Stadion stores. The argument is the job that it replaces, or nil.
func (j *jobCopy) pausedDefinition(existing *types.JobDetail) definition {
	d := j.definition
	setJobEnabled(&d, false)
	if !d.Has("schedules.0") && existing != nil && existing.Schedule == "" {
		d.Set("schedules", nil) // an empty list would resume the job
	}
	return d
}

// storeCopy stores a job in a paused state. The argument existing is the job that it replaces, or nil.
func (m Migration) storeCopy(j *jobCopy, existing *types.JobDetail) error {
	key := jobfile.Key(j.definition)
	if err := m.Cluster.SaveJob(j.pausedDefinition(existing), existing != nil); err != nil {
		return err
	}
	if key.Dialect() == core.Metronome { // Metronome's format can disable only schedules.
		if err := m.Cluster.Do(http.MethodPost, key, "/pause", nil, nil); err != nil {
			return err
		}
	}

	if err := m.Cluster.Do(http.MethodPut, key, "/history", j.history, nil); err != nil {
		return err
	}
	return m.putProgress(key, j.progress)
}

func (m Migration) putProgress(key core.JobKey, p types.JobProgress) error {
	return m.Cluster.Do(http.MethodPut, key, "/progress", p, nil)
}

// describeNextRun describes when Stadion would run the job if it took the job over now.
func (j *jobCopy) describeNextRun(now core.Timestamp) string {
	d := j.definition
	s := scheduleOf(d, now)
	switch {
	case !isJobEnabled(d):
		return "no next run, because it is disabled."
	case len(jobfile.Parents(d)) > 0:
		missing := slices.DeleteFunc(jobfile.Parents(d), func(k core.JobKey) bool {
			return slices.Contains(j.progress.SucceededParents, k)
		})
		text := "next run after " + strings.Join(idsOfJobs(missing), " and ") + "."
		if j.isTriggered {
			text += " The old scheduler has no result for the run after the latest success. Stadion will not start that run."
		}
		return text
	case s == nil:
		return "no next run, because it has no schedule."
	}

	st := core.JobState{HandledUntil: j.progress.HandledUntil}
	overdue := s.AssumeRuns(&st, now)
	text := "no next run, because its schedule has expired."
	if next := s.NextDue(&st); next != 0 {
		text = fmt.Sprintf("next run at %s.", next)
	}
	if overdue != 0 {
		text += fmt.Sprintf(" The run for %s is still due in the old scheduler.", overdue)
	}
	return text
}

// warnAboutDifferences prints the ways in which Stadion deliberately runs a job differently from the old scheduler.
func (m Migration) warnAboutDifferences(d definition) {
	if s := scheduleOf(d, m.Cluster.Now()); s != nil {
		for _, difference := range calendar.Differences(s.Calendar, m.Cluster.Now().Time()) {
			m.Log.PrintLine("warning: %s: the schedule %q may run at different times. %s",
				jobfile.Key(d).ID(), s.Cron+s.Interval, difference)
		}
	}
	if d.Has("run.volumes.0") && !d.Has("run.docker") && !d.Has("run.ucr") {
		m.Log.PrintLine("warning: %s: Stadion mounts the volumes of a job without an image, whereas Metronome ignores them.",
			jobfile.Key(d).ID())
	}
}
