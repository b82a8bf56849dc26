package jobs

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"stadion/core"
	"stadion/core/redact"
	"stadion/core/state"
	"stadion/marathonapi/status/explain"
	"stadion/marathonapi/types"
)

// maxExplained limits the number of waiting runs that are explained in detail in one response. Each explanation is expensive, because it
// compares the run with the last offer of every agent.
const maxExplained = 5

// Explanation describes why a job is or is not running.
type Explanation struct {
	ID        string         `json:"id"`
	Text      string         `json:"text"`
	NextRunAt core.Timestamp `json:"nextRunAt,omitzero"`
	// DecidedUntil is the time up to which the scheduler has started or skipped every run that was due.
	DecidedUntil   core.Timestamp       `json:"decidedUntil,omitzero"`
	LastSkip       *core.Skip           `json:"lastSkip,omitempty"`
	MissingParents []string             `json:"missingParents,omitempty"`
	Runs           []types.Run          `json:"runs"`             // the active runs
	Offers         *explain.Explanation `json:"offers,omitempty"` // for the first run that waits for an offer
	// Failure describes the latest failed run or attempt. It is nil if a later run has succeeded.
	Failure *core.Diagnosis `json:"failure,omitempty"`
	// PrecedingEditAt is the time of an edit before that failure, since which the job has not succeeded. It is 0 if there is none.
	PrecedingEditAt core.Timestamp `json:"precedingEditAt,omitzero"`
}

// Explain describes when a job starts next or why it does not, and what its active runs are waiting for.
func (r *Reader) Explain(job *state.JobEntry) Explanation {
	x := Explanation{
		ID:             job.Key.Name(),
		Text:           r.describeNextStart(job),
		NextRunAt:      nextRunAt(job),
		DecidedUntil:   job.State.HandledUntil,
		LastSkip:       job.State.LastSkip,
		MissingParents: Names(r.View.MissingParents(job)),
		Runs:           r.Runs(job.Active()),
	}
	for _, run := range job.Active() {
		if i := r.View.InstanceOfRun(run); i != nil && i.IsScheduled() {
			x.Offers = r.explainOffers(i)
			break
		}
	}

	// A waiting run comes first, because it is the most likely reason for the request.
	x.Failure, x.PrecedingEditAt = r.latestFailure(job)

	if n := slices.IndexFunc(x.Runs, func(run types.Run) bool { return run.WaitsFor != "" }); n >= 0 {
		x.Text = fmt.Sprintf("Run %s: %s. %s", x.Runs[n].ID, strings.TrimSuffix(x.Runs[n].WaitsFor, "."), x.Text)
	} else {
		x.Text = r.describeWaitingElement(job) + x.Text
	}

	if s := job.Schedule; s != nil && s.HasUnknownZone() {
		x.Text += fmt.Sprintf(" Chronos does not know the time zone %q, so the schedule uses UTC.", s.Zone)
	}
	if s := x.LastSkip; s != nil {
		x.Text += fmt.Sprintf(" The run scheduled for %s was skipped because %s.", s.Last, skipReasons[s.Reason])
	}
	if run := r.obstructingRun(job); run != nil {
		x.Text += " " + r.describeObstruction(job, run)
	}
	return x
}

// describeWaitingElement returns a sentence, followed by a space, about the first element of a workflow that waits for
// an offer. It returns "" if there is no such element.
func (r *Reader) describeWaitingElement(job *state.JobEntry) string {
	if job.Workflow == nil {
		return ""
	}

	for _, run := range job.Active() {
		for _, step := range job.Workflow.Steps {
			for element := range r.View.Elements(r.View.Step(run, step.ID)) {
				if i := r.View.InstanceOfRun(element); i != nil && i.IsScheduled() {
					return fmt.Sprintf("Run %s, step %s: %s. ", run.ID, step.ID, r.describeWait(element))
				}
			}
		}
	}
	return ""
}

// skipReasons holds a clause for each reason of a core.Skip.
var skipReasons = map[string]string{
	core.SkipConcurrency: "another run was still active",
	core.SkipDeadline:    "its starting deadline had passed",
	core.SkipLimit:       "too many runs were due or still active",
	core.SkipDisabled:    "the job was disabled",
	core.SkipNoLeader:    "there was no leader at that time",
	core.SkipMigration:   "the job was being migrated",
	core.SkipRecovery:    "the cluster was recovered from an older backup, which does not show whether the job has run",
}

// describeNextStart returns sentences about the next start of a job and about its deleted prerequisites. Those replace the next start,
// unless the job is a workflow.
func (r *Reader) describeNextStart(job *state.JobEntry) string {
	problem := r.describeDeletedPrerequisites(job)
	if problem != "" && job.Workflow == nil {
		return problem
	}
	return strings.TrimSpace(r.describeTrigger(job) + " " + problem)
}

// describeTrigger returns a sentence about the event that starts the next run of a job, or about the reason why no run will start.
func (r *Reader) describeTrigger(job *state.JobEntry) string {
	blocking := r.View.BlockingRun(job)
	missing := r.View.MissingParents(job)

	switch {
	case job.Paused && job.State.Stage.IsHeld():
		return heldMessage
	case job.Schedule != nil && job.Schedule.NextDue(&job.State) == 0:
		return "The schedule has no more runs."
	case job.Paused:
		return "The job is paused and will not start automatically."
	case job.Schedule != nil && job.State.IsAheadOf(r.Now):
		return fmt.Sprintf("The job will not start before %s, because an earlier leader's clock was ahead. "+
			"Resume the job to schedule it from the current time.", nextRunAt(job))
	case job.Schedule != nil && blocking != nil:
		return fmt.Sprintf("The next run starts at %s, if run %s has finished.", nextRunAt(job), blocking.ID)
	case job.Schedule != nil:
		return fmt.Sprintf("The next run starts at %s.", nextRunAt(job))
	case len(missing) > 0:
		return "The job starts after the next successful run of " + strings.Join(IDs(missing), " and ") + "."
	case len(job.Parents) > 0:
		return "The parent jobs have succeeded. The next run starts when an active run finishes."
	}
	return "The job has no schedule and no parents, so it runs only when started manually."
}

// usualOfferWait is how long a new run may wait for an offer before the lack of offers is reported as a problem.
const usualOfferWait = 5 * time.Second

// describeWait returns a clause with the reason why a run cannot start or finish. It returns "" if the run is not waiting.
func (r *Reader) describeWait(run *core.Run) string {
	switch {
	case run.Terminating:
		return "one of its tasks is still being killed"
	case run.Stopping:
		return "it was stopped and is waiting for its cleanup steps"
	case run.AwaitingReport:
		return "its task has exited but has not reported its result"
	}

	i := r.View.InstanceOfRun(run)
	if i == nil {
		return r.describeWaitForLaunch(run)
	}

	switch {
	case i.Condition == core.Unreachable:
		return fmt.Sprintf("agent %s has been unreachable since %s; the task may still be running", i.Agent.Host,
			i.UnreachableSince())
	case i.Condition.IsLaunching():
		return cmp.Or(explain.Postponement(i), "its task is starting on "+i.Agent.Host)
	case i.IsScheduled():
		return r.describeWaitForOffer(run, i)
	}
	return ""
}

// describeWaitForOffer is like describeWait, but for a run whose instance is in the launch queue.
func (r *Reader) describeWaitForOffer(run *core.Run, i *core.Instance) string {
	text := "it is waiting for an agent"
	if x := r.explainOffers(i); x != nil && (x.WaitingFor != "offers" || r.Now.Sub(i.QueuedAt) >= usualOfferWait) {
		text = x.Text
	}

	// The explanation of the offers does not know the reservation, so only its other reasons apply to a command on volumes.
	if owner, exists := r.View.Instance(i.VolumesOf); exists {
		if x := r.explainOffers(i); x == nil || slices.Contains([]explain.WaitingFor{"offers", "resources", "reservation"}, x.WaitingFor) {
			return "it is waiting for agent " + owner.Agent.Host + " to offer the volumes"
		}
	}

	// A one-off command can have a role of its own, which may be the reason that it gets no offer. Other jobs use the server's role.
	if e, exists := r.View.Job(run.Job); exists && e.OneOff != nil && i.Role != "*" {
		text += "; the command has the role " + i.Role
	}
	return text
}

// describeWaitForLaunch is like describeWait, but for a run that has no instance.
func (r *Reader) describeWaitForLaunch(run *core.Run) string {
	switch {
	case r.View.BlockingTask(run.Job) != "":
		return "it is waiting for " + r.describeBlockingTask(run.Job)
	case run.RetryAt == 0:
		return ""
	case run.Attempts == 0 && run.Message != "":
		return "the next launch starts at " + run.RetryAt.String() + "; " + redact.String(run.Message)
	}
	return "the next attempt starts at " + run.RetryAt.String()
}

// explainOffers explains why an instance is waiting for an offer. It returns nil once maxExplained other instances have
// been explained for this response.
func (r *Reader) explainOffers(i *core.Instance) *explain.Explanation {
	if r.explained == nil {
		r.explained = map[*core.Instance]*explain.Explanation{}
	}

	if r.explained[i] == nil && len(r.explained) < maxExplained {
		r.explained[i] = explain.Explain(r.View, r.Offers, r.View.RequirementsOfRun(i), r.Now, r.CanView)
		r.explained[i].AddAgentsNeeded(r.AgentsNeeded)
		r.explained[i].Diagnosis = nil // The diagnosis is worded for apps and suggests actions that do not apply to jobs.
	}
	return r.explained[i]
}

// describeStepWait returns a clause with the reason why a step of a workflow has not started all its elements. It returns "" if the step
// has started them or has finished.
func (r *Reader) describeStepWait(w *core.Workflow, run *core.Run, s *core.StepRun) string {
	switch {
	case s.IsDone(), s.State == core.StateRunning && s.Next == s.Total:
		return ""
	case run.Paused:
		return "the run is paused"
	case s.State == core.StateRunning && countActiveElements(r.View, w, run) < w.Parallelism:
		return fmt.Sprintf("%d elements are waiting for other runs of the workflow to launch their elements, "+
			"or for free space in the state budget", s.Total-s.Next)
	case s.State == core.StateRunning:
		return fmt.Sprintf("%d elements are queued because parallelism is %d", s.Total-s.Next, w.Parallelism)
	}

	var pending []string
	ancestors := w.Ancestors(s.ID)
	for _, other := range w.Steps {
		if ancestors[other.ID] && !r.View.Step(run, other.ID).IsDone() {
			pending = append(pending, other.ID)
		}
	}
	if len(pending) == 0 {
		return "it is waiting for free space in the state budget"
	}
	return "it is waiting for " + strings.Join(pending, ", ") + " to finish"
}

// countActiveElements counts the elements of a run that have been created and have not finished.
func countActiveElements(v *state.View, w *core.Workflow, run *core.Run) (n int) {
	for _, step := range w.Steps {
		n += v.Step(run, step.ID).ActiveElements()
	}
	return n
}
