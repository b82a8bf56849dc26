package main

import (
	"go/format"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// Every mutation in the table still applies: its text occurs exactly once, and its packages have tests. If you change a
// quoted line, update its entry too. Otherwise the entry would silently stop testing anything.
func TestEveryMutationApplies(t *testing.T) {
	root, err := findRoot()
	if err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	for _, m := range mutations {
		if seen[m.name] {
			t.Errorf("%s appears twice in the table", m.name)
		}
		seen[m.name] = true
		if m.name == "" || m.rule == "" || len(m.tests) == 0 || m.old == m.new {
			t.Errorf("%s is not complete", m.name)
		}
		source, err := m.mutate(root)
		if err == nil {
			_, err = format.Source(source)
		}
		if err != nil {
			t.Errorf("the entry %q of mutation/table*.go no longer matches: %v; update it to the current source of %s:\n%s",
				m.name, err, m.rule, m.old)
		}
		for _, selection := range m.tests {
			p, _, _ := strings.Cut(selection, " ")
			if files, _ := filepath.Glob(filepath.Join(root, p, "*_test.go")); len(files) == 0 {
				t.Errorf("%s: %s has no tests", m.name, p)
			}
		}
	}
	if least := 50; len(mutations) < least {
		t.Errorf("%d mistakes, at least %d are wanted", len(mutations), least)
	}
}

// The tool distinguishes caught, surviving, hung and void mutations.
func TestOutcomes(t *testing.T) {
	root := t.TempDir()
	for name, text := range map[string]string{"go.mod": "module stadion\n\ngo 1.24\n",
		"a/a.go":      "package a\n\nfunc Two() int { return 2 }\n\nfunc Three() int { return 3 }\n",
		"b/b_test.go": "package b\n\nimport \"testing\"\n\nfunc TestSlow(*testing.T) { select {} }\n",
		"a/a_test.go": "package a\n\nimport \"testing\"\n\nfunc TestTwo(t *testing.T) {\n\tif Two() != 2 {\n\t\tt.Fatal()\n\t}\n}\n"} {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(root, name)), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(root, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		old, new string
		want     outcome
		detail   string
	}{
		{"return 2", "return 1", caught, "./a TestTwo"},
		{"return 3", "return 1", survived, "./a do not notice: a/a.go"},
		{"return 4", "return 1", void, "the text to replace occurs 0 times in a/a.go"},
		{"return", "return 1 +", void, "the text to replace occurs 2 times in a/a.go"},
	} {
		m := mutation{name: "m", rule: "r", file: "a/a.go", old: c.old, new: c.new, tests: []string{"./a"}}
		if got, detail := m.run(t.Context(), root); got != c.want || detail != c.detail {
			t.Errorf("%s to %s: %v %s", c.old, c.new, got, detail)
		}
	}
	limit := testTimeout
	testTimeout = 2 * time.Second
	m := mutation{file: "a/a.go", old: "return 2", new: "select {}", tests: []string{"./a"}}
	if got, detail := m.run(t.Context(), root); got != hung || detail != "./a does not end: TestTwo" {
		t.Errorf("result of a mutation that hangs = %v: %s; want hung", got, detail)
	}
	m.tests = []string{"./b"}
	if got, detail := m.run(t.Context(), root); got != void {
		t.Errorf("result if the unchanged tests time out too = %v: %s; want void", got, detail)
	}
	testTimeout = limit
	m = mutation{file: "a/a.go", old: "return 2", new: "return nobody", tests: []string{"./a"}}
	if got, _ := m.run(t.Context(), root); got != void {
		t.Errorf("result of a mutation that does not compile = %v, want void", got)
	}
}
