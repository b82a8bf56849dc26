package events

import (
	"context"
	"errors"
	"net/http"
	"time"

	"stadion/core"
	"stadion/marathonapi/auth"
)

const (
	keepAlive     = 10 * time.Second
	writeTimeout  = 30 * time.Second // a stream that accepts no data for this long is closed
	reasonTimeout = time.Second      // timeout for writing the reason that a stream is closed
)

// Subscription identifies a client and the events that it requests.
type Subscription struct {
	Types  []string    // event types; empty selects all of Marathon's types
	LastID string      // Last-Event-ID header; if empty, only new events are sent
	Actor  *auth.Actor // events are filtered by the actor's permissions
	Remote string      // the client's address
	Term   int64       // term of the snapshot with which the request started
	Master string      // URL of the Mesos master
}

// Serve streams events until ctx is canceled, the client disconnects or falls too far behind, or the hub closes the
// stream. It returns an error only before the first event has been sent.
func (h *Hub) Serve(ctx context.Context, w http.ResponseWriter, sub Subscription) error {
	s := newStream(sub.Actor, sub.Types)
	lost, err := h.attach(s, sub.Term, sub.LastID, h.attachment("event_stream_attached", sub.Remote))
	if err != nil {
		return err
	}
	defer func() { h.detach(s, h.attachment("event_stream_detached", sub.Remote)) }()
	w.Header().Set("Content-Type", "text/event-stream;charset=utf-8")
	w.Header().Set("X-Accel-Buffering", "no")
	w.WriteHeader(http.StatusOK)
	out := streamWriter{w: w, control: http.NewResponseController(w), limit: h.writeTimeout}
	defer out.release()
	if out.control.Flush() != nil { // send the headers now, because a filtered stream may be idle for a long time
		return nil
	}
	if lost != "" && (len(s.kinds) == 0 || s.kinds[kindReregistered]) {
		frame, err := h.reregistered(&sub, lost)
		if err != nil || out.write(frame) != nil {
			return err
		}
	}
	h.send(ctx, s, &out)
	return nil
}

func newStream(who *auth.Actor, types []string) *stream {
	all := len(types) == 0 && !who.Restricted()
	s := &stream{who: who, kinds: map[string]bool{}, all: all, wake: make(chan struct{}, 1)}
	for _, kind := range types {
		s.kinds[kind] = true
	}
	return s
}

func (h *Hub) attachment(kind, remote string) core.Event {
	return core.Event{Type: kind, At: core.At(h.cfg.Now()), Body: struct {
		Remote string `json:"remoteAddress"`
	}{remote}}
}

// reregistered returns the frame that is sent first to a client that has missed events, so that it reloads its state.
func (h *Hub) reregistered(sub *Subscription, id string) ([]byte, error) {
	body := core.SchedulerRegistered{}
	if server := (subject{}); server.shownTo(sub.Actor, nil) {
		body.Master = sub.Master
	}
	text, err := encode(&core.Event{Type: kindReregistered, At: core.At(h.cfg.Now()), Body: body})
	if err != nil {
		return nil, err
	}
	return appendFrame(nil, id, kindReregistered, text), nil
}

// send writes events to a stream until the stream ends. Write errors are not reported, because they only mean that the
// client has disconnected.
func (h *Hub) send(ctx context.Context, s *stream, w *streamWriter) {
	idle := time.NewTimer(h.keepAlive)
	defer idle.Stop()
	var buf []byte // reused between writes if the stream is filtered
	for {
		frames, more, reason := h.take(s, buf[:0])
		if reason != "" {
			if s.sent == 0 { // Within a frame, the blank line after the reason would complete a truncated event.
				w.writeReason(reason)
			}
			return
		}
		if !s.all {
			buf = frames
		}
		if len(frames) > 0 {
			if w.write(frames) != nil {
				return
			}
			idle.Reset(h.keepAlive)
		}
		if more || !h.wait(s) {
			continue
		}
		if cap(buf) > 2*maxWrite {
			buf = nil
		}
		for waiting := true; waiting; {
			select {
			case <-s.wake:
				waiting = false
			case <-idle.C:
				if w.write([]byte("\r\n")) != nil {
					return
				}
				idle.Reset(h.keepAlive)
			case <-ctx.Done():
				return
			}
		}
	}
}

// streamWriter writes with a deadline, so that a client that stops reading cannot keep the stream open forever.
type streamWriter struct {
	w       http.ResponseWriter
	control *http.ResponseController
	limit   time.Duration // timeout of one write; it may be exceeded by up to 1/16
	set     time.Time     // when the deadline was last set
}

// write sends b and flushes it. It extends the deadline only periodically, because setting a deadline costs as much as
// delivering an event.
func (w *streamWriter) write(b []byte) error {
	if now := time.Now(); now.Sub(w.set) > w.limit/16 {
		if err := w.deadline(now.Add(w.limit + w.limit/16)); err != nil {
			return err
		}
		w.set = now
	}
	return w.send(b)
}

func (w *streamWriter) deadline(at time.Time) error {
	if err := w.control.SetWriteDeadline(at); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return err
	}
	return nil
}

func (w *streamWriter) send(b []byte) error {
	if _, err := w.w.Write(b); err != nil {
		return err
	}
	return w.control.Flush()
}

// release clears the deadline, so that the connection can be reused.
func (w *streamWriter) release() { _ = w.control.SetWriteDeadline(time.Time{}) }

// writeReason sends the reason for closing the stream as a comment line. Delivery is not guaranteed.
func (w *streamWriter) writeReason(reason string) {
	if w.deadline(time.Now().Add(reasonTimeout)) == nil {
		_ = w.send([]byte(": " + reason + "\r\n\r\n"))
	}
}
