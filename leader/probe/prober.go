package probe

import (
	"container/heap"
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"stadion/core"
	"stadion/core/fair"
	"stadion/leader/machine"
)

// MaxInFlight is the default number of probes that run at once (max_concurrent_marathon_health_checks).
const MaxInFlight = 256

// slowAfter is how long a probe may wait for its response before it can be preempted.
const slowAfter = time.Second

// maxOverrun is how far a probe may exceed its timeout before the prober considers itself late.
const maxOverrun = 250 * time.Millisecond

// probeKey identifies a probe by its instance, its kind and the index of its check.
type probeKey struct {
	instance  core.InstanceID
	check     int
	readiness bool
}

// entry is a probe together with its scheduling state.
type entry struct {
	machine.Probe
	due      time.Time
	index    int // position in the heap; -1 while the probe is due or in flight
	owner    core.PathID
	attempt  *attempt // nil unless the probe is in flight
	stopped  bool
	jittered bool // the random offset has been applied
	wasLate  bool // the result of the previous attempt was discarded, because the prober was late
}

// attempt is one execution of a probe. It holds a slot until its goroutine returns.
type attempt struct {
	entry     *entry
	started   time.Time
	cancel    context.CancelFunc
	preempted bool // the result is discarded and the probe runs again
}

// nextInterval returns the time until the next probe, which is normally the check's interval. The second probe of a
// health check comes after a random fraction of the interval, so that instances launched together are not always probed
// together. The jitter only shortens the wait, so it never delays the detection of a failure.
func (r *entry) nextInterval() time.Duration {
	interval := max(time.Duration(r.IntervalMs)*time.Millisecond, 100*time.Millisecond)
	if r.Readiness || r.jittered {
		return interval
	}

	r.jittered = true
	return interval/10 + rand.N(interval-interval/10+1)
}

// Prober runs probes. Create it with New and stop it with Close.
type Prober struct {
	post   func(machine.Input)
	slots  int
	wake   chan struct{}
	cancel context.CancelFunc
	ctx    context.Context
	wg     sync.WaitGroup

	mu       sync.Mutex
	entries  map[probeKey]*entry
	heap     dueHeap            // probes that are not due yet
	due      fair.Queue[*entry] // probes that wait for a slot or are in flight
	inFlight map[*attempt]struct{}
}

// New starts a prober that runs at most slots probes at once, or MaxInFlight if slots is not positive. It passes the
// results to post, which may block.
func New(post func(machine.Input), slots int) *Prober {
	if slots <= 0 {
		slots = MaxInFlight
	}

	ctx, cancel := context.WithCancel(context.Background())
	p := &Prober{
		post:     post,
		slots:    slots,
		wake:     make(chan struct{}, 1),
		ctx:      ctx,
		cancel:   cancel,
		entries:  make(map[probeKey]*entry),
		inFlight: make(map[*attempt]struct{}),
	}

	p.wg.Add(1)
	go p.run()
	return p
}

// Close stops all probes and waits for those in flight to return.
func (p *Prober) Close() {
	p.cancel()
	p.wg.Wait()
}

// Apply starts and stops probes.
func (p *Prober) Apply(probes []machine.Probe) {
	if len(probes) == 0 {
		return
	}

	p.mu.Lock()
	for _, probe := range probes {
		k := probeKey{probe.Instance, probe.Check, probe.Readiness}
		if old := p.entries[k]; old != nil {
			p.remove(k, old)
		}
		if !probe.Stop {
			delay := time.Duration(probe.InitialDelayMs) * time.Millisecond
			r := &entry{Probe: probe, owner: probe.Instance.Spec(), due: time.Now().Add(delay)}
			p.entries[k] = r
			heap.Push(&p.heap, r)
		}
	}
	p.mu.Unlock()

	p.wakeUp()
}

// Count returns the number of registered probes.
func (p *Prober) Count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.entries)
}

func (p *Prober) remove(k probeKey, r *entry) {
	r.stopped = true
	delete(p.entries, k)

	if r.index >= 0 {
		heap.Remove(&p.heap, r.index)
	}
	if r.attempt != nil {
		r.attempt.cancel()
	}
}

func (p *Prober) wakeUp() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// run starts each probe when it is due and a slot is free.
func (p *Prober) run() {
	defer p.wg.Done()
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()

	for {
		timer.Reset(p.dispatch())
		select {
		case <-p.ctx.Done():
			return
		case <-p.wake:
		case <-timer.C:
		}
	}
}

// dispatch fills the free slots with due probes. It returns the time after which it must be called again.
func (p *Prober) dispatch() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()

	now := time.Now()
	for len(p.heap) > 0 && !p.heap[0].due.After(now) {
		r := heap.Pop(&p.heap).(*entry)
		p.due.Push(r.owner, r)
	}

	wait := time.Hour
	if len(p.heap) > 0 {
		wait = p.heap[0].due.Sub(now)
	}

	for len(p.inFlight) < p.slots {
		r, ok := p.due.Start()
		if !ok {
			return wait
		}
		if r.stopped {
			p.due.Finish(r.owner, r)
			continue
		}
		p.startAttempt(r, now)
	}

	if p.due.Waiting() == 0 {
		return wait
	}
	p.preemptSlowProbes(now)
	return min(wait, slowAfter/4)
}

// preemptSlowProbes cancels probes until slow probes hold no more than three quarters of the slots. Users choose the
// timeouts, so hanging probes could otherwise hold every slot for a day. It starts with the app that holds the most
// slots and cancels that app's newest probes. The app's older probes can then reach their timeout and report a failure.
func (p *Prober) preemptSlowProbes(now time.Time) {
	slow := 0
	for a := range p.inFlight {
		if a.preempted {
			return // its slot is about to become free
		}
		if now.Sub(a.started) >= slowAfter {
			slow++
		}
	}

	maxSlow := min(fair.UnreservedSlots(p.slots), max(p.slots-1, 1))
	for ; slow > maxSlow; slow-- {
		a := p.due.Preempt().attempt
		a.preempted = true
		a.cancel()
	}
}

func (p *Prober) startAttempt(r *entry, now time.Time) {
	timeout := time.Duration(r.TimeoutMs) * time.Millisecond
	if timeout <= 0 {
		timeout = time.Second
	}

	ctx, cancel := withTaskTimeout(p.ctx, timeout)
	a := &attempt{entry: r, started: now, cancel: cancel}
	r.attempt = a
	p.inFlight[a] = struct{}{}

	p.wg.Go(func() {
		result := runProbe(ctx, &r.Probe)
		cancel()

		isLate := time.Since(a.started) > timeout+maxOverrun
		isValid := p.finishAttempt(a, isLate && !hasPassed(result))
		p.wakeUp()
		if isValid && p.ctx.Err() == nil {
			p.post(result)
		}
	})
}

// finishAttempt frees the slot of an attempt and schedules the next attempt. It returns false if the result must be
// discarded.
func (p *Prober) finishAttempt(a *attempt, hasFailedLate bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()

	r := a.entry
	r.attempt = nil
	delete(p.inFlight, a)
	p.due.Finish(r.owner, r)

	// The prober's own delay may have caused a late failure, for example if the task has closed a connection on which no request
	// came. The repetition counts even if it is late too, because a leader that is always busy must still find a hanging task.
	r.wasLate = hasFailedLate && !r.wasLate

	switch {
	case r.stopped:
		return false
	case a.preempted, r.wasLate:
		p.due.Push(r.owner, r)
		return false
	case r.Readiness: // Marathon counts the interval of a readiness check from the end of the previous probe
		r.due = time.Now().Add(r.nextInterval())
	default:
		r.due = a.started.Add(r.nextInterval())
	}

	heap.Push(&p.heap, r)
	return true
}

// dueHeap is a heap of entries, ordered by due time.
type dueHeap []*entry

func (s dueHeap) Len() int           { return len(s) }
func (s dueHeap) Less(i, j int) bool { return s[i].due.Before(s[j].due) }

func (s dueHeap) Swap(i, j int) {
	s[i], s[j] = s[j], s[i]
	s[i].index = i
	s[j].index = j
}

func (s *dueHeap) Push(x any) {
	r := x.(*entry)
	r.index = len(*s)
	*s = append(*s, r)
}

func (s *dueHeap) Pop() any {
	old := *s
	r := old[len(old)-1]
	*s = old[:len(old)-1]
	r.index = -1
	return r
}
