package simulation

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/leader/store"
	"stadion/offers"
)

const (
	leaseMs   = 3000 // a leader that is silent for this long is replaced
	hourMs    = 3600e3
	maxRounds = 10000 // limit on consecutive batches without external input
)

// server is one term of a server process. The server may not notice that its term has ended.
type server struct {
	w           *World
	number      int
	store       *store.Store
	m           *machine.Machine
	dead        bool
	handingOver bool // hands over as soon as nothing is in flight

	suspendedUntil    core.Timestamp // the process is suspended until this time
	storeDownUntil    core.Timestamp // the store is unreachable until this time
	lastCommitFailure core.Timestamp // time of the last failed commit
	skew              core.Timestamp // clock offset
	rate              float64        // clock speed, where 1 is exact
	paused            core.Timestamp // time that the clock missed during pauses
	startedAt         core.Timestamp

	batch    *machine.Batch // being filled
	stepped  int
	inFlight *machine.Batch // being committed
	tries    int
	next     *state.Snapshot // state after inFlight
	snap     *state.Snapshot // published
	seq      uint64
	wake     core.Timestamp

	streams map[*master]*stream // open connections
	waiting map[uint64]func(machine.Reply)
	probes  map[probeKey]*probe
	history *history // what the checker knows of this term

	offersConfig offers.Config
	isAdmitted   map[core.ConfigRef]bool // the last result of each preflight that this server has received
}

// takeOver starts a new server, which acquires the fence, loads the state and connects to the masters.
func (w *World) takeOver() {
	w.Lives++
	l := &server{w: w, number: w.Lives, rate: 1, startedAt: w.clock.now, batch: &machine.Batch{},
		waiting: map[uint64]func(machine.Reply){}, streams: map[*master]*stream{}, probes: map[probeKey]*probe{}}
	if w.opt.Clocks {
		l.skew, l.rate = core.Timestamp(w.rnd.Int64N(2*hourMs)-hourMs), 0.99+0.02*w.rnd.Float64()
	}

	o := store.Options{}
	if w.opt.Store || w.opt.Crashes {
		o.MaxTxnOps = 24 // so that many batches need the redo log
	}
	l.store = w.disk.Open(o)

	w.leader = l
	alive := w.servers[:0]
	for _, x := range w.servers {
		if !x.dead {
			alive = append(alive, x)
		}
	}
	w.servers = append(alive, l)

	w.tracef("server %d begins", l.number)
	l.load()
}

// elect starts a new leader after ms milliseconds, unless another one has taken over by then.
func (w *World) elect(ms int64) {
	gone := w.leader
	w.clock.after(ms, func() {
		if w.leader == gone {
			w.takeOver()
		}
	})
}

// isServing reports whether the server has loaded the state and is still running.
func (l *server) isServing() bool { return !l.dead && l.m != nil }

// now returns the time on the server's own clock.
func (l *server) now() core.Timestamp {
	return l.startedAt + l.skew + core.Timestamp(float64(l.w.clock.now-l.startedAt)*l.rate) - l.paused
}

// after schedules an action of the server. The action is delayed while the process is suspended, and dropped if the
// process dies.
func (l *server) after(ms int64, do func()) { l.w.clock.after(ms, func() { l.run(do) }) }

func (l *server) run(do func()) {
	switch {
	case l.dead:
	case l.w.clock.now < l.suspendedUntil:
		l.w.clock.after(int64(l.suspendedUntil-l.w.clock.now), func() { l.run(do) })
	default:
		do()
	}
}

func (l *server) load() {
	w := l.w
	w.maybeArmStoreFault(20)
	st, err := l.store.Load(context.Background())
	w.fault = store.NoFault
	switch {
	case w.fatal && err != nil:
		l.crash("inside the load")
		return
	case err == nil && l.maybeCrash("after the load"):
		return
	case errors.Is(err, store.ErrFenced):
		l.terminate("fenced while it loaded")
		return
	case isRetryable(err):
		l.after(200, l.load) // D-56: a term never begins with a partial state
		return
	case err != nil:
		w.fail("load: %v", err)
		return
	}

	cfg := l.machineConfig()
	l.offersConfig = cfg.Offers
	l.isAdmitted = map[core.ConfigRef]bool{}
	l.m, l.seq = machine.New(cfg, st), l.store.Seq()
	l.batch.Seq = l.seq + 1
	w.checker.checkLoaded(l, st)
	l.snap = st.Snapshot(l.seq, int64(l.number), l.now())

	l.step(machine.Begin{Seed: w.Seed + uint64(l.number)<<32})
	if w.opt.Teams {
		l.step(machine.CapacityReport{Budget: 100 << 20, UserBudget: teamBudget})
	}

	for _, m := range w.masters {
		l.connect(m, 10)
	}
}

// machineConfig returns the configuration for a server that has loaded its store.
func (l *server) machineConfig() machine.Config {
	w := l.w
	cfg := machine.DefaultConfig()
	cfg.Offers.Principal = "p"
	cfg.Offers.ShortWorkAgents = w.shortWorkAgents()
	cfg.Offers.Engines = nil
	for _, m := range w.masters {
		cfg.Offers.Engines = append(cfg.Offers.Engines, offers.Engine{Name: m.engine, HasPreflight: m.api != nil})
	}

	// The limits are low and the timeouts short, so that a small world reaches them within minutes.
	cfg.MaxVersions = 3
	cfg.LaunchTimeoutMs = 60_000
	cfg.LaunchConfirmMs = 60_000
	cfg.KillRetryMs = 10_000
	cfg.ReconcileIntervalMs = 90_000
	cfg.ScaleIntervalMs = 60_000
	cfg.MaxKillsInFlight = 5
	cfg.MaxRows = 40
	cfg.Jobs.MaxRuns = maxRuns
	cfg.Jobs.HistoryCount = historyCount
	cfg.Jobs.UnreachableMs = 40_000
	cfg.Jobs.ChronosRetryMs = 5000
	cfg.MassLossMin = 5
	cfg.SafeModeTimeoutMs = safeModeTimeoutMs

	cfg.KillDelayMs = cmp.Or(w.killDelayMs(), defaultKillDelayMs)
	cfg.IsKillDelaySet = w.killDelayMs() > 0
	cfg.MaxRunningDeployments = w.deploymentLimit()
	if w.opt.Retention {
		cfg.OrphanRetentionMs = retentionMs
	}
	if w.opt.Secrets {
		cfg.Offers.Secrets = &offers.SecretPolicy{Providers: []string{offers.ProviderFile}, AllowsProcessArguments: true,
			AllowsOpenMesos: true}
	}

	for _, q := range l.store.Quarantined() {
		if q.Instance != "" {
			if cfg.UnreadableInstances == nil {
				cfg.UnreadableInstances = map[core.InstanceID]bool{}
			}
			cfg.UnreadableInstances[q.Instance] = true
		}
	}
	return cfg
}

func isRetryable(err error) bool {
	var r interface{ Retry() bool }
	return errors.As(err, &r)
}

// terminate terminates the server process.
func (l *server) terminate(why string) {
	if l.dead {
		return
	}

	l.w.tracef("server %d ends: %s", l.number, why)
	l.dead = true
	for _, m := range l.w.masters {
		if s := l.streams[m]; s != nil {
			m.handleServerExit(s)
		}
	}
}

// step applies one event. The next batch fills while the previous one is in flight.
func (l *server) step(ev machine.Input) {
	if !l.isServing() {
		return
	}

	l.m.Step(l.now(), ev, l.batch)
	l.stepped++
	if !l.maybeCrash(crashPointOf(ev)) {
		l.runLoop()
	}
}

// runLoop simulates the loop. It closes batches as long as there is work and no batch is in flight.
func (l *server) runLoop() {
	for round := 0; !l.dead && l.inFlight == nil; round++ {
		now := l.now()
		if at, ok := l.m.NextTimer(); ok && at <= now {
			l.m.Step(now, machine.Tick{}, l.batch)
			l.stepped++
		}

		if l.stepped == 0 && !l.m.HasPendingWork() {
			if l.handingOver {
				l.terminate("hands over")
				l.w.elect(l.w.rnd.Int64N(500))
			}
			break
		}

		if round > maxRounds {
			l.w.fail("R12: the machine did not settle within maxRounds")
			return
		}
		l.closeBatch(now)
	}
	l.scheduleTick()
}

// closeBatch settles the batch and starts its commit.
func (l *server) closeBatch(now core.Timestamp) {
	l.m.Settle(now, l.batch)
	l.checkIdle(now)

	l.seq++
	b := l.batch
	l.batch, l.stepped = &machine.Batch{Seq: l.seq + 1}, 0
	l.next = l.m.State().Snapshot(l.seq, int64(l.number), now)
	l.w.checker.checkBatch(l, b)

	if !b.NeedsCommit() {
		l.release(b)
		return
	}

	l.inFlight, l.tries = b, 0
	l.after(l.w.storeLatencyMs(), l.commit)
}

// checkIdle fails if the machine reports no pending work but produces some when it is settled again. Such work would
// wait for the next event, which may be minutes away (I11).
func (l *server) checkIdle(now core.Timestamp) {
	at, hasTimer := l.m.NextTimer()
	if l.m.HasPendingWork() || (hasTimer && at <= now) {
		return
	}

	var again machine.Batch
	l.m.Settle(now, &again)
	if again.EffectCount() > 0 || len(again.Writes) > 0 {
		l.w.fail("I11: the machine is idle with pending work: %+v", again)
	}
}

// storeLatencyMs returns a random latency for a request to the store.
func (w *World) storeLatencyMs() int64 {
	if w.chance(w.opt.Store, 40) {
		return 1000 // F9
	}
	return 1 + w.rnd.Int64N(3)
}

// maybeArmStoreFault may arm a fault for one of the next transactions. One time in fatal, it arms a fault that crashes the process.
func (w *World) maybeArmStoreFault(fatal int) {
	w.fault, w.faultIn, w.fatal = store.NoFault, 0, false
	switch {
	case w.chance(w.opt.Store, 12):
		w.faultIn = w.rnd.IntN(3)
		w.fault = []store.Fault{store.LoseRequest, store.LoseResponse, store.OutOfSpace}[w.rnd.IntN(3)]
	case w.chance(w.opt.Crashes, fatal):
		w.faultIn, w.fatal = w.rnd.IntN(4), true
		w.fault = []store.Fault{store.LoseRequest, store.LoseResponse}[w.rnd.IntN(2)]
	}
}

// scheduleTick schedules the next tick.
func (l *server) scheduleTick() {
	due, ok := l.m.NextTimer()
	if !ok || l.inFlight != nil {
		return
	}

	w := l.w
	at := w.clock.now + max(due-l.now(), 1)
	if l.wake > w.clock.now && l.wake <= at {
		return
	}

	l.wake = at
	l.after(int64(at-w.clock.now), func() {
		if l.wake == at {
			l.wake = 0
			l.runLoop()
		}
	})
}

// commit tries to store the batch in flight. The server learns the outcome after a delay.
func (l *server) commit() {
	w, b := l.w, l.inFlight
	if l.maybeCrash("before the commit") {
		return
	}
	if w.clock.now < l.storeDownUntil {
		l.after(100, l.commit)
		return
	}

	w.maybeArmStoreFault(200)
	err := l.store.Commit(context.Background(), b.Seq, b.Writes)
	w.fault = store.NoFault
	switch {
	case err == nil:
		if l != w.leader {
			w.fail("R8: server %d committed batch %d although server %d has the fence", l.number, b.Seq, w.leader.number)
		}

		w.unresolved = nil
		w.durable.put(b.Writes)
		if len(b.Writes) > 0 {
			w.changed = true
			w.lastWriteAt = w.clock.now
		}
		w.Commits++
		w.checker.checkCommitted(l, b)
		l.after(w.rnd.Int64N(3), l.committed)

	case errors.Is(err, store.ErrFenced):
		if l == w.leader {
			w.fail("the store rejected the current leader: %v", err)
		}
		w.Fenced++
		l.terminate("fenced")

	case isRetryable(err):
		// The batch may have been stored, so the next leader may load the state with or without it.
		if l == w.leader {
			w.unresolved = b
		}
		if w.fatal {
			l.crash("inside the commit")
			return
		}

		l.tries++
		l.lastCommitFailure = w.clock.now
		l.after(int64(min(20<<min(l.tries, 6), 1000)), l.commit)

	default:
		w.fail("commit: %v", err)
	}
}

func (l *server) committed() {
	if l.maybeCrash("after the commit") {
		return
	}

	b := l.inFlight
	l.inFlight = nil
	l.release(b)
	l.runLoop()
}

// release performs the effects of a durable batch. The process may crash between any two of them (F1).
func (l *server) release(b *machine.Batch) {
	l.snap = l.next
	for _, r := range b.Replies {
		if f := l.waiting[r.ID]; f != nil {
			delete(l.waiting, r.ID)
			f(r)
		}
		if l.maybeCrash("after an answer") {
			return
		}
	}

	for _, m := range l.w.masters {
		for _, c := range callsTo(b, m.engine) {
			if _, launch := c.(offers.Accept); launch && l.maybeCrash("before a launch") {
				return
			}
			l.send(m, c)
			if l.maybeCrash(crashPointAfter(c)) {
				return
			}
		}
	}

	for _, p := range b.Probes {
		l.probe(p)
	}
	for _, source := range b.Secrets {
		l.fetchSecret(source)
	}
	l.maybeCrash("after all effects")
}

// disruptLeader turns the leader into a stale leader (F3, F5), or ends its term by a handover (F6) or an operator's mistake
// (F7).
func (w *World) disruptLeader() {
	l := w.leader
	if !l.isServing() {
		return
	}

	ms := 500 + w.rnd.Int64N(15000)
	switch w.rnd.IntN(4) {
	case 0:
		w.tracef("server %d is stopped for %d ms", l.number, ms)
		l.suspendedUntil = w.clock.now + core.Timestamp(ms)
		if w.opt.Clocks && w.rnd.IntN(2) == 0 {
			l.paused += core.Timestamp(float64(ms) * l.rate)
		}
		if ms > leaseMs {
			w.elect(leaseMs)
		}

	case 1:
		w.tracef("server %d is cut off from the store for %d ms", l.number, ms)
		l.storeDownUntil = w.clock.now + core.Timestamp(ms)
		if ms > leaseMs {
			w.elect(leaseMs)
			if w.rnd.IntN(3) > 0 { // it notices that it could not renew its lease
				l.after(leaseMs+w.rnd.Int64N(1000), func() { l.terminate("lost its lease") })
			}
		}

	case 2:
		w.tracef("server %d hands over", l.number)
		l.handingOver = true
		l.after(0, l.runLoop)

	default:
		w.tracef("server %d is usurped", l.number)
		w.takeOver()
	}
}

// connect subscribes after a while.
func (l *server) connect(m *master, ms int64) {
	l.after(ms+l.w.rnd.Int64N(500), func() {
		if l.streams[m] == nil && !m.subscribe(l) {
			l.connect(m, 500)
		}
	})
}

// handleEvent handles an event from a master.
func (l *server) handleEvent(s *stream, ev offers.Event) {
	if l.streams[s.m] != s {
		return
	}

	switch e := ev.(type) {
	case offers.FatalError:
		l.terminate(e.Message)
		if l == l.w.leader {
			l.w.elect(l.w.rnd.Int64N(500))
		}
		return
	case offers.Disconnected:
		delete(l.streams, s.m)
		l.connect(s.m, 500)
	case offers.StatusUpdate:
		l.history.recordUpdate(e)
	case offers.PreflightResult:
		l.isAdmitted[e.Config] = e.Rejection == ""
	}

	l.step(machine.EngineEvent{Engine: s.m.engine, Event: ev})
}

func callsTo(b *machine.Batch, e core.Engine) (out []offers.Call) {
	for _, to := range b.Calls {
		if to.Engine == e {
			out = append(out, to.Calls...)
		}
	}
	return out
}

// send delivers a call to a master. Acknowledgements use a separate connection.
func (l *server) send(m *master, c offers.Call) {
	w, s := l.w, l.streams[m]

	// The calls of a stale leader may contradict the store. That is a failure only if the master accepts them.
	why := w.checker.checkCall(c)
	if l == w.leader && why != "" {
		w.fail("%s", why)
	}

	if s == nil || !s.ownsOffers(c) {
		l.drop(m, c)
		return
	}

	way := &s.calls
	if _, ack := c.(offers.Acknowledge); ack {
		way = &s.acks
	}
	way.send(&w.clock, 1+w.rnd.Int64N(4), func() { m.handleCall(s, c, why) })
}

// drop handles a call that cannot be sent on the current stream, as offers/mesos does. The server is notified only of
// the tasks that will not start.
func (l *server) drop(m *master, c offers.Call) {
	if a, ok := c.(offers.Accept); ok {
		for _, u := range droppedUpdates(a, "MASTER_DISCONNECTED", l.now()) {
			l.after(l.w.rnd.Int64N(3), func() { l.step(machine.EngineEvent{Engine: m.engine, Event: u}) })
		}
	}
}

// corruptRow makes a stored row unreadable (F14). The damage is noticed at the next load.
func (w *World) corruptRow() {
	tables := []state.Table{state.TableFailure, state.TableHealth, state.TableInstance}
	if l := w.leader; l.dead || l.inFlight != nil || w.unresolved != nil {
		return
	}

	keys := w.durable.keysOf(tables[w.rnd.IntN(len(tables))])
	if len(keys) == 0 {
		return
	}

	wr := w.durable.rows[keys[w.rnd.IntN(len(keys))]]
	w.checker.corruptedKeys = append(w.checker.corruptedKeys, rowKey(wr))
	name := strings.Replace(wr.Key, ".instance-", "/", 1)
	if wr.Table == state.TableFailure {
		name = core.PathID(wr.Key).SafePath()
	}
	name = store.DefaultPrefix + "/v1/" + string(wr.Table) + "/" + name
	if _, there := w.disk.Keys()[name]; !there {
		w.fail("%s is not where %s was expected", rowKey(wr), name)
	}

	w.tracef("%s becomes unreadable", name)
	w.disk.Set(name, []byte(`{"v":`))
	w.takeOver()
}
