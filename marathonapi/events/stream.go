package events

import (
	"context"
	"errors"
	"net/http"
	"time"

	"stadion/core"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/render"
)

const (
	keepAliveInterval = 10 * time.Second
	writeTimeout      = 30 * time.Second // a stream that accepts no data for this long is closed
	reasonTimeout     = time.Second      // timeout for sending the client the reason that its stream is closed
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
	gapID, err := h.attach(s, sub.Term, sub.LastID, h.attachmentEvent("event_stream_attached", sub.Remote))
	if err != nil {
		return err
	}
	defer func() { h.detach(s, h.attachmentEvent("event_stream_detached", sub.Remote)) }()

	w.Header().Set("Content-Type", "text/event-stream;charset=utf-8")
	w.Header().Set("X-Accel-Buffering", "no")
	w.WriteHeader(http.StatusOK)
	out := streamWriter{w: w, controller: http.NewResponseController(w), timeout: h.writeTimeout}
	defer out.clearDeadline()
	if out.controller.Flush() != nil { // send the headers now, because a filtered stream may be idle for a long time
		return nil
	}

	wantsReregistered := len(s.kinds) == 0 || s.kinds[typeReregistered]
	if gapID != "" && wantsReregistered {
		frame, err := h.reregisteredFrame(&sub, gapID)
		if err != nil {
			return err
		}
		if out.write(frame) != nil {
			return nil
		}
	}

	h.send(ctx, s, &out)
	return nil
}

func newStream(actor *auth.Actor, types []string) *stream {
	unfiltered := len(types) == 0 && !actor.IsRestricted()
	s := &stream{actor: actor, kinds: map[string]bool{}, unfiltered: unfiltered, wake: make(chan struct{}, 1)}
	for _, kind := range types {
		s.kinds[kind] = true
	}
	return s
}

func (h *Hub) attachmentEvent(kind, remote string) core.Event {
	return core.Event{Type: kind, At: core.NewTimestamp(h.cfg.Now()), Body: struct {
		Remote string `json:"remoteAddress"`
	}{remote}}
}

// reregisteredFrame returns the frame of a scheduler_reregistered_event. A client that has missed events receives this
// frame first, which makes the client reload its state.
func (h *Hub) reregisteredFrame(sub *Subscription, id string) ([]byte, error) {
	body := core.SchedulerRegistered{}
	if server := (subject{}); server.isVisibleTo(sub.Actor, nil) {
		body.Master = sub.Master
	}

	payload, err := render.Event(&core.Event{Type: typeReregistered, At: core.NewTimestamp(h.cfg.Now()), Body: body})
	if err != nil {
		return nil, err
	}
	return appendFrame(nil, id, typeReregistered, payload), nil
}

// send writes events to a stream until the stream ends. Write errors are not reported, because they only mean that the
// client has disconnected.
func (h *Hub) send(ctx context.Context, s *stream, w *streamWriter) {
	idle := time.NewTimer(h.keepAlive)
	defer idle.Stop()

	var buf []byte // reused between writes if the stream is filtered
	for {
		frames, more, reason := h.nextFrames(s, buf[:0])
		if reason != "" {
			// Do not send the reason if a frame is only partly sent. The reason ends with a blank line, which would
			// make the client dispatch the partial event.
			if s.sentBytes == 0 {
				w.writeReason(reason)
			}
			return
		}

		if !s.unfiltered {
			buf = frames
		}
		if len(frames) > 0 {
			if w.write(frames) != nil {
				return
			}
			idle.Reset(h.keepAlive)
		}

		if more || !h.enqueueWaiter(s) {
			continue
		}
		if cap(buf) > 2*maxWriteBytes {
			buf = nil
		}
		if !h.waitForEvents(ctx, s, w, idle) {
			return
		}
	}
}

// waitForEvents waits until a stream is woken, and sends keep-alive lines in the meantime. It returns false if the
// client has disconnected.
func (h *Hub) waitForEvents(ctx context.Context, s *stream, w *streamWriter, idle *time.Timer) bool {
	for {
		select {
		case <-s.wake:
			return true
		case <-idle.C:
			if w.write([]byte("\r\n")) != nil {
				return false
			}
			idle.Reset(h.keepAlive)
		case <-ctx.Done():
			return false
		}
	}
}

// streamWriter writes with a deadline, so that a client that stops reading cannot keep the stream open forever.
type streamWriter struct {
	w             http.ResponseWriter
	controller    *http.ResponseController
	timeout       time.Duration // timeout of one write; the actual deadline may be up to timeout/16 later
	deadlineSetAt time.Time     // when the deadline was last set
}

// write sends b and flushes it. It extends the deadline only periodically, because setting a deadline costs as much as
// delivering an event.
func (w *streamWriter) write(b []byte) error {
	if now := time.Now(); now.Sub(w.deadlineSetAt) > w.timeout/16 {
		if err := w.setDeadline(now.Add(w.timeout + w.timeout/16)); err != nil {
			return err
		}
		w.deadlineSetAt = now
	}
	return w.send(b)
}

func (w *streamWriter) setDeadline(at time.Time) error {
	if err := w.controller.SetWriteDeadline(at); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return err
	}
	return nil
}

func (w *streamWriter) send(b []byte) error {
	if _, err := w.w.Write(b); err != nil {
		return err
	}
	return w.controller.Flush()
}

// clearDeadline clears the deadline, so that the connection can be reused.
func (w *streamWriter) clearDeadline() { _ = w.controller.SetWriteDeadline(time.Time{}) }

// writeReason sends the reason for closing the stream as a comment line. Delivery is not guaranteed.
func (w *streamWriter) writeReason(reason string) {
	if w.setDeadline(time.Now().Add(reasonTimeout)) == nil {
		_ = w.send([]byte(": " + reason + "\r\n\r\n"))
	}
}
