package alerts

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/marathonapi/types"
)

const (
	evaluationInterval = 15 * time.Second
	// quietPeriod is the time that the state needs to settle after a failover or an outage.
	quietPeriod  = 2 * time.Minute
	storeTimeout = 10 * time.Second
	rowsPerWrite = 50 // keeps each write within one etcd transaction
)

// The names of the counters that the controller increments.
const (
	metricSent     = "stadion.alerts.sent.counter"
	metricFailures = "stadion.alerts.failures.counter"
	metricDropped  = "stadion.alerts.dropped.counter"
)

// API is the part of the API client that the controller uses.
type API interface {
	AlertConditions(context.Context) (types.AlertConditions, error)
	Autoscalers(ctx context.Context) ([]types.Autoscaler, error)
	App(ctx context.Context, id core.PathID, embed ...string) (types.App, error)
}

// Store persists the alerts and their delivery state. The scheduler loop implements it.
type Store interface {
	Snapshot() *state.Snapshot
	Submit(context.Context, machine.Command) (any, error)
}

// Options holds the settings and the dependencies of a Controller. The functions are called concurrently.
type Options struct {
	API      API
	Store    Store
	Config   func() *Config // returns the current configuration
	Cluster  string         // name of the cluster; may be empty
	LinkURL  string         // base URL for links to the web UI, without a trailing slash
	SendMail func(ctx context.Context, to, subject, text string) error
	Count    func(metric string, n int)
	Log      *zap.Logger
	Speedup  int // divides the controller's delays, for tests; 0 has no effect
}

// Controller evaluates and delivers alerts during one term of leadership.
type Controller struct {
	Options
	startedAt core.Timestamp

	firing      map[string]*core.Alert    // by alert key
	pending     map[string]core.Timestamp // when each current condition was first seen, by alert key
	updatedAt   map[string]core.Timestamp // when each firing alert last changed in this term, by alert key
	resolutions map[string]resolution     // of the alerts that have recently resolved in this term, by alert key
	overflow    int                       // alerts that exceeded maxAlerts in the last round

	deliveries map[core.Receiver]*core.AlertDelivery
	failures   map[core.Receiver]failure
	lastConfig *Config // the configuration with which the failures have occurred
	teams      teamLimiter
	outageAt   core.Timestamp      // time of the last round in which the conditions were stale
	replicas   map[string]*replica // by the URL of the Alertmanager

	problems atomic.Pointer[[]string] // see Problems
}

// New returns a Controller that continues from the stored alerts and delivery state.
func New(o Options, now core.Timestamp) *Controller {
	c := &Controller{
		Options:     o,
		startedAt:   now,
		firing:      map[string]*core.Alert{},
		updatedAt:   map[string]core.Timestamp{},
		resolutions: map[string]resolution{},
		deliveries:  map[core.Receiver]*core.AlertDelivery{},
		failures:    map[core.Receiver]failure{},
		lastConfig:  o.Config(),
		replicas:    map[string]*replica{},
	}

	snap := o.Store.Snapshot()
	for a := range snap.Alerts() {
		c.firing[a.Key()] = a
	}

	cfg := c.lastConfig
	for _, url := range cfg.flags.AlertmanagerURLs {
		c.replicas[url] = &replica{known: c.postableAlerts()}
	}
	if cfg.isDirect() {
		for d := range snap.AlertDeliveries() {
			c.deliveries[d.Receiver] = d
			c.failures[d.Receiver] = inheritedFailure(d, now)
		}
	}
	c.publishProblems()
	return c
}

// Run evaluates and delivers alerts until ctx is canceled.
func (c *Controller) Run(ctx context.Context) {
	tick := time.NewTicker(c.scale(evaluationInterval))
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			c.runRound(ctx, core.NewTimestamp(time.Now()))
		case <-ctx.Done():
			return
		}
	}
}

func (c *Controller) scale(d time.Duration) time.Duration {
	return d / time.Duration(max(1, c.Speedup))
}

// hasElapsed reports whether a delay has passed between two times. It tolerates the jitter of the ticker, which would
// otherwise extend a delay by a whole round.
func (c *Controller) hasElapsed(since, now core.Timestamp, d time.Duration) bool {
	return now.Sub(since) >= c.scale(d-time.Second)
}

func (c *Controller) runRound(ctx context.Context, now core.Timestamp) {
	current, err := c.API.AlertConditions(ctx)
	if err != nil {
		c.warn(ctx, "cannot read the alert conditions; retrying", zap.Error(err))
		return
	}

	defer c.publishProblems()

	cfg := c.Config()
	c.evaluate(cfg, append(current.Conditions, c.autoscalerConditions(ctx)...), current.Stale, now)
	c.keepResolutions(current.Resolutions, now)

	store := func() {
		if current.Stale {
			return
		}
		if err := save(ctx, c.Store, c.firing, c.deliveries); err != nil {
			c.warn(ctx, "cannot store the alerts; retrying", zap.Error(err))
		}
	}

	// Store the alerts before delivering them, so that the API already lists the alerts that a message links to.
	store()
	if !cfg.isDirect() {
		c.postToAlertmanagers(ctx, cfg, now)
		return
	}

	// Stale conditions suppress all alerts except ClusterOutage. Other outages do not, because one lost agent is an outage in a small
	// cluster, and it does not explain the problems of apps on other agents.
	if current.Stale {
		c.outageAt = now
	}
	if c.hasElapsed(c.startedAt, now, quietPeriod) {
		c.deliver(ctx, cfg, now)
		store()
	}
}

// warn logs a warning, unless ctx is canceled because the term of leadership is over.
func (c *Controller) warn(ctx context.Context, message string, fields ...zap.Field) {
	if ctx.Err() == nil {
		c.Log.Warn(message, fields...)
	}
}

// Clear deletes the stored alerts and delivery state. A leader calls it when alerts are off.
func Clear(ctx context.Context, store Store) error { return save(ctx, store, nil, nil) }

// save updates the stored alerts and delivery states so that they match firing and deliveries. Rows are immutable, so
// save detects a change by comparing pointers.
func save(ctx context.Context, store Store, firing map[string]*core.Alert,
	deliveries map[core.Receiver]*core.AlertDelivery) error {
	snap := store.Snapshot()
	alerts, endedAlerts := diffRows(slices.Collect(snap.Alerts()), firing, (*core.Alert).Key)
	changed, finished := diffRows(slices.Collect(snap.AlertDeliveries()), deliveries,
		func(d *core.AlertDelivery) core.Receiver { return d.Receiver })

	var updates []machine.UpdateAlerts
	for rows := range slices.Chunk(changed, rowsPerWrite) {
		updates = append(updates, machine.UpdateAlerts{PutDeliveries: rows})
	}
	for keys := range slices.Chunk(finished, rowsPerWrite) {
		updates = append(updates, machine.UpdateAlerts{RemoveDeliveries: keys})
	}
	for keys := range slices.Chunk(endedAlerts, rowsPerWrite) {
		updates = append(updates, machine.UpdateAlerts{Remove: keys})
	}
	for rows := range slices.Chunk(alerts, rowsPerWrite) {
		updates = append(updates, machine.UpdateAlerts{Put: rows})
	}

	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	for _, update := range updates {
		if _, err := store.Submit(ctx, update); err != nil {
			return err
		}
	}
	return nil
}

// diffRows returns the desired rows that are not stored, and the keys of the stored rows that are not desired.
func diffRows[K ~string, V any](stored []*V, desired map[K]*V, keyOf func(*V) K) (put []*V, remove []K) {
	missing := maps.Clone(desired)
	for _, row := range stored {
		switch key := keyOf(row); desired[key] {
		case nil:
			remove = append(remove, key)
		case row:
			delete(missing, key)
		}
	}

	for _, key := range slices.Sorted(maps.Keys(missing)) {
		put = append(put, missing[key])
	}
	return put, remove
}
