package core

// ReleaseFailure records the evidence for an automatic rollback or a halt. A rollback stops the instances of the candidate, and a
// failover loses the results of their checks, so nothing else can explain the failure later. It is immutable once stored.
type ReleaseFailure struct {
	// Spec is the app or pod that failed. It can be a dependency in another deployment.
	Spec PathID `json:"spec"`
	// Candidate is the version that failed. It is 0 for a move, which says nothing about the definition.
	Candidate Timestamp `json:"candidate,omitzero"`
	// Predecessor is set if Spec has served worse than the app or pod that it replaces. The reason then starts with Spec.
	Predecessor PathID `json:"predecessor,omitempty"`
	// RestoredAt is the version of the tree that the rollback created. After a halt, that version restores only other specs.
	RestoredAt Timestamp `json:"restoredAt,omitzero"`
	// IsRestart is set if the candidate has the same configuration as the version before it. No rollback can then restore anything.
	IsRestart bool `json:"restart,omitempty"`

	// Launch describes one launch of the candidate at the time of the rollback, or is nil if there was none. Unless it has
	// failed, it was still active then.
	Launch *EndedInstance `json:"launch,omitempty"`
	// Check is the check that the launch did not pass, if any.
	Check FailedCheck `json:"check,omitzero"`
	// WaitingFor completes the sentence "The release was waiting for". It is set if the release ran out of time or room.
	WaitingFor string `json:"waitingFor,omitempty"`
}

// Task returns the task whose log is shown with the failure, or "" if there is none.
func (f *ReleaseFailure) Task() TaskID {
	if f.Launch == nil {
		return ""
	}
	return f.Launch.Tasks[0]
}

// FailedCheck is a health or readiness check that an instance has not passed.
type FailedCheck struct {
	Name string `json:"name"` // such as "the health check (GET /health)"
	// Status is the HTTP status of the latest response. It is 0 if there was none, or if the engine runs the check.
	Status int    `json:"status,omitempty"`
	Error  string `json:"error,omitempty"` // the latest error if Status is 0; may be empty
}

// ReleaseDeadline is the time at which the server stops waiting for a release that makes no further progress.
type ReleaseDeadline struct {
	At Timestamp `json:"at"`
	// WillRetry is set if the new instances are then launched on another agent. Otherwise, the release fails.
	WillRetry bool `json:"retry,omitempty"`
}
