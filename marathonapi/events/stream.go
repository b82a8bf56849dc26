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
	writeTimeout  = 30 * time.Second // a stream that takes nothing for this long is cut
	reasonTimeout = time.Second      // for the last comment line of a stream that is cut
)

// Subscription is what a client wants to hear, and who it is.
type Subscription struct {
	Types  []string    // of events; none: all of Marathon
	LastID string      // Last-Event-ID; empty: only what is new
	Actor  *auth.Actor // sees what it may view
	Remote string      // the client's address
	Term   int64       // of the snapshot that the request was given
	Master string      // URL of the Mesos master
}

// Serve sends events until ctx ends, the client goes or is too slow, or the hub cuts the stream. It returns an error
// only while nothing has been sent.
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
	if out.control.Flush() != nil { // a filtered stream may be silent for long, its headers must not be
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

// reregistered is what a stream begins with whose reader has lost events.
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

// send ends silently when writing fails: the client is gone.
func (h *Hub) send(ctx context.Context, s *stream, w *streamWriter) {
	idle := time.NewTimer(h.keepAlive)
	defer idle.Stop()
	var buf []byte // of a stream that does not see all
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

// streamWriter writes with a deadline, so that a reader that takes nothing cannot hold the stream for ever.
type streamWriter struct {
	w       http.ResponseWriter
	control *http.ResponseController
	limit   time.Duration // of one write; up to a sixteenth more
	set     time.Time     // when the deadline was last set
}

// write moves the deadline only now and then: that costs as much as handing over an event.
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

// release lifts the deadline, so that the connection can serve what comes next.
func (w *streamWriter) release() { _ = w.control.SetWriteDeadline(time.Time{}) }

// writeReason tells why the stream ends (D-33). Whether it arrives is up to the client.
func (w *streamWriter) writeReason(reason string) {
	if w.deadline(time.Now().Add(reasonTimeout)) == nil {
		_ = w.send([]byte(": " + reason + "\r\n\r\n"))
	}
}
