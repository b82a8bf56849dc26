package types

import (
	"encoding/json"
	"fmt"
	"slices"

	"stadion/core"
)

// Kind is the type of object that an ID refers to.
type Kind string

// The values of Kind. KindNone means that the ID does not exist.
const (
	KindApp   Kind = "app"
	KindPod   Kind = "pod"
	KindGroup Kind = "group"
	KindNone  Kind = "none"
)

// Workload says what an app or pod is used for. It is derived from the definition, and only selects an icon.
type Workload string

// The values of Workload.
const (
	WorkloadDatabase Workload = "database" // it has a persistent volume
	WorkloadWeb      Workload = "web"      // it has a route
	WorkloadWorker   Workload = "worker"
)

// The default and maximum number of rows per page.
const (
	DefaultLimit = 50
	MaxLimit     = 1000
	// MaxStatusLimit replaces MaxLimit for /v2/alerts, /v2/usage and the lists below /v2/status. The server sorts a whole list for
	// each page, so the cost of reading all pages grows with the square of their number.
	MaxStatusLimit = 10_000
)

// Page gives the position of a response's rows within the full list.
type Page struct {
	Offset int `json:"offset"`
	Total  int `json:"total"`
}

// ChangeInfo records who made a change, and when.
type ChangeInfo struct {
	At   core.Timestamp `json:"at,omitzero"`
	By   string         `json:"by,omitempty"`   // user name or address; empty if unknown
	With string         `json:"with,omitempty"` // type of client, such as browser or command
	// Reason is the explanation that the client gave in ReasonHeader.
	Reason string `json:"reason,omitempty"`
}

// NewChangeInfo returns the record of a change with the given time and author.
func NewChangeInfo(at core.Timestamp, by core.Author) ChangeInfo {
	return ChangeInfo{At: at, By: by.Name(), With: string(by.Client), Reason: by.Reason}
}

// ByAuthor returns a phrase such as " by ben", with a leading space. It returns "" if the author is unknown.
func (c ChangeInfo) ByAuthor() string {
	if c.By == "" {
		return ""
	}
	return " by " + c.By
}

// Via names the client of a change, as in "via the CLI". It returns "" for any client except the web UI and the command line.
func (c ChangeInfo) Via() string {
	switch core.Client(c.With) {
	case core.ClientBrowser:
		return "via the web UI"
	case core.ClientCommand:
		return "via the CLI"
	default:
		return ""
	}
}

// Row is an entry in a list. It describes an app or a pod, or holds the totals of a group.
type Row struct {
	ID       core.PathID  `json:"id"`
	Kind     Kind         `json:"kind"`
	Status   core.Status  `json:"status,omitempty"`   // for a group, the worst status of its apps and pods
	Sentence string       `json:"sentence,omitempty"` // explanation of a status that needs attention, or of a recent rollback or failure
	Apps     int          `json:"apps"`               // number of apps and pods in this row
	Jobs     int          `json:"jobs,omitempty"`     // number of jobs; set only for a subgroup in a list
	Serving  int          `json:"serving"`            // number of serving instances, capped at Desired
	Desired  int          `json:"desired"`
	Tally    core.Tally   `json:"tally"`
	Version  string       `json:"version,omitempty"`  // display name of the version
	CPUs     float64      `json:"cpus"`               // total for all desired instances
	Mem      float64      `json:"mem"`                // MiB, total for all desired instances
	Rollback *core.Advice `json:"rollback,omitempty"` // the rollback that would solve the problem in Sentence
	Promote  *core.Advice `json:"promote,omitempty"`  // set if canary instances are ready to promote
	Changed  ChangeInfo   `json:"changed"`
	Usage    *Usage       `json:"usage,omitempty"` // with embed=usage
	// Advice is the primary suggestion for the problem in Sentence. It is set only in lists.
	Advice   *core.Advice `json:"advice,omitempty"`
	Workload Workload     `json:"workload,omitempty"` // empty for a group
	// Requests is zero if no gateway has reported recent requests.
	Requests RequestSummary `json:"requests,omitzero"`
	// Match names the route, image or secret because of which a search has found the app or pod.
	Match string `json:"match,omitempty"`
	// HasMatchingRoute is set if a search has found the app or pod because of one of its routes or addresses.
	HasMatchingRoute bool `json:"matchingRoute,omitempty"`
	// MainURL is the result of StatusDetail.WebURL. It is set in lists with embed=urls.
	MainURL string `json:"mainUrl,omitempty"`
	// Unserved has a sentence for each route, port and DNS name of the definition that nothing serves.
	Unserved []string `json:"unserved,omitempty"`
	// Versions is set while some instances are outdated. It is sorted by age, and ends with the current definition.
	Versions []VersionTally `json:"versions,omitempty"`
	// WasRolledBack is set in lists if the server has rolled back the latest deployment within the last hour.
	WasRolledBack bool `json:"rolledBack,omitempty"`
	// HarmsUsers is set if requests fail or are slow, or if a problem leaves users without the instances that they need. For a group,
	// it is set if that is true of any member.
	HarmsUsers bool `json:"harmsUsers,omitempty"`
	// Problems lists what needs attention, in the order of CompareProblems. It is empty for a group.
	Problems []Problem `json:"problems,omitempty"`
}

// StatusOfInstances returns the status that an app or pod has because of its instances alone. It returns "" if only other problems
// have changed the status.
func (r Row) StatusOfInstances() core.Status {
	status := r.Status
	for _, p := range r.Problems {
		if p.Kind == ProblemInstances {
			return p.Status
		}
		if p.Status != "" {
			status = ""
		}
	}
	return status
}

// Tone returns the color in which the row's status is shown.
func (r Row) Tone() core.Tone { return r.Status.ToneWithHarm(r.HarmsUsers) }

// VersionTally counts the instances of one configuration of an app or pod.
type VersionTally struct {
	Version string         `json:"version"` // display name
	Stamp   core.Timestamp `json:"timestamp"`
	Tally   core.Tally     `json:"tally"`
}

// DescribeVersion returns the name of the version, or during an upgrade a string such as "v1 → v2".
func (r Row) DescribeVersion() string {
	if len(r.Versions) == 0 || r.Versions[0].Version == r.Version {
		return r.Version
	}
	return r.Versions[0].Version + " → " + r.Version
}

// StatusList is the response of GET /v2/status/apps. With embed=members, each group is followed by its apps and pods if
// all rows then fit on one page.
type StatusList struct {
	Page
	Rows      []Row               `json:"rows"`
	Sum       Row                 `json:"sum"`    // totals of all matching rows, ignoring status filters
	Counts    map[core.Status]int `json:"counts"` // the rows that Sum covers, counted by status
	Attention []Row               `json:"attention,omitempty"`
	Similar   []core.PathID       `json:"similar,omitempty"` // suggestions if nothing matches
	// Deleted lists those of the Similar IDs that were deleted and can be restored.
	Deleted []core.PathID `json:"deleted,omitempty"`
	// WithProblems is the number of apps and pods in Counts that have a problem. The filter is:problem selects them.
	WithProblems int `json:"withProblems,omitempty"`
	// Harmful is the part of Counts whose rows have HarmsUsers set.
	Harmful map[core.Status]int `json:"harmful,omitempty"`
	// IsPartial is set if the client may view only a part of the group. It does not reveal whether the group has other members.
	IsPartial bool `json:"partial,omitempty"`
	// Notes says in full sentences why the result of a search may be incomplete.
	Notes []string `json:"notes,omitempty"`
	// Dependencies is set with embed=dependencies if an app or group within the group has dependencies.
	Dependencies *DependencyGraph `json:"dependencies,omitempty"`
	// Terminations is set with embed=terminations.
	Terminations *Terminations `json:"terminations,omitempty"`
}

// DependencyGraph holds the apps and groups that have dependencies, and the apps and groups that they depend on.
type DependencyGraph struct {
	Nodes     []DependencyNode `json:"nodes"`
	Truncated bool             `json:"truncated,omitempty"` // the graph has more nodes than the server returns
}

// DependencyNode is an app or a group in a DependencyGraph. Its Kind is KindNone if it does not exist or the client may
// not view it.
type DependencyNode struct {
	Row
	DependsOn []core.PathID `json:"dependsOn,omitempty"` // IDs of other nodes, including the target of a bound app
}

// StatusDetail is the response of GET /v2/status/apps/{id}. It describes an app, a pod, a group, or an ID that does not
// exist.
type StatusDetail struct {
	Row
	Diagnosis  *core.Diagnosis `json:"diagnosis,omitempty"`
	Cause      *HistoryEvent   `json:"cause,omitempty"` // last configuration change; set only if Diagnosis is set
	Notes      []string        `json:"notes,omitempty"` // sentences about mistakes, holds, recent kills and orphaned volumes
	Facts      []Fact          `json:"facts,omitempty"`
	Wiring     Wiring          `json:"wiring,omitzero"`
	Deployment string          `json:"deployment,omitempty"` // ID of the deployment that locks the app or pod
	Resident   bool            `json:"resident,omitempty"`
	Stamp      core.Timestamp  `json:"timestamp,omitzero"`   // version timestamp of Definition, or the requested one of a group
	Definition json.RawMessage `json:"definition,omitempty"` // without version fields, ready to deploy
	Autoscaler *Autoscaler     `json:"autoscaler,omitempty"`
	// DefinitionVersion is the display name of the version of Definition.
	DefinitionVersion string `json:"definitionVersion,omitempty"`
	// Stable and Previous are the last two versions that worked. Release is set during a release, and while a failed one is listed.
	Stable   *VersionRef    `json:"stable,omitempty"`
	Previous *VersionRef    `json:"previous,omitempty"`
	Release  *ReleaseStatus `json:"release,omitempty"`
	// AwaitsDeletion is set if the running deployment deletes the app or pod once its other steps have succeeded.
	AwaitsDeletion bool `json:"awaitsDeletion,omitempty"`
	// Obstacle says why more time is unlikely to make all instances available, as in "it stopped making progress". It is empty
	// during a release with a rollback policy, which the server withdraws instead.
	Obstacle string `json:"obstacle,omitempty"`
	// Deleted is set if the app or pod was deleted. A rollback restores a deleted app or pod.
	Deleted *ChangeInfo   `json:"deleted,omitempty"`
	Similar []core.PathID `json:"similar,omitempty"` // if the ID does not exist, similar IDs, closest first
	URL     string        `json:"url,omitempty"`     // URL at which the gateway of "stadion dev" serves the app
	// HostURL is the URL of the first host in the labels that a gateway serves. Unlike URLs, it is known as soon as the app exists.
	HostURL string `json:"hostUrl,omitempty"`
	// URLs and Traffic come from the reports of the registered gateways. Traffic covers about 10 seconds, newest version first.
	URLs    []string         `json:"urls,omitempty"`
	Traffic []VersionTraffic `json:"traffic,omitempty"`
	Tunnel  *Tunnel          `json:"tunnel,omitempty"` // set if the app or pod has a Kubernetes Service with a TCP port
	// PossibleURL serves the app if it listens on its implicit port, although nothing in its definition refers to that port.
	PossibleURL string `json:"possibleUrl,omitempty"`
	// DisplacedDiagnosis is the diagnosis of the instances if Diagnosis is about a more urgent problem.
	DisplacedDiagnosis *core.Diagnosis `json:"displacedDiagnosis,omitempty"`
	// Degradation is set while the requests show that users are harmed, whatever the status is.
	Degradation *RequestDegradation `json:"degradation,omitempty"`

	// Unobserved has sentences about the missing reports of gateways, which qualify the success of a release in the last 10 minutes.
	// It mentions unreadable statistics of marathon-lb even without a release.
	Unobserved []string `json:"unobserved,omitempty"`

	// UnconfirmedStops names the instances that should have stopped, but may still run on an unreachable agent. It qualifies the
	// success of any change, and is also set after a deletion.
	UnconfirmedStops string `json:"unconfirmedStops,omitempty"`

	// FailedTask is the task of the latest recent failure, unless the diagnosis names that task.
	FailedTask core.TaskID `json:"failedTask,omitempty"`
	// RolledBackTask is a task of the version whose automatic rollback Notes reports.
	RolledBackTask core.TaskID `json:"rolledBackTask,omitempty"`
	// ReleaseNotes repeats those of the Notes that describe Failure or Halt. A view that shows these fields can omit the notes.
	ReleaseNotes []string `json:"releaseNotes,omitempty"`
	// CanResume is set if the app or pod is suspended and has had instances before.
	CanResume bool `json:"resumable,omitempty"`
	// Failure describes the latest automatic rollback, until another configuration is deployed.
	Failure *ReleaseFailure `json:"failure,omitempty"`
	// Halt is set from the halt or stop of a release until the next deployment, restart or rollback.
	Halt *Halt `json:"halt,omitempty"`
}

// ReleaseFailure says why the server has rolled back or halted a deployment.
type ReleaseFailure struct {
	At core.Timestamp `json:"at"` // timestamp of the versions that the rollback created
	// The other fields are empty if the user may not view the app or pod that failed.
	Spec  core.PathID `json:"spec,omitempty"`
	Cause string      `json:"cause,omitempty"` // the reason and the evidence, without a final period
	Task  core.TaskID `json:"task,omitempty"`  // a task of the failed version; empty if none was launched
	// IsRestart is set if the failed version has the same configuration as its predecessor, so that nothing was restored.
	IsRestart bool `json:"restart,omitempty"`
}

// Tunnel holds shell commands that reach an app from a machine that can connect only to the Kubernetes API server.
type Tunnel struct {
	Forward string `json:"forward"` // opens a local port; the app must also listen on the loopback address
	Request string `json:"request"` // sends one HTTP request to the pod's own address
}

// DefaultRollback is the value of the query parameter rollback that requests a protected release. POST /v2/changes implies it.
const DefaultRollback = "default"

// VersionRef identifies a stored version of an app or pod.
type VersionRef struct {
	Version string         `json:"version"` // display name
	Stamp   core.Timestamp `json:"timestamp"`
}

// ReleaseStatus describes the release of an app or pod.
type ReleaseStatus struct {
	// IsReplacement is set for a new app or pod whose failure brings back the apps that its request deletes.
	IsReplacement bool `json:"replacement,omitempty"`

	State       core.ReleaseState `json:"state"`
	Candidate   VersionRef        `json:"candidate,omitzero"` // zero if a failed candidate is no longer stored
	Deployment  string            `json:"deployment"`
	Failures    int               `json:"failures,omitempty"`    // number of failed launches of the candidate
	MaxFailures int               `json:"maxFailures,omitempty"` // number at which the release fails; 0 for no limit
	WaitsFor    []core.PathID     `json:"waitsFor,omitempty"`    // the dependencies of a Waiting release
	Reason      string            `json:"reason,omitempty"`      // why the release failed

	Policy core.RollbackPolicy `json:"policy,omitzero"` // zero without an automatic rollback, and after a failure
	// HaltPolicy is set instead of Policy if a failure halts the release.
	HaltPolicy core.RollbackPolicy `json:"haltPolicy,omitzero"`
	// Responses is set while the release runs, once a gateway has reported a response.
	Responses *ReleaseResponses `json:"responses,omitempty"`
}

// Fact is a named value from a definition, formatted for display.
type Fact struct {
	Name string `json:"name"`
	Text string `json:"text"`
	// App is set if Text is the ID of an app. The web UI then shows Text as a link to that app.
	App core.PathID `json:"app,omitempty"`
}

// InstanceStatus is the response of GET /v2/status/instances/{id}. It describes a current instance, or an earlier
// launch that has terminated.
type InstanceStatus struct {
	ID       core.InstanceID `json:"id"`
	Spec     core.PathID     `json:"spec"`
	Status   core.Status     `json:"status"`
	Note     string          `json:"note,omitempty"`     // such as "exited with code 1 after 2 s"
	Failed   bool            `json:"failed,omitempty"`   // the instance terminated unexpectedly
	Failures int             `json:"failures,omitempty"` // consecutive failures, including this one
	Version  string          `json:"version"`
	Stamp    core.Timestamp  `json:"timestamp"`
	Outdated bool            `json:"outdated,omitempty"` // the instance runs an older configuration
	Host     string          `json:"host,omitempty"`
	Address  string          `json:"address,omitempty"` // address at which Ports are reachable, if it differs from Host
	Engine   string          `json:"engine,omitempty"`
	Ports    []int           `json:"ports,omitempty"`
	Since    core.Timestamp  `json:"since,omitzero"` // when the instance started, was queued or terminated
	Tasks    []core.TaskID   `json:"tasks,omitempty"`
	BoundTo  core.TaskID     `json:"boundTo,omitempty"`  // target task of a bound instance; omitted in lists
	Timeline []HistoryEvent  `json:"timeline,omitempty"` // Timeline, Env and Volumes are omitted in lists
	Env      []Fact          `json:"env,omitempty"`
	Volumes  []Fact          `json:"volumes,omitempty"`
	Usage    *Usage          `json:"usage,omitempty"` // with embed=usage, for a running instance
	// Member is the instance's number, from 1, if its app has members.
	Member int `json:"member,omitempty"`
	// IsAgentSuspected is set if the failure may be the fault of the agent, so that it says nothing about the version.
	IsAgentSuspected bool `json:"agentSuspected,omitempty"`
	// MaySpeakHTTP is set unless the definition suggests that the ports use other protocols, as those of a database do.
	MaySpeakHTTP bool `json:"maySpeakHttp,omitempty"`
	// IsCanary is set if the instance runs a version that has yet to be promoted.
	IsCanary bool `json:"canary,omitempty"`
	// OldSecrets lists the sources of the secrets that have changed since the instance was launched.
	OldSecrets []string `json:"oldSecrets,omitempty"`
}

// InstanceList is the response of GET /v2/status/instances.
type InstanceList struct {
	Page
	Rows  []InstanceStatus `json:"rows"`            // worst status first
	Ended []InstanceStatus `json:"ended,omitempty"` // only for a single app or pod; newest first
}

// HistoryEvent is an entry in a history.
type HistoryEvent struct {
	ChangeInfo
	Text       string         `json:"text"` // such as "scaled from 3 to 9"
	Version    string         `json:"version,omitempty"`
	Stamp      core.Timestamp `json:"timestamp,omitzero"` // timestamp of the version that the change created
	Before     core.Timestamp `json:"before,omitzero"`
	Fields     []Field        `json:"fields,omitempty"`
	Task       core.TaskID    `json:"task,omitempty"` // for a failure, the task that failed last
	Deployment string         `json:"deployment,omitempty"`
	Details    []string       `json:"details,omitempty"` // for a deployment of several apps, the change of each
	Job        core.JobKey    `json:"job,omitempty"`     // set if the event concerns a job that still exists
	Run        string         `json:"run,omitempty"`     // ID of the job's run that was started or has failed
	Restore    string         `json:"restore,omitempty"` // for a deletion, the name whose rollback undoes it
	// RestoreEach is set instead of Restore if no single name undoes a deletion. It lists the first apps and pods that can still return.
	RestoreEach []core.PathID `json:"restoreEach,omitempty"`
	// ReleaseResult is set in the history of an app or pod, for each change that has got a version number.
	ReleaseResult
}

// HistoryGap says that the older records of one kind of event have been dropped.
type HistoryGap struct {
	Events string         `json:"events"` // such as "Crashes of /web"
	Before core.Timestamp `json:"before"` // events up to this time may be missing
}

// History is the response of GET /v2/status/history/{id}. Its events are ordered newest first.
type History struct {
	Page
	Events []HistoryEvent `json:"events"`
	// Oldest is the time of the oldest event that can be listed, even if it is older than the requested period.
	Oldest core.Timestamp `json:"oldest,omitzero"`
	IsCut  bool           `json:"cut,omitempty"`  // the period has more events than Total
	Gaps   []HistoryGap   `json:"gaps,omitempty"` // only those in the requested period
	// IsPartial is set for a group that the client may not view as a whole. It does not reveal whether any event is hidden.
	IsPartial bool `json:"partial,omitempty"`
}

// Field is a value that differs between two definitions. An empty From or To means that the value is not set.
type Field = core.FieldChange

// Difference lists the fields in which two definitions differ. A and B are the IDs of the definitions. If one of the
// IDs is empty, the definition exists on only one side of the comparison.
type Difference struct {
	A      core.PathID `json:"a,omitempty"`
	B      core.PathID `json:"b,omitempty"`
	Fields []Field     `json:"fields,omitempty"`
}

// Diff is the response of GET /v2/status/diff.
type Diff struct {
	Page
	Rows []Difference `json:"rows"`
	// VersionA and VersionB are the display names of the compared versions. Each is empty for a group.
	VersionA string `json:"versionA,omitempty"`
	VersionB string `json:"versionB,omitempty"`
	Same     int    `json:"same"` // number of compared pairs of definitions that are identical
}

// DeploymentStatus is the response of GET /v2/status/deployments/{id}. It describes a running or finished deployment.
type DeploymentStatus struct {
	ID      string         `json:"id"`
	Title   core.PathID    `json:"title"` // ID of the affected app or pod; for several, their common group
	Text    string         `json:"text"`  // such as "2.7.4 → 2.8.0" or "3 apps"
	Apps    int            `json:"apps"`
	Status  core.Status    `json:"status"`
	Started ChangeInfo     `json:"started"`
	Ended   core.Timestamp `json:"ended,omitzero"`
	// Reason explains an automatic rollback or a replaced move. Successor is the deployment that reverted or replaced this one.
	Reason    string `json:"reason,omitempty"`
	Successor string `json:"successor,omitempty"`
	// Failure is set after an automatic rollback or a halt. Deadline is the earliest deadline among the releases of a running deployment.
	Failure  *ReleaseFailure      `json:"failure,omitempty"`
	Deadline core.ReleaseDeadline `json:"deadline,omitzero"`
	// Ready is the number of new instances that are serving. It is set only while the deployment runs.
	Ready     int             `json:"ready"`
	Desired   int             `json:"desired"`
	WaitsOn   core.PathID     `json:"waitsOn,omitempty"` // the spec that Diagnosis describes
	Diagnosis *core.Diagnosis `json:"diagnosis,omitempty"`
	// Candidates lists all apps and pods that a promotion of the whole deployment releases. Held lists those in later steps
	// that then follow without a promotion of their own.
	Candidates []core.PathID `json:"candidates,omitempty"`
	Held       []core.PathID `json:"held,omitempty"`
	// UnconfirmedStops holds StatusDetail.UnconfirmedStops for up to 30 apps and pods that no later deployment has changed. It is
	// omitted in lists of deployments.
	UnconfirmedStops map[core.PathID]string `json:"unconfirmedStops,omitempty"`
	// Steps has at most 30 entries, chosen around the entry for WaitsOn. It is omitted in lists of deployments.
	Steps  []DeploymentStep `json:"steps,omitempty"`
	Events []HistoryEvent   `json:"events,omitempty"` // omitted in lists; newest first
}

// Promotion returns the IDs and the listed steps of everything that a promotion of app releases. An empty app stands for
// the whole deployment.
func (d *DeploymentStatus) Promotion(app core.PathID) (ids []core.PathID, steps []DeploymentStep) {
	ids = []core.PathID{app}
	if app == "" || slices.Equal(d.Candidates, ids) {
		ids = slices.Concat(d.Candidates, d.Held)
	}

	for _, step := range d.Steps {
		if slices.Contains(ids, step.Spec) {
			steps = append(steps, step)
		}
	}
	return ids, steps
}

// DeploymentStep describes the effect of a deployment on one app or pod.
type DeploymentStep struct {
	Spec    core.PathID `json:"spec"`
	State   string      `json:"state"` // Done, Now, Next, or the result of a finished deployment
	Text    string      `json:"text"`  // such as "2.7.4 → 2.8.0" or "3 → 9 instances"
	Desired int         `json:"desired"`
	New     core.Tally  `json:"new"`
	Old     core.Tally  `json:"old"`
	Bounds  string      `json:"bounds,omitempty"` // such as "Keeps at least 10 available and at most 13 running."
	Fields  []Field     `json:"fields,omitempty"`
	// Canary is set until the new version is promoted.
	Canary *CanaryStatus `json:"canary,omitempty"`
	// Responses is set during a release, once a gateway has reported a response.
	Responses *ReleaseResponses `json:"responses,omitempty"`
}

// CanaryStatus describes the canaries of a version that has not been promoted.
type CanaryStatus struct {
	Desired int  `json:"desired"`          // number of canary instances
	Weight  *int `json:"weight,omitempty"` // their percentage of the traffic; nil if they have no weight
}

// String describes the canaries in a few words, such as "2 canary instances, weight 10%".
func (c *CanaryStatus) String() string {
	text := fmt.Sprintf("%d canary instances", c.Desired)
	if c.Desired == 1 {
		text = "1 canary instance"
	}
	if c.Weight == nil {
		return text + ", no weight"
	}
	return fmt.Sprintf("%s, weight %d%%", text, *c.Weight)
}

// DeploymentList is the response of GET /v2/status/deployments. Stuck deployments come first, followed by the other
// running deployments and then the finished deployments.
type DeploymentList struct {
	Page
	Rows    []DeploymentStatus `json:"rows"`
	Running int                `json:"running"`
}

// Cluster is the response of GET /v2/status.
type Cluster struct {
	Name        string         `json:"name"` // --cluster_name
	Now         core.Timestamp `json:"now"`
	User        string         `json:"user,omitempty"`
	Problems    []string       `json:"problems,omitempty"` // one sentence per problem; empty if the cluster is healthy
	SafeMode    bool           `json:"safeMode,omitempty"`
	Stale       bool           `json:"stale,omitempty"` // etcd is not responding, so the data may be outdated
	Leader      string         `json:"leader"`
	Version     string         `json:"version"`
	Engines     []Engine       `json:"engines,omitempty"`
	Deployments int            `json:"deployments"`
	AlertsOn    bool           `json:"alertsOn,omitempty"` // the server evaluates alerts
	Alerts      int            `json:"alerts,omitempty"`   // number of firing alerts that the user may view
	Standbys    []string       `json:"standbys,omitempty"` // with embed=details
	Move        MoveProgress   `json:"move,omitempty"`     // with embed=details, if there are several engines
	Storage     *Storage       `json:"storage,omitempty"`  // with embed=details, for users who may see metrics
	Gateways    []Gateway      `json:"gateways,omitempty"` // with embed=details, for users who may view the root group
	// AppProblems describes missing secrets and the orphaned volumes of deleted apps. They do not make the cluster unhealthy.
	AppProblems []string `json:"appProblems,omitempty"`

	// MesosNotes has one sentence for each flag or ACL that Mesos lacks. A note is not a problem, because no app may need
	// the feature. The field is set under the same conditions as Gateways.
	MesosNotes []string `json:"mesosNotes,omitempty"`
	// AgentNames says in full sentences on which agents VIPs and .mesos names work. It is empty if no agent has a gateway.
	AgentNames string `json:"agentNames,omitempty"`
	// RevertObstacles has a line for each app or pod that could not be handed back to the Marathon that stands by after a takeover.
	RevertObstacles []string `json:"revertObstacles,omitempty"`
	// Expiries is set with embed=details.
	Expiries Expiries `json:"expiries,omitzero"`
}

// Health is the response of GET /v2/health.
type Health struct {
	Healthy  bool     `json:"healthy"`
	Problems []string `json:"problems,omitempty"` // sentences that name a problem and its remedy
	Storage  Storage  `json:"storage"`
}

// Storage is the usage of the state budget and of etcd. A budget or quota of 0 means that the limit is not known yet.
type Storage struct {
	StateBytes      int              `json:"stateBytes"`
	BudgetBytes     int              `json:"budgetBytes"`
	UserBudgetBytes int              `json:"userBudgetBytes"`
	Largest         []core.PathUsage `json:"largest,omitempty"` // set only in GET /v2/status
	Etcd            Etcd             `json:"etcd"`
}

// Etcd is the disk usage of etcd and whether it accepts writes.
type Etcd struct {
	UsedBytes  int    `json:"usedBytes"` // including history that has not been compacted
	FileBytes  int    `json:"fileBytes"` // size of the database file, which the quota limits
	QuotaBytes int    `json:"quotaBytes"`
	Full       bool   `json:"full"`                 // the NOSPACE alarm is raised
	WriteError string `json:"writeError,omitempty"` // error of the last commit, if it failed
	// CompactionError is the reason why the leader has not compacted etcd when that was last due.
	CompactionError string `json:"compactionError,omitempty"`
	// IsCompactionFailing is set if that reason needs an operator. It is not set for an etcd that is shared or compacts itself.
	IsCompactionFailing bool `json:"compactionFailing,omitempty"`
	// UnresponsiveSeconds is the time since etcd last confirmed that this server is the leader. It is 0 until that time
	// is so long that the server's responses may be outdated.
	UnresponsiveSeconds int `json:"unresponsiveSeconds,omitempty"`
}

// Engine is a system that runs tasks, such as Mesos or Kubernetes.
type Engine struct {
	Name      string `json:"name"`
	Connected bool   `json:"connected"`
	URL       string `json:"url,omitempty"`
}

// Change is the body of POST /v2/changes. It applies one verb to any number of apps, pods and groups in a single
// deployment.
type Change struct {
	// Verb is deploy, scale, restart, delete, rollback, move, set, kill, kill-scale or wipe.
	Verb string   `json:"verb"`
	IDs  []string `json:"ids,omitempty"` // instance or task IDs for kill, kill-scale and wipe
	// Value is the argument of the verb:
	//   - For scale, it is a count such as "30", "+5", "-2" or "3x".
	//   - For rollback, it is a version's number (such as v3), name or timestamp. If it is empty, the last version that
	//     is known to have worked is restored. For a group or job, it is the timestamp of the release to undo, or empty
	//     for the latest release.
	//   - For move, it is the name of an engine.
	//   - For set, it is an assignment such as "mem=1024".
	Value string `json:"value,omitempty"`
	// IfVersion is a precondition for the verb scale. If it is set, the request fails with 409 unless every selected
	// app and pod currently has this version.
	IfVersion core.Timestamp `json:"ifVersion,omitzero"`
	// Definitions holds the apps and pods for the verb deploy. A definition with a containers field is a pod. Omitted
	// fields are reset to their defaults, except that an existing app or pod keeps its instance count.
	Definitions []json.RawMessage `json:"definitions,omitempty"`
	// Separately is an option of the verb deploy. If it is set, definitions that do not depend on each other get separate
	// deployments, and the response is a SeparateDeployments. The server still accepts either all definitions or none.
	Separately bool `json:"separately,omitempty"`
	// Delete lists the apps and pods that the verb deploy deletes. As with a group that omits them, the request then is a single
	// deployment, and its rollback restores them.
	Delete []string `json:"delete,omitempty"`
}

// SeparateDeployments is the response to a Change with Separately.
type SeparateDeployments struct {
	Version      core.Timestamp       `json:"version"`
	DeploymentID string               `json:"deploymentId"` // the first of the deployments
	Deployments  []SeparateDeployment `json:"deployments"`
}

// SeparateDeployment is one of the deployments that a Change with Separately has started.
type SeparateDeployment struct {
	ID    string        `json:"id"`
	Specs []core.PathID `json:"affected"` // sorted IDs of the changed apps and pods
}
