package proxy

import (
	"slices"
	"sync"
)

// reader is a set of the periodic jobs that read the counters of backends, with one bit for each job.
type reader = uint32

const (
	responseReader reader = 1 << iota // TakeResponses
	rateReader                        // sampleRates
	statsReader                       // TakeChangedStats

	allReaders = responseReader | rateReader | statsReader
)

// activityLog lists the backends that a reader has to visit, so that a backend without traffic and changes costs no CPU time. It
// holds each backend at most once, and drops the retired ones at each call of take. It is safe for concurrent use.
//
// A writer marks a backend after it has changed the counters, and a reader removes its mark before it reads them. Therefore, no
// change is missed. A running request needs no further marks, because its backend stays marked while a slot is in use.
type activityLog struct {
	mu       sync.Mutex // guards backends and the changes of backend.unread
	backends []*backend // those whose field unread is not 0
}

// markUnread makes the given readers visit the backend.
func (b *backend) markUnread(readers reader) {
	// Nearly all requests return here, without a lock or a write.
	if b.unread.Load()&readers == readers {
		return
	}

	log := &b.proxy.activity
	log.mu.Lock()
	defer log.mu.Unlock()
	if b.unread.Or(readers) == 0 {
		log.backends = append(log.backends, b)
	}
}

// take returns the backends that a reader has to visit, and removes its mark from those that are idle.
func (l *activityLog) take(r reader) []*backend {
	taken := l.unmark(r)
	for _, b := range taken {
		if slices.ContainsFunc(b.pool.Load().members, func(m *member) bool { return m.active.Load() > 0 }) {
			b.markUnread(r)
		}
	}
	return taken
}

// unmark removes the marks of a reader, and returns the backends that had one and are not retired.
func (l *activityLog) unmark(r reader) (marked []*backend) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.backends = slices.DeleteFunc(l.backends, func(b *backend) bool {
		if b.isRetired.Load() {
			b.unread.Store(0)
		} else if b.unread.And(^r)&r != 0 {
			marked = append(marked, b)
		}
		return b.unread.Load() == 0
	})
	return marked
}
