package status

import (
	"encoding/json"

	"stadion/core"
	"stadion/core/explain"
	"stadion/core/state"
)

// Kind is what an id stands for.
type Kind string

// The kinds.
const (
	App     Kind = "app"
	Pod     Kind = "pod"
	Group   Kind = "group"
	Nothing Kind = "none"
)

// Page says which part of a list an answer holds.
type Page struct {
	Offset int `json:"offset"`
	Total  int `json:"total"`
}

// Changed is who did something, and when.
type Changed struct {
	At   core.Timestamp `json:"at,omitzero"`
	By   string         `json:"by,omitempty"`   // user, else address; empty: not known
	With string         `json:"with,omitempty"` // browser, command or another client
}

// Row is an app, a pod or the sum of a group in a list.
type Row struct {
	ID       core.PathID    `json:"id"`
	Kind     Kind           `json:"kind"`
	Status   explain.Status `json:"status,omitempty"`   // of a group: the worst in it
	Sentence string         `json:"sentence,omitempty"` // where it needs attention
	Apps     int            `json:"apps"`               // apps and pods that it stands for
	Serving  int            `json:"serving"`            // never more than are wanted
	Wanted   int            `json:"wanted"`
	Tally    explain.Tally  `json:"tally"`
	Version  string         `json:"version,omitempty"` // its name (U-12)
	CPUs     float64        `json:"cpus"`              // shares, of all wanted instances
	Mem      float64        `json:"mem"`               // MiB, the same
	Changed  Changed        `json:"changed"`
}

// List is GET /v2/status/apps.
type List struct {
	Page
	Rows      []Row                  `json:"rows"`
	Sum       Row                    `json:"sum"`    // of all that matches, whatever its status
	Counts    map[explain.Status]int `json:"counts"` // of the same
	Attention []Row                  `json:"attention,omitempty"`
	Similar   []core.PathID          `json:"similar,omitempty"` // where nothing matches
}

// Detail is GET /v2/status/apps/{id}: whatever the id stands for (U-11).
type Detail struct {
	Row
	Answer     *explain.Answer `json:"answer,omitempty"`
	Cause      *Event          `json:"cause,omitempty"` // the last change of the configuration, beside an answer
	Facts      []Fact          `json:"facts,omitempty"`
	Deployment string          `json:"deployment,omitempty"` // that holds it
	Resident   bool            `json:"resident,omitempty"`
	Stamp      core.Timestamp  `json:"stamp,omitzero"`       // Marathon's version of Definition
	Definition json.RawMessage `json:"definition,omitempty"` // without versions, so that it can be deployed
	Deleted    *Changed        `json:"deleted,omitempty"`    // where nothing is; a rollback restores it
	Similar    []core.PathID   `json:"similar,omitempty"`    // where nothing is, nearest first
}

// Fact is a part of a definition in words.
type Fact struct {
	Name string `json:"name"`
	Text string `json:"text"`
}

// Instance is one that is wanted or runs, or a launch that has ended: GET /v2/status/instances/{id}.
type Instance struct {
	ID       core.InstanceID `json:"id"`
	Spec     core.PathID     `json:"spec"`
	Status   explain.Status  `json:"status"`
	Note     string          `json:"note,omitempty"`     // "exited with code 1 after 2 s"
	Failed   bool            `json:"failed,omitempty"`   // it has ended, and nobody wanted that
	Failures int             `json:"failures,omitempty"` // which one in a row that was
	Version  string          `json:"version"`
	Stamp    core.Timestamp  `json:"stamp"`
	Outdated bool            `json:"outdated,omitempty"` // it does not run the present configuration
	Host     string          `json:"host,omitempty"`
	Engine   string          `json:"engine,omitempty"`
	Ports    []int           `json:"ports,omitempty"`
	Since    core.Timestamp  `json:"since,omitzero"` // it runs, waits or has ended
	Tasks    []core.TaskID   `json:"tasks,omitempty"`
	Life     []Event         `json:"life,omitempty"` // this and the rest only where one instance is asked for
	Env      []Fact          `json:"env,omitempty"`
	Volumes  []Fact          `json:"volumes,omitempty"`
}

// Instances is GET /v2/status/instances.
type Instances struct {
	Page
	Rows  []Instance `json:"rows"`            // worst first
	Ended []Instance `json:"ended,omitempty"` // of one app or pod, newest first
}

// Event is a line of a history.
type Event struct {
	Changed
	Text       string         `json:"text"` // "scaled from 3 to 9"
	Version    string         `json:"version,omitempty"`
	Stamp      core.Timestamp `json:"stamp,omitzero"` // of the version that it made
	Before     core.Timestamp `json:"before,omitzero"`
	Fields     []Field        `json:"fields,omitempty"`
	Task       core.TaskID    `json:"task,omitempty"` // that failed last
	Deployment string         `json:"deployment,omitempty"`
}

// History is GET /v2/status/history/{id}, newest first.
type History struct {
	Page
	Events []Event `json:"events"`
}

// Field is a value that differs. Empty: not set.
type Field struct {
	Name string `json:"name"` // "image", "env.PORT", "healthChecks[0].path"
	From string `json:"from,omitempty"`
	To   string `json:"to,omitempty"`
}

// Difference is how two definitions differ. Without A or B the other one has no partner.
type Difference struct {
	A      core.PathID `json:"a,omitempty"`
	B      core.PathID `json:"b,omitempty"`
	Fields []Field     `json:"fields,omitempty"`
}

// Diff is GET /v2/status/diff.
type Diff struct {
	Page
	Rows []Difference `json:"rows"`
	Same int          `json:"same"` // pairs without a difference
}

// Deployment is one that runs or has ended: GET /v2/status/deployments/{id}.
type Deployment struct {
	ID      string          `json:"id"`
	Title   core.PathID     `json:"title"` // the one app or pod, or the group around all
	Text    string          `json:"text"`  // "2.7.4 → 2.8.0", "3 apps"
	Apps    int             `json:"apps"`
	Status  explain.Status  `json:"status"`
	Started Changed         `json:"started"`
	Ended   core.Timestamp  `json:"ended,omitzero"`
	Ready   int             `json:"ready"` // new instances that serve, while it runs
	Wanted  int             `json:"wanted"`
	WaitsOn core.PathID     `json:"waitsOn,omitempty"` // what Answer is about
	Answer  *explain.Answer `json:"answer,omitempty"`
	Steps   []Step          `json:"steps,omitempty"`  // not in lists; at most MaxSteps, the running ones among them
	Events  []Event         `json:"events,omitempty"` // not in lists; newest first
}

// Step is what a deployment does to one app or pod.
type Step struct {
	Spec   core.PathID   `json:"spec"`
	State  string        `json:"state"` // Done, Now or Next; of one that has ended, its result
	Text   string        `json:"text"`  // "2.7.4 → 2.8.0", "3 → 9 instances"
	Wanted int           `json:"wanted"`
	New    explain.Tally `json:"new"`
	Old    explain.Tally `json:"old"`
	Bounds string        `json:"bounds,omitempty"` // "Never fewer than 10 serve, never more than 13 run."
	Fields []Field       `json:"fields,omitempty"`
}

// Deployments is GET /v2/status/deployments: stuck ones, those that move, then those that have ended.
type Deployments struct {
	Page
	Rows    []Deployment `json:"rows"`
	Running int          `json:"running"`
}

// Cluster is GET /v2/status.
type Cluster struct {
	Name        string         `json:"name"` // --cluster_name
	Now         core.Timestamp `json:"now"`
	User        string         `json:"user,omitempty"`
	Problems    []string       `json:"problems,omitempty"` // sentences; none: all is well
	SafeMode    bool           `json:"safeMode,omitempty"`
	Leader      string         `json:"leader"`
	Version     string         `json:"version"`
	Engines     []Engine       `json:"engines,omitempty"`
	Deployments int            `json:"deployments"`
	Standbys    []string       `json:"standbys,omitempty"` // with embed=details
	Samples     []Sample       `json:"samples,omitempty"`  // the same, for those who may see metrics
	Storage     *Storage       `json:"storage,omitempty"`  // with embed=details, for users who may see metrics
}

// Health is the response of GET /v2/health.
type Health struct {
	Healthy  bool     `json:"healthy"`
	Problems []string `json:"problems,omitempty"` // sentences that name a problem and its remedy
	Storage  Storage  `json:"storage"`
}

// Storage is the usage of the state budget and of etcd. A limit of 0 is not known yet.
type Storage struct {
	StateBytes      int               `json:"stateBytes"`
	BudgetBytes     int               `json:"budgetBytes"`
	UserBudgetBytes int               `json:"userBudgetBytes"`
	Largest         []state.PathUsage `json:"largest,omitempty"` // only in Cluster
	Etcd            Etcd              `json:"etcd"`
}

// Etcd is the disk usage of etcd and whether it accepts writes.
type Etcd struct {
	UsedBytes  int    `json:"usedBytes"` // including history that has not been compacted
	FileBytes  int    `json:"fileBytes"` // of the database file, which the quota limits
	QuotaBytes int    `json:"quotaBytes"`
	Full       bool   `json:"full"`                 // the NOSPACE alarm is raised
	WriteError string `json:"writeError,omitempty"` // of the last commit, if it failed
}

// Engine is one that runs tasks.
type Engine struct {
	Name      string `json:"name"`
	Connected bool   `json:"connected"`
	URL       string `json:"url,omitempty"`
}

// Sample is the size of the cluster at a moment of the last hour.
type Sample struct {
	At          core.Timestamp `json:"at"`
	Running     int            `json:"running"`
	Waiting     int            `json:"waiting"`
	Deployments int            `json:"deployments"`
}

// Change is the body of POST /v2/changes: one verb for any number of apps, pods and groups, as one deployment.
type Change struct {
	Verb string   `json:"verb"`          // deploy, scale, restart, delete, rollback, move, set; kill, kill-scale, wipe
	IDs  []string `json:"ids,omitempty"` // of instances or tasks for the last three
	// Value is for scale "30", "+5", "-2" or "3x"; for rollback a version by stamp or name, or none for the last one that
	// was well; for move an engine; for set "mem=1024".
	Value string `json:"value,omitempty"`
	// Definitions are what deploy puts: apps, and pods, which have containers. What they leave out is unset, but for the
	// number of instances (U-35).
	Definitions []json.RawMessage `json:"definitions,omitempty"`
}

// Plan is what a change would do, in words: "plan" in the answer to any dry run with embed=plan (U-08).
type Plan struct {
	Title    string   `json:"title"`    // "/shop/web 2.41.0 → 2.42.0", "3 apps in /shop"
	Summary  string   `json:"summary"`  // "Replaces 10 instances. Changes image, mem."
	Will     []string `json:"will"`     // all of it, a sentence each
	Stops    int      `json:"stops"`    // instances
	Destroys int      `json:"destroys"` // persistent volumes
	// Digest differs as soon as the same request would do something else: to other apps, or to other versions of them.
	Digest      string       `json:"digest"`
	Differences []Difference `json:"differences,omitempty"`
	Conflicts   []Conflict   `json:"conflicts,omitempty"`
}

// Conflict is a deployment that a change has to end, by force.
type Conflict struct {
	Deployment string `json:"deployment"`
	Sentence   string `json:"sentence"` // "ben is deploying /shop/web, 7 of 10."
	// Replaceable: it fails or waits, and touches nothing that the change does not (U-35).
	Replaceable bool `json:"replaceable"`
}
