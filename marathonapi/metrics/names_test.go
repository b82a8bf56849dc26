package metrics

import (
	"flag"
	"os"
	"path/filepath"
	"sort"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "regenerate testdata/*.txt from the registry")

// golden sorts lines and compares them with a golden file.
func golden(t *testing.T, name string, lines []string) {
	t.Helper()
	sort.Strings(lines)
	got, path := strings.Join(lines, "\n")+"\n", filepath.Join("testdata", name)
	if *rewrite {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(want)) {
		if !strings.Contains("\n"+got, "\n"+line) {
			t.Errorf("%s: gone: %s", name, line)
		}
	}
	for line := range strings.Lines(got) {
		if !strings.Contains("\n"+string(want), "\n"+line) {
			t.Errorf("%s: new: %s", name, line)
		}
	}
}

// TestSeries checks the exact type of every metric family and the name and labels of every series. Dashboards and
// alerts depend on them, so removing a line is a breaking change.
func TestSeries(t *testing.T) {
	r := New("marathon")
	var lines []string
	for _, line := range strings.Split(text(t, r), "\n") {
		if !strings.Contains(line, "marathon_") {
			continue // process metrics from client_golang
		}
		if rest, typed := strings.CutPrefix(line, "# TYPE "); typed {
			lines = append(lines, "type "+rest)
		} else if at := strings.LastIndexByte(line, ' '); at > 0 && line[0] != '#' {
			lines = append(lines, line[:at])
		}
	}
	golden(t, "series.txt", lines)
}

// TestReported checks the metric names sent to StatsD and DataDog.
func TestReported(t *testing.T) {
	r := New("marathon")
	var lines []string
	r.eachValue(func(name string, _ float64) { lines = append(lines, name) })
	golden(t, "reported.txt", lines)
}
