package render

import (
	"fmt"

	"stadion/core"
	"stadion/marathonapi/definitions"
)

// typicalTaskEventBytes is enough for nearly every event of a task.
const typicalTaskEventBytes = 512

// timestampFirstEvents lists the event types whose payload has the timestamp field before the eventType field, as in
// Marathon.
var timestampFirstEvents = map[string]bool{"instance_changed_event": true, "instance_health_changed_event": true,
	"unknown_instance_terminated_event": true}

// Event returns the payload of an event as single-line JSON: the fields of the body, followed by eventType and timestamp.
func Event(event *core.Event) ([]byte, error) {
	var e Encoder
	if err := e.openEvent(event.Body); err != nil {
		return nil, fmt.Errorf("encode %s: %w", event.Type, err)
	}
	if hasFields := len(e.buf) > len("{"); hasFields {
		e.Raw(",")
	}

	if timestampFirstEvents[event.Type] {
		e.timeField(`"timestamp":`, event.At)
		e.StrField(`,"eventType":`, event.Type)
	} else {
		e.StrField(`"eventType":`, event.Type)
		e.timeField(`,"timestamp":`, event.At)
	}

	e.Raw("}")
	return e.buf, nil
}

// openEvent starts the output with the body of an event, without its closing brace. The scheduler waits for the encoding, so the
// two events that a gateway receives for every task avoid reflection.
func (e *Encoder) openEvent(body any) error {
	switch body := body.(type) {
	case nil:
		e.Raw("{")
	case *core.StatusUpdated:
		e.buf = make([]byte, 0, typicalTaskEventBytes)
		e.statusUpdate(body)
	case core.InstanceStopping:
		e.buf = make([]byte, 0, typicalTaskEventBytes)
		e.instanceStopping(&body)
	default:
		object, err := core.EncodeJSON(body)
		if err != nil {
			return err
		}
		object = definitions.PlainNumbers(object)
		e.buf = object[:len(object)-1]
	}
	return nil
}

func (e *Encoder) statusUpdate(u *core.StatusUpdated) {
	e.StrField(`{"slaveId":`, u.SlaveID)
	e.StrField(`,"taskId":`, string(u.TaskID))
	e.StrField(`,"taskStatus":`, string(u.TaskStatus))
	e.StrField(`,"message":`, u.Message)
	e.StrField(`,"appId":`, string(u.AppID))
	e.StrField(`,"host":`, u.Host)
	listField(e, `,"ipAddresses":`, u.IPAddresses, e.ipAddress)
	listField(e, `,"ports":`, u.Ports, e.number)
	e.timeField(`,"version":`, u.Version)
}

func (e *Encoder) instanceStopping(s *core.InstanceStopping) {
	e.StrField(`{"appId":`, string(s.AppID))
	e.StrField(`,"instanceId":`, string(s.InstanceID))
	listField(e, `,"taskIds":`, s.TaskIDs, func(id core.TaskID) { e.Str(string(id)) })
}

// timeField appends a prefix and a timestamp. It bypasses the cache of Timestamp, which starts empty for each event.
func (e *Encoder) timeField(prefix string, t core.Timestamp) {
	e.Raw(prefix)
	e.Raw(`"`)
	e.buf = t.Append(e.buf)
	e.Raw(`"`)
}

// listField appends a prefix and a JSON array. Like encoding/json, it writes null for a nil slice.
func listField[T any](e *Encoder, prefix string, list []T, write func(T)) {
	e.Raw(prefix)
	if list == nil {
		e.Raw("null")
		return
	}

	e.Raw("[")
	first := true
	for _, element := range list {
		e.Comma(&first)
		write(element)
	}
	e.Raw("]")
}
