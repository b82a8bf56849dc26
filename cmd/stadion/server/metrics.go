package server

import (
	"context"
	"math"
	"runtime/debug"
	rmetrics "runtime/metrics"
	"strings"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/leader/loop"
	"stadion/leader/machine"
	"stadion/marathonapi/metrics"
	"stadion/offers"
)

// meter records metrics about the traffic between the loop and the store, the engines and the event streams.
type meter struct {
	registry *metrics.Registry
	engine   core.Engine // engine whose calls and events are counted
}

// count adds n to a counter of the meter's engine.
func (m meter) count(name string, n int) { m.registry.Count(m.engine.String()+"."+name, n) }

// countCalls updates the counters for the calls in one batch.
func (m meter) countCalls(list []offers.Call) {
	for _, c := range list {
		switch c := c.(type) {
		case offers.Accept:
			m.countAccept(c)
		case offers.Decline:
			m.count("offers.declined.counter", len(c.OfferIDs))
		case offers.Revive:
			m.count("calls.revive.counter", max(len(c.Roles), 1))
		case offers.Suppress:
			m.count("calls.suppress.counter", max(len(c.Roles), 1))
		case offers.UpdateFramework:
			m.count("calls.suppress.counter", c.NewlySuppressed)
		}
	}
}

func (m meter) countAccept(c offers.Accept) {
	if len(c.Operations) > 0 {
		m.count("offers.used.counter", len(c.OfferIDs))
	}
	for _, op := range c.Operations {
		switch {
		case op.Launch != nil:
			m.count("offer-operations.launch.counter", 1)
			m.registry.Count("tasks.launched.counter", 1)
		case op.LaunchGroup != nil:
			m.count("offer-operations.launch-group.counter", 1)
			m.registry.Count("tasks.launched.counter", 1)
		case len(op.Reserve) > 0:
			m.count("offer-operations.reserve.counter", 1)
		}
	}
}

// countEvent counts an event from the engine.
func (m meter) countEvent(e offers.Event) {
	switch e := e.(type) {
	case offers.ResourceOffers:
		m.count("offers.incoming.counter", len(e.Offers))
	case offers.StatusUpdate:
		m.registry.CountTaskUpdate(m.engine.String(), string(e.State))
		if e.Reason == "CONTAINER_LIMITATION_MEMORY" {
			m.count("task.oom.memory-limit-exceeded.counter", 1)
		}
	}
}

// recordPublished records the metrics for a batch of events, given the time spent publishing them. A deployment is
// counted when its first step starts, or when it finishes if it has no steps.
func (m meter) recordPublished(events []core.Event, elapsed time.Duration) {
	for _, event := range events {
		switch body := event.Body.(type) {
		case *core.StatusUpdated:
			m.registry.Time("debug.publishing-task-status-update-duration.timer.seconds", elapsed)
		case *core.JobEvent:
			m.countJobEvent(event.Type, body)
		case core.DeploymentStep:
			if event.Type == "deployment_info" && len(body.Plan.Steps) > 0 && isSameStep(body.CurrentStep, body.Plan.Steps[0]) {
				m.registry.Count("deployments.counter", 1)
			}
		case core.DeploymentEnd:
			if len(body.Plan.Steps) == 0 {
				m.registry.Count("deployments.counter", 1)
			}
		}
	}
}

func (m meter) countJobEvent(kind string, e *core.JobEvent) {
	switch kind {
	case core.RunStarted:
		m.registry.Count("jobs.started.counter", 1)
	case core.RunFailed:
		m.registry.Count("jobs.failed.counter", 1)
	case core.RunSkipped:
		m.registry.Count("stadion.jobs.skipped."+strings.ReplaceAll(e.Reason, "_", "-")+".counter", e.Skipped.Count)
	}
}

func isSameStep(a, b core.WireStep) bool {
	return len(a.Actions) == len(b.Actions) && len(a.Actions) > 0 && a.Actions[0] == b.Actions[0]
}

// meteredCaller is a loop.Caller that counts each call before passing it on.
type meteredCaller struct {
	meter
	next loop.Caller
}

func (c meteredCaller) Send(list []offers.Call) {
	c.countCalls(list)
	c.next.Send(list)
}

// timerNames maps each kind of measurement that has a duration to the name of the timer metric that records it.
var timerNames = map[machine.MeasurementKind]string{
	machine.OfferMatched: "stadion.launch.queued-to-offer.timer.seconds",
	machine.TaskRunning:  "stadion.launch.accept-to-running.timer.seconds",
	machine.RunRunning:   "stadion.jobs.wait.timer.seconds",
	machine.TaskHealthy:  "stadion.launch.running-to-healthy.timer.seconds",
}

// Settled records the size of a batch and the time taken to compute it. If the batch accepts or declines offers, the
// time is also recorded as offer matching time. If it removes old versions, the time is recorded as garbage collection
// time.
func (m meter) Settled(b *machine.Batch, events int, took time.Duration) {
	m.registry.Observe("stadion.batch.events.histogram", int64(events))

	handledOffers := false
	for c := range b.AllCalls() {
		switch c := c.(type) {
		case offers.Accept:
			handledOffers = true
		case offers.Decline:
			handledOffers = true
			if c.RefuseSeconds == nil {
				m.registry.Count("debug.mesos.offers.unprocessable.counter", len(c.OfferIDs))
			}
		}
	}
	if handledOffers {
		m.registry.Time("debug.mesos.offers.matching-duration.timer.seconds", took)
	}

	for _, measurement := range b.Measurements {
		if measurement.Kind == machine.GarbageCollected {
			m.registry.Count("persistence.gc.runs.counter", 1)
			m.registry.Time("persistence.gc.scan.duration.timer.seconds", took)
		}
	}
}

// Stored records the duration and the outcome of a commit.
func (m meter) Stored(b *machine.Batch, took time.Duration, err error) {
	launches := countLaunches(b)
	if err != nil {
		m.registry.Count("debug.mesos.offers.saving-tasks-errors.counter", launches)
		return
	}

	m.registry.Time("debug.persistence.operations.store.duration.timer.seconds", took)
	m.registry.Observe("stadion.batch.rows.histogram", int64(len(b.Writes)))
	m.registry.Count("stadion.store.rows.counter", len(b.Writes))
	m.registry.Count("stadion.store.commit-time.counter.microseconds", int(took.Microseconds()))
	if launches > 0 {
		m.registry.Time("debug.mesos.offers.saving-tasks-duration.timer.seconds", took)
	}
}

// Released records the durations of the launch stages and other operations that completed with a batch.
func (m meter) Released(b *machine.Batch, elapsed time.Duration) {
	for range countLaunches(b) {
		m.registry.Time("stadion.launch.offer-to-accept.timer.seconds", elapsed)
	}
	for _, measurement := range b.Measurements {
		if name := timerNames[measurement.Kind]; name != "" {
			m.registry.Time(name, time.Duration(measurement.Ms)*time.Millisecond)
		}
		if measurement.Kind == machine.RunFired {
			m.registry.Time("stadion.jobs.lag.timer.seconds", time.Duration(measurement.Ms)*time.Millisecond+elapsed)
		}
		if measurement.Kind == machine.UnknownTaskKilled {
			m.registry.Time("debug.killing-unknown-task-duration.timer.seconds", elapsed)
		}
	}
}

// countLaunches returns the number of launches in a batch.
func countLaunches(b *machine.Batch) (n int) {
	for _, x := range b.Measurements {
		if x.Kind == machine.OfferMatched {
			n++
		}
	}
	return n
}

// registerProcessGauges registers the gauges of the Go runtime. Most use Marathon's JVM names, which existing dashboards
// expect.
func registerProcessGauges(r *metrics.Registry) {
	read := func(name string) func() float64 {
		return func() float64 {
			s := []rmetrics.Sample{{Name: name}}
			rmetrics.Read(s)
			if s[0].Value.Kind() != rmetrics.KindUint64 {
				return 0
			}
			return float64(s[0].Value.Uint64())
		}
	}

	total := read("/memory/classes/total:bytes")
	r.SetGauge("jvm.memory.heap.used.gauge.bytes", read("/memory/classes/heap/objects:bytes"))
	r.SetGauge("jvm.memory.heap.committed.gauge.bytes",
		func() float64 { return total() - read("/memory/classes/heap/released:bytes")() })
	r.SetGauge("jvm.memory.heap.max.gauge.bytes", func() float64 {
		if limit := debug.SetMemoryLimit(-1); limit != math.MaxInt64 {
			return float64(limit)
		}
		return total()
	})
	r.SetGauge("jvm.memory.total.used.gauge.bytes", total)

	r.SetGauge("jvm.threads.active.gauge", read("/sched/goroutines:goroutines"))
	r.SetGauge("jvm.gc.go.collections.count.gauge", read("/gc/cycles/total:gc-cycles"))
	r.SetGauge("stadion.gc.longest-pause.gauge.seconds", func() float64 {
		var s debug.GCStats
		debug.ReadGCStats(&s)
		return longestPauseSince(s, time.Now().Add(-pauseWindow)).Seconds()
	})
}

// pauseWindow is the period over which the metric stadion.gc.longest-pause reports the longest pause.
const pauseWindow = 20 * time.Second

// longestPauseSince returns the longest garbage collection pause that ended after the given time. The runtime keeps
// only the last 256 pauses.
func longestPauseSince(s debug.GCStats, cutoff time.Time) (longest time.Duration) {
	for i, end := range s.PauseEnd {
		if end.After(cutoff) {
			longest = max(longest, s.Pause[i])
		}
	}
	return longest
}

// reportMetrics starts the goroutines that update rates and send metrics to their targets. They run until ctx is
// canceled.
func reportMetrics(ctx context.Context, o Metrics, r *metrics.Registry, log *zap.Logger) {
	go r.Run(ctx, o.ResetInterval)
	for name, target := range o.Targets {
		go r.Report(ctx, target, func(err error) {
			log.Warn("cannot report metrics", zap.String("target", name), zap.Error(err))
		})
	}
}
