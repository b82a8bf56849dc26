package events

import (
	"bytes"
	"context"
	"iter"
)

// Follow returns the JSON payloads of Marathon's events, starting with the first event that is published after the call. If
// fromStart is set, it starts with the oldest event of the term instead. The sequence ends when ctx is canceled, and it can
// be used only once. The payloads must not be modified.
//
// Unlike a stream, a slow follower is never closed. It skips the events that have left the ring.
func (h *Hub) Follow(ctx context.Context, term int64, fromStart bool) iter.Seq[[]byte] {
	h.mu.Lock()
	defer h.mu.Unlock()

	h.switchTerm(term)
	s := newStream(nil, nil)
	if !fromStart {
		s.cursor = h.next
	}

	return func(yield func([]byte) bool) {
		for ctx.Err() == nil {
			payload := h.nextPayload(s)
			if payload == nil {
				select {
				case <-s.wake:
				case <-ctx.Done():
				}
			} else if !yield(payload) {
				return
			}
		}
	}
}

// nextPayload returns the next event of a follower. If there is none, it returns nil and arranges for s to be woken.
func (h *Hub) nextPayload(s *stream) []byte {
	h.mu.Lock()
	defer h.mu.Unlock()
	defer h.dropLargeEvents() // Deferred encoding may push the large events over their size limit.

	s.cursor = max(s.cursor, h.first)
	for s.cursor < h.next {
		ev := h.eventAt(s.cursor)
		s.cursor++
		if !s.wants(ev) {
			continue
		}
		if _, payload, isKept := bytes.Cut(h.frameOf(ev), []byte("\r\ndata: ")); isKept {
			return bytes.TrimSpace(payload)
		}
	}

	h.waiting = append(h.waiting, s)
	return nil
}
