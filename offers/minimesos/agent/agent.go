package agent

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/google/uuid"
	mesos "github.com/mesos/mesos-go/api/v1/lib"
	"github.com/moby/moby/client"
)

const (
	// closeTimeout is how long Close waits for killed tasks to exit.
	closeTimeout = 15 * time.Second
	// maxCompleted is the maximum number of sandboxes kept for terminated tasks and executors.
	maxCompleted = 1000
	// maxFetches is the maximum number of tasks that fetch URIs concurrently.
	maxFetches = 32
	// defaultRegistrationTimeout is how long a custom executor may take to register.
	defaultRegistrationTimeout = time.Minute
	// defaultDiskWatchInterval is the interval between measurements of a task's disk usage.
	defaultDiskWatchInterval = time.Second
	// silentKillTimeout is how long Close waits for silently killed tasks to exit; see awaitSilentKills.
	silentKillTimeout = 2 * time.Second
)

// Config describes one agent.
type Config struct {
	// AgentID is assigned by the master. It may be empty until SetAgentID is called.
	AgentID  string
	Hostname string
	// IP is reported as the address of every container.
	IP string
	// WorkDir holds sandboxes (slaves/...), persistent volumes (volumes/...)
	// and checkpoints (meta/...).
	WorkDir string
	// SecretsDir contains one file for each secret that an image's pull config may reference. It takes the place of the
	// secret resolver module of a Mesos agent. If SecretsDir is "", secret references are rejected, as in Mesos.
	SecretsDir string
	// SwitchUser runs each task as the user named by its command or framework. That user must exist. Switching requires
	// root; an unprivileged agent runs all tasks as its own user.
	SwitchUser bool
	// Helper is the command line that runs ShimMain. The agent appends the path of a spec file as the last argument. If
	// Helper is empty, tasks are direct children of this process. They are then killed when the agent is closed, and a
	// new agent cannot recover them after a crash.
	Helper []string
	// ExecutorStartDelay simulates the time that Mesos needs to start the executor of a command task. A task that is
	// killed during this delay reports only TASK_KILLED.
	ExecutorStartDelay time.Duration
	// ExecutorRegistrationTimeout is how long a custom executor may run without registering before it is killed. The
	// default is 1 minute. This agent has no executor API, so custom executors never register.
	ExecutorRegistrationTimeout time.Duration
	// DiskWatchInterval is the interval between disk usage measurements for a task with disk resources. The default is
	// 1 second. The agent uses a longer interval after a slow measurement.
	DiskWatchInterval time.Duration
	// NameServer provides the DNS server of the containers that do not set their own. If it is nil, Docker chooses.
	NameServer NameServerFunc
}

// NameServerFunc returns the address of a DNS server that is reachable from a Docker network, or false if there is none.
// The image is that of the container which needs the server, so it is known to be available.
type NameServerFunc func(ctx context.Context, network, image string) (netip.Addr, bool)

// Emit receives every status update, with all fields set except uuid and agent_id. It is called from several
// goroutines, but the updates of one task arrive in order. It must not block for long. If an update has to survive a
// restart of this process, Emit must persist the update before returning.
type Emit func(frameworkID string, st mesos.TaskStatus)

// ExecutorDone is called with the raw wait status when an executor exits. The master uses this callback to send the
// FAILURE event, which Mesos sends even after a successful exit.
type ExecutorDone func(frameworkID, executorID string, rawStatus int32)

type taskKey struct{ frameworkID, id string }

// Agent runs the tasks of one agent. All methods may be called concurrently.
type Agent struct {
	cfg          Config
	emit         Emit
	executorDone ExecutorDone
	docker       *client.Client

	// ctx is canceled when the agent stops. Tasks that are still running are left for the next agent, which is the
	// Agent that is later started with the same WorkDir.
	ctx        context.Context
	stop       context.CancelFunc
	wg         sync.WaitGroup
	fetchSlots chan struct{}

	mu              sync.Mutex
	closed          bool
	agentID         string
	tasks           map[taskKey]*task
	executors       map[taskKey]*executor
	customExecutors map[taskKey]*task // the task that owns each custom executor's process
	completed       []completedRun    // oldest first
}

// completedRun is the sandbox of a terminated task or executor. Only the newest maxCompleted sandboxes are kept.
type completedRun struct {
	key     taskKey // the task ID is empty for an executor
	sandbox string
}

// New creates an agent that uses cfg.WorkDir. The emit callback is required, and the done callback may be nil.
func New(cfg Config, emit Emit, done ExecutorDone) (*Agent, error) {
	if cfg.WorkDir == "" || emit == nil {
		return nil, errors.New("an agent requires a work directory and an emit function")
	}

	dir, err := filepath.Abs(cfg.WorkDir)
	if err != nil {
		return nil, fmt.Errorf("set up the agent's work directory: %w", err)
	}
	if err := os.MkdirAll(dir, dirMode); err != nil {
		return nil, fmt.Errorf("set up the agent's work directory: %w", err)
	}
	cfg.WorkDir = dir

	if cfg.ExecutorRegistrationTimeout <= 0 {
		cfg.ExecutorRegistrationTimeout = defaultRegistrationTimeout
	}
	if cfg.DiskWatchInterval <= 0 {
		cfg.DiskWatchInterval = defaultDiskWatchInterval
	}

	docker, err := newDocker()
	if err != nil {
		return nil, err
	}
	if done == nil {
		done = func(string, string, int32) {}
	}

	a := &Agent{
		cfg:             cfg,
		emit:            emit,
		executorDone:    done,
		docker:          docker,
		agentID:         cfg.AgentID,
		fetchSlots:      make(chan struct{}, maxFetches),
		tasks:           make(map[taskKey]*task),
		executors:       make(map[taskKey]*executor),
		customExecutors: make(map[taskKey]*task),
	}
	a.ctx, a.stop = context.WithCancel(context.Background())
	return a, nil
}

// SetAgentID sets the ID assigned by the master. It applies only to tasks launched after the call.
func (a *Agent) SetAgentID(id string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.agentID = id
}

// Launch runs a single task. If the task has a default executor, it runs as a task group that contains only this task.
func (a *Agent) Launch(fw mesos.FrameworkInfo, info mesos.TaskInfo) {
	if info.Executor != nil && info.Executor.Type == mesos.ExecutorInfo_DEFAULT {
		a.LaunchGroup(fw, *info.Executor, []mesos.TaskInfo{info})
		return
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return
	}

	t := a.newTask(fw, info, nil, uuid.NewString())
	t.sandbox = a.runDirectory(t.agentID, t.frameworkID, t.executorID(), t.containerID)
	a.start(t)
}

// newTask creates a task without adding it to the agent. The caller must hold a.mu.
func (a *Agent) newTask(fw mesos.FrameworkInfo, info mesos.TaskInfo, g *group, containerID string) *task {
	t := &task{
		agent:         a,
		fw:            fw,
		frameworkID:   fw.GetID().GetValue(),
		agentID:       a.agentID,
		info:          info,
		group:         g,
		containerID:   containerID,
		checkpointDir: filepath.Join(a.checkpointRoot(), containerID),
		wake:          make(chan struct{}, 1),
		done:          make(chan struct{}),
		launchedAt:    time.Now(),
	}
	if g == nil {
		t.custom = info.Executor // Launch passes default executors to LaunchGroup
	}
	t.launchCtx, t.cancelLaunch = context.WithCancel(a.ctx)
	return t
}

// start runs a task, or reports TASK_DROPPED if its ID is already in use. The caller must hold a.mu.
func (a *Agent) start(t *task) {
	if _, taken := a.tasks[t.key()]; taken {
		a.wg.Go(func() {
			defer t.cancelLaunch()
			a.emit(t.frameworkID, t.status(agentStatus(mesos.TASK_DROPPED, mesos.REASON_TASK_INVALID,
				"Cannot reuse an already existing executor for a command task")))
			if t.group != nil {
				t.group.delivered.Done()
				a.leaveExecutor(t)
			}
		})
		return
	}

	a.tasks[t.key()] = t
	if t.custom != nil {
		a.joinExecutor(t)
	}
	a.wg.Go(t.run)
}

// cleanUpTask removes the checkpoint of a terminated task and moves the task to the completed list. It is the last call
// in the task's goroutine.
func (a *Agent) cleanUpTask(t *task) {
	t.cancelLaunch()
	if !t.terminated { // the next agent process will recover the task
		return
	}

	if t.inDocker() {
		_ = a.reclaim(t.sandbox) // After a failure, the sandbox only uses disk space.
	}

	t.removeCheckpoint()
	a.mu.Lock()
	delete(a.tasks, t.key())
	if key := (taskKey{t.frameworkID, t.executorID()}); a.customExecutors[key] == t {
		delete(a.customExecutors, key)
	}
	close(t.done)
	old := a.addCompleted(completedRun{key: t.key(), sandbox: t.sandbox})
	a.mu.Unlock()

	removeSandboxes(old)
	if t.group != nil {
		a.leaveExecutor(t)
	}
}

// addCompleted records a completed sandbox. If there are now more than maxCompleted sandboxes, it drops the oldest from
// the list and returns them, and the caller should delete their directories. The caller must hold a.mu.
func (a *Agent) addCompleted(run completedRun) []completedRun {
	a.completed = append(a.completed, run)
	n := len(a.completed) - maxCompleted
	if n <= 0 {
		return nil
	}

	old := append([]completedRun(nil), a.completed[:n]...)
	a.completed = append(a.completed[:0], a.completed[n:]...)
	return old
}

func removeSandboxes(runs []completedRun) {
	for _, r := range runs {
		_ = os.RemoveAll(r.sandbox)
	}
}

// Kill terminates a task. It emits TASK_KILLING if the framework supports that state, sends SIGTERM, and sends SIGKILL
// after the grace period. If the task is in a group, the group's other tasks are killed once this task has exited.
// Unknown tasks are ignored.
//
// The grace period comes from override if it is set there, and otherwise from the task's kill policy. The default is 3
// seconds. A second call can shorten the grace period but cannot extend it.
func (a *Agent) Kill(frameworkID, taskID string, override *mesos.KillPolicy) {
	a.mu.Lock()
	t := a.tasks[taskKey{frameworkID, taskID}]
	a.mu.Unlock()
	if t != nil {
		t.kill(causeCall, t.grace(override))
	}
}

// ShutdownFramework kills all tasks of a framework immediately, without status updates.
func (a *Agent) ShutdownFramework(frameworkID string) {
	for _, t := range a.liveTasks() {
		if t.frameworkID == frameworkID {
			t.killSilently()
		}
	}
}

func (a *Agent) liveTasks() []*task {
	a.mu.Lock()
	defer a.mu.Unlock()
	out := make([]*task, 0, len(a.tasks))
	for _, t := range a.tasks {
		out = append(out, t)
	}
	return out
}

// Sandbox returns the sandbox directory of a running or recently terminated task, or "" if the task is unknown.
func (a *Agent) Sandbox(frameworkID, taskID string) string {
	a.mu.Lock()
	defer a.mu.Unlock()

	key := taskKey{frameworkID, taskID}
	if t := a.tasks[key]; t != nil {
		return t.sandbox
	}
	for i := len(a.completed) - 1; i >= 0; i-- {
		if a.completed[i].key == key {
			return a.completed[i].sandbox
		}
	}
	return ""
}

// Close stops the agent without emitting further status updates, and blocks until it has stopped. If killTasks is true
// or no helper is configured, all task processes are killed. Otherwise they keep running, and the next agent finds them
// with Recover.
func (a *Agent) Close(killTasks bool) error {
	a.mu.Lock()
	a.closed = true
	a.mu.Unlock()

	if killTasks || !a.tasksOutliveAgent() {
		for _, t := range a.liveTasks() {
			t.killSilently()
		}
	} else {
		a.awaitSilentKills()
		a.stop()
	}

	idle := make(chan struct{})
	go func() {
		a.wg.Wait()
		close(idle)
	}()

	timeout := time.NewTimer(closeTimeout)
	defer timeout.Stop()
	select {
	case <-idle:
		a.stop()
		return nil
	case <-timeout.C:
		a.stop()
		return fmt.Errorf("closing the agent: tasks are still running %v after they were killed", closeTimeout)
	}
}

// awaitSilentKills waits for silently killed tasks to exit. These are the tasks of removed frameworks, which get no
// status update. A silent kill is not checkpointed, so the next agent would not know that it has to kill these tasks.
// They must therefore exit before this agent stops.
func (a *Agent) awaitSilentKills() {
	ctx, cancel := context.WithTimeout(a.ctx, silentKillTimeout)
	defer cancel()
	for _, t := range a.liveTasks() {
		if _, silent := t.killState(); !silent {
			continue
		}
		select {
		case <-t.done:
		case <-ctx.Done():
			return
		}
	}
}
