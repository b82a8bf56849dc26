package capacity

import (
	"fmt"
	"slices"
	"strings"

	"stadion/core/format"
	"stadion/marathonapi/types"
)

// countSpare returns the number of unused agents that the backlog does not need. A new agent counts as spare
// immediately, before it has been unused for idleAfter. Otherwise, the pool would keep growing to satisfy minIdle. An
// unreachable agent counts until the master removes it.
func countSpare(p *pool, estimate *estimate) int {
	return p.count(func(a *agent) bool { return !a.isDrained() && a.isUnused() && !estimate.claimed[a.ID] })
}

// countToAddUncapped returns the number of agents to add to a pool if maxSize is ignored.
func countToAddUncapped(p *pool, estimate *estimate) int {
	return max(estimate.missing[p]+max(0, p.MinIdle-countSpare(p, estimate)), p.MinSize-p.size())
}

// countToAdd returns the number of agents to add to a pool, limited by maxSize.
func countToAdd(p *pool, estimate *estimate) int {
	return max(0, min(countToAddUncapped(p, estimate), p.MaxSize-p.size()))
}

// signalFor returns the recommendation for a pool. It recommends removing an agent only if the agent is already
// drained.
func signalFor(cluster *cluster, p *pool, estimate *estimate) types.CapacitySignal {
	s := types.CapacitySignal{
		Attribute:   cluster.attribute,
		Value:       p.Value,
		Action:      types.CapacityNone,
		Agents:      []string{},
		AgentIDs:    []string{},
		Size:        p.size(),
		DesiredSize: p.size(),
		Missing:     estimate.missing[p],
	}

	var leaving []*agent
	for _, a := range p.agents {
		if a.isLeaving() && !a.Unreachable && a.isUnused() {
			leaving = append(leaving, a)
		}
	}
	s.Idle = len(leaving) + p.count(func(a *agent) bool { return a.isIdle(cluster.now) })

	reasons := describeNeeds(p, estimate)
	switch toAdd := countToAdd(p, estimate); {
	case toAdd > 0:
		s.Action = types.CapacityUp
		s.Count = toAdd
		s.DesiredSize = s.Size + toAdd
	case len(leaving) > 0:
		s.Action = types.CapacityDown
		s.Count = len(leaving)
		s.DesiredSize = s.Size - len(leaving)
		for _, a := range leaving {
			s.Agents = append(s.Agents, a.Host)
			s.AgentIDs = append(s.AgentIDs, a.ID)
		}
		reasons = []string{fmt.Sprintf("%s %s idle and drained for removal.", format.Count(s.Count, "agent"),
			format.IsAre(s.Count))}
	case len(reasons) == 0:
		reasons = []string{"No change is needed."}
	}
	s.Reason = strings.Join(reasons, " ")
	return s
}

// describeNeeds returns one sentence for each reason why a pool needs more agents.
func describeNeeds(p *pool, estimate *estimate) (reasons []string) {
	switch n := estimate.missing[p]; {
	case estimate.isSizeUnknown[p]:
		reasons = append(reasons, "Waiting instances need at least 1 agent. "+
			"The exact number can be estimated after the first agent joins the pool.")
	case n > 0:
		reasons = append(reasons, fmt.Sprintf("Waiting instances need %s.", format.Count(n, "more agent")))
	}

	if spare := countSpare(p, estimate); spare < p.MinIdle {
		reasons = append(reasons, fmt.Sprintf("%s %s unused, and minIdle is %d.", format.Count(spare, "agent"),
			format.IsAre(spare), p.MinIdle))
	}
	if p.size() < p.MinSize {
		reasons = append(reasons, fmt.Sprintf("The size is below minSize (%d).", p.MinSize))
	}
	if countToAddUncapped(p, estimate) > countToAdd(p, estimate) {
		reasons = append(reasons, fmt.Sprintf("The size is limited by maxSize (%d).", p.MaxSize))
	}
	return reasons
}

// isSameRecommendation reports whether two signals request the same action.
func isSameRecommendation(a, b *types.CapacitySignal) bool {
	if a.Action != b.Action || a.Count != b.Count || !slices.Equal(a.AgentIDs, b.AgentIDs) {
		return false
	}
	return a.Action != types.CapacityUp || a.DesiredSize == b.DesiredSize
}
