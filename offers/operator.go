package offers

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
)

// operator defines one constraint operator. To add an operator, add a row to the operators table.
// The API's validation and messages are derived from the row. An operator that takes a regular
// expression must also be added to core.Constraint.HasPattern, which limits the cost of patterns.
type operator struct {
	name string
	// validate returns the validation message for an invalid value, or "". The second argument is true if the
	// constraint has a value.
	validate func(value string, given bool) string
	// needsTally is true if the operator depends on where other instances of the spec run.
	needsTally bool
	// matchesMissing is true if an agent that lacks the field satisfies the constraint.
	matchesMissing bool
	// keepsEven is true if scaling down must keep the groups even.
	keepsEven bool
	// prepare parses the value once. It is nil if the value is used as is.
	prepare func(c *constraint, spent *int)
	// match reports whether an agent with the field value v satisfies the constraint. t is nil unless needsTally is
	// true.
	match func(c *constraint, v string, t *tally, n instanceCounts) bool
}

// instanceCounts holds the number of placed instances and the desired instance count of their spec.
type instanceCounts struct{ placed, target int }

// operators lists the operators in the order in which messages show them.
var operators = []*operator{
	{name: "UNIQUE", validate: validateNoValue, needsTally: true, match: matchUnique},
	{name: "CLUSTER", validate: validateAny, needsTally: true, match: matchCluster},
	{name: "GROUP_BY", validate: validateGroupBy, needsTally: true, keepsEven: true, prepare: prepareNumber, match: matchGroupBy},
	{name: core.Like, validate: validatePattern, prepare: prepareRegex, match: matchLike},
	{name: "MAX_PER", validate: validateMaxPer, needsTally: true, prepare: prepareNumber, match: matchMaxPer},
	{name: core.Unlike, validate: validatePattern, matchesMissing: true, prepare: prepareRegex, match: matchUnlike},
	{name: "IS", validate: validateIs, prepare: prepareIs, match: matchIs},
}

// unknownOperator represents an unrecognized operator. A stored definition with such an operator can be loaded, but it
// never matches an offer.
var unknownOperator = &operator{match: func(*constraint, string, *tally, instanceCounts) bool { return false }}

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

const msgIllegalConstraint = "illegal constraint specification"

// CheckConstraint returns the validation message for an invalid constraint of an app or pod, or "" if it is valid. The
// cost of patterns is limited separately by core.PatternBudget.
func CheckConstraint(c core.Constraint) string {
	o := operatorNamed(c.Operator)
	names := Operators()
	switch {
	case o != unknownOperator && c.Field == "":
		return msgIllegalConstraint
	case o != unknownOperator:
		return o.validate(c.Value, c.HasValue)
	case slices.Contains(names, strings.ToUpper(c.Operator)):
		// In Marathon, a lowercase operator passes validation, but the request fails later, when the constraint is
		// converted.
		return msgIllegalConstraint + ": operator " + c.Operator + " must be written in upper case"
	}

	last := len(names) - 1
	return "operator must be one of the following " + strings.Join(names[:last], ", ") + " or " + names[last]
}

func messageUnless(ok bool, msg string) string {
	if ok {
		return ""
	}
	return msg
}

func isInteger(s string) bool {
	_, err := strconv.ParseInt(s, 10, 32)
	return err == nil
}

func validateAny(string, bool) string { return "" }

func validateNoValue(_ string, given bool) string {
	return messageUnless(!given, "UNIQUE does not accept a value")
}

func validateGroupBy(v string, given bool) string {
	return messageUnless(!given || isInteger(v), "GROUP BY must define an integer value or else no value at all")
}

func validateMaxPer(v string, given bool) string {
	return messageUnless(given && isInteger(v), "MAX_PER requires an integer value")
}

func validatePattern(_ string, given bool) string {
	return messageUnless(given, "LIKE and UNLIKE require a non-empty, regular expression value")
}

// mesosTextPattern matches a Mesos attribute value that is text or a scalar, but not a range or a set.
var mesosTextPattern = regexp.MustCompile(`^[a-zA-Z0-9_/.\-]*$`)

func validateIs(v string, _ bool) string {
	return messageUnless(mesosTextPattern.MatchString(v), "IS only supports Mesos text and float values "+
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

// prepareRegex compiles the pattern. If a match times out, the agent is rejected, for both LIKE and UNLIKE.
func prepareRegex(c *constraint, cost *int) {
	c.regex = compileFullMatch(c.value, c.op.name == core.Unlike, cost)
}

var decimalPattern = regexp.MustCompile(`^\d+(\.\d+)?$`)

// prepareIs formats a numeric value like a SCALAR attribute, so that IS 1.0 matches the attribute value 1.
func prepareIs(c *constraint, _ *int) {
	if decimalPattern.MatchString(c.value) {
		if f, err := strconv.ParseFloat(c.value, 64); err == nil {
			c.value = FormatScalar(f)
		}
	}
}

func matchUnique(_ *constraint, v string, t *tally, _ instanceCounts) bool { return t.groups[v] == 0 }

func matchCluster(c *constraint, v string, t *tally, n instanceCounts) bool {
	if c.value != "" {
		return v == c.value
	}
	if n.placed == 0 {
		return true // The first instance determines the value.
	}
	return t.mostFrequent() == v && t.groups[v] > 0
}

func matchMaxPer(c *constraint, v string, t *tally, _ instanceCounts) bool {
	return t.groups[v] < c.number
}

func matchLike(c *constraint, v string, _ *tally, _ instanceCounts) bool {
	return c.regex != nil && c.regex(v)
}

func matchUnlike(c *constraint, v string, _ *tally, _ instanceCounts) bool {
	return c.regex != nil && !c.regex(v)
}

func matchIs(c *constraint, v string, _ *tally, _ instanceCounts) bool { return v == c.value }

// matchGroupBy implements GROUP_BY.
//
// If the constraint gives a number of groups, an instance may start a new group until that number is reached. Each
// group has a quota, which is the desired instance count divided by the number of groups. If the division leaves a
// remainder, the groups that fill their quota first each get one additional instance.
//
// If the constraint gives no number, the agent's group must be new or among the smallest groups. This differs from
// Marathon (D-16).
func matchGroupBy(c *constraint, v string, t *tally, n instanceCounts) bool {
	count := t.groups[v]
	if c.number == 0 {
		return count == 0 || count == t.min
	}

	if count == 0 {
		return t.groupCount() < c.number
	}

	quota, remainder := n.target/c.number, n.target%c.number
	if count == quota {
		return remainder > t.excessOver(quota)
	}
	return count < quota
}
