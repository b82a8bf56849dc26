package core

// Adoption marks a state that was imported from Marathon. Marathon keeps launching tasks until the scheduler first
// subscribes to Mesos, so that subscription begins a period in which unknown tasks are adopted or left running.
type Adoption struct {
	// Until is the end of the period. It is zero before the first subscription.
	Until Timestamp `json:"until,omitzero"`
}

// UnknownTask is a task of the framework that was running at the time of a takeover and belongs to no instance. It
// keeps running until it terminates or an operator kills it.
type UnknownTask struct {
	ID      TaskID    `json:"id"`
	Spec    PathID    `json:"runSpecId,omitempty"` // derived from the ID; the app or pod need not exist
	AgentID string    `json:"agentId,omitempty"`   // empty until Mesos has reported the task
	Host    string    `json:"host,omitempty"`      // empty if it is not known
	Since   Timestamp `json:"since,omitzero"`      // when the task was found
	// KillRequested is set when an operator has decided to kill the task. The record remains until it has terminated.
	KillRequested bool `json:"killRequested"`
}
