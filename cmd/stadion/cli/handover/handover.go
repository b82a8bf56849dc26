package handover

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"stadion/cmd/stadion/polling"
	"stadion/core"
	"stadion/core/calendar"
	"stadion/core/ctxtime"
	"stadion/core/format"
	"stadion/marathonapi/checks/jobfile"
	"stadion/marathonapi/types"
)

const (
	handoverLatency  = 400 * time.Millisecond // how long it may take to disable a job
	handoverPatience = 15 * time.Second       // how long to wait for a job to become idle before suspending it anyway
	handoverSettle   = time.Second            // how long a disabled job must stay idle before its state counts as final
	handoverBatch    = 10                     // jobs that are suspended per round, so that no job stays suspended for long
	maxHandoverSkew  = 10 * time.Second       // maximum difference between the clocks of the schedulers
	timerTolerance   = 2 * time.Second        // how early Metronome starts a run
	chronos2Horizon  = time.Minute            // how early Chronos 2 advances a schedule (its --schedule_horizon)
)

// jobHandover moves jobs between Stadion and the old scheduler. A job is never enabled in both. Each job's
// core.JobStage is stored before the job is suspended, so that a later command can finish or undo the handover.
type jobHandover struct {
	Migration
	ctx    context.Context
	jobs   map[core.JobKey]*movingJob // the jobs that have not arrived yet
	slots  int                        // jobs that may still be suspended in this round
	result Result

	// One of these fields holds the observation of the current round.
	oldActivity map[core.JobKey]string // see OldScheduler.readActivity
	activeRuns  map[core.JobKey]int    // the number of each job's active runs in Stadion
}

// movingJob is a job during a handover.
type movingJob struct {
	key         core.JobKey
	stored      *types.JobDetail // the job in Stadion, as last read
	hasFailed   bool
	firstTried  time.Time
	suspendedAt core.Timestamp // on the clock of the scheduler that the job leaves; 0 until then

	// These fields are for the move to Stadion.
	idleSince     time.Time
	lastRunningAt core.Timestamp
}

// waited returns the time since its first call for the job.
func (j *movingJob) waited() time.Duration {
	if j.firstTried.IsZero() {
		j.firstTried = time.Now()
	}
	return time.Since(j.firstTried)
}

// checkChronosVersion rejects Chronos versions before 2.5, which are untested. Chronos does not report its version, but
// every job has the field taskInfoData from 2.5 on.
func (o *OldScheduler) checkChronosVersion() error {
	isChronos2 := o.chronosPrefix == chronos2Prefix && !o.isMetronome
	if !isChronos2 || o.jobs[o.keys[0]].Get("taskInfoData").Exists() {
		return nil
	}

	return &UnsupportedError{
		Message: "This Chronos is older than 2.5, so the handover does not support it. Nothing was changed.",
		Advice:  "Upgrade Chronos, or import the jobs instead",
	}
}

// checkDependencies rejects a Metronome with dependent jobs. After a job has been changed, Metronome 0.6 starts that job once more
// for each dependent job that becomes due, so disabling or enabling the schedules would repeat work.
func (o *OldScheduler) checkDependencies() error {
	if o.chronosPrefix != "" { // Chronos, or another Stadion
		return nil
	}

	for _, key := range o.keys {
		if len(jobfile.Parents(o.jobs[key])) > 0 {
			return &UnsupportedError{
				Message: fmt.Sprintf("%s has dependencies, so a handover would make Metronome start the wrong jobs. "+
					"Nothing was changed.", key.ID()),
				Advice: "To go back later, pause the jobs in Stadion before you start Metronome. Import the jobs instead",
			}
		}
	}
	return nil
}

// repeat runs rounds until every job has arrived or failed. In each round, observe reads the state of all jobs, and advance performs
// the steps that this state allows. For a job that only waits, advance must send no request.
func (h *jobHandover) repeat(observe func() error, advance func()) error {
	sentRequests := func() int64 { return h.Cluster.SentRequests() + h.Old.api.SentRequests() }
	for reported := time.Now(); ; {
		sentBefore := sentRequests()
		if err := observe(); err != nil {
			return err
		}
		pause := time.Duration(sentRequests()-sentBefore) * polling.Interval

		h.slots = handoverBatch
		advance()

		// A round that has suspended jobs was not waiting, and those jobs must not stay suspended for long.
		if h.slots < handoverBatch {
			pause = polling.Interval
		}

		var waiting []string
		for key, j := range h.jobs {
			if !j.hasFailed {
				waiting = append(waiting, string(key))
			}
		}
		switch {
		case len(h.jobs) == 0:
			return nil
		case len(waiting) == 0:
			return failuref("%s could not be handed over, and may run in neither scheduler.",
				format.Count(len(h.jobs), "job"))
		case time.Since(reported) > handoverPatience:
			slices.Sort(waiting)
			h.Log.PrintLine("Waiting for the active runs of %s.", format.List(waiting, handoverBatch))
			reported = time.Now()
		}

		ctxtime.Sleep(h.ctx, pause)
		if err := h.ctx.Err(); err != nil {
			return err
		}
	}
}

// failOn abandons a job if err is not nil. The other jobs continue, so that they do not stay suspended.
func (h *jobHandover) failOn(j *movingJob, err error) {
	if err != nil && h.ctx.Err() == nil {
		j.hasFailed = true
		h.Log.PrintLine("%s: %s", j.key.ID(), h.explain(err))
	}
}

// report names runs about which the operator has to decide.
func (h *jobHandover) report(key core.JobKey, message string, args ...any) {
	h.result.Reports++
	h.Out.PrintLine("%s: %s", key.ID(), fmt.Sprintf(message, args...))
}

// DescribeRuns names the runs for a range of scheduled times, as in "the run for TIME".
func DescribeRuns(first, last core.Timestamp) string {
	if first == last {
		return fmt.Sprintf("the run for %s", first)
	}
	return fmt.Sprintf("the runs from %s to %s", first, last)
}

func (h *jobHandover) reload(j *movingJob) error {
	var stored types.JobDetail
	if err := h.Cluster.Do(http.MethodGet, j.key, "", nil, &stored); err != nil {
		return err
	}
	j.stored = &stored
	return nil
}

func (h *jobHandover) setStage(j *movingJob, stage core.JobStage) error {
	j.stored.Progress.Stage = stage
	return h.putProgress(j.key, types.JobProgress{Stage: stage})
}

// takeJobs implements Migration.TakeJobs.
func (h *jobHandover) takeJobs() error {
	_, err := h.Old.readActivity()
	if err != nil {
		return err
	}
	isRepeated, err := h.hasBegun()
	if err != nil {
		return err
	}

	for _, key := range h.Old.keys {
		rejection := h.prepareCopy(key, isRepeated)
		if rejection != nil {
			err = errors.Join(err, fmt.Errorf("%s: %s", key.ID(), h.explain(rejection)))
		}
	}
	if err != nil {
		return failuref("%w\nThe old scheduler was not changed.", err)
	}

	err = h.repeat(h.observeOldJobs, h.advanceOldJobs)
	if err != nil {
		return err
	}

	defs, err := h.Old.readJobs()
	if err != nil {
		return err
	}
	if n := slices.IndexFunc(defs, needsDisabling); n >= 0 {
		return failuref("%s was enabled in the old scheduler during the handover.", jobfile.Key(defs[n]))
	}
	return nil
}

// hasBegun reports whether an earlier handover has suspended or moved a job. That handover has copied all jobs first.
func (h *jobHandover) hasBegun() (bool, error) {
	for _, key := range h.Old.keys {
		if needsDisabling(h.Old.jobs[key]) {
			continue
		}

		existing, err := h.Cluster.FindJob(key)
		if err != nil {
			return false, err
		}
		if existing != nil && (isJobInUse(existing) || existing.Progress.Stage.IsHeld()) {
			return true, nil
		}
	}
	return false, nil
}

// prepareCopy stores a paused copy of a job if necessary, and adds the job to h.jobs if it has to move.
func (h *jobHandover) prepareCopy(key core.JobKey, isRepeated bool) error {
	d := h.Old.jobs[key]
	existing, err := h.Cluster.FindJob(key)
	switch {
	case err != nil:
		return err
	case existing == nil && isRepeated && !needsDisabling(d):
		h.Log.PrintLine("%s was skipped, because it may have been deleted since an earlier handover. "+
			`To move it, run "%s" and repeat the handover.`, key.ID(), h.ImportCommand)
		return nil
	}

	if existing != nil {
		switch {
		case needsDisabling(d) && isJobInUse(existing):
			return errors.New("the job is in use in both schedulers; disable it in the old scheduler or delete it in Stadion")
		case existing.Progress.Stage.IsHeld():
			h.jobs[key] = &movingJob{key: key, stored: existing}
			return nil
		case existing.Progress.Stage == "" && !needsDisabling(d):
			return nil
		}
	}

	job, err := h.Old.copyJob(d, h.Old.now())
	if err != nil {
		return err
	}
	if err := h.storeCopy(job, existing); err != nil {
		return err
	}
	if !isJobEnabled(d) {
		return nil
	}

	h.warnAboutDifferences(d)
	h.jobs[key] = &movingJob{key: key}
	return h.reload(h.jobs[key])
}

func (h *jobHandover) observeOldJobs() (err error) {
	// Read the activity first, so that the definition of an idle job includes the result of its last run.
	h.oldActivity, err = h.Old.readActivity()
	if err != nil {
		return err
	}

	_, err = h.Old.readJobs()
	return err
}

func (h *jobHandover) advanceOldJobs() {
	readAt := time.Now()
	for _, key := range h.Old.keys {
		if j := h.jobs[key]; j != nil && !j.hasFailed {
			h.failOn(j, h.takeJob(j, h.oldActivity[key], readAt))
		}
	}
}

// takeJob performs the next step of a job's move to Stadion. A dependent job moves after its parents, so that the old
// scheduler finishes the chains that it has started.
func (h *jobHandover) takeJob(j *movingJob, activity string, readAt time.Time) error {
	d, exists := h.Old.jobs[j.key]
	if !exists || activity == "" {
		return errors.New("the old scheduler does not report the job's state")
	}

	for _, key := range jobfile.Parents(d) {
		parent := h.jobs[key]
		if parent == nil {
			continue
		}
		if parent.hasFailed {
			return fmt.Errorf("its parent %s was not handed over", key.ID())
		}
		return nil
	}

	switch {
	case j.stored.Progress.Stage == core.StageHeldNew:
		return h.resumeJob(j)
	case j.suspendedAt == 0 || needsDisabling(d): // Chronos enables a job again when its run fails.
		return h.disableOldJob(j, d, activity)
	case activity != activityIdle && activity != activityQueued:
		j.idleSince = time.Time{}
		j.lastRunningAt = h.Old.now().Add(-time.Since(readAt) - handoverSettle)
	case activity == activityQueued && h.Old.now().Sub(j.suspendedAt) < 2*handoverPatience: // only an offer clears the queue
		j.idleSince = time.Time{}
	case j.idleSince.IsZero():
		j.idleSince = readAt
	case readAt.Sub(j.idleSince) >= handoverSettle:
		return h.adoptJob(j, d, activity)
	}
	return nil
}

// disableOldJob disables a job in the old scheduler. It prefers a moment at which this job is neither active nor due,
// because the request overwrites Chronos's record of a simultaneous launch or result.
func (h *jobHandover) disableOldJob(j *movingJob, d definition, activity string) error {
	if h.slots == 0 || h.shouldDelayDisabling(j, d, activity) {
		return nil
	}

	h.slots--
	if isJobEnabled(d) && !j.stored.Progress.Stage.IsHeld() {
		err := h.setStage(j, core.StageHeldOld)
		if err != nil {
			return err
		}
	}

	d, err := h.Old.readJob(j.key)
	if err != nil || h.shouldDelayDisabling(j, d, activity) {
		return err
	}
	if needsDisabling(d) {
		err = h.Old.write(d, false)
	}

	j.suspendedAt = h.Old.now()
	j.idleSince = time.Time{}
	return err
}

// shouldDelayDisabling reports whether an enabled job is active or about to start, and has not yet waited too long.
func (h *jobHandover) shouldDelayDisabling(j *movingJob, d definition, activity string) bool {
	if !isJobEnabled(d) {
		return false
	}
	if activity != activityIdle && j.waited() < handoverPatience {
		return true
	}
	if hasPlannedRun(d, h.Old.now()) && j.waited() < chronos2Horizon+2*handoverPatience {
		return true
	}
	return isAboutToStart(d, h.Old.now()) && j.waited() < 2*handoverPatience
}

// hasPlannedRun reports whether Chronos 2 has removed a time from a job's schedule, and may not have launched that run yet.
// Disabling the job would drop the run.
func hasPlannedRun(d definition, now core.Timestamp) bool {
	s := scheduleOf(d, now)
	if s == nil || !rulesOf(d).HasEpsilon {
		return false
	}

	last := lastConsumedTime(s)
	return last > now.Add(-handoverPatience) && last <= now.Add(chronos2Horizon+timerTolerance)
}

// lastConsumedTime returns the time that Chronos has last removed from a schedule, or 0 if it has not advanced the schedule.
func lastConsumedTime(s *core.Schedule) core.Timestamp {
	interval, isInterval := s.Calendar.(*calendar.Interval)
	if !isInterval || !strings.Contains(s.Interval, interval.Start.Format(calendar.StartLayout)) {
		return 0
	}
	return core.NewTimestamp(interval.Occurrence(-1))
}

// isAboutToStart reports whether the old scheduler may start a scheduled run while a request is in progress.
func isAboutToStart(d definition, now core.Timestamp) bool {
	if rulesOf(d).StaysDue {
		return overdueSince(d, now.Add(handoverLatency)) != 0
	}
	s := scheduleOf(d, now)
	return s != nil && s.Last(now.Add(-2*timerTolerance), now.Add(2*timerTolerance)) != 0
}

// adoptJob copies the final state of a disabled job, names the runs with an unknown fate, and resumes the job in Stadion.
func (h *jobHandover) adoptJob(j *movingJob, d definition, activity string) error {
	until := j.suspendedAt
	if j.key.Dialect() == core.Metronome {
		until = until.Add(timerTolerance)
	}
	job, err := h.Old.copyJob(d, until)
	if err != nil {
		return err
	}

	if !j.stored.Progress.Stage.IsHeld() { // the old scheduler has disabled the job, for example after its last repetition
		if err := h.storeCopy(job, j.stored); err != nil {
			return err
		}
		delete(h.jobs, j.key)
		return nil
	}

	s := scheduleOf(d, until)
	if due := overdueSince(d, until); due != 0 {
		h.report(j.key, "it is unknown whether the old scheduler started %s.", DescribeRuns(due, s.Last(0, until)))
		job.definition.Set("schedule", s.Remaining(&core.JobState{HandledUntil: until, ScheduledRuns: 1}))
	}

	first, last := job.findRunsWithoutResult(s, j.stored.Progress.HandledUntil.Add(-time.Minute), until)
	switch {
	case last != 0:
		h.report(j.key, "the old scheduler has no result for %s.", DescribeRuns(first, last))
	case job.isTriggered:
		h.report(j.key, "the old scheduler has no result for the run after the latest success of its parents.")
	case activity != activityIdle || j.lastRunningAt > lastResultAt(job.history.JobCounters):
		h.report(j.key, "the old scheduler has no result for the run that was active at %s.", j.suspendedAt)
	}

	job.progress.Stage = core.StageHeldNew
	err = h.storeCopy(job, j.stored)
	if err != nil {
		return err
	}
	j.stored.Progress = job.progress
	return h.resumeJob(j)
}

// findRunsWithoutResult returns the range of scheduled times that the old scheduler has consumed without a result, or
// zeros. Such a run may have been dropped, killed or waiting for a retry. Where the schedule does not show the consumed
// times, they are those in (since, until].
func (j *jobCopy) findRunsWithoutResult(s *core.Schedule, since, until core.Timestamp) (first, last core.Timestamp) {
	if s == nil {
		return 0, 0
	}

	rules := rulesOf(j.definition)
	known := lastResultAt(j.history.JobCounters)
	interval, isInterval := s.Calendar.(*calendar.Interval)
	if !isInterval {
		known = 0
		for _, run := range j.history.Runs {
			known = max(known, run.CreatedAt.Add(timerTolerance))
		}
	}

	last = s.Last(max(known, since), until)
	if last != 0 && !rules.StaysDue {
		return s.Next(max(known, since)), last
	}

	if rules.HasEpsilon {
		until = until.Add(chronos2Horizon)
	}
	last = lastConsumedTime(s)
	if last <= known || last > until {
		return 0, 0
	}

	first = last
	for k := -2; rules.HasEpsilon; k-- {
		earlier := core.NewTimestamp(interval.Occurrence(k))
		if earlier <= max(known, since) || earlier >= first {
			break
		}
		first = earlier
	}
	return first, last
}

// resumeJob resumes a suspended job in Stadion, which catches up with one run. It names the other runs that were due.
func (h *jobHandover) resumeJob(j *movingJob) error {
	before := j.stored.Progress
	if err := h.Cluster.Do(http.MethodPost, j.key, "/resume", nil, nil); err != nil {
		return err
	}
	if err := h.reload(j); err != nil {
		return err
	}

	s := scheduleOf(h.Old.jobs[j.key], before.HandledUntil)
	if skip := j.stored.LastSkip; s != nil && skip != nil && skip.Last > before.HandledUntil {
		h.report(j.key, "the handover skipped %s.", DescribeRuns(s.Next(before.HandledUntil), skip.Last))
	}

	triggers, err := h.countTriggers(j.key, before.SucceededParents)
	if err != nil {
		return err
	}
	if triggers > 1 {
		h.report(j.key, "the handover skipped up to %s, because its parents ran in the meantime.", format.Count(triggers-1, "run"))
	}

	h.result.Moved++
	delete(h.jobs, j.key)
	return nil
}

// countTriggers returns how often all parents of a job have run since they moved to Stadion. Each parent in succeeded has one
// more success from the old scheduler. The result is 0 if either scheduler lacks a parent, because its runs cannot be compared.
func (h *jobHandover) countTriggers(key core.JobKey, succeeded []core.JobKey) (triggers int, err error) {
	for n, parentKey := range jobfile.Parents(h.Old.jobs[key]) {
		parent, err := h.Cluster.FindJob(parentKey)
		if err != nil {
			return 0, err
		}
		oldParent, isInOldScheduler := h.Old.jobs[parentKey]
		if parent == nil || !isInOldScheduler {
			return 0, nil
		}

		old, err := h.Old.readHistory(oldParent)
		if err != nil {
			return 0, err
		}

		runs := parent.Successes + parent.Failures + parent.Active - old.Successes - old.Failures
		if slices.Contains(succeeded, parentKey) {
			runs++
		}
		if n == 0 || runs < triggers {
			triggers = runs
		}
	}
	return triggers, nil
}
