package loop

import (
	"sync"
	"time"
)

// iterationWindow is the length of one tracking period. The longest iteration is remembered for one to two periods.
const iterationWindow = 10 * time.Second

// iterationTracker tracks the longest loop iteration in the current period and in the previous one.
type iterationTracker struct {
	mu                      sync.Mutex
	windowStart             time.Time
	currentMax, previousMax time.Duration
}

// record records an iteration that finished at the given time.
func (t *iterationTracker) record(took time.Duration, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.rotate(now)
	t.currentMax = max(t.currentMax, took)
}

// longest returns the duration of the longest iteration in the current and the previous period.
func (t *iterationTracker) longest(now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.rotate(now)
	return max(t.currentMax, t.previousMax)
}

// rotate starts a new period if the current one has expired.
func (t *iterationTracker) rotate(now time.Time) {
	age := now.Sub(t.windowStart)
	if age < iterationWindow {
		return
	}

	t.previousMax = t.currentMax
	if age >= 2*iterationWindow {
		t.previousMax = 0
	}
	t.currentMax = 0
	t.windowStart = now
}

// MaxIteration returns the duration of the longest loop iteration in the last 10 to 20 seconds. Run accepts no input
// while it processes or releases a batch, so a new input may have to wait that long.
func (l *Loop) MaxIteration() time.Duration { return l.iterations.longest(time.Now()) }
