package commands

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"stadion/cmd/stadion/flags"
)

const chartFlagsHeader = `# The flags that the values "flags" and "gateway.flags" accept. Run "make docs" instead of editing this file.
`

// describeValues returns the words with which the chart describes the valid values of a flag, and a pattern that matches them.
func describeValues(f flags.Flag) (description, pattern string) {
	switch {
	case f.Choices != nil:
		return describeChoices(f)
	case f.RequiresUnit():
		return "a duration with a unit", `^(0|([0-9.]+(ms|s|m|h))+)$`
	case f.Kind == flags.KindDuration:
		return "a duration", `^([0-9]+|([0-9.]+(ms|s|m|h))+)$`
	case f.Kind == flags.KindBool:
		return "a boolean", `^(true|false)$`
	case f.Kind == flags.KindInt:
		return "a whole number", `^[0-9]+$`
	case f.Kind == flags.KindFloat:
		return "a number", `^[0-9]*\.?[0-9]+$`
	}
	return "a string", ""
}

// describeChoices is like describeValues, but for a flag with a fixed set of values.
func describeChoices(f flags.Flag) (description, pattern string) {
	choices := strings.Join(f.Choices, ", ")
	choice := "(" + strings.Join(f.Choices, "|") + ")"
	if f.IsKeyword {
		choice = "(?i)" + choice
	}

	if f.IsList() {
		return "a list of " + choices, `^[ ,]*(` + choice + ` *(,[ ,]*|$))*$`
	}
	if f.Default == "" {
		choice += "?"
	}
	return "one of " + choices, "^" + choice + "$"
}

func TestChartKnowsAllFlags(t *testing.T) {
	want := chartFlagsHeader
	patterns := map[string]string{}
	for _, command := range []flags.Command{flags.Server, flags.Gateway} {
		want += command.Name + ":\n"
		for _, f := range command.Flags() {
			if !f.IsHidden {
				description, pattern := describeValues(f)
				patterns[description] = pattern
				want += fmt.Sprintf("  %s: %s\n", f.Name, description)
			}
		}
	}

	want += "patterns:\n"
	for _, description := range slices.Sorted(maps.Keys(patterns)) {
		want += fmt.Sprintf("  %s: '%s'\n", description, patterns[description])
	}

	const file = "../packaging/chart/flags.yaml"
	if *rewriteReference {
		if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(file); string(got) != want {
		t.Errorf(`%s does not match the tables in the code (error: %v); run "make docs"`, file, err)
	}
}
