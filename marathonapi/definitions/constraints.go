package definitions

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"stadion/core"
	"stadion/offers"
)

const textConstraintLength = "Each constraint must have either 2 or 3 fields"

// readAppConstraints reads the constraints of an app. Only their length is checked here.
func readAppConstraints(o object, d *draft) {
	for _, words := range readConstraints(o, "constraints") {
		switch len(words) {
		case 2:
			d.app.Constraints = append(d.app.Constraints, core.Constraint{Field: words[0], Operator: words[1]})
		case 3:
			d.app.Constraints = append(d.app.Constraints,
				core.Constraint{Field: words[0], Operator: words[1], Value: words[2], HasValue: true})
		default:
			o.r.ruleViolations.Add(o.path.field("constraints").String(), textConstraintLength)
		}
	}
}

// constraintChecks returns a function that checks the constraints of one definition, whose patterns share one limit.
// The function returns the violation, or an empty string for a valid constraint.
func constraintChecks() func(core.Constraint) string {
	var patterns core.Patterns
	return func(c core.Constraint) string {
		if text := offers.CheckConstraint(c); text != "" || !c.HasPattern() {
			return text
		}
		if err := addPattern(&patterns, c.Value); err != nil {
			return err.Error()
		}
		return ""
	}
}

// addPattern is core.Patterns.Add for a request. It also rejects the syntax that Go accepts and Java does not, so
// that Marathon can still read every definition.
func addPattern(patterns *core.Patterns, pattern string) error {
	if err := patterns.Add(pattern); err != nil {
		return err
	}
	if rest := literalOrRepeat.ReplaceAllString(pattern, "x"); strings.Contains(rest, "{") ||
		strings.Contains(rest, "(?P") {
		return core.ErrPattern
	}
	return nil
}

// literalOrRepeat matches the parts of a pattern in which Java allows an opening brace.
var literalOrRepeat = regexp.MustCompile(
	`(?s)\\Q.*?(\\E|$)|\\[pPx]\{[^}]*\}|\\.|\[\^?\]?(\\.|[^\]\\])*\]|\{\d+(,\d*)?\}`)

// readVolumeConstraint converts a constraint on the path of a persistent volume and records its rule violations.
func readVolumeConstraint(volume object, words []string) core.Constraint {
	at, text := volume.path.field("constraints"), ""
	c := core.Constraint{Field: "path", Operator: core.Like, HasValue: true}
	switch {
	case len(words) == 0:
		text = "Missing field and operator"
	case len(words) < 3 || words[0] != "path":
		text = "Unsupported constraint " + strings.Join(words, ",")
	case !slices.Contains(offers.Operators(), words[1]):
		text = "unknown constraint operator " + words[1]
	case words[1] != core.Like && words[1] != core.Unlike:
		text = "Operator must be one of LIKE, UNLIKE"
	default:
		c.Operator, c.Value = words[1], words[2]
		if err := addPattern(&volume.r.patterns, c.Value); errors.Is(err, core.ErrPattern) {
			at, text = at.field(c.Value), "Invalid regular expression"
		} else if err != nil {
			text = err.Error()
		}
	}
	if text != "" {
		volume.r.ruleViolations.Add(at.String(), text)
	}
	return c
}
