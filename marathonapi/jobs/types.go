package jobs

import (
	"encoding/json"

	"stadion/core"
	"stadion/core/explain"
)

// RecentRuns is how many runs a Summary shows.
const RecentRuns = 30

// List answers GET /v2/jobs: those whose last run has failed first, then by name.
type List struct {
	Total  int       `json:"total"`  // that match, on all pages
	Failed int       `json:"failed"` // of them
	Jobs   []Summary `json:"jobs"`
}

// Summary is a job in a list.
type Summary struct {
	Dialect     core.Dialect   `json:"dialect"`
	Name        string         `json:"name"`
	Path        core.PathID    `json:"path"` // on which rights to it are given
	Description string         `json:"description,omitempty"`
	Schedule    string         `json:"schedule,omitempty"` // cron expression or interval of ISO 8601
	TimeZone    string         `json:"timeZone,omitempty"`
	Parents     []string       `json:"parents,omitempty"`
	Paused      bool           `json:"paused"`
	NextRunAt   core.Timestamp `json:"nextRunAt,omitzero"`   // absent while it is paused
	Active      int            `json:"active"`               // runs that wait or run
	LastResult  core.RunState  `json:"lastResult,omitempty"` // absent before the first end
	LastMessage string         `json:"lastMessage,omitempty"`
	core.JobCounters
	Recent []Brief `json:"recent"` // active runs, then ended ones, newest first
}

// Brief is a run in few words.
type Brief struct {
	ID        string         `json:"id"`
	State     core.RunState  `json:"state"` // WAITING, RUNNING, PAUSED, SUCCEEDED, FAILED or STOPPED
	CreatedAt core.Timestamp `json:"createdAt"`
	EndedAt   core.Timestamp `json:"endedAt,omitzero"`
}

// Detail answers GET /v2/jobs/{dialect}/{name}.
type Detail struct {
	Summary
	Text       string          `json:"text"`       // when it starts next, or why it does not
	Definition json.RawMessage `json:"definition"` // in the form of its dialect, without triggers and counters
	Children   []string        `json:"children,omitempty"`
	Skipped    int             `json:"skippedCount"`
	LastSkip   *core.Skip      `json:"lastSkip,omitempty"`
	TotalRuns  int             `json:"totalRuns"` // that are kept
	Runs       []Run           `json:"runs"`      // one page, in the order of Recent
}

// Run is one run. Steps and Parameters are only there where one run of a workflow is asked for.
type Run struct {
	Brief
	Reason      string                `json:"reason,omitempty"` // schedule, user, parents, workflow or import
	ScheduledAt core.Timestamp        `json:"scheduledAt,omitzero"`
	Message     string                `json:"message,omitempty"` // how it or its last attempt failed
	WaitsFor    string                `json:"waitsFor,omitempty"`
	Attempts    int                   `json:"attempts"`
	Tasks       []core.Attempt        `json:"tasks"` // oldest first, about the last core.MaxAttemptsKept
	Parameters  map[string]core.Value `json:"parameters,omitempty"`
	Steps       []Step                `json:"steps,omitempty"`
}

// Step is a step in the run of a workflow.
type Step struct {
	ID        string                `json:"id"`
	After     []string              `json:"after,omitempty"`
	State     core.RunState         `json:"state"` // also SKIPPED and UPSTREAM_FAILED
	WaitsFor  string                `json:"waitsFor,omitempty"`
	Message   string                `json:"message,omitempty"`
	StartedAt core.Timestamp        `json:"startedAt,omitzero"`
	EndedAt   core.Timestamp        `json:"endedAt,omitzero"`
	Total     int                   `json:"total"`
	Succeeded int                   `json:"succeeded"`
	Failed    int                   `json:"failed"`
	Outputs   map[string]core.Value `json:"outputs,omitempty"`
	Elements  []Element             `json:"elements"` // one page: failed ones, then active ones, then the rest
}

// Element is one task of a step with its attempts.
type Element struct {
	Brief
	Index    int                   `json:"index"`
	Item     json.RawMessage       `json:"item,omitempty"`
	Message  string                `json:"message,omitempty"`
	WaitsFor string                `json:"waitsFor,omitempty"`
	Outputs  map[string]core.Value `json:"outputs,omitempty"`
	Tasks    []core.Attempt        `json:"tasks"`
}

// Explanation tells why a job runs or not.
type Explanation struct {
	ID             string               `json:"id"`
	Text           string               `json:"text"`
	NextRunAt      core.Timestamp       `json:"nextRunAt,omitzero"`
	DecidedUntil   core.Timestamp       `json:"decidedUntil,omitzero"` // no instant up to here is open
	LastSkip       *core.Skip           `json:"lastSkip,omitempty"`
	MissingParents []string             `json:"missingParents,omitempty"`
	Runs           []Run                `json:"runs"`             // that are active
	Offers         *explain.Explanation `json:"offers,omitempty"` // of the first that waits for one
}

// History is the body of PUT /v2/jobs/{dialect}/{name}/history: what another scheduler knew of a job. Of each run
// count id, state, both times, message and tasks.
type History struct {
	core.JobCounters
	Runs []Run `json:"runs,omitempty"`
}
