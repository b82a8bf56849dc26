package watch

import (
	"encoding/json"
	"strings"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/marathonapi/types"
)

// decodeEvent decodes the body of an event. For the events that are sent for each task or contain a definition, it extracts
// only the fields that the Watcher uses. With encoding/json, decoding took a third of the CPU time of following a launch.
func decodeEvent(data []byte, body any) error {
	if !gjson.ValidBytes(data) {
		return json.Unmarshal(data, body) // This describes the syntax error.
	}

	switch e := body.(type) {
	case *core.StatusUpdated:
		return decodeStatusUpdate(gjson.ParseBytes(data), e)
	case *core.HealthStatusChanged:
		event := gjson.ParseBytes(data)
		e.AppID = core.PathID(event.Get("appId").Str)
		e.InstanceID = core.InstanceID(event.Get("instanceId").Str)
		e.Alive = event.Get("alive").Bool()
		return nil
	case *core.AvailabilityChanged:
		event := gjson.ParseBytes(data)
		e.AppID = core.PathID(event.Get("appId").Str)
		e.TaskID = core.TaskID(event.Get("taskId").Str)
		e.Availability = core.Availability(strings.Clone(event.Get("availability").Str))
		return nil
	case *core.InstanceHealthChanged:
		e.RunSpecID = core.PathID(gjson.GetBytes(data, "runSpecId").Str)
		return nil
	case *types.AppPosted:
		e.App.ID = core.PathID(gjson.GetBytes(data, "appDefinition.id").Str)
		return nil
	}
	return json.Unmarshal(data, body)
}

// decodeStatusUpdate copies the strings that are stored with a task, so that the task does not retain the whole event.
func decodeStatusUpdate(event gjson.Result, e *core.StatusUpdated) (err error) {
	for key, value := range event.ForEach {
		if value.Type == gjson.Null {
			continue
		}

		switch key.Str {
		case "appId":
			e.AppID = core.PathID(value.Str)
		case "taskId":
			e.TaskID = core.TaskID(strings.Clone(value.Str))
		case "taskStatus":
			e.TaskStatus = core.TaskState(strings.Clone(value.Str))
		case "slaveId":
			e.SlaveID = strings.Clone(value.Str)
		case "host":
			e.Host = strings.Clone(value.Str)
		case "ipAddresses":
			for _, address := range value.ForEach {
				e.IPAddresses = append(e.IPAddresses, core.IPAddress{Address: address.Get("ipAddress").Str})
			}
		case "ports":
			for _, port := range value.ForEach {
				e.Ports = append(e.Ports, int(port.Int()))
			}
		case "version":
			e.Version, err = core.ParseTimestamp(value.Str)
		}
	}
	return err
}
