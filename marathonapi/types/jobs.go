package types

import (
	"encoding/json"

	"stadion/core"
)

// MaxRecentRuns is the maximum number of runs in a JobSummary.
const MaxRecentRuns = 30

// JobList is the response of GET /v2/jobs. Jobs whose last run failed come first, followed by those with another problem.
// Each set is sorted by name.
type JobList struct {
	Total  int          `json:"total"`  // matching jobs on all pages
	Failed int          `json:"failed"` // matching jobs whose last run failed
	Jobs   []JobSummary `json:"jobs"`
	// Pending lists up to MaxLimit matching jobs whose new definitions wait for a release, including jobs that do not exist yet.
	Pending []JobRelease `json:"pending,omitempty"`
}

// JobDeployment is the body of POST /v2/jobs, which saves a job once the release of its apps has succeeded.
type JobDeployment struct {
	Definition json.RawMessage `json:"definition"` // in the format of any dialect
	// Version is the version of the deployment of the apps and pods. If none has changed, it is the current time.
	Version core.Timestamp `json:"version"`
	Apps    []core.PathID  `json:"apps,omitempty"` // the apps and pods that were deployed with the job, changed or not
}

// The values of JobRelease.State.
const (
	JobSaved     = "saved"
	JobPending   = "pending"
	JobDiscarded = "discarded"
)

// JobRelease is the state of the definition of a job that was deployed last.
type JobRelease struct {
	ID       string         `json:"id"` // see JobSummary.ID
	Key      core.JobKey    `json:"key"`
	State    string         `json:"state"`
	Version  core.Timestamp `json:"version,omitzero"`   // of the release for which a pending definition waits
	WaitsFor []core.PathID  `json:"waitsFor,omitempty"` // the apps and pods that are not stable yet; at most 10 in a list
	Text     string         `json:"text,omitempty"`     // a sentence about a definition that is pending or was discarded
}

// WithProblems returns the listed jobs that need attention.
func (l *JobList) WithProblems() (jobs []JobSummary) {
	for _, job := range l.Jobs {
		if len(job.Problems) > 0 {
			jobs = append(jobs, job)
		}
	}
	return jobs
}

// JobSummary is a job as shown in a list.
type JobSummary struct {
	// ID is the name by which users refer to the job, such as /shop/report. If something else has that path too, it is the key.
	ID          string         `json:"id"`
	Dialect     core.Dialect   `json:"dialect"`
	Name        string         `json:"name"` // in the API of its dialect, such as shop.report
	Path        core.PathID    `json:"path"` // path to which permissions for the job apply
	Description string         `json:"description,omitempty"`
	Schedule    string         `json:"schedule,omitempty"` // cron expression or ISO 8601 interval
	TimeZone    string         `json:"timeZone,omitempty"`
	Parents     []string       `json:"parents,omitempty"`
	Paused      bool           `json:"paused"`
	IsOneOff    bool           `json:"oneOff,omitempty"`     // the temporary job of a one-off command
	NextRunAt   core.Timestamp `json:"nextRunAt,omitzero"`   // omitted while the job is paused
	Active      int            `json:"active"`               // number of runs that are waiting or in progress
	LastResult  core.RunState  `json:"lastResult,omitempty"` // omitted until a run has finished
	LastMessage string         `json:"lastMessage,omitempty"`
	core.JobCounters
	Recent []RunSummary `json:"recent"` // active runs, then finished runs, newest first
	// Match names the image or secret because of which a search has found the job.
	Match string `json:"match,omitempty"`
	// Problems lists what needs attention, in the order of CompareProblems.
	Problems []Problem `json:"problems,omitempty"`
}

// OtherProblems returns the job's problems apart from the failure of its last run, which LastResult and LastMessage describe.
func (j JobSummary) OtherProblems() (problems []Problem) {
	for _, p := range j.Problems {
		if p.Kind != ProblemJobFailed {
			problems = append(problems, p)
		}
	}
	return problems
}

// Key returns the key of the job.
func (j JobSummary) Key() core.JobKey { return j.Dialect.Key(j.Name) }

// IDsOf returns the IDs of the job's parents or children, given their names.
func (j JobSummary) IDsOf(names []string) (ids []string) {
	for _, name := range names {
		ids = append(ids, string(j.Dialect.Key(name).ID()))
	}
	return ids
}

// RunSummary is the short form of a run.
type RunSummary struct {
	ID        string         `json:"id"`
	State     core.RunState  `json:"state"` // WAITING, RUNNING, PAUSED, SUCCEEDED, FAILED or STOPPED
	CreatedAt core.Timestamp `json:"createdAt"`
	EndedAt   core.Timestamp `json:"endedAt,omitzero"`
}

// JobDetail is the response of GET /v2/jobs/{dialect}/{name}.
type JobDetail struct {
	JobSummary
	Version    string          `json:"version"`    // changes with the definition, the triggers and the pause; see Precondition
	Text       string          `json:"text"`       // when the job starts next, or why it will not start
	Definition json.RawMessage `json:"definition"` // in its dialect's format, without triggers and counters
	Children   []string        `json:"children,omitempty"`
	Skipped    int             `json:"skippedCount"`
	LastSkip   *core.Skip      `json:"lastSkip,omitempty"`
	Progress   JobProgress     `json:"progress"`
	Notice     string          `json:"notice,omitempty"`  // see JobRelease.Text
	Problem    string          `json:"problem,omitempty"` // names the deleted jobs without which the job cannot work
	TotalRuns  int             `json:"totalRuns"`         // number of stored runs on all pages
	Runs       []Run           `json:"runs"`              // one page of runs, in the same order as Recent
	Edits      []core.JobEdit  `json:"edits,omitempty"`   // the latest changes, newest first

	Warnings []Warning `json:"warnings,omitempty"` // likely mistakes in the definition
}

// JobProgress is the state of a job's triggers that a migration carries over. It is also the body of
// PUT /v2/jobs/{dialect}/{name}/progress, which changes only the stage if HandledUntil is omitted.
type JobProgress struct {
	Stage            core.JobStage  `json:"stage,omitempty"`
	HandledUntil     core.Timestamp `json:"handledUntil,omitzero"`      // all scheduled times up to this one were run or skipped
	SucceededParents []core.JobKey  `json:"succeededParents,omitempty"` // parents that have succeeded since the job last started
	Remaining        string         `json:"remaining,omitempty"`        // the ISO 8601 interval after HandledUntil; read-only
}

// Run is one run of a job. Steps and Parameters are set only in the response to a request for a single workflow run.
type Run struct {
	RunSummary
	// Reason is the trigger of the run: schedule, user, parents, workflow or import.
	Reason      string                `json:"reason,omitempty"`
	By          string                `json:"by,omitempty"` // name or address of the user who started the run
	ScheduledAt core.Timestamp        `json:"scheduledAt,omitzero"`
	Message     string                `json:"message,omitempty"` // why the run or its last attempt failed
	WaitsFor    string                `json:"waitsFor,omitempty"`
	Attempts    int                   `json:"attempts"`
	Tasks       []core.Attempt        `json:"tasks"` // roughly the last core.MaxAttemptsKept attempts, oldest first
	Parameters  map[string]core.Value `json:"parameters,omitempty"`
	Steps       []RunStep             `json:"steps,omitempty"`
}

// RunStep is the state of one step in a workflow run.
type RunStep struct {
	ID        string                `json:"id"`
	After     []string              `json:"after,omitempty"`
	State     core.RunState         `json:"state"` // a run state, SKIPPED or UPSTREAM_FAILED
	WaitsFor  string                `json:"waitsFor,omitempty"`
	Message   string                `json:"message,omitempty"`
	StartedAt core.Timestamp        `json:"startedAt,omitzero"`
	EndedAt   core.Timestamp        `json:"endedAt,omitzero"`
	Total     int                   `json:"total"`
	Succeeded int                   `json:"succeeded"`
	Failed    int                   `json:"failed"`
	Outputs   map[string]core.Value `json:"outputs,omitempty"`
	Elements  []RunElement          `json:"elements"` // one page; failed elements come first, then active elements
}

// RunElement is one unit of work in a step, together with its attempts. A step with forEach has one element per item.
type RunElement struct {
	RunSummary
	Index    int                   `json:"index"`
	Item     json.RawMessage       `json:"item,omitempty"`
	Message  string                `json:"message,omitempty"`
	WaitsFor string                `json:"waitsFor,omitempty"`
	Outputs  map[string]core.Value `json:"outputs,omitempty"`
	Tasks    []core.Attempt        `json:"tasks"`
}

// JobHistory is the body of PUT /v2/jobs/{dialect}/{name}/history, which imports a job's history from another
// scheduler. Only the ID, state, creation time, end time, message and tasks of each run are used.
type JobHistory struct {
	core.JobCounters
	Runs []Run `json:"runs,omitempty"`
}

// MaxImportedRuns is the maximum number of runs in a JobHistory. It equals the number of runs that Metronome keeps.
const MaxImportedRuns = 2000
