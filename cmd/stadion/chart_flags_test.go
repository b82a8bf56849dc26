package main

import (
	"fmt"
	"os"
	"testing"

	"stadion/cmd/stadion/flags"
)

const chartFlagsHeader = `# The flags that the values "flags" and "gateway.flags" accept. Run "make docs" instead of editing this file.
patterns:
  string: ''
  boolean: '^(true|false)$'
  whole number: '^[0-9]+$'
  number: '^[0-9]*\.?[0-9]+$'
  duration: '^([0-9]+|([0-9.]+(ms|s|m|h))+)$'
  duration with a unit: '^(0|([0-9.]+(ms|s|m|h))+)$'
`

func TestChartKnowsAllFlags(t *testing.T) {
	kinds := map[flags.Kind]string{flags.KindString: "string", flags.KindBool: "boolean", flags.KindInt: "whole number",
		flags.KindFloat: "number", flags.KindDuration: "duration"}
	want := chartFlagsHeader
	for _, command := range []flags.Command{flags.Server, flags.Gateway} {
		want += command.Name + ":\n"
		for _, f := range command.Flags() {
			kind := kinds[f.Kind]
			if f.RequiresUnit() {
				kind = "duration with a unit"
			}
			if !f.IsHidden {
				want += fmt.Sprintf("  %s: %s\n", f.Name, kind)
			}
		}
	}

	const file = "packaging/chart/flags.yaml"
	if *rewriteReference {
		if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(file); string(got) != want {
		t.Errorf(`%s does not match the tables in the code (error: %v); run "make docs"`, file, err)
	}
}
