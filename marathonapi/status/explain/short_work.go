package explain

import (
	"fmt"
	"slices"

	"stadion/core"
	"stadion/offers"
)

// weightDedicated is the weight of an agent that --short_work_agents excludes for a spec. Such an agent ranks behind
// all other near misses, because no change to the definition makes it usable.
const weightDedicated = weightMaintenance + 1

// relaxDedication matches the spec as if no agents were dedicated to job runs. If the spec still does not fit, it also
// removes the constraints that the agent does not meet.
func (x *offerMatcher) relaxDedication(o *offers.Offer, cfg *offers.Config, spec core.RunSpec, fits tryChangeFunc) bool {
	obstacle := fmt.Sprintf("is dedicated to jobs (--short_work_agents %s)", cfg.ShortWorkAgents)
	if spec.SpecID().IsRun() {
		obstacle = fmt.Sprintf("is not dedicated to jobs (--short_work_agents %s)", cfg.ShortWorkAgents)
	}

	shared := *cfg
	shared.ShortWorkAgents = offers.ShortWorkAgents{}
	return x.relaxAgentRule(o, &shared, spec, obstacle, fits)
}

// relaxAgentRule matches the spec with settings that lift an obstacle of the agent, if necessary without the unmet constraints.
func (x *offerMatcher) relaxAgentRule(o *offers.Offer, lifted *offers.Config, spec core.RunSpec, obstacle string, fits tryChangeFunc) bool {
	rule := proposal{"it " + obstacle, obstacle}
	return fits(lifted, spec, rule, weightDedicated) ||
		x.relaxConstraints(o, lifted, spec, func(cfg *offers.Config, spec core.RunSpec, p proposal, weight float64) bool {
			return fits(cfg, spec, rule.extend("; also "+p.change), weightDedicated+weight)
		})
}

// isSeparatedFrom reports whether --short_work_agents keeps the waiting instance off the agent of an offer.
func (x *offerMatcher) isSeparatedFrom(o *offers.Offer, cfg *offers.Config, spec core.RunSpec) bool {
	return cfg.ShortWorkAgents.IsEnabled() && offers.Compile(cfg, spec).IsSeparatedFrom(o.Agent, x.inst)
}

// describeAllowedAgents describes what an agent must have to satisfy both the spec's constraints and
// --short_work_agents.
func (s *situation) describeAllowedAgents() string {
	constraints := s.launchSpec.PlacementConstraints()
	dedicated := s.cfg.ShortWorkAgents
	if !dedicated.IsEnabled() {
		return describeConstraints(constraints)
	}

	compiled := offers.Compile(&s.cfg, s.launchSpec)
	isSeparated := func(o *offers.Offer) bool { return compiled.IsSeparatedFrom(o.Agent, s.firstWaiting) }
	if !slices.ContainsFunc(s.candidates, isSeparated) {
		return describeConstraints(constraints)
	}

	phrase := fmt.Sprintf("room for apps (agents with %s are dedicated to jobs)", dedicated)
	if s.Spec.IsRun() {
		phrase = fmt.Sprintf("the attribute %s (jobs run only on dedicated agents)", dedicated)
	}
	if len(constraints) == 0 {
		return phrase
	}
	return describeConstraints(constraints) + " and " + phrase
}
