package compat

import (
	"bufio"
	"bytes"
	"net/http"
	"strings"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/auth"
)

// EventWriter translates an event stream. A large frame may arrive in several writes.
type EventWriter struct {
	http.ResponseWriter
	// Current returns the client's version and the newest state. It is called for each write, so a change of the
	// cluster's version also applies to open streams. The state is nil if the server is no longer the leader.
	Current func() (core.CompatVersion, *state.View)
	Actor   *auth.Actor // Plans contain only the definitions that this user may view.
	Light   bool        // The client asked for plan-format=light.
	Cache   *Cache

	partial []byte // the beginning of a frame whose end has not been written yet
}

// The parts of a frame: "id: ID\r\nevent: TYPE\r\ndata: JSON\r\n\r\n".
const (
	dataPrefix = "\r\ndata: "
	frameEnd   = "\r\n\r\n"
	keepAlive  = "\r\n" // sent between frames
)

// Write translates frames and writes them to the client.
func (w *EventWriter) Write(p []byte) (int, error) {
	version, view := w.Current()
	if version == core.CompatNewest && w.partial == nil {
		return w.ResponseWriter.Write(p)
	}

	frames := w.completeFrames(p)
	if view == nil {
		view = &state.New().View
	}
	t := &Translator{Version: version, View: view}

	out := bufio.NewWriterSize(w.ResponseWriter, min(2*len(frames), outputBufferSize))
	for frame := range bytes.SplitAfterSeq(frames, []byte(frameEnd)) {
		w.writeFrame(out, t, string(frame))
	}
	if err := out.Flush(); err != nil {
		return 0, err
	}
	return len(p), nil
}

// completeFrames returns the frames that p completes, and keeps an incomplete last frame for the next call.
func (w *EventWriter) completeFrames(p []byte) []byte {
	if w.partial == nil && (bytes.HasSuffix(p, []byte(frameEnd)) || string(p) == keepAlive) {
		return p
	}

	searchFrom := max(len(w.partial)-len(frameEnd), 0)
	all := append(w.partial, p...)
	end := 0
	if n := bytes.LastIndex(all[searchFrom:], []byte(frameEnd)); n >= 0 {
		end = searchFrom + n + len(frameEnd)
	}
	w.partial = all[end:]
	if end == len(all) {
		w.partial = nil
	}
	return all[:end]
}

// Unwrap returns the underlying writer for http.ResponseController.
func (w *EventWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// writeFrame translates one frame and writes it to out. Write errors are reported by out.Flush.
func (w *EventWriter) writeFrame(out *bufio.Writer, t *Translator, frame string) {
	head, data, isEvent := strings.Cut(frame, dataPrefix)
	if !isEvent { // a comment or a keep-alive
		out.WriteString(frame)
		return
	}

	event := parseObject(data)
	if !t.translateEvent(&event) {
		return
	}

	// Marathon 1.4 does not know plan-format=light.
	acceptsLightPlan := t.Version.AtLeast(core.Compat1_7) || (w.Light && t.Version != core.Compat1_4)

	out.WriteString(head + dataPrefix)
	if event.isEmpty("plan") || acceptsLightPlan {
		out.WriteString(event.String())
	} else {
		plans := &planWriter{Translator: t, out: out, actor: w.Actor, cache: w.Cache}
		plans.writeEvent(event)
	}
	out.WriteString(frameEnd)
}

// CallbackBody returns the JSON payload of an event as Marathon 1.4 posts it to a callback, or nil if that release would not
// have sent the event.
func CallbackBody(payload []byte, view *state.View, cache *Cache) []byte {
	var frame bytes.Buffer
	out := bufio.NewWriter(&frame)
	(&EventWriter{Cache: cache}).writeFrame(out, &Translator{Version: core.Compat1_4, View: view}, dataPrefix+string(payload))
	_ = out.Flush() // A buffer cannot fail.
	return bytes.TrimSpace(bytes.TrimPrefix(frame.Bytes(), []byte(dataPrefix)))
}

// translateEvent translates an event and reports whether the release would have sent it.
func (t *Translator) translateEvent(event *object) bool {
	switch event.str("eventType") {
	case "api_post_event":
		event.edit("appDefinition", t.app)
	case "add_health_check_event":
		event.edit("healthCheck", t.translateEventHealthCheck)
	case "failed_health_check_event":
		event.edit("healthCheck", t.translateEventHealthCheck)
		if t.Version == core.Compat1_4 {
			event.rename("taskId", "instanceId")
		}
	case "deployment_failed":
		if t.Version.Before(core.Compat1_6) {
			event.remove("reason")
		}
	case "instance_changed_event":
		return t.Version.AtLeast(core.Compat1_8) || t.translateInstanceChangedPre1_8(event)
	}
	return true
}

func (t *Translator) translateEventHealthCheck(check *object) {
	if t.Version.Before(core.Compat1_6) {
		check.remove("ipProtocol")
	}
	if t.Version == core.Compat1_4 {
		healthCheckAs14(check)
	}
}

// translateInstanceChangedPre1_8 changes the event's condition to the name that it had before 1.8. It reports whether a
// release before 1.8 would have sent the event. Those releases sent no events for a waiting instance, because they
// created an instance only when they launched it or reserved resources for it.
func (t *Translator) translateInstanceChangedPre1_8(event *object) bool {
	if event.isEmpty("host") {
		return false
	}

	condition := event.str("condition")
	if condition == core.Scheduled.String() {
		if spec, ok := t.View.Spec(core.PathID(event.str("runSpecId"))); !ok || !spec.IsResident() {
			return false
		}
	}
	event.set("condition", encode(conditionBefore18(condition)))
	return true
}
