package explain

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/leader/observed"
	"stadion/offers"
)

// maxNamedAgents is the maximum number of agents that a diagnosis mentions by name.
const maxNamedAgents = 3

// withDrainNote adds to a diagnosis that a drain is the reason why the first waiting instance needs another agent.
func (s *situation) withDrainNote(d core.Diagnosis) core.Diagnosis {
	if s.firstWaiting.WasDrained() {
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
		reasons := x.rejectReasons(cfg, x.spec, o)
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

// withOutages corrects a diagnosis for the agents that Mesos has taken out of service. Most of them send no offers, so the
// diagnosis would otherwise treat them as absent.
func (s *situation) withOutages(d core.Diagnosis) core.Diagnosis {
	byState, hasOtherAgent := s.findOutages()
	if len(byState) == 0 {
		return d
	}

	var sentences []string
	states := slices.Sorted(maps.Keys(byState))
	for _, outage := range states {
		agents := byState[outage]
		sentences = append(sentences, format.Sentence(observed.NameAgents(agents)+" "+format.IsAre(len(agents))+" "+outage.Phrase()))
	}
	if hasOtherAgent {
		d.Sentence += " " + strings.Join(sentences, " ")
		return d
	}

	host := byState[states[0]][0].Host
	return core.Diagnosis{
		Sentence: "Mesos has taken every suitable agent out of service. " + strings.Join(sentences, " "),
		Outlook:  "It will start automatically when a suitable agent is in service.",
		Advice:   []core.Advice{{Label: "Show " + host, Verb: core.AdviceShowAgent, Target: host}},
	}
}

// findOutages returns the agents that the waiting instance may use but that are out of service, by state. It omits those in
// s.outOfService, which the funnel names. It also reports whether the instance may use any other agent.
func (s *situation) findOutages() (byState map[core.OutageState][]*core.SurveyedAgent, hasOtherAgent bool) {
	agents := s.cfg.Survey.Agents
	if !slices.ContainsFunc(agents, func(a core.SurveyedAgent) bool { return s.cfg.OutageState(a.Outage, s.now) != "" }) {
		return nil, true
	}

	byState = map[core.OutageState][]*core.SurveyedAgent{}
	hasOtherAgent = len(s.Engines) > 1
	isAllowed := s.cfg.AgentFilter(s.launchSpec)
	for n, a := range agents {
		outage := s.cfg.OutageState(a.Outage, s.now)
		isSameAgent := func(o *offers.Offer) bool { return o.Agent.ID == a.ID }
		if outage == "" || slices.ContainsFunc(s.outOfService, isSameAgent) {
			hasOtherAgent = hasOtherAgent || isAllowed(a.AgentInfo)
		} else if isAllowed(a.AgentInfo) {
			byState[outage] = append(byState[outage], &agents[n])
		}
	}
	return byState, hasOtherAgent
}

// volumeAgentOutage returns the reason why the agent with the volumes of the waiting instance is out of service, or "".
func (s *situation) volumeAgentOutage() core.OutageState {
	if s.ReservedOn == "" {
		return ""
	}
	return observed.OutageOf(s.view, &s.cfg, s.firstWaiting, s.now)
}

// volumeAgentOutOfService precedes the reasons that suggest abandoning the volumes, because the agent is expected to return.
func (s *situation) volumeAgentOutOfService() string {
	outage := s.volumeAgentOutage()
	if outage == "" {
		return ""
	}
	return fmt.Sprintf("its volumes are on agent %s, which is %s; put the agent back into service in Mesos", s.ReservedOn, outage.Phrase())
}
