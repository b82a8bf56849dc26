package offers

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
)

// operator defines one constraint operator. To add one, add a row to operators and test its rules in rules.md. The
// API's validation and messages are derived from the row. An operator that takes a regular expression must also be
// added to core.Constraint.HasPattern, which limits the cost of patterns.
type operator struct {
	name string
	// accepts returns the validation message for an invalid value, or "". given reports whether the constraint has a
	// value.
	accepts func(value string, given bool) string
	// counts is true if the operator depends on where other instances of the spec run.
	counts bool
	// missing is the result for an agent that lacks the field.
	missing bool
	// even is true if scaling down must keep the groups even.
	even bool
	// prepare parses the value once. It is nil if the value is used as is.
	prepare func(c *constraint, spent *int)
	// match reports whether an agent with the field value v satisfies the constraint. t is nil unless counts is true.
	match func(c *constraint, v string, t *tally, n totals) bool
}

// totals holds the number of placed instances and the desired instance count of their spec.
type totals struct{ placed, wanted int }

// operators lists the operators in the order in which messages show them.
var operators = []*operator{
	{name: "UNIQUE", accepts: noValue, counts: true, match: matchUnique},
	{name: "CLUSTER", accepts: anyValue, counts: true, match: matchCluster},
	{name: "GROUP_BY", accepts: groupByValue, counts: true, even: true, prepare: prepareNumber, match: matchGroupBy},
	{name: core.Like, accepts: patternGiven, prepare: prepareRegex, match: matchLike},
	{name: "MAX_PER", accepts: maxPerValue, counts: true, prepare: prepareNumber, match: matchMaxPer},
	{name: core.Unlike, accepts: patternGiven, missing: true, prepare: prepareRegex, match: matchUnlike},
	{name: "IS", accepts: isValue, prepare: prepareIs, match: matchIs},
}

// unknownOperator represents an unrecognized operator. A stored definition that uses one can be loaded, but never
// matches.
var unknownOperator = &operator{match: func(*constraint, string, *tally, totals) bool { return false }}

func operatorNamed(name string) *operator {
	for _, o := range operators {
		if o.name == name {
			return o
		}
	}
	return unknownOperator
}

// Operators returns the names of the constraint operators.
func Operators() []string {
	names := make([]string, len(operators))
	for i, o := range operators {
		names[i] = o.name
	}
	return names
}

const textIllegalConstraint = "illegal constraint specification"

// CheckConstraint returns the validation message for an invalid constraint of an app or pod, or "" if it is valid. The
// cost of patterns is limited separately by core.Patterns.
func CheckConstraint(c core.Constraint) string {
	o, names := operatorNamed(c.Operator), Operators()
	switch {
	case o != unknownOperator && c.Field == "":
		return textIllegalConstraint
	case o != unknownOperator:
		return o.accepts(c.Value, c.HasValue)
	case slices.Contains(names, strings.ToUpper(c.Operator)):
		// Marathon's validation accepts a lowercase operator, but its conversion then fails.
		return textIllegalConstraint + ": operator " + c.Operator + " must be written in upper case"
	}
	last := len(names) - 1
	return "operator must be one of the following " + strings.Join(names[:last], ", ") + " or " + names[last]
}

func unless(ok bool, text string) string {
	if ok {
		return ""
	}
	return text
}

func isInteger(s string) bool {
	_, err := strconv.ParseInt(s, 10, 32)
	return err == nil
}

func anyValue(string, bool) string { return "" }

func noValue(_ string, given bool) string { return unless(!given, "UNIQUE does not accept a value") }

func groupByValue(v string, given bool) string {
	return unless(!given || isInteger(v), "GROUP BY must define an integer value or else no value at all")
}

func maxPerValue(v string, given bool) string {
	return unless(given && isInteger(v), "MAX_PER requires an integer value")
}

func patternGiven(_ string, given bool) string {
	return unless(given, "LIKE and UNLIKE require a non-empty, regular expression value")
}

// mesosText matches a Mesos attribute value that is text or a scalar, but not a range or a set.
var mesosText = regexp.MustCompile(`^[a-zA-Z0-9_/.\-]*$`)

func isValue(v string, _ bool) string {
	return unless(mesosText.MatchString(v), "IS only supports Mesos text and float values "+
		"(see http://mesos.apache.org/documentation/latest/attributes-resources/)")
}

func prepareNumber(c *constraint, _ *int) {
	if c.value == "inf" {
		c.number = math.MaxInt
		return
	}
	if n, err := strconv.Atoi(c.value); err == nil && n > 0 {
		c.number = n
	}
}

// prepareRegex compiles the pattern so that a match that times out rejects the agent, for both LIKE and UNLIKE.
func prepareRegex(c *constraint, spent *int) {
	c.regex = wholeMatch(c.value, c.op.name == core.Unlike, spent)
}

var plainNumber = regexp.MustCompile(`^\d+(\.\d+)?$`)

// prepareIs formats a numeric value like a SCALAR attribute, so that IS 1.0 matches the attribute value 1.
func prepareIs(c *constraint, _ *int) {
	if plainNumber.MatchString(c.value) {
		if f, err := strconv.ParseFloat(c.value, 64); err == nil {
			c.value = FormatScalar(f)
		}
	}
}

func matchUnique(_ *constraint, v string, t *tally, _ totals) bool { return t.groups[v] == 0 }

func matchCluster(c *constraint, v string, t *tally, n totals) bool {
	if c.value != "" {
		return v == c.value
	}
	return n.placed == 0 || t.first() == v && t.groups[v] > 0
}

func matchMaxPer(c *constraint, v string, t *tally, _ totals) bool { return t.groups[v] < c.number }
func matchLike(c *constraint, v string, _ *tally, _ totals) bool   { return c.regex != nil && c.regex(v) }
func matchUnlike(c *constraint, v string, _ *tally, _ totals) bool {
	return c.regex != nil && !c.regex(v)
}
func matchIs(c *constraint, v string, _ *tally, _ totals) bool { return v == c.value }

// matchGroupBy implements GROUP_BY. With a number, a new group may start until that many exist, and each group gets an
// equal share of the desired instances, with the remainder going to the first groups to reach it. Without a number, the
// agent's group must be new or among the smallest, which differs from Marathon (D-16).
func matchGroupBy(c *constraint, v string, t *tally, n totals) bool {
	count := t.groups[v]
	if c.number == 0 {
		return count == 0 || count == t.min
	}
	if count == 0 {
		return t.distinct() < c.number
	}
	per, rem := n.wanted/c.number, n.wanted%c.number
	return count < per || count == per && rem > t.above(per)
}
