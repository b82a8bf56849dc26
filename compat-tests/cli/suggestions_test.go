package cli

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"stadion/compat-tests/harness"
)

var (
	commandName = regexp.MustCompile(`^stadion (?:--server \S+ )?((?:(?:task|deployment|agent|job|context) )?[a-z-]+)`)
	adviceVerb  = regexp.MustCompile(`(?m)^\t(Advice\w+) +AdviceVerb = `)

	suggestionInSource = regexp.MustCompile(`(?:: stadion |commandf\("|withCommand\("[^"]*",\s+")([a-z][a-z -]*)`)

	confirmation = regexp.MustCompile(`(?:\[y/N\]|Type (\S+):) $`)
)

// kindOf returns the kind of a suggested command, such as "deployment wait". The advice of a diagnosis is a separate
// kind, because the server chooses it and the web UI shows it too.
func kindOf(command string, isAdvice bool) string {
	kind := commandName.FindStringSubmatch(command)[1]
	for _, flag := range []string{" --wipe", " --edit"} {
		if isAdvice && strings.Contains(command, flag) {
			kind += flag
		}
	}
	if isAdvice {
		return "advice: " + kind
	}
	return kind
}

// kindsInSource returns the kinds of all suggestions that the product can make.
func kindsInSource(t *testing.T) []string {
	read := func(pattern string) (source string) {
		files, _ := filepath.Glob(pattern)
		for _, file := range files {
			// commands.go holds the examples of the help, which are not suggested in any situation.
			if strings.HasSuffix(file, "_test.go") || filepath.Base(file) == "commands.go" {
				continue
			}
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			source += regexp.MustCompile(`(?m)^\s*//.*`).ReplaceAllString(string(text), "")
		}
		return source
	}
	cli, kinds := read("../../cmd/stadion/cli/*.go")+read("../../cmd/stadion/cli/*/*.go"), map[string]bool{}
	for _, m := range suggestionInSource.FindAllStringSubmatch(cli, -1) {
		kinds[kindOf("stadion "+m[1], false)] = true
	}
	verbs := adviceVerb.FindAllStringSubmatch(read("../../core/*.go"), -1)
	if len(verbs) == 0 || len(kinds) == 0 {
		t.Fatalf("found %d advice verbs and %d suggestions in the source, want some of both", len(verbs), len(kinds))
	}
	templates := read("../../core/format/commands.go")
	for _, verb := range verbs {
		form := regexp.MustCompile(`core\.` + verb[1] + `: +"([^"]+)"`).FindStringSubmatch(templates)
		if form == nil {
			t.Fatalf("core.%s has no entry in format.AdviceCommands", verb[1])
		}
		kinds[kindOf("stadion "+form[1], true)] = true
	}
	return slices.Sorted(maps.Keys(kinds))
}

// follower is a user who runs the commands that stadion suggests.
type follower struct {
	*shell
	url      string
	followed *sync.Map // kinds of the suggestions that were run
}

// suggestion repeats a command line until it suggests a command under the given label, and returns that command.
// replacements holds pairs of a placeholder, such as URL, and its value.
func (f *follower) suggestion(line, label string, replacements ...string) (command string) {
	f.Helper()
	suggested := regexp.MustCompile(regexp.QuoteMeta(label) + `[^:\n]*: (stadion .*)`)
	harness.Await(f.T, limit, line+" to suggest "+label, func() (bool, string) {
		p := f.start(line)
		<-p.exited
		if m := suggested.FindStringSubmatch(p.all.String()); m != nil {
			command, _, _ = strings.Cut(m[1], "   ")
		}
		return command != "", p.all.String()
	})
	f.followed.Store(kindOf(command, strings.HasPrefix(line, "stadion why ")), true)
	return strings.NewReplacer(replacements...).Replace(command)
}

// follow runs a suggested command on a terminal, confirms its prompt, and requires it to succeed.
func (f *follower) follow(line, label string, replacements ...string) {
	f.Helper()
	p := f.terminal(f.suggestion(line, label, replacements...))
	harness.Await(f.T, limit, p.line+" to finish or prompt", func() (bool, string) {
		return p.hasExited() || confirmation.MatchString(p.all.String()), p.screen()
	})
	if m := confirmation.FindStringSubmatch(p.all.String()); m != nil && m[1] != "" {
		p.press(m[1] + "\n")
	} else if m != nil {
		p.press("y\n")
	}
	p.expectExit(0)
}

// deploy writes definitions to apps.json and deploys them with the given flags.
func (f *follower) deploy(flags string, definitions ...string) {
	f.Helper()
	f.write("apps.json", strings.Join(definitions, "\n"))
	f.run("stadion deploy apps.json"+flags, 0)
}

// TestSuggestionsWork_Slow runs every kind of suggested command in a situation in which it is suggested. It fails if the
// source contains a kind of suggestion that no situation covers.
func TestSuggestionsWork_Slow(t *testing.T) {
	t.Parallel()
	harness.RequireProgram(t, "python3")
	url := harness.Dev(t).URL
	var followed, started sync.Map
	var wg sync.WaitGroup
	for name, situation := range situations { // They mostly wait, so they run at once regardless of -parallel.
		wg.Go(func() {
			t.Run(name, func(t *testing.T) {
				defer func() {
					if !t.Skipped() {
						started.Store(name, true)
					}
				}()
				f := &follower{newShell(t, url), url, &followed}
				f.env = append(f.env, `EDITOR=sed -i "s/0[.]01/0.02/; s/exit 1/sleep 1000/; s/\bIS\b/UNLIKE/"`)
				situation(f)
			})
		})
	}
	wg.Wait()
	for name := range situations {
		if _, ok := started.Load(name); !ok || t.Failed() {
			return // Coverage is incomplete if a situation was skipped or not selected by -run.
		}
	}
	for _, kind := range kindsInSource(t) {
		if _, ok := followed.Load(kind); !ok {
			t.Errorf("no situation runs the suggestion %q; add one to situations", kind)
		}
	}
}
