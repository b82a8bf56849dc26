package loop

import (
	"sync"

	"stadion/core/machine"
)

// waiters holds the reply channels of pending commands, by request ID.
type waiters struct {
	mu   sync.Mutex
	last uint64
	open map[uint64]chan machine.Reply
}

func (w *waiters) init() { w.open = make(map[uint64]chan machine.Reply) }

// add registers a waiter and returns its request ID and reply channel. It returns false if there are already
// MaxWaiters.
func (w *waiters) add() (uint64, <-chan machine.Reply, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.open) >= MaxWaiters {
		return 0, nil, false
	}
	w.last++
	c := make(chan machine.Reply, 1)
	w.open[w.last] = c
	return w.last, c, true
}

// drop removes a waiter. A later reply for it is discarded.
func (w *waiters) drop(id uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.open, id)
}

// answer delivers a reply to its waiter, if there is one.
func (w *waiters) answer(r machine.Reply) {
	w.mu.Lock()
	c, ok := w.open[r.ID]
	delete(w.open, r.ID)
	w.mu.Unlock()
	if ok {
		c <- r
	}
}
