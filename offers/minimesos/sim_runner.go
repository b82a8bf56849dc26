package minimesos

import (
	"math/rand/v2"
	"time"

	"github.com/google/uuid"
	mesos "github.com/mesos/mesos-go/api/v1/lib"
)

// simRunner simulates tasks in memory, using timers to drive their state changes. It runs under the cluster's lock.
type simRunner struct {
	n      *node
	cfg    Simulation
	rng    *rand.Rand
	tasks  map[taskKey]*simTask
	groups map[taskKey]*simGroup // keyed by framework ID and executor ID
}

// simTask is a live task on a simulated agent.
type simTask struct {
	key       taskKey
	fw        *mesos.FrameworkInfo
	info      *mesos.TaskInfo
	executor  string
	group     *simGroup
	container *mesos.ContainerStatus
	started   bool
	killing   bool
	next      *timer

	cpuSeconds float64 // CPU time up to measuredAt
	measuredAt float64 // seconds since the epoch; 0 before the first measurement
}

// simGroup is a default executor with its tasks.
type simGroup struct {
	key       taskKey
	container *mesos.ContainerID
	alive     []*simTask
}

func newSimRunner(n *node, cfg Simulation, index uint64) *simRunner {
	return &simRunner{
		n:      n,
		cfg:    cfg,
		rng:    rand.New(rand.NewPCG(cfg.Seed, index)),
		tasks:  map[taskKey]*simTask{},
		groups: map[taskKey]*simGroup{},
	}
}

func (r *simRunner) launch(fw *mesos.FrameworkInfo, info *mesos.TaskInfo) {
	id := info.TaskID.Value
	if info.Executor != nil {
		id = info.Executor.ExecutorID.Value
	}
	r.start(fw, info, id, nil)
}

func (r *simRunner) launchGroup(fw *mesos.FrameworkInfo, ex *mesos.ExecutorInfo, tasks []mesos.TaskInfo) {
	key := taskKey{fw.ID.Value, ex.ExecutorID.Value}
	g := r.groups[key]
	if g == nil {
		g = &simGroup{key: key, container: &mesos.ContainerID{Value: uuid.NewString()}}
		r.groups[key] = g
	}

	for i := range tasks { // add all tasks to the group first, so that an immediate failure kills all of them
		t := r.newTask(fw, &tasks[i], ex.ExecutorID.Value, g)
		g.alive = append(g.alive, t)
	}

	for _, t := range append([]*simTask(nil), g.alive...) {
		if !t.started && t.next == nil && r.tasks[t.key] == t {
			r.schedule(t, r.cfg.StartDelay, r.enterStarting)
		}
	}
}

func (r *simRunner) start(fw *mesos.FrameworkInfo, info *mesos.TaskInfo, executor string, g *simGroup) {
	t := r.newTask(fw, info, executor, g)
	r.schedule(t, r.cfg.StartDelay, r.enterStarting)
}

func (r *simRunner) newTask(fw *mesos.FrameworkInfo, info *mesos.TaskInfo, executor string, g *simGroup) *simTask {
	t := &simTask{
		key:      taskKey{fw.ID.Value, info.TaskID.Value},
		fw:       fw,
		info:     info,
		executor: executor,
		group:    g,
		container: &mesos.ContainerStatus{
			ContainerID:  &mesos.ContainerID{Value: uuid.NewString()},
			NetworkInfos: r.n.networks,
		},
	}
	if g != nil {
		t.container.ContainerID.Parent = g.container
	}
	r.tasks[t.key] = t
	return t
}

// schedule runs the given function after d, or immediately if d is 0.
func (r *simRunner) schedule(t *simTask, d time.Duration, step func(*simTask)) {
	if d <= 0 {
		t.next = nil
		step(t)
		return
	}
	t.next = r.n.c.timers.after(d, func() {
		t.next = nil
		step(t)
	})
}

// chance returns true with probability p.
func (r *simRunner) chance(p float64) bool { return p > 0 && r.rng.Float64() < p }

func (r *simRunner) enterStarting(t *simTask) {
	t.started = true
	if r.chance(r.cfg.LaunchFailures) {
		r.failLaunch(t, "Failed to launch container: simulated failure")
		return
	}
	r.emit(t, mesos.TASK_STARTING, "")
	r.schedule(t, r.cfg.RunDelay, r.enterRunning)
}

func (r *simRunner) enterRunning(t *simTask) {
	r.emit(t, mesos.TASK_RUNNING, "")
	if t.info.HealthCheck != nil {
		r.n.c.timers.after(r.cfg.HealthDelay, func() { r.reportHealthy(t) })
	}
	if r.cfg.TaskDuration > 0 {
		r.schedule(t, r.cfg.TaskDuration, r.finish)
	}
}

func (r *simRunner) reportHealthy(t *simTask) {
	if r.tasks[t.key] != t || t.killing {
		return
	}
	r.reportHealth(t, true)
}

// reportHealth sends a result of the task's health check.
func (r *simRunner) reportHealth(t *simTask, healthy bool) {
	st := r.status(t, mesos.TASK_RUNNING, "")
	st.Healthy = &healthy
	st.Reason = mesos.REASON_TASK_HEALTH_CHECK_STATUS_UPDATED.Enum()
	r.n.emit(t.key.framework, st)
}

func (r *simRunner) finish(t *simTask) {
	if r.chance(r.cfg.TaskFailures) {
		r.terminate(t, mesos.TASK_FAILED, "Command exited with status 1")
		return
	}
	r.terminate(t, mesos.TASK_FINISHED, "Command exited with status 0")
}

// failLaunch reports a task that could not be started.
func (r *simRunner) failLaunch(t *simTask, msg string) {
	st := r.status(t, mesos.TASK_FAILED, msg)
	st.Source = mesos.SOURCE_AGENT.Enum()
	st.Reason = mesos.REASON_CONTAINER_LAUNCH_FAILED.Enum()
	st.ContainerStatus = nil
	r.n.emit(t.key.framework, st)
	r.remove(t, true)
}

// terminate sends a task's terminal status and removes the task.
func (r *simRunner) terminate(t *simTask, state mesos.TaskState, msg string) {
	r.emit(t, state, msg)
	r.remove(t, state != mesos.TASK_FINISHED)
}

// remove removes a task. If killGroup is true, it also kills the other tasks in the group.
func (r *simRunner) remove(t *simTask, killGroup bool) {
	r.n.c.timers.stop(t.next)
	delete(r.tasks, t.key)
	g := t.group
	if g == nil {
		return
	}

	for i, x := range g.alive {
		if x == t {
			g.alive = append(g.alive[:i:i], g.alive[i+1:]...)
			break
		}
	}

	if killGroup {
		for _, x := range g.alive {
			r.killOne(x)
		}
	}
	if len(g.alive) == 0 && r.groups[g.key] == g {
		delete(r.groups, g.key)
		r.n.onExecutorExit(g.key.framework, g.key.task, 0)
	}
}

func (r *simRunner) kill(frameworkID, task string, _ *mesos.KillPolicy) {
	t := r.tasks[taskKey{frameworkID, task}]
	if t == nil {
		return
	}
	r.killOne(t)
}

func (r *simRunner) killOne(t *simTask) {
	if t.killing || r.tasks[t.key] != t {
		return
	}

	t.killing = true
	r.n.c.timers.stop(t.next)
	if !t.started {
		st := r.status(t, mesos.TASK_KILLED, "Killed before delivery to the executor")
		st.Source = mesos.SOURCE_AGENT.Enum()
		st.Reason = mesos.REASON_TASK_KILLED_DURING_LAUNCH.Enum()
		st.ContainerStatus = nil
		r.n.emit(t.key.framework, st)
		r.remove(t, true)
		return
	}

	if hasCapability(t.fw, mesos.FrameworkInfo_Capability_TASK_KILLING_STATE) {
		r.emit(t, mesos.TASK_KILLING, "")
	}
	r.schedule(t, r.cfg.KillDelay, func(t *simTask) {
		r.terminate(t, mesos.TASK_KILLED, "Command terminated with signal Terminated")
	})
}

func (r *simRunner) emit(t *simTask, state mesos.TaskState, msg string) {
	r.n.emit(t.key.framework, r.status(t, state, msg))
}

func (r *simRunner) status(t *simTask, state mesos.TaskState, msg string) *mesos.TaskStatus {
	st := &mesos.TaskStatus{
		TaskID:          t.info.TaskID,
		State:           state.Enum(),
		Source:          mesos.SOURCE_EXECUTOR.Enum(),
		ExecutorID:      &mesos.ExecutorID{Value: t.executor},
		ContainerStatus: t.container,
	}
	if msg != "" {
		st.Message = &msg
	}
	return st
}

func (r *simRunner) shutdownFramework(frameworkID string) {
	for key, t := range r.tasks {
		if key.framework == frameworkID {
			r.n.c.timers.stop(t.next)
			delete(r.tasks, key)
		}
	}
	for key := range r.groups {
		if key.framework == frameworkID {
			delete(r.groups, key)
		}
	}
}

func (r *simRunner) createVolume(string, string)   {}
func (r *simRunner) destroyVolume(string, string)  {}
func (r *simRunner) sandbox(string, string) string { return "" }
func (r *simRunner) close(bool) error              { return nil }
