package cli

import (
	"flag"
	"os"
	"regexp"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the recording in the CLI's README, and the transcripts in testdata")

const readme = "../../cmd/stadion/cli/README.md"

// These patterns match the output that varies between runs: times, ports, random IDs, and the resulting column widths and line wraps.
var (
	varying = regexp.MustCompile(`(?i)just now|at the same time|\d+ (s|min)\b( ago| earlier)?|` +
		`\d+ \w{3} \d\d:\d\d:\d\d|\b[0-9a-f]{5}([0-9a-f]{3}|\.\d+)?\b|` +
		`instance-[0-9a-f-]+|:\d+\b|\d{4}-\d\d-\d\dT[\d:.]+Z`)
	blanks = regexp.MustCompile(` *\n? +`)
)

func stableOutput(text string) string {
	return blanks.ReplaceAllString(varying.ReplaceAllString(text, "…"), " ")
}

// U-09, U-30, U-32: when the README's commands run in a terminal, they print the output that the README shows.
func TestRecording(t *testing.T) {
	s, _ := startServerAndShell(t)
	s.write("checkout.json", checkout("2.7.4", serves))
	s.write("checkout-new.json", checkout("2.8.0", crashes))
	s.write("train.json", `{"id":"/data/train","cmd":"sleep 1000","cpus":0.01,"mem":32,
		"labels":{"STADION_VERSION":"0.9.1"},"constraints":[["rack","IS","r1"]]}`)
	s.run("stadion deploy train.json --wait=false && stadion deploy checkout.json"+wait, 0)
	s.until("stadion why train", `Waiting(?s:.*)rack`)
	text, err := os.ReadFile(readme)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, _ := strings.Cut(string(text), "```console\n")
	want, after, _ := strings.Cut(rest, "```")
	var screens []string
	for line := range strings.Lines(want) {
		if command, ok := strings.CutPrefix(line, "$ "); ok {
			p := s.terminal(command)
			harness.Await(t, limit, command, func() (bool, string) {
				return p.hasExited() || strings.HasSuffix(p.all.String(), "[y/N] "), p.screen()
			})
			<-p.press("y\n").exited
			screens = append(screens, line+p.screen())
		}
	}
	got := strings.Join(screens, "\n")
	if *rewrite {
		if err := os.WriteFile(readme, []byte(before+"```console\n"+got+"```"+after), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if got == "" || stableOutput(got) != stableOutput(want) {
		t.Errorf("the recording differs; run with -rewrite and read the diff:\n%s", got)
	}
}
