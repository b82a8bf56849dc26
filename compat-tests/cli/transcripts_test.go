package cli

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// webAndWorker resembles the example shop, but needs no Docker. The web app fails its first checks, as a real one does.
const webAndWorker = `
id: /shop/web
instances: 2
cpus: 0.01
mem: 64
cmd: |
  echo "Starting version $TAG"
  [ $TAG != crash ] || { echo "KeyError: 'DATABASE_URL'" >&2; exit 1; }
  [ $TAG != deaf ] || exec sleep 1000
  sleep 2
  exec python3 -m http.server --bind 127.0.0.1 $PORT0
env: {TAG: "${var.tag}"}
constraints: [[hostname, UNLIKE, "${var.avoid}"]]
healthChecks: [{protocol: HTTP, intervalSeconds: 2, timeoutSeconds: 1}]
---
id: /shop/worker
instances: 2
cpus: 0.01
mem: 16
cmd: exec sleep 1000
env: {TAG: "${var.tag}"}
`

var (
	clock = regexp.MustCompile(`(?m)^\d\d:\d\d:\d\d `)
	// progressLine matches the lines whose presence and order depend on the moments at which the command polls.
	progressLine = regexp.MustCompile(`^/shop/\w+: |^Roll back to`)
	// usualProgress matches all progress that a good release may print.
	usualProgress = regexp.MustCompile(`^/shop/\w+: (\d of 2 new instances ready(, watching for failures)?|done)\n`)
	// crashDetails matches the evidence that depends on how soon the instances crash.
	crashDetails = regexp.MustCompile(`\d new instances? (failed. An instance exited with code 1).*`)
)

// U-32: a pipeline's log of a release equals the transcript in testdata, apart from the timing of its progress.
func TestTranscripts(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, flags    string
		code, maxLines int
	}{
		{"good", "--var tag=2 --var avoid=none", 0, 6},
		{"crash", "--var tag=crash --var avoid=none", 1, 20},
		{"closed-port", "--var tag=deaf --var avoid=none --timeout 15s", 1, 20},
		{"no-agent", "--var tag=2 --var avoid=127.0.0.1 --timeout 15s", 1, 20},
	} {
		t.Run(c.name, func(t *testing.T) {
			s, _ := startServerAndShell(t)
			s.write("shop.yaml", webAndWorker)
			s.run("stadion deploy shop.yaml --var tag=1 --var avoid=none"+wait, 0)

			output := s.start("stadion deploy shop.yaml --steady 2s " + c.flags).expectExit(c.code).all.String()
			lines := slices.Collect(strings.Lines(clock.ReplaceAllString(output, "")))
			if len(lines) > c.maxLines {
				t.Errorf("the output has %d lines, want at most %d", len(lines), c.maxLines)
			}
			for n, line := range lines {
				if slices.Contains(lines[:n], line) {
					t.Errorf("the line %q is repeated", line)
				}
			}

			ignored := progressLine
			if c.code == 0 {
				ignored = usualProgress
			}
			compareTranscript(t, "testdata/release-"+c.name+".txt", strings.Join(lines, ""), ignored)
		})
	}
}

func compareTranscript(t *testing.T, file, got string, ignored *regexp.Regexp) {
	if *rewrite {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}

	stableLines := func(text string) []string {
		text = crashDetails.ReplaceAllString(stableOutput(text), "$1")
		return slices.DeleteFunc(slices.Collect(strings.Lines(text)), ignored.MatchString)
	}
	if !slices.Equal(stableLines(got), stableLines(string(want))) {
		t.Errorf("the output differs from %s; run with -rewrite and read the diff", file)
	}
}
