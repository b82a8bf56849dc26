package core

// JobRelease holds the definitions of a job other than the current one. Only a job that was deployed through Stadion's own API,
// or that has been deleted, has such a record. It is immutable once stored.
type JobRelease struct {
	Key JobKey `json:"key"`
	// Version identifies the last release that has changed the job, and is 0 if there is none to undo. Previous is the
	// definition before that release, or nil if the release has created the job.
	Version  Timestamp `json:"version,omitzero"`
	Previous *Job      `json:"previous,omitempty"`

	// Staged is the definition that waits for a release. Version 0.1.0 keeps this field without reading it, so it cannot save the
	// job too early.
	Staged *PendingJob `json:"staged,omitempty"`
	// Pending is the form in which version 0.1.0 stores such a definition. A new leader copies it to Staged.
	Pending *PendingJob `json:"pending,omitempty"`
	// Discarded is the reason why the latest pending definition was not saved. The job's next deployment clears it.
	Discarded string `json:"discarded,omitempty"`

	// Deleted is part of this record so that a version that does not know it can still restore a backup, which a table of its
	// own would prevent.
	Deleted *DeletedJob `json:"deleted,omitempty"`
}

// DeletedJob is the last definition of a deleted job, from which a rollback restores the job. Its runs are not kept.
type DeletedJob struct {
	Job   *Job      `json:"job"`
	State JobState  `json:"state"`
	At    Timestamp `json:"at"`
	By    Author    `json:"by,omitzero"`
	// LastDeployment is the EndedDeployment.Number of the last deployment that had finished by then.
	LastDeployment int          `json:"lastDeployment,omitempty"`
	With           DeletedGroup `json:"with,omitzero"` // zero if the job was deleted on its own
}

// DeletedGroup identifies the deletion of a group.
type DeletedGroup struct {
	ID      PathID    `json:"id"`
	Version Timestamp `json:"version"` // the version of the tree that the request created
}

// PendingJob is a definition that is saved once a release of apps has succeeded. The job need not exist yet.
type PendingJob struct {
	Job      *Job        `json:"job"` // its first edit describes the change
	Counters JobCounters `json:"counters,omitzero"`
	Scope    Scope       `json:"scope,omitempty"` // see JobState.Scope
	Version  Timestamp   `json:"version"`         // becomes JobRelease.Version

	// Record is the version of the first ReleaseRecord with this definition. Later records that list the job share the definition.
	Record Timestamp `json:"record,omitzero"`
	// Replaces is the version of the stored job, or 0 if there is none. It reveals the changes that an older leader has made.
	Replaces Timestamp `json:"replaces,omitzero"`

	Awaits []ConfigRef `json:"awaits,omitempty"` // the configurations that must become stable; only in JobRelease.Pending
}

// Prerequisites returns the jobs that must exist for the job to work: its parents, or the jobs that its steps run.
func (j *Job) Prerequisites() []JobKey {
	if j.Workflow == nil {
		return j.Parents
	}

	var keys []JobKey
	for _, step := range j.Workflow.Steps {
		if step.Job != "" {
			keys = append(keys, step.Job)
		}
	}
	return keys
}
