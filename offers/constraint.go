package offers

import (
	"regexp"
	"regexp/syntax"

	"stadion/core"
)

// The built-in constraint fields. Any other field name refers to an agent attribute.
const (
	fieldHost   = "hostname"
	fieldHostAt = "@hostname"
	fieldRegion = "@region"
	fieldZone   = "@zone"
	fieldEngine = core.FieldEngine
)

// FieldValue returns the value of a constraint field on an agent, and whether the agent has that field.
func FieldValue(a *core.AgentInfo, field string) (string, bool) {
	switch {
	case a == nil:
		return "", false
	case field == fieldHost || field == fieldHostAt:
		return a.Host, true
	case field == fieldRegion:
		return a.Region, a.Region != ""
	case field == fieldZone:
		return a.Zone, a.Zone != ""
	case field == fieldEngine:
		return a.Engine.String(), true
	}

	for i := range a.Attributes {
		if a.Attributes[i].Name == field {
			return a.Attributes[i].Value, true
		}
	}
	return "", false
}

// constraint is a compiled placement constraint.
type constraint struct {
	field  string
	value  string
	op     *operator
	regex  func(string) bool // for LIKE and UNLIKE; nil if the pattern is invalid and matches nothing
	number int               // for GROUP_BY and MAX_PER; 0 if no number is given
}

func compileConstraints(list []core.Constraint, cost *int) []constraint {
	if len(list) == 0 {
		return nil
	}

	out := make([]constraint, len(list))
	for i, l := range list {
		c := &out[i]
		*c = constraint{field: l.Field, value: l.Value, op: operatorNamed(l.Operator)}
		if c.op.prepare != nil {
			c.op.prepare(c, cost)
		}
	}
	return out
}

// cachedPatternSteps is the minimum size of a pattern, as measured by core.PatternSteps, for which match results are
// cached. The cache holds at most one entry per agent.
const cachedPatternSteps = 500

// compileFullMatch compiles a pattern that must match the whole string. It returns nil if the pattern is invalid. The
// estimated time for compiling and matching is added to *cost. If a match times out, the returned function returns
// onTimeout.
func compileFullMatch(pattern string, onTimeout bool, cost *int) func(string) bool {
	parsed, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		// Marathon accepts Java's regular expressions, which have features that RE2 lacks.
		return compileBacktracking(pattern, onTimeout, cost)
	}

	if parsed.Op == syntax.OpLiteral && parsed.Flags&syntax.FoldCase == 0 {
		literal := string(parsed.Rune)
		return func(s string) bool { return s == literal }
	}

	anchored, err := regexp.Compile(`^(?:` + pattern + `)$`)
	if err != nil {
		return nil
	}

	steps := core.PatternSteps(parsed)
	*cost += steps
	if steps < cachedPatternSteps {
		return anchored.MatchString
	}

	cache := make(map[string]bool)
	return func(s string) bool {
		matches, cached := cache[s]
		if !cached {
			*cost += steps
			matches = anchored.MatchString(s)
			cache[s] = matches
		}
		return matches
	}
}

const (
	// backtrackingCost is the estimated cost of one backtracking match, in microseconds.
	backtrackingCost = 1000
	// maxTimeouts is the number of timeouts after which a pattern is no longer tried on new values.
	maxTimeouts = 10
)

// compileBacktracking is like compileFullMatch, for patterns that RE2 does not support. The returned function caches
// its result for each value.
func compileBacktracking(pattern string, onTimeout bool, cost *int) func(string) bool {
	match, err := core.CompileBacktracking(pattern)
	if err != nil {
		return nil
	}

	*cost += backtrackingCost + len(pattern)
	cache := make(map[string]bool)
	timeouts := 0
	return func(s string) bool {
		if matches, ok := cache[s]; ok {
			return matches
		}

		// Matching blocks the scheduler, so a slow pattern must not cost one timeout for every agent of the cluster.
		if timeouts == maxTimeouts {
			return onTimeout
		}

		*cost += backtrackingCost
		matches, err := match(s)
		if err != nil {
			timeouts++
			*cost += int(core.BacktrackingTimeout.Microseconds())
			return onTimeout
		}

		cache[s] = matches
		return matches
	}
}

// violatesConstraints reports whether placing an instance on the agent would violate a constraint. The counts argument
// holds the instances that are already placed, and the targetInstances argument is the spec's target instance count.
func (c *Compiled) violatesConstraints(agent *core.AgentInfo, counts *Counts, targetInstances int) bool {
	for i := range c.constraints {
		k := &c.constraints[i]
		v, ok := FieldValue(agent, k.field)
		if !ok {
			// The agent lacks the field. UNLIKE accepts such an agent, unless its pattern is invalid.
			if !k.op.matchesMissing || k.regex == nil {
				return true
			}
			continue
		}

		var t *tally
		var n instanceCounts
		if k.op.needsTally {
			t = &counts.tallies[i]
			n = instanceCounts{counts.total, targetInstances}
		}
		if !k.op.match(k, v, t, n) {
			return true
		}
	}
	return false
}

// ConstraintFilter returns a function that reports whether the constraints would allow an instance on an agent if the
// spec had no other instances.
func (c *Compiled) ConstraintFilter() func(*core.AgentInfo) bool {
	none := NewCounts(c, nil)
	return func(agent *core.AgentInfo) bool { return !c.violatesConstraints(agent, none, c.spec.InstanceCount()) }
}

// prefersUnused reports whether the constraint is a GROUP_BY without a number. Such a constraint cannot spread
// instances by rejecting offers, because the number of distinct values is unknown. Instead, it prefers an agent if no
// instance runs on any agent with the same field value yet.
func (c *constraint) prefersUnused() bool { return c.op.keepsEven && c.number == 0 }

// CountUsedValues counts the spec's GROUP_BY constraints for which the agent's field value is already in use. A value
// is in use if an instance of the spec runs on an agent with that value. Constraints that specify a number of groups
// are ignored. An agent that already has a member counts too. Callers prefer the agent with the lowest count.
// CountUsedValues returns 0 if n.Counts is nil.
func (n *Need) CountUsedValues(agent *core.AgentInfo) (used int) {
	if n.Counts == nil {
		return 0
	}

	if n.Compiled.hasMembers && n.Counts.agents[agent.ID] > 0 {
		used++
	}
	for i := range n.Compiled.constraints {
		if k := &n.Compiled.constraints[i]; k.prefersUnused() {
			if v, ok := FieldValue(agent, k.field); ok && n.Counts.tallies[i].groups[v] > 0 {
				used++
			}
		}
	}
	return used
}

// AllowsAgent reports whether an instance may run on the agent, regardless of free resources. It checks the spec's
// engine, Config.ShortWorkAgents and the constraints. n.Counts must be set.
func (n *Need) AllowsAgent(agent *core.AgentInfo, inst *core.Instance) bool {
	return n.Compiled.RunsOn(agent.Engine, inst) && !n.Compiled.IsSeparatedFrom(agent, inst) &&
		!n.Compiled.violatesConstraints(agent, n.Counts, n.TargetInstances)
}
