package usage

import (
	"cmp"
	"slices"
	"time"

	"stadion/core"
	"stadion/core/state"
)

const (
	// agentsPerRound is the average number of Mesos agents that a round queries for instances that are not urgent. Each query
	// needs a connection, so a larger cluster spreads its agents over several rounds.
	agentsPerRound = 125
	// instancesPerRound is the same limit for instances, because the response of a crowded agent costs more than its connection.
	instancesPerRound = 30 * agentsPerRound
	// maxQueryPeriod limits that spreading.
	maxQueryPeriod = 2 * time.Minute
	// retryTime is the time for which a sample outlasts its query period, so that a failed query can be repeated.
	retryTime = time.Minute
	// maxMisses is the number of queries without a sample after which an instance is no longer urgent. Its agent may be blocked
	// by a firewall or lack the isolators.
	maxMisses = 3

	// autoscaleHeadStart is added to the waiting time of autoscaled instances. It puts them first in every round, unless
	// other instances have already waited that much longer.
	autoscaleHeadStart = 2 * time.Minute
	labelAutoscale     = "STADION_AUTOSCALE"
)

// agentQuery holds the instances that one query of an agent measures.
type agentQuery struct {
	instances []*core.Instance
	waited    time.Duration // the longest time for which one of the instances has not been queried, including its head start
	isUrgent  bool          // an instance is autoscaled or awaits a sample, so the agent is queried in every round
}

// dueInstances returns the running instances on an engine that this round must measure, starting with the agents that have
// waited longest. It returns either all or none of an agent's instances.
func (c *Collector) dueInstances(engine core.Engine) []*core.Instance {
	c.mu.Lock()
	defer c.mu.Unlock()

	queries := c.listQueries(engine)
	period := c.queryPeriod(engine, queries)
	c.periods[engine] = period

	// An agent is due if the next round would be too late for it.
	minWait := period - c.cfg.Interval
	if minWait > 0 {
		queries = slices.DeleteFunc(queries, func(q *agentQuery) bool { return !q.isUrgent && q.waited <= minWait })
	}
	slices.SortStableFunc(queries, func(a, b *agentQuery) int { return cmp.Compare(b.waited, a.waited) })

	var instances []*core.Instance
	for _, q := range queries {
		instances = append(instances, q.instances...)
	}
	return instances
}

// queryPeriod returns the time between two queries of an agent without urgent instances.
func (c *Collector) queryPeriod(engine core.Engine, queries []*agentQuery) time.Duration {
	// One request measures all pods of a Kubernetes cluster, and its samples are already old when they arrive.
	if engine != core.Mesos {
		return c.cfg.Interval
	}

	instances := 0
	for _, q := range queries {
		instances += len(q.instances)
	}

	rounds := max((len(queries)+agentsPerRound-1)/agentsPerRound, (instances+instancesPerRound-1)/instancesPerRound)
	return min(time.Duration(rounds)*c.cfg.Interval, maxQueryPeriod)
}

// listQueries groups the running instances on an engine by agent, and notes which instances have become ready. The caller must
// hold the write lock.
func (c *Collector) listQueries(engine core.Engine) (queries []*agentQuery) {
	view, now := c.cfg.View(), c.cfg.Now()
	c.refresh(view, now)

	byAgent := map[string]*agentQuery{}
	var specID core.PathID
	var headStart time.Duration

	for _, r := range c.running {
		i := r.instance
		if i.Agent.Engine != engine {
			continue
		}
		if i.Spec != specID {
			specID, headStart = i.Spec, headStartOf(view, i.Spec)
		}

		q := byAgent[i.Agent.ID]
		if q == nil {
			q = &agentQuery{}
			byAgent[i.Agent.ID] = q
			queries = append(queries, q)
		}

		awaitsSample := r.observe(view, headStart > 0, now)
		q.instances = append(q.instances, i)
		q.waited = max(q.waited, now.Sub(r.queriedAt)+headStart)
		q.isUrgent = q.isUrgent || awaitsSample || headStart > 0
	}
	return queries
}

// headStartOf returns autoscaleHeadStart for an autoscaled app or pod, and 0 for all others.
func headStartOf(view *state.View, id core.PathID) time.Duration {
	if spec, ok := view.Spec(id); ok && core.PromotedVersion(view, spec).SpecLabels()[labelAutoscale] != "" {
		return autoscaleHeadStart
	}
	return 0
}

// observe notes whether the record's instance is autoscaled and ready. It reports whether the instance is new or has recently missed
// a sample.
func (r *record) observe(view *state.View, isAutoscaled bool, now core.Timestamp) (awaitsSample bool) {
	i := r.instance
	r.isAutoscaled = isAutoscaled

	isNewLaunch := r.start.incarnation != i.Incarnation
	if isNewLaunch {
		r.misses = 0
	}
	if isNewLaunch || r.start.readyAt == 0 {
		r.start = launchStart{i.Incarnation, firstReadyAt(view, i, now)}
	}

	lacksSample := !r.hasSample(i) || r.misses > 0
	return lacksSample && r.misses < maxMisses
}
