package simulation

import (
	"cmp"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/offers"
)

const maxRuns, historyCount = 4, 3

// jobChecker verifies jobs against the events of durable batches and the tasks that agents actually run.
type jobChecker struct {
	*jobClient
	jobs  map[core.JobKey]*trackedJob
	runs  map[string]*trackedRun // by id
	order int                    // sequence number of the latest event
}

type trackedJob struct {
	*core.Job
	decided                     core.Timestamp
	successes, failures         int
	started, succeeded, skipped int // event sequence numbers
	live                        []*trackedRun
	tasks                       []*Task
}

type trackedRun struct {
	*core.JobEvent // the event of the run's start
	job            *trackedJob
	order          int
	createdAt      core.Timestamp
	ended          bool
	maxAttempts    int                // the highest limit of the later definitions
	tasks          map[string][]*Task // by step and item
}

// isPastDeadline reports whether it is too late for a run's first launch. Only scheduled runs have a deadline, and not in Chronos.
func (r *trackedRun) isPastDeadline(at core.Timestamp) bool {
	hasDeadline := r.Dialect != core.Chronos && r.Reason == core.BySchedule
	return hasDeadline && at >= r.Scheduled+core.Timestamp(r.Job.Schedule.DeadlineMs)
}

func newJobChecker(w *World) *jobChecker {
	return &jobChecker{jobClient: newJobClient(w), jobs: map[core.JobKey]*trackedJob{}, runs: map[string]*trackedRun{}}
}

// recordBatch processes the events of a durable batch.
func (c *jobChecker) recordBatch(b *machine.Batch) {
	for _, n := range b.Events {
		if e, ok := n.Body.(*core.JobEvent); ok {
			c.w.tracef("%s at %s: %s %s %s %s %s", n.Type, n.At, e.JobID, e.RunID, e.Reason, e.State, e.Message)
			c.checkEvent(n.Type, n.At, e)
		} else if n.Spec.IsRun() {
			c.w.fail("JI-10: clients of Marathon hear %s of %s", n.Type, n.Spec)
		}
	}

	for _, wr := range b.Writes {
		switch v := wr.Value.(type) {
		case *core.JobState:
			j := c.jobs[core.JobKey(wr.Key)]
			if v.HandledUntil != j.decided || v.Successes != j.successes || v.Failures != j.failures {
				c.w.fail("JI-4, JI-8: %s is stored as %+v, counted was %+v", wr.Key, v, j)
			}
		case *core.Instance:
			r := c.runs[v.Spec.Name()]
			isFirstLaunch := v.Incarnation == 1 && v.Condition == core.Provisioned
			if r != nil && isFirstLaunch && r.isPastDeadline(v.Tasks[0].StagedAt) {
				c.w.fail("%s is launched after its deadline", v.Spec)
			}
		}
	}

	// A run that has finished still blocks other runs until its tasks have terminated.
	for key, j := range c.jobs {
		j.live = slices.DeleteFunc(j.live, func(r *trackedRun) bool {
			row, _ := c.w.durable.rows["runs/"+string(key)+"/"+r.RunID].Value.(*core.Run)
			return r.ended && (row == nil || !row.Terminating)
		})
	}
}

// checkEvent checks an event of a job and applies it to the tracked job.
func (c *jobChecker) checkEvent(kind string, at core.Timestamp, e *core.JobEvent) {
	c.order++
	key := e.Dialect.Key(e.JobID)

	isChildSkipped := kind == core.RunSkipped && e.Reason == core.SkipConcurrency && key == childJob
	switch j := c.jobs[key]; {
	case kind == core.JobCreated:
		c.jobs[key] = &trackedJob{Job: &core.Job{Paused: true}}
		c.recordDefinition(c.jobs[key], at, e.Job)
	case j == nil:
		c.w.fail("JI-6: %s of %s, which is deleted", kind, key)
	case kind == core.JobUpdated:
		c.recordDefinition(j, at, e.Job)
	case kind == core.JobDeleted:
		delete(c.jobs, key)
	case kind == core.RunStarted:
		c.checkRunStarted(j, at, e)
	case kind == core.RunSkipped && e.Scheduled != 0:
		c.checkSkip(j, at, e.Skipped)
	case isChildSkipped && c.isDue(j):
		if len(j.live) == 0 {
			c.w.fail("JI-7: %s skips the success of its parent without an active run", key)
		}
		j.skipped = c.order
	case kind == core.RunFinished, kind == core.RunFailed:
		c.checkRunFinished(j, at, e)
	}
}

// checkAllDecided checks that each scheduled time up to until has been run or skipped (JI-1).
func (c *jobChecker) checkAllDecided(j *trackedJob, until core.Timestamp) {
	if j.Key == parentJob && len(j.live) > 0 { // the latest time waits for the active run
		until -= intervalMs
	}
	if j.Schedule != nil && !j.Paused && c.next(j.Schedule, j.decided) <= until {
		c.w.fail("JI-1: %s of %s is not decided at %s", c.next(j.Schedule, j.decided), j.Key, until)
	}
}

// recordDefinition records a new definition of a job, and the time from which its schedule applies.
func (c *jobChecker) recordDefinition(j *trackedJob, at core.Timestamp, to *core.Job) {
	c.checkAllDecided(j, at)

	isActivated := j.Key == "" || (j.Paused && !to.Paused)
	if isActivated {
		j.started = c.order
	}

	if to.Schedule != nil && (isActivated || to.Schedule.Timing != j.Schedule.Timing) {
		from := at
		if to.Key == parentJob { // Chronos immediately runs the latest scheduled time of a new or enabled job
			from = c.next(to.Schedule, at-intervalMs) - 1
		}
		switch {
		case j.decided > at+60_000: // a user's change repairs the effect of a clock that was ahead
			j.decided = at
		case j.decided <= from:
			j.decided = from
		default:
			j.decided = max(j.decided, at)
		}
	}

	if to.Key.Dialect() == core.Chronos { // active runs follow the new definition
		for _, r := range j.live {
			r.maxAttempts = max(r.maxAttempts, to.Task.Retry.MaxAttempts)
		}
	}

	j.Job = to
}

// checkRunStarted checks that a new run is due, and begins to track it.
func (c *jobChecker) checkRunStarted(j *trackedJob, at core.Timestamp, e *core.JobEvent) {
	switch {
	case j.Paused:
		c.w.fail("JI-6: %s starts though it is paused", j.Key)
	case e.Reason == core.ByParents && !c.isDue(j):
		c.w.fail("JI-7: %s starts without a new success of its parent", j.Key)
	case e.Reason != core.BySchedule:
		// The other runs use up no scheduled time.
	case e.Scheduled != c.next(j.Schedule, j.decided) || e.Scheduled > at:
		c.w.fail("JI-1, JI-2, JI-4: %s runs for %s at %s, decided was %s", j.Key, e.Scheduled, at, j.decided)
	default:
		j.decided = e.Scheduled
	}

	r := &trackedRun{JobEvent: e, job: j, order: c.order, createdAt: c.w.clock.now, tasks: map[string][]*Task{}}
	c.runs[e.RunID] = r
	j.live = append(j.live, r)
	j.started = c.order
	j.succeeded = 0
	c.w.Runs++
}

// isDue reports whether the parent has succeeded since the child last started or was activated.
func (c *jobChecker) isDue(child *trackedJob) bool {
	p := c.jobs[parentJob]
	return p != nil && p.succeeded > child.started
}

// checkSkip checks that a skip covers the next undecided times, and that its reason applies.
func (c *jobChecker) checkSkip(j *trackedJob, at core.Timestamp, s *core.Skip) {
	holds := map[string]bool{
		core.SkipDeadline:    s.Last+core.Timestamp(j.Schedule.DeadlineMs) <= at,
		core.SkipNoLeader:    c.next(j.Schedule, s.Last) <= at && j.CatchUp != core.CatchUpAll,
		core.SkipConcurrency: j.ForbidConcurrent && len(j.live) > 0,
		core.SkipLimit:       len(j.live) >= maxRuns,
	}
	if !holds[s.Reason] || s.First != c.next(j.Schedule, j.decided) || s.Last > at {
		c.w.fail("JI-1: %s skips %+v at %s, decided was %s", j.Key, s, at, j.decided)
	}
	j.decided = s.Last
}

func isFinished(t *Task) bool { return t.State == "TASK_FINISHED" }

// checkRunFinished checks that a run finishes once, with the outcome of its tasks. It may fail without a failed task only at its
// deadline or when an agent is lost.
func (c *jobChecker) checkRunFinished(j *trackedJob, at core.Timestamp, e *core.JobEvent) {
	r := c.runs[e.RunID]
	tasks := slices.Concat(r.tasks[""], r.tasks["b"])

	isJustified := true
	switch core.RunState(e.State) {
	case core.StateSucceeded:
		j.successes++

		// Only the success of the latest run makes a child due.
		if !slices.ContainsFunc(j.live, func(x *trackedRun) bool { return x.order > r.order }) {
			j.succeeded = c.order
		}
		isJustified = slices.ContainsFunc(tasks, isFinished)

	case core.StateFailed:
		j.failures++
		isJustified = j.Workflow != nil || c.isFailureJustified(r, tasks, at, e)

	default:
		if e.Dialect != core.Chronos {
			j.failures++
		}
		if e.Message == "the job was disabled" && r.Reason == core.BySchedule && e.Attempt == 0 {
			j.decided-- // the time is due again, which is safe only if no task has run
			isJustified = !slices.ContainsFunc(tasks, isFinished)
		}
	}

	if !isJustified || r.ended {
		c.w.fail("run %s of %s finished as %s (%s) with %d tasks; already finished: %t", e.RunID, j.Key, e.State, e.Message,
			len(tasks), r.ended)
	}
	r.ended = true
}

// isFailureJustified reports whether a run has a failed or lost task, or has run out of time.
func (c *jobChecker) isFailureJustified(r *trackedRun, tasks []*Task, at core.Timestamp, e *core.JobEvent) bool {
	mayHaveFailed := func(t *Task) bool { return !isFinished(t) || t.wasUnreachable }
	if slices.ContainsFunc(tasks, mayHaveFailed) {
		return true
	}

	hasMissedStart := r.isPastDeadline(at) && e.Attempt == 0
	return hasMissedStart || strings.Contains(e.Message, "time limit") || c.w.checker.wasUnreachable(e)
}

func (j *checker) wasUnreachable(e *core.JobEvent) bool {
	id, _ := e.TaskID.Instance()
	return j.everUnreachable[id] || e.Message == "TASK_GONE_BY_OPERATOR"
}

// checkLaunch checks a run's task when it reaches its agent.
func (c *jobChecker) checkLaunch(t *Task, info *offers.TaskInfo) {
	env := map[string]string{}
	for _, v := range info.Command.Env {
		env[v.Name] = v.Value
	}

	r, place := c.runs[env["STADION_RUN_ID"]], env["STADION_STEP"]+env["ITEM"]

	// A task that has sent no update has used up no attempt.
	begun := slices.DeleteFunc(slices.Clone(r.tasks[place]), func(x *Task) bool { return len(x.sent) == 0 })
	rivals := r.tasks[place]
	if r.Job.ForbidConcurrent && r.Job.Workflow == nil {
		rivals = r.job.tasks
	}

	// The scheduler cannot know the fate of an unreachable task, and a success after the time limit does not count.
	isKnownAlive := func(x *Task) bool { return x.Alive() && !x.wasUnreachable }
	isKnownSuccess := func(x *Task) bool { return isFinished(x) && !x.wasUnreachable && !x.timedOut }
	lacksSuccess := func(item string) bool { return !slices.ContainsFunc(r.tasks[item], isFinished) }
	switch {
	case slices.ContainsFunc(rivals, isKnownAlive):
		c.w.fail("JI-3: %s was launched while a conflicting task is alive", t.ID)
	case slices.ContainsFunc(r.tasks[place], isKnownSuccess):
		c.w.fail("JI-6, JI-9: %s repeats a task that has already succeeded", t.ID)
	case place == "" && len(begun) >= max(r.maxAttempts, r.Job.Task.Retry.MaxAttempts):
		c.w.fail("JI-2: %s is an attempt too many", t.ID)
	case place == "b" && slices.ContainsFunc([]string{"a0", "a1", "a2"}, lacksSuccess):
		c.w.fail("JI-9: %s started before the step that it depends on succeeded", t.ID)
	}

	r.tasks[place] = append(r.tasks[place], t)
	r.job.tasks = append(r.job.tasks, t)
}

// recordInstance records that the server considers an instance unreachable or past its time limit.
func (c *jobChecker) recordInstance(i *core.Instance) {
	if i.Condition == core.Unreachable {
		c.w.checker.everUnreachable[i.ID] = true
	}
	if i.KillReason == "TimeLimit" {
		cmp.Or(c.w.task(i.Tasks[0].ID), &Task{}).timedOut = true
	}
}

// checkFinalState checks the final state of all jobs after the quiet period.
func (c *jobChecker) checkFinalState(st *state.State) {
	for e := range st.Jobs("") {
		j := c.jobs[e.Key]
		c.checkAllDecided(j, c.w.leader.now()-1000)

		if len(j.live) > 0 && j.live[0].createdAt < c.w.clock.now-core.Timestamp(c.w.opt.Quiet) {
			c.w.fail("JI-5: run %s of %s does not end", j.live[0].RunID, j.Key)
		}

		// A success that the child has skipped during an active run is not made up for.
		isIdleChild := e.Key == childJob && !j.Paused && len(j.live) == 0
		if isIdleChild && c.isDue(j) && c.jobs[parentJob].succeeded > j.skipped {
			c.w.fail("JI-7: %s does not start after the success of its parent", j.Key)
		}

		if len(e.History) > 2*historyCount {
			c.w.fail("JI-8: %s has %d runs in its history", j.Key, len(e.History))
		}
	}
}
