package client

import (
	"fmt"

	"github.com/segmentio/encoding/json"

	"stadion/core"
	"stadion/marathonapi/types"
)

// eventBodies maps each event type that Decode knows to the decoder of its body.
var eventBodies = map[string]func([]byte) (any, error){
	"api_post_event":                    decodeAs[types.AppPosted],
	"app_terminated_event":              decodeAs[core.AppTerminated],
	"pod_created_event":                 decodeAs[core.PodChange],
	"pod_updated_event":                 decodeAs[core.PodChange],
	"pod_deleted_event":                 decodeAs[core.PodChange],
	"group_change_success":              decodeAs[core.GroupChanged],
	"group_change_failed":               decodeAs[core.GroupChanged],
	"deployment_info":                   decodeAs[core.DeploymentStep],
	"deployment_step_success":           decodeAs[core.DeploymentStep],
	"deployment_step_failure":           decodeAs[core.DeploymentStep],
	"deployment_success":                decodeAs[core.DeploymentEnd],
	"deployment_failed":                 decodeAs[core.DeploymentEnd],
	"status_update_event":               decodeAs[core.StatusUpdated],
	"instance_changed_event":            decodeAs[core.InstanceChanged],
	"instance_health_changed_event":     decodeAs[core.InstanceHealthChanged],
	"unknown_instance_terminated_event": decodeAs[core.UnknownInstanceTerminated],
	"add_health_check_event":            decodeAs[core.HealthCheckAdded],
	"remove_health_check_event":         decodeAs[core.HealthCheckRemoved],
	"failed_health_check_event":         decodeFailedHealthCheck,
	"health_status_changed_event":       decodeAs[core.HealthStatusChanged],
	"unhealthy_instance_kill_event":     decodeAs[core.UnhealthyKill],
	"scheduler_registered_event":        decodeAs[core.SchedulerRegistered],
	"scheduler_reregistered_event":      decodeAs[core.SchedulerRegistered],
	"framework_message_event":           decodeAs[core.FrameworkMessage],
	types.EventCapacityChanged:          decodeAs[types.CapacitySignal],
	types.AutoscaleEventType:            decodeAs[types.AutoscaleDecided],
	core.EventAlertStarted:              decodeAs[core.Alert],
	core.EventAlertEnded:                decodeAs[core.Alert],
	core.EventInstanceStopping:          decodeAs[core.InstanceStopping],
	core.EventInstanceAvailability:      decodeAs[core.AvailabilityChanged],
	core.EventDeploymentWeight:          decodeAs[core.DeploymentWeight],
}

// Decode returns a pointer to the event's body, such as *core.StatusUpdated for status_update_event or *types.AppPosted
// for api_post_event. Servers may add event types, so an unknown type is not an error: Decode returns nil, nil. The
// caller can then use DecodeInto.
func (e Event) Decode() (any, error) {
	decode, ok := eventBodies[e.Type]
	if !ok {
		return nil, nil
	}
	body, err := decode(e.Data)
	if err != nil {
		return nil, fmt.Errorf("decode %s: %w", e.Type, err)
	}
	return body, nil
}

// DecodeInto decodes the event's body into the value that body points to. It is several times faster than encoding/json,
// which matters to a client that receives the events of all tasks.
func (e Event) DecodeInto(body any) error { return json.Unmarshal(e.Data, body) }

func decodeAs[T any](data []byte) (any, error) {
	body := new(T)
	return body, json.Unmarshal(data, body)
}

// decodeFailedHealthCheck decodes a failed_health_check_event. It also accepts the format of Marathon 1.4, which has an
// instanceId field instead of taskId.
func decodeFailedHealthCheck(data []byte) (any, error) {
	var body struct {
		core.HealthCheckFailed
		InstanceID core.InstanceID `json:"instanceId"`
	}
	err := json.Unmarshal(data, &body)
	if body.TaskID == "" {
		body.TaskID = body.InstanceID
	}
	return &body.HealthCheckFailed, err
}
