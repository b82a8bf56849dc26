package capacity

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/marathonapi/types"
	"stadion/offers"
	"stadion/offers/inspect"
)

const (
	// A round normally starts minInterval after the previous round. A Mesos master does no other work while it lists
	// its agents, so the controller waits longer after a slow round. The interval is then intervalFactor times the
	// round's duration, up to maxInterval.
	minInterval    = 5 * time.Second
	maxInterval    = time.Minute
	intervalFactor = 20
	connectPoll    = 250 * time.Millisecond // interval while there is no connection to the master
	agentsTimeout  = 30 * time.Second
	// maxRecordedLaunches limits the size of Controller.launchedOn.
	maxRecordedLaunches = 100_000
)

var errDisconnected = errors.New("there is no connection to the Mesos master")

// API is the part of the API client that the controller uses. Its requests must be sent as the user core.CapacityUser.
type API interface {
	Drain(ctx context.Context, agent string, dryRun bool) (types.DrainResult, error)
	EndDrain(ctx context.Context, agent string, dryRun bool) (types.DrainResult, error)
}

// Config holds the settings and dependencies of a Controller. All fields are required.
type Config struct {
	Rules      func() *Rules // returns the current rules, or nil if the server has no capacity file
	WebhookURL func() string // returns the current URL, or "" if there is no webhook
	Offers     offers.Config // the scheduler's settings for matching
	Snapshot   func() *state.Snapshot
	Agents     func(context.Context) ([]inspect.Agent, error) // lists the agents of the Mesos master
	API        API
	Publish    func(core.Event)
	Now        func() time.Time
	Log        *zap.Logger
}

// Controller computes the capacity signals during one term of leadership. Its methods are safe for concurrent use.
type Controller struct {
	cfg    Config
	latest atomic.Pointer[result]

	mu         sync.Mutex
	launchedOn map[string]bool // IDs of the agents that have received work since the last round

	// Only the goroutine that calls Run uses the following fields.
	// start of the period in which listing the agents has succeeded; zero during an outage
	connectedAt time.Time
	unusedSince map[string]time.Time // by agent ID
	blockedAt   map[demandKey]time.Time
	lastShapes  map[core.Attribute][]*shape
	pools       map[core.Attribute]*poolState
	webhookErr  error    // nil if all deliveries of the previous round succeeded
	logged      []string // the problems of the previous round
}

// result is the outcome of one round. It is immutable.
type result struct {
	report       types.CapacityReport
	agentsNeeded map[core.PathID]map[string]int
}

// poolState holds the history of one pool's signals.
type poolState struct {
	published   types.CapacitySignal  // the signal in the last published event
	delivered   *types.CapacitySignal // the last signal that the webhook accepted; nil if it is unknown
	deliveredAt time.Time
	lastUpAt    time.Time // when adding agents was last recommended
}

// New returns a Controller. It reports no signals until Run has completed a round.
func New(cfg Config) *Controller {
	c := &Controller{cfg: cfg, pools: make(map[core.Attribute]*poolState)}
	report := types.CapacityReport{Enabled: cfg.Rules() != nil, Signals: []types.CapacitySignal{}}
	if report.Enabled {
		report.Problems = []string{"The agents have not been listed yet."}
	}
	c.latest.Store(&result{report: report})
	return c
}

// Report returns the latest recommendations. The caller must not modify them.
func (c *Controller) Report() types.CapacityReport { return c.latest.Load().report }

// AgentsNeeded implements explain.AgentsNeeded.
func (c *Controller) AgentsNeeded(id core.PathID) map[string]int {
	return c.latest.Load().agentsNeeded[id]
}

// RecordCalls records the agents on which the scheduler launches tasks. Without this record, the
// controller would miss the tasks that start and finish between two rounds.
func (c *Controller) RecordCalls(calls []offers.Call) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, call := range calls {
		accept, isAccept := call.(offers.Accept)
		if !isAccept || len(c.launchedOn) >= maxRecordedLaunches {
			continue
		}
		if c.launchedOn == nil {
			c.launchedOn = make(map[string]bool)
		}
		c.launchedOn[accept.AgentID] = true
	}
}

// takeLaunches returns the IDs of the agents that RecordCalls has recorded, and clears the record.
func (c *Controller) takeLaunches() map[string]bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	agents := c.launchedOn
	c.launchedOn = nil
	return agents
}

// Run computes the signals periodically until ctx is canceled. If the server has no capacity file, Run only ends the
// automatic drains that an earlier leader started. It then returns as soon as no such drain remains.
func (c *Controller) Run(ctx context.Context) {
	for c.cfg.Rules() != nil || hasAutomaticDrains(c.cfg.Snapshot()) {
		if !ctxtime.Sleep(ctx, c.runRound(ctx)) {
			return
		}
	}
}

func hasAutomaticDrains(snap *state.Snapshot) bool {
	for d := range snap.Drains() {
		if d.IsAutomatic() {
			return true
		}
	}
	return false
}

// runRound updates the drains and the signals once. It returns the time until the next round.
func (c *Controller) runRound(ctx context.Context) time.Duration {
	rules, start := c.cfg.Rules(), c.cfg.Now()
	if rules == nil {
		_, err := c.endDrains(ctx, c.observe(&Rules{}, nil))
		c.logProblems(ctx, describeProblems(err))
		return minInterval
	}

	agents, err := c.listAgents(ctx)
	if err != nil {
		// The controller cannot see whether the agents are used during the outage, so it resets their idle times.
		c.connectedAt = time.Time{}
		c.unusedSince = nil

		problems := describeProblems(fmt.Errorf("no recommendations are made, because %w", err))
		c.latest.Store(&result{report: types.CapacityReport{
			Enabled:   true,
			UpdatedAt: core.NewTimestamp(c.cfg.Now()),
			Signals:   []types.CapacitySignal{},
			Problems:  problems,
		}})

		// This is not logged here, because the driver logs it and it is normal at the start of a term.
		if errors.Is(err, errDisconnected) {
			return connectPoll
		}
		c.logProblems(ctx, problems)
		return minInterval
	}

	cluster, r := c.evaluate(ctx, rules, agents)
	duration := c.cfg.Now().Sub(start)

	// Store the result first, because the receivers of the event and the webhook may read the report immediately.
	c.storeResult(r)
	c.publishChanges(cluster, r.report.Signals)
	c.webhookErr = c.callWebhook(ctx, cluster, r.report.Signals)
	c.storeResult(r)

	c.logProblems(ctx, c.Report().Problems)
	return min(max(minInterval, intervalFactor*duration), maxInterval)
}

// storeResult makes a result visible to readers, together with the last failure of the webhook.
func (c *Controller) storeResult(r result) {
	r.report.Problems = slices.Concat(r.report.Problems, describeProblems(c.webhookErr))
	c.latest.Store(&r)
}

// listAgents returns the master's agents. Its error messages are worded so that they can follow "because".
func (c *Controller) listAgents(ctx context.Context) ([]inspect.Agent, error) {
	if !c.cfg.Snapshot().Connection(core.Mesos).Connected {
		return nil, errDisconnected
	}

	ctx, cancel := context.WithTimeout(ctx, agentsTimeout)
	defer cancel()
	agents, err := c.cfg.Agents(ctx)
	if err != nil {
		return nil, fmt.Errorf("the agents cannot be listed: %w", err)
	}

	if c.connectedAt.IsZero() {
		c.connectedAt = c.cfg.Now()
	}
	return agents, nil
}

// evaluate estimates the missing agents, updates the drains, and returns the resulting view and signals.
func (c *Controller) evaluate(ctx context.Context, rules *Rules, agents []inspect.Agent) (*cluster, result) {
	cluster := c.observe(rules, agents)
	hasEnded, endErr := c.endDrains(ctx, cluster)
	if hasEnded {
		cluster = c.observe(rules, agents)
	}

	connection := cluster.view.Connection(core.Mesos)
	cfg := c.cfg.Offers
	cfg.FrameworkID = connection.FrameworkID
	cfg.HomeRegion = connection.HomeRegion
	cfg.Compat = cluster.view.CompatVersion()
	estimate := estimateAgents(cluster, &cfg, c.shapesOfPools(cluster), c.findBacklog(cluster, &cfg), maxEffort)

	hasStarted, startErr := c.startDrains(ctx, cluster, &estimate)
	if hasStarted { // Observe the agents again, because an agent may have received an instance before its drain began.
		for n, p := range c.observe(rules, agents).pools {
			cluster.pools[n].agents = p.agents
		}
	}

	report := types.CapacityReport{
		Enabled:     true,
		UpdatedAt:   core.NewTimestamp(cluster.now),
		Unplaceable: estimate.unplaceable,
		Problems:    describeProblems(endErr, startErr),
	}
	for _, p := range cluster.pools {
		report.Signals = append(report.Signals, signalFor(cluster, p, &estimate))
	}
	if estimate.isPartial {
		report.Problems = append(report.Problems, "The backlog is too large to estimate at once, so more agents may be missing.")
	}
	return cluster, result{report: report, agentsNeeded: estimate.agentsNeeded}
}

// poolState returns the signal history of a pool, and creates it if necessary. A new history starts with the action
// "none".
func (c *Controller) poolState(cluster *cluster, p *pool) *poolState {
	key := core.Attribute{Name: cluster.attribute, Value: p.Value}
	if c.pools[key] == nil {
		c.pools[key] = &poolState{published: types.CapacitySignal{Action: types.CapacityNone}}
	}
	return c.pools[key]
}

// publishChanges logs and publishes the signals whose recommendation has changed. It also deletes the history of the
// pools that no longer have a rule.
func (c *Controller) publishChanges(cluster *cluster, signals []types.CapacitySignal) {
	current := make(map[core.Attribute]*poolState)
	for n, p := range cluster.pools {
		state, s := c.poolState(cluster, p), signals[n]
		current[core.Attribute{Name: cluster.attribute, Value: p.Value}] = state
		if s.Action == types.CapacityUp {
			state.lastUpAt = cluster.now
		}
		if isSameRecommendation(&state.published, &s) {
			continue
		}

		state.published = s
		c.cfg.Log.Info("capacity recommendation changed", zap.String("value", s.Value), zap.String("action", s.Action),
			zap.Int("count", s.Count), zap.Strings("agents", s.Agents), zap.String("reason", s.Reason))
		c.cfg.Publish(core.Event{Type: types.EventCapacityChanged, At: core.NewTimestamp(cluster.now), Body: s})
	}
	c.pools = current
}

// describeProblems returns one sentence for each error that is not nil.
func describeProblems(errs ...error) (sentences []string) {
	for _, err := range errs {
		if err != nil {
			sentences = append(sentences, format.Sentence(err.Error()))
		}
	}
	return sentences
}

// logProblems logs the problems that the previous round did not have.
func (c *Controller) logProblems(ctx context.Context, problems []string) {
	for _, problem := range problems {
		if ctx.Err() == nil && !slices.Contains(c.logged, problem) {
			c.cfg.Log.Warn("capacity signals are impaired", zap.String("problem", problem))
		}
	}
	c.logged = problems
}
