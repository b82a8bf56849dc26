package events

import "stadion/core"

// The ring limits small events by their number and large events by their total size. When the large events exceed
// maxLargeBytes, the oldest large events are dropped: they lose their payload but keep their slot in the ring. Only a
// stream that still has to send a dropped event is disconnected. One user's large definitions therefore do not
// disconnect the streams of users who cannot view them.
const (
	maxSmallEvent = 4 << 10 // maximum payload size of a small event in bytes
	// maxLargeBytes limits the total size of all large events. The newest large event is kept even if it exceeds the limit.
	maxLargeBytes = 32 << 20
)

// setPayloadSize updates ev.largeBytes and the hub's total for an event whose payload has the given size. A small event
// counts as 0 bytes.
func (h *Hub) setPayloadSize(ev *event, size int) {
	if size <= maxSmallEvent {
		size = 0
	}
	h.largeBytes += size - ev.largeBytes
	ev.largeBytes = size
}

// storeUnencoded stores an event without encoding it.
func (h *Hub) storeUnencoded(ev *event, source core.Event) {
	switch body := source.Body.(type) {
	case *core.InstanceChanged:
		// InstanceChanged and StatusUpdated events are frequent, so their size is determined without the reflection
		// that core.Footprint uses. An InstanceChanged event always counts as small.
	case *core.StatusUpdated:
		h.setPayloadSize(ev, len(body.Message))
	case *core.JobEvent:
		published := *body
		// The job is not part of the payload, and the pointer would keep its whole definition in memory.
		published.Job = nil
		source.Body = &published
		h.setPayloadSize(ev, core.Footprint(&published))
	default:
		h.setPayloadSize(ev, core.Footprint(body))
	}
	ev.source = source
}

// dropLargeEvents drops the payloads of the oldest large events until the remaining large events fit into
// maxLargeBytes.
func (h *Hub) dropLargeEvents() {
	size := uint64(len(h.ring))
	// Start at the oldest slot and not at h.first, because the ring may still hold events of the previous term.
	number := max(h.dropScanStart, max(h.next, size)-size)
	for ; h.largeBytes > maxLargeBytes && number < h.next; number++ {
		ev := h.eventAt(number)
		if ev.largeBytes == h.largeBytes {
			break
		}
		if ev.largeBytes == 0 {
			continue
		}

		h.setPayloadSize(ev, 0)
		ev.source = core.Event{}
		ev.frame = nil
		ev.dropped = true
		if core.Footprint(ev.subject.specs) > maxSmallEvent {
			ev.subject = subject{unknown: true}
		}
	}
	h.dropScanStart = number
}

// afterLastDropped looks for dropped events that the stream subscribes to, from the event number start onward. It
// returns the number that follows the last such event, or start if there is none. The stream can be served without a
// gap from the returned number.
func (h *Hub) afterLastDropped(s *stream, start uint64) uint64 {
	for number := h.next; number > start; number-- {
		if ev := h.eventAt(number - 1); ev.dropped && s.wants(ev) {
			return number
		}
	}
	return start
}

// copyFrames appends a stream's next frames to buf, up to about maxWriteBytes bytes. It stops at a dropped event. A
// large frame is copied in pieces, so that a stalled stream holds at most one piece in memory.
func (h *Hub) copyFrames(s *stream, buf []byte) []byte {
	for ; s.cursor < h.next && len(buf) < maxWriteBytes; s.cursor++ {
		ev := h.eventAt(s.cursor)
		if !s.wants(ev) {
			continue
		}
		if ev.dropped {
			break
		}

		rest := h.frameOf(ev)[s.sentBytes:]
		if available := maxWriteBytes - len(buf); ev.largeBytes > 0 && len(rest) > available {
			s.sentBytes += available
			return append(buf, rest[:available]...)
		}
		buf = append(buf, rest...)
		s.sentBytes = 0
	}
	return buf
}
