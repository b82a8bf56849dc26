package server

import (
	"context"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/leader/machine"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/controllers/autoscale"
	"stadion/marathonapi/types"
)

// Autoscale holds the settings of the autoscaler.
type Autoscale struct {
	QueriesFile string        // empty if no queries are configured
	Interval    time.Duration // between two evaluations; 0 disables the autoscaler
}

// autoscaling connects the API to the autoscaler of the current term. It implements marathonapi.Autoscaler.
type autoscaling struct {
	queries    *reloadable[*autoscale.Queries]
	controller atomic.Pointer[autoscale.Controller] // nil before the first term
}

// loadAutoscaleQueries reads the file that defines the autoscaling queries. If the file name is empty, there are no
// queries.
func loadAutoscaleQueries(file string) (*reloadable[*autoscale.Queries], error) {
	queries, err := newReloadable("autoscaling queries",
		func() (*autoscale.Queries, error) { return autoscale.ReadQueries(file) }, optionalFile(file)...)
	if err != nil {
		return nil, Errorf(ExitFlag, "--autoscale_queries_file: %w", err)
	}
	return queries, nil
}

// QueryNames returns the sorted names of the configured queries.
func (a *autoscaling) QueryNames() []string { return a.queries.get().Names() }

// Status returns the result of the latest evaluation of an app.
func (a *autoscaling) Status(id core.PathID) types.AutoscalerStatus {
	if c := a.controller.Load(); c != nil {
		return c.Status(id)
	}
	return types.AutoscalerStatus{}
}

// startAutoscaler starts the term's autoscaler.
func (t *term) startAutoscaler() {
	if t.opts.Autoscale.Interval == 0 {
		return
	}

	c := autoscale.New(autoscale.Config{
		API:        t.controllerClient(core.AutoscaleUser, auth.View|auth.Update),
		Queries:    t.front.autoscaling.queries.get,
		IsInUse:    t.hasAutoscaleLabels,
		OnDecision: t.reportAutoscaleDecision,
		Now:        time.Now,
		Log:        t.log,
	})

	t.front.autoscaling.controller.Store(c)
	t.front.metrics.SetGauge("stadion.autoscale.blocked.gauge", func() float64 { return float64(c.BlockedCount()) })
	t.scope.start(func(ctx context.Context) { c.Run(ctx, t.opts.Autoscale.Interval) })
}

// hasAutoscaleLabels reports whether any definition has the label that requests autoscaling.
func (t *term) hasAutoscaleLabels() bool {
	snap := t.loop.Snapshot()
	for spec := range snap.SpecsBelow(core.Root) {
		if _, isSet := core.PromotedVersion(snap, spec).SpecLabels()[core.LabelAutoscale]; isSet {
			return true
		}
	}
	return false
}

// reportAutoscaleDecision publishes the event for a decision of the autoscaler. Unless the decision is a dry run, it
// also increments the metric that counts changes.
func (t *term) reportAutoscaleDecision(ctx context.Context, d types.AutoscaleDecided) {
	if !d.DryRun {
		t.front.metrics.Count("stadion.autoscale.changes.counter", 1)
	}

	_, err := t.front.current.Submit(ctx, machine.PublishEvent{Type: types.AutoscaleEventType, Spec: d.AppID, Body: d})
	if err != nil && ctx.Err() == nil {
		t.log.Warn("cannot publish a decision of the autoscaler", zap.String("spec", string(d.AppID)), zap.Error(err))
	}
}
