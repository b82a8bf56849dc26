package machine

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

// jobCommand is a command that operates on jobs or runs.
type jobCommand interface {
	apply(m *Machine) (result any, err error)
}

// EditJobs changes job definitions atomically. The function is called with the current state and time, so concurrent
// changes cannot overwrite each other. It must be a pure function. The result is the JobChange.
type EditJobs func(v *state.View, now core.Timestamp) (JobChange, error)

// JobChange describes the effect of an EditJobs command.
type JobChange struct {
	Put      []*core.Job      // jobs to create or update; their timestamps are ignored
	Remove   *core.Job        // job to delete; its runs are stopped
	Counters core.JobCounters // initial counters of new jobs
	Resume   bool             // set if a user is resuming the jobs in Put, even if they are not paused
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

func (EditJobs) command()      {}
func (StartRun) command()      {}
func (StopRun) command()       {}
func (MarkSucceeded) command() {}
func (ImportHistory) command() {}
func (SetJobStage) command()   {}
func (ReportTask) command()    {}

// Errors for jobs and runs that do not exist.
var (
	ErrJobNotFound = &core.Error{Kind: core.NotFound, Message: "Job not found"}
	ErrRunNotFound = &core.Error{Kind: core.NotFound, Message: "Job Run not found"}
)

func conflictError(format string, args ...any) error {
	return &core.Error{Kind: core.Conflict, Message: fmt.Sprintf(format, args...)}
}

// errUnfinished is returned by a command that did a part of its work and has to be applied again in the next batch.
var errUnfinished = errors.New("the command continues in the next batch")

// applyJobCommand applies a command and replies to it, unless it has to continue in the next batch.
func (m *Machine) applyJobCommand(r Request, c jobCommand) {
	result, err := c.apply(m)
	if errors.Is(err, errUnfinished) {
		m.jobs.unfinished = append(m.jobs.unfinished, r)
		return
	}
	m.reply(r.ID, result, err)
}

// resumeJobCommands continues the commands that did not fit into earlier batches.
func (m *Machine) resumeJobCommands() {
	requests := m.jobs.unfinished
	m.jobs.unfinished = nil
	for _, r := range requests {
		m.handleRequest(r)
	}

	if len(m.jobs.unfinished) > 0 {
		m.batchLimit.RequestNextBatch()
	}
}

// stopWorkflowRuns stops the runs of a workflow that is being deleted, and reports whether all have been stopped.
// Stopping one run can write a thousand rows, so no further run is stopped once the batch is half full.
func (m *Machine) stopWorkflowRuns(e *state.JobEntry) bool {
	for _, r := range e.Active() {
		if m.state.PendingRows() > m.batchLimit.MaxRows/2 {
			return false
		}
		m.finishRun(*r, core.StateStopped, "the job was deleted")
	}
	return true
}

func (edit EditJobs) apply(m *Machine) (any, error) {
	change, err := edit(&m.state.View, m.now)
	if err != nil {
		return nil, err
	}

	for _, j := range change.Put {
		if _, ok := m.state.Job(j.Key); !ok && m.state.JobTotals().Jobs >= m.cfg.Jobs.MaxJobs {
			return nil, conflictError("The limit of %d jobs has been reached. Delete the jobs that are no longer needed.",
				m.cfg.Jobs.MaxJobs)
		}
	}
	if err := m.admitJobChange(change); err != nil {
		return nil, err
	}

	removesWorkflow := change.Remove != nil && change.Remove.Workflow != nil
	if removesWorkflow && !m.stopWorkflowRuns(m.job(change.Remove.Key)) {
		return nil, errUnfinished
	}

	for _, j := range change.Put {
		m.putJob(*j, &change)
		m.chargeJobToUser(j.Key)
	}
	if change.Remove != nil {
		m.removeJob(change.Remove.Key)
	}
	return change, nil
}

// putJob creates or updates one job of a change. It stores no new version if the job is unchanged.
func (m *Machine) putJob(j core.Job, change *JobChange) {
	kind := core.JobCreated
	old := &core.Job{Created: m.now}
	progress := core.JobState{JobCounters: change.Counters}
	if e, ok := m.state.Job(j.Key); ok {
		m.runSchedule(j.Key) // times that are already due belong to the old definition
		if e.Paused && !j.Paused {
			m.skipMigratedTimes(e)
		}
		kind = core.JobUpdated
		old = e.Job
		progress = m.job(j.Key).State
	} else {
		progress.Engine = core.InheritedEngine(&m.state.View, j.Apps()[0])
	}

	j.Created, j.Version = old.Created, old.Version
	rewound := m.rewindSchedule(old, &j, &progress, change.Resume)
	endsMigration := !j.Paused && progress.Stage != ""
	if !rewound && !endsMigration && reflect.DeepEqual(&j, old) {
		return
	}

	j.Version = max(m.now, old.Version+1)
	m.resetTriggers(old, &j, &progress, change)
	if !j.Paused {
		progress.Stage = ""
	}

	m.storeJob(&j)
	m.state.PutJobState(j.Key, progress)
	m.publishJob(kind, j.Key, core.JobEvent{Definition: j.Definition})
	m.jobs.jobs.add(j.Key)
}

// removeJob stops all runs of a job and deletes the job, in a single batch.
func (m *Machine) removeJob(key core.JobKey) {
	e := m.job(key)
	for _, r := range e.Active() {
		m.finishRun(*r, core.StateStopped, "the job was deleted")
	}

	m.publishJob(core.JobDeleted, key, core.JobEvent{Definition: e.Definition})
	m.state.RemoveJob(key)
	m.timers.cancel(timerJob, string(key))
	m.jobs.oldestEvictable.cancel(timerJob, string(key))
}

func (c StartRun) apply(m *Machine) (any, error) {
	e, ok := m.state.Job(c.Job)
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
		if reason := m.manualSkipReason(e); reason != "" {
			m.recordSkip(c.Job, core.Skip{Reason: reason, First: m.now, Last: m.now, Count: 1}, 0)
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
	if err := m.admitRows(state.RowSize(&r)); err != nil {
		return nil, err
	}

	m.chargeJobToUser(c.Job)
	return m.startRun(c.Job, r), nil
}

func (c StopRun) apply(m *Machine) (any, error) {
	e, ok := m.state.Job(c.Job)
	if !ok {
		return nil, ErrJobNotFound
	}

	var stopped *core.Run
	for _, r := range e.Active() {
		if c.ID != "" && r.ID != c.ID {
			continue
		}
		if !c.OnlyWaiting || m.state.IsWaiting(r) {
			stopped = m.stopRun(*r)
		}
	}

	if stopped == nil && c.ID != "" {
		return nil, ErrRunNotFound
	}
	return stopped, nil
}

func (c MarkSucceeded) apply(m *Machine) (any, error) {
	e, ok := m.state.Job(c.Job)
	if !ok {
		return nil, ErrJobNotFound
	}

	m.countRunResult(c.Job, e.State.LatestRunID, core.StateSucceeded)
	m.startDependents(c.Job)
	return nil, nil
}

func (c ImportHistory) apply(m *Machine) (any, error) {
	e, ok := m.state.Job(c.Job)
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
	if err := m.admitRows(size); err != nil {
		return nil, err
	}

	for _, r := range e.History {
		if r.Reason == core.ByImport {
			m.state.RemoveRun(r)
		}
	}
	for _, r := range c.Runs {
		if _, exists := m.job(c.Job).Run(r.ID); !exists {
			m.state.PutRun(r)
		}
	}

	m.updateJobState(c.Job, func(progress *core.JobState) {
		progress.JobCounters = c.Counters
		progress.LatestRunID = ""
		progress.SucceededTick = 0
	})
	m.jobs.jobs.add(c.Job)
	return nil, nil
}

func (c SetJobStage) apply(m *Machine) (any, error) {
	e, ok := m.state.Job(c.Job)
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
	m.state.PutJobState(c.Job, progress)
	return nil, nil
}

func (c ReportTask) apply(m *Machine) (any, error) {
	found, task, ok := m.state.RunOfTask(c.Task)
	if !ok || found.EndedAt != 0 {
		return nil, ErrRunNotFound
	}
	// A task that has terminated may still report if it is the latest task of an asynchronous job.
	if task.EndedAt != 0 && !isAwaitingReportOf(found, task) {
		return nil, ErrRunNotFound
	}
	if j, _ := m.state.TaskOf(found); j == nil {
		return nil, ErrJobNotFound
	}

	// When the store is full, reject progress reports but accept results. A progress report can be sent again, whereas
	// a result must not be lost.
	if c.StatusCode == nil && c.Outputs == nil {
		if err := m.checkStoreSpace(m.scope, state.RowSize(found)); err != nil {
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
	m.putRun(r)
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
