package capacity

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"
)

// The rules keep their order and get defaults.
func TestParseRules(t *testing.T) {
	rules, err := parseRules([]byte(`attribute: instance_type
rules:
  m5.large: {minIdle: 2, maxIdle: 5, minSize: 3, maxSize: 50, coolDownSeconds: 60}
  c5.large: {minIdle: 1}
  16:
`))
	want := []Rule{{"m5.large", 2, 5, 3, 50, time.Minute, nil}, {"c5.large", 1, 1, 0, math.MaxInt32, defaultCoolDown, nil},
		{"16", 0, 0, 0, math.MaxInt32, defaultCoolDown, nil}}
	if err != nil || rules.Attribute != "instance_type" || !slices.Equal(rules.Pools, want) {
		t.Errorf("parseRules = %+v, %v, want %+v", rules, err, want)
	}
}

// An error names the invalid field.
func TestInvalidRules(t *testing.T) {
	withRule := func(rule string) string { return "{attribute: a, rules: {m: {" + rule + "}}}" }
	var tooMany strings.Builder
	for n := range maxRules + 1 {
		fmt.Fprintf(&tooMany, "v%d: {}, ", n)
	}
	for file, want := range map[string]string{
		"":                                      "attribute: set it",
		"{attribute: '@zone', rules: {m: {}}}":  "attribute: set it",
		"attribute: a":                          "rules: add one rule",
		"{attribute: a, rules: {m: {}, m: {}}}": "already defined",
		"{attribute: a, rules: {<<: {m: {}}}}":  "list each value",
		withRule("minidle: 1"):                  "field minidle not found",
		withRule("minIdle: many"):               "`many`",
		withRule("minIdle: -1"):                 "rules.m.minIdle",
		withRule("minSize: -1"):                 "rules.m.minSize",
		withRule("minIdle: 2, maxIdle: 1"):      "rules.m.maxIdle",
		withRule("minSize: 2, maxSize: 1"):      "rules.m.maxSize",
		withRule("coolDownSeconds: 0"):          "rules.m.coolDownSeconds",
		withRule("agent: {cpus: 1}"):            "rules.m.agent:",
		withRule("agent: {cpus: .nan, mem: 1}"): "rules.m.agent:",

		withRule("agent: {cpus: 1, mem: 1, ports: '1-2,5-6'}"): "rules.m.agent.ports",
		"{attribute: a, rules: {" + tooMany.String() + "}}":    "at most 100",
	} {
		if _, err := parseRules([]byte(file)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("parseRules(%q) = %v, want an error with %q", file, err, want)
		}
	}
}
