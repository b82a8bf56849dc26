package overview

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/leader/observed"
	"stadion/marathonapi/auth/access"
	"stadion/marathonapi/status/explain"
	"stadion/offers"
)

// maxAffectedSpecs limits the apps and pods for which the cluster's status reports a missing feature of the agents.
const maxAffectedSpecs = 20

// MesosNotes returns sentences about the flags and ACLs that Mesos lacks, whether or not an app needs them.
func MesosNotes(survey core.MesosSurvey) (notes []string) {
	if survey.Error != "" {
		notes = append(notes, format.Sentence("the Mesos agents cannot be listed: "+survey.Error))
	}
	if survey.IsFrameworkHidden {
		notes = append(notes, "The ACLs of the Mesos master hide Stadion's own framework, so exec and the checks of a recovery fail. "+
			"Allow --mesos_authentication_principal in view_frameworks, view_tasks, view_executors and view_roles.")
	}

	selectAgents := func(isSelected func(*core.SurveyedAgent) bool) (agents []*core.SurveyedAgent) {
		for n := range survey.Agents {
			if a := &survey.Agents[n]; isSelected(a) {
				agents = append(agents, a)
			}
		}
		return agents
	}

	if unread := selectAgents(func(a *core.SurveyedAgent) bool { return a.FlagsError != "" }); len(unread) > 0 {
		notes = append(notes, format.Sentence(observed.DescribeUnreadFlags(unread)))
	}
	for _, requirement := range observed.AgentRequirements {
		if lacking := selectAgents(requirement.IsCertainlyMissingOn); len(lacking) > 0 {
			notes = append(notes, format.Sentence(requirement.Describe(lacking...)))
		}
	}
	return notes
}

// mesosProblems returns sentences about the apps and pods that do not work because the Mesos agents lack a feature.
func (s *Service) mesosProblems(r access.Request, now core.Timestamp) (problems []string) {
	byCause := map[string][]string{}
	affected := 0
	for spec := range r.Snap.SpecsBelow(core.Root) {
		if affected == maxAffectedSpecs {
			break
		}

		cause := cmp.Or(observed.DescribeDroppedFiles(&r.Snap.View, spec), s.missingFeatureOf(r, spec, now))
		if cause != "" {
			byCause[cause] = append(byCause[cause], string(spec.SpecID()))
			affected++
		}
	}

	for _, cause := range slices.Sorted(maps.Keys(byCause)) {
		problems = append(problems, fmt.Sprintf("%s: %s", format.List(byCause[cause], maxAffectedSpecs), format.Sentence(cause)))
	}
	return problems
}

// missingFeatureOf describes a feature that a spec needs and that none of its agents has, or returns "".
func (s *Service) missingFeatureOf(r access.Request, spec core.RunSpec, now core.Timestamp) string {
	view, cfg := &r.Snap.View, s.Offers
	if spec.InstanceCount() == 0 {
		return ""
	}

	// This applies to a running spec too, because its next task could not start.
	if obstacle := observed.FilesObstacle(view, cfg, spec); obstacle != "" {
		return obstacle
	}
	if status, _ := explain.StatusOf(view, cfg, spec, now); !status.NeedsAttention() {
		return ""
	}

	survey := view.Connection(core.Mesos).Survey
	required := offers.RequiredFeatures(spec)
	for _, requirement := range observed.AgentRequirements {
		if required&requirement.Feature == 0 {
			continue
		}

		agents := observed.AgentsWithout(&survey, cfg, spec, requirement.Feature)
		isUncertain := slices.ContainsFunc(agents, func(a *core.SurveyedAgent) bool { return !requirement.IsCertainlyMissingOn(a) })
		if len(agents) > 0 && !isUncertain {
			return requirement.Describe(agents...)
		}
	}
	return ""
}
