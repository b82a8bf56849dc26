package loop

import (
	"sync"
	"time"
)

// turnPeriod is the minimum time for which the longest iteration is remembered. The maximum is twice as long.
const turnPeriod = 10 * time.Second

// iterations tracks the longest loop iteration in the current period and in the previous one.
type iterations struct {
	mu          sync.Mutex
	since       time.Time
	now, before time.Duration
}

// note records an iteration that finished at the given time.
func (t *iterations) note(took time.Duration, at time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pass(at)
	t.now = max(t.now, took)
}

// longest returns the duration of the longest iteration in the current and the previous period.
func (t *iterations) longest(at time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pass(at)
	return max(t.now, t.before)
}

// pass starts a new period if the current one has expired.
func (t *iterations) pass(at time.Time) {
	switch age := at.Sub(t.since); {
	case age >= 2*turnPeriod:
		t.since, t.now, t.before = at, 0, 0
	case age >= turnPeriod:
		t.since, t.now, t.before = at, 0, t.now
	}
}

// MaxIteration returns the longest time within the last 10 to 20 seconds that Run spent processing or releasing a batch
// without accepting new input. A new input may have to wait that long before it is processed.
func (l *Loop) MaxIteration() time.Duration { return l.iterations.longest(time.Now()) }
