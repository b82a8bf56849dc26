package core

// Adoption is stored when the state may lack running tasks, as after an import from Marathon, a restore or a recovery.
// The next subscription begins an adoption period. During the period, unknown tasks are adopted or left running instead
// of being killed.
type Adoption struct {
	// Until is the end of the period. It is zero between an import and the first subscription to Mesos.
	Until Timestamp `json:"until,omitzero"`
	// MayLackApps is set after a restore or recovery on Mesos. Tasks of undefined apps are then left running even after
	// the period, because a restarted master cannot list the tasks of an agent that is still away.
	MayLackApps bool `json:"mayLackApps,omitempty"`
}

// ReasonUnknownVolume is the KillReason of an orphaned instance whose volumes were missing from the state. Such volumes
// never expire, because no user has removed their app.
const ReasonUnknownVolume = "UnknownVolume"

// UnknownTask is a task of the framework that belongs to no instance and was found during an adoption period. It keeps
// running until it terminates or an operator kills it.
type UnknownTask struct {
	ID      TaskID    `json:"id"`
	Spec    PathID    `json:"runSpecId,omitempty"` // derived from the ID; the app or pod need not exist
	Engine  Engine    `json:"engine,omitempty"`    // empty for Mesos
	AgentID string    `json:"agentId,omitempty"`   // empty until Mesos has reported the task
	Host    string    `json:"host,omitempty"`      // empty if it is not known
	Since   Timestamp `json:"since,omitzero"`      // when the task was found
	// KillRequested is set when an operator has decided to kill the task. The record remains until the task terminates.
	KillRequested bool `json:"killRequested"`
}
