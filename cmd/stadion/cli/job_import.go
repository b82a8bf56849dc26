package cli

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"stadion/core"
	"stadion/core/calendar"
	"stadion/core/format"
	"stadion/marathonapi/checks/jobfile"
	"stadion/marathonapi/types"
)

type importOptions struct {
	from          string
	dryRun, force bool
}

func (o *importOptions) addFlags(f *pflag.FlagSet) {
	f.StringVar(&o.from, "from", "", "`URL` of Metronome or Chronos, with user:password@ if needed")
	f.BoolVar(&o.dryRun, "dry-run", false, "Check the jobs without importing them")
	f.BoolVar(&o.force, "force", false, "Import a job again if it is paused and has never run in Stadion")
}

// importJobs copies the jobs of a running Metronome or Chronos. The copies are paused, so that no job runs on both
// schedulers. If the server rejects a job, the import continues with the other jobs, although jobs that depend on the
// rejected job are rejected too.
func (c *invocation) importJobs(o *importOptions, _ []string) error {
	old, err := c.connectOldScheduler("stadion job import", "--from", o.from)
	if err != nil {
		return err
	}

	var imported, skipped, rejected int
	previewed := map[core.JobKey]bool{}
	var enabled []core.JobKey
	for _, key := range old.keys {
		d := old.jobs[key]
		job, err := c.importJob(o, old, d, previewed)
		switch {
		case err != nil && toError(err).Code >= exitNoServer:
			return err
		case err != nil:
			rejected++
			c.log.PrintLine("%s: %v", key.ID(), toError(err).Err)
			continue
		case job == nil:
			skipped++
			c.log.PrintLine("%s already exists and was skipped.", key.ID())
		default:
			imported++
			c.log.PrintLine("%s: %s", key.ID(), job.describeNextRun(old.now()))
			c.warnAboutDifferences(d)
		}

		if isJobEnabled(d) {
			enabled = append(enabled, key)
		}
	}

	// The names are final only now, because a later job can have the ID of an earlier one.
	for _, key := range enabled {
		c.out.PrintLine("%s", format.ShellQuote(c.jobName(key))) // quoted so that xargs can handle names with spaces
	}

	outcome := "imported"
	if o.dryRun {
		outcome = "would be imported"
	}
	c.log.PrintLine("%s: %s %s in a paused state, %d skipped.", c.clusterName(), format.Count(imported, "job"), outcome, skipped)

	if rejected > 0 {
		return exitErrorf(exitFailed, "%s could not be imported.", format.Count(rejected, "job")).
			withHint("Fix the jobs in the old scheduler and try again: %s", c.commandf("job import --from URL"))
	}
	if imported > 0 && !o.dryRun {
		c.suggest("The old scheduler still runs the jobs. Hand them over: %s", c.commandf("job handover --from URL"))
	}
	return nil
}

// importJob stores a paused copy of one job and returns the copy. It returns nil if the job exists and must not be replaced.
// A dry run stores nothing, and records in previewed whether the server would accept the job.
func (c *invocation) importJob(o *importOptions, old *oldScheduler, d definition, previewed map[core.JobKey]bool) (*jobCopy, error) {
	key := jobfile.Key(d)
	existing, err := c.fetchJobIfExists(key)
	if err != nil {
		return nil, err
	}
	if existing != nil {
		isReplaceable := o.force && !isJobInUse(existing) && !existing.Progress.Stage.IsHeld()
		if !isReplaceable {
			return nil, nil
		}
	}

	job, err := old.copyJob(d, old.now())
	if err != nil {
		return nil, err
	}

	if !o.dryRun {
		return job, c.storeCopy(job, existing)
	}
	err = c.putJob(withoutParents(job.pausedDefinition(existing), previewed), existing != nil, true)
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
func (o *oldScheduler) copyJob(d definition, at core.Timestamp) (job *jobCopy, err error) {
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
func (c *invocation) storeCopy(j *jobCopy, existing *types.JobDetail) error {
	key := jobfile.Key(j.definition)
	if err := c.putJob(j.pausedDefinition(existing), existing != nil, false); err != nil {
		return err
	}
	if key.Dialect() == core.Metronome { // Metronome's format can disable only schedules.
		if err := c.api.Do(c.ctx, http.MethodPost, jobPath(key)+"/pause", nil, nil); err != nil {
			return err
		}
	}

	if err := c.api.Do(c.ctx, http.MethodPut, jobPath(key)+"/history", j.history, nil); err != nil {
		return err
	}
	return c.putProgress(key, j.progress)
}

func (c *invocation) putProgress(key core.JobKey, p types.JobProgress) error {
	return c.api.Do(c.ctx, http.MethodPut, jobPath(key)+"/progress", p, nil)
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
func (c *invocation) warnAboutDifferences(d definition) {
	if s := scheduleOf(d, c.now()); s != nil {
		for _, difference := range calendar.Differences(s.Calendar, c.now().Time()) {
			c.log.PrintLine("warning: %s: the schedule %q may run at different times. %s",
				jobfile.Key(d).ID(), s.Cron+s.Interval, difference)
		}
	}
	if d.Has("run.volumes.0") && !d.Has("run.docker") && !d.Has("run.ucr") {
		c.log.PrintLine("warning: %s: Stadion mounts the volumes of a job without an image, whereas Metronome ignores them.",
			jobfile.Key(d).ID())
	}
}
