package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/docker/docker/client"
	"github.com/google/uuid"
	mesos "github.com/mesos/mesos-go/api/v1/lib"
)

const (
	// closeTimeout bounds how long Close waits for killed tasks.
	closeTimeout = 15 * time.Second
	// maxCompleted is how many sandboxes of ended tasks and executors are kept.
	maxCompleted = 1000
	// maxFetches is how many tasks fetch at the same time.
	maxFetches = 32
	// defaultRegistrationTimeout is how long a custom executor may take to register.
	defaultRegistrationTimeout = time.Minute
	// defaultDiskWatchInterval is the time between two measurements of the disk that a task uses.
	defaultDiskWatchInterval = time.Second
	// silentKillTimeout bounds how long a restart of the agent waits for tasks that are killed without a status.
	silentKillTimeout = 2 * time.Second
)

// Config describes one agent.
type Config struct {
	// AgentID may be empty until SetAgentID: the master assigns it.
	AgentID  string
	Hostname string
	// IP is reported as the address of every container.
	IP string
	// WorkDir holds sandboxes (slaves/...), persistent volumes (volumes/...)
	// and checkpoints (meta/...).
	WorkDir string
	// SecretsDir has a file for each secret that the pull config of an image may name. It stands for the secret resolver
	// module of a Mesos agent; without it references are refused, as Mesos does.
	SecretsDir string
	// SwitchUser runs tasks as the user of their command or framework, who must
	// exist. It takes root; other agents run all tasks as themselves.
	SwitchUser bool
	// Helper is the command line that runs ShimMain; the path of a spec file is appended. Without it tasks are
	// children of this process: they end when the agent is closed, and a new agent does not find them after a crash.
	Helper []string
	// ExecutorStartDelay is the time that Mesos needs to start the executor of a command task. A KILL within it gives
	// TASK_KILLED as the only status.
	ExecutorStartDelay time.Duration
	// ExecutorRegistrationTimeout is how long a custom executor may run before it is killed because it has not
	// registered; 1 min. No custom executor can register here.
	ExecutorRegistrationTimeout time.Duration
	// DiskWatchInterval is the time between two measurements of the disk usage of a task with disk resources; 1 s,
	// longer when measuring takes long.
	DiskWatchInterval time.Duration
}

// Emit receives every status, from several goroutines, those of one task in order. Only uuid and agent_id are missing.
// It must not block for long, and must have stored what has to survive the end of this process.
type Emit func(fid string, st mesos.TaskStatus)

// ExecutorDone reports the end of an executor with its raw wait status, for the FAILURE event that Mesos sends even
// after success.
type ExecutorDone func(fid, executorID string, rawStatus int32)

type taskKey struct{ fid, id string }

// Agent runs the tasks of one agent. All methods may be called concurrently.
type Agent struct {
	cfg          Config
	emit         Emit
	executorDone ExecutorDone
	docker       *client.Client

	// ctx is done when the agent stops; tasks that still run are left to the
	// next one.
	ctx     context.Context
	stop    context.CancelFunc
	wg      sync.WaitGroup
	fetches chan struct{}

	mu              sync.Mutex
	closed          bool
	agentID         string
	tasks           map[taskKey]*task
	executors       map[taskKey]*executor
	customExecutors map[taskKey]*task // the task that owns the process of a custom executor
	completed       []completedRun    // oldest first
}

// completedRun is a sandbox that is kept for a while after its end.
type completedRun struct {
	key     taskKey // empty id: an executor
	sandbox string
}

// New makes an agent that uses cfg.WorkDir. emit is required; done may be nil.
func New(cfg Config, emit Emit, done ExecutorDone) (*Agent, error) {
	if cfg.WorkDir == "" || emit == nil {
		return nil, errors.New("an agent needs a work directory and somebody to emit to")
	}
	dir, err := filepath.Abs(cfg.WorkDir)
	if err != nil {
		return nil, fmt.Errorf("work directory of the agent: %w", err)
	}
	if err := os.MkdirAll(dir, dirMode); err != nil {
		return nil, fmt.Errorf("work directory of the agent: %w", err)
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
		cfg: cfg, emit: emit, executorDone: done, docker: docker, agentID: cfg.AgentID,
		fetches:         make(chan struct{}, maxFetches),
		tasks:           make(map[taskKey]*task),
		executors:       make(map[taskKey]*executor),
		customExecutors: make(map[taskKey]*task),
	}
	a.ctx, a.stop = context.WithCancel(context.Background())
	return a, nil
}

// SetAgentID sets the id that the master has given. It counts for tasks that
// are launched from now on.
func (a *Agent) SetAgentID(id string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.agentID = id
}

// Launch runs a command task. A task with a default executor runs as a group of one.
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
	t.sandbox = a.runDirectory(t.agentID, t.fid, t.executorID(), t.containerID)
	a.start(t)
}

// newTask makes a task that is not yet known to the agent; a.mu is held.
func (a *Agent) newTask(fw mesos.FrameworkInfo, info mesos.TaskInfo, g *group, containerID string) *task {
	t := &task{
		agent: a, fw: fw, fid: fw.GetID().GetValue(), agentID: a.agentID, info: info, group: g,
		containerID: containerID, checkpointDir: filepath.Join(a.checkpointRoot(), containerID),
		wake: make(chan struct{}, 1), done: make(chan struct{}), launched: time.Now(),
	}
	if g == nil {
		t.custom = info.Executor // Launch has made groups of default executors
	}
	t.launchCtx, t.cancelLaunch = context.WithCancel(a.ctx)
	return t
}

// start runs a task, or drops it if its id is in use. a.mu is held.
func (a *Agent) start(t *task) {
	if _, taken := a.tasks[t.key()]; taken {
		a.wg.Go(func() {
			defer t.cancelLaunch()
			a.emit(t.fid, t.status(agentStatus(mesos.TASK_DROPPED, mesos.REASON_TASK_INVALID,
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

// finished is the last step of the goroutine of a task.
func (a *Agent) finished(t *task) {
	t.cancelLaunch()
	if !t.ended { // handed over to the next agent process
		return
	}
	t.removeCheckpoint()
	a.mu.Lock()
	delete(a.tasks, t.key())
	if key := (taskKey{t.fid, t.executorID()}); a.customExecutors[key] == t {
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

// addCompleted keeps an ended sandbox for a while and returns those to be removed. a.mu is held.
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

// Kill ends a task: TASK_KILLING if the framework knows it, SIGTERM, after the
// grace period SIGKILL. The grace period is that of override, else that of the
// task, else 3 s; a second call can only shorten it. The other tasks of a group
// follow when the task has ended. Unknown tasks are ignored.
func (a *Agent) Kill(fid, taskID string, override *mesos.KillPolicy) {
	a.mu.Lock()
	t := a.tasks[taskKey{fid, taskID}]
	a.mu.Unlock()
	if t != nil {
		t.kill(causeCall, t.grace(override))
	}
}

// ShutdownFramework kills all tasks of a framework at once, without statuses.
func (a *Agent) ShutdownFramework(fid string) {
	for _, t := range a.liveTasks() {
		if t.fid == fid {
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

// Sandbox is the directory of a task that runs or has ended not too long ago,
// else empty.
func (a *Agent) Sandbox(fid, taskID string) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	key := taskKey{fid, taskID}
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

// Close stops the agent without any further status. With killTasks, or without
// a helper, all processes of all tasks are killed; otherwise they go on and
// Recover of the next agent finds them. Close returns when all is done.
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
	limit := time.NewTimer(closeTimeout)
	defer limit.Stop()
	select {
	case <-idle:
		a.stop()
		return nil
	case <-limit.C:
		a.stop()
		return fmt.Errorf("closing the agent: tasks still run %v after they were killed", closeTimeout)
	}
}

// awaitSilentKills waits for the tasks that end without a status because their framework was removed: the next agent
// would not kill them.
func (a *Agent) awaitSilentKills() {
	ctx, cancel := context.WithTimeout(a.ctx, silentKillTimeout)
	defer cancel()
	for _, t := range a.liveTasks() {
		if _, silent := t.orders(); !silent {
			continue
		}
		select {
		case <-t.done:
		case <-ctx.Done():
			return
		}
	}
}
