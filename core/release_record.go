package core

import (
	"cmp"
	"slices"
)

// ReleasePhase is the state of a ReleaseRecord.
type ReleasePhase string

// The values of ReleasePhase.
const (
	PhaseOpen      ReleasePhase = "Open"      // an awaited app or pod is not stable yet
	PhaseFinishing ReleasePhase = "Finishing" // the server is saving the jobs and carrying out the deletions
	PhaseDone      ReleasePhase = "Done"      // each job and deletion was applied, or has a reason why it was skipped
	PhaseFailed    ReleasePhase = "Failed"    // the remaining jobs and deletions were dropped
)

// HasEnded reports whether the server has no more work to do for the release.
func (p ReleasePhase) HasEnded() bool { return p == PhaseDone || p == PhaseFailed }

// ReleaseAction is the kind of request that has created a ReleaseRecord.
type ReleaseAction string

// The values of ReleaseAction.
const (
	ReleaseDeploy   ReleaseAction = "deploy"
	ReleaseDelete   ReleaseAction = "delete"   // the deletion of groups that have jobs
	ReleaseRollback ReleaseAction = "rollback" // a rollback that includes jobs
)

// ReleaseRecord holds the apps, pods, jobs and deletions of one request, so that the server can finish the request without its
// client. The definitions are stored in their own rows. A record is immutable once stored.
type ReleaseRecord struct {
	// Version identifies the record. If the request has apps or pods, it is also the version of the tree that the request created.
	Version Timestamp     `json:"version"`
	Action  ReleaseAction `json:"action"`
	By      Author        `json:"by,omitzero"`
	Group   PathID        `json:"group"` // the smallest group that contains all members
	Phase   ReleasePhase  `json:"state"`
	EndedAt Timestamp     `json:"endedAt,omitzero"`

	// HealthySeconds is the time that an awaited version must work if it has no healthy time of its own. If it is nil, the version
	// must work for as long as any other version that becomes stable.
	HealthySeconds *int `json:"healthy,omitempty"`
	// Force lets a deletion cancel a deployment that also changes other apps or pods.
	Force bool `json:"force,omitempty"`

	Specs     []PathID          `json:"specs,omitempty"`     // the apps and pods that the request defines, changed or not; sorted
	Awaits    []AwaitedSpec     `json:"awaits,omitempty"`    // sorted by ID
	Jobs      []JobKey          `json:"jobs,omitempty"`      // the jobs that the request changes, with prerequisites first
	Deletions []ReleaseDeletion `json:"deletions,omitempty"` // the jobs, with dependents first, and then the apps and pods

	// Skipped holds the reason why a job or a deletion is not applied, by job key or ID. It completes a sentence after "because".
	Skipped map[string]string `json:"skipped,omitempty"`
	// Reason says why the release has failed, in the same form. FailedSpec is the app or pod that Reason names, if any.
	Reason     string `json:"reason,omitempty"`
	FailedSpec PathID `json:"failedSpec,omitempty"`
	// Removal is the ID of the deployment that has deleted apps and pods after the release, if there was one.
	Removal string `json:"removal,omitempty"`
}

// Size returns the number of the record's members.
func (r *ReleaseRecord) Size() int { return len(r.Specs) + len(r.Jobs) + len(r.Deletions) }

// Awaited returns the entry of Awaits for an app or pod.
func (r *ReleaseRecord) Awaited(id PathID) (AwaitedSpec, bool) {
	n, found := slices.BinarySearchFunc(r.Awaits, id, func(a AwaitedSpec, id PathID) int { return cmp.Compare(a.ID, id) })
	if !found {
		return AwaitedSpec{}, false
	}
	return r.Awaits[n], true
}

// AwaitedSpec is a configuration of an app or pod that must become stable before a release finishes. A later edit can take its place.
type AwaitedSpec struct {
	ID     PathID    `json:"id"`
	Config Timestamp `json:"config"` // the LastConfigChangeAt of the configuration
}

// ReleaseDeletion is an app, pod or job that a release deletes. Exactly one of ID and Job is set.
type ReleaseDeletion struct {
	ID  PathID `json:"id,omitempty"`
	Job JobKey `json:"job,omitempty"`
	// Version is the only version that may be deleted. For an app or pod, it is the LastConfigChangeAt, which scaling does not change.
	Version Timestamp `json:"version,omitzero"`
	With    PathID    `json:"with,omitempty"` // the group with which a job is deleted; see DeletedJob.With
}

// Name returns the ID or the job's key.
func (d ReleaseDeletion) Name() string { return cmp.Or(string(d.ID), string(d.Job)) }
