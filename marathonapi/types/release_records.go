package types

import (
	"encoding/json"

	"stadion/core"
)

// ReleaseRequest is the body of POST /v2/releases. The server accepts all of it or nothing. It deploys the apps and pods at once.
// When they are stable, it saves the jobs and carries out the remaining deletions.
type ReleaseRequest struct {
	// Definitions holds apps and pods, as for the verb deploy of a Change. Those that do not depend on each other get separate deployments.
	Definitions []json.RawMessage `json:"definitions,omitempty"`
	// Group takes the place of Definitions. It is the body of a PUT request for a group, with an absolute ID.
	Group json.RawMessage   `json:"group,omitempty"`
	Jobs  []json.RawMessage `json:"jobs,omitempty"` // in the format of any dialect, and in any order

	Delete []ReleaseDeletion `json:"delete,omitempty"`
	// ForcesDeletions lets a postponed deletion cancel a deployment that also changes other apps or pods. The parameter force does not,
	// because clients set it for the conflicts that a dry run has shown.
	ForcesDeletions bool `json:"forceDeletions,omitempty"`
	// Prune is the ID of a group, and is allowed only in a dry run. The response lists the group's apps, pods and jobs that the request
	// does not define, in the form of Delete.
	Prune string `json:"prune,omitempty"`

	// HealthySeconds is the time that a new version without a rollback policy must work before the release finishes. The default is 10.
	HealthySeconds *int `json:"healthySeconds,omitempty"`
	// IgnoresNewApps lets the jobs be saved without waiting for the apps and pods that the request creates, unless it has deletions.
	IgnoresNewApps bool `json:"ignoreNewApps,omitempty"`
}

// ReleaseDeletion is an app, pod or job to delete. Exactly one of ID and Job is set.
type ReleaseDeletion struct {
	ID  core.PathID `json:"id,omitempty"`
	Job core.JobKey `json:"job,omitempty"`
	// Version comes from a dry run. The object is kept if it has changed since. The default is the version at the time of the request.
	Version core.Timestamp `json:"version,omitzero"`
}

// ReleasePreview is the field release in the response to the dry run of a ReleaseRequest.
type ReleasePreview struct {
	Jobs      []JobPlan         `json:"jobs,omitempty"` // with parents first
	Deletions []PlannedDeletion `json:"deletions,omitempty"`
	Kept      []KeptMember      `json:"kept,omitempty"`
	// IsRedundant is set if the request would change no job, delete nothing, and cancel no deletion of another release.
	IsRedundant bool `json:"redundant,omitempty"`
}

// PlannedDeletion is a ReleaseDeletion in a dry run.
type PlannedDeletion struct {
	ReleaseDeletion
	Name string `json:"name"` // the ID; for a job, see JobSummary.ID
	// IsPostponed is set if the deletion follows the release. Otherwise it is part of the deployment, whose rollback undoes it.
	IsPostponed bool `json:"postponed,omitempty"`
}

// KeptMember is an app, pod or job that pruning spares although the request does not define it.
type KeptMember struct {
	Name       string `json:"name"`
	HasVolumes bool   `json:"hasVolumes,omitempty"`
	ActiveRuns int    `json:"activeRuns,omitempty"`
	NeededBy   string `json:"neededBy,omitempty"` // the name of a dependent, or a phrase if the client may not view it
}

// AcceptedRelease is the response to a ReleaseRequest. A request without apps and pods has no deployments.
type AcceptedRelease struct {
	SeparateDeployments
	Release *ReleaseRecord `json:"release,omitempty"` // nil if the request has changed nothing
}

// ReleaseRecords is the response of GET /v2/releases.
type ReleaseRecords struct {
	Releases []ReleaseRecord `json:"releases"` // newest first
}

// The values of ReleaseRecord.Stage.
const (
	StageRunning = "Running"
	StageCanary  = "Canary" // an app or pod needs a promotion
	StageHalted  = "Halted" // an app or pod needs another deployment or a rollback
)

// ReleaseRecord is the state of a release, with the members that the client may view.
type ReleaseRecord struct {
	Version core.Timestamp     `json:"version"`
	Action  core.ReleaseAction `json:"action"`
	By      string             `json:"by,omitempty"`
	Group   core.PathID        `json:"group"` // the smallest group that contains all members
	State   core.ReleasePhase  `json:"state"`
	Stage   string             `json:"stage,omitempty"`  // set in the state Open
	Reason  string             `json:"reason,omitempty"` // why the release has failed
	EndedAt core.Timestamp     `json:"endedAt,omitzero"`

	Apps      []core.PathID   `json:"apps,omitempty"`     // the apps and pods that the request defines
	WaitsFor  []core.PathID   `json:"waitsFor,omitempty"` // the apps and pods that are not stable yet
	Jobs      []ReleaseMember `json:"jobs,omitempty"`     // the jobs that the request changes
	Deletions []ReleaseMember `json:"deletions,omitempty"`
	// Removal is the ID of the deployment that stops the apps and pods that were deleted after the release.
	Removal string `json:"removal,omitempty"`
}

// The values of ReleaseMember.State.
const (
	MemberPending = "pending"
	MemberApplied = "applied"
	MemberSkipped = "skipped"
)

// ReleaseMember is the state of one job or deletion of a release.
type ReleaseMember struct {
	Name   string      `json:"name"` // the ID; for a job, see JobSummary.ID
	Job    core.JobKey `json:"job,omitempty"`
	State  string      `json:"state"`
	Reason string      `json:"reason,omitempty"` // why the member was skipped
}
