package proxy

import (
	"context"
	"errors"
	"sync/atomic"
)

// queue holds the requests that wait because the targets are at their connection limit.
//
// The requests that any target can serve form a line, and get their slots in the order of their arrival. The others wait beside the
// line, because they would block it while other targets are free.
type queue struct {
	length     atomic.Int64 // all waiting requests
	lineLength atomic.Int64

	first      chan struct{} // holds a value while a request is the first in line; a channel admits its senders in order
	wakeFirst  chan struct{}
	wakeBeside chan struct{} // wakes one request beside the line
}

func newQueue() queue {
	return queue{first: make(chan struct{}, 1), wakeFirst: make(chan struct{}, 1), wakeBeside: make(chan struct{}, 1)}
}

// wake notifies the waiting requests that a slot may have become free.
func (q *queue) wake() {
	if q.length.Load() == 0 {
		return
	}

	for _, waiter := range [...]chan struct{}{q.wakeFirst, q.wakeBeside} {
		select {
		case waiter <- struct{}{}:
		default:
		}
	}
}

// acquire chooses a target and takes one of its connection slots. If all targets are at their connection limit, it
// waits until a slot is free or ctx is done.
func (b *backend) acquire(ctx context.Context, s *selection) (*member, error) {
	q := &b.queue
	joinsLine := s.cookie == "" && s.pinned == nil && len(s.tried) == 0 && b.pool.Load().Canary == nil
	if !joinsLine || q.lineLength.Load() == 0 {
		if m, err := b.tryAcquire(s); !errors.Is(err, errTargetsBusy) {
			return m, err
		}
	}

	q.length.Add(1)
	defer q.wake() // Wake the next request too, because more than one slot may have become free.
	defer q.length.Add(-1)
	if !joinsLine {
		return b.awaitSlot(ctx, s, q.wakeBeside)
	}

	q.lineLength.Add(1)
	defer q.lineLength.Add(-1)
	select {
	case q.first <- struct{}{}:
	case <-ctx.Done():
		return nil, errTargetsBusy
	}
	defer func() { <-q.first }()
	return b.awaitSlot(ctx, s, q.wakeFirst)
}

// awaitSlot tries to acquire a target at once, and again each time that it is woken.
func (b *backend) awaitSlot(ctx context.Context, s *selection, woken <-chan struct{}) (*member, error) {
	for {
		if m, err := b.tryAcquire(s); !errors.Is(err, errTargetsBusy) {
			return m, err
		}
		select {
		case <-woken:
		case <-ctx.Done():
			return nil, errTargetsBusy
		}
	}
}
