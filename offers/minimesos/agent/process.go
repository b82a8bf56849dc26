package agent

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// killSessionTimeout is how long to wait for the remaining processes of a session to exit after SIGKILL.
	killSessionTimeout = 5 * time.Second
	// killPollInterval is the polling interval while a session is being killed.
	killPollInterval = 5 * time.Millisecond
	// pollInterval is the interval for polling a process if the kernel does not support pidfds.
	pollInterval = 50 * time.Millisecond
	// execFailedStatus is the raw wait status of a command that could not be executed. It is exit code 1, as with the
	// Mesos launcher.
	execFailedStatus = 1 << 8
)

// processSpec describes a process to start. It is passed to the shim as JSON.
type processSpec struct {
	Path   string   `json:"path"` // resolved against the PATH in Env
	Args   []string `json:"args"` // including argv[0]
	Env    []string `json:"env"`
	Dir    string   `json:"dir"`
	Stdout string   `json:"stdout"` // file to append to; empty discards the output
	Stderr string   `json:"stderr"`
	// SwitchUser runs the process as UID, GID and Groups instead of the current user.
	SwitchUser bool     `json:"switch"`
	UID        uint32   `json:"uid"`
	GID        uint32   `json:"gid"`
	Groups     []uint32 `json:"groups"`
	// Mounts are private to the process. Creating them requires root.
	Mounts []bindMount `json:"mounts,omitempty"`
}

// processID identifies a process even if its PID is reused.
type processID struct {
	PID   int    `json:"pid"`
	Start uint64 `json:"start"` // clock ticks since boot, field 22 of /proc/<pid>/stat
	Boot  string `json:"boot"`  // /proc/sys/kernel/random/boot_id
}

// startProcess starts a child process as the leader of a new session. The caller must reap it.
func startProcess(spec processSpec) (processID, error) {
	cmd := spec.command()
	stdout, err := openOutput(spec.Stdout)
	if err != nil {
		return processID{}, err
	}
	defer func() { _ = stdout.Close() }()
	stderr, err := openOutput(spec.Stderr)
	if err != nil {
		return processID{}, err
	}
	defer func() { _ = stderr.Close() }()

	cmd.Stdout, cmd.Stderr = stdout, stderr
	return spec.start(cmd)
}

// command returns the exec.Cmd for the spec, without its standard streams.
func (spec processSpec) command() *exec.Cmd {
	cmd := &exec.Cmd{
		Path:        spec.Path,
		Args:        spec.Args,
		Env:         spec.Env,
		Dir:         spec.Dir,
		SysProcAttr: &syscall.SysProcAttr{Setsid: true},
	}
	if spec.SwitchUser {
		cmd.SysProcAttr.Credential = &syscall.Credential{Uid: spec.UID, Gid: spec.GID, Groups: spec.Groups}
	}
	return cmd
}

func (spec processSpec) start(cmd *exec.Cmd) (processID, error) {
	start := cmd.Start
	if len(spec.Mounts) > 0 {
		start = func() error { return withMounts(spec.Mounts, cmd.Start) }
	}
	if err := start(); err != nil {
		_, _ = fmt.Fprintf(cmd.Stderr, "Failed to execute command: %v\n", err)
		return processID{}, fmt.Errorf("starting %s: %w", spec.Path, err)
	}

	pid := cmd.Process.Pid
	// The process has not been reaped, so it is in /proc even if it has already exited.
	st, err := readStat(pid)
	if err != nil {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		return processID{}, fmt.Errorf("reading the start time of %s: %w", spec.Path, err)
	}
	_ = cmd.Process.Release()
	return processID{PID: pid, Start: st.start, Boot: bootID()}, nil
}

func openOutput(path string) (*os.File, error) {
	if path == "" {
		return os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	}
	f, err := openRegular(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE)
	if err != nil {
		return nil, fmt.Errorf("opening an output file: %w", err)
	}
	return f, nil
}

// openRegular opens a file at the top level of a sandbox, and fails unless it is a regular file. The check is needed
// because the task may have replaced the file with a device, a pipe or a link to a host file.
func openRegular(path string, flags int) (*os.File, error) {
	f, err := os.OpenFile(path, flags|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0o644)
	if err != nil {
		return nil, err
	}
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		_ = f.Close()
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	return f, nil
}

// procStat holds the fields of /proc/<pid>/stat that this package uses.
type procStat struct {
	pid, ppid, session, threads int
	state                       byte
	start                       uint64
}

// isDead reports whether the process has exited and only its process table entry remains. The zombie state alone does
// not prove this. A process also has that state if its main thread has exited while other threads are still running.
func (s procStat) isDead() bool {
	isZombie := s.state == 'Z' && s.threads <= 1
	return isZombie || s.state == 'X'
}

func readStat(pid int) (procStat, error) {
	b, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		return procStat{}, err
	}

	// The command name is in parentheses and may itself contain spaces and parentheses, so search for the last ")".
	end := bytes.LastIndexByte(b, ')')
	if end < 0 || end+2 >= len(b) {
		return procStat{}, fmt.Errorf("/proc/%d/stat: no command name", pid)
	}
	f := strings.Fields(string(b[end+2:]))
	const fieldPPID, fieldSession, fieldThreads, fieldStart = 1, 3, 17, 19
	if len(f) <= fieldStart {
		return procStat{}, fmt.Errorf("/proc/%d/stat: only %d fields", pid, len(f))
	}

	st := procStat{pid: pid, state: f[0][0]}
	var errs [4]error
	st.ppid, errs[0] = strconv.Atoi(f[fieldPPID])
	st.session, errs[1] = strconv.Atoi(f[fieldSession])
	st.threads, errs[3] = strconv.Atoi(f[fieldThreads])
	st.start, errs[2] = strconv.ParseUint(f[fieldStart], 10, 64)
	return st, errors.Join(errs[:]...)
}

// scanProcesses returns the stat of every readable process. Processes that exit during the scan are skipped.
func scanProcesses() []procStat {
	dir, err := os.Open("/proc")
	if err != nil {
		return nil
	}
	defer func() { _ = dir.Close() }()

	names, err := dir.Readdirnames(-1)
	if err != nil {
		return nil
	}

	var out []procStat
	for _, n := range names {
		pid, err := strconv.Atoi(n)
		if err != nil {
			continue
		}
		if st, err := readStat(pid); err == nil {
			out = append(out, st)
		}
	}
	return out
}

func bootID() string {
	b, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

// isAlive reports whether the process is still running. It returns false if the PID now belongs to another process.
func (p processID) isAlive() bool {
	st, err := readStat(p.PID)
	if err != nil {
		return false
	}
	return st.start == p.Start && !st.isDead() && p.Boot == bootID()
}

// ownsSession reports whether the session with the ID p.PID can safely be signaled as the session of p. It returns
// false if the machine has rebooted or another process has reused the PID.
func (p processID) ownsSession() bool {
	if p.PID <= 1 || p.Boot != bootID() {
		return false
	}
	st, err := readStat(p.PID)
	return err != nil || st.start == p.Start
}

// isLiveMember reports whether a process is running in the session that p leads.
func (p processID) isLiveMember(stat procStat) bool {
	return stat.session == p.PID && !stat.isDead() && stat.start >= p.Start
}

// signal sends sig to every process of the session that p leads.
func (p processID) signal(sig syscall.Signal) {
	if !p.ownsSession() {
		return
	}

	_ = syscall.Kill(-p.PID, sig)
	for _, st := range allStats() {
		// Also signal processes outside the leader's process group, such as the jobs of an interactive shell.
		if p.isLiveMember(st) {
			if pgid, err := syscall.Getpgid(st.pid); err == nil && pgid != p.PID {
				_ = syscall.Kill(st.pid, sig)
			}
		}
	}
}

// killSession kills all remaining processes in the session of p and waits for them to exit.
func (p processID) killSession() error {
	deadline := time.Now().Add(killSessionTimeout)
	for {
		if !p.ownsSession() {
			return nil
		}

		_ = syscall.Kill(-p.PID, syscall.SIGKILL)
		left := 0
		for _, st := range allStats() {
			if p.isLiveMember(st) {
				left++
				_ = syscall.Kill(st.pid, syscall.SIGKILL)
			}
		}

		if left == 0 {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%d processes of session %d are still running after SIGKILL", left, p.PID)
		}
		time.Sleep(killPollInterval)
	}
}

// awaitExit waits for the process to exit, without reaping it. If ctx is canceled first, it returns the context's error.
func (p processID) awaitExit(ctx context.Context) error {
	fd, err := openPidfd(p.PID)
	if err != nil {
		return p.pollExit(ctx)
	}
	f := os.NewFile(uintptr(fd), "pidfd")
	defer func() { _ = f.Close() }()
	// Check the process after opening the descriptor. If the PID was reused earlier, the descriptor refers to another
	// process.
	if !p.isAlive() {
		return nil
	}

	raw, err := f.SyscallConn()
	if err != nil {
		return p.pollExit(ctx)
	}

	stop := context.AfterFunc(ctx, func() { _ = f.SetReadDeadline(time.Unix(1, 0)) })
	defer stop()
	err = raw.Read(func(fd uintptr) bool {
		// A pidfd becomes readable when the process and all its threads have exited.
		fds := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
		n, err := unix.Poll(fds, 0)
		return err == nil && n == 1
	})
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		return p.pollExit(ctx)
	}
	return nil
}

// pollExit is the fallback for awaitExit on kernels without pidfds.
func (p processID) pollExit(ctx context.Context) error {
	t := time.NewTicker(pollInterval)
	defer t.Stop()
	for p.isAlive() {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-t.C:
		}
	}
	return nil
}

// reap collects the wait status of an exited child. ok is false if the process is not a child or has not exited.
func reap(pid int) (status int, ok bool) {
	for {
		var ws syscall.WaitStatus
		got, err := syscall.Wait4(pid, &ws, syscall.WNOHANG, nil)
		if errors.Is(err, syscall.EINTR) {
			continue
		}
		return int(ws), err == nil && got == pid
	}
}

// lookPath finds an executable as execvp does, but searches the task's PATH instead of the agent's.
func lookPath(name string, env []string) string {
	if strings.Contains(name, "/") {
		return name
	}

	for _, kv := range env {
		dirs, ok := strings.CutPrefix(kv, "PATH=")
		if !ok {
			continue
		}
		for _, dir := range strings.Split(dirs, ":") {
			if dir == "" {
				continue
			}
			full := dir + "/" + name
			if st, err := os.Stat(full); err == nil && st.Mode().IsRegular() && st.Mode()&0o111 != 0 {
				return full
			}
		}
	}
	// The executable was not found. Return a path that does not exist, so that starting the process fails with the
	// usual error.
	return "/" + name
}
