package jobs

import (
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/marathonapi/types"
)

// latestFailure returns the diagnosis of a job's latest failed run or attempt, or nil if a later run has succeeded. If the job has not
// succeeded since an edit that preceded the failure, it also returns the time of that edit.
func (r *Reader) latestFailure(job *state.JobEntry) (diagnosis *core.Diagnosis, editedAt core.Timestamp) {
	recent := Paginate(RunsNewestFirst(job), Page{Limit: types.MaxRecentRuns})
	n := slices.IndexFunc(r.Runs(recent), func(run types.Run) bool {
		isRetrying := run.EndedAt == 0 && run.Message != ""
		return isRetrying || run.State == core.StateFailed || run.State == core.StateSucceeded
	})
	if n < 0 {
		return nil, 0
	}

	run := r.Run(recent[n], Page{Limit: types.DefaultLimit})
	if run.State == core.StateSucceeded {
		return nil, 0
	}

	diagnosis = &core.Diagnosis{Headline: "Run " + run.ID + " failed.", Sentence: format.Sentence(run.Message)}
	if run.EndedAt == 0 {
		diagnosis.Headline = "An attempt of run " + run.ID + " failed."
	}
	if run.State == core.StateRunning && len(run.Tasks) > 1 { // The last attempt is the retry.
		run.Tasks = run.Tasks[:len(run.Tasks)-1]
	}
	if attempts := LatestAttempts(run); len(attempts) > 0 {
		diagnosis.Task = attempts[0].TaskID
	}

	lastSuccess := r.Summary(job).LastSuccess
	for _, edit := range job.Edits {
		if edit.At > lastSuccess && edit.At <= run.CreatedAt && len(edit.Fields) > 0 {
			return diagnosis, edit.At
		}
	}
	return diagnosis, 0
}

// LatestAttempts returns the StepAttempts of a workflow run, or the last attempt of another run.
func LatestAttempts(run types.Run) []core.Attempt {
	return append(StepAttempts(run), lastAttempt(run.Tasks)...)
}

// StepAttempts returns the last attempt of each element in the steps of a workflow run. An element is one task of a step,
// and a step can have several. The attempts of failed elements come first.
func StepAttempts(run types.Run) (attempts []core.Attempt) {
	for _, s := range run.Steps {
		for _, e := range s.Elements {
			if e.State == core.StateFailed {
				attempts = slices.Insert(attempts, 0, lastAttempt(e.Tasks)...)
			} else {
				attempts = append(attempts, lastAttempt(e.Tasks)...)
			}
		}
	}
	return attempts
}

func lastAttempt(attempts []core.Attempt) []core.Attempt { return attempts[max(0, len(attempts)-1):] }
