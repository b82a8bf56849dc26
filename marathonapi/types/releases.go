package types

import (
	"encoding/json"
	"net/http"

	"stadion/core"
)

// The paths of the routes that serve a release of many definitions in one request.
const (
	ReleasesPath        = "/v2/releases"
	ReleaseProgressPath = "/v2/releases/progress"
	ReleaseJobsPath     = "/v2/releases/jobs"
)

// IsRead reports whether a request only reads. A ProgressQuery uses POST because it can be too long for a URL.
func IsRead(method, path string) bool {
	return method == http.MethodGet || (method == http.MethodPost && path == ReleaseProgressPath)
}

const (
	// MaxReleaseIDs is the maximum number of deployments, IDs and jobs in a ProgressQuery, and of deletions in a ReleaseRequest.
	MaxReleaseIDs = 100_000
	// MaxReleaseJobs is the maximum number of definitions in a JobsDeployment.
	MaxReleaseJobs = 100
)

// ProgressQuery is the body of a request to ReleaseProgressPath, which changes nothing.
type ProgressQuery struct {
	Parts []ProgressPart `json:"parts,omitempty"`
	Jobs  []core.JobKey  `json:"jobs,omitempty"`
	// IsBrief limits the details to the row, the versions, the deployment, the release and the degradation.
	IsBrief bool `json:"brief,omitempty"`
	// WithInstances adds the current instances.
	WithInstances bool `json:"withInstances,omitempty"`
}

// ProgressPart selects a deployment and its apps, pods and groups. While the deployment runs, its steps take the place of the IDs.
type ProgressPart struct {
	Deployment string        `json:"deployment,omitempty"` // the full ID; empty to select only the IDs
	App        core.PathID   `json:"app,omitempty"`        // an app or pod that the steps must include
	IDs        []core.PathID `json:"ids,omitempty"`
}

// SelectIDs returns the apps, pods and groups that the part selects, given the status of its deployment, which may be nil.
func (p ProgressPart) SelectIDs(d *DeploymentStatus) (ids []core.PathID) {
	if d == nil || d.Ended != 0 {
		return p.IDs
	}

	for _, step := range d.Steps {
		ids = append(ids, step.Spec)
	}
	return ids
}

// ReleaseProgress is the state of a whole release at one moment.
type ReleaseProgress struct {
	// Deployments omits the deployments that are no longer known.
	Deployments map[string]*DeploymentStatus  `json:"deployments"`
	Specs       map[core.PathID]*SpecProgress `json:"specs"`
	JobReleases
}

// SpecProgress is the state of an app, pod or group, which need not exist.
type SpecProgress struct {
	// Detail omits the fields that only describe a definition, such as Facts and Similar.
	Detail    *StatusDetail    `json:"detail"`
	Instances []InstanceStatus `json:"instances,omitempty"`
	// Ended lists the terminated instances, newest first. It is empty unless one of them has failed.
	Ended []InstanceStatus `json:"ended,omitempty"`
	// HasOtherConfig is set if a version with another configuration is stored.
	HasOtherConfig bool `json:"hasOtherConfig,omitempty"`
}

// JobReleases is the state of several jobs.
type JobReleases struct {
	Jobs []JobRelease `json:"jobs,omitempty"` // in the order of the request, and without their own WaitsFor
	// WaitsFor lists the apps and pods for which any of the jobs waits.
	WaitsFor []core.PathID `json:"waitsFor,omitempty"`
}

// JobsDeployment is the body of a request to ReleaseJobsPath. It is like JobDeployment for several jobs. The server
// stops at the first definition that it rejects. Both a successful response and that error have the JobReleases of the accepted ones.
type JobsDeployment struct {
	Definitions []json.RawMessage `json:"definitions"`      // parents first
	Version     core.Timestamp    `json:"version,omitzero"` // not needed for a dry run
	Apps        []core.PathID     `json:"apps,omitempty"`
	// Assumed lists the jobs that a dry run treats as saved, in addition to the earlier definitions that it would change.
	Assumed []core.JobKey `json:"assumed,omitempty"`
}

// JobPlans is the response to the dry run of a JobsDeployment.
type JobPlans struct {
	Plans []JobPlan `json:"plans"` // one for each definition
}

// JobPlan is the result of the dry run of one job.
type JobPlan struct {
	ID             string        `json:"id"` // see JobSummary.ID
	Key            core.JobKey   `json:"key"`
	Exists         bool          `json:"exists,omitempty"`
	MissingParents []core.JobKey `json:"missingParents,omitempty"`
	Differences    []Difference  `json:"differences,omitempty"` // empty if the job is unchanged
	Warnings       []Warning     `json:"warnings,omitempty"`
	Rejection      *Rejection    `json:"rejection,omitempty"`
	// IsRedundant is set if deploying the job would have no effect. An unchanged job can still replace a pending definition.
	IsRedundant bool `json:"redundant,omitempty"`
}

// Rejection is the error response that a request with only one definition would have received.
type Rejection struct {
	Status int             `json:"status"`
	Body   json.RawMessage `json:"body"`
}
