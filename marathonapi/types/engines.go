package types

import (
	"errors"
	"strings"

	"stadion/core"
)

// EngineRequest is the body of PUT /v2/engines/{id}.
type EngineRequest struct {
	Engine string `json:"engine"` // mesos or kubernetes
}

// ErasesDataMessage is the message of the error that rejects a move because it may erase data. The details of the error
// give the reason for each app and pod.
const ErasesDataMessage = "The move may erase data. Save the data, and then repeat the request with anyway=true"

// ListErasedData returns a warning for each app and pod whose data caused a move to be rejected with err. It returns
// nil for all other errors, and for nil.
func ListErasedData(err error) (warnings []string) {
	var rejection *core.Error
	if !errors.As(err, &rejection) || rejection.Message != ErasesDataMessage {
		return nil
	}
	for _, detail := range rejection.Details {
		warnings = append(warnings, detail.Path+" may lose data. "+strings.Join(detail.Errors, " "))
	}
	return warnings
}

// EngineResult is the response of PUT and DELETE /v2/engines/{id}.
type EngineResult struct {
	// Deployment is the ID of the deployment that performs the move. If no instance had to move, the deployment has
	// already finished. The field is empty if the request selected only jobs.
	Deployment string `json:"deploymentId,omitempty"`
}

// EngineStatus is the response of GET /v2/engines/{id}.
type EngineStatus struct {
	ID      core.PathID    `json:"id"`
	Stored  string         `json:"stored,omitempty"` // the stored engine of the app, pod, group or job with this ID
	Members []EngineMember `json:"members"`          // the selected apps, pods and jobs that the user may view
}

// The values of EngineMember.Kind.
const (
	MemberApp = "app"
	MemberPod = "pod"
	MemberJob = "job"
)

// EngineMember describes where one app, pod or job runs.
type EngineMember struct {
	ID     core.PathID `json:"id"` // for a job, its path below /jobs
	Kind   string      `json:"kind"`
	Engine string      `json:"engine"` // the engine for new instances
	// Source names the setting that selects Engine: stored, label, constraint, group_default or default_engine. If
	// the source is a constraint, new instances may run on any engine that satisfies the constraint.
	Source string `json:"source"`
	// Instances counts the launched instances by engine name, excluding instances that are being stopped. An instance
	// that is not running is also counted if its persistent volumes are on an engine other than Engine.
	Instances map[string]int `json:"instances"`
	Move      string         `json:"move,omitempty"` // ID of the deployment that is moving this member
	// StopsFirst is set if a move stops the old instance before it starts the new one, which interrupts the service.
	StopsFirst bool `json:"stopsFirst,omitempty"`
}

// IsOn reports whether the member has completely moved to the engine. The running tasks of a job are ignored, because
// they are not moved and finish on their old engine.
func (m *EngineMember) IsOn(engine string) bool {
	for name := range m.Instances {
		if name != engine && m.Kind != MemberJob {
			return false
		}
	}
	return m.Engine == engine && m.Move == ""
}

// EngineUsage counts the apps, pods, jobs and instances on one engine. An app or pod counts toward Mesos as long as it
// has an instance there. Otherwise, it counts toward the engine on which its new instances start. A job always counts
// toward the engine on which its new tasks start.
type EngineUsage struct {
	Engine    string `json:"engine"`
	Enabled   bool   `json:"enabled"` // whether the server is configured for the engine
	Apps      int    `json:"apps"`
	Pods      int    `json:"pods"`
	Jobs      int    `json:"jobs"`
	Instances int    `json:"instances"` // launched instances, including those of job runs
}

// MoveProgress holds the usage of each engine in a cluster that has several engines.
type MoveProgress []EngineUsage

// Total returns the number of apps, pods and jobs on all engines.
func (m MoveProgress) Total() (n int) {
	for _, u := range m {
		n += u.Apps + u.Pods + u.Jobs
	}
	return n
}

// Moved returns the number of apps, pods and jobs that have left Mesos.
func (m MoveProgress) Moved() (n int) {
	for _, u := range m {
		if u.Engine != core.Mesos.String() {
			n += u.Apps + u.Pods + u.Jobs
		}
	}
	return n
}
