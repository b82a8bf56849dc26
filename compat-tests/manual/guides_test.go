package manual

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

const (
	manualDir     = "../../cmd/stadion/docs"
	clusterGuide  = "clusters.md" // the only page whose commands run containers
	expectTimeout = time.Minute
	retryInterval = 500 * time.Millisecond
)

func TestMain(m *testing.M) { harness.Main(m) }

// TestGuides runs the console blocks of every page that has any.
func TestGuides(t *testing.T) {
	for _, program := range []string{"bash", "curl", "jq", "python3"} {
		harness.RequireProgram(t, program)
	}
	paths, err := filepath.Glob(filepath.Join(manualDir, "*.md"))
	if err != nil || len(paths) == 0 {
		t.Fatalf("Glob(%s) = %v, %v, want the pages of the manual", manualDir, paths, err)
	}
	for _, path := range paths {
		name := filepath.Base(path)
		markdown, err := os.ReadFile(path)
		harness.NoError(t, err)
		p, err := parsePage(string(markdown))
		if name == clusterGuide || (err == nil && !p.hasCommands()) {
			continue
		}
		t.Run(strings.TrimSuffix(name, ".md"), func(t *testing.T) {
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			t.Parallel()
			runPage(t, name, p)
		})
	}
}

// TestClusterGuide runs the guide to clustered databases with the real etcd in Docker.
func TestClusterGuide(t *testing.T) {
	harness.PrepareDockerForCluster(t, "etcd")

	markdown, err := os.ReadFile(filepath.Join(manualDir, clusterGuide))
	harness.NoError(t, err)
	p, err := parsePage(string(markdown))
	harness.NoError(t, err)
	runPage(t, clusterGuide, p)
}

func runPage(t *testing.T, name string, p *page) {
	var failure string
	// This cleanup runs after the one that prints the server's log, so the cause is at the end of the output.
	t.Cleanup(func() {
		if failure != "" {
			t.Log(failure)
		}
	})
	ports := harness.NewPorts(t)
	httpPort, dnsPort := strconv.Itoa(ports.Next(t)), strconv.Itoa(ports.Next(t))
	dir := t.TempDir()
	if i := slices.Index(p.devFlags, "$PWD"); i >= 0 {
		p.devFlags[i] = dir
	}
	p.steps = slices.DeleteFunc(p.steps, func(s step) bool { // the server reads these files when it starts
		i := slices.Index(p.devFlags, s.file)
		if i >= 0 {
			p.devFlags[i] = filepath.Join(dir, s.file)
			harness.NoError(t, os.WriteFile(p.devFlags[i], []byte(s.content), 0o600))
		}
		return i >= 0
	})
	server := harness.Dev(t, append([]string{"--logging_level", "warn", "--gateway_http", "127.0.0.1:" + httpPort,
		"--gateway_dns", "127.0.0.1:" + dnsPort}, p.devFlags...)...)
	sh := startShell(t, dir, server.URL, ":8090", ":"+httpPort, "-p 8053", "-p "+dnsPort)
	for _, s := range p.steps {
		if s.file != "" {
			sh.writeFile(s.file, s.content)
		} else if err := runBlock(sh, s); err != nil {
			failure = fmt.Sprintf("FAILED at %s:%v", name, err)
			t.FailNow()
		}
	}
}

// runBlock runs the commands of a console block. If the block has expectations, it repeats the last command until they
// are met. The error starts with the line number of the command.
func runBlock(sh *shell, s step) error {
	var earlier string
	for i, c := range s.commands {
		checkOutput := i == len(s.commands)-1 && len(s.expect) > 0
		for began := time.Now(); ; time.Sleep(retryInterval) {
			output, exitCode := sh.run(c.script)
			problem := ""
			if exitCode != c.exitCode {
				problem = fmt.Sprintf("exit code is %d, want %d", exitCode, c.exitCode)
			} else if checkOutput {
				problem = unmetExpectation(s, earlier+output)
			}
			if problem == "" {
				sh.t.Logf("line %d (%.1fs)\n$ %s\n%s", c.line, time.Since(began).Seconds(), c.script, output)
				earlier += output
				break
			}
			if !checkOutput || time.Since(began) > expectTimeout {
				return fmt.Errorf("%d: %s\n$ %s\n%s", c.line, problem, c.script, output)
			}
		}
	}
	return nil
}

// unmetExpectation describes the first expectation of the block that output does not match, or returns "".
func unmetExpectation(s step, output string) string {
	for _, pattern := range s.expect {
		if !pattern.MatchString(output) {
			return fmt.Sprintf("the output of the block does not match %s", pattern)
		}
	}
	return ""
}

func TestRunBlockReportsFailures(t *testing.T) {
	sh := startShell(t, t.TempDir(), "http://127.0.0.1:1")
	for script, want := range map[string]string{
		"$ x=localhost:8080\n$ test $x = 127.0.0.1:1\n$ (exit 4) # exits with 4\n```": "",
		"$ echo >>lines; wc -l <lines\n```\n<!-- expect: ^3$ -->":                     "",
		"$ true\n$ echo oops; false\n$ true\n```":                                     "3: exit code is 1, want 0",
		"$ true # exits with 2\n```":                                                  "2: exit code is 0, want 2",
	} {
		p, err := parsePage("```console\n" + script)
		harness.NoError(t, err)
		got := ""
		if err := runBlock(sh, p.steps[0]); err != nil {
			got, _, _ = strings.Cut(err.Error(), "\n")
		}
		if got != want {
			t.Errorf("runBlock(%q) = %q, want %q", script, got, want)
		}
	}
}
