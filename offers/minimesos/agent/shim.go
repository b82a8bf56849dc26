package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// reportFD is the file descriptor on which the shim reports to the agent that the task has started.
	reportFD = 3
	// exitShimFailed and exitShimNotNeeded are exit codes of the shim itself.
	exitShimFailed    = 70
	exitShimNotNeeded = 71
	// orphansTimeout limits the time spent killing orphans. An orphan is a process that left the task's process group
	// and was reparented to the shim.
	orphansTimeout = 5 * time.Second
	// groupTimeout is how long the shim waits for the task's process group to exit after SIGKILL, before it scans for
	// other leftover processes.
	groupTimeout = time.Second
	// anyChild is the argument of wait4 that selects all children.
	anyChild = -1
)

// shimSpec is the content of the shim's spec file.
type shimSpec struct {
	Dir     string      `json:"dir"` // checkpoint directory of the task
	Process processSpec `json:"process"`
}

// ShimMain runs the shim and returns its exit code. The shim is an intermediate process that lets a task outlive the
// agent. It starts the task, reaps all of the task's processes and records the exit status. The only argument is the
// path of the spec file. The program that embeds the agent must call ShimMain when it is run with the Config.Helper
// command line. Agent.reclaim uses the same command line with reclaimArgument.
func ShimMain(args []string) int {
	unix.CloseOnExec(reportFD)
	// Signals meant for the agent's terminal must not terminate the shim or its task. The shim catches these signals
	// instead of ignoring them, because a child process inherits ignored signals, and the task must not ignore SIGTERM.
	caught := make(chan os.Signal, 1)
	signal.Notify(caught, syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM, syscall.SIGQUIT, syscall.SIGPIPE)

	if err := runShim(args); err != nil {
		fmt.Fprintln(os.Stderr, err)
		if errors.Is(err, errNotClaimed) {
			return exitShimNotNeeded
		}
		return exitShimFailed
	}
	return 0
}

var errNotClaimed = errors.New("the task was abandoned before it started")

func runShim(args []string) error {
	if len(args) != 1 {
		return fmt.Errorf("expected the spec file as the only argument, got %d arguments", len(args))
	}
	if args[0] == reclaimArgument {
		return reclaimInContainer()
	}

	var spec shimSpec
	found, err := readJSON(args[0], &spec)
	if err != nil {
		return fmt.Errorf("reading the spec: %w", err)
	}
	if !found {
		return fmt.Errorf("spec file %s does not exist", args[0])
	}

	self, err := selfID()
	if err != nil {
		return err
	}
	won, err := claimTask(spec.Dir, self)
	if err != nil {
		return fmt.Errorf("claiming the task: %w", err)
	}
	if !won {
		return errNotClaimed
	}

	// Adopt the task's orphaned descendants, even those that left its session.
	if err := becomeSubreaper(); err != nil {
		return fmt.Errorf("becoming a child subreaper: %w", err)
	}

	status := execFailedStatus
	id, startErr := startProcess(spec.Process)
	if startErr == nil {
		if err := writeJSON(filepath.Join(spec.Dir, processFile), id); err != nil {
			return errors.Join(fmt.Errorf("recording the process: %w", err), id.killSession())
		}
	}
	reportStarted(id)

	if startErr == nil {
		status, err = reapUntil(id)
		if err != nil {
			return err
		}
		killOrphans(self.PID, id.PID)
	}
	return writeJSON(filepath.Join(spec.Dir, exitFile), exitRecord{Status: status})
}

func selfID() (processID, error) {
	st, err := readStat(os.Getpid())
	if err != nil {
		return processID{}, fmt.Errorf("reading the shim's start time: %w", err)
	}
	return processID{PID: st.pid, Start: st.start, Boot: bootID()}, nil
}

// reportStarted sends the ID of the started process to the agent. A zero ID means that the command could not be executed.
func reportStarted(id processID) {
	f := os.NewFile(reportFD, "report")
	defer func() { _ = f.Close() }()
	if b, err := json.Marshal(id); err == nil {
		_, _ = f.Write(append(b, '\n'))
	}
}

// reapUntil reaps children until the task's main process exits, and returns that process's raw wait status. It kills
// the task's process group before it reaps the main process. The group ID is the PID of the main process, and that PID
// could be reused once the process is reaped.
func reapUntil(id processID) (int, error) {
	for {
		err := waitForAnyChild()
		if errors.Is(err, syscall.EINTR) {
			continue
		}
		if err != nil {
			return 0, fmt.Errorf("waiting for the task: %w", err)
		}

		st, statErr := readStat(id.PID)
		if statErr != nil || !st.isDead() {
			reapOrphans(id.PID)
			continue
		}

		_ = syscall.Kill(-id.PID, syscall.SIGKILL)
		status, ok := reap(id.PID)
		if !ok {
			return 0, fmt.Errorf("no wait status for process %d", id.PID)
		}
		return status, nil
	}
}

// reapOrphans reaps all exited children, skipping the given PID.
func reapOrphans(skipPID int) {
	self := os.Getpid()
	for _, st := range allStats() {
		if st.ppid == self && st.pid != skipPID && st.isDead() {
			reap(st.pid)
		}
	}
}

// killOrphans kills and reaps the processes that the task left behind. The shim is the subreaper of these processes, so
// none remain once the shim has no children. Usually, they all belong to the task's process group, which has already
// been killed. killOrphans therefore waits for that group first, and runs the expensive scan of /proc only if other
// children remain.
func killOrphans(self, group int) {
	for deadline := time.Now().Add(groupTimeout); reapExited(-group) && time.Now().Before(deadline); {
		time.Sleep(killPollInterval)
	}

	for deadline := time.Now().Add(orphansTimeout); reapExited(anyChild) && time.Now().Before(deadline); {
		for _, st := range allStats() {
			// The children of a killed process are reparented to the shim and found by the next scan.
			if st.ppid == self {
				_ = syscall.Kill(st.pid, syscall.SIGKILL)
			}
		}
		time.Sleep(killPollInterval)
	}
}

// reapExited reaps any exited children that match pid (as in wait4), and reports whether a matching child is still
// running.
func reapExited(pid int) (isAnyRunning bool) {
	for {
		reaped, err := syscall.Wait4(pid, nil, syscall.WNOHANG, nil)
		if reaped <= 0 && !errors.Is(err, syscall.EINTR) {
			return err == nil
		}
	}
}
