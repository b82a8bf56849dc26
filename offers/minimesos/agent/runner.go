package agent

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"
)

// shimStartTimeout is how long a shim may take to report that it has started its task.
const shimStartTimeout = 30 * time.Second

// runner controls the process or container of a started task.
type runner interface {
	// pid returns the PID that status updates report as the executor's PID.
	pid() int
	// signal sends sig to all processes of the task.
	signal(sig syscall.Signal)
	// awaitExit waits for all processes of the task to exit and returns the exit status. If ctx is canceled first, it
	// returns the context's error and the task keeps running.
	awaitExit(ctx context.Context) (exitRecord, error)
}

// processRunner controls a task that runs on the host file system. It tracks the task's process and the shim that
// supervises it, if any.
type processRunner struct {
	proc          processID // zero if the command could not be executed
	shim          processID // zero if the task is a child of this process
	checkpointDir string    // where the shim writes the exit record
	execFailed    bool      // there is no shim and the command could not be executed
}

// startRunner starts a container if the task has an image, and a process otherwise.
func (t *task) startRunner(spec processSpec) (runner, error) {
	if t.inDocker() {
		return t.startContainer()
	}
	return t.startProcess(spec)
}

// startProcess starts the task's process, through a shim if Config.Helper is set. It returns no error if the command
// cannot be executed. The runner then reports that the command exited with status 1.
func (t *task) startProcess(spec processSpec) (*processRunner, error) {
	if !t.agent.tasksOutliveAgent() {
		id, err := startProcess(spec)
		return &processRunner{proc: id, execFailed: err != nil}, nil
	}

	specPath := filepath.Join(t.checkpointDir, specFile)
	if err := writeJSON(specPath, shimSpec{Dir: t.checkpointDir, Process: spec}); err != nil {
		return nil, fmt.Errorf("writing the shim's spec: %w", err)
	}

	logFile, err := openOutput(filepath.Join(t.checkpointDir, shimLogFile))
	if err != nil {
		return nil, err
	}
	defer func() { _ = logFile.Close() }()
	in, out, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("creating a pipe to the shim: %w", err)
	}
	defer func() { _ = in.Close() }()

	helper := t.agent.cfg.Helper
	cmd := exec.Command(helper[0], append(append([]string(nil), helper[1:]...), specPath)...)
	// The shim mostly waits, so one thread is enough.
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1")
	cmd.Dir = "/"
	cmd.Stdout, cmd.Stderr = logFile, logFile
	cmd.ExtraFiles = []*os.File{out}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	err = cmd.Start()
	_ = out.Close()
	if err != nil {
		return nil, fmt.Errorf("starting the shim: %w", err)
	}

	pid := cmd.Process.Pid
	st, err := readStat(pid)
	_ = cmd.Process.Release()
	if err != nil {
		return nil, fmt.Errorf("reading the start time of the shim: %w", err)
	}
	r := &processRunner{shim: processID{PID: pid, Start: st.start, Boot: bootID()}, checkpointDir: t.checkpointDir}

	_ = in.SetReadDeadline(time.Now().Add(shimStartTimeout))
	if err := r.readReport(in); os.IsTimeout(err) && r.shim.isAlive() {
		_ = syscall.Kill(pid, syscall.SIGKILL)
	}
	// A missing report is not an error here. In that case, awaitExit determines from the checkpoint what happened to
	// the task.
	return r, nil
}

// readReport reads the ID of the task's process, which the shim reports once it has started the task.
func (r *processRunner) readReport(in *os.File) error {
	line, err := bufio.NewReader(in).ReadBytes('\n')
	if err != nil {
		return err
	}
	return json.Unmarshal(line, &r.proc)
}

func (r *processRunner) pid() int {
	if r.shim.PID != 0 {
		return r.shim.PID
	}
	return r.proc.PID
}

func (r *processRunner) signal(sig syscall.Signal) {
	if r.proc.PID != 0 {
		r.proc.signal(sig)
	}
}

func (r *processRunner) awaitExit(ctx context.Context) (exitRecord, error) {
	if r.execFailed {
		return exitRecord{Status: execFailedStatus}, nil
	}

	if r.shim.PID == 0 {
		if err := r.proc.awaitExit(ctx); err != nil {
			return exitRecord{}, err
		}
		_ = r.proc.killSession()
		status, ok := reap(r.proc.PID)
		return exitRecord{Status: status, lost: !ok}, nil
	}

	if err := r.shim.awaitExit(ctx); err != nil {
		return exitRecord{}, err
	}
	reap(r.shim.PID)
	return r.readExit()
}

// readExit reads the exit status that the shim wrote before exiting. If the shim wrote none, readExit kills the task's
// session and marks the status as lost.
func (r *processRunner) readExit() (exitRecord, error) {
	var rec exitRecord
	found, err := readJSON(filepath.Join(r.checkpointDir, exitFile), &rec)
	if err == nil && found {
		return rec, nil
	}

	if r.proc.PID == 0 {
		_, _ = readJSON(filepath.Join(r.checkpointDir, processFile), &r.proc)
	}
	_ = r.proc.killSession()
	return exitRecord{lost: true}, nil
}
