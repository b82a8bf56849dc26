package manual

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

const commandTimeout = 2 * time.Minute

// shell is a bash process that runs one command at a time and keeps its state between commands.
type shell struct {
	t         *testing.T
	dir       string // initial working directory
	scratch   string // holds the script and the output of each command
	count     int    // number of commands started
	stdin     io.Writer
	exitCodes chan int          // closed when bash exits
	addresses *strings.Replacer // maps the default address to the server under test
}

// startShell starts bash in the given directory. Its process group is killed when the test finishes. The
// replacements are pairs of a string in the commands and its substitute.
func startShell(t *testing.T, dir, serverURL string, replacements ...string) *shell {
	t.Helper()
	address := strings.TrimPrefix(serverURL, "http://")
	s := &shell{t: t, dir: dir, scratch: t.TempDir(), exitCodes: make(chan int, 1),
		addresses: strings.NewReplacer(append(replacements, "127.0.0.1:8080", address, "localhost:8080", address)...)}
	home, bin := t.TempDir(), t.TempDir()
	harness.KillLeftovers(t, s.dir)
	harness.KillLeftovers(t, home)
	binary, err := filepath.Abs(harness.Binary(t))
	harness.NoError(t, err)
	harness.NoError(t, os.Symlink(binary, filepath.Join(bin, "stadion")))

	bash := exec.Command("bash", "--noprofile", "--norc")
	bash.Dir, bash.SysProcAttr = s.dir, &syscall.SysProcAttr{Setpgid: true}
	bash.Env = []string{"PATH=" + bin + ":" + os.Getenv("PATH"), "HOME=" + home, "STADION_URL=" + serverURL,
		"LANG=C.UTF-8", "BROWSER=true"}
	s.stdin, err = bash.StdinPipe()
	harness.NoError(t, err)
	stdout, err := bash.StdoutPipe()
	harness.NoError(t, err)
	harness.NoError(t, bash.Start())
	go func() {
		defer close(s.exitCodes)
		for lines := bufio.NewScanner(stdout); lines.Scan(); {
			if code, err := strconv.Atoi(lines.Text()); err == nil {
				s.exitCodes <- code
			}
		}
	}()
	t.Cleanup(func() {
		_ = syscall.Kill(-bash.Process.Pid, syscall.SIGKILL)
		_ = bash.Wait()
	})
	return s
}

// run returns the combined output and the exit code of a script. It fails the test if the script does not finish.
func (s *shell) run(script string) (output string, exitCode int) {
	s.t.Helper()
	s.count++
	path := filepath.Join(s.scratch, strconv.Itoa(s.count))
	harness.NoError(s.t, os.WriteFile(path, []byte(s.addresses.Replace(script)+"\n"), 0o600))
	_, err := fmt.Fprintf(s.stdin, "source %q </dev/null >%q 2>&1; echo $?\n", path, path+".out")
	harness.NoError(s.t, err)
	finished := false
	select {
	case exitCode, finished = <-s.exitCodes:
	case <-time.After(commandTimeout):
	}
	data, err := os.ReadFile(path + ".out")
	harness.NoError(s.t, err)
	if !finished {
		s.t.Fatalf("the command closed the shell or did not finish within %s:\n$ %s\n%s", commandTimeout, script, data)
	}
	return string(data), exitCode
}

func (s *shell) writeFile(name, content string) {
	s.t.Helper()
	path := filepath.Join(s.dir, name)
	harness.NoError(s.t, os.MkdirAll(filepath.Dir(path), 0o755))
	harness.NoError(s.t, os.WriteFile(path, []byte(s.addresses.Replace(content)), 0o644))
}
