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
