package offers

import (
	"fmt"
	"strings"

	"stadion/core"
)

// ShortWorkAgents is the agent attribute that identifies the agents that are dedicated to the runs of jobs and
// workflows. Runs are placed only on these agents, and these agents accept only runs. The zero value
// dedicates no agents and restricts nothing.
type ShortWorkAgents core.Attribute

// ParseShortWorkAgents parses an attribute of the form NAME:VALUE. It returns the zero value for an empty string.
func ParseShortWorkAgents(s string) (ShortWorkAgents, error) {
	name, value, _ := strings.Cut(s, ":")
	isMalformed := name == "" || value == "" || strings.ContainsAny(s, "; \t")
	if s != "" && isMalformed {
		return ShortWorkAgents{}, fmt.Errorf("%q is not an agent attribute; use the form NAME:VALUE, such as pool:batch", s)
	}
	return ShortWorkAgents{Name: name, Value: value}, nil
}

// String returns the attribute in the form NAME:VALUE.
func (s ShortWorkAgents) String() string { return s.Name + ":" + s.Value }

// IsEnabled reports whether any agents are dedicated to runs.
func (s ShortWorkAgents) IsEnabled() bool { return s.Name != "" }

// shortWorkRule is the effect of the dedicated agents on one spec. The zero value allows all agents.
type shortWorkRule struct {
	agents ShortWorkAgents
	isRun  bool
}

func (s ShortWorkAgents) ruleFor(spec core.RunSpec) shortWorkRule {
	if !s.IsEnabled() {
		return shortWorkRule{}
	}
	return shortWorkRule{s, spec.SpecID().IsRun()}
}

// IsSeparatedFrom reports whether an instance must stay off an agent because of Config.ShortWorkAgents. An instance
// with a reservation is exempt, because it can run only where its volumes are.
func (c *Compiled) IsSeparatedFrom(agent *core.AgentInfo, inst *core.Instance) bool {
	rule := &c.shortWork
	if !rule.agents.IsEnabled() || inst.Reservation != nil {
		return false
	}

	value, _ := FieldValue(agent, rule.agents.Name)
	isDedicated := value == rule.agents.Value
	return isDedicated != rule.isRun
}

// PlaceWithRuns is the default strategy of job runs if ShortWorkAgents is enabled. It prefers the agent with the most
// runs, so that the other agents can become idle. The launch queue computes the scores for this strategy. Users cannot
// select it.
const PlaceWithRuns = "with-runs"

// prefersAgentsWithRuns reports whether a spec uses PlaceWithRuns.
func prefersAgentsWithRuns(cfg *Config, spec core.RunSpec) bool {
	if !cfg.ShortWorkAgents.IsEnabled() || !spec.SpecID().IsRun() {
		return false
	}

	hasOwnStrategy := spec.SpecLabels()[LabelPlacement] == PlaceFirst || IsScored(configuredStrategy(cfg, spec))
	return !hasOwnStrategy
}
