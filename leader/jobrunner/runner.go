package jobrunner

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"stadion/core"
	"stadion/core/ordered"
	"stadion/core/state"
)

const (
	// MaxManualRuns is the maximum number of live runs of one job. Users cannot start a run while a job is at this
	// limit.
	MaxManualRuns = 1000

	jobEffort = 10 // cost of reconciling a job or run; see state.MaxEffort
)

// Config holds the flag values for jobs. Durations are in milliseconds.
type Config struct {
	MaxJobs int
	MaxRuns int // number of live runs at which a job no longer starts automatically
	// HistoryCount is the number of finished runs that are kept per job. It applies separately to successful runs and
	// to all other runs.
	HistoryCount  int
	HistoryTotal  int   // number of finished runs that are kept across all jobs
	UnreachableMs int64 // time after which an unreachable attempt counts as failed

	ChronosRetryMs      int64 // delay between attempts
	ChronosDisableAfter int   // consecutive failed runs after which a job is paused; 0 for never

	OutputURL string // URL to which workflow tasks submit their outputs
	OutputCAs string // PEM certificates with which tasks can verify that URL; empty if the system's CAs suffice
}

// Scheduler is the Runner's interface to the rest of the state machine. It provides the time, collects the effects and
// manages the instances of runs.
type Scheduler interface {
	// Now returns the time of the event that is being processed.
	Now() core.Timestamp
	// NewUUID returns a UUID from the machine's seeded generator.
	NewUUID() string
	// HasHeldOffers reports whether offers are waiting to be matched in this batch.
	HasHeldOffers() bool

	// Publish publishes an event about the job with the given path.
	Publish(kind string, job core.PathID, body any)
	// Log logs a message about the job with the given path.
	Log(warn bool, job core.PathID, format string, args ...any)
	// MeasureStartDelay records how long after its scheduled time a run has been created.
	MeasureStartDelay(scheduledAt core.Timestamp)

	// SettleJobAt schedules a call of MarkJobDirty, replacing any call that is already scheduled. A time of 0 only
	// cancels the scheduled call.
	SettleJobAt(job core.JobKey, at core.Timestamp)
	// SettleJobBy schedules a call of MarkJobDirty, unless a call is already scheduled for an earlier time.
	SettleJobBy(job core.JobKey, at core.Timestamp)
	// SettleRunBy schedules a call of MarkRunDirty, unless a call is already scheduled for an earlier time. A time of 0
	// cancels the scheduled call.
	SettleRunBy(run core.PathID, at core.Timestamp)
	// SettleReleaseBy schedules a call of MarkReleaseDirty, unless a call is already scheduled for an earlier time.
	SettleReleaseBy(version string, at core.Timestamp)

	// RemoveSpecs deletes apps and pods, even if that cancels deployments. It returns the ID of the new deployment.
	RemoveSpecs(ids []core.PathID, by core.Author) (string, error)

	// PutInstance stores a new instance and adds it to the launch queue.
	PutInstance(i *core.Instance)
	// Decommission stops an instance permanently. The scheduler calls FinishLaunch when it expunges the instance.
	Decommission(i *core.Instance, reason string)
	// KillToRestart kills the task of an instance, which ends the attempt but not the run.
	KillToRestart(i *core.Instance, reason string)
	// StopOrphans stops the instances of a run that no longer exists.
	StopOrphans(run core.PathID)
}

// Runner starts the runs of jobs and follows them until they finish. Its data is derived from the stored rows, and is
// rebuilt when a term begins. It is not safe for concurrent use.
type Runner struct {
	cfg        Config
	role       string // Mesos role of the instances of runs, except those of one-off jobs
	state      *state.State
	batchLimit *state.BatchLimit
	random     *rand.Rand
	scheduler  Scheduler
	budget     Budget

	termStartedAt core.Timestamp
	clock         uint64 // logical clock; see core.JobState.StartedTick

	dirtyJobs ordered.Queue[core.JobKey] // jobs that Settle has to reconcile
	dirtyRuns ordered.Queue[core.PathID] // runs that Settle has to reconcile
	releases  releaseIndex
	evictable evictionQueue // jobs that have a finished run that Config.HistoryTotal may evict
}

// New returns a Runner whose runs use the given Mesos role. The state, the batch limit and the random generator are those
// of the machine.
func New(cfg Config, role string, loaded *state.State, batchLimit *state.BatchLimit, random *rand.Rand,
	scheduler Scheduler, budget Budget) *Runner {
	return &Runner{
		cfg:        cfg,
		role:       role,
		state:      loaded,
		batchLimit: batchLimit,
		random:     random,
		scheduler:  scheduler,
		budget:     budget,
		releases:   newReleaseIndex(),
		evictable:  newEvictionQueue(),
	}
}

// BeginTerm queues all jobs and live runs for reconciliation at the start of a term. The argument holds the
// instances whose stored rows could not be decoded.
func (jr *Runner) BeginTerm(unreadable map[core.InstanceID]bool) {
	jr.termStartedAt = jr.now()

	var withoutState []core.JobKey
	var furthestAhead *state.JobEntry
	for e := range jr.state.Jobs("") {
		jr.clock = max(jr.clock, e.State.StartedTick, e.State.SucceededTick)
		jr.dirtyJobs.Add(e.Key)
		if e.State.StartedTick == 0 {
			withoutState = append(withoutState, e.Key)
		}
		isFurthest := furthestAhead == nil || e.State.HandledUntil > furthestAhead.State.HandledUntil
		if isFurthest && e.State.IsAheadOf(jr.now()) {
			furthestAhead = e
		}
	}

	if furthestAhead != nil {
		jr.scheduler.Log(true, furthestAhead.Key.Path(),
			"clock skew: the schedule of job %s has advanced to %s, but this server's time is %s, and other jobs may be "+
				`affected. Check the servers' clocks. If this one is correct, run "stadion job resume" for each affected job`,
			furthestAhead.Key.ID(), furthestAhead.State.HandledUntil, jr.now())
	}

	// The state rows of these jobs are unreadable. Skip their past scheduled times, because runs may already have been
	// started for those times.
	for _, key := range withoutState {
		jr.state.PutJobState(key, core.JobState{HandledUntil: jr.now(), StartedTick: jr.tick()})
	}

	jr.resumeReleases()
	for r := range jr.state.LiveRunsBelow(core.Root) {
		jr.dirtyRuns.Add(r.Path())
	}

	// The task of an unreadable instance may still be running. Fail its run, so that the run does not launch a second
	// task.
	for _, id := range slices.Sorted(maps.Keys(unreadable)) {
		r, ok := jr.state.LiveRun(id.Spec())
		if !ok || r.EndedAt != 0 {
			continue
		}
		if j, _ := jr.state.TaskOf(r); j != nil {
			jr.finishRun(*r, core.StateFailed, "the result is unknown because the task's stored record is unreadable")
		}
	}
}

// MarkJobDirty queues a job for reconciliation in the next Settle.
func (jr *Runner) MarkJobDirty(key core.JobKey) { jr.dirtyJobs.Add(key) }

// MarkRunDirty queues the run with the given path for reconciliation in the next Settle.
func (jr *Runner) MarkRunDirty(path core.PathID) { jr.dirtyRuns.Add(path) }

// Settle advances the releases, and reconciles the queued runs and then the queued jobs.
// It is called before offers are matched, so that no run is launched after its deadline.
func (jr *Runner) Settle() {
	jr.settleReleases()

	for {
		switch {
		case jr.dirtyRuns.Len() > 0 && jr.batchLimit.HasCapacity():
			jr.settleRun(jr.dirtyRuns.Pop())
		case jr.dirtyJobs.Len() > 0 && jr.hasBatchSpaceForJobs():
			jr.settleJob(jr.dirtyJobs.Pop())
		default:
			return
		}
		jr.batchLimit.Spend(jobEffort)
	}
}

// hasBatchSpaceForJobs reports whether the batch has room for another job. It reserves a quarter of the batch for held
// offers, so that a burst of runs does not delay deployments.
func (jr *Runner) hasBatchSpaceForJobs() bool {
	isMostlyFull := jr.state.PendingRows() > jr.batchLimit.MaxRows*3/4 || jr.batchLimit.Spent() > state.MaxEffort*3/4
	if isMostlyFull && jr.scheduler.HasHeldOffers() {
		jr.batchLimit.RequestNextBatch()
		return false
	}
	return jr.batchLimit.HasCapacity()
}

// now returns the time of the event that is being processed.
func (jr *Runner) now() core.Timestamp { return jr.scheduler.Now() }

// tick advances the logical clock and returns its new value.
func (jr *Runner) tick() uint64 {
	jr.clock++
	return jr.clock
}

// ms converts milliseconds to a time.Duration.
func ms(n int64) time.Duration { return time.Duration(n) * time.Millisecond }
