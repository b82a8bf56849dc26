package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
)

// These are the files in a task's checkpoint directory. The comment on each file gives the type of its content and the
// time at which it is written.
const (
	recordFile  = "task.json"    // taskRecord, before anything else
	specFile    = "spec.json"    // shimSpec, before the shim is started
	claimFile   = "shim.json"    // processID of the shim; see claimTask
	processFile = "process.json" // processID of the task, after it has started
	stateFile   = "state.json"   // stateRecord, after the status was emitted
	killFile    = "kill.json"    // killRequest, before the first signal
	exitFile    = "exit.json"    // exitRecord, after every process in the session has exited
	shimLogFile = "shim.log"
	// Only tasks that run in Docker have a containerFile. The checkpoint directory of such a task also holds its
	// logPosition files.
	containerFile = "container.json" // containerRecord, after the container has started
)

// taskRecord holds the data that a restarted agent needs to recover a task.
type taskRecord struct {
	AgentID     string `json:"agent_id"`
	FrameworkID string `json:"framework_id"`
	ContainerID string `json:"container_id"`
	Sandbox     string `json:"sandbox"`
	Framework   []byte `json:"framework"` // protobuf
	Task        []byte `json:"task"`      // protobuf
	// The remaining fields are set only for a task in a group.
	GroupID           string `json:"group_id,omitempty"`
	Executor          []byte `json:"executor,omitempty"` // protobuf
	ExecutorContainer string `json:"executor_container,omitempty"`
	ExecutorSandbox   string `json:"executor_sandbox,omitempty"`
}

// stateRecord is the last state that was emitted.
type stateRecord struct {
	State     mesos.TaskState `json:"state"`
	RunningAt time.Time       `json:"running_at"` // zero before TASK_RUNNING
	Healthy   *bool           `json:"healthy,omitempty"`
}

// exitRecord describes how a task exited. Status is the raw wait status of its main process.
type exitRecord struct {
	Status int `json:"status"`
	// OutOfMemory is true if the kernel killed the container for exceeding its memory limit.
	OutOfMemory bool `json:"out_of_memory,omitempty"`
	// NotStarted is the reason why the container's init process could not start the command. It is empty if the command
	// started.
	NotStarted string `json:"not_started,omitempty"`
	// lost is true if the exit status is unknown, for example because the shim died.
	lost bool
}

// writeJSON replaces a file atomically, so a reader sees either the old or the new content.
func writeJSON(path string, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("encoding %s: %w", filepath.Base(path), err)
	}

	tmp := fmt.Sprintf("%s.%d.tmp", path, os.Getpid())
	if err := os.WriteFile(tmp, b, 0o600); err != nil {
		return err
	}
	return os.Rename(tmp, path)
}

// readJSON reads a file written by writeJSON. found is false if the file does not exist.
func readJSON(path string, v any) (found bool, err error) {
	b, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	if err := json.Unmarshal(b, v); err != nil {
		return false, fmt.Errorf("decoding %s: %w", path, err)
	}
	return true, nil
}

// claimTask creates the claim file and returns true, or returns false if the file already exists. Both the shim and
// Recover try to claim a task, and only the first claim succeeds. The shim starts the task only if its claim succeeds.
// If Recover claims the task first, it reports the task as failed and can be sure that the task never runs.
func claimTask(dir string, id processID) (bool, error) {
	tmp := filepath.Join(dir, fmt.Sprintf("%s.%d.claim", claimFile, os.Getpid()))
	if err := writeJSON(tmp, id); err != nil {
		return false, err
	}
	defer func() { _ = os.Remove(tmp) }()

	err := os.Link(tmp, filepath.Join(dir, claimFile))
	if errors.Is(err, os.ErrExist) {
		return false, nil
	}
	return err == nil, err
}

// checkpointRoot returns the directory that holds one checkpoint directory per live task, named by container ID.
func (a *Agent) checkpointRoot() string { return filepath.Join(a.cfg.WorkDir, "meta", "tasks") }

// tasksOutliveAgent reports whether tasks keep running after the agent process exits. That requires a shim, so it is
// true only if Config.Helper is set.
func (a *Agent) tasksOutliveAgent() bool { return len(a.cfg.Helper) > 0 }

// saveRecord creates the task's checkpoint directory and writes its taskRecord. It is called before the sandbox is
// created.
func (t *task) saveRecord() error {
	if !t.agent.tasksOutliveAgent() {
		return nil
	}
	if err := os.MkdirAll(t.checkpointDir, 0o700); err != nil {
		return err
	}

	rec := taskRecord{AgentID: t.agentID, FrameworkID: t.frameworkID, ContainerID: t.containerID, Sandbox: t.sandbox}
	var errs [3]error
	rec.Framework, errs[0] = t.fw.Marshal()
	rec.Task, errs[1] = t.info.Marshal()
	if t.group != nil {
		rec.GroupID = t.group.id
		rec.Executor, errs[2] = t.group.exec.info.Marshal()
		rec.ExecutorContainer = t.group.exec.containerID
		rec.ExecutorSandbox = t.group.exec.sandbox
	}

	if err := errors.Join(errs[:]...); err != nil {
		return fmt.Errorf("encoding the checkpoint of %s: %w", t.info.TaskID.Value, err)
	}
	return writeJSON(filepath.Join(t.checkpointDir, recordFile), rec)
}

// saveCheckpoint writes one checkpoint file. Errors are ignored because they matter only if the agent restarts while the task is
// running.
func (t *task) saveCheckpoint(name string, v any) {
	if t.agent.tasksOutliveAgent() {
		_ = writeJSON(filepath.Join(t.checkpointDir, name), v)
	}
}

// removeCheckpoint removes the checkpoint after the terminal status was emitted.
func (t *task) removeCheckpoint() {
	if t.agent.tasksOutliveAgent() {
		_ = os.RemoveAll(t.checkpointDir)
	}
}
