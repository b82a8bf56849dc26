package server

import (
	"context"
	"fmt"
	"iter"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/loop"
	"stadion/core/machine"
	"stadion/core/state"
	"stadion/offers"
	"stadion/offers/inspect"
)

// Engine is a cluster manager that runs tasks for this server.
type Engine struct {
	Name core.Engine
	// Unsupported lists everything in a definition that has no counterpart there; nil: there is no such thing.
	Unsupported func(core.RunSpec) []string
	// DryRun asks the engine whether it would take a definition; nil: it cannot be asked.
	DryRun func(context.Context, core.RunSpec) error
	// the adapter for one term, which gives its events to the function
	New func(Leadership, func(offers.Event)) Driver
}

// otherEngines are the names of those beside Mesos.
func otherEngines(all []Engine) (names []string) {
	for _, e := range all {
		if e.Name != core.Mesos {
			names = append(names, e.Name.String())
		}
	}
	return names
}

// Leadership is the term that an adapter works for.
type Leadership struct {
	Log     *zap.Logger
	Address string // of the server, as host:port
	Store   string // which etcd holds the state, and where
	// Extend keeps the lead and tells until when nobody else can have it.
	Extend func(context.Context) (until time.Time, err error)
	Specs  func() iter.Seq[core.RunSpec] // all apps and pods, at present
	// Waiting are those of them that find no room on the engine, and how many of their instances.
	Waiting func() iter.Seq2[core.RunSpec, int]
}

// Driver is the adapter to an engine.
type Driver interface {
	loop.Caller
	inspect.Engine
	// Start connects with the stored framework id and goes on until Stop.
	Start(frameworkID string, roles, suppressed []string)
	// StopReconnecting makes the present connection the last one; false: there is none.
	StopReconnecting() bool
	// Stop ends it after sending what waits; with failover everything runs on.
	Stop(failover bool)
}

// drivers are those of a term.
type drivers map[core.Engine]Driver

func (d drivers) start(st *state.Snapshot, role string) {
	for name, driver := range d {
		driver.Start(st.Connection(name).FrameworkID, rolesOf(st, role), nil)
	}
}

// stopReconnecting reports whether each engine tells when it has given the framework to another server.
func (d drivers) stopReconnecting() bool {
	all := true
	for _, driver := range d {
		all = driver.StopReconnecting() && all
	}
	return all
}

func (d drivers) stop() {
	for _, driver := range d {
		driver.Stop(true)
	}
}

// engines are those of the present term, for what people ask of them.
func (c *currentTerm) engines() map[core.Engine]inspect.Engine {
	all := make(map[core.Engine]inspect.Engine)
	if t := c.term.Load(); t != nil {
		for name, driver := range t.drivers {
			all[name] = driver
		}
	}
	return all
}

// connectEngines makes the adapters of a term and what the loop calls them through.
func (t *term) connectEngines() map[core.Engine]loop.Caller {
	t.drivers = make(drivers)
	callers := make(map[core.Engine]loop.Caller)
	for _, e := range t.o.Engines {
		l := Leadership{Log: t.log.Named(e.Name.String()), Address: t.address, Extend: t.lease.Extend,
			Specs:   func() iter.Seq[core.RunSpec] { return t.loop.Snapshot().SpecsBelow(core.Root) },
			Waiting: func() iter.Seq2[core.RunSpec, int] { return t.withoutRoom(e.Name) },
			Store:   fmt.Sprintf("%x%s", t.lease.Cluster, t.o.Store.Prefix)}
		driver := e.New(l, func(ev offers.Event) { t.onEvent(e.Name, ev) })
		t.drivers[e.Name] = driver
		callers[e.Name] = t.failpoint.aroundCalls(
			loggedCaller{debugLog{t.log}, meteredCaller{meter{t.front.metrics, e.Name}, driver}}, driver)
	}
	return callers
}

// noRoomAfter is how long an instance waits for offers until there seems to be no room for it.
const noRoomAfter = 10 * time.Second

// withoutRoom are the runs, apps and pods whose instances would run on an engine and have found no room there for a
// while.
func (t *term) withoutRoom(engine core.Engine) iter.Seq2[core.RunSpec, int] {
	return func(yield func(core.RunSpec, int) bool) {
		snap, now := t.loop.Snapshot(), core.At(time.Now())
		for r := range snap.LiveRunsBelow(core.Root) {
			if i := snap.InstanceOfRun(r); i != nil && i.Scheduled() && now.Sub(i.QueuedAt) >= noRoomAfter {
				a := snap.RequirementsOfRun(i)
				if offers.Compile(&t.o.Machine.Offers, a).RunsOn(engine, i) && !yield(a, 1) {
					return
				}
			}
		}
		if snap.WaitingCount() == 0 {
			return
		}
		for spec := range snap.SpecsBelow(core.Root) {
			if !snap.Waits(spec.SpecID()) {
				continue
			}
			if _, delayed := snap.Delay(core.RefOf(spec)); delayed {
				continue // it waits for time, not for room
			}
			n, c := 0, offers.Compile(&t.o.Machine.Offers, spec)
			for i := range snap.WaitingOf(spec.SpecID()) {
				if now.Sub(i.QueuedAt) >= noRoomAfter && c.RunsOn(engine, i) {
					n++
				}
			}
			if n > 0 && !yield(spec, n) {
				return
			}
		}
	}
}

// onEvent takes an event of an engine: fatal ones end the term, the others go to the machine.
func (t *term) onEvent(engine core.Engine, e offers.Event) {
	meter{t.front.metrics, engine}.event(e)
	debugLog{t.log}.event(e)
	if f, ok := e.(offers.FatalError); ok {
		select {
		case t.fatal <- Errorf(f.ExitCode, "%s", f.Message):
		default:
		}
		return
	}
	if t.fresh.expired.Load() {
		return // nothing is decided any more: the next term gets what was not acknowledged
	}
	if _, ok := e.(offers.StatusUpdate); ok {
		t.failpoint.at("after an update")
	}
	if subscribed, ok := e.(offers.Subscribed); ok {
		e = t.withRunningTasks(engine, subscribed)
	}
	t.loop.Post(machine.EngineEvent{Engine: engine, Event: e})
}
