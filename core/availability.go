package core

// Availability is the leader's decision about whether the current launch of an instance may serve. Whether the instance
// is being stopped or is unreachable is reported separately.
type Availability string

// The values of Availability.
const (
	// Unproven means that the launch has never passed all its health and readiness checks. It must not serve.
	Unproven Availability = "unproven"
	// Available means that the launch has started, has passed its readiness check and passes its health checks.
	Available Availability = "available"
	// Lapsed means that the launch was available earlier. It serves only while no instance of its spec is available,
	// because the fault may then lie with the checks.
	Lapsed Availability = "lapsed"
)

// EventInstanceAvailability reports a change in the Availability of a running instance. It is not published for an
// instance without checks, which is available as soon as it runs. An event stream must request it by name.
const EventInstanceAvailability = "instance_availability_event"

// AvailabilityChanged is the body of instance_availability_event.
type AvailabilityChanged struct {
	AppID        PathID       `json:"appId"`
	InstanceID   InstanceID   `json:"instanceId"`
	TaskID       TaskID       `json:"taskId"` // first task of the launch
	Availability Availability `json:"availability"`
}

// NotReadyStatus returns the status in which the engine reports that it sends no traffic to the instance, or nil if it
// does not report that.
func (i *Instance) NotReadyStatus() *TaskStatus {
	for n := range i.Tasks {
		s := i.Tasks[n].Status
		if s != nil && s.Reason == ReasonNotReady {
			return s
		}
	}
	return nil
}

// Rejection describes a write that an engine keeps rejecting, other than the launch of a task.
type Rejection struct {
	Message    string // names the object and quotes the engine
	IsBlocking bool   // instances on that engine cannot start or cannot receive traffic until the write succeeds
}
