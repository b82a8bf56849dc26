package harness

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"
)

// TaskProcess is a process that belongs to a task in a work directory.
type TaskProcess struct {
	Pid     int
	TaskID  string // empty if the environment of the process names no task
	Command string
}

func (p TaskProcess) String() string {
	return fmt.Sprintf("pid %d task %s: %s", p.Pid, p.TaskID, p.Command)
}

// Processes lists the live processes of the tasks whose sandboxes are under dir. It identifies them by their
// environment or working directory. The list includes the agent's task shims and executors, which have no task ID.
func Processes(dir string) ([]TaskProcess, error) {
	dir, err := filepath.EvalSymlinks(dir)
	if os.IsNotExist(err) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil, err
	}
	var out []TaskProcess
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil || pid == os.Getpid() {
			continue
		}
		if p, ok := taskProcess(pid, dir); ok {
			out = append(out, p)
		}
	}
	return out, nil
}

// taskProcess inspects one process and reports whether it belongs to a task under dir. Zombies and processes that have
// exited do not.
func taskProcess(pid int, dir string) (TaskProcess, bool) {
	procDir := fmt.Sprintf("/proc/%d/", pid)
	command, environ, ok := readCommandAndEnv(procDir)
	if !ok {
		return TaskProcess{}, false
	}
	args := strings.Split(strings.TrimSuffix(string(command), "\x00"), "\x00")
	p := TaskProcess{Pid: pid, Command: strings.Join(args, " ")}
	cwd, _ := os.Readlink(procDir + "cwd")
	inside := strings.HasPrefix(cwd, dir+"/")
	for _, kv := range strings.Split(string(environ), "\x00") {
		switch key, value, _ := strings.Cut(kv, "="); key {
		case "MESOS_SANDBOX":
			inside = inside || strings.HasPrefix(value, dir+"/")
		case "MESOS_TASK_ID":
			p.TaskID = value
		}
	}
	if len(args) > 1 && args[1] == "task-shim" {
		p.TaskID = ""
		inside = inside || strings.HasPrefix(args[len(args)-1], dir+"/")
	}
	if strings.HasPrefix(filepath.Base(args[0]), "mesos-") { // a real executor has the environment of its task
		p.TaskID = ""
	}
	if args[0] == "mesos-io-switchboard" { // only its open log files reveal its sandbox
		inside = hasOpenFileUnder(procDir, dir)
	}
	return p, inside
}

func hasOpenFileUnder(procDir, dir string) bool {
	descriptors, _ := filepath.Glob(procDir + "fd/*") // the pattern is valid
	return slices.ContainsFunc(descriptors, func(fd string) bool {
		file, err := os.Readlink(fd)
		return err == nil && strings.HasPrefix(file, dir+"/")
	})
}

// readCommandAndEnv reads the arguments and the environment of a process. Both are empty during an exec, which can happen at any
// time, even after the task was reported as running, so it retries in that case. It returns false for zombies,
// kernel threads, processes that have exited and processes of other users.
func readCommandAndEnv(procDir string) (command, environ []byte, ok bool) {
	for {
		// This comes first, because it rules out most processes with one system call.
		if _, err := os.Readlink(procDir + "exe"); err != nil {
			return nil, nil, false
		}

		before := execAddresses(procDir)
		var errs [2]error
		command, errs[0] = os.ReadFile(procDir + "cmdline")
		environ, errs[1] = os.ReadFile(procDir + "environ")
		if errors.Join(errs[:]...) != nil {
			return nil, nil, false
		}
		if len(before) > 0 && before[len(before)-1] != "0" && slices.Equal(before, execAddresses(procDir)) {
			return command, environ, len(command) > 0
		}
		time.Sleep(execRetryInterval)
	}
}

// execRetryInterval is the retry interval for reading a process that is in the middle of an exec.
const execRetryInterval = time.Millisecond

// execAddresses returns the memory addresses of a process's arguments and environment (see proc_pid_stat(5)). They change
// with each exec and are 0 until the kernel has set them up.
func execAddresses(procDir string) []string {
	const first, last = 48, 51 // arg_start … env_end
	text, err := os.ReadFile(procDir + "stat")
	fields := strings.Fields(string(text[bytes.LastIndexByte(text, ')')+1:])) // starts at field 3
	if err != nil || len(fields) <= last-3 {
		return nil
	}
	return fields[first-3 : last-3+1]
}

// TaskPids returns the PIDs of each running task under dir, by task ID.
func TaskPids(t testing.TB, dir string) map[string][]int {
	t.Helper()
	all, err := Processes(dir)
	if err != nil {
		t.Fatal(err)
	}
	out := map[string][]int{}
	for _, p := range all {
		if p.TaskID != "" {
			out[p.TaskID] = append(out[p.TaskID], p.Pid)
		}
	}
	return out
}

// Sandbox returns the working directory of a running task under dir. The task's processes may be short-lived, so
// Sandbox retries until it can read the directory of one of them.
func Sandbox(t testing.TB, dir, id string, timeout time.Duration) string {
	t.Helper()
	var sandbox string
	Await(t, timeout, "task "+id+" has a process", func() (bool, string) {
		for _, pid := range TaskPids(t, dir)[id] {
			var err error
			if sandbox, err = os.Readlink(fmt.Sprintf("/proc/%d/cwd", pid)); err == nil {
				return true, ""
			}
		}
		return false, ""
	})
	return sandbox
}

// KillTask sends SIGKILL to every process of a running task under dir, as the OOM killer would.
func KillTask(t testing.TB, dir, id string) {
	t.Helper()
	var pids []int
	Await(t, ReadyTimeout, "task "+id+" has a process", func() (bool, string) {
		pids = TaskPids(t, dir)[id]
		return len(pids) > 0, ""
	})
	for _, pid := range pids {
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
			t.Fatal(err)
		}
	}
}

// AwaitNoProcesses waits until all task processes under dir have exited.
func AwaitNoProcesses(t testing.TB, dir string, timeout time.Duration) {
	t.Helper()
	Await(t, timeout, "no process of any task is left", func() (bool, string) {
		left, err := Processes(dir)
		return err == nil && len(left) == 0, fmt.Sprint(left, err)
	})
}

// KillLeftovers arranges for every task process under dir to be killed by PID when the test finishes. Call it before
// starting the servers, so that the cleanup runs after they have stopped.
func KillLeftovers(t testing.TB, dir string) {
	t.Cleanup(func() {
		left, err := Processes(dir)
		if err != nil {
			t.Error(err)
		}
		for _, p := range left {
			_ = syscall.Kill(p.Pid, syscall.SIGKILL)
		}
	})
}
