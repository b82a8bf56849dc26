package capacity

import (
	"context"
	"fmt"
	"slices"
	"time"

	"stadion/core"
	"stadion/marathonapi/client"
)

// maxRemovals is the maximum number of agents of one pool that are recommended for removal at once.
const maxRemovals = 100

// endDrains ends the controller's drains whose cooldown is over, and reports whether it ended any. It also ends the drain
// of an agent that received an instance just before the drain began. It never ends an operator's drain.
func (c *Controller) endDrains(ctx context.Context, cluster *cluster) (hasChanged bool, err error) {
	coolDownOf := make(map[string]time.Duration)
	var longest time.Duration
	for _, p := range cluster.pools {
		longest = max(longest, p.CoolDown)
		for _, a := range p.agents {
			if a.isLeaving() && a.hasOwnWork {
				coolDownOf[a.ID] = 0
			} else if a.isLeaving() {
				coolDownOf[a.ID] = p.CoolDown
			}
		}
	}
	if len(cluster.pools) == 0 {
		longest = defaultCoolDown
	}

	ctx = client.WithReason(ctx, "the agent is no longer recommended for removal")
	for d := range cluster.view.Drains() {
		coolDown, isInPool := coolDownOf[d.AgentID]
		if !isInPool { // The agent no longer exists, or its rule was removed.
			coolDown = longest
		}
		if !d.IsAutomatic() || cluster.now.Sub(d.Since.Time()) < coolDown {
			continue
		}

		if _, err := c.cfg.API.EndDrain(ctx, d.AgentID, false); err != nil {
			return hasChanged, fmt.Errorf("cannot end the drain of %s: %w", d.Host, err)
		}
		hasChanged = true
	}
	return hasChanged, nil
}

// startDrains drains the agents that should be removed, and reports whether it drained any.
func (c *Controller) startDrains(ctx context.Context, cluster *cluster, estimate *estimate) (hasChanged bool, err error) {
	if estimate.isPartial || cluster.view.InSafeMode(core.Mesos) {
		return false, nil
	}

	for _, p := range cluster.pools {
		if cluster.now.Sub(c.poolState(cluster, p).lastUpAt) < p.CoolDown {
			continue
		}

		reason := fmt.Sprintf("the agent is idle and is not needed under the rule for %s:%s", cluster.attribute, p.Value)
		for _, a := range chooseRemovals(p, estimate, cluster.now) {
			if _, err := c.cfg.API.Drain(client.WithReason(ctx, reason), a.ID, false); err != nil {
				return hasChanged, fmt.Errorf("cannot drain %s: %w", a.Host, err)
			}
			hasChanged = true
		}
	}
	return hasChanged, nil
}

// chooseRemovals returns the idle agents to remove so that the pool meets maxIdle and maxSize. The agent that has been
// idle longest comes first. The result is empty while the pool needs agents, and during the cooldown of an earlier
// removal.
func chooseRemovals(p *pool, estimate *estimate, now time.Time) []*agent {
	if estimate.missing[p] > 0 || countToAdd(p, estimate) > 0 || slices.ContainsFunc(p.agents, (*agent).isLeaving) {
		return nil
	}

	isSpare := func(a *agent) bool { return a.isAvailable() && a.isUnused() && !estimate.claimed[a.ID] }
	idle := slices.DeleteFunc(slices.Clone(p.agents), func(a *agent) bool { return !isSpare(a) || !a.isIdle(now) })
	slices.SortStableFunc(idle, func(a, b *agent) int { return a.unusedSince.Compare(b.unusedSince) })

	available := p.count((*agent).isAvailable)
	excess := max(p.count(isSpare)-p.MaxIdle, available-p.MaxSize)
	return idle[:max(0, min(excess, available-p.MinSize, len(idle), maxRemovals))]
}
