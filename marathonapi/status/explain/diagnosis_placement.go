package explain

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/offers"
)

// MaxNearestAgents is the maximum number of agents that a diagnosis lists as the closest matches.
const MaxNearestAgents = 3

// These sentences describe the outlook of an instance that fits no agent. Offers contain only the free resources of an agent, so the
// sentences cannot state whether any agent is large enough for the request.
const (
	outlookUntilMatch = "It will start automatically as soon as an agent matches."
	outlookUntilFree  = "It waits until an agent has enough free resources. " +
		"If no agent is that large, reduce the request or add a larger agent."
)

// diagnoseFunnel returns a diagnosis with the number of agents that remain after each requirement. Its sentence names the
// requirement that eliminates the last remaining agents. The argument waited is appended to that sentence and must end it, as in
// " (waiting for 2 min).".
func (s *situation) diagnoseFunnel(waited string) core.Diagnosis {
	a := core.Diagnosis{
		Sentence: fmt.Sprintf("No agent matches its requirements (%s checked)",
			format.Count(s.Agents, "agent")),
		Outlook: outlookUntilMatch,
		Funnel:  []core.AgentFit{{Requirement: "all agents", Agents: s.Agents}},
		Advice:  []core.Advice{s.newAdvice("Edit placement", core.AdviceEdit, "constraints")},
	}

	note := ""
	for n, row := range s.Funnel {
		if row.Declined == 0 {
			continue
		}

		reason := offers.Reason(n)
		remaining := row.Processed - row.Declined

		// The matcher counts drained agents and agents in maintenance as unmet constraints. The diagnosis lists them separately.
		outOfService := 0
		if reason == offers.UnfulfilledConstraint {
			outOfService = min(len(s.outOfService), row.Declined)
		}

		requirement := s.describeRequirement(reason)
		others := ""
		if row.Declined > outOfService {
			a.Funnel = append(a.Funnel, core.AgentFit{Requirement: "with " + requirement, Agents: remaining + outOfService})
			others = ", and no other agent has " + requirement
		}

		resource, isScalar := scalarResources[reason]
		switch {
		case outOfService > 0:
			a.Funnel = append(a.Funnel, core.AgentFit{Requirement: "not drained or in maintenance", Agents: remaining})
			sentence, host := s.describeOutOfService()
			if remaining > 0 { // A later requirement eliminates the last agents.
				note = " " + sentence + "."
				continue
			}
			if row.Processed < s.Agents && others != "" {
				others = ", and no other suitable agent has " + requirement
			}
			a.Sentence = sentence + others
			a.Advice = slices.Insert(a.Advice, 0, core.Advice{Label: "Show " + host, Verb: core.AdviceShowAgent, Target: host})
		case row.Processed < s.Agents:
			a.Sentence = "No otherwise suitable agent has " + requirement
		case isScalar || s.Agents == 1:
			a.Sentence = "No agent has " + requirement
		default:
			a.Sentence = fmt.Sprintf("None of the %d agents has %s", s.Agents, requirement)
		}

		if isScalar {
			a.Advice = []core.Advice{s.newAdvice("Edit", core.AdviceEdit, resource.name)}
			a.Outlook = outlookUntilFree
		} else if reason == offers.InsufficientPorts {
			a.Advice = []core.Advice{s.newAdvice("Edit ports", core.AdviceEdit, "ports")}
		}
	}

	a.Sentence += waited + note
	return a
}

// diagnosePlacement returns the diagnosis for an instance that fits no agent. It adds the closest matches to the result of
// diagnoseFunnel.
func (s *situation) diagnosePlacement() core.Diagnosis {
	waited := " (waiting for " + s.elapsedSince(s.firstWaiting.QueuedAt) + ")."
	a := s.diagnoseFunnel(waited)
	if name := s.missingAttribute(); name != "" {
		a.Sentence += " No agent has an attribute named " + format.Truncate(name, maxMessageLength) + "."
	}

	for _, m := range s.nearMisses {
		a.Nearest = append(a.Nearest, core.NearAgent{Host: m.Host, Text: m.describe()})
	}
	if m := s.NearestMiss; m != nil && m.permanent {
		a.Sentence = fmt.Sprintf("No agent offers the required ports%s The closest match is %s: %s.", waited,
			m.Host, m.Change)
		a.Outlook = ""
	}

	if m := s.NearestMiss; m != nil && m.Shortfall > 0 {
		a.Sentence += fmt.Sprintf(" The closest match is %s, which %s.", m.Host, m.describe())

		// Suggest a lower resource request only if more than half of the request would remain, because the app is unlikely to work
		// after a larger reduction.
		reduced := requestedAmount(s.launchSpec, m.kind) - m.Shortfall
		if m.kind == "mem" {
			reduced = math.Floor(reduced)
		}
		isResizable := !s.launchSpec.IsPod() && !s.launchSpec.IsResident()
		isCPUOrMemory := m.kind == "mem" || m.kind == "cpus"
		if isResizable && isCPUOrMemory && reduced > m.Shortfall {
			a.Advice = []core.Advice{s.resizeAdvice(m.kind, reduced)}
		}
		a.Advice = append(a.Advice, core.Advice{
			Label:  "Show instances on " + m.Host,
			Verb:   core.AdviceShowAgent,
			Target: m.Host,
		})
	}

	if tainted := s.describeTaintedAgents(); tainted != "" {
		a.Sentence += " " + format.Sentence(tainted)
	}

	// If a new configuration does not fit, the previous one may, so a rollback is a possible remedy.
	launchesNewConfig := s.deployment != nil && s.launchSpec.SpecVersionInfo().LastConfigChangeAt == s.launchSpec.SpecVersion()
	if s.isStoppedRelease(s.firstWaiting) || launchesNewConfig {
		a.Advice = append(a.Advice, s.rollbackAdvice()...)
	}
	return a
}

// missingAttribute returns an attribute that a constraint requires but no agent has, or "" if there is none.
func (s *situation) missingAttribute() string {
	if s.Funnel[offers.UnfulfilledConstraint].Declined == 0 {
		return ""
	}

	for _, c := range s.launchSpec.PlacementConstraints() {
		if c.Field == "hostname" || strings.HasPrefix(c.Field, "@") || c.Operator == "UNLIKE" {
			continue // Built-in fields are not attributes, and UNLIKE accepts an agent without the attribute.
		}

		hasAttribute := func(o *offers.Offer) bool {
			return slices.ContainsFunc(o.Agent.Attributes, func(a core.Attribute) bool { return a.Name == c.Field })
		}
		if !slices.ContainsFunc(s.candidates, hasAttribute) {
			return c.Field
		}
	}
	return ""
}

// describeRequirement returns the requirement that an agent fails if it is rejected for reason r. The result is a phrase that follows
// "No agent has", such as "2 free CPUs".
func (s *situation) describeRequirement(r offers.Reason) string {
	need := core.RequestedResources(s.launchSpec)

	switch r {
	case offers.UnfulfilledRole:
		return "resources for an accepted role"
	case offers.UnfulfilledConstraint:
		return s.describeAgentRequirements(s.describeAllowedAgents())
	case offers.NoCorrespondingReservationFound:
		return "its reservation"
	case offers.AgentMaintenance:
		// Drains and maintenance windows are counted earlier, as unmet constraints, so only taints remain.
		return "only tolerated taints"
	case offers.InsufficientCpus:
		return format.Count(need.CPUs, "free CPU")
	case offers.InsufficientMemory:
		return format.Size(need.Mem) + " of free memory"
	case offers.InsufficientDisk:
		if s.launchSpec.IsResident() {
			return "a disk for its volumes"
		}
		return format.Size(need.Disk) + " of free disk"
	case offers.InsufficientGpus:
		return format.Count(need.GPUs, "free GPU")
	case offers.InsufficientPorts:
		if fixed := fixedPorts(s.launchSpec); len(fixed) == 1 {
			return "port " + strconv.Itoa(fixed[0]) + " free"
		}
		return "the required ports free"
	}
	return "resources that are not set aside for GPU workloads"
}

// describeConstraints returns the constraints as a phrase that follows "No agent has", such as "rack r1". Without constraints, only the
// region can have ruled out an agent.
func describeConstraints(constraints []core.Constraint) string {
	var phrases []string
	for _, c := range constraints {
		requiresValue := c.Operator == "IS" || c.Operator == "CLUSTER" || c.Operator == core.Like
		switch {
		case c.Operator == "UNIQUE":
			phrases = append(phrases, "room under the constraint "+c.Describe())
		case c.HasValue && requiresValue:
			phrases = append(phrases, c.Field+" "+c.DisplayValue())
		default:
			phrases = append(phrases, "a match for "+c.Describe())
		}
	}
	return cmp.Or(format.Truncate(strings.Join(phrases, " and "), maxMessageLength), "the home region")
}

// describe returns the reason why the agent does not fit, as a phrase that follows the agent's name.
func (m *NearMiss) describe() string {
	switch {
	case m.Shortfall == 0:
		return format.Truncate(cmp.Or(m.obstacles, m.describeObstacle()), maxMessageLength)
	case m.kind == "mem" || m.kind == "disk":
		return "is short by " + format.Size(m.Shortfall)
	case m.kind == "gpus":
		return "is short by " + format.Count(m.Shortfall, "GPU")
	}
	return "is short by " + format.Count(m.Shortfall, "CPU")
}

// describeObstacle returns the problem that the suggested change m.Change would solve, as a phrase that follows the agent's name.
func (m *NearMiss) describeObstacle() string {
	return cmp.Or(m.obstacle, "does not fit ("+m.Change+")")
}

// formatResource formats an amount of a scalar resource, such as "0.5 CPUs" or "2 GiB of memory".
func formatResource(name string, amount float64) string {
	switch name {
	case "mem":
		return format.Size(amount) + " of memory"
	case "disk":
		return format.Size(amount) + " of disk"
	case "gpus":
		return format.Count(amount, "GPU")
	}
	return format.Count(amount, "CPU")
}
