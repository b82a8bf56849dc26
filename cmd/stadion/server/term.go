package server

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"stadion/cmd/stadion/takeover"
	"stadion/core"
	"stadion/core/loop"
	"stadion/core/machine"
	"stadion/core/probe"
	"stadion/core/state"
	"stadion/core/store"
	"stadion/leader"
)

const (
	compactEvery = time.Minute            // what is younger stays; short terms must get to it, or etcd grows
	compactGap   = 5 * time.Second        // at least between two compactions: readers of old revisions need some time
	loadPause    = 500 * time.Millisecond // between two attempts to load the state
	lastSubmits  = time.Second            // for changes under way when leadership is handed over
)

// term is one term of leadership.
type term struct {
	o         Options
	failpoint *failpoint // nil but in tests
	client    *clientv3.Client
	lease     *leader.Term
	front     *frontend
	access    *access
	listeners *Listeners
	log       *zap.Logger
	store     *store.Store
	loop      *loop.Loop
	drivers   drivers
	address   string // how others reach this server, as host:port
	prober    *probe.Prober
	fatal     chan error
	abdicate  chan struct{}
	took      *phaseTimes
	outage    int // seconds for which the store has taken no writes
	fresh     freshness
	space     atomic.Pointer[store.Space] // as last read by watchCapacity

	compacted time.Time // when etcd was compacted last
	// grownBefore is set if much was written before the last compaction. Only the next one removes that history.
	grownBefore bool
}

// run leads until ctx ends, the lease is lost or Mesos refuses this framework for good.
func (t *term) run(ctx context.Context) error {
	if err := t.prepare(ctx); err != nil {
		t.resign()
		return err
	}
	leading, stop := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() { ended <- t.loop.Run(leading) }()
	<-t.loop.Ready()
	st := t.loop.Snapshot()
	t.drivers.start(st, t.o.Machine.MesosRole)
	go t.watchCapacity(leading)
	go t.fresh.follow(leading, t.lease)
	go logWaiting(leading, t.loop, t.o.Machine.Offers, t.log)
	go logPrivilegedDefinitions(&st.View, t.access.rights.get(), t.log)
	t.front.startLeading(t)
	t.followTakeover(leading)
	t.took.done("begun")
	t.log.Info("leading", t.took.fields...)
	fmt.Printf("ready: %s://127.0.0.1:%d\n", t.listeners.scheme, t.listeners.port)
	if t.o.Store.Compaction {
		_ = t.store.Compact(ctx) // only remembers where the term began: the first compaction goes up to there
	}
	t.compacted = time.Now()
	pulse := time.NewTicker(time.Second)
	defer pulse.Stop()
	expired, lost := t.lease.Expired(), false
	for {
		var err error
		select {
		case <-pulse.C:
			t.watchStore()
			t.compact(ctx)
			if still := time.Since(t.loop.LastIteration()); still < t.o.Store.LeaseTTL {
				continue
			}
			err = Errorf(ExitLeadershipLost, "leadership given up: the loop has not come round for %s",
				t.o.Store.LeaseTTL)
		case <-ctx.Done():
			// Told to stop by a signal: code 0. Marathon's 105 is for a leadership that ends while the process would go
			// on; on SIGTERM its JVM ends with 143, which no supervisor takes for a success either.
		case <-t.abdicate:
			err = Errorf(ExitAbdicated, "leadership ended: abdicated on request")
		case <-expired:
			expired, lost = nil, true
			if t.enterReadOnly() {
				continue
			}
			err = Errorf(ExitLeadershipLost, "leadership lost: the lease in etcd has ended")
		case <-t.lease.Lost():
			lost = true
			err = Errorf(ExitLeadershipLost, "leadership lost: the lease in etcd has ended")
		case err = <-t.fatal:
		case err = <-ended:
			ended <- nil
			if err = Errorf(ExitLeadershipLost, "leadership ended: %w", err); ctx.Err() != nil {
				err = nil // a signal has ended the loop too, and select may take either
			}
		}
		t.handOver(stop, ended, lost)
		return err
	}
}

// watchStore counts for how long the store has taken no writes, and answers those who wait for it when it is too long.
func (t *term) watchStore() {
	why := t.loop.StoreError()
	if why == nil {
		t.outage = 0
		return
	}
	if t.outage++; t.outage >= maxOutage {
		t.front.current.releaseWaiting(why)
	}
}

// compact removes old revisions from etcd if a compaction is due.
func (t *term) compact(ctx context.Context) {
	began := time.Now()
	grown := t.store.CompactionDue()
	due := t.o.Store.compactionDue(began.Sub(t.compacted), t.failpoint.compactEvery(), grown || t.grownBefore)
	if !due || t.loop.StoreError() != nil {
		return
	}
	if err := t.store.Compact(ctx); err != nil {
		t.log.Warn("compact etcd", zap.Error(err))
	}
	t.compacted, t.grownBefore = time.Now(), grown
	t.front.metrics.Time("persistence.gc.compaction.duration.timer.seconds", t.compacted.Sub(began))
}

// compactionDue reports whether the last compaction, of so long ago, is to be followed by another one: regularly, and
// earlier after much was written, so that many changes cannot fill etcd (F11, P14).
func (o Store) compactionDue(age, every time.Duration, grown bool) bool {
	return o.Compaction && (age >= every || grown && age >= compactGap)
}

// handOver hands over in order (F6): take no more changes, let those under way become durable, send what rests on them,
// resign. A server whose lease is gone has nothing to hand over and stops at once.
func (t *term) handOver(stop func(), ended <-chan error, lost bool) {
	took := newPhaseTimes()
	t.front.stopLeading()
	if !lost {
		t.front.current.drain(lastSubmits)
	}
	took.done("settled")
	stop()
	<-ended
	took.done("flushed")
	t.drivers.stop()
	took.done("sent")
	t.failpoint.at("before resigning")
	t.resign()
	took.done("resigned")
	t.prober.Close()
	t.log.Info("leadership is given back", took.fields...)
}

// prepare finishes a takeover from Marathon if there is one, loads the state, and connects the parts of the term.
func (t *term) prepare(serving context.Context) error {
	ctx, cancel := context.WithTimeout(serving, t.o.PrepareTimeout)
	defer cancel()
	t.took = newPhaseTimes()
	t.fatal, t.abdicate = make(chan error, 1), make(chan struct{}, 1)
	t.store = store.New(t.client, store.Fence{Key: t.lease.Key, Rev: t.lease.Rev},
		store.Options{Prefix: t.o.Store.Prefix, MaxTxnOps: t.o.Store.MaxTxnOps})
	if err := t.runRequests(ctx); err != nil {
		return err
	}
	if err := takeover.Run(serving, t.takeoverServer(), t.o.Takeover); err != nil {
		return TakeoverError(err)
	}
	ctx, cancel = context.WithTimeout(serving, t.o.PrepareTimeout) // A takeover has its own timeouts.
	defer cancel()
	t.took.done("requests of the last leader")
	began := time.Now()
	if t.failpoint != nil {
		t.failpoint.loading.Store(true)
		defer t.failpoint.loading.Store(false)
	}
	st, err := t.load(ctx)
	if err != nil {
		return err
	}
	t.front.metrics.Time("debug.persistence.operations.get.duration.timer.seconds", time.Since(began))
	rules := t.o.Machine
	rules.UnreadableInstances, rules.UnreadableSpecs = make(map[core.InstanceID]bool), make(map[core.PathID]bool)
	for _, q := range t.store.Quarantined() {
		if q.Instance != "" {
			rules.UnreadableInstances[q.Instance] = true
		}
		if q.Spec != "" {
			rules.UnreadableSpecs[q.Spec] = true
		}
		t.log.Error("a stored row cannot be read and is left out", zap.String("key", q.Key), zap.Error(q.Err))
	}
	t.took.done("loaded")
	t.log.Info("elected leader", zap.Int("apps", st.SpecCount()), zap.Int("instances", st.InstanceTotal()),
		zap.Duration("loaded in", time.Since(began)))
	if e, n := withoutFramework(st); n > 0 {
		return Errorf(ExitNoFrameworkID, "the framework id of %s is missing although %d instances run there: a new id "+
			"would orphan their tasks. Restore the key %s/v1/framework-id", e, n, t.o.Store.Prefix)
	}
	t.prober = probe.New(func(e machine.Input) { t.loop.Post(e) }, t.o.MaxProbes)
	meter := meter{to: t.front.metrics}
	t.loop = loop.New(t.failpoint.around(loop.Config{Machine: machine.New(rules, st), Store: t.store, Meter: meter,
		Callers: t.connectEngines(), Publisher: t.front, Prober: t.prober, Log: t.log, Seq: t.store.Seq(),
		Term:    t.store.Term(),
		Seed:    rand.Uint64(),
		MaxRows: rules.MaxRows}))
	return nil
}

// withoutFramework finds an engine that runs instances of ours, so many, though no framework id of it is stored.
func withoutFramework(st *state.State) (engine core.Engine, instances int) {
	for i := range st.Instances() {
		if i.Agent != nil && st.Connection(i.Agent.Engine).FrameworkID == "" {
			engine = i.Agent.Engine
			instances++
		}
	}
	return engine, instances
}

// load reads the state, as often as it takes: a term does not begin on half of it (D-56).
func (t *term) load(ctx context.Context) (*state.State, error) {
	for {
		st, err := t.store.Load(ctx)
		switch {
		case err == nil:
			return st, nil
		case errors.Is(err, store.ErrFenced):
			return nil, Errorf(ExitLeadershipLost, "load the state: %w", err)
		case !errors.Is(err, store.ErrUnavailable):
			return nil, Errorf(ExitStoreLost, "load the state: %w", err)
		}
		t.log.Warn("load the state", zap.Error(err))
		select {
		case <-time.After(loadPause):
		case <-t.lease.Expired():
			return nil, Errorf(ExitLeadershipLost, "leadership lost while loading: %w", err)
		case <-ctx.Done():
			return nil, Errorf(ExitStoreLost, "load the state: %w", err)
		}
	}
}

// resign gives leadership back so that another server need not wait for the lease to end.
func (t *term) resign() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	if err := t.lease.Resign(ctx); err != nil {
		t.log.Warn("resign", zap.Error(err))
	}
}

// rolesOf are the roles to subscribe with: ours and those of all stored specs and instances (behaviour.md 9.4).
func rolesOf(st *state.Snapshot, own string) []string {
	seen := map[string]bool{own: true}
	for s := range st.SpecsBelow(core.Root) {
		seen[s.SpecRole()] = true
	}
	for i := range st.Instances() {
		seen[i.Role] = true
	}
	return slices.Sorted(maps.Keys(seen))
}
