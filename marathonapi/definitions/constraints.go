package definitions

import (
	"errors"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/lazyregexp"
	"stadion/offers"
)

const msgConstraintLength = "Each constraint must have either 2 or 3 fields"

// readAppConstraints reads the constraints of an app. It checks only that each constraint has two or three elements.
func readAppConstraints(o object, d *draft) {
	for _, parts := range readConstraints(o, "constraints") {
		switch len(parts) {
		case 2:
			d.app.Constraints = append(d.app.Constraints, core.Constraint{Field: parts[0], Operator: parts[1]})
		case 3:
			d.app.Constraints = append(d.app.Constraints,
				core.Constraint{Field: parts[0], Operator: parts[1], Value: parts[2], HasValue: true})
		default:
			o.dec.ruleViolations.Add(o.path.field("constraints").String(), msgConstraintLength)
		}
	}
}

// newConstraintChecker returns a function that checks one constraint and returns its violation message, or "" if the
// constraint is valid. Use one checker per definition, because the patterns of all constraints that it checks share one
// core.PatternBudget.
func newConstraintChecker() func(core.Constraint) string {
	var patterns core.PatternBudget
	return func(c core.Constraint) string {
		if msg := offers.CheckConstraint(c); msg != "" || !c.HasPattern() {
			return msg
		}
		if err := addPattern(&patterns, c.Value); err != nil {
			return err.Error()
		}
		return ""
	}
}

// addPattern adds a regular expression from a request to the budget. It also rejects syntax that Go accepts but Java
// does not, so that Marathon can still read every definition that Stadion stores.
func addPattern(patterns *core.PatternBudget, pattern string) error {
	if err := patterns.Add(pattern); err != nil {
		return err
	}

	rest := literalOrRepeat.ReplaceAllString(pattern, "x")
	if strings.Contains(rest, "{") || strings.Contains(rest, "(?P") {
		return core.ErrInvalidPattern
	}
	return nil
}

// literalOrRepeat matches the parts of a pattern in which Java allows an opening brace.
var literalOrRepeat = lazyregexp.New(
	`(?s)\\Q.*?(\\E|$)|\\[pPx]\{[^}]*\}|\\.|\[\^?\]?(\\.|[^\]\\])*\]|\{\d+(,\d*)?\}`)

// readVolumeConstraint converts a constraint on the path of a persistent volume and records its rule violations.
func readVolumeConstraint(volume object, parts []string) core.Constraint {
	at := volume.path.field("constraints")
	var msg string
	c := core.Constraint{Field: "path", Operator: core.Like, HasValue: true}

	switch {
	case len(parts) == 0:
		msg = "Missing field and operator"
	case len(parts) < 3 || parts[0] != "path":
		msg = "Unsupported constraint " + strings.Join(parts, ",")
	case !slices.Contains(offers.Operators(), parts[1]):
		msg = "unknown constraint operator " + parts[1]
	case parts[1] != core.Like && parts[1] != core.Unlike:
		msg = "Operator must be one of LIKE, UNLIKE"
	default:
		c.Operator, c.Value = parts[1], parts[2]
		if err := addPattern(&volume.dec.patterns, c.Value); errors.Is(err, core.ErrInvalidPattern) {
			at, msg = at.field(c.Value), "Invalid regular expression"
		} else if err != nil {
			msg = err.Error()
		}
	}

	if msg != "" {
		volume.dec.ruleViolations.Add(at.String(), msg)
	}
	return c
}
