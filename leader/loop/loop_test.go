package loop

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/offers"
)

var _ Machine = (*machine.Machine)(nil)

// fakeMachine stores one failure row per command when it settles, and replies to the command. A health report with a
// task stores a row immediately, and a health report with a cause produces a call.
type fakeMachine struct {
	st       *state.State
	settles  int
	limit    int // maximum rows per batch, or 0 for no limit
	todo     []machine.Request
	timer    core.Timestamp
	ticks    int
	began    uint64
	stepped  func(machine.Input)
	commands atomic.Int64 // number of commands received
}

func (f *fakeMachine) Step(_ core.Timestamp, ev machine.Input, b *machine.Batch) {
	if f.stepped != nil {
		f.stepped(ev)
	}
	switch e := ev.(type) {
	case machine.Begin:
		f.began = e.Seed
	case machine.Tick:
		f.ticks++
		f.timer = 0
	case machine.Request:
		f.todo = append(f.todo, e)
		f.commands.Add(1)
	case machine.HealthReport:
		if e.Task != "" {
			f.st.PutFailure(&core.TaskFailure{AppID: core.PathID(e.Task)})
		}
		switch e.Cause {
		case "":
		case "kill":
			b.AddCall(core.Mesos, offers.Kill{})
		default:
			b.AddCall(core.Mesos, offers.Reconcile{})
		}
	}
}

func (f *fakeMachine) Settle(_ core.Timestamp, b *machine.Batch) {
	f.settles++
	for len(f.todo) > 0 && (f.limit == 0 || f.st.PendingRows() < f.limit) {
		r := f.todo[0]
		f.todo = f.todo[1:]
		spec := r.Command.(machine.ResetDelay).Spec
		f.st.PutFailure(&core.TaskFailure{AppID: spec})
		b.Replies = append(b.Replies, machine.Reply{ID: r.ID, Result: spec})
		b.Events = append(b.Events, core.Event{Type: "n", Spec: spec})
	}
	b.Writes = append(b.Writes, f.st.Flush()...)
}

func (f *fakeMachine) NextTimer() (core.Timestamp, bool) { return f.timer, f.timer != 0 }
func (f *fakeMachine) HasPendingWork() bool              { return len(f.todo) > 0 }
func (f *fakeMachine) State() *state.State               { return f.st }

// fakeStore passes each commit to the test, which decides its outcome.
type fakeStore struct {
	commits chan commitRequest
}

type commitRequest struct {
	seq    uint64
	writes []state.Write
	result chan error
}

func (f *fakeStore) Commit(ctx context.Context, seq uint64, writes []state.Write) error {
	a := commitRequest{seq, writes, make(chan error, 1)}
	select {
	case f.commits <- a:
	case <-ctx.Done():
		return retryableError{ctx.Err()}
	}
	select {
	case err := <-a.result:
		return err
	case <-ctx.Done():
		return retryableError{ctx.Err()}
	}
}

type retryableError struct{ error }

func (retryableError) Retry() bool { return true }

// outputRecorder records the output of the loop in order.
type outputRecorder struct {
	mu  sync.Mutex
	out []string
}

func (e *outputRecorder) add(format string, args ...any) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.out = append(e.out, fmt.Sprintf(format, args...))
}

func (e *outputRecorder) Send(calls []offers.Call) { e.add("calls %d", len(calls)) }
func (e *outputRecorder) Publish(term int64, seq uint64, ns []core.Event) {
	e.add("notices %d of %d in term %d", len(ns), seq, term)
}
func (e *outputRecorder) Apply(ps []machine.Probe) { e.add("probes %d", len(ps)) }
func (e *outputRecorder) seen() (out []string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return append(out, e.out...)
}

// manualClock is a clock that only the test advances. Its pauses return immediately.
type manualClock struct {
	mu  sync.Mutex
	now core.Timestamp
}

func (c *manualClock) Now() core.Timestamp {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now
}

func (c *manualClock) After(d time.Duration) <-chan time.Time {
	return time.After(min(d, time.Millisecond))
}

func (c *manualClock) advance(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now = c.now.Add(d)
}

type rig struct {
	*Loop
	m      *fakeMachine
	store  *fakeStore
	output *outputRecorder
	clock  *manualClock
	ended  chan error
	stop   func()
}

func start(t *testing.T, edit func(*rig, *Config)) *rig {
	t.Helper()
	b := &rig{m: &fakeMachine{st: state.New()}, store: &fakeStore{make(chan commitRequest)}, output: &outputRecorder{},
		clock: &manualClock{now: 1000}, ended: make(chan error, 1)}
	cfg := Config{Machine: b.m, Store: b.store, Callers: map[core.Engine]Caller{core.Mesos: b.output},
		Publisher: b.output, Prober: b.output, Clock: b.clock,
		Seq: 10, Term: 7, Seed: 99, MaxRows: 100}
	if edit != nil {
		edit(b, &cfg)
	}
	b.Loop = New(cfg)
	ctx, cancel := context.WithCancel(context.Background())
	b.stop = cancel
	over := make(chan struct{})
	go func() { b.ended <- b.Run(ctx); close(over) }()
	t.Cleanup(func() { cancel(); <-over })
	await(t, "the batch of Begin", func() bool { return b.Snapshot().Seq == 11 })
	return b
}

func await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(2 * time.Minute); !ok(); time.Sleep(100 * time.Microsecond) {
		if time.Now().After(end) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

type submitResult struct {
	result any
	err    error
}

func (b *rig) submit(spec core.PathID) chan submitResult {
	c := make(chan submitResult, 1)
	go func() {
		r, err := b.Submit(context.Background(), machine.ResetDelay{Spec: spec})
		c <- submitResult{r, err}
	}()
	return c
}

func (b *rig) commit(t *testing.T) commitRequest {
	t.Helper()
	select {
	case a := <-b.store.commits:
		return a
	case <-time.After(2 * time.Minute):
		t.Fatal("timed out waiting for a commit")
		return commitRequest{}
	}
}

func TestNoOutputBeforeCommit(t *testing.T) { // R1, R11, D-14: no launch without its stored intent
	b := start(t, nil)
	got := b.submit("/a")
	c := b.commit(t)
	if c.seq != 12 || len(c.writes) != 1 {
		t.Fatalf("batch %d with %d rows", c.seq, len(c.writes))
	}
	b.Post(machine.HealthReport{Cause: "x"})
	select {
	case a := <-got:
		t.Fatalf("received a reply before the commit: %v", a)
	case <-time.After(20 * time.Millisecond):
	}
	if _, shown := b.Snapshot().Failure("/a"); shown || b.Snapshot().Seq != 11 || len(b.output.seen()) > 0 {
		t.Fatalf("visible before the commit: %v", b.output.seen())
	}
	c.result <- nil
	a := <-got
	if a.err != nil || a.result != core.PathID("/a") {
		t.Fatalf("reply = %v, want /a and no error", a)
	}
	if _, shown := b.Snapshot().Failure("/a"); !shown || b.Snapshot().Term != 7 {
		t.Error("the reply arrived before the snapshot was published") // R11
	}
	await(t, "the second batch", func() bool { return b.Snapshot().Seq == 13 })
	await(t, "its call", func() bool { return len(b.output.seen()) == 2 })
	if got := b.output.seen(); got[0] != "notices 1 of 12 in term 7" || got[1] != "calls 1" {
		t.Errorf("released %v", got)
	}
}

// TestSnapshotPrecedesEvents checks that a batch is visible in the snapshot before its events are published (R11).
func TestSnapshotPrecedesEvents(t *testing.T) {
	shown := make(chan uint64, 1)
	b := start(t, func(b *rig, c *Config) {
		c.Publisher = publisher(func(seq uint64) { shown <- b.Snapshot().Seq - seq })
	})
	got := b.submit("/a")
	b.commit(t).result <- nil
	<-got
	if behind := <-shown; behind != 0 {
		t.Errorf("a batch was reported while the snapshot was off by %d", int64(behind))
	}
}

type publisher func(seq uint64)

func (p publisher) Publish(_ int64, seq uint64, _ []core.Event) { p(seq) }

// A command that is still in the inbox when the store becomes unavailable is rejected (R13).
func TestQueuedCommandsAreRejectedDuringStoreOutage(t *testing.T) {
	m := &fakeMachine{st: state.New()}
	l := New(Config{Machine: m, Store: &fakeStore{}, MaxRows: 1})
	why := error(retryableError{errors.New("no answer")})
	l.storeError.Store(&why)
	id, answers, _ := l.waiters.add()
	l.handleCommand(command{id, machine.ResetDelay{Spec: "/a"}})
	var e *core.Error
	if a := <-answers; !errors.As(a.Err, &e) || e.Kind != core.Unavailable || len(m.todo) > 0 {
		t.Errorf("reply = %v, machine inputs = %v; want Unavailable and none", a, m.todo)
	}
}

// A kill waits for a commit even if no row changes, because only a commit proves that the server is still the leader
// (R8, F3).
func TestKillsNeedTheFence(t *testing.T) {
	b := start(t, nil)
	b.Post(machine.HealthReport{Cause: "kill"})
	c := b.commit(t)
	if len(c.writes) != 0 || len(b.output.seen()) != 0 {
		t.Fatalf("%d rows, released %v", len(c.writes), b.output.seen())
	}
	c.result <- nil
	await(t, "the kill", func() bool { return len(b.output.seen()) == 1 })
}

func TestTheNextBatchFillsDuringACommit(t *testing.T) {
	b := start(t, nil)
	first := b.submit("/a")
	c := b.commit(t)
	const many = 20
	var later []chan submitResult
	for n := range many {
		later = append(later, b.submit(core.PathID(fmt.Sprintf("/b%d", n))))
	}
	await(t, "the inbox to be drained", func() bool { return b.m.commands.Load() == many+1 })
	select {
	case <-b.store.commits:
		t.Fatal("two commits in flight")
	default:
	}
	b.Post(machine.HealthReport{Task: "/early"})
	await(t, "the event", func() bool { return len(b.events) == 0 })
	c.result <- nil
	<-first
	if s := b.Snapshot(); s.Seq != 12 { // the test still blocks batch 13
		t.Errorf("snapshot %d", s.Seq)
	} else if _, shown := s.Failure("/early"); shown {
		t.Error("the snapshot shows a change that is not committed")
	}
	c = b.commit(t)
	if c.seq != 13 || len(c.writes) != many+1 {
		t.Errorf("batch %d with %d rows, want 13 with %d", c.seq, len(c.writes), many+1)
	}
	c.result <- nil
	for _, l := range later {
		if a := <-l; a.err != nil {
			t.Error(a.err)
		}
	}
}

func (l *Loop) waiting() int {
	l.waiters.mu.Lock()
	defer l.waiters.mu.Unlock()
	return len(l.waiters.pending)
}

func TestSettleContinuesInNextBatch(t *testing.T) { // machine.Pending
	b := start(t, func(b *rig, c *Config) { b.m.limit = 2; c.MaxRows = 2 })
	first := b.submit("/a")
	hold := b.commit(t)
	var later []chan submitResult
	for n := range 5 {
		later = append(later, b.submit(core.PathID(fmt.Sprintf("/b%d", n))))
	}
	await(t, "the inbox to be drained", func() bool { return b.m.commands.Load() == 6 })
	hold.result <- nil
	<-first
	rows := 0
	for rows < 5 {
		c := b.commit(t)
		if len(c.writes) > 2 {
			t.Errorf("batch %d has %d rows", c.seq, len(c.writes))
		}
		rows += len(c.writes)
		c.result <- nil
	}
	for _, l := range later {
		<-l
	}
}

func TestFencedEndsTheTerm(t *testing.T) { // R8
	b := start(t, nil)
	fence := errors.New("fence lost")
	got, behind := b.submit("/a"), (chan submitResult)(nil)
	c := b.commit(t)
	behind = b.submit("/b")
	await(t, "the second command", func() bool { return b.waiting() == 2 })
	c.result <- fmt.Errorf("commit: %w", fence)
	if err := <-b.ended; !errors.Is(err, fence) {
		t.Fatalf("Run() returned unexpected result %v", err)
	}
	for _, g := range []chan submitResult{got, behind, b.submit("/c")} {
		var e *core.Error
		if a := <-g; !errors.As(a.err, &e) || e.Kind != core.Unavailable {
			t.Errorf("reply = %v, want Unavailable", a)
		}
	}
	if b.Post(machine.Tick{}) {
		t.Error("Post() accepted an event after the loop stopped")
	}
	if _, shown := b.Snapshot().Failure("/a"); shown || len(b.output.seen()) > 0 {
		t.Error("effects of the lost batch are visible")
	}
}

func TestStoreOutage(t *testing.T) { // R13, F8, F10
	b := start(t, nil)
	got := b.submit("/a")
	c := b.commit(t)
	c.result <- retryableError{errors.New("no answer")}
	second := b.commit(t)
	if second.seq != c.seq || &second.writes[0] != &c.writes[0] {
		t.Error("the retry committed a different batch, want the same batch")
	}
	var e *core.Error
	if a := <-b.submit("/b"); !errors.As(a.err, &e) || e.Kind != core.Unavailable {
		t.Errorf("command while the store is away: %v", a)
	}
	if b.StoreError() == nil || b.Snapshot().Seq != 11 {
		t.Error("want a store error and reads served from the last snapshot")
	}
	second.result <- nil
	if a := <-got; a.err != nil {
		t.Error(a.err)
	}
	if b.StoreError() != nil {
		t.Error("StoreError() is not nil after the store recovered")
	}
	again := b.submit("/b")
	b.commit(t).result <- nil
	if a := <-again; a.err != nil {
		t.Error(a.err)
	}
}

func TestLimitsAreEnforced(t *testing.T) { // R12
	b := start(t, nil)
	first := b.submit("/a")
	c := b.commit(t)
	// The open batch takes MaxBatch events and the inbox takes MaxEvents. After that, Post blocks.
	posted := make(chan bool, 1)
	var taken atomic.Int64
	go func() {
		for range MaxBatch + MaxEvents + 1 {
			b.Post(machine.HealthReport{})
			taken.Add(1)
		}
		posted <- true
	}()
	await(t, "a full batch and a full inbox", func() bool { return taken.Load() == MaxBatch+MaxEvents })
	select {
	case <-posted:
		t.Fatal("Post did not wait")
	case <-time.After(20 * time.Millisecond):
	}
	// Up to MaxCommands commands are queued, and the next one is rejected.
	var waiting []chan submitResult
	for range MaxCommands {
		waiting = append(waiting, b.submit("/w"))
	}
	await(t, "a full queue of commands", func() bool { return len(b.commands) == MaxCommands })
	var e *core.Error
	if a := <-b.submit("/x"); !errors.As(a.err, &e) || e.Kind != core.Unavailable {
		t.Errorf("command to a full inbox: %v", a)
	}
	c.result <- nil
	<-first
	go func() {
		for a := range b.store.commits {
			a.result <- nil
		}
	}()
	if !<-posted {
		t.Error("Post failed")
	}
	for _, w := range waiting {
		if a := <-w; a.err != nil {
			t.Fatal(a.err)
		}
	}
}

func TestWaitersAreBounded(t *testing.T) {
	var w waiters
	w.init()
	var last uint64
	for range MaxWaiters {
		last, _, _ = w.add()
	}
	if _, _, ok := w.add(); ok {
		t.Fatal("more waiters than allowed")
	}
	w.remove(last)
	if _, _, ok := w.add(); !ok {
		t.Error("a dropped waiter still occupies a slot")
	}
}

func TestCanceledContextStopsWaiting(t *testing.T) { // R2
	b := start(t, nil)
	ctx, cancel := context.WithCancel(context.Background())
	got := make(chan error, 1)
	go func() {
		_, err := b.Submit(ctx, machine.ResetDelay{Spec: "/a"})
		got <- err
	}()
	c := b.commit(t)
	cancel()
	if err := <-got; !errors.Is(err, context.Canceled) {
		t.Errorf("Submit: %v", err)
	}
	c.result <- nil
	go func() {
		_, err := b.Submit(context.Background(), machine.ResetDelay{Spec: "/b"})
		got <- err
	}()
	b.commit(t).result <- nil
	if err := <-got; err != nil { // the following batch
		t.Fatal(err)
	}
	if _, done := b.Snapshot().Failure("/a"); !done {
		t.Error("the accepted command was not applied")
	}
	if n := b.waiting(); n != 0 {
		t.Errorf("%d waiters are left", n)
	}
}

func TestTimerWakesTheLoop(t *testing.T) {
	ticked := make(chan struct{}, 1)
	b := start(t, func(b *rig, _ *Config) {
		b.m.timer = 5000
		b.m.stepped = func(ev machine.Input) {
			if _, ok := ev.(machine.Tick); ok {
				ticked <- struct{}{}
			}
		}
	})
	select {
	case <-ticked:
		t.Fatal("the timer fired early")
	case <-time.After(20 * time.Millisecond):
	}
	b.clock.advance(4 * time.Second)
	<-ticked
	await(t, "the batch of the tick", func() bool { return b.Snapshot().Seq == 12 })
	if at := b.Snapshot().At; at != 5000 {
		t.Errorf("snapshot of %v", at)
	}
	if time.Since(b.LastIteration()) > time.Minute {
		t.Error("no beat")
	}
}

func TestGracefulStopFlushes(t *testing.T) { // F6
	b := start(t, nil)
	first := b.submit("/a")
	c := b.commit(t)
	second := b.submit("/b")
	await(t, "the second command", func() bool { return b.m.commands.Load() == 2 })
	b.stop()
	c.result <- nil
	b.commit(t).result <- nil
	if err := <-b.ended; !errors.Is(err, context.Canceled) {
		t.Errorf("Run() returned unexpected result %v", err)
	}
	for _, g := range []chan submitResult{first, second} {
		if a := <-g; a.err != nil {
			t.Errorf("the committed command returned an error: %v", a.err)
		}
	}
}

func TestSteadyClock(t *testing.T) { // F4
	wall, mono := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), time.Duration(0)
	begin := wall
	sink, warnings := observer.New(zap.WarnLevel)
	c := &slewedClock{wall: func() time.Time { return wall }, mono: func() time.Duration { return mono }, current: wall,
		log: zap.New(sink)}
	pass := func(d, step time.Duration) time.Duration {
		wall, mono = wall.Add(d+step), mono+d
		return c.Now().Time().Sub(begin)
	}
	if got := pass(time.Second, 0); got != time.Second {
		t.Errorf("without a step: %v", got)
	}
	if got := pass(time.Second, time.Hour); got != 2050*time.Millisecond {
		t.Errorf("after a step of +1 h: %v, want 2.05 s", got)
	}
	last := pass(time.Second, -2*time.Hour)
	if warnings.Len() != 1 {
		t.Errorf("two steps within a second logged %d warnings, want 1", warnings.Len())
	}
	if last != 3*time.Second {
		t.Errorf("after a step of -2 h: %v, want 3 s", last)
	}
	for range 2000 {
		now := pass(time.Minute, 0)
		if now <= last {
			t.Fatal("the clock did not advance")
		}
		last = now
	}
	if off := wall.Sub(begin) - last; off != 0 {
		t.Errorf("still %v off", off)
	}
}
