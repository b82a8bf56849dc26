package loop

import (
	"sync"

	"stadion/leader/machine"
)

// waiters holds the reply channels of pending commands, by request ID.
type waiters struct {
	mu      sync.Mutex
	lastID  uint64
	pending map[uint64]chan machine.Reply
}

func (w *waiters) init() { w.pending = make(map[uint64]chan machine.Reply) }

// add registers a waiter and returns its request ID and reply channel. It returns false if the number of waiters has
// reached MaxWaiters.
func (w *waiters) add() (uint64, <-chan machine.Reply, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()

	if len(w.pending) >= MaxWaiters {
		return 0, nil, false
	}

	w.lastID++
	c := make(chan machine.Reply, 1)
	w.pending[w.lastID] = c
	return w.lastID, c, true
}

// remove removes a waiter. A later reply for it is discarded.
func (w *waiters) remove(id uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.pending, id)
}

// deliver delivers a reply to its waiter, if there is one.
func (w *waiters) deliver(r machine.Reply) {
	w.mu.Lock()
	c, ok := w.pending[r.ID]
	delete(w.pending, r.ID)
	w.mu.Unlock()

	if ok {
		c <- r
	}
}
