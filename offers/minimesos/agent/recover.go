package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sort"
	"syscall"
	"time"

	mesos "github.com/mesos/mesos-go/api/v1/lib"

	"stadion/core/ctxtime"
)

// RunningTask is a task found by Recover whose terminal status has not been emitted yet.
type RunningTask struct {
	FrameworkID string
	Framework   mesos.FrameworkInfo
	Task        mesos.TaskInfo
	// Executor is the default executor of the task's group. It is nil for a command task.
	Executor *mesos.ExecutorInfo
	// State is the last state that was emitted for the task.
	State mesos.TaskState
	// Status is the complete status update for State.
	Status mesos.TaskStatus
	// Ended is true if the task exited while no agent was running. Its terminal status is emitted later. For a
	// container, that may take a while, because the remaining output is copied first.
	Ended bool
}

// recoveredTask is a checkpointed task that is being recovered.
type recoveredTask struct {
	task     *task
	state    stateRecord
	hasState bool // the checkpoint contains a stateRecord
	exited   bool // the task has exited or never started
	exit     exitRecord
}

// Recover takes over the tasks of a previous agent with the same WorkDir. Call it once, immediately after New. It
// returns the tasks for which the previous agent has emitted at least one status update. The other tasks are not
// returned, and their terminal status is emitted shortly afterward.
//
// A task is killed without a status update if its framework does not use checkpointing, if it belongs to a different
// agent ID, or if its checkpoint is unreadable. An unreadable checkpoint is moved to meta/unreadable, along with a file
// that gives the reason.
func (a *Agent) Recover() ([]RunningTask, error) {
	entries, err := os.ReadDir(a.checkpointRoot())
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("reading the checkpoints: %w", err)
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	defer func() { go a.sweepOrphans() }() // stops with a.ctx; Close does not wait for it
	defer a.findCompleted()

	var all []*recoveredTask
	groups := make(map[string]*group)
	for _, e := range entries {
		r, err := a.loadCheckpoint(filepath.Join(a.checkpointRoot(), e.Name()), groups)
		if err != nil {
			if err := a.quarantine(e.Name(), err); err != nil {
				return nil, fmt.Errorf("checkpoint %s: %w", e.Name(), err)
			}
		} else if r != nil {
			all = append(all, r)
		}
	}
	sort.Slice(all, func(i, j int) bool { return all[i].task.info.TaskID.Value < all[j].task.info.TaskID.Value })

	var running []RunningTask
	for _, r := range all {
		if r.task.group != nil {
			r.task.group.exec.tasks++
		}
		a.tasks[r.task.key()] = r.task
		if r.task.custom != nil {
			a.joinExecutor(r.task)
		}
	}

	for _, r := range all {
		if _, silent := r.task.killState(); r.hasState && !silent {
			running = append(running, r.toRunningTask())
		}
		a.wg.Go(func() { r.task.resume(r) })
	}
	return running, nil
}

// Abandon cleans up after an agent that will not be restarted. It kills the agent's task processes and removes its
// containers. The agent's sandboxes and volumes are kept.
func Abandon(workDir string, helper []string) error {
	a, err := New(Config{WorkDir: workDir, Helper: helper}, func(string, mesos.TaskStatus) {}, nil)
	if err != nil {
		return err
	}
	defer func() { _ = a.docker.Close() }()

	if _, err := os.Stat(a.checkpointRoot()); err != nil { // the agent never had a task
		return a.Close(true)
	}
	_, err = a.Recover()
	if err == nil {
		a.removeOrphans()
	}
	return errors.Join(err, a.Close(true))
}

// quarantine kills the processes listed in an unreadable checkpoint and moves the checkpoint to meta/unreadable.
func (a *Agent) quarantine(name string, cause error) error {
	dir := filepath.Join(a.checkpointRoot(), name)
	for _, file := range []string{claimFile, processFile} {
		var id processID
		if found, err := readJSON(filepath.Join(dir, file), &id); err == nil && found {
			if err := id.killSession(); err != nil {
				return err
			}
		}
	}

	dest := filepath.Join(a.cfg.WorkDir, "meta", "unreadable")
	if err := os.MkdirAll(dest, 0o700); err != nil {
		return err
	}
	dest = filepath.Join(dest, name)
	if err := os.RemoveAll(dest); err != nil {
		return err
	}
	if err := os.Rename(dir, dest); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dest, "reason"), []byte(cause.Error()+"\n"), 0o600)
}

// findCompleted adds the sandboxes of tasks that terminated under previous agents to a.completed. This lets users
// browse the sandboxes and ensures that they are eventually removed. The caller must hold a.mu.
func (a *Agent) findCompleted() {
	live := make(map[string]bool)
	for _, t := range a.tasks {
		live[t.sandbox] = true
	}
	for _, e := range a.executors {
		live[e.sandbox] = true
	}

	type aged struct {
		run  completedRun
		when time.Time
	}
	var all []aged
	add := func(dir string, key taskKey) {
		if st, err := os.Lstat(dir); err == nil && st.IsDir() && !live[dir] {
			all = append(all, aged{completedRun{key, dir}, st.ModTime()})
		}
	}

	// Glob fails only if the pattern is malformed.
	runs, _ := filepath.Glob(a.runDirectory("*", "*", "*", "*"))
	for _, dir := range runs {
		if filepath.Base(dir) == latestName {
			continue
		}
		executor := filepath.Dir(filepath.Dir(dir))
		frameworkID := filepath.Base(filepath.Dir(filepath.Dir(executor)))
		tasks, err := os.ReadDir(filepath.Join(dir, "tasks"))
		if err != nil { // the sandbox of a command task has no tasks directory
			add(dir, taskKey{frameworkID, filepath.Base(executor)})
			continue
		}
		for _, link := range tasks {
			if target, err := filepath.EvalSymlinks(filepath.Join(dir, "tasks", link.Name())); err == nil {
				add(target, taskKey{frameworkID, link.Name()})
			}
		}
		add(dir, taskKey{})
	}

	sort.SliceStable(all, func(i, j int) bool { return all[i].when.Before(all[j].when) })
	var old []completedRun
	for _, r := range all {
		old = append(old, a.addCompleted(r.run)...)
	}
	removeSandboxes(old)
}

// loadCheckpoint reads one checkpoint. It returns nil if the checkpoint has no task record.
func (a *Agent) loadCheckpoint(dir string, groups map[string]*group) (*recoveredTask, error) {
	var rec taskRecord
	found, err := readJSON(filepath.Join(dir, recordFile), &rec)
	if err != nil {
		return nil, err
	}
	if !found { // the agent exited before writing the record
		return nil, os.RemoveAll(dir)
	}

	var fw mesos.FrameworkInfo
	var info mesos.TaskInfo
	if err := errors.Join(fw.Unmarshal(rec.Framework), info.Unmarshal(rec.Task)); err != nil {
		return nil, err
	}
	g, err := a.loadGroup(rec, groups)
	if err != nil {
		return nil, err
	}

	t := a.newTask(fw, info, g, rec.ContainerID)
	t.frameworkID = rec.FrameworkID
	t.agentID = rec.AgentID
	t.sandbox = rec.Sandbox
	t.checkpointDir = dir

	r := &recoveredTask{task: t}
	r.hasState, err = readJSON(filepath.Join(dir, stateFile), &r.state)
	if err != nil {
		return nil, err
	}
	t.user, _, err = a.lookupAccount(fw, t.command())
	if err != nil {
		return nil, err
	}
	var request killRequest
	if found, err := readJSON(filepath.Join(dir, killFile), &request); err == nil && found {
		t.killRequest = &request
	}

	if err := r.findProcess(); err != nil {
		return nil, err
	}

	isFromOtherAgent := a.agentID != "" && a.agentID != rec.AgentID
	if !t.usesCheckpointing() || isFromOtherAgent {
		t.silent = true
	}
	if g != nil {
		g.tasks = append(g.tasks, t)
	}
	return r, nil
}

// loadGroup finds or creates the group and the executor for a checkpoint. It returns nil for a command task.
func (a *Agent) loadGroup(rec taskRecord, groups map[string]*group) (*group, error) {
	if rec.GroupID == "" {
		return nil, nil
	}
	if g := groups[rec.GroupID]; g != nil {
		return g, nil
	}

	var info mesos.ExecutorInfo
	if err := info.Unmarshal(rec.Executor); err != nil {
		return nil, err
	}

	key := taskKey{rec.FrameworkID, info.ExecutorID.Value}
	e := a.executors[key]
	if e == nil {
		e = &executor{info: info, containerID: rec.ExecutorContainer, sandbox: rec.ExecutorSandbox}
		e.once.Do(func() {}) // the sandbox already exists
		a.executors[key] = e
	}
	g := &group{id: rec.GroupID, exec: e}
	groups[rec.GroupID] = g
	return g, nil
}

// findProcess determines from the checkpoint whether the task is running, has exited or never started.
func (r *recoveredTask) findProcess() error {
	dir := r.task.checkpointDir
	if r.task.inDocker() {
		r.task.runner, r.exited = r.task.findContainer()
		return nil
	}

	// Try to claim the task. If the claim succeeds, the shim has not started the task yet and can no longer start it.
	won, err := claimTask(dir, processID{})
	if err != nil {
		return err
	}
	if won {
		r.exited = true
		r.exit = exitRecord{lost: true}
		return nil
	}

	run := &processRunner{checkpointDir: dir}
	if _, err := readJSON(filepath.Join(dir, claimFile), &run.shim); err != nil {
		return err
	}
	if run.shim.PID == 0 { // an earlier Recover abandoned the task
		r.exited = true
		r.exit = exitRecord{lost: true}
		return nil
	}

	if _, err := os.Stat(filepath.Join(dir, exitFile)); err == nil {
		// The shim has written the exit record and is about to exit.
		ctx, cancel := context.WithTimeout(r.task.agent.ctx, killSessionTimeout)
		_ = run.shim.awaitExit(ctx)
		cancel()
	} else if run.shim.isAlive() {
		// The shim writes the process file right after it claims the task. If the file does not exist yet, awaitProcess
		// waits for it.
		if _, err := readJSON(filepath.Join(dir, processFile), &run.proc); err != nil {
			return err
		}
		r.task.runner = run
		return nil
	}

	// Reap the shim in case it is a child of this process. That happens when an Agent is restarted within the same
	// process. Otherwise, reap has no effect.
	if st, err := readStat(run.shim.PID); err == nil && st.start == run.shim.Start {
		reap(run.shim.PID)
	}
	r.exited = true
	r.task.runner = run
	r.exit, err = run.readExit()
	return err
}

// toRunningTask converts the task to the RunningTask that Recover returns.
func (r *recoveredTask) toRunningTask() RunningTask {
	t := r.task
	out := RunningTask{FrameworkID: t.frameworkID, Framework: t.fw, Task: t.info, State: r.state.State, Ended: r.exited}
	if t.group != nil {
		ex := t.group.exec.info
		out.Executor = &ex
	}
	out.Status = t.status(statusParts{
		state:     r.state.State,
		source:    mesos.SOURCE_EXECUTOR,
		healthy:   r.state.Healthy,
		check:     emptyCheck(t.info.Check),
		container: containerFull,
	})
	return out
}

// resume supervises a recovered task until it terminates, as run does for a new task.
func (t *task) resume(r *recoveredTask) {
	defer t.agent.cleanUpTask(t)

	t.runningAt = r.state.RunningAt
	t.healthy = r.state.Healthy
	t.check = emptyCheck(t.info.Check)
	t.everHealthy = r.state.Healthy != nil && *r.state.Healthy
	if r.hasState {
		t.lastState = r.state.State
	} else {
		t.lastState = mesos.TASK_STAGING
	}

	if t.lastState == mesos.TASK_KILLING && t.killRequest != nil {
		// TASK_KILLING was already emitted, but the previous agent may have exited before sending SIGTERM. Sending the
		// signal again is harmless.
		request := *t.killRequest
		t.activeKill = &request
		if t.runner != nil {
			t.runner.signal(syscall.SIGTERM)
		}
	}

	if !r.exited {
		t.awaitProcess()
		t.supervise()
		return
	}

	if t.killRequest != nil && t.activeKill == nil && t.lastState != mesos.TASK_STAGING {
		t.activeKill = t.killRequest
	}
	// Collect the exit status here instead of in Recover, because copying the container's remaining output is slow.
	if run, ok := t.runner.(*dockerRunner); ok {
		r.exit, _ = run.awaitExit(t.agent.ctx)
	}
	t.reportExit(r.exit)
}

// awaitProcess waits until the shim has written the task's process ID to the checkpoint, or until the shim exits.
func (t *task) awaitProcess() {
	r, ok := t.runner.(*processRunner)
	if !ok {
		return
	}

	ctx, cancel := context.WithTimeout(t.agent.ctx, shimStartTimeout)
	defer cancel()
	for r.proc.PID == 0 && r.shim.isAlive() && ctx.Err() == nil {
		_, _ = readJSON(filepath.Join(t.checkpointDir, processFile), &r.proc)
		ctxtime.Sleep(ctx, pollInterval)
	}
}
