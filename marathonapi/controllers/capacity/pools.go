package capacity

import (
	"cmp"
	"slices"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
	"stadion/offers/inspect"
)

const (
	idleAfter = 10 * time.Minute // an agent is idle after it has been unused for this long
	// roundingTolerance is half of the smallest amount of a resource in Mesos.
	roundingTolerance = 0.0005
)

// agent combines the master's description of an agent with the scheduler's record of what runs on it.
type agent struct {
	inspect.Agent
	drain       *core.Drain // nil unless the agent is drained through Stadion
	hasOwnWork  bool        // the agent has a reservation or a launched instance
	unusedSince time.Time   // zero unless the agent is available and unused
}

// isUnused reports whether the agent runs no tasks and has no persistent volumes. If the master has allocated
// resources on an agent without instances, another framework is using it.
func (a *agent) isUnused() bool {
	tolerance := core.Resources{
		CPUs: roundingTolerance,
		Mem:  roundingTolerance,
		Disk: roundingTolerance,
		GPUs: roundingTolerance,
	}
	return !a.hasOwnWork && tolerance.Covers(a.Used) && !slices.ContainsFunc(a.Resources, isPersistentVolume)
}

func isPersistentVolume(r offers.Resource) bool { return r.Disk != nil && r.Disk.PersistenceID != "" }

// isDrained reports whether anyone has drained the agent, through Stadion or through Mesos.
func (a *agent) isDrained() bool { return a.drain != nil || a.Closed }

// isAvailable reports whether instances can be launched on the agent.
func (a *agent) isAvailable() bool { return !a.isDrained() && !a.Unreachable }

// isLeaving reports whether the controller has drained the agent for removal.
func (a *agent) isLeaving() bool { return a.drain != nil && a.drain.IsAutomatic() }

func (a *agent) isIdle(now time.Time) bool {
	return !a.unusedSince.IsZero() && now.Sub(a.unusedSince) >= idleAfter
}

// pool holds a rule and the agents to which the rule applies.
type pool struct {
	Rule
	agents []*agent // sorted by host and ID
}

// count returns the number of agents for which the predicate is true.
func (p *pool) count(predicate func(*agent) bool) (n int) {
	for _, a := range p.agents {
		if predicate(a) {
			n++
		}
	}
	return n
}

// size returns the number of agents in the pool. Unreachable agents count, because they may return. The exception is an
// unreachable agent that the controller has drained for removal.
func (p *pool) size() int {
	return p.count(func(a *agent) bool { return !a.Unreachable || !a.isLeaving() })
}

// cluster is the controller's view of the agents and the state at one time.
type cluster struct {
	now       time.Time
	view      *state.View
	attribute string
	pools     []*pool // in the order of the rules
}

// observe assigns the listed agents to their pools and updates their idle times. It takes a new snapshot of the state
// to determine which agents are in use.
func (c *Controller) observe(rules *Rules, listed []inspect.Agent) *cluster {
	launchedOn := c.takeLaunches()
	cluster := &cluster{now: c.cfg.Now(), view: &c.cfg.Snapshot().View, attribute: rules.Attribute}

	byValue := make(map[string]*pool)
	for _, rule := range rules.Pools {
		byValue[rule.Value] = &pool{Rule: rule}
		cluster.pools = append(cluster.pools, byValue[rule.Value])
	}

	byID := make(map[string]*agent, len(listed))
	for _, a := range listed {
		n := slices.IndexFunc(a.Attributes, func(x core.Attribute) bool { return x.Name == rules.Attribute })
		if n < 0 {
			continue
		}
		if p := byValue[a.Attributes[n].Value]; p != nil {
			byID[a.ID] = &agent{Agent: a, drain: cluster.view.Drain(a.ID)}
			p.agents = append(p.agents, byID[a.ID])
		}
	}
	for _, p := range cluster.pools {
		slices.SortFunc(p.agents, func(a, b *agent) int { return cmp.Or(cmp.Compare(a.Host, b.Host), cmp.Compare(a.ID, b.ID)) })
	}
	addInstances(cluster.view, byID)

	unusedSince := make(map[string]time.Time)
	for id, a := range byID {
		if !a.isAvailable() || !a.isUnused() {
			continue
		}
		a.unusedSince = c.unusedSince[id]
		if a.unusedSince.IsZero() || launchedOn[id] {
			a.unusedSince = cluster.now
		}
		unusedSince[id] = a.unusedSince
	}
	c.unusedSince = unusedSince
	return cluster
}

// addInstances sets hasOwnWork for each agent that has a launched instance or a reservation.
func addInstances(view *state.View, byID map[string]*agent) {
	for i := range view.Instances() {
		isOnMesos := i.Agent != nil && i.Agent.Engine == core.Mesos
		holdsResources := i.IsLaunched() || i.Reservation != nil
		if !isOnMesos || !holdsResources {
			continue
		}
		if a := byID[i.Agent.ID]; a != nil {
			a.hasOwnWork = true
		}
	}
}
