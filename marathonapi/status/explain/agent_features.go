package explain

import (
	"slices"
	"strings"

	"stadion/core"
	"stadion/leader/observed"
	"stadion/offers"
)

// missingIsolator describes why no agent can mount the files of the first waiting instance.
func (s *situation) missingIsolator() string {
	if s.firstWaiting == nil {
		return ""
	}
	return observed.FilesObstacle(s.view, &s.cfg, s.launchSpec)
}

// relaxIsolator matches the spec as if the agent could mount its files. If the spec still does not fit, it also removes the
// constraints that the agent does not meet.
func (x *offerMatcher) relaxIsolator(o *offers.Offer, cfg *offers.Config, spec core.RunSpec, fits tryChangeFunc) bool {
	obstacle := "is not known to have " + observed.FilesRequirement.Flags
	if observed.FilesRequirement.IsMissingOn(cfg.Survey.Agent(o.Agent.ID)) {
		obstacle = "is missing " + observed.FilesRequirement.Flags
	}

	unchecked := *cfg
	unchecked.Survey = nil
	return x.relaxAgentRule(o, &unchecked, spec, obstacle, fits)
}

// describeAgentRequirements extends the description of the agents that a spec allows, if its files or names exclude a candidate.
func (s *situation) describeAgentRequirements(allowed string) string {
	var needs []string
	mayDropFiles := func(o *offers.Offer) bool { return s.cfg.MayDropSecretVolumes(o.Agent) }
	if offers.NeedsSecretVolumes(s.launchSpec) && slices.ContainsFunc(s.candidates, mayDropFiles) {
		needs = append(needs, observed.FilesRequirement.Flags)
	}
	if slices.ContainsFunc(s.candidates, func(o *offers.Offer) bool { return lacksNames(o, &s.cfg, s.launchSpec) }) {
		needs = append(needs, workingGateway)
	}

	if len(needs) == 0 || allowed != describeConstraints(nil) {
		needs = slices.Insert(needs, 0, allowed)
	}
	return strings.Join(needs, " and ")
}

// noteMissingFeatures reports the missing flags of an agent that can explain why a task has not started or is not healthy.
func (s *situation) noteMissingFeatures() {
	s.addNote(observed.DescribeDroppedFiles(s.view, s.spec))

	var agentID string
	suspects := offers.RequiredFeatures(s.spec)
	ended := s.view.EndedInstances(s.Spec)
	switch {
	case s.Status == core.StatusFailing && len(ended) > 0 && ended[0].StartedAt == 0:
		agentID = ended[0].AgentID
		suspects &^= core.FeatureContainerExec
	case s.starting.count > 0: // A pod whose executor is locked out can stay in this condition until the launch times out.
		agentID = s.starting.first.Agent.ID
		suspects &= core.FeatureExecutorAccess
	case s.unhealthy.count > 0:
		agentID = s.unhealthy.first.Agent.ID
		suspects &= core.FeatureContainerExec
	}

	agent := s.cfg.Survey.Agent(agentID)
	for _, r := range observed.AgentRequirements {
		if suspects&r.Feature != 0 && r.IsMissingOn(agent) {
			s.addNote(r.Describe(agent) + ` (see "What Mesos needs" in the manual)`)
		}
	}
}
