package machine

import (
	"iter"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/observed"
	"stadion/offers"
)

// Batch collects the effects of a sequence of inputs. None of the effects leaves the process before Writes are durable.
// The items of each list are released in order.
type Batch struct {
	Seq          uint64 // set before the first input, because kills wait for gateways to reach an event of the batch
	Writes       []state.Write
	Calls        []EngineCalls
	Replies      []Reply
	Events       []core.Event
	Probes       []Probe
	Secrets      []offers.SecretSource // secrets whose values must be fetched into the cache
	Logs         []LogEntry
	Measurements []Measurement
}

// EngineCalls is an ordered list of calls to one engine.
type EngineCalls struct {
	Engine core.Engine
	Calls  []offers.Call
}

// AddCall appends a call to the given engine.
func (b *Batch) AddCall(e core.Engine, c offers.Call) {
	for n := range b.Calls {
		if b.Calls[n].Engine == e {
			b.Calls[n].Calls = append(b.Calls[n].Calls, c)
			return
		}
	}
	b.Calls = append(b.Calls, EngineCalls{e, []offers.Call{c}})
}

// EffectCount returns the total number of replies, events and engine calls in the batch.
func (b *Batch) EffectCount() int {
	n := len(b.Replies) + len(b.Events)
	for _, engineCalls := range b.Calls {
		n += len(engineCalls.Calls)
	}
	return n
}

// AllCalls iterates over the calls to all engines.
func (b *Batch) AllCalls() iter.Seq[offers.Call] {
	return func(yield func(offers.Call) bool) {
		for _, engineCalls := range b.Calls {
			for _, c := range engineCalls.Calls {
				if !yield(c) {
					return
				}
			}
		}
	}
}

// MeasurementKind identifies the quantity that a Measurement records.
type MeasurementKind int8

// The kinds of measurements.
const (
	OfferMatched      MeasurementKind = iota // time from when an instance was queued until an offer matched
	TaskRunning                              // time from accepting the offer until TASK_RUNNING
	TaskHealthy                              // time from TASK_RUNNING until all health checks first pass
	UnknownTaskKilled                        // a task that belongs to no instance is being killed
	GarbageCollected                         // a garbage collection of old versions has started
	RunFired                                 // time from a run's scheduled time until its creation
	RunRunning                               // time from a run's creation until its first task is running
)

// Measurement is one observation for the server's metrics.
type Measurement struct {
	Kind MeasurementKind
	Ms   int64 // duration; 0 if it is unknown or does not apply
}

// NeedsCommit reports whether the batch must be committed before it is released. This is the case if the batch contains
// writes, replies, events, launches or kills. Even if no row has changed, the commit is needed to confirm that this
// server is still the leader.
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

// Reply is the response to a Request. Result has the command's result type, and is meaningless if Err is set.
type Reply struct {
	ID     uint64
	Result any
	Err    error
}

// Probe instructs the prober to start or stop a health check or readiness check.
type Probe struct {
	Stop      bool
	Readiness bool
	Instance  core.InstanceID
	Task      core.TaskID
	Check     int // index of the health check; 0 for readiness
	Name      string
	Protocol  string // HTTP, HTTPS or TCP
	Host      string // empty if the task has no address, which fails the probe
	Port      int    // 0 if the task has no such port, which fails the probe
	Path      string
	Ignore1xx bool
	// BehindProxy is the address to which Docker's proxy forwards a TCP check, or "" if the check does not pass the proxy.
	BehindProxy string
	// ReadyStatusCodes lists the HTTP status codes that indicate readiness. If PreserveResponse is set, the last
	// response is kept.
	ReadyStatusCodes []int
	PreserveResponse bool
	// Ports replaces Host and Port in a readiness probe with the protocol TCP. Reference is the task that they are compared with.
	Ports     []observed.AwaitedPort
	Reference core.TaskID
	// InitialDelayMs is the delay before the first probe. All three values are in milliseconds.
	IntervalMs, TimeoutMs, InitialDelayMs int64
}

// LogEntry is a log message. The machine does no I/O, so it returns its messages as values.
type LogEntry struct {
	Warn    bool
	Message string
	Spec    core.PathID
}
