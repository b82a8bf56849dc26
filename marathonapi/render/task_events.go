package render

import "stadion/core"

// typicalTaskEventBytes is enough for nearly every event of a task.
const typicalTaskEventBytes = 512

// TaskEvent encodes the two events that a gateway receives for every task, whose bodies are *core.StatusUpdated and
// core.InstanceStopping. It returns nil for any other body. If the strings are valid UTF-8, the result equals Event.Payload.
// TaskEvent avoids reflection because the scheduler waits for the encoding.
func TaskEvent(event *core.Event) []byte {
	var e Encoder
	switch body := event.Body.(type) {
	case *core.StatusUpdated:
		e.buf = make([]byte, 0, typicalTaskEventBytes)
		e.statusUpdate(body)
	case core.InstanceStopping:
		e.buf = make([]byte, 0, typicalTaskEventBytes)
		e.instanceStopping(&body)
	default:
		return nil
	}

	e.StrField(`,"eventType":`, event.Type)
	e.timeField(`,"timestamp":`, event.At)
	e.Raw("}")
	return e.buf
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

// timeField appends a prefix and a timestamp. The cache of Timestamp does not pay off for a single event.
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
