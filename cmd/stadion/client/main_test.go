package main

import (
	"strings"
	"testing"

	"stadion/cmd/stadion/version"
)

func TestCommands(t *testing.T) {
	for line, want := range map[string]string{
		"version":              "stadion " + version.String() + " (",
		"--version":            "stadion " + version.String() + " (",
		"deploy --help":        "--wait",
		"backup --help":        "Save the cluster's whole state",
		"help deploy":          "--wait",
		"help volumes":         "open /docs/ on your server",
		"gateway":              `"stadion gateway" is available only on Linux`,
		"dev --http_port 8081": `"stadion dev" is available only on Linux`,
	} {
		var output strings.Builder
		root := rootCommand()
		root.SetOut(&output)
		root.SetArgs(strings.Fields(line))
		if err := root.ExecuteContext(t.Context()); err != nil {
			output.WriteString(err.Error())
		}
		if !strings.Contains(output.String(), want) {
			t.Errorf("stadion %s printed %q, want it to contain %q", line, output.String(), want)
		}
	}
}
