package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// testTimeout is the timeout for the tests of one package. A timeout counts as catching the mutation.
var testTimeout = 5 * time.Minute

// outcome is the result of one mutation.
type outcome int8

const (
	caught outcome = iota
	hung           // the tests timed out, which counts as caught
	survived
	void // the mutation does not match the source or does not build, or its tests never finish in time
)

func (o outcome) String() string { return [...]string{"caught", "hung", "SURVIVED", "VOID"}[o] }

func main() {
	run := flag.String("run", "", "run only the mutations whose name or rule matches this pattern")
	skip := flag.String("skip", "^$", "skip the mutations whose name matches this pattern")
	jobs := flag.Int("j", 1, "concurrent mutations; stay below the core count, because timeouts count as caught")
	flag.Parse()
	only, err1 := regexp.Compile(*run)
	not, err2 := regexp.Compile(*skip)
	if err := errors.Join(err1, err2); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	root, err := findRoot()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	var chosen []mutation
	for _, m := range mutations {
		if (only.MatchString(m.name) || only.MatchString(m.rule)) && !not.MatchString(m.name) {
			chosen = append(chosen, m)
		}
	}
	if !report(ctx, root, chosen, *jobs) {
		os.Exit(1)
	}
}

// report runs the mutations, prints each outcome as it arrives, and finishes with a summary that names the hung,
// surviving and void mutations. It returns true if all mutations ran and were caught. After an
// interrupt, the summary covers the mutations that had finished.
func report(ctx context.Context, root string, chosen []mutation, jobs int) bool {
	var (
		mu    sync.Mutex
		names = map[outcome][]string{}
		next  = make(chan mutation)
		wg    sync.WaitGroup
	)
	for range max(jobs, 1) {
		wg.Go(func() {
			for m := range next {
				began := time.Now()
				o, detail := m.run(ctx, root)
				if ctx.Err() != nil {
					continue
				}
				mu.Lock()
				names[o] = append(names[o], m.name)
				fmt.Printf("%-8s  %-42s %-14s %4.0f s  %s\n", o, m.name, m.rule, time.Since(began).Seconds(), detail)
				mu.Unlock()
			}
		})
	}
	for _, m := range chosen {
		next <- m
	}
	close(next)
	wg.Wait()
	tried := 0
	for _, n := range names {
		tried += len(n)
	}
	detected := len(names[caught]) + len(names[hung])
	fmt.Printf("tried %d of %d, caught %d, %d of these because the tests timed out\n", tried,
		len(chosen), detected, len(names[hung]))
	for _, o := range []outcome{hung, survived, void} {
		if len(names[o]) > 0 {
			fmt.Printf("%s: %s\n", o, strings.Join(names[o], "; "))
		}
	}
	return detected > 0 && detected == len(chosen)
}

// findRoot searches the parent directories for the root of the server's module.
func findRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for ; ; dir = filepath.Dir(dir) {
		text, err := os.ReadFile(filepath.Join(dir, "go.mod"))
		if err == nil && strings.HasPrefix(string(text), "module stadion\n") {
			return dir, nil
		}
		if dir == filepath.Dir(dir) {
			return "", errors.New("the stadion module was not found in any parent directory")
		}
	}
}

// mutate returns the content of the file with the mutation applied.
func (m mutation) mutate(root string) ([]byte, error) {
	text, err := os.ReadFile(filepath.Join(root, m.file))
	if err != nil {
		return nil, err
	}
	found := layoutInsensitivePattern(m.old).FindAllIndex(text, -1)
	if len(found) != 1 {
		return nil, fmt.Errorf("the text to replace occurs %d times in %s", len(found), m.file)
	}
	at := found[0]
	at[0] = len(text) - len(bytes.TrimLeft(text[at[0]:], " \t\n")) // A leading line break may terminate the previous statement.
	return slices.Concat(text[:at[0]], []byte(m.new), text[at[1]:]), nil
}

var (
	space   = regexp.MustCompile(`\s+`)
	opening = regexp.MustCompile(`\\[({[]`)
)

// layoutInsensitivePattern returns a pattern that matches code regardless of its line breaks.
func layoutInsensitivePattern(code string) *regexp.Regexp {
	quoted := opening.ReplaceAllString(regexp.QuoteMeta(code), `$0\s*`)
	return regexp.MustCompile(space.ReplaceAllLiteralString(quoted, `\s+`))
}

// run applies the mutation and runs its tests.
func (m mutation) run(ctx context.Context, root string) (outcome, string) {
	text, err := m.mutate(root)
	if err != nil {
		return void, err.Error()
	}
	overlay, clean, err := overlay(filepath.Join(root, m.file), text)
	if err != nil {
		return void, err.Error()
	}
	defer clean()
	for _, selection := range m.tests {
		p, pattern, _ := strings.Cut(selection, " ")
		test := []string{"test", "-vet=off", "-ldflags=-s -w", "-count=1", "-failfast", "-timeout", testTimeout.String(), "-run", pattern}
		out, err := goTool(ctx, root, append(test, "-overlay", overlay, p)...)
		if strings.Contains(out, "[build failed]") || strings.Contains(out, "[setup failed]") {
			return void, "does not build: " + out
		}
		switch {
		case err != nil && strings.Contains(out, "panic: test timed out"):
			// On a slow machine, every mutation would seem to hang.
			if _, err := goTool(ctx, root, append(test, p)...); err != nil {
				return void, p + " does not pass without the mutation either"
			}
			return hung, p + " does not end: " + firstRunning(out)
		case err != nil:
			return caught, p + " " + firstFailure(out)
		}
	}
	return survived, strings.Join(m.tests, " ") + " do not notice: " + m.file
}

// overlay writes a configuration for go's -overlay flag that replaces file with text. It returns the path of the
// configuration and a cleanup function.
func overlay(file string, text []byte) (name string, cleanup func(), err error) {
	dir, err := os.MkdirTemp("", "mutation-")
	if err != nil {
		return "", nil, err
	}
	cleanup = func() { _ = os.RemoveAll(dir) }
	replacement := filepath.Join(dir, filepath.Base(file))
	name = filepath.Join(dir, "overlay.json")
	table, err := json.Marshal(map[string]any{"Replace": map[string]string{file: replacement}})
	err = errors.Join(err, os.WriteFile(replacement, text, 0o600), os.WriteFile(name, table, 0o600))
	if err != nil {
		cleanup()
		return "", nil, err
	}
	return name, cleanup, nil
}

func goTool(ctx context.Context, root string, args ...string) (string, error) {
	c := exec.CommandContext(ctx, "go", args...)
	c.Dir = root
	out, err := c.CombinedOutput()
	return string(out), err
}

// failure matches the name of a failed test or subtest.
var failure = regexp.MustCompile(`(?m)^\s*--- FAIL: (\S+)`)

// running matches the name of a test that was running when the timeout expired.
var running = regexp.MustCompile(`(?m)^\s+(Test\S+) \(`)

func firstRunning(out string) string {
	if r := running.FindStringSubmatch(out); r != nil {
		return r[1]
	}
	return "(unknown test)"
}

func firstFailure(out string) string {
	name := ""
	for _, f := range failure.FindAllStringSubmatch(out, -1) {
		if name == "" || strings.HasPrefix(f[1], name+"/") {
			name = f[1]
		}
	}
	switch {
	case name != "":
		return name
	case strings.Contains(out, "panic:"):
		return "(panic)"
	}
	return strings.TrimSpace(out[max(0, len(out)-200):])
}
