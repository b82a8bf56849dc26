package jobs

import (
	"encoding/json"
	"slices"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/observed"
	"stadion/marathonapi/status/explain"
	"stadion/marathonapi/types"
)

// problems returns the sorted problems of a job.
func (r *Reader) problems(e *state.JobEntry) (problems []types.Problem) {
	add := func(kind types.ProblemKind, message string) {
		if message != "" {
			problems = append(problems, types.Problem{Kind: kind, Subject: e.Key.ID(), Message: message})
		}
	}

	if r.isAnySecretFailing == nil {
		r.isAnySecretFailing = new(r.View.HasFailedSecret())
	}
	if *r.isAnySecretFailing {
		for _, message := range explain.DescribeMissingSecrets(r.View, observed.SecretUsesOfJob(e.Job, r.Offers.Secrets)) {
			add(types.ProblemSecret, message)
		}
	}

	add(types.ProblemJobFailed, describeFailedRun(e))
	missed, _ := r.findMissedRuns(e)
	add(types.ProblemJobMissed, missed)

	for _, run := range e.Active() {
		isOverdue := func(unit *core.Run) bool {
			return r.View.IsWaiting(unit) && r.Now.Sub(unit.CreatedAt) >= usualOfferWait
		}
		if slices.ContainsFunc(r.taskRuns(e, run), isOverdue) {
			add(types.ProblemJobWaiting, "Run "+run.ID+" is waiting to start.")
			break
		}
	}
	return problems
}

// listedProblems returns the problems for which a job needs attention. The user of a one-off command has seen its result.
func (r *Reader) listedProblems(e *state.JobEntry) []types.Problem {
	if e.OneOff != nil {
		return nil
	}
	return r.problems(e)
}

// AlertConditions returns the failed runs and missed runs of all jobs that the client may view.
func (r *Reader) AlertConditions() (conditions []types.AlertCondition) {
	for e := range r.View.Jobs("") {
		if !r.CanView(e.Key.Path()) {
			continue
		}

		for _, p := range r.problems(e) {
			// The alert about a missing secret belongs to the cluster.
			if p.Kind != types.ProblemJobFailed && p.Kind != types.ProblemJobMissed {
				continue
			}

			c := types.AlertCondition{Alert: core.Alert{
				Name:      p.Kind.Info().Alerts[0],
				Path:      e.Key.Path(),
				Job:       e.Key,
				Severity:  core.SeverityWarning,
				Summary:   p.Message,
				Receivers: core.ReceiversInLabels(LabelsOf(e.Job)),
			}}
			if p.Kind == types.ProblemJobMissed {
				_, delay := r.findMissedRuns(e)
				c.ForSeconds = int(delay.Seconds())
			}
			conditions = append(conditions, c)
		}
	}
	return conditions
}

// describeFailedRun returns a sentence if the latest run of a job has failed, and "" otherwise.
func describeFailedRun(e *state.JobEntry) string {
	if LastResult(e) != core.StateFailed {
		return ""
	}
	if n := len(e.History); n > 0 && e.History[n-1].Result == core.StateFailed && e.History[n-1].Message != "" {
		return "The latest run failed: " + e.History[n-1].Message
	}
	return "The latest run failed."
}

// findMissedRuns says why a job misses runs, and how long that must last before an alert fires. The message is empty if it misses none.
func (r *Reader) findMissedRuns(e *state.JobEntry) (message string, delay time.Duration) {
	if problem := r.describeDeletedPrerequisites(e); problem != "" && !e.Paused {
		return problem, 0
	}
	if run := r.obstructingRun(e); run != nil && r.isStuck(e, run) {
		return r.describeObstruction(e, run), usualOfferWait
	}
	return r.describeMissedRuns(e), 0
}

// describeMissedRuns returns the summary of the alert about a job's missed runs, or "" if there is no such alert.
func (r *Reader) describeMissedRuns(e *state.JobEntry) string {
	if e.Paused && e.State.Stage.IsHeld() && r.isDue(e, r.Now.Add(-time.Minute)) {
		return heldMessage
	}

	skip := e.State.LastSkip
	isLatestRunSkipped := skip != nil && e.Schedule != nil && skip.Last == e.State.HandledUntil
	if isLatestRunSkipped && missedRunCauses[skip.Reason] != "" {
		return "The run scheduled for " + skip.Last.String() + " was skipped because " + missedRunCauses[skip.Reason] + "."
	}
	return ""
}

// missedRunCauses maps the skip reasons that raise an alert to their descriptions.
var missedRunCauses = map[string]string{
	core.SkipDeadline: "its starting deadline had passed",
	core.SkipNoLeader: "there was no leader",
	core.SkipRecovery: skipReasons[core.SkipRecovery],
	core.SkipLimit:    "too many runs were active or the state budget was exhausted",
}

// LabelsOf returns the labels of a job or workflow.
func LabelsOf(j *core.Job) map[string]string {
	if j.Task != nil {
		return j.Task.Labels
	}
	var definition struct{ Labels map[string]string }
	_ = json.Unmarshal(j.Definition, &definition) // on error there are no labels
	return definition.Labels
}
