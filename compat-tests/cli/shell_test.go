package cli

import (
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/creack/pty"

	"stadion/compat-tests/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }

// limit is the timeout for every wait.
const limit = 2 * time.Minute

// shell is a user session in an empty directory with stadion in the PATH.
type shell struct {
	*testing.T
	dir string
	env []string
}

func newShell(t *testing.T, server string) *shell {
	home := t.TempDir()
	installWrapper(t, home)
	return &shell{t, t.TempDir(), []string{"PATH=" + home + ":" + os.Getenv("PATH"), "HOME=" + home, "TMPDIR=" + home,
		"TERM=xterm", "STADION_URL=" + server, "GORACE=" + os.Getenv("GORACE")}}
}

// startServerAndShell starts a server and returns its URL and a shell that is logged in to it as ben.
func startServerAndShell(t *testing.T, flags ...string) (*shell, string) {
	t.Parallel()
	s := harness.Dev(t, append(flags, "--cluster_name", "production", "--http_credentials", "ben:s3cret")...)
	return newShell(t, strings.Replace(s.URL, "//", "//ben:s3cret@", 1)), s.URL
}

func (s *shell) write(name, text string) {
	if err := os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600); err != nil {
		s.Fatal(err)
	}
}

// output collects the output of a process and is safe for concurrent use.
type output struct {
	mu   sync.Mutex
	text strings.Builder
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.Write(p)
}

// String returns the output without the flag that the wrapper has added, so that a test can expect the commands as they are typed.
func (o *output) String() string { return serverFlag.ReplaceAllString(o.raw(), "stadion ") }

func (o *output) raw() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.text.String()
}

// process is a running command line.
type process struct {
	*testing.T
	cmd         *exec.Cmd
	line        string
	stdout, all output
	keyboard    io.Writer
	exited      chan struct{}
}

func (s *shell) process(line string) *process {
	ctx, cancel := context.WithTimeout(s.Context(), limit)
	s.Cleanup(cancel)
	p := &process{T: s.T, cmd: exec.CommandContext(ctx, "sh", "-c", line), line: line, exited: make(chan struct{})}
	p.cmd.Dir, p.cmd.Env, p.cmd.SysProcAttr = s.dir, s.env, &syscall.SysProcAttr{Setsid: true}
	p.cmd.Cancel = func() error { return syscall.Kill(-p.cmd.Process.Pid, syscall.SIGKILL) }
	s.Cleanup(p.checkSuggestions)
	return p
}

// start runs a command line without a terminal, as a CI pipeline would.
func (s *shell) start(line string) *process {
	p := s.process(line)
	p.cmd.Stdout, p.cmd.Stderr = io.MultiWriter(&p.stdout, &p.all), &p.all
	if err := p.cmd.Start(); err != nil {
		s.Fatal(err)
	}
	go func() {
		_ = p.cmd.Wait()
		close(p.exited)
	}()
	return p
}

const columns = 110

// terminal runs a command line on a pseudo-terminal.
func (s *shell) terminal(line string) *process {
	p := s.process(line)
	tty, err := pty.StartWithSize(p.cmd, &pty.Winsize{Rows: 40, Cols: columns})
	if err != nil {
		s.Fatal(err)
	}
	p.keyboard = tty
	go func() {
		_, _ = io.Copy(&p.all, tty)
		_ = p.cmd.Wait()
		_ = tty.Close()
		close(p.exited)
	}()
	return p
}

func (p *process) await(text string) *process {
	p.Helper()
	harness.Await(p.T, limit, p.line+" to say "+text, func() (bool, string) {
		return strings.Contains(p.all.String(), text) || p.hasExited(), p.all.String()
	})
	if !strings.Contains(p.all.String(), text) {
		p.Fatalf("$ %s\n%s\nexited without printing %q", p.line, p.all.String(), text)
	}
	return p
}

func (p *process) hasExited() bool {
	select {
	case <-p.exited:
		return true
	default:
		return false
	}
}

const ctrlC = "\x03"

func (p *process) press(keys string) *process {
	_, _ = io.WriteString(p.keyboard, keys) // the test checks the effect of the keys instead
	return p
}

// expectExit waits for the process, checks its exit code, and checks that the output matches each pattern. A pattern that
// starts with "!" must not match.
func (p *process) expectExit(code int, patterns ...string) *process {
	p.Helper()
	<-p.exited
	p.Logf("$ %s\n%s", p.line, p.screen())
	if got := p.cmd.ProcessState.ExitCode(); got != code {
		p.Fatalf("exit code %d, want %d", got, code)
	}
	for _, pattern := range append(patterns, "!s3cret") {
		text, absent := strings.CutPrefix(pattern, "!")
		if regexp.MustCompile("(?m)"+text).MatchString(p.all.String()) == absent {
			p.Errorf("the output does not match %q", pattern)
		}
	}
	return p
}

// run combines start and exits, and returns stdout.
func (s *shell) run(line string, code int, patterns ...string) string {
	s.Helper()
	return strings.TrimSpace(s.start(line).expectExit(code, append(patterns, "!\x1b")...).stdout.String())
}

// until repeats a command line until its output matches pattern.
func (s *shell) until(line, pattern string) {
	s.Helper()
	harness.Await(s.T, limit, line+" to match "+pattern, func() (bool, string) {
		p := s.start(line)
		<-p.exited
		return regexp.MustCompile("(?m)" + pattern).MatchString(p.all.String()), p.all.String()
	})
}

var (
	invisible = regexp.MustCompile("\x1b\\[\\d+m|\r")
	erase     = regexp.MustCompile("^.*\x1b\\[(\\d+)A\x1b\\[J")
)

// screen returns the final content of the terminal, after applying erase sequences.
func (p *process) screen() string {
	var lines []string
	for line := range strings.Lines(invisible.ReplaceAllString(p.all.String(), "")) {
		if m := erase.FindStringSubmatch(line); m != nil {
			n, _ := strconv.Atoi(m[1])
			lines, line = lines[:len(lines)-n], line[len(m[0]):]
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "")
}
