package offers

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
)

// operator is all there is to know of one constraint operator (behaviour.md 5.5.2, http-api.md 4.11.8). A new one is a
// row of operators and a test of its rows in rules.md; texts and checks of the API follow from it. One whose value is a
// regular expression also goes into core.Constraint.HasPattern, which bounds what it costs.
type operator struct {
	name string
	// accepts says what is wrong with a value, nothing when it is right. given: there is one.
	accepts func(value string, given bool) string
	// counts: the operator looks at where other instances of the spec are.
	counts bool
	// missing is the verdict for an agent without the field.
	missing bool
	// even: instances are killed so that the groups stay even.
	even bool
	// prepare reads the value once; nil where the text is used as it is.
	prepare func(c *constraint, spent *int)
	// match decides on the value v of the offer's agent; t is nil unless counts.
	match func(c *constraint, v string, t *tally, n totals) bool
}

// totals is how many instances there are: those placed, and those the spec of the placed ones wants.
type totals struct{ placed, wanted int }

// operators are in the order in which people are told of them.
var operators = []*operator{
	{name: "UNIQUE", accepts: noValue, counts: true, match: matchUnique},
	{name: "CLUSTER", accepts: anyValue, counts: true, match: matchCluster},
	{name: "GROUP_BY", accepts: groupByValue, counts: true, even: true, prepare: prepareNumber, match: matchGroupBy},
	{name: core.Like, accepts: patternGiven, prepare: prepareRegex, match: matchLike},
	{name: "MAX_PER", accepts: maxPerValue, counts: true, prepare: prepareNumber, match: matchMaxPer},
	{name: core.Unlike, accepts: patternGiven, missing: true, prepare: prepareRegex, match: matchUnlike},
	{name: "IS", accepts: isValue, prepare: prepareIs, match: matchIs},
}

// unknownOperator stands for one that nobody knows: a stored definition with it stays readable but is not placed.
var unknownOperator = &operator{match: func(*constraint, string, *tally, totals) bool { return false }}

func operatorNamed(name string) *operator {
	for _, o := range operators {
		if o.name == name {
			return o
		}
	}
	return unknownOperator
}

// Operators are the names of the constraint operators.
func Operators() []string {
	names := make([]string, len(operators))
	for i, o := range operators {
		names[i] = o.name
	}
	return names
}

const textIllegalConstraint = "illegal constraint specification"

// CheckConstraint says what is wrong with a constraint of an app or pod, nothing when it is right (http-api.md 4.11.8).
// Patterns are bounded by core.Patterns.
func CheckConstraint(c core.Constraint) string {
	o, names := operatorNamed(c.Operator), Operators()
	switch {
	case o != unknownOperator && c.Field == "":
		return textIllegalConstraint
	case o != unknownOperator:
		return o.accepts(c.Value, c.HasValue)
	case slices.Contains(names, strings.ToUpper(c.Operator)):
		// Marathon's rules let a lower-case operator pass and its conversion then fails (http-api.md 4.11.9, 18).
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

// mesosText is a Mesos attribute value that is text or a scalar, not a range or a set.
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

// prepareIs formats numbers as SCALAR attributes are, so that IS 1.0 meets the attribute 1 (behaviour.md 5.5.2).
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

// matchGroupBy is behaviour.md 5.5.2a; without a value the rule of D-16.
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
