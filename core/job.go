package core

import (
	"encoding/json"
	"strings"
	"time"

	"stadion/core/calendar"
)

// Dialect names the API through which a job was made. Each lists its own jobs only.
type Dialect string

// The dialects.
const (
	Metronome Dialect = "metronome"
	Chronos   Dialect = "chronos"
	Workflows Dialect = "workflow"
)

// JobKey is "<dialect>/<name>".
type JobKey string

// Key is the key of the dialect's job of that name.
func (d Dialect) Key(name string) JobKey { return JobKey(string(d) + "/" + name) }

// Dialect is the API that the job belongs to.
func (k JobKey) Dialect() Dialect {
	d, _, _ := strings.Cut(string(k), "/")
	return Dialect(d)
}

// Name is the job's id in its own API.
func (k JobKey) Name() string {
	_, name, _ := strings.Cut(string(k), "/")
	return name
}

// JobsRoot is the id below which rights on jobs are given.
const JobsRoot PathID = "/jobs"

// Path is the id on which rights to the job are asked: /jobs/reports/daily for reports.daily.
func (k JobKey) Path() PathID { return JobsRoot + k.segments() }

// pathCharacters replaces the characters that are valid in the name of a Chronos job but not in a path.
var pathCharacters = strings.NewReplacer("_", "-", " ", "-", "#", "-")

// segments converts the job's name to a valid path. Different names can have the same path.
func (k JobKey) segments() PathID {
	parts := strings.Split(pathCharacters.Replace(strings.ToLower(k.Name())), ".")
	for n, part := range parts {
		if parts[n] = strings.Trim(part, "-"); parts[n] == "" {
			parts[n] = "0"
		}
	}
	return PathID("/" + strings.Join(parts, "/"))
}

// Job is something to run to its end, with what triggers it (jobs.md 2). It is immutable once shared.
type Job struct {
	Key     JobKey    `json:"key"`
	Created Timestamp `json:"created"` // tells it from an earlier job of the same name
	Version Timestamp `json:"version"`
	// Definition is the JSON object that its API answers with, but for triggers and counters.
	Definition json.RawMessage `json:"definition"`

	Task     *JobTask  `json:"task,omitempty"` // either this or Workflow
	Workflow *Workflow `json:"workflow,omitempty"`

	Schedule *Schedule `json:"schedule,omitempty"` // not together with Parents
	Parents  []JobKey  `json:"parents,omitempty"`
	Paused   bool      `json:"paused,omitempty"` // neither schedule nor parents start it

	CatchUp      CatchUp `json:"catchUp,omitempty"`
	Forbid       bool    `json:"forbid,omitempty"`       // it does not start by itself beside a run of its own
	SoftError    bool    `json:"softError,omitempty"`    // its children start after a failure too
	HighPriority bool    `json:"highPriority,omitempty"` // its runs get offers before other runs
}

// CatchUp says which instants run that were missed (jobs.md 5).
type CatchUp string

// The ways to catch up.
const (
	CatchUpLatest CatchUp = ""
	CatchUpNone   CatchUp = "none"
	CatchUpAll    CatchUp = "all"
)

// JobTask is what a run launches, in the value types of apps, and how often it tries.
type JobTask struct {
	Cmd          *string             `json:"cmd,omitempty"`
	Args         []string            `json:"args,omitempty"`
	User         *string             `json:"user,omitempty"`
	CPUs         Num                 `json:"cpus"`
	Mem          Num                 `json:"mem"`
	Disk         Num                 `json:"disk,omitempty"`
	GPUs         int                 `json:"gpus,omitempty"`
	Env          map[string]EnvValue `json:"env,omitempty"`
	Secrets      map[string]Secret   `json:"secrets,omitempty"`
	Labels       map[string]string   `json:"labels,omitempty"`
	Constraints  []Constraint        `json:"constraints,omitempty"`
	Fetch        []Artifact          `json:"fetch,omitempty"`
	Container    *Container          `json:"container,omitempty"`
	Networks     []Network           `json:"networks,omitempty"`
	GraceSeconds *int                `json:"graceSeconds,omitempty"`

	Executor string `json:"executor,omitempty"` // shell command of an own Mesos executor
	Data     string `json:"data,omitempty"`     // for that executor
	Async    bool   `json:"async,omitempty"`    // the result is not the task's, but reported by a call

	Retry     Retry `json:"retry"`
	TimeoutMs int64 `json:"timeoutMs,omitempty"` // of one attempt, from when it runs; 0: none
}

// Retry says whether and when a run whose attempt has failed tries again.
type Retry struct {
	Attempts   int     `json:"attempts,omitempty"` // with the first; 0: no bound
	PauseMs    int64   `json:"pauseMs,omitempty"`  // after the first failure
	Factor     float64 `json:"factor,omitempty"`   // by which each pause is longer
	MaxPauseMs int64   `json:"maxPauseMs,omitempty"`
	WithinMs   int64   `json:"withinMs,omitempty"` // from the creation of the run; 0: no end
}

// App returns the task as the definition of one instance. Its maps and slices are shared with the task.
func (t *JobTask) App(id PathID) *App {
	a := &App{ID: id, Instances: 1, Cmd: t.Cmd, Args: t.Args, User: t.User, CPUs: t.CPUs, Mem: t.Mem, Disk: t.Disk,
		GPUs: t.GPUs, Env: t.Env, Secrets: t.Secrets, Labels: t.Labels, Constraints: t.Constraints,
		Fetch: t.Fetch, Container: t.Container, Networks: t.Networks, Executor: t.Executor,
		TaskKillGracePeriodSeconds: t.GraceSeconds}
	if len(a.Networks) == 0 {
		a.Networks = []Network{{Mode: NetworkHost}}
	}
	return a
}

// Timing is the instants of a schedule: either Cron or Interval.
type Timing struct {
	Cron     string    `json:"cron,omitempty"`
	Interval string    `json:"interval,omitempty"` // of ISO 8601
	Zone     string    `json:"zone,omitempty"`
	Since    Timestamp `json:"since,omitzero"` // the start of an interval that names none
}

// Schedule is when a job starts by the clock. Compile must have been called; reading it from JSON does.
type Schedule struct {
	ID string `json:"id,omitempty"`
	Timing
	DeadlineMs int64 `json:"deadlineMs,omitempty"` // how late a run may be launched; 0: however late

	Calendar calendar.Calendar `json:"-"`
}

// Compile builds the Calendar and normalizes Cron. It returns an error if the timing is invalid.
func (s *Schedule) Compile() (err error) {
	var zone *time.Location
	if s.Interval != "" {
		if s.Zone != "" {
			zone, _ = calendar.ChronosZone(s.Zone)
		}
		s.Calendar, err = calendar.ParseInterval(s.Interval, zone, s.Since.Time())
		return err
	}
	if zone, err = calendar.Zone(s.Zone); err != nil {
		return err
	}
	c, err := calendar.ParseCron(s.Cron, zone)
	if err == nil {
		s.Calendar, s.Cron = c, c.String()
	}
	return err
}

// HasUnknownZone reports whether the schedule runs in UTC because Chronos does not know the name of its zone.
func (s *Schedule) HasUnknownZone() bool {
	_, isKnown := calendar.ChronosZone(s.Zone)
	return s.Interval != "" && !isKnown
}

// UnmarshalJSON reads and compiles.
func (s *Schedule) UnmarshalJSON(b []byte) error {
	type fields Schedule
	if err := json.Unmarshal(b, (*fields)(s)); err != nil {
		return err
	}
	return s.Compile()
}

// Next is the first instant later than a time; zero when there is none.
func (s *Schedule) Next(after Timestamp) Timestamp { return instant(s.Calendar.Next(after.Time())) }

// Last is the latest instant in (after, until]; zero when there is none.
func (s *Schedule) Last(after, until Timestamp) Timestamp {
	return instant(calendar.Last(s.Calendar, after.Time(), until.Time()))
}

// Due is the first instant that is not decided; zero when the schedule has ended.
func (s *Schedule) Due(st *JobState) Timestamp {
	if i, ok := s.Calendar.(*calendar.Interval); ok && i.Count != calendar.Forever && st.Fired >= i.Count {
		return 0
	}
	return s.Next(st.Decided)
}

func instant(t time.Time) Timestamp {
	if t.IsZero() {
		return 0
	}
	return At(t)
}

// JobCounters say how the runs of a job went. They stay exact when history is dropped.
type JobCounters struct {
	Successes   int       `json:"successCount"`
	Failures    int       `json:"failureCount"`
	InARow      int       `json:"failuresSinceSuccess"`
	LastSuccess Timestamp `json:"lastSuccessAt,omitzero"`
	LastFailure Timestamp `json:"lastFailureAt,omitzero"`
}

// JobState is the part of a job that changes with each run.
type JobState struct {
	JobCounters
	Decided  Timestamp `json:"decided,omitzero"`  // every instant up to here has run or was skipped (jobs.md 4)
	Fired    int       `json:"fired,omitempty"`   // runs that the present timing has started
	Latest   string    `json:"latest,omitempty"`  // id of the run that was started last
	Skipped  int       `json:"skipped,omitempty"` // the sum of all Counts
	LastSkip *Skip     `json:"lastSkip,omitempty"`
	// Started and Succeeded are the latest run's start and its success, 0 without one, on a logical clock that all
	// jobs share: the clocks of two leaders could not say which came first.
	Started   uint64 `json:"started,omitempty"`
	Succeeded uint64 `json:"succeeded,omitempty"`
	// Scope is that of the last restricted user who changed or started the job. Runs and workflow steps that start
	// without a request count against that user's share of the state budget.
	Scope Scope `json:"scope,omitempty"`
}

// IsAheadOf reports whether the schedule has advanced to a time more than a minute after now. That happens only when a
// leader's clock was wrong.
func (st *JobState) IsAheadOf(now Timestamp) bool { return st.Decided > now.Add(time.Minute) }

// Skip tells of instants that did not run.
type Skip struct {
	Reason string    `json:"reason"`
	First  Timestamp `json:"first"`
	Last   Timestamp `json:"last"`
	Count  int       `json:"count"` // 100 stands for more too
}

// The reasons of a Skip.
const (
	SkipConcurrency = "concurrency"
	SkipDeadline    = "deadline"
	SkipLimit       = "limit"
	SkipDisabled    = "disabled"
	SkipNoLeader    = "no_leader"
)

// The types of events whose body is a *JobEvent (jobs.md 10).
const (
	JobCreated      = "job_created"
	JobUpdated      = "job_updated"
	JobDeleted      = "job_deleted"
	JobDisabled     = "job_disabled"
	RunStarted      = "job_run_started"
	RunUpdated      = "job_run_updated"
	RunFinished     = "job_run_finished"
	RunFailed       = "job_run_failed"
	RunSkipped      = "job_run_skipped"
	RunFailing      = "job_run_failing"
	WorkflowUpdated = "workflow_run_updated"
)

// JobEventTypes lists them.
var JobEventTypes = []string{JobCreated, JobUpdated, JobDeleted, JobDisabled, RunStarted, RunUpdated, RunFinished,
	RunFailed, RunSkipped, RunFailing, WorkflowUpdated}

// JobEvent is the body of the events of jobs and runs.
type JobEvent struct {
	Dialect    Dialect         `json:"dialect"`
	JobID      string          `json:"jobId"`
	Definition json.RawMessage `json:"definition,omitempty"`
	RunID      string          `json:"runId,omitempty"`
	Reason     string          `json:"reason,omitempty"` // of the run or of the skip
	Scheduled  Timestamp       `json:"scheduledAt,omitzero"`
	Step       string          `json:"step,omitempty"`
	State      string          `json:"state,omitempty"` // of the task, else of the step, else of the run
	Attempt    int             `json:"attempt,omitempty"`
	TaskID     TaskID          `json:"taskId,omitempty"`
	Message    string          `json:"message,omitempty"`
	Skipped    *Skip           `json:"skipped,omitempty"`

	// Job and Counters are as of the event, for notifications.
	Job      *Job        `json:"-"`
	Counters JobCounters `json:"-"`
}
