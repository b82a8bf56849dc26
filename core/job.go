package core

import (
	"encoding/json"
	"strconv"
	"strings"
	"time"

	"stadion/core/calendar"
)

// Dialect identifies the API through which a job was created. Each API lists only its own jobs.
type Dialect string

// The supported job APIs.
const (
	Metronome Dialect = "metronome"
	Chronos   Dialect = "chronos"
	Workflows Dialect = "workflow"
)

// JobKey identifies a job across all dialects. It has the form "<dialect>/<name>".
type JobKey string

// Key returns the key of the job with the given name in this dialect.
func (d Dialect) Key(name string) JobKey { return JobKey(string(d) + "/" + name) }

// Dialect returns the API that the job belongs to.
func (k JobKey) Dialect() Dialect {
	d, _, _ := strings.Cut(string(k), "/")
	return Dialect(d)
}

// Name returns the job's ID in its own API.
func (k JobKey) Name() string {
	_, name, _ := strings.Cut(string(k), "/")
	return name
}

// JobsRoot is the path below which permissions that apply only to jobs are granted.
const JobsRoot PathID = "/jobs"

// Path returns the path against which permissions for the job are checked, for example /jobs/reports/daily for the job
// /reports/daily. Unlike the job's ID, it is not shown to users.
func (k JobKey) Path() PathID { return JobsRoot + k.ID() }

// PathInGroup converts the Path of a job to its ID, for example /jobs/shop/report to /shop/report.
// The permissions and secrets of that ID also apply to the job. Any other path is returned unchanged.
func PathInGroup(job PathID) PathID {
	if !job.IsBelow(JobsRoot) || job.IsWithin(JobsRoot+JobsRoot) {
		return job
	}
	return job[len(JobsRoot):]
}

// jobPathReplacer replaces the characters that are valid in the name of a Chronos job but not in a path.
var jobPathReplacer = strings.NewReplacer("_", "-", " ", "-", "#", "-")

// literalDot represents a dot within one segment of a job's ID in the job's name, where a plain dot separates segments. Neither
// Metronome nor Chronos allows the character, so it changes the meaning of no existing name.
const literalDot = "~"

// JobNameOf returns the name in the job APIs of the job with a valid ID, for example shop~example.report for
// /shop.example/report. JobKey.ID reverses the conversion, so a name cannot claim the permissions of another group.
func JobNameOf(id PathID) string {
	escaped := PathID(strings.ReplaceAll(string(id), ".", literalDot))
	return strings.Join(escaped.Segments(), ".")
}

// PlainJobName returns the form of a name to which the naming rules of Metronome and Chronos apply. It restores the dots in a
// result of JobNameOf, and returns any other name unchanged.
func PlainJobName(name string) string {
	if !strings.Contains(name, literalDot) {
		return name
	}

	id, err := ParsePath(string(Metronome.Key(name).ID()), Root)
	if err != nil || JobNameOf(id) != name {
		return name
	}
	return strings.ReplaceAll(name, literalDot, ".")
}

// ID returns the path by which users know the job, for example /reports/daily for the name reports.daily. Jobs of different
// dialects, and Chronos jobs with similar names, can have the same ID.
func (k JobKey) ID() PathID {
	parts := strings.Split(jobPathReplacer.Replace(strings.ToLower(k.Name())), ".")
	for n, part := range parts {
		parts[n] = strings.ReplaceAll(strings.Trim(part, "-"), literalDot, ".")
		if parts[n] == "" {
			parts[n] = "0"
		}
	}
	return PathID("/" + strings.Join(parts, "/"))
}

// Job defines a task or workflow that runs to completion, and the triggers that start it. It is immutable once shared.
type Job struct {
	Key     JobKey    `json:"key"`
	Created Timestamp `json:"created"` // distinguishes the job from a deleted job of the same name
	Version Timestamp `json:"version"`
	// Definition is the JSON object that the job's API returns, without triggers and counters.
	Definition json.RawMessage `json:"definition"`

	Task     *JobTask  `json:"task,omitempty"` // exactly one of Task and Workflow is set
	Workflow *Workflow `json:"workflow,omitempty"`

	Schedule *Schedule `json:"schedule,omitempty"` // mutually exclusive with Parents
	Parents  []JobKey  `json:"parents,omitempty"`
	Paused   bool      `json:"paused,omitempty"` // disables starts by the schedule and by parents

	CatchUp          CatchUp `json:"catchUp,omitempty"`
	ForbidConcurrent bool    `json:"forbid,omitempty"`       // no automatic start while a run is active
	SoftError        bool    `json:"softError,omitempty"`    // dependent jobs also start after a failure
	HighPriority     bool    `json:"highPriority,omitempty"` // its runs get offers before other runs
	IsChronos2       bool    `json:"chronos2,omitempty"`     // defined through the API of Chronos 2; see Rules

	OneOff *OneOff `json:"oneOff,omitempty"` // set only when the job is created

	Edits []JobEdit `json:"edits,omitempty"` // the latest changes by users, newest first
}

// OneOff marks the temporary job of a one-off command. The scheduler deletes such a job soon after its run has finished.
type OneOff struct {
	Role string `json:"role"` // Mesos role of the app whose settings the command uses
	// VolumesOf is the suspended instance on whose reservation the command runs. It is empty if the command needs no volumes.
	VolumesOf InstanceID `json:"volumesOf,omitempty"`
}

// VolumesOf returns the instance on whose volumes the job runs, or "" unless the job is such a one-off command.
func (j *Job) VolumesOf() InstanceID {
	if j.OneOff == nil {
		return ""
	}
	return j.OneOff.VolumesOf
}

// EditAction is the kind of a JobEdit. Its values are verbs in the past tense that users see.
type EditAction string

// The actions of edits.
const (
	EditCreated  EditAction = "created"
	EditRestored EditAction = "restored"
	EditChanged  EditAction = "changed"
	EditPaused   EditAction = "paused"
	EditResumed  EditAction = "resumed"
)

// JobEdit records that a user created or changed a job.
type JobEdit struct {
	At     Timestamp     `json:"at"`
	By     Author        `json:"by"`
	Action EditAction    `json:"action,omitempty"`
	Text   string        `json:"text"`             // such as "changed 2 fields"
	Fields []FieldChange `json:"fields,omitempty"` // with secret values hidden
}

// UnmarshalJSON decodes an edit. Version 0.1.0 stores no action, but begins the text with it.
func (e *JobEdit) UnmarshalJSON(data []byte) error {
	type plain JobEdit
	if err := json.Unmarshal(data, (*plain)(e)); err != nil {
		return err
	}

	if verb, _, hasObject := strings.Cut(e.Text, " "); hasObject && e.Action == "" {
		e.Action = EditAction(verb)
	}
	return nil
}

// FieldChange is a value that differs between two definitions. From or To is empty if that definition lacks the value.
type FieldChange struct {
	Name string `json:"name"` // such as "image", "env.PORT" or "healthChecks[0].path"
	From string `json:"from,omitempty"`
	To   string `json:"to,omitempty"`
	// Lines is the unified diff of a value that From and To cannot show in full, such as a configuration file. A line that
	// starts with "-" is removed, and a line that starts with "+" is added.
	Lines []string `json:"lines,omitempty"`
}

// CatchUp is the policy that decides which missed scheduled times of a job still start a run.
type CatchUp string

// The catch-up policies.
const (
	CatchUpLatest CatchUp = ""
	CatchUpNone   CatchUp = "none"
	CatchUpAll    CatchUp = "all"
)

// JobTask defines the task that a run launches and the policy for retrying it. It uses the same field types as App.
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

	// DefaultArguments are the trailing words of Cmd or Args that the arguments of a manual run replace.
	DefaultArguments []string `json:"defaultArguments,omitempty"`

	Executor string `json:"executor,omitempty"` // shell command of a custom Mesos executor
	Data     string `json:"data,omitempty"`     // data passed to the custom executor
	Async    bool   `json:"async,omitempty"`    // the result is reported by an API call, not by the task's status

	Retry Retry `json:"retry"`
	// TimeoutMs limits each attempt, measured from when its task starts running. It is 0 if there is no timeout.
	TimeoutMs int64 `json:"timeoutMs,omitempty"`
}

// Retry specifies whether and when a run is retried after a failed attempt.
type Retry struct {
	MaxAttempts int     `json:"attempts,omitempty"` // maximum, including the first attempt; 0 for no limit
	DelayMs     int64   `json:"pauseMs,omitempty"`  // delay after the first failure
	Factor      float64 `json:"factor,omitempty"`   // multiplies the delay after each further failure
	MaxDelayMs  int64   `json:"maxPauseMs,omitempty"`
	DeadlineMs  int64   `json:"withinMs,omitempty"` // time limit from the run's creation; 0 for no limit
}

// App converts the task to the definition of an app with one instance. The app shares its maps and slices with the
// task.
func (t *JobTask) App(id PathID) *App {
	a := &App{
		ID:                         id,
		Instances:                  1,
		Cmd:                        t.Cmd,
		Args:                       t.Args,
		User:                       t.User,
		CPUs:                       t.CPUs,
		Mem:                        t.Mem,
		Disk:                       t.Disk,
		GPUs:                       t.GPUs,
		Env:                        t.Env,
		Secrets:                    t.Secrets,
		Labels:                     t.Labels,
		Constraints:                t.Constraints,
		Fetch:                      t.Fetch,
		Container:                  t.Container,
		Networks:                   t.Networks,
		Executor:                   t.Executor,
		TaskKillGracePeriodSeconds: t.GraceSeconds,
	}
	if len(a.Networks) == 0 {
		a.Networks = []Network{{Mode: NetworkHost}}
	}
	return a
}

// Timing defines the scheduled times of a job. Either Cron or Interval is set.
type Timing struct {
	Cron     string    `json:"cron,omitempty"`
	Interval string    `json:"interval,omitempty"` // ISO 8601 repeating interval
	Zone     string    `json:"zone,omitempty"`
	Since    Timestamp `json:"since,omitzero"` // start time for an interval that specifies none
	// IsBounded makes the count of an interval limit its scheduled times instead of its runs.
	IsBounded bool `json:"bounded,omitempty"`
}

// Schedule is a job's time-based trigger. Compile must be called before the schedule is used. UnmarshalJSON calls it
// automatically.
type Schedule struct {
	ID string `json:"id,omitempty"`
	Timing
	DeadlineMs int64 `json:"deadlineMs,omitempty"` // how late a run may start; 0 for no limit

	Calendar calendar.Calendar `json:"-"`
}

// Compile builds the Calendar and normalizes Cron. It returns an error if the timing is invalid.
func (s *Schedule) Compile() error {
	if s.Interval != "" {
		return s.compileInterval()
	}
	return s.compileCron()
}

func (s *Schedule) compileInterval() error {
	var zone *time.Location
	if s.Zone != "" {
		zone, _ = calendar.LoadChronosZone(s.Zone) // An unknown zone means UTC; see HasUnknownZone.
	}
	interval, err := calendar.ParseInterval(s.Interval, zone, s.Since.Time())
	if err != nil {
		return err
	}

	interval.IsBounded = s.IsBounded
	s.Calendar = interval
	return nil
}

func (s *Schedule) compileCron() error {
	zone, err := calendar.LoadZone(s.Zone)
	if err != nil {
		return err
	}
	c, err := calendar.ParseCron(s.Cron, zone)
	if err != nil {
		return err
	}

	s.Calendar = c
	s.Cron = c.String()
	return nil
}

// HasUnknownZone reports whether the schedule names a time zone that Chronos does not recognize. Such a schedule runs
// in UTC.
func (s *Schedule) HasUnknownZone() bool {
	_, isKnown := calendar.LoadChronosZone(s.Zone)
	return s.Interval != "" && !isKnown
}

// UnmarshalJSON decodes the schedule and compiles it.
func (s *Schedule) UnmarshalJSON(b []byte) error {
	type fields Schedule
	if err := json.Unmarshal(b, (*fields)(s)); err != nil {
		return err
	}
	return s.Compile()
}

// Next returns the first scheduled time after the given time, or zero if there is none.
func (s *Schedule) Next(after Timestamp) Timestamp {
	return timestampOrZero(s.Calendar.Next(after.Time()))
}

// Last returns the latest scheduled time in (after, until], or zero if there is none.
func (s *Schedule) Last(after, until Timestamp) Timestamp {
	return timestampOrZero(calendar.Last(s.Calendar, after.Time(), until.Time()))
}

// NextDue returns the first scheduled time that has been neither run nor skipped, or zero if the schedule is exhausted.
func (s *Schedule) NextDue(st *JobState) Timestamp {
	if i, ok := s.Calendar.(*calendar.Interval); ok && i.Count != calendar.Forever && st.ScheduledRuns >= i.Count {
		return 0
	}
	return s.Next(st.HandledUntil)
}

// Remaining returns the part of an interval that has not been handled, in the form R<runs left>/<next time>/<period>. It
// returns "" for a cron schedule.
func (s *Schedule) Remaining(st *JobState) string {
	i, ok := s.Calendar.(*calendar.Interval)
	if !ok {
		return ""
	}

	passed := i.CountUntil(st.HandledUntil.Time())
	next := i.Occurrence(passed)

	var count string
	switch {
	case s.NextDue(st) == 0:
		count = "0"
	case i.Count == calendar.Forever:
		count = ""
	case i.IsBounded:
		count = strconv.Itoa(i.Count - passed)
	default:
		count = strconv.Itoa(i.Count - st.ScheduledRuns)
	}

	period := s.Interval[strings.LastIndexByte(s.Interval, '/'):]
	return "R" + count + "/" + next.Format(calendar.StartLayout) + period
}

// AssumeRuns advances st to the given time, as if every scheduled time until then had started a run. It returns the
// last of these times, or zero if there is none.
func (s *Schedule) AssumeRuns(st *JobState, until Timestamp) Timestamp {
	due := s.NextDue(st)
	if due == 0 || due > until {
		return 0
	}

	last := s.Last(st.HandledUntil, until)
	if i, ok := s.Calendar.(*calendar.Interval); ok {
		handled := i.CountUntil(st.HandledUntil.Time())
		runs := i.CountUntil(last.Time()) - handled
		if i.Count != calendar.Forever {
			runs = min(runs, i.Count-st.ScheduledRuns)
		}
		st.ScheduledRuns += runs
		last = NewTimestamp(i.Occurrence(handled + runs - 1))
	}

	st.HandledUntil = last
	return last
}

func timestampOrZero(t time.Time) Timestamp {
	if t.IsZero() {
		return 0
	}
	return NewTimestamp(t)
}

// JobCounters summarize the results of a job's runs. They remain exact when old runs are deleted from the history.
type JobCounters struct {
	Successes           int       `json:"successCount"`
	Failures            int       `json:"failureCount"`
	ConsecutiveFailures int       `json:"failuresSinceSuccess"`
	LastSuccess         Timestamp `json:"lastSuccessAt,omitzero"`
	LastFailure         Timestamp `json:"lastFailureAt,omitzero"`
}

// JobState is the part of a job that changes with each run.
type JobState struct {
	JobCounters
	HandledUntil  Timestamp `json:"decided,omitzero"`  // all scheduled times up to this one were run or skipped
	ScheduledRuns int       `json:"fired,omitempty"`   // number of runs that the current Timing has started
	LatestRunID   string    `json:"latest,omitempty"`  // ID of the most recently started run
	Skipped       int       `json:"skipped,omitempty"` // sum of Count over all skips
	LastSkip      *Skip     `json:"lastSkip,omitempty"`
	// StartedTick and SucceededTick record when the latest run started and when it succeeded. Each is 0 until that
	// event has happened. Both are values of a logical clock that all jobs share, because timestamps from different
	// leaders cannot be ordered reliably.
	StartedTick   uint64 `json:"started,omitempty"`
	SucceededTick uint64 `json:"succeeded,omitempty"`
	// Scope is the scope of the last user with restricted permissions who changed or started the job. Runs and workflow
	// steps that start automatically count against that user's share of the state budget.
	Scope Scope `json:"scope,omitempty"`
	// Engine is the name of the job's stored engine, or empty if there is none. See VersionInfo.Engine.
	Engine string `json:"engine,omitempty"`
	// Stage is the job's place in a migration. Resuming the job clears it.
	Stage JobStage `json:"stage,omitempty"`
	// SucceededParents lists the parents that succeeded in the old scheduler after the job's last run there.
	SucceededParents []JobKey `json:"succeededParents,omitempty"`
}

// JobStage records whether Stadion or the old scheduler, Metronome or Chronos, holds the current state of a migrated
// job. It is empty for a job that belongs to Stadion.
type JobStage string

// The stages of a migration.
const (
	StageDisabled JobStage = "disabled" // a copy of a job that a user has disabled in the old scheduler
	StageCopied   JobStage = "copied"   // a copy of a job that the old scheduler runs
	StageHeldOld  JobStage = "heldOld"  // suspended by a handover; the old scheduler has the current state
	StageHeldNew  JobStage = "heldNew"  // suspended by a handover; Stadion has the current state
)

// IsHeld reports whether a handover has suspended the job and still has to enable it in one of the schedulers.
func (s JobStage) IsHeld() bool { return s == StageHeldOld || s == StageHeldNew }

// IsCopy reports whether the old scheduler holds the job's current state.
func (s JobStage) IsCopy() bool { return s == StageDisabled || s == StageCopied || s == StageHeldOld }

// IsAheadOf reports whether HandledUntil is more than a minute later than now. That happens only if a leader's clock
// was wrong.
func (st *JobState) IsAheadOf(now Timestamp) bool { return st.HandledUntil > now.Add(time.Minute) }

// Skip records scheduled times at which a job did not run.
type Skip struct {
	Reason string    `json:"reason"`
	First  Timestamp `json:"first"`
	Last   Timestamp `json:"last"`
	Count  int       `json:"count"` // capped at MaxSkipCount
}

// MaxSkipCount limits the effort of counting the scheduled times of a Skip.
const MaxSkipCount = 100

// The values of Skip.Reason.
const (
	SkipConcurrency = "concurrency"
	SkipDeadline    = "deadline"
	SkipLimit       = "limit"
	SkipDisabled    = "disabled"
	SkipNoLeader    = "no_leader"
	SkipMigration   = "migration"
	SkipRecovery    = "recovery"
)

// The event types whose body is a *JobEvent.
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

// JobEventTypes lists all event types whose body is a *JobEvent.
var JobEventTypes = []string{JobCreated, JobUpdated, JobDeleted, JobDisabled, RunStarted, RunUpdated, RunFinished,
	RunFailed, RunSkipped, RunFailing, WorkflowUpdated}

// JobEvent is the body of the events of jobs and runs.
type JobEvent struct {
	Dialect    Dialect         `json:"dialect"`
	JobID      string          `json:"jobId"`
	Definition json.RawMessage `json:"definition,omitempty"`
	RunID      string          `json:"runId,omitempty"`
	Reason     string          `json:"reason,omitempty"` // why the run was started or skipped
	Scheduled  Timestamp       `json:"scheduledAt,omitzero"`
	Step       string          `json:"step,omitempty"`
	// State is the state of the task. If the event has no task, it is the state of the step or run.
	State   string `json:"state,omitempty"`
	Attempt int    `json:"attempt,omitempty"`
	TaskID  TaskID `json:"taskId,omitempty"`
	Message string `json:"message,omitempty"`
	Skipped *Skip  `json:"skipped,omitempty"`

	// Job and Counters are the job and its counters at the time of the event. They are used for notifications.
	Job      *Job        `json:"-"`
	Counters JobCounters `json:"-"`
}
