package incidents

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the transcripts in testdata")

// TestTranscripts compares the whole output of the commands that users read most with the files in testdata. The lines of a file
// have the following meanings:
//
//	# TEXT         is a comment.
//	> stage ROW    deploys the shop of a row of the table, and lets it serve until the row's start. It must be the first step.
//	> begin        starts the row's event and fault.
//	> wait 2m      lets simulated time pass.
//	$ stadion ...  runs a command. The argument "-" supplies the next version of /shop/web.
//
// All other lines are output. After a change of the output, run the test with -rewrite and read the diff.
func TestTranscripts(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("found no transcripts: %v", err)
	}

	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			t.Parallel()

			want, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}

			var got string
			synctest.Test(t, func(t *testing.T) { got = replayTranscript(t, string(want)) })

			if *rewrite {
				if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			} else if got != string(want) {
				t.Errorf("the output differs from %s; run with -rewrite and read the diff:\n%s", file, got)
			}
		})
	}
}

// replayTranscript performs the steps of a transcript, and returns the transcript with the current output.
func replayTranscript(t *testing.T, transcript string) string {
	var p *play
	var out strings.Builder
	for line := range strings.Lines(transcript) {
		kind, step, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		if kind != "#" && kind != ">" && kind != "$" {
			continue
		}
		out.WriteString(line)

		verb, argument, _ := strings.Cut(step, " ")
		switch {
		case kind == "#":
		case verb == "stage":
			p = newTranscriptPlay(t, argument)
			t.Cleanup(p.open())
			p.awaitStart()
		case verb == "begin":
			p.begin()
		case verb == "wait":
			d, err := time.ParseDuration(argument)
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(d)
		case verb == "stadion":
			out.WriteString(p.transcribe(strings.Fields(argument)) + "\n")
		default:
			t.Fatalf("unknown step %q", line)
		}
	}
	return strings.TrimRight(out.String(), "\n") + "\n"
}

// newTranscriptPlay returns a play of the named row in the group /shop, so that a new row in the table renames no app.
func newTranscriptPlay(t *testing.T, name string) *play {
	row := findRow(name, 3*minute)
	p := newPlay(t, newSimulation(t, &row), &row, Options{Site: Busy})
	p.group, p.db, p.bystander, p.apps = "/shop", "/shop/db", "/blog", []string{"/shop/web"}
	return p
}

// transcribe runs a command, and returns its output and any exit code other than 0.
func (p *play) transcribe(args []string) string {
	var stdin string
	if slices.Contains(args, "-") {
		stdin = p.nextVersion()
	}
	output, code := p.world.Run(stdin, args...)

	// The server's address differs in each run.
	host := p.world.(*simulation).host
	output = strings.NewReplacer(" --server https://"+host, "", host, "stadion.example").Replace(output)

	if code != 0 {
		output += fmt.Sprintf("[exit code %d]\n", code)
	}
	return output
}
