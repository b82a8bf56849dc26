package agent

import (
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"github.com/google/uuid"
	mesos "github.com/mesos/mesos-go/api/v1/lib"
)

// failedExecutorStatus is the raw wait status (exit code 1) of a default executor whose sandbox could not be created.
const failedExecutorStatus = 1 << 8

// executor is a default executor. Unlike in Mesos, it has no process. It has only a sandbox, which contains the
// sandboxes of its tasks. The executor terminates when its last task does.
type executor struct {
	info        mesos.ExecutorInfo
	containerID string
	sandbox     string
	tasks       int // number of live tasks; guarded by Agent.mu

	once       sync.Once
	prepareErr error // error from preparing the sandbox; set under once

	// Network state of a pod with images. See shareNetwork.
	networkMu         sync.Mutex
	hasPauseContainer bool // the pause container is running
	networks          []mesos.NetworkInfo

	mu            sync.Mutex
	unhealthy     bool
	diskViolation *diskViolation // set when the executor exceeds its disk quota
}

// group holds the tasks of one LAUNCH_GROUP operation. When one task fails or is killed, the others are killed.
type group struct {
	id    string
	exec  *executor
	tasks []*task

	delivered sync.WaitGroup // done when all tasks are set up; see task.prepare
}

// LaunchGroup runs a task group under a default executor, which may already be running. All groups of an executor share
// the executor's sandbox, but each group terminates independently of the others.
func (a *Agent) LaunchGroup(fw mesos.FrameworkInfo, ex mesos.ExecutorInfo, tasks []mesos.TaskInfo) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return
	}

	frameworkID := fw.GetID().GetValue()
	key := taskKey{frameworkID, ex.ExecutorID.Value}
	e := a.executors[key]
	if e == nil {
		e = &executor{info: ex, containerID: uuid.NewString()}
		e.sandbox = a.runDirectory(a.agentID, frameworkID, ex.ExecutorID.Value, e.containerID)
		a.executors[key] = e
	}

	g := &group{id: uuid.NewString(), exec: e}
	for _, info := range tasks {
		t := a.newTask(fw, info, g, uuid.NewString())
		t.sandbox = filepath.Join(e.sandbox, "containers", t.containerID)
		g.tasks = append(g.tasks, t)
	}

	e.tasks += len(g.tasks)
	g.delivered.Add(len(g.tasks))
	for _, t := range g.tasks {
		a.start(t)
	}
}

// leaveExecutor removes a terminated task from its executor, and terminates the executor if that was its last task.
func (a *Agent) leaveExecutor(t *task) {
	e := t.group.exec
	a.mu.Lock()
	e.tasks--
	last := e.tasks == 0
	var old []completedRun
	if last {
		delete(a.executors, taskKey{t.frameworkID, e.info.ExecutorID.Value})
		old = a.addCompleted(completedRun{sandbox: e.sandbox})
	}
	a.mu.Unlock()

	removeSandboxes(old)
	if last && e.hasPauseContainer {
		a.removeContainer(containerName(e.containerID))
		_ = a.reclaim(e.sandbox) // It holds the shared volumes. After a failure, they only use disk space.
	}
	if _, silent := t.killState(); !last || silent {
		return
	}

	status := int32(0)
	switch {
	case e.prepareErr != nil:
		status = failedExecutorStatus
	case e.quotaViolation() != nil:
		status = int32(syscall.SIGKILL)
	}
	a.executorDone(t.frameworkID, e.info.ExecutorID.Value, status)
}

// prepare creates the executor's sandbox on the first call.
func (e *executor) prepare(t *task) error {
	e.once.Do(func() { e.prepareErr = e.createSandbox(t) })
	return e.prepareErr
}

// createSandbox creates the executor's sandbox with its volumes. They belong to the user of the task t.
func (e *executor) createSandbox(t *task) error {
	if err := createRunDir(e.sandbox); err != nil {
		return err
	}
	if err := createOutputFiles(e.sandbox); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Join(e.sandbox, "tasks"), dirMode); err != nil {
		return err
	}
	if err := t.user.chownTree(e.sandbox); err != nil {
		return err
	}

	if err := t.agent.mountPersistent(e.sandbox, e.info.Resources, t.user); err != nil {
		return err
	}
	return mountVolumes(e.sandbox, "", e.info.Container, t.user)
}

// markUnhealthy marks the executor as unhealthy if the argument is true, which means that one of its tasks was killed
// for failing a health check. It returns true if this or any earlier call has marked the executor. After such a kill,
// Mesos sets healthy=false in the terminal statuses of all of the executor's tasks.
func (e *executor) markUnhealthy(unhealthy bool) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.unhealthy = e.unhealthy || unhealthy
	return e.unhealthy
}

// killOthers kills the rest of a group after one of its tasks failed or was killed.
func (g *group) killOthers(terminated *task) {
	for _, t := range g.tasks {
		if t != terminated {
			t.kill(causeCall, t.grace(nil))
		}
	}
}
