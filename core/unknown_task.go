package core

// ReasonUnknownVolume is the KillReason of an orphaned instance whose volumes were missing from the state. Such volumes
// never expire, because no user has removed their app.
const ReasonUnknownVolume = "UnknownVolume"

// UnknownTask is a task of the framework that belongs to no instance. It keeps running until it terminates, its app
// inherits it or an operator kills it. Kill records have the same form.
type UnknownTask struct {
	ID      TaskID    `json:"id"`
	Spec    PathID    `json:"runSpecId,omitempty"` // derived from the ID; the app or pod need not exist
	Engine  Engine    `json:"engine,omitempty"`    // empty for Mesos
	AgentID string    `json:"agentId,omitempty"`   // empty until Mesos has reported the task
	Host    string    `json:"host,omitempty"`      // empty if it is not known
	Since   Timestamp `json:"since,omitzero"`      // when the task was found
	// KillRequested is set when an operator has decided to kill the task. The record remains until the task terminates.
	KillRequested bool `json:"killRequested"`
	// IsAbsent is set in a kill record if the engine has reported that the agent does not have the task. The record then only guards
	// against a launch that arrives late.
	IsAbsent bool `json:"absent,omitempty"`
}
