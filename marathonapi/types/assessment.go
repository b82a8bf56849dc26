package types

import "stadion/core"

// Verdict says whether an app, pod or job can move to Kubernetes.
type Verdict string

// The verdicts. The most severe finding of a definition determines its verdict.
const (
	Moves          Verdict = "moves"
	NeedsAttention Verdict = "needs attention"
	CannotMove     Verdict = "cannot move"
)

// Severity says how a finding affects a move.
type Severity string

// The severities, from the least to the most severe.
const (
	SeverityNote      Severity = "note"      // does not affect the verdict
	SeverityAttention Severity = "attention" // the move would succeed, but the app or its callers may break
	SeverityBlocker   Severity = "blocker"   // the move is not possible
)

// Finding is one result of a check. It never quotes the value of an environment variable, except for host names in the
// value.
type Finding struct {
	Name     string   `json:"name"` // stable name of the check, such as "host-path"
	Severity Severity `json:"severity"`
	Field    string   `json:"field,omitempty"` // path in the definition, such as "env.DB_HOST"
	Reason   string   `json:"reason"`
	Remedy   string   `json:"remedy"`
	Commands []string `json:"commands,omitempty"` // kubectl commands that prepare the cluster
}

// AssessedItem is the verdict for one app, pod or job.
type AssessedItem struct {
	ID       string      `json:"id"`               // the ID of an app, pod or job, or the key of a job whose ID is ambiguous
	Kind     string      `json:"kind"`             // app, pod or job; "file" for a file that cannot be parsed
	Path     core.PathID `json:"path,omitempty"`   // the path that selects the item; jobs are below /jobs
	Source   string      `json:"source,omitempty"` // the file or URL that the definition was read from
	Verdict  Verdict     `json:"verdict"`
	Findings []Finding   `json:"findings"`          // the most severe first
	Calls    []string    `json:"calls,omitempty"`   // IDs of the items that this item addresses or depends on
	Callers  []string    `json:"callers,omitempty"` // IDs of the items that address or depend on this item
	// Requires lists the setup steps that the verdict assumes to be done. If they are not done, the move breaks the
	// item or its callers.
	Requires []SetupStep `json:"requires,omitempty"`
}

// SetupStep is work that an operator must do once. It must be done before moving any item that requires it.
type SetupStep struct {
	Name   string `json:"name"`   // stable name of the step, such as "dns-forward"
	Action string `json:"action"` // an instruction in full sentences
}

// AssessmentTotals counts the items by verdict.
type AssessmentTotals struct {
	Moves          int `json:"moves"`
	NeedsAttention int `json:"needsAttention"`
	CannotMove     int `json:"cannotMove"`
}

// Assessment is the response of GET /v2/assessment and the JSON output of stadion assess.
type Assessment struct {
	Assumptions []string         `json:"assumptions"` // the conditions under which the verdicts hold
	Totals      AssessmentTotals `json:"totals"`
	Items       []AssessedItem   `json:"items"` // sorted by ID
	// Order proposes the steps of the migration. Each step lists the IDs of the items to move. An item comes after the
	// items that it calls, and items that call each other are in the same step. Items that cannot move are omitted.
	Order    [][]string `json:"order"`
	Commands []string   `json:"commands,omitempty"` // the distinct commands of all findings
}

// ParamRelatedTo is the query parameter that limits a group or a list of jobs to the definitions that the export of an ID depends on.
const ParamRelatedTo = "relatedTo"
