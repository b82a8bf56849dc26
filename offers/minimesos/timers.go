package minimesos

import (
	"container/heap"
	"sync"
	"time"
)

// timers runs scheduled functions one at a time under the cluster's lock. The timers are kept in a heap, so a single
// goroutine can handle hundreds of thousands of them.
type timers struct {
	mu     sync.Locker // the cluster's lock; guards the fields below
	heap   timerHeap
	wake   chan struct{}
	quit   chan struct{}
	closed bool
}

// timer is a function that runs later.
type timer struct {
	at    time.Time
	run   func()
	index int // position in the heap, or -1 if not scheduled
}

func newTimers(mu sync.Locker) *timers {
	return &timers{mu: mu, wake: make(chan struct{}, 1), quit: make(chan struct{})}
}

// after schedules a function to run under the cluster's lock once d has elapsed. The caller must hold the lock.
func (ts *timers) after(d time.Duration, run func()) *timer {
	t := &timer{at: time.Now().Add(d), run: run}
	heap.Push(&ts.heap, t)
	if t.index == 0 {
		select {
		case ts.wake <- struct{}{}:
		default:
		}
	}
	return t
}

// stop cancels t. It does nothing if t is nil or has already fired.
func (ts *timers) stop(t *timer) {
	if t != nil && t.index >= 0 {
		heap.Remove(&ts.heap, t.index)
	}
}

// maxTimersPerBatch limits how many timers run before the lock is released.
const maxTimersPerBatch = 512

// loop runs the timers as they become due, until close is called.
func (ts *timers) loop() {
	idle := time.NewTimer(time.Hour)
	defer idle.Stop()

	for {
		idle.Reset(ts.runDue())
		select {
		case <-ts.quit:
			return
		case <-ts.wake:
		case <-idle.C:
		}
	}
}

// runDue runs the timers that are due and returns the time until the next one.
func (ts *timers) runDue() time.Duration {
	ts.mu.Lock()
	defer ts.mu.Unlock()

	now := time.Now()
	for range maxTimersPerBatch {
		if ts.closed || len(ts.heap) == 0 {
			return time.Hour
		}
		if wait := ts.heap[0].at.Sub(now); wait > 0 {
			return wait
		}
		heap.Pop(&ts.heap).(*timer).run()
	}
	return 0
}

// close cancels all timers. The caller must hold the cluster's lock.
func (ts *timers) close() {
	if !ts.closed {
		ts.closed = true
		close(ts.quit)
	}
	ts.heap = nil
}

type timerHeap []*timer

func (h timerHeap) Len() int           { return len(h) }
func (h timerHeap) Less(i, j int) bool { return h[i].at.Before(h[j].at) }
func (h timerHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].index, h[j].index = i, j
}
func (h *timerHeap) Push(x any) {
	t := x.(*timer)
	t.index = len(*h)
	*h = append(*h, t)
}
func (h *timerHeap) Pop() any {
	old := *h
	t := old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	t.index = -1
	return t
}
