package machine

import (
	"iter"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

// Batch collects what follows from a run of events. Nothing of it leaves the process before Writes are durable
// (design.md 2.3). Order within each list is the order of release.
type Batch struct {
	Seq          uint64
	Writes       []state.Write
	Calls        []EngineCalls
	Replies      []Reply
	Events       []core.Event
	Probes       []Probe
	Logs         []Log
	Measurements []Measurement
}

// EngineCalls is what to tell an engine, in order.
type EngineCalls struct {
	Engine core.Engine
	Calls  []offers.Call
}

// Call adds something to tell an engine.
func (b *Batch) Call(e core.Engine, c offers.Call) {
	for n := range b.Calls {
		if b.Calls[n].Engine == e {
			b.Calls[n].Calls = append(b.Calls[n].Calls, c)
			return
		}
	}
	b.Calls = append(b.Calls, EngineCalls{e, []offers.Call{c}})
}

// Effects is how much of the batch is told to others.
func (b *Batch) Effects() int {
	n := len(b.Replies) + len(b.Events)
	for _, to := range b.Calls {
		n += len(to.Calls)
	}
	return n
}

// AllCalls are those to all engines.
func (b *Batch) AllCalls() iter.Seq[offers.Call] {
	return func(yield func(offers.Call) bool) {
		for _, to := range b.Calls {
			for _, c := range to.Calls {
				if !yield(c) {
					return
				}
			}
		}
	}
}

// MeasurementKind says what a Measurement is about.
type MeasurementKind int8

// The kinds of measurements.
const (
	OfferMatched      MeasurementKind = iota // an offer was found: since the instance began to wait
	TaskRunning                              // TASK_RUNNING: since the offer was taken
	TaskHealthy                              // all health checks pass for the first time: since TASK_RUNNING
	UnknownTaskKilled                        // a task of no instance is to be killed
	GarbageCollected                         // old versions were looked for
	RunFired                                 // a scheduled run is created: since its instant
	RunRunning                               // its first task runs: since its creation
)

// Measurement is something that operators measure (behaviour.md 10.2).
type Measurement struct {
	Kind MeasurementKind
	Ms   int64 // how long it took; 0 where the machine cannot know
}

// NeedsCommit tells whether something of the batch may leave only once the store has said that we still lead: rows,
// what rests on them, and launches and kills, rows or not (R8, F3).
func (b *Batch) NeedsCommit() bool {
	if len(b.Writes)+len(b.Replies)+len(b.Events) > 0 {
		return true
	}
	for c := range b.AllCalls() {
		switch c.(type) {
		case offers.Accept, offers.Kill:
			return true
		}
	}
	return false
}

// Reply answers a Request. Result is the command's result type, nil with Err.
type Reply struct {
	ID     uint64
	Result any
	Err    error
}

// Probe starts or stops a health or readiness check at the edge.
type Probe struct {
	Stop      bool
	Readiness bool
	Instance  core.InstanceID
	Task      core.TaskID
	Check     int // index of the health check; 0 for readiness
	Name      string
	Protocol  string // HTTP HTTPS TCP
	Host      string // empty: no effective address, report a failure
	Port      int    // 0: no effective port, report a failure
	Path      string
	Ignore1xx bool
	// Ready lists the status codes that mean ready; Preserve keeps the last response.
	Ready    []int
	Preserve bool
	// IntervalMs, TimeoutMs and FirstMs (delay of the first probe) are milliseconds.
	IntervalMs, TimeoutMs, FirstMs int64
}

// Log is a line for the operator, as a value: the machine has no logger.
type Log struct {
	Warn bool
	Text string
	Spec core.PathID
}
