package simulation

import (
	"fmt"
	"math/rand/v2"
	"strings"

	"stadion/core"
	"stadion/leader/machine"
	"stadion/leader/store"
)

// Options configure the size of a world and the faults that occur in it.
type Options struct {
	Agents     int
	Actions    int   // client requests during the fault period
	Operations int   // operations of the operator during the fault period
	Resizes    int   // requests that resize a database or interfere with that
	Span       int64 // duration of the fault period in virtual milliseconds
	Quiet      int64 // virtual milliseconds that the system then has to converge

	Crashes bool // the leader dies between any two effects (F1)
	Zombies bool // leaders are replaced while suspended or cut off, or hand over (F3, F5, F6, F7)
	Store   bool // commits are slow or end with an unknown outcome (F8, F9)
	Losses  bool // agents become unreachable, return, or are removed (F16, F17)
	Network bool // streams break, masters fail over, kills and acknowledgements get lost (F15, D-25)
	Updates bool // updates are duplicated, late, or for unknown tasks and ID formats (F20)
	Clocks  bool // clocks of different servers are up to an hour apart and lose time in a pause (F4)
	Rot     bool // stored rows become unreadable (F14)
	Failing bool // tasks fail and become unhealthy
	Engines bool // there is a second engine with agents of its own
	Moves   bool // apps and groups are moved between the engines; requires Engines
	Jobs    bool // scheduled jobs and workflows run beside the apps, while a zone changes its offset
	Trace   bool // record every batch and keep the full trace (I14)

	Bindings   bool     // apps are bound to other apps
	Kubernetes bool     // the second engine is Kubernetes, with the faults of kubernetes_test.go
	Drains     bool     // clients drain agents (U-25)
	Callers    bool     // apps call each other through the gateways of their agents, which freeze
	ShortWork  bool     // some agents are dedicated to runs
	PoolLoss   poolLoss // most agents of each engine are lost permanently

	// The remaining features are used by the operator of operator_test.go.
	Canaries    bool // releases start with canaries, which are weighted and promoted
	Deadlines   bool // deployments have deadlines
	Rollbacks   bool // deployments are rolled back after failures and on request
	BadReleases bool // new versions crash, fail their health checks or take down their agents
	Databases   bool // releases add apps with volumes, and orphaned volumes are deleted
	Retention   bool // orphaned volumes expire
	Restores    bool // backups are written and restored
	Autoscaling bool // the autoscaler changes instance counts
	Secrets     bool // apps use a secret and restart when it changes
	Compat      bool // the compatibility version changes
	Teams       bool // each group belongs to a team with a share of the state budget and of the deployments
	Outbreaks   bool // apps have many health checks, and all tasks of an app fail them at once
}

// World is one run. It is deterministic: the same seed and options give the same trace (I14).
type World struct {
	Seed    uint64
	Failure string // the first violated invariant, or empty
	Lives   int
	Deaths  map[string]int // crashes per crash point
	Seen    map[string]int // effects of Kubernetes faults, drains and pool losses
	Commits int
	Steps   int
	Runs    int // job runs
	Refused int // calls of stale leaders that the master rejected
	Fenced  int // commits of stale leaders that the store rejected

	opt           Options
	rnd           *rand.Rand
	clock         clock
	start         core.Timestamp
	faults        bool
	isolatedUntil core.Timestamp // until then, the leader has no network path to the tasks
	lastWriteAt   core.Timestamp
	secretVersion int64

	changed bool // a task or a durable row changed since the last check

	disk       *store.Memory
	durable    *storeModel
	unresolved *machine.Batch // a leader's batch whose outcome is unknown
	fault      store.Fault    // fault of an upcoming transaction
	faultIn    int            // transactions before the fault
	fatal      bool           // the fault crashes the process

	masters []*master // one for each engine
	leader  *server   // holds the newest fence
	servers []*server
	client  *client
	checker *checker
	jobs    *jobChecker // nil unless Options.Jobs is set

	traceLines []string // the most recent trace lines
}

// keptNotes is the maximum number of trace lines that a failure shows.
const keptNotes = 60

// agents returns the agents of all engines.
func (w *World) agents() (all []*agent) {
	for _, m := range w.masters {
		all = append(all, m.agents...)
	}
	return all
}

func (w *World) agent(id string) *agent {
	for _, m := range w.masters {
		if a := m.agent(id); a != nil {
			return a
		}
	}
	return nil
}

func (w *World) task(id core.TaskID) *Task {
	for _, m := range w.masters {
		if t := m.tasks[id]; t != nil {
			return t
		}
	}
	return nil
}

// newWorld returns a world with its masters, a client and a leader, at the start of the fault period.
func newWorld(seed uint64, opt Options) *World {
	w := &World{Seed: seed, opt: opt, rnd: rand.New(rand.NewPCG(seed, 42)), faults: true, disk: store.NewMemory(),
		durable: newStoreModel(), Deaths: map[string]int{}, Seen: map[string]int{}}
	w.disk.Faults = w.nextFault

	w.clock.now = 1_700_000_000_000
	if opt.Jobs {
		w.jobs = newJobChecker(w)
		w.clock.now = w.jobs.at - core.Timestamp(w.rnd.Int64N(opt.Span))
		w.scheduleRandomly(true, 25, w.jobs.act)
	}
	w.start = w.clock.now

	w.checker = newChecker(w)
	w.masters = append(w.masters, newMaster(w, core.Mesos, opt.Agents))
	if opt.Engines {
		w.masters = append(w.masters, newMaster(w, "other", opt.Agents))
	}
	if opt.Kubernetes {
		w.masters[1].api = &apiServer{master: w.masters[1]}
	}
	w.client = newClient(w)
	w.takeOver()
	return w
}

// Run simulates a fault period and a quiet period, and then checks the final state.
func Run(seed uint64, opt Options) *World {
	w := newWorld(seed, opt)
	for k := range opt.Actions {
		w.clock.after(int64(k)*opt.Span/int64(opt.Actions)+w.rnd.Int64N(500), w.client.sendRandomRequest)
	}
	for k := range opt.Operations {
		w.clock.after(int64(k)*opt.Span/int64(opt.Operations)+w.rnd.Int64N(5000), w.client.operate)
	}
	for range opt.Resizes {
		w.clock.after(w.rnd.Int64N(opt.Span), w.client.resize)
	}
	w.planFaults()
	w.runUntil(w.start + core.Timestamp(opt.Span))

	w.faults = false
	w.tracef("quiet")
	w.heal()
	w.client.scaleToFit()

	// The canaries are checked while they still wait, because a promotion would hide wrong counts.
	if opt.Canaries {
		w.converge(w.checker.checkWaitingCanaries)
		w.client.promoteAll()
		w.client.cleanUp()
	}
	w.converge(w.checker.checkFinalState)
	return w
}

// idleMs is the time without writes after which a world counts as idle. It includes a reconciliation and a scale check.
const idleMs = 95_000

// converge runs a quiet period, after which check must pass. The period ends early if the world is idle and check passes
// already.
func (w *World) converge(check func()) {
	end := w.clock.now + core.Timestamp(w.opt.Quiet)
	w.lastWriteAt = w.clock.now
	for w.Failure == "" && w.clock.now < end {
		w.runUntil(min(end, w.clock.now+10_000))
		if w.Failure != "" || w.clock.now < min(end, w.lastWriteAt+idleMs) {
			continue
		}

		check()
		if w.Failure == "" || w.clock.now == end {
			return
		}

		// The world may only be waiting for a long timeout, so it gets the rest of the period.
		w.Failure = ""
	}
}

func (w *World) nextFault() store.Fault {
	if w.faultIn > 0 {
		w.faultIn--
		return store.NoFault
	}
	return w.fault
}

func (w *World) runUntil(end core.Timestamp) {
	for w.Failure == "" && w.clock.next(end) {
		w.Steps++
		if w.changed {
			w.changed = false
			w.checker.checkRunningTasks()
		}
	}
}

func (w *World) fail(format string, args ...any) {
	if w.Failure == "" {
		w.Failure = fmt.Sprintf("seed %d after %d ms: %s\n  %s", w.Seed, w.clock.now-w.start,
			fmt.Sprintf(format, args...), strings.Join(w.traceLines, "\n  "))
	}
}

// tracef appends a line to the trace.
func (w *World) tracef(format string, args ...any) {
	line := fmt.Sprintf("%6d ", w.clock.now-w.start) + fmt.Sprintf(format, args...)
	if len(w.traceLines) == keptNotes && !w.opt.Trace {
		w.traceLines = append(w.traceLines[:0], w.traceLines[1:]...)
	}
	w.traceLines = append(w.traceLines, line)
}

// chance returns true once in n calls during the fault period, if kind is set.
func (w *World) chance(kind bool, n int) bool { return kind && w.faults && w.rnd.IntN(n) == 0 }

// scheduleRandomly schedules n calls of do at random times in the fault period, if kind is set.
func (w *World) scheduleRandomly(kind bool, n int, do func()) {
	if !kind {
		return
	}
	for range n {
		w.clock.after(w.rnd.Int64N(w.opt.Span), do)
	}
}

func (w *World) planFaults() {
	o := w.opt
	w.scheduleRandomly(o.Zombies, 4, w.disruptLeader)
	for _, m := range w.masters {
		w.scheduleRandomly(o.Losses, 4, m.disconnectRandomAgent)
		if m.api != nil {
			m.api.planFaults()
			w.scheduleRandomly(true, 4, m.rescind)
			continue
		}

		w.scheduleRandomly(o.Network, 3, m.breakStream)
		w.scheduleRandomly(o.Network, 1, m.failOver)
		w.scheduleRandomly(o.Updates, 6, m.sendUnexpectedUpdate)
		w.scheduleRandomly(o.Network, 4, m.rescind)
	}

	if o.PoolLoss != noPoolLoss {
		w.planPoolLoss()
	}
	if o.Callers {
		w.clock.after(0, w.runAgentGateways)
	}
	w.scheduleRandomly(o.Callers, 6, w.freezeAgentGateway)
	w.scheduleRandomly(o.Drains, 8, w.client.drain)
	w.scheduleRandomly(o.Drains, 8, w.client.cordon)
	w.scheduleRandomly(o.Drains, 8, w.client.changeGateway)
	w.scheduleRandomly(o.Rot, 3, w.corruptRow)
	w.scheduleRandomly(o.Clocks && o.Operations > 0, 1, w.jumpClock)
	w.scheduleRandomly(o.Restores, 2, w.backUp)
	w.scheduleRandomly(o.Outbreaks, 4, w.startOutbreak)
	w.scheduleRandomly(o.Autoscaling, 15, w.client.autoscale)
	w.scheduleRandomly(o.Secrets, 3, w.client.rotateSecret)
}

// heal ends the persistent faults. Agents return, but no operator ends safe mode.
func (w *World) heal() {
	for _, m := range w.masters {
		m.heal()
	}

	w.client.cleanUp()
	w.client.killForeignTasks()
	if w.opt.Restores {
		w.client.wipeMissingVolumes()
		w.client.reuseForgottenRole()
	}
	if w.opt.Drains {
		w.client.endDrains()
	}
}
