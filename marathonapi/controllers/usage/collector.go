package usage

import (
	"cmp"
	"context"
	"maps"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/marathonapi/status/charts"
	"stadion/marathonapi/types"
	"stadion/offers/inspect"
)

const (
	maxSampleAge = 2 * time.Minute // an older sample counts as missing, unless its agent is queried rarely
	// maxRoundDuration limits one round of queries. In a cluster with more agents than a round can cover, the next round
	// continues with the agents that have waited longest.
	maxRoundDuration   = time.Minute
	failureLogInterval = time.Hour // minimum time between two log messages about failed queries
	maxReasonLength    = 300       // limits the reason, because an error may quote an agent's response
	sampleDecimals     = 3         // precision of samples in cores and MiB, which equals that of Mesos resources
)

// The reasons for missing usage, apart from failed queries.
const (
	reasonNotMeasured = "No measurement has been reported yet."
	reasonExpired     = "The last measurement is more than 2 minutes old."
)

// Engine is the part of inspect.Engine that measures instances.
type Engine interface {
	Usage(ctx context.Context, instances []*core.Instance, report func(inspect.UsageReport))
}

// Config holds the settings and dependencies of a Collector. All fields are required.
type Config struct {
	Interval  time.Duration // time between the starts of two rounds
	Engines   map[core.Engine]Engine
	View      func() *state.View // returns the scheduler's latest snapshot
	Now       func() core.Timestamp
	Figures   *charts.Store // receives the samples for the charts
	OnFailure func()        // called for each failed query
	Log       *zap.Logger
}

// Collector measures the running instances of apps and pods. It is safe for concurrent use.
type Collector struct {
	cfg Config

	mu        sync.RWMutex
	instances map[core.InstanceID]*record
	running   []*record                           // the records of the measurable instances at the last refresh, in the order of the view
	totals    map[core.PathID]types.MeasuredTotal // replaced, never modified
	periods   map[core.Engine]time.Duration       // the latest result of queryPeriod
	loggedAt  core.Timestamp                      // when a failed query was last logged
}

// record holds the samples of one instance.
type record struct {
	// refresh sets these fields. They spare each round the lookups and cache misses for the instances that have not changed.
	instance  *core.Instance
	position  int // index in Collector.running
	requested types.Amount

	queriedAt core.Timestamp // time of the last query, or of the record's creation
	failure   string         // reason why the last query failed; empty if it succeeded
	misses    int            // number of consecutive queries of the current launch that have returned no sample
	// latest is the most recent sample, and is valid only for the recorded incarnation. The incarnation is needed
	// because an instance with persistent volumes keeps its ID when it is relaunched.
	latest       types.Amount
	measuredAt   core.Timestamp
	windowStart  core.Timestamp // time at which the sampling window of latest began
	incarnation  int
	start        launchStart
	isAutoscaled bool
}

// New returns a Collector without samples. Call Run to start collecting.
func New(cfg Config) *Collector {
	return &Collector{cfg: cfg, instances: map[core.InstanceID]*record{}, periods: map[core.Engine]time.Duration{}}
}

// Run collects usage until ctx is done. Each engine has its own goroutine, so a slow engine does not delay the others.
func (c *Collector) Run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	for name := range c.cfg.Engines {
		wg.Go(func() { c.repeat(ctx, func() { c.collect(ctx, name) }) })
	}
	c.repeat(ctx, c.updateTotals)
}

// repeat calls step once per interval until ctx is done.
func (c *Collector) repeat(ctx context.Context, step func()) {
	ticker := time.NewTicker(c.cfg.Interval)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			step()
		case <-ctx.Done():
			return
		}
	}
}

// collect runs one round of queries on an engine.
func (c *Collector) collect(ctx context.Context, engine core.Engine) {
	ctx, cancel := context.WithTimeout(ctx, maxRoundDuration)
	defer cancel()
	if instances := c.dueInstances(engine); len(instances) > 0 {
		c.cfg.Engines[engine].Usage(ctx, instances, c.storeReport)
	}
}

// isMeasurable reports whether an instance belongs to an app or pod and is running.
func isMeasurable(i *core.Instance) bool {
	isRunning := i.Condition == core.Running && i.Agent != nil && len(i.Tasks) > 0
	return isRunning && !i.Spec.IsRun()
}

// recordOf returns the record of an instance, and creates it if necessary. The caller must hold the write lock.
func (c *Collector) recordOf(id core.InstanceID, now core.Timestamp) *record {
	r := c.instances[id]
	if r == nil {
		r = &record{queriedAt: now}
		c.instances[id] = r
	}
	return r
}

// refresh updates the list of running instances, and deletes the records of the instances that no longer exist. The caller must hold
// the write lock.
func (c *Collector) refresh(view *state.View, now core.Timestamp) {
	previous, next := c.running, 0
	c.running = make([]*record, 0, len(previous))
	for i := range view.Instances() {
		// Instances are immutable and keep their order, so an unchanged one is usually next in the previous list.
		var r *record
		switch {
		case next < len(previous) && previous[next].instance == i:
			r = previous[next]
		case isMeasurable(i):
			r = c.recordOf(i.ID, now)
			r.instance, r.requested = i, requestOf(view, i)
		default:
			continue
		}

		if r.position < len(previous) && previous[r.position] == r {
			next = r.position + 1
		}
		r.position = len(c.running)
		c.running = append(c.running, r)
	}

	if len(c.running) < len(c.instances) {
		maps.DeleteFunc(c.instances, func(id core.InstanceID, r *record) bool {
			if r.position < len(c.running) && c.running[r.position] == r {
				return false
			}
			_, exists := view.Instance(id)
			return !exists
		})
	}
}

// requestOf returns the resources that an instance requests, or zero if its definition no longer exists.
func requestOf(view *state.View, i *core.Instance) types.Amount {
	spec, exists := view.SpecOf(i)
	if !exists {
		return types.Amount{}
	}

	resources := core.RequestedResources(spec)
	return types.Amount{CPUs: resources.CPUs, Mem: resources.Mem}
}

// storeReport records the result of one query. After a failure, the previous samples remain valid until they expire.
func (c *Collector) storeReport(report inspect.UsageReport) {
	c.mu.Lock()
	defer c.mu.Unlock()

	now := c.cfg.Now()
	failure := ""
	if report.Err != nil {
		failure = "Cannot measure usage: " + strings.TrimSuffix(format.Truncate(report.Err.Error(), maxReasonLength), ".") + "."
		c.cfg.OnFailure()
		// Failures are logged at info level, because many clusters have no metrics-server or block the agents' port.
		if now.Sub(c.loggedAt) >= failureLogInterval {
			c.loggedAt = now
			c.cfg.Log.Info("cannot measure resource usage; further failures are not logged for an hour", zap.Error(report.Err))
		}
	}

	for _, i := range report.Instances {
		r := c.recordOf(i.ID, now)
		r.queriedAt = now
		r.failure = failure

		u, ok := report.Usage[i.ID]
		if !ok {
			r.misses++
			continue
		}

		r.misses = 0
		r.latest = types.Amount{CPUs: u.CPUs, Mem: u.MemoryBytes / (1 << 20)}.Round(sampleDecimals)
		r.measuredAt = core.NewTimestamp(u.At)
		r.incarnation = i.Incarnation
		r.windowStart = r.measuredAt.Add(-u.Window)
	}
}

// hasSample reports whether the record has a sample of the instance's current launch, regardless of its age.
func (r *record) hasSample(i *core.Instance) bool {
	return r.measuredAt != 0 && r.incarnation == i.Incarnation
}

// isCurrent reports whether a record has a sample of the instance's current launch that has not expired. The caller must hold the lock.
func (c *Collector) isCurrent(r *record, i *core.Instance, now core.Timestamp) bool {
	if !r.hasSample(i) {
		return false
	}

	age := now.Sub(r.measuredAt)
	if age <= maxSampleAge {
		return true
	}

	// The samples of an autoscaled app expire early in a cluster of any size, from the first round after its label was added.
	return !r.isAutoscaled && i.Agent != nil && age <= c.periods[i.Agent.Engine]+retryTime
}

// updateTotals computes the total usage of each app and pod, and adds the totals and the current samples to the charts.
func (c *Collector) updateTotals() {
	c.mu.Lock()
	defer c.mu.Unlock()

	now := c.cfg.Now()
	c.refresh(c.cfg.View(), now)
	c.totals = make(map[core.PathID]types.MeasuredTotal, len(c.totals))

	for _, r := range c.running {
		i := r.instance
		if !c.isCurrent(r, i, now) {
			continue
		}

		total := c.totals[i.Spec]
		total.Used = total.Used.Plus(r.latest)
		total.Requested = total.Requested.Plus(r.requested)
		total.Measured++
		total.At = min(cmp.Or(total.At, r.measuredAt), r.measuredAt)
		c.totals[i.Spec] = total
		c.cfg.Figures.AddInstanceUsage(i.ID, r.latest, now)
	}

	for id, total := range c.totals {
		c.cfg.Figures.AddUsage(id, total, now)
	}
}

// Totals returns the totals of the apps and pods that have measured instances. They are computed once per interval, so they can
// be one interval behind Latest. The caller must not modify the map.
func (c *Collector) Totals() map[core.PathID]types.MeasuredTotal {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.totals
}

// Latest returns the latest sample of a running instance and the time of that sample. If there is no current sample, it
// returns zero values and the reason why the sample is missing.
func (c *Collector) Latest(i *core.Instance) (used types.Amount, at core.Timestamp, reason string) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	switch r := c.instances[i.ID]; {
	case r == nil:
		return used, 0, reasonNotMeasured
	case c.isCurrent(r, i, c.cfg.Now()):
		return r.latest, r.measuredAt, ""
	case r.failure != "":
		return used, 0, r.failure
	case r.hasSample(i):
		return used, 0, reasonExpired
	}
	return used, 0, reasonNotMeasured
}
