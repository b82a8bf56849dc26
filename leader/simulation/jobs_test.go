package simulation

import (
	"encoding/json"
	"slices"
	"time"

	"stadion/core"
	"stadion/core/calendar"
	"stadion/core/state"
	"stadion/leader/jobrunner"
	"stadion/leader/machine"
)

const minuteMs, intervalMs = 60_000, 20_000

// clockChange describes when a time zone changed its offset, and by how many minutes.
type clockChange struct {
	zone, at string
	minutes  core.Timestamp
}

var clockChanges = []clockChange{
	{"Europe/Berlin", "2024-03-31T01:00:00Z", 60}, {"Europe/Berlin", "2024-10-27T01:00:00Z", -60},
	{"America/New_York", "2024-03-10T07:00:00Z", 60}, {"America/New_York", "2024-11-03T06:00:00Z", -60},
	{"Australia/Lord_Howe", "2024-10-05T15:30:00Z", 30}, {"Australia/Lord_Howe", "2024-04-06T15:00:00Z", -30},
	{"America/Sao_Paulo", "2018-11-04T03:00:00Z", 60},
}

var crons = []string{"* * * * *", "*/2 * * * *", "* 0-2 * * *"}

// jobClient creates, changes, starts, stops and deletes jobs around a daylight saving change.
type jobClient struct {
	w      *World
	change clockChange
	at     core.Timestamp
	zone   *time.Location
}

func newJobClient(w *World) *jobClient {
	c := &jobClient{w: w, change: clockChanges[w.rnd.IntN(len(clockChanges))]}
	c.at, _ = core.ParseTimestamp(c.change.at)
	c.zone, _ = calendar.LoadZone(c.change.zone)
	return c
}

// next returns the first scheduled time after the given one. It scans the wall clock minute by minute, independently of
// package calendar.
func (c *jobClient) next(s *core.Schedule, after core.Timestamp) core.Timestamp {
	if s.Interval != "" {
		return (after/intervalMs + 1) * intervalMs
	}

	shift := c.change.minutes * minuteMs
	for at := (after/minuteMs + 1) * minuteMs; ; at += minuteMs {
		wall := at.Time().In(c.zone)
		var due bool
		switch s.Cron {
		case crons[0]:
			due = true
		case crons[1]:
			due = wall.Minute()%2 == 0
		case crons[2]:
			due = wall.Hour() <= 2
		}

		// A skipped hour is always within the schedule, and a repeated hour has already had its runs.
		if s.Cron == crons[2] && at >= c.at && at < c.at+max(shift, -shift) {
			due = shift > 0
		}

		if due {
			return at
		}
	}
}

const (
	forbidding = "metronome/forbid"
	parentJob  = "chronos/parent"
	childJob   = "chronos/child"
	flow       = "workflow/flow"
)

var jobKeys = []core.JobKey{"metronome/plain", forbidding, parentJob, childJob, flow}

func (c *jobClient) define(key core.JobKey) *core.Job {
	rnd := c.w.rnd
	task := &core.JobTask{Cmd: new("work"), CPUs: 0.1, Mem: core.Num(32 + rnd.IntN(2)), TimeoutMs: 45_000,
		Retry: core.Retry{MaxAttempts: 1 + rnd.IntN(2), DelayMs: 1000, MaxDelayMs: 1000}}
	j := &core.Job{Key: key, Definition: []byte("{}"), Task: task, Paused: rnd.IntN(8) == 0, ForbidConcurrent: key != jobKeys[0],
		Schedule: &core.Schedule{Timing: core.Timing{Cron: crons[rnd.IntN(len(crons))], Zone: c.change.zone},
			DeadlineMs: minuteMs << rnd.IntN(4)}}

	switch key {
	case jobKeys[0]:
		j.CatchUp = []core.CatchUp{core.CatchUpLatest, core.CatchUpAll}[rnd.IntN(2)]
	case parentJob:
		j.Schedule.Timing, j.Schedule.DeadlineMs = core.Timing{Interval: "R/2000-01-01/PT20S"}, 0
	case childJob:
		j.Schedule, j.Parents = nil, []core.JobKey{parentJob}
		return j
	case flow:
		j.Task, j.Workflow = nil, &core.Workflow{Parallelism: 2,
			Parameters: map[string]core.Value{"l": {Raw: []byte("[0,1,2]"),
				Items: []json.RawMessage{{'0'}, {'1'}, {'2'}}}},
			Steps: []core.WorkflowStep{{ID: "a", Task: task, ForEach: "l"},
				{ID: "b", Task: task, After: []string{"a"}, Trigger: core.AllSucceeded}}}
	}

	if err := j.Schedule.Compile(); err != nil {
		c.w.fail("%v", err)
	}
	return j
}

func (c *jobClient) act() {
	w, l := c.w, c.w.leader
	if l.dead || l.snap == nil {
		return
	}

	key := jobKeys[w.rnd.IntN(len(jobKeys))]
	put := []*core.Job{c.define(key)}
	for _, other := range jobKeys {
		if _, ok := l.snap.Job(other); !ok && other != key {
			put = append(put, c.define(other))
		}
	}

	var cmd jobrunner.Command
	switch n := w.rnd.IntN(10); {
	case n < 2:
		cmd = jobrunner.StartRun{Job: key, SkipIfBusy: true}
	case n < 4:
		cmd = jobrunner.StopRun{Job: key}
	default:
		cmd = jobrunner.EditJobs(func(v *state.View, _ core.Timestamp) (jobrunner.JobChange, error) {
			if e, ok := v.Job(key); ok && n == 4 && !slices.Contains(v.Children(key), childJob) {
				return jobrunner.JobChange{Remove: e.Job}, nil
			}
			return jobrunner.JobChange{Put: put}, nil
		})
	}

	w.tracef("%T of %s to server %d", cmd, key, l.number)
	l.run(func() { l.step(machine.Request{Command: machine.JobCommand{Command: cmd}}) })
}
