package jobs

import (
	"fmt"
	"slices"

	"stadion/core"
	"stadion/core/lazyregexp"
	"stadion/marathonapi/types"
)

const maxImportedBytes = 2048 // maximum size of a run's message, and of all strings in one task

var runIDPattern = lazyregexp.New(`^\w[\w.:-]{0,199}$`)

// ImportedRuns converts an imported history to runs of the job identified by key. The error lists every violation.
func ImportedRuns(h *types.JobHistory, key core.JobKey) ([]*core.Run, error) {
	var violations core.Violations
	if len(h.Runs) > types.MaxImportedRuns {
		violations.Add("/runs", fmt.Sprintf("must have at most %d entries", types.MaxImportedRuns))
	}
	if min(h.Successes, h.Failures, h.ConsecutiveFailures) < 0 {
		violations.Add("/", "counters must not be negative")
	}

	isTooLong := func(a core.Attempt) bool {
		return len(a.TaskID)+len(a.State)+len(a.Engine)+len(a.AgentID)+len(a.Host)+len(a.Message) > maxImportedBytes
	}

	var runs []*core.Run
	for n, r := range h.Runs {
		path := fmt.Sprintf("/runs/%d", n)
		if !runIDPattern.MatchString(r.ID) {
			violations.Add(path+"/id", "must match "+runIDPattern.Compiled().String())
		}
		if !slices.Contains([]core.RunState{core.StateSucceeded, core.StateFailed, core.StateStopped}, r.State) {
			violations.Add(path+"/state", "must be SUCCEEDED, FAILED or STOPPED")
		}
		if r.CreatedAt <= 0 || r.EndedAt < r.CreatedAt {
			violations.Add(path, "createdAt and endedAt are required, and endedAt must not be before createdAt")
		}
		if len(r.Message) > maxImportedBytes || slices.ContainsFunc(r.Tasks, isTooLong) {
			violations.Add(path, fmt.Sprintf("the message and each task must not exceed %d bytes", maxImportedBytes))
		}

		runs = append(runs, &core.Run{
			ID:        r.ID,
			Job:       key,
			Reason:    core.ByImport,
			CreatedAt: r.CreatedAt,
			EndedAt:   r.EndedAt,
			Result:    r.State,
			Message:   r.Message,
			Attempts:  len(r.Tasks),
			Tasks:     slices.Concat(r.Tasks[max(0, len(r.Tasks)-core.MaxAttemptsKept):]),
		})
	}
	return runs, violations.Err(core.ValidationFailedMessage)
}
