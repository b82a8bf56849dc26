package autoscale

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

const (
	maxConcurrentApps = 16               // number of apps that are evaluated at the same time
	queryTimeout      = 10 * time.Second // total time for all Prometheus queries of one round
)

// Config holds the dependencies of a Controller. All fields are required.
type Config struct {
	API     *client.Client
	Queries func() *Queries // returns the current contents of the queries file
	// IsInUse reports whether any app may be autoscaled. While it returns false, the controller sends no requests.
	IsInUse func() bool
	// OnDecision is called after an instance count has changed, or would have changed in a dry run. Calls may be concurrent.
	OnDecision func(context.Context, types.AutoscaleDecided)
	Now        func() time.Time
	Log        *zap.Logger
}

// Controller is the autoscaler of one term of leadership.
type Controller struct {
	cfg       Config
	histories map[core.PathID]*history // used only by evaluateAll

	mu       sync.Mutex
	statuses map[core.PathID]types.AutoscalerStatus
}

// New returns a Controller. Call Run to start it.
func New(cfg Config) *Controller {
	return &Controller{cfg: cfg, statuses: make(map[core.PathID]types.AutoscalerStatus)}
}

// Run evaluates all autoscaled apps once per interval, until ctx is canceled.
func (c *Controller) Run(ctx context.Context, interval time.Duration) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		if err := c.evaluateAll(ctx); err != nil && ctx.Err() == nil {
			c.cfg.Log.Warn("cannot list the autoscaled apps; retrying", zap.Error(err))
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// Status returns the result of the latest evaluation of an app, or the zero value if there is none.
func (c *Controller) Status(id core.PathID) types.AutoscalerStatus {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.statuses[id]
}

// BlockedCount returns the number of apps whose autoscaling is restricted by a safeguard.
func (c *Controller) BlockedCount() (n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, status := range c.statuses {
		if status.Blocked != nil {
			n++
		}
	}
	return n
}

// evaluateAll evaluates every autoscaled app once. Apps without queries come first, so that an unresponsive Prometheus
// does not delay them.
func (c *Controller) evaluateAll(ctx context.Context) (err error) {
	var apps []types.Autoscaler
	if c.cfg.IsInUse() {
		if apps, err = c.cfg.API.Autoscalers(ctx); err != nil {
			return err
		}
	}
	c.updateHistories(apps)

	for _, withQueries := range []bool{false, true} {
		queryDeadline := time.Now().Add(queryTimeout)
		var workers sync.WaitGroup
		slots := make(chan struct{}, maxConcurrentApps)
		for _, app := range apps {
			if slices.ContainsFunc(app.Targets, isQuery) != withQueries {
				continue
			}
			slots <- struct{}{}
			workers.Go(func() {
				defer func() { <-slots }()
				c.evaluate(ctx, app, queryDeadline)
			})
		}
		workers.Wait()
	}
	return nil
}

// updateHistories deletes the histories of the apps that are no longer autoscaled. It starts a new history for each app
// that is new, has been suspended or resumed, or has a different policy.
func (c *Controller) updateHistories(apps []types.Autoscaler) {
	now := core.NewTimestamp(c.cfg.Now())
	histories := make(map[core.PathID]*history, len(apps))
	for _, app := range apps {
		h := c.histories[app.ID]
		if h == nil || !h.appliesTo(app) {
			h = newHistory(app, now)
		}
		histories[app.ID] = h
	}
	c.histories = histories

	c.mu.Lock()
	defer c.mu.Unlock()
	for id := range c.statuses {
		if histories[id] == nil {
			delete(c.statuses, id)
		}
	}
}

// evaluate measures one app, changes its instance count if necessary, and publishes its status.
func (c *Controller) evaluate(ctx context.Context, app types.Autoscaler, queryDeadline time.Time) {
	h := c.histories[app.ID]
	now := core.NewTimestamp(c.cfg.Now())
	status := types.AutoscalerStatus{EvaluatedAt: now, LastDecision: c.Status(app.ID).LastDecision}

	var decision *types.AutoscaleDecision
	if app.Instances > 0 {
		measurements := c.measure(ctx, app, h.isWarmingUp(app, now), queryDeadline)
		result := h.evaluate(app, measurements, now)
		decision = c.apply(ctx, app, h, types.AutoscaleDecision{
			At:     now,
			From:   app.Instances,
			To:     result.count,
			Reason: result.cause,
			DryRun: app.DryRun,
		})

		status.Recommended = result.recommended
		status.Blocked = h.activeBlock(now)
		status.Reason = describeStatus(app, result, status.Blocked)
		for _, m := range measurements {
			status.Measurements = append(status.Measurements, m.AutoscaleMeasurement)
		}
	}
	if decision != nil {
		status.LastDecision = decision
	}

	c.mu.Lock()
	c.statuses[app.ID] = status
	c.mu.Unlock()

	if decision != nil {
		c.cfg.Log.Info("the autoscaler chose a new instance count", zap.String("spec", string(app.ID)),
			zap.Int("from", decision.From), zap.Int("to", decision.To), zap.String("reason", decision.Reason),
			zap.Bool("dryRun", decision.DryRun))
		c.cfg.OnDecision(ctx, types.AutoscaleDecided{AppID: app.ID, AutoscaleDecision: *decision})
	}
}

// apply scales the app as the decision specifies, unless this is a dry run, and returns the decision. It returns nil if
// the count stays the same or the request fails. In a dry run, it also returns nil if the previous round made the same
// decision.
func (c *Controller) apply(ctx context.Context, app types.Autoscaler, h *history,
	d types.AutoscaleDecision) *types.AutoscaleDecision {
	isRepeatedDryRun := d.DryRun && h.lastChosenCount == d.To
	h.lastChosenCount = d.To
	if d.To == d.From || isRepeatedDryRun {
		h.rejection.update("", d.At)
		return nil
	}
	if d.DryRun {
		return &d
	}

	// The request fails if the app's version has changed. A change that a user has made since the app was listed
	// therefore always takes precedence.
	err := c.cfg.API.Do(client.WithReason(ctx, d.Reason), http.MethodPost, "/v2/changes",
		types.Change{Verb: "scale", IDs: []string{string(app.ID)}, Value: strconv.Itoa(d.To), IfVersion: app.Version}, nil)
	h.rejection.update(describeRejection(err, d.To), d.At)
	if err != nil {
		return nil
	}
	h.recordChange(d)
	return &d
}

// describeRejection returns the message for a failed request to scale. It returns "" if the request succeeded. It also
// returns "" if the request conflicted with another change, because the next round then decides again.
func describeRejection(err error, count int) string {
	if err == nil {
		return ""
	}

	reasons := []string{err.Error()}
	if e, ok := errors.AsType[*core.Error](err); ok {
		if e.Kind == core.Conflict || e.Kind == core.Locked || e.Kind == core.NotFound {
			return ""
		}
		reasons = []string{e.Message}
		for _, detail := range e.Details {
			reasons = append(reasons, detail.Errors...)
		}
	}

	return fmt.Sprintf("The request to scale to %s failed. %s", format.Count(count, "instance"),
		format.Sentence(strings.TrimSuffix(strings.Join(reasons, ": "), "!")))
}

// describeStatus returns the sentences that explain the instance count of an app.
func describeStatus(app types.Autoscaler, r result, block *types.AutoscalerBlock) string {
	sentences := []string{r.cause, r.note}
	if block != nil {
		sentences[1] = block.Message
	} else if app.DryRun && r.count != app.Instances {
		sentences[1] = fmt.Sprintf("Without the dry run, the app would be scaled to %d.", r.count)
	}
	return strings.TrimSpace(strings.Join(sentences, " "))
}
