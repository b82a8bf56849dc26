package core

import (
	"strings"
	"time"

	"github.com/google/uuid"
)

// Health is what is known of a health flag.
type Health int8

// The values of a health flag.
const (
	HealthUnknown Health = iota
	Healthy
	Unhealthy
)

// Ptr is the flag as the API shows it: null when unknown.
func (h Health) Ptr() *bool {
	if h == HealthUnknown {
		return nil
	}
	v := h == Healthy
	return &v
}

// AgentInfo is what an instance remembers of its agent from its last launch or reservation (behaviour.md 5.5.1).
// Values are shared between instances of one agent and never changed.
type AgentInfo struct {
	Engine     Engine
	Host       string
	ID         string
	Region     string
	Zone       string
	Attributes []Attribute // in the order of the offer
}

// Attribute is an agent attribute in its text form (behaviour.md 5.5.1).
type Attribute struct{ Name, Value string }

// IPAddress is an address of a task's container.
type IPAddress struct {
	Address  string `json:"ipAddress"`
	Protocol string `json:"protocol"` // IPv4, IPv6
}

// CheckResult is the last result of a Mesos general check. At most one field is set. None is set before the check has
// run and after it has timed out.
type CheckResult struct {
	ExitCode   *int  `json:"exitCode,omitempty"`
	StatusCode *int  `json:"statusCode,omitempty"`
	Succeeded  *bool `json:"succeeded,omitempty"`
}

// TaskStatus is what is kept of the last status update of a task.
type TaskStatus struct {
	State            string // TASK_RUNNING …
	Reason           string // without prefix REASON_
	Message          string
	At               Timestamp
	Healthy          Health
	Check            *CheckResult
	UnreachableSince Timestamp // start of the unreachable clock, zero while reachable (behaviour.md 7.9)
}

// Task is one task of an instance: the only one of an app's, one per container of a pod's.
type Task struct {
	ID        TaskID
	Container string // AppContainer for apps
	Condition Condition
	StagedAt  Timestamp // when the launch was decided
	StartedAt Timestamp // first RUNNING, zero before
	Status    *TaskStatus
	HostPorts []int // in order of the requested ports; 0 is an empty slot (no host port)
	IPs       []IPAddress
}

// Addresses returns the IP addresses that the API shows for the task. Like Marathon, it shows none while the task is
// unreachable. They stay in IPs so that health checks can resume when the task returns.
func (t *Task) Addresses() []IPAddress {
	if t.Condition.IsUnreachable() {
		return nil
	}
	return t.IPs
}

// Volume is a persistent volume of a reservation.
type Volume struct {
	ID            string // persistence id
	ContainerPath string
	Size          float64 // MiB; 0: what the definition asks for
	Unwanted      bool    // somebody asked for the end of this orphaned volume
}

// Owner takes the id of a volume apart: <safe path of the app or pod>#<name>#<UUID>. What has another form has no
// owner.
func (v Volume) Owner() (spec PathID, uuid string) {
	parts := strings.Split(v.ID, "#")
	if len(parts) != 3 || parts[0] == "" {
		return "/unknown", ""
	}
	return FromSafePath(parts[0]), parts[2]
}

// Created is when a volume was made, as the UUID of version 1 in its id tells; 0 for an id of another form.
func (v Volume) Created() Timestamp {
	_, text := v.Owner()
	id, err := uuid.Parse(text)
	if err != nil || id.Version() != 1 {
		return 0
	}
	return At(time.Unix(id.Time().UnixTime()))
}

// Amount is what something takes of each kind of resource; memory and disk in MiB.
type Amount struct{ CPUs, Mem, Disk, GPUs float64 }

// Of points to the part that Mesos calls by a name: cpus, mem, disk or gpus.
func (a *Amount) Of(name string) *float64 {
	return map[string]*float64{"cpus": &a.CPUs, "mem": &a.Mem, "disk": &a.Disk, "gpus": &a.GPUs}[name]
}

// Plus is the sum of two amounts.
func (a Amount) Plus(b Amount) Amount {
	return Amount{a.CPUs + b.CPUs, a.Mem + b.Mem, a.Disk + b.Disk, a.GPUs + b.GPUs}
}

// Covers tells whether there is at least as much of everything.
func (a Amount) Covers(b Amount) bool {
	return a.CPUs >= b.CPUs && a.Mem >= b.Mem && a.Disk >= b.Disk && a.GPUs >= b.GPUs
}

// Reservation is what a resident instance holds on its agent (behaviour.md 5.6).
type Reservation struct {
	ID        string // value of the label marathon_task_id
	Volumes   []Volume
	New       bool // not yet used by a task: Deadline counts
	Deadline  Timestamp
	Principal string
	Framework string // value of the label marathon_framework_id; empty: the present framework
	// Orphaned is since when it is kept for nobody: an agent offered it and no instance explained it. Zero: an instance
	// uses it.
	Orphaned Timestamp
	Holds    Amount // of an orphaned one, besides its volumes
}

// Instance is one wanted or running copy of a spec. Values are immutable once stored: change a Clone.
type Instance struct {
	ID          InstanceID
	Spec        PathID
	Pod         bool
	Version     Timestamp // of the spec it runs or will run
	Role        string    // frozen at creation (behaviour.md 5.9)
	Goal        Goal
	Condition   Condition
	Since       Timestamp // last change of condition or health
	ActiveSince Timestamp // earliest StartedAt of its tasks
	QueuedAt    Timestamp // when it last began to wait for an offer
	Healthy     Health    // as reported by Mesos (behaviour.md 7.1)
	Incarnation int       // of the last launch, 0 before the first
	Agent       *AgentInfo
	Tasks       []Task
	Reservation *Reservation
	KillReason  string // why it was told to stop; R6
}

// Clone copies the instance so that it may be changed; the tasks are copied, what they point to is shared.
func (i *Instance) Clone() *Instance {
	c := *i
	c.Tasks = append([]Task(nil), i.Tasks...)
	return &c
}

// CloneWithStatus is a Clone with room for the status of one task. Of an instance with one task all of it is one piece
// of memory: a status update makes one of each, for ever.
func (i *Instance) CloneWithStatus() (*Instance, *TaskStatus) {
	if len(i.Tasks) != 1 {
		return i.Clone(), new(TaskStatus)
	}
	all := &struct {
		Instance
		task   [1]Task
		status TaskStatus
	}{Instance: *i, task: [1]Task{i.Tasks[0]}}
	all.Tasks = all.task[:]
	return &all.Instance, &all.status
}

// Scheduled: waits for an offer (goal Running and not on any agent). behaviour.md 2.7, 4.1.
func (i *Instance) Scheduled() bool {
	return i.Goal == GoalRunning && (i.Condition == Scheduled || i.Condition.Terminal() && !i.hasLiveTask())
}

// hasLiveTask: the instance has ended by its condition, but not all of its tasks have: the executor of a pod whose
// container failed ends the other containers a moment later (behaviour.md 11.1). Until then it may not run again.
func (i *Instance) hasLiveTask() bool {
	if len(i.Tasks) < 2 {
		return false
	}
	for n := range i.Tasks {
		if !i.Tasks[n].Condition.Terminal() {
			return true
		}
	}
	return false
}

// Queued: stands in the launch queue: scheduled or provisioned (behaviour.md 4.1).
func (i *Instance) Queued() bool {
	return i.Scheduled() || i.Goal == GoalRunning && i.Condition == Provisioned
}

// Launched: some task of it may exist on an agent.
func (i *Instance) Launched() bool {
	return i.Condition.Active() || i.Condition == UnreachableInactive || i.Condition.Terminal() && i.hasLiveTask()
}

// Ending: it was told to end, or something else ends it, and a task of it may still run on an agent within reach.
func (i *Instance) Ending() bool {
	return i.Launched() && i.Condition != Unreachable && i.Condition != UnreachableInactive &&
		(i.Goal != GoalRunning || i.KillReason != "" || i.Condition == Killing || i.Condition.Terminal())
}

// Expunged: it was given up for good and only its reservation is left, which the agent has yet to release. Marathon
// forgets such an instance at once; it is shown to nobody (D-52).
func (i *Instance) Expunged() bool {
	return i.Goal == GoalDecommissioned && i.Reservation != nil &&
		(!i.Launched() || i.Condition == Unreachable || i.Condition == UnreachableInactive)
}

// Orphaned: the row stands for a reservation with volumes that nothing of ours explained when an agent offered it, and
// whose removal nobody has asked for. Such a row rests like an instance that was scaled down, and wakes like one.
func (i *Instance) Orphaned() bool {
	return i.Goal == GoalStopped && i.Reservation != nil && i.Reservation.Orphaned != 0
}

// HoldsData: a task of it may have written to its volumes.
func (i *Instance) HoldsData() bool {
	return i.Reservation != nil && len(i.Reservation.Volumes) > 0 && (i.Incarnation > 0 || !i.Reservation.New)
}

// Durable reports whether the row must be stored. An instance that never had an agent is derived from the spec's
// count and is made again after a failover, so storing it would only double the writes of a launch.
func (i *Instance) Durable() bool {
	return i.Incarnation > 0 || i.Agent != nil || i.Reservation != nil || len(i.Tasks) > 0
}

// TaskFailure is the record behind lastTaskFailure (behaviour.md 1.7).
type TaskFailure struct {
	AppID     PathID    `json:"appId"`
	Host      string    `json:"host"`
	Message   string    `json:"message"`
	State     string    `json:"state"`
	TaskID    TaskID    `json:"taskId"`
	Timestamp Timestamp `json:"timestamp"`
	Version   Timestamp `json:"version"`
	SlaveID   string    `json:"slaveId,omitempty"`
}

// WipeRequest is the request that gives up one instance with its volumes, and no other.
func (i *Instance) WipeRequest() string {
	switch {
	case i.Pod:
		return "DELETE /v2/pods" + string(i.Spec) + "::instances/" + string(i.ID) + "?wipe=true"
	case len(i.Tasks) > 0:
		return "DELETE /v2/apps" + string(i.Spec) + "/tasks/" + string(i.Tasks[0].ID) + "?wipe=true"
	}
	return "DELETE /v2/apps" + string(i.Spec) + "/tasks?wipe=true&host=" + i.Agent.Host // it never had a task
}

// Placed tells whether the place of an instance counts for constraints (behaviour.md 5.2.2; D-34: reserved ones do).
func (i *Instance) Placed() bool {
	return i.Agent != nil && !i.Condition.Lost() && (!i.Scheduled() || i.Reservation != nil) && !i.Orphaned()
}

// UnreachableSince is when the agent of the instance was last heard of.
func (i *Instance) UnreachableSince() (at Timestamp) {
	for _, t := range i.Tasks {
		if t.Status != nil && t.Status.UnreachableSince != 0 && (at == 0 || t.Status.UnreachableSince < at) {
			at = t.Status.UnreachableSince
		}
	}
	if at == 0 {
		at = i.Since
	}
	return at
}
