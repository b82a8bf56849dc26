package core

import (
	"crypto/sha256"
	"fmt"
)

// RunState is where a run, or a step of a workflow, stands.
type RunState string

// The states. A run is stored with none until it has ended in one of the first three.
const (
	StateSucceeded      RunState = "SUCCEEDED"
	StateFailed         RunState = "FAILED"
	StateStopped        RunState = "STOPPED"
	StateWaiting        RunState = "WAITING"
	StateRunning        RunState = "RUNNING"
	StatePaused         RunState = "PAUSED"
	StateSkipped        RunState = "SKIPPED"
	StateUpstreamFailed RunState = "UPSTREAM_FAILED"
)

// Why a run was started.
const (
	BySchedule = "schedule"
	ByUser     = "user"
	ByParents  = "parents"
	ByWorkflow = "workflow"
	ByImport   = "import"
)

// Run is one instance that is wanted once (jobs.md 3). The run of a workflow has no instance, but a Run for each
// element of its steps. Values are immutable once stored.
type Run struct {
	ID        string    `json:"id"`
	Job       JobKey    `json:"job"`
	Version   Timestamp `json:"version,omitzero"` // of the job
	Reason    string    `json:"reason"`
	Scheduled Timestamp `json:"scheduled,omitzero"`
	Created   Timestamp `json:"created"`
	Arguments string    `json:"arguments,omitempty"` // follow those of the job

	Ended   Timestamp `json:"ended,omitzero"`
	Result  RunState  `json:"result,omitempty"`
	Message string    `json:"message,omitempty"`
	Ending  bool      `json:"ending,omitempty"` // it was stopped and a task of it still lives (J-13)

	// Of launches that are over; the present one is told by the instance.
	Instance InstanceID `json:"instance,omitempty"`
	Launches int        `json:"launches,omitempty"`
	Attempts int        `json:"attempts,omitempty"` // launches that reached an agent
	Failures int        `json:"failures,omitempty"` // attempts that count against the limit
	Tasks    []Attempt  `json:"tasks,omitempty"`    // the last MaxAttemptsKept
	RetryAt  Timestamp  `json:"retryAt,omitzero"`

	// Of Chronos' tasks that report themselves.
	Awaiting  bool  `json:"awaiting,omitempty"` // the task has ended and its report has not come
	Reported  *int  `json:"reported,omitempty"` // status code
	Processed int64 `json:"processed,omitempty"`

	// Of the run of a workflow.
	Parameters     map[string]Value `json:"parameters,omitempty"` // that override those of the definition
	IdempotencyKey string           `json:"idempotencyKey,omitempty"`
	Paused         bool             `json:"paused,omitempty"`
	Stopping       bool             `json:"stopping,omitempty"` // stopped by a user; only cleanup steps still run

	Element *Element `json:"element,omitempty"`
}

// MaxAttemptsKept bounds the tasks that a run remembers.
const MaxAttemptsKept = 50

// Attempt is one task of a run.
type Attempt struct {
	TaskID  TaskID    `json:"id"`
	State   string    `json:"state"` // TASK_RUNNING …
	Engine  Engine    `json:"engine,omitempty"`
	AgentID string    `json:"agentId,omitempty"`
	Host    string    `json:"host,omitempty"`
	Started Timestamp `json:"startedAt,omitzero"` // when it was launched
	Ended   Timestamp `json:"endedAt,omitzero"`
	Message string    `json:"message,omitempty"`
}

// AttemptOf tells of the task of an instance that was launched.
func AttemptOf(i *Instance) Attempt {
	t := &i.Tasks[0]
	a := Attempt{TaskID: t.ID, State: "TASK_CREATED", Engine: i.Agent.Engine, AgentID: i.Agent.ID, Host: i.Agent.Host,
		Started: t.StagedAt}
	if t.Status != nil {
		a.State, a.Message = t.Status.State, t.Status.Message
	}
	return a
}

// Live reports whether the run has not ended or a task of it has not.
func (r *Run) Live() bool { return r.Ended == 0 || r.Ending }

// Key names the row of the run.
func (r *Run) Key() string {
	if e := r.Element; e != nil {
		return ElementKey(string(r.Job)+"/"+e.Run+"/"+e.Step, e.Index)
	}
	return string(r.Job) + "/" + r.ID
}

// Path is the spec id of the run's instance: /<job>/<run>, for an element /<job>/<run>/<step>/<element>.
func (r *Run) Path() PathID {
	if e := r.Element; e != nil {
		return r.Job.RunPath(e.Run).Child(e.Step).Child(r.ID)
	}
	return r.Job.RunPath(r.ID)
}

// RunPath is the Path of a run of the job.
func (k JobKey) RunPath(id string) PathID { return k.segments().Child(id) }

const (
	runStamp   = "20060102150405"
	runSuffix  = 5
	runLetters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
	capitals   = 26
)

// NewRunID makes the id of a run: its instant and five characters, the first a capital letter, which no app has.
// The same arguments give the same id.
func NewRunID(j *Job, at Timestamp, nonce uint64) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %d %d %d", j.Key, j.Created, at, nonce))
	sum[0] %= capitals
	id := at.Time().AppendFormat(nil, runStamp)
	for _, b := range sum[:runSuffix] {
		id = append(id, runLetters[int(b)%len(runLetters)])
	}
	return string(id)
}

// IsRun reports whether the id is the Path of a run and not that of an app or pod.
func (p PathID) IsRun() bool {
	at := len(p) - runSuffix
	return at > len(runStamp) && 'A' <= p[at] && p[at] <= 'Z' && p[at-len(runStamp)-1] == '/'
}
