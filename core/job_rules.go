package core

// JobRules are the scheduling rules in which Metronome, Chronos 2 and Chronos 3 differ. Their source is the recordings
// of these programs in marathonapi/jobs/testdata.
type JobRules struct {
	// FollowsJob makes a run that waits for an agent or a retry use the job's current definition. Pausing the job stops
	// such a run.
	FollowsJob bool
	// ExpiresWaitingRuns fails a scheduled run that has found no agent by the schedule's deadline.
	ExpiresWaitingRuns bool
	// QueuesOneRun skips automatic starts while an earlier one waits for an agent, even if runs may overlap.
	QueuesOneRun bool
	// SerializesChildren skips a start by the parents while the job has an active run.
	SerializesChildren bool
	// WaitsForRetry postpones a start, instead of skipping it, while the previous run is between two attempts.
	WaitsForRetry bool
	// StaysDue keeps the latest scheduled time due until a task is launched for it, for example during an earlier run.
	StaysDue bool
	// CatchesUpWhenEnabled runs the latest missed time when a new definition enables the job.
	CatchesUpWhenEnabled bool
	// HasEpsilon limits the age of a missed time that still runs. Skipped times then count as repetitions.
	HasEpsilon bool
	// HasFixedRetryDelay delays every retry by --failure_retry.
	HasFixedRetryDelay bool
	// CountsStops counts a stopped run as a failure.
	CountsStops bool
	// DisablesItself pauses a job after its last repetition, or after --disable_after_failures failed runs.
	DisablesItself bool
}

var (
	metronomeRules = JobRules{ExpiresWaitingRuns: true, SerializesChildren: true, CountsStops: true}
	chronos2Rules  = JobRules{
		HasEpsilon:           true,
		FollowsJob:           true,
		WaitsForRetry:        true,
		CatchesUpWhenEnabled: true,
		HasFixedRetryDelay:   true,
		DisablesItself:       true,
	}
	chronos3Rules = JobRules{
		StaysDue:             true,
		FollowsJob:           true,
		QueuesOneRun:         true,
		WaitsForRetry:        true,
		CatchesUpWhenEnabled: true,
		HasFixedRetryDelay:   true,
		DisablesItself:       true,
	}
)

// Rules returns the rules of the program whose API defined the job. Workflows follow Metronome's rules.
func (j *Job) Rules() JobRules {
	switch {
	case j.Key.Dialect() != Chronos:
		return metronomeRules
	case j.IsChronos2:
		return chronos2Rules
	}
	return chronos3Rules
}
