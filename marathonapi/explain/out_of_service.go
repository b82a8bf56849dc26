package explain

import (
	"fmt"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/offers"
)

// maxNamedAgents is the maximum number of agents that a diagnosis mentions by name.
const maxNamedAgents = 3

// The changes that bring an agent back into service, as NearMiss.Change reports them.
const (
	changeEndDrain       = "stop draining the agent"
	changeEndMaintenance = "take the agent out of maintenance"
)

// wasDrained reports whether the last launch of an instance was stopped by a drain in the engine, such as DRAIN_AGENT.
// Such an agent sends no offers, so the status of the task is the only sign of the drain.
func wasDrained(i *core.Instance) bool {
	return i != nil && i.Agent != nil &&
		slices.ContainsFunc(i.Tasks, func(t core.Task) bool { return t.Status != nil && t.Status.Reason == "AGENT_DRAINING" })
}

// withDrainNote adds to a diagnosis that a drain is the reason why the first waiting instance needs another agent.
func (s *situation) withDrainNote(d core.Diagnosis) core.Diagnosis {
	if wasDrained(s.firstWaiting) {
		d.Sentence += fmt.Sprintf(" It ran on agent %s until that agent was drained.", s.firstWaiting.Agent.Host)
	}
	return d
}

// ignoringOutages returns a copy of cfg with which drains and maintenance windows reject no offer.
func ignoringOutages(cfg *offers.Config) *offers.Config {
	inService := *cfg
	inService.MaintenanceMode = false
	inService.IgnoreDrains = true
	return &inService
}

// findOutOfService returns the offers that count as an unmet constraint only because their agents are drained or in
// maintenance. The matcher reports both causes as UnfulfilledConstraint, as Marathon does for maintenance.
func (x *offerMatcher) findOutOfService(candidates []*offers.Offer) (found []*offers.Offer) {
	isExcluded := func(cfg *offers.Config, o *offers.Offer) bool {
		reasons := x.tryMatch(cfg, x.spec, o, o.Resources, x.placed).Reasons
		return slices.Contains(reasons, offers.UnfulfilledConstraint) && !slices.Contains(reasons, offers.UnfulfilledRole)
	}

	for _, o := range candidates {
		mayBeOutOfService := o.Drained || o.Unavailability != nil
		if mayBeOutOfService && isExcluded(x.cfg, o) && !isExcluded(ignoringOutages(x.cfg), o) {
			found = append(found, o)
		}
	}
	return found
}

// describeOutOfService returns a sentence without a period, such as "Agent a5 is drained", and the first host that it
// names. s.outOfService must not be empty.
func (s *situation) describeOutOfService() (sentence, firstHost string) {
	var hosts []string
	drained := 0
	for _, o := range s.outOfService {
		hosts = append(hosts, o.Agent.Host)
		if o.Drained {
			drained++
		}
	}
	slices.Sort(hosts)

	condition := "drained or in maintenance"
	switch drained {
	case len(hosts):
		condition = "drained"
	case 0:
		condition = "in maintenance"
	}

	if len(hosts) == 1 {
		return fmt.Sprintf("Agent %s is %s", hosts[0], condition), hosts[0]
	}
	return fmt.Sprintf("Agents %s are %s", format.List(hosts, maxNamedAgents), condition), hosts[0]
}
