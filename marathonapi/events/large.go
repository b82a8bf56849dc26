package events

import "stadion/core"

// The ring limits small events by their number and large events by their total size. When large events exceed that
// size, the oldest of them lose their payload but keep their place. Only streams that want a dropped event are
// affected, so one user's large definitions do not disconnect the streams of other users.
const (
	maxSmallEvent = 4 << 10  // bytes
	maxLargeBytes = 32 << 20 // total for all large events in the ring; the newest one is kept even if it is larger
)

// setLarge records the size of an event's payload.
func (h *Hub) setLarge(ev *event, size int) {
	if size <= maxSmallEvent {
		size = 0
	}
	h.largeBytes += size - ev.large
	ev.large = size
}

// keepSource stores an event without encoding it.
func (h *Hub) keepSource(ev *event, source core.Event) {
	switch body := source.Body.(type) {
	case *core.InstanceChanged: // These two are frequent, so they avoid reflection.
	case *core.StatusUpdated:
		h.setLarge(ev, len(body.Message))
	case *core.JobEvent:
		published := *body
		published.Job = nil // It is not part of the payload, and would keep the whole definition in memory.
		source.Body = &published
		h.setLarge(ev, core.Footprint(&published))
	default:
		h.setLarge(ev, core.Footprint(body))
	}
	ev.source = source
}

// trim drops the payloads of the oldest large events until the others fit into maxLargeBytes.
func (h *Hub) trim() {
	size := uint64(len(h.ring))
	number := max(h.trimmed, max(h.next, size)-size) // The ring may still hold events of the previous term.
	for ; h.largeBytes > maxLargeBytes && number < h.next; number++ {
		ev := h.at(number)
		if ev.large == h.largeBytes {
			break
		}
		if ev.large == 0 {
			continue
		}
		h.setLarge(ev, 0)
		ev.source, ev.frame, ev.dropped = core.Event{}, nil, true
		if core.Footprint(ev.subject.specs) > maxSmallEvent {
			ev.subject = subject{unknown: true}
		}
	}
	h.trimmed = number
}

// afterLastDropped returns the first event number, not below from, after which a stream misses no event that it wants.
func (h *Hub) afterLastDropped(s *stream, from uint64) uint64 {
	for number := h.next; number > from; number-- {
		if ev := h.at(number - 1); ev.dropped && s.wants(ev) {
			return number
		}
	}
	return from
}

// copyFrames appends the next frames that a stream wants to buf, up to about maxWrite bytes. It stops at a dropped
// event. A large frame is copied in pieces, so that a stream that does not read holds no more than one piece.
func (h *Hub) copyFrames(s *stream, buf []byte) []byte {
	for ; s.cursor < h.next && len(buf) < maxWrite; s.cursor++ {
		ev := h.at(s.cursor)
		if !s.wants(ev) {
			continue
		}
		if ev.dropped {
			break
		}
		rest := h.encoded(ev)[s.sent:]
		if room := maxWrite - len(buf); ev.large > 0 && len(rest) > room {
			s.sent += room
			return append(buf, rest[:room]...)
		}
		buf, s.sent = append(buf, rest...), 0
	}
	return buf
}
