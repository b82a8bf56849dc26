package machine

import (
	"stadion/core"
	"stadion/leader/jobrunner"
	"stadion/leader/observed"
	"stadion/offers"
)

// Input is an event that the machine processes.
type Input interface{ event() }

// Begin starts a leadership term on a loaded state. Seed initializes the generator for IDs and random choices.
type Begin struct{ Seed uint64 }

// Tick advances the machine's time. The loop sends it when a timer is due.
type Tick struct{}

// Request carries a client's command. The Reply has the same ID.
type Request struct {
	ID      uint64
	Command Command
}

// EngineEvent is an event received from an engine.
type EngineEvent struct {
	Engine core.Engine
	Event  offers.Event
}

// HealthReport is the result of one health probe that the server ran.
type HealthReport struct {
	Instance core.InstanceID
	Task     core.TaskID
	Check    int // index into the health checks of the instance's version
	Outcome  ProbeOutcome
	Cause    string // reason for a failure

	// FailedAddress is the host:port to which the probe could not connect, or "" if it has connected or has not tried.
	FailedAddress string
	// IsInDoubt is set if the failure may be the leader's own, because another server can connect to FailedAddress or has yet
	// to try. The failure counts, but does not kill the task.
	IsInDoubt bool
}

// ProbeOutcome is the result of a health probe.
type ProbeOutcome int8

// The values of ProbeOutcome.
const (
	ProbeHealthy ProbeOutcome = iota
	ProbeFailed               // the task or its agent responded, for example with status 500 or by refusing the connection
	ProbeIgnored
	ProbeUnanswered // a failure without any response, which may be a fault of the leader's network
	ProbeNotSent    // the leader could not even try, for example because DNS has failed; it says nothing about the task
)

// ReadinessReport is the result of one readiness probe.
type ReadinessReport struct {
	Instance    core.InstanceID
	Task        core.TaskID
	Name        string
	Ready       bool
	Status      int
	ContentType string
	Body        string      // set only if the check has preserveLastResponse
	Cause       string      // the status, as in "503 Service Unavailable", or the error; empty if Ready is set
	Reference   core.TaskID // see Probe
	// NewlyClosed lists the ports that a probe has found closed for the first time.
	NewlyClosed []observed.AwaitedPort
}

func (Begin) event()           {}
func (Tick) event()            {}
func (Request) event()         {}
func (EngineEvent) event()     {}
func (HealthReport) event()    {}
func (ReadinessReport) event() {}

// Command is an operation that a client requests.
type Command interface{ command() }

// UpdateTree changes the group tree. Change was computed from a snapshot whose root version was Base. If the tree has
// changed since then, the machine calls Rebase to compute the change again from the current tree, so that the client
// does not have to retry. Rebase must be a pure function. The result is an UpdateResult.
type UpdateTree struct {
	Base   core.Timestamp
	Change core.Change
	Rebase func(core.Tree) (core.Change, error)
	Origin *RequestOrigin // nil if no event should be published for the request
	// Release is the rest of the request, which is accepted or rejected together with the change. It may be nil.
	Release *jobrunner.Release
}

// RequestOrigin describes the API request for api_post_event and the pod events.
type RequestOrigin struct {
	ClientIP string
	URI      string
	Event    string      // api_post_event, pod_created_event, pod_updated_event, pod_deleted_event
	App      core.PathID // the app whose definition api_post_event contains
	Creates  bool        // the request is a POST, whose api_post_event has the app as it was sent
}

// ReportFailedChange publishes group_change_failed for a change that the API rejected because an app, pod or group is
// missing or already exists. It has no result.
type ReportFailedChange struct {
	Group  core.PathID
	Reason string
}

// PublishEvent publishes an event on behalf of a controller. It has no result.
type PublishEvent struct {
	Type string
	Spec core.PathID // determines who may receive the event
	Body any
}

func (PublishEvent) command() {}

// UpdateResult is the result of UpdateTree and CancelDeployment.
type UpdateResult struct {
	Version    core.Timestamp
	Deployment string // empty if no deployment was created (NoPlan or a forced cancel)
	Created    bool   // set if the request's spec or group did not exist before
	// Parts holds all deployments of a change with Separately, of which Deployment is the first. It is nil for other changes.
	Parts []*core.Deployment
}

// KillInstances kills the tasks of instances, ignoring unknown IDs. If Wipe is set, the instances are decommissioned
// and the reply is delayed until their tasks are gone. The result is a KillResult. To kill and scale down at once, use
// UpdateTree instead.
type KillInstances struct {
	IDs  []core.InstanceID
	Wipe bool
	// Orphans lists the IDs that the caller knows to be orphaned. A wipe of any other orphan is rejected.
	Orphans []core.InstanceID
}

// KillResult lists the instances that were found, in their state before the kill.
type KillResult struct{ Instances []*core.Instance }

// CancelDeployment rolls a deployment back. If Force is set, the deployment is stopped without a rollback. The result
// is an UpdateResult.
type CancelDeployment struct {
	ID       string
	Force    bool
	By       core.Author
	IsNative bool // see core.Change.IsNative
}

// ResetDelay clears the launch delay of a spec that has waiting instances. It has no result.
type ResetDelay struct{ Spec core.PathID }

// Promote promotes the canaries of a deployment. It has no result.
type Promote struct {
	ID  string
	App core.PathID // limits a promotion to one app or pod; empty for all candidates of the current step
	By  core.Author
	// Force promotes a candidate even if it fails most requests. Otherwise, the command fails with a Conflict error.
	Force bool
}

// LeaveSafeMode ends safe mode on the listed engines, or on all engines if the list is empty.
type LeaveSafeMode struct{ Engines []core.Engine }

// DeleteVolume deletes an orphaned volume. The result is the updated *core.Instance that holds the volume.
type DeleteVolume struct {
	Instance core.InstanceID
	Volume   string // Mesos persistence ID
}

func (UpdateTree) command()         {}
func (ReportFailedChange) command() {}
func (KillInstances) command()      {}
func (CancelDeployment) command()   {}
func (ResetDelay) command()         {}
func (Promote) command()            {}
func (DeleteVolume) command()       {}
func (LeaveSafeMode) command()      {}
