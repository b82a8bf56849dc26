package cli

import (
	"bytes"
	"os"
	"strings"
	"testing"
)

func runInit(args ...string) (string, error) {
	var out bytes.Buffer
	root := Root()
	root.SetOut(&out)
	root.SetArgs(append([]string{"init"}, args...))
	err := root.Execute()
	return out.String(), err
}

func TestManualShowsAndDeploysEveryExample(t *testing.T) {
	for _, name := range exampleNames() {
		file, language, use := "examples.md", "json", " | "
		if name == "etcd" {
			file, language, use = "clusters.md", "yaml", " > "
		}
		page, err := os.ReadFile("../docs/" + file)
		if err != nil {
			t.Fatal(err)
		}

		definition, err := runInit("--example", name)
		if err != nil {
			t.Fatalf("init --example %s: %v", name, err)
		}
		for _, want := range []string{"```" + language + "\n" + definition + "```", "$ stadion init --example " + name + use} {
			if !strings.Contains(string(page), want) {
				t.Errorf("%s lacks:\n%s", file, want)
			}
		}
	}
}

func TestInvalidUseOfExample(t *testing.T) {
	for args, want := range map[string]string{
		"--example wbe":             "The examples are canary, docker,",
		"--example=":                "must not be empty",
		"--example ../examples/web": "There is no example",
		"--example web /other":      "cannot be combined",
		"--example web --port 81":   "cannot be combined",
	} {
		if out, err := runInit(strings.Fields(args)...); out != "" || err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("init %s = %q, %v, want only an error with %q", args, out, err, want)
		}
	}
}
