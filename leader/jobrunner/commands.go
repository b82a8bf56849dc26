package jobrunner

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"stadion/core"
	"stadion/core/state"
)

// Command is an operation on jobs or runs that a client requests.
type Command interface {
	apply(jr *Runner) (result any, err error)
}

// Apply applies a command and returns the result that the command's type describes.
func (jr *Runner) Apply(c Command) (any, error) { return c.apply(jr) }

// EditJobs changes job definitions atomically. The function is called with the current state and time, so concurrent
// changes cannot overwrite each other. It must be a pure function. The result is the JobChange.
type EditJobs func(v *state.View, now core.Timestamp) (JobChange, error)

// JobChange describes the effect of an EditJobs command.
type JobChange struct {
	Put      []*core.Job      // jobs to create or update; their timestamps are ignored
	Remove   *core.Job        // job to delete; its runs are stopped
	Counters core.JobCounters // initial counters of new jobs
	Resume   bool             // set if a user is resuming the jobs in Put, even if they are not paused
	IsPause  bool             // set if the change only pauses or resumes the jobs, which keeps their pending definitions
	// IsRollback is set if the jobs in Put are the definitions before their last release.
	IsRollback bool
	// IsRestoration is set if the jobs in Put have been deleted and return with their counters.
	IsRestoration bool

	By core.Author // recorded for the deletion of a job; the other changes have their authors in core.Job.Edits
}

// StartRun starts a run manually. The result is the *core.Run, or nil if the run was skipped because of SkipIfBusy.
type StartRun struct {
	Job            core.JobKey
	By             string // name of the user who starts the run
	Arguments      string
	Scheduled      core.Timestamp
	Parameters     map[string]core.Value
	IdempotencyKey string // if a run already has this key, that run is returned instead
	// SkipIfBusy skips the run if the job is paused, has a waiting run, or could not start automatically now. This
	// matches Chronos.
	SkipIfBusy bool
}

// StopRun stops a run, or all runs of a job if ID is empty. A workflow run executes its cleanup steps before it
// finishes. A second StopRun also stops the cleanup steps. The result is the last *core.Run that was stopped.
type StopRun struct {
	Job         core.JobKey
	ID          string
	OnlyWaiting bool // spares the runs that have a task
}

// MarkSucceeded records a success for a job without running it. It has no result.
type MarkSucceeded struct{ Job core.JobKey }

// ImportHistory sets a job's counters and run history to those from another scheduler. It replaces the data of an
// earlier import. The job must be a copy, or must not have run on this cluster yet. The command has no result.
type ImportHistory struct {
	Job      core.JobKey
	Counters core.JobCounters
	Runs     []*core.Run // finished runs
}

// SetJobStage records the stage of a job's migration. It has no result.
type SetJobStage struct {
	Job   core.JobKey
	Stage core.JobStage
	// HandledUntil and SucceededParents replace the job's progress, unless HandledUntil is 0. See core.JobState. The job
	// must be paused, and must not have run since its history was imported.
	HandledUntil     core.Timestamp
	SucceededParents []core.JobKey
}

// ReportTask carries a report from the latest task of a run. It has no result.
type ReportTask struct {
	Task       core.TaskID
	StatusCode *int                  // the result of an asynchronous job
	Processed  int64                 // added to the run's count of processed items
	Outputs    map[string]core.Value // merged into the outputs of a workflow element
}

// MaxOutputBytes is the maximum total size of one task's outputs.
const MaxOutputBytes = 4 << 10

// Errors for jobs and runs that do not exist.
var (
	ErrJobNotFound = &core.Error{Kind: core.NotFound, Message: "Job not found"}
	ErrRunNotFound = &core.Error{Kind: core.NotFound, Message: "Job Run not found"}
)

func conflictError(format string, args ...any) error {
	return &core.Error{Kind: core.Conflict, Message: fmt.Sprintf(format, args...)}
}

// ErrUnfinished is returned by a command that did a part of its work and has to be applied again in the next batch.
var ErrUnfinished = errors.New("the command continues in the next batch")

// stopWorkflowRuns stops the runs of a workflow that is being deleted, and reports whether all have been stopped.
// Stopping one run can write a thousand rows, so no further run is stopped once the batch is half full.
func (jr *Runner) stopWorkflowRuns(e *state.JobEntry) bool {
	for _, r := range e.Active() {
		if jr.state.PendingRows() > jr.batchLimit.MaxRows/2 {
			return false
		}
		jr.finishRun(*r, core.StateStopped, "the job was deleted")
	}
	return true
}

func (edit EditJobs) apply(jr *Runner) (any, error) {
	change, err := edit(&jr.state.View, jr.now())
	if err != nil {
		return nil, err
	}

	for _, j := range change.Put {
		if jr.exceedsJobLimit(j.Key) {
			return nil, jobLimitError(jr.cfg.MaxJobs)
		}
	}
	if err := jr.budget.AdmitJobChange(change); err != nil {
		return nil, err
	}

	removesWorkflow := change.Remove != nil && change.Remove.Workflow != nil
	if removesWorkflow && !jr.stopWorkflowRuns(jr.job(change.Remove.Key)) {
		return nil, ErrUnfinished
	}

	for _, j := range change.Put {
		jr.applyEdit(j, &change)
	}
	if change.Remove != nil {
		jr.deleteJob(change.Remove.Key, change.By, core.DeletedGroup{})
	}
	return change, nil
}

// exceedsJobLimit reports whether storing a job would add one beyond the limit.
func (jr *Runner) exceedsJobLimit(key core.JobKey) bool {
	_, exists := jr.state.Job(key)
	return !exists && jr.state.JobTotals().Jobs >= jr.cfg.MaxJobs
}

func jobLimitError(limit int) error {
	return conflictError("The limit of %d jobs has been reached. Delete the jobs that are no longer needed.", limit)
}

// putJob creates or updates one job of a change. It stores no new version if the job is unchanged.
func (jr *Runner) putJob(j core.Job, change *JobChange) {
	kind := core.JobCreated
	old := &core.Job{Created: jr.now()}
	progress := core.JobState{JobCounters: change.Counters}
	if e, ok := jr.state.Job(j.Key); ok {
		jr.runSchedule(j.Key) // times that are already due belong to the old definition
		if e.Paused && !j.Paused {
			jr.skipMigratedTimes(e)
		}
		kind = core.JobUpdated
		old = e.Job
		progress = jr.job(j.Key).State
	} else {
		progress.Engine = core.InheritedEngine(&jr.state.View, j.Apps()[0])
		jr.state.ForgetDeletedJob(j.Key)
	}

	j.Created, j.Version = old.Created, old.Version
	rewound := jr.rewindSchedule(old, &j, &progress, change.Resume)
	endsMigration := !j.Paused && progress.Stage != ""
	if !rewound && !endsMigration && reflect.DeepEqual(&j, old) {
		return
	}

	j.Version = max(jr.now(), old.Version+1)
	jr.resetTriggers(old, &j, &progress, change)
	if !j.Paused {
		progress.Stage = ""
	}

	jr.storeJob(&j)
	jr.state.PutJobState(j.Key, progress)
	jr.publishJob(kind, j.Key, core.JobEvent{Definition: j.Definition})
	jr.dirtyJobs.Add(j.Key)
}

// Restore replaces all jobs with those of a backup, and forgets their releases. The caller must have checked that the budget has
// room for the jobs.
func (jr *Runner) Restore(backup *state.View, by core.Author) {
	for _, version := range slices.Sorted(maps.Keys(jr.releases.byVersion)) {
		jr.failRelease(jr.releases.byVersion[version], "", "a backup was restored")
	}

	for _, r := range slices.Collect(jr.state.JobReleases()) {
		if forgotten := (core.JobRelease{Key: r.Key, Deleted: r.Deleted}); forgotten != *r {
			jr.state.PutJobRelease(forgotten)
		}
	}

	for _, e := range slices.Collect(jr.state.Jobs("")) {
		if _, isKept := backup.Job(e.Key); !isKept {
			jr.deleteJob(e.Key, by, core.DeletedGroup{})
		}
	}

	for e := range backup.Jobs("") {
		current, exists := jr.state.Job(e.Key)
		if !exists {
			jr.reviveJob(e.Job, e.State)
		} else if current.Version != e.Version {
			jr.putJob(*e.Job, &JobChange{})
		}
	}
}

func (c StartRun) apply(jr *Runner) (any, error) {
	e, ok := jr.state.Job(c.Job)
	if !ok {
		return nil, ErrJobNotFound
	}

	if c.IdempotencyKey != "" {
		for _, r := range slices.Concat(e.Live, e.History) {
			if r.IdempotencyKey == c.IdempotencyKey {
				return r, nil
			}
		}
	}

	if c.SkipIfBusy {
		if reason := jr.manualSkipReason(e); reason != "" {
			jr.recordSkip(c.Job, core.Skip{Reason: reason, First: jr.now(), Last: jr.now(), Count: 1}, 0)
			return nil, nil
		}
	}

	if len(e.Live) >= MaxManualRuns {
		return nil, conflictError("The job already has %d active runs. Stop some of them or wait for them to finish.",
			len(e.Live))
	}

	r := core.Run{
		Job:            c.Job,
		Reason:         core.ByUser,
		By:             c.By,
		Arguments:      c.Arguments,
		ScheduledAt:    c.Scheduled,
		Parameters:     c.Parameters,
		IdempotencyKey: c.IdempotencyKey,
	}
	size := state.RowSize(&r)
	if err := jr.budget.AdmitRequest(size, size); err != nil {
		return nil, err
	}

	jr.chargeJobToUser(c.Job)
	return jr.startRun(c.Job, r), nil
}

func (c StopRun) apply(jr *Runner) (any, error) {
	e, ok := jr.state.Job(c.Job)
	if !ok {
		return nil, ErrJobNotFound
	}

	var stopped *core.Run
	for _, r := range e.Active() {
		if c.ID != "" && r.ID != c.ID {
			continue
		}
		if !c.OnlyWaiting || jr.state.IsWaiting(r) {
			stopped = jr.stopRun(*r)
		}
	}

	if stopped == nil && c.ID != "" {
		return nil, ErrRunNotFound
	}
	return stopped, nil
}

func (c MarkSucceeded) apply(jr *Runner) (any, error) {
	e, ok := jr.state.Job(c.Job)
	if !ok {
		return nil, ErrJobNotFound
	}

	jr.countRunResult(c.Job, e.State.LatestRunID, core.StateSucceeded)
	jr.startDependents(c.Job)
	return nil, nil
}

func (c ImportHistory) apply(jr *Runner) (any, error) {
	e, ok := jr.state.Job(c.Job)
	if !ok {
		return nil, ErrJobNotFound
	}
	hasRunHere := e.State.LatestRunID != "" && !e.State.Stage.IsCopy()
	if hasRunHere || e.Workflow != nil {
		return nil, conflictError("History can be imported only for a job that has not run on this cluster yet.")
	}

	size := 0
	for _, r := range c.Runs {
		size += state.RowSize(r)
	}
	if err := jr.budget.AdmitRequest(size, size); err != nil {
		return nil, err
	}

	for _, r := range e.History {
		if r.Reason == core.ByImport {
			jr.state.RemoveRun(r)
		}
	}
	for _, r := range c.Runs {
		if _, exists := jr.job(c.Job).Run(r.ID); !exists {
			jr.state.PutRun(r)
		}
	}

	jr.updateJobState(c.Job, func(progress *core.JobState) {
		progress.JobCounters = c.Counters
		progress.LatestRunID = ""
		progress.SucceededTick = 0
	})
	jr.dirtyJobs.Add(c.Job)
	return nil, nil
}

func (c SetJobStage) apply(jr *Runner) (any, error) {
	e, ok := jr.state.Job(c.Job)
	if !ok {
		return nil, ErrJobNotFound
	}

	replacesProgress := c.HandledUntil != 0
	needsPause := c.Stage.IsCopy() || replacesProgress
	wouldLoseProgress := replacesProgress && e.State.LatestRunID != ""
	if (needsPause && !e.Paused) || wouldLoseProgress {
		return nil, conflictError("The job is in use on this cluster. Pause it and import its history first.")
	}

	progress := e.State
	progress.Stage = c.Stage
	if replacesProgress {
		progress.HandledUntil = c.HandledUntil
		progress.SucceededParents = nil
		for _, parent := range e.Parents {
			if slices.Contains(c.SucceededParents, parent) {
				progress.SucceededParents = append(progress.SucceededParents, parent)
			}
		}
	}
	jr.state.PutJobState(c.Job, progress)
	return nil, nil
}

func (c ReportTask) apply(jr *Runner) (any, error) {
	found, task, ok := jr.state.RunOfTask(c.Task)
	if !ok || found.EndedAt != 0 {
		return nil, ErrRunNotFound
	}
	// A task that has terminated may still report if it is the latest task of an asynchronous job.
	if task.EndedAt != 0 && !isAwaitingReportOf(found, task) {
		return nil, ErrRunNotFound
	}
	if j, _ := jr.state.TaskOf(found); j == nil {
		return nil, ErrJobNotFound
	}

	// When the store is full, reject progress reports but accept results. A progress report can be sent again, whereas
	// a result must not be lost.
	if c.StatusCode == nil && c.Outputs == nil {
		if err := jr.budget.CheckStoreSpace(jr.budget.RequestScope(), state.RowSize(found)); err != nil {
			return nil, err
		}
	}

	r := *found
	r.Processed += c.Processed
	r.ReportedStatus = cmp.Or(c.StatusCode, r.ReportedStatus)
	if r.Element != nil {
		element, err := withOutputs(*r.Element, c.Outputs)
		if err != nil {
			return nil, err
		}
		r.Element = element
	}
	jr.putRun(r)
	return nil, nil
}

// isAwaitingReportOf reports whether a run waits for the result of a terminated task.
func isAwaitingReportOf(r *core.Run, task core.Attempt) bool {
	return r.AwaitingReport && task == r.Tasks[len(r.Tasks)-1]
}

// withOutputs returns a copy of an element to which the outputs have been added. It fails if they exceed MaxOutputBytes.
func withOutputs(element core.Element, outputs map[string]core.Value) (*core.Element, error) {
	merged := map[string]core.Value{}
	maps.Copy(merged, element.Outputs)
	maps.Copy(merged, outputs)
	if encoded, err := core.EncodeJSON(merged); err != nil || len(encoded) > MaxOutputBytes {
		return nil, &core.Error{Kind: core.TooLarge,
			Message: fmt.Sprintf("The outputs of a task must not exceed %d bytes in total.", MaxOutputBytes)}
	}

	element.Outputs = merged
	return &element, nil
}
