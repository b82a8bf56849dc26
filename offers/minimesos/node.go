package minimesos

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	mesos "github.com/mesos/mesos-go/api/v1/lib"

	processes "stadion/offers/minimesos/agent"
)

// runner runs the tasks of one agent. processRunner runs them as processes, and simRunner simulates them in memory. All
// methods except close, sandbox and usage are called under the cluster's lock and must not block.
type runner interface {
	launch(fw *mesos.FrameworkInfo, task *mesos.TaskInfo)
	launchGroup(fw *mesos.FrameworkInfo, ex *mesos.ExecutorInfo, tasks []mesos.TaskInfo)
	kill(frameworkID, task string, override *mesos.KillPolicy)
	createVolume(role, persistence string)
	destroyVolume(role, persistence string)
	shutdownFramework(frameworkID string)
	sandbox(frameworkID, task string) string
	// usage returns the counters of the tasks that can be measured, and the time of the measurement in Unix seconds.
	usage(ctx context.Context) (all []processes.Usage, timestamp float64)
	close(killTasks bool) error
}

type taskKey struct{ framework, task string }

// node is an agent's own state, which survives master restarts. It consists of the agent's resources with their
// reservations and volumes, its frameworks, its tasks and their status updates. In contrast, the type agent holds the
// current master's view of a node.
type node struct {
	c       *Cluster
	cfg     AgentConfig
	name    string // the hostname, with a numeric suffix if it is a duplicate
	process string // process name in the libprocess PID, such as slave(1)
	ip      string // address of the HTTP API
	port    int32
	dir     string
	runner  runner
	server  *http.Server // server and updates are nil for simulated agents
	updates *updateLog

	sessions sync.Map // maps container IDs to *session

	id                      string // assigned at registration; a gone agent gets a new ID
	disconnected            bool   // stopped or partitioned from the master
	stopped                 bool   // stopped by StopAgent
	replacesGone            bool   // reuses the directory of an agent that was marked gone
	total                   resources
	tasks                   map[taskKey]*nodeTask
	completedTasks          []completedTask // most recently terminated tasks, oldest first
	frameworks              map[string]*nodeFramework
	operations              map[string]*nodeOperation // keyed by operation UUID
	exitingCommandExecutors map[taskKey]bool          // executors still exiting, keyed by task ID
	exitingDefaultExecutors map[taskKey]bool          // executors still exiting, keyed by executor ID
	networks                []mesos.NetworkInfo
	pingTimeout             *timer // marks a disconnected agent unreachable
}

// nodeTask is the agent's state for a task. The updates field holds the unacknowledged status updates, oldest first.
// Only the first update has been sent, and the others wait for its acknowledgment.
type nodeTask struct {
	info       *mesos.TaskInfo
	executor   *mesos.ExecutorInfo // nil for a command task
	resources  resources
	role       string
	state      mesos.TaskState
	lastStatus *mesos.TaskStatus
	draining   bool

	updates    []*mesos.TaskStatus
	retryDelay time.Duration
	retryTimer *timer
}

// completedTask is a terminated task whose sandbox still exists.
type completedTask struct {
	key       taskKey
	task      *nodeTask
	framework *mesos.FrameworkInfo
}

// nodeFramework is a framework that has tasks on an agent.
type nodeFramework struct {
	info  *mesos.FrameworkInfo
	tasks int
}

func newNode(c *Cluster, name string, cfg AgentConfig) *node {
	n := &node{
		c:                       c,
		cfg:                     cfg,
		name:                    name,
		process:                 "slave(1)",
		ip:                      cfg.IP,
		tasks:                   map[taskKey]*nodeTask{},
		frameworks:              map[string]*nodeFramework{},
		operations:              map[string]*nodeOperation{},
		exitingCommandExecutors: map[taskKey]bool{},
		exitingDefaultExecutors: map[taskKey]bool{},
	}

	n.total = c.kinds.fromProto(cfg.Resources).inOfferOrder()
	proto := mesos.IPv4
	n.networks = []mesos.NetworkInfo{{IPAddresses: []mesos.NetworkInfo_IPAddress{{Protocol: &proto,
		IPAddress: &n.cfg.IP}}}}
	return n
}

// close stops the agent. If StopAgent has already stopped it, its task processes keep running.
func (n *node) close(killTasks bool) error {
	var err error
	if n.server != nil {
		err = n.server.Close()
	}
	if n.stopped {
		return err
	}
	return errors.Join(err, n.runner.close(killTasks))
}

func isTerminal(s mesos.TaskState) bool {
	switch s {
	case mesos.TASK_FINISHED, mesos.TASK_FAILED, mesos.TASK_KILLED, mesos.TASK_ERROR, mesos.TASK_LOST,
		mesos.TASK_DROPPED, mesos.TASK_GONE, mesos.TASK_GONE_BY_OPERATOR:
		return true
	}
	return false
}

func nowSeconds() float64 { return float64(time.Now().UnixMicro()) / 1e6 }

// launch runs a task that the master has assigned to this agent.
func (n *node) launch(fw *mesos.FrameworkInfo, task *mesos.TaskInfo, uses resources, role string) {
	key := taskKey{fw.ID.Value, task.TaskID.Value}
	n.addTask(fw, key, &nodeTask{
		info:      task,
		executor:  task.Executor,
		resources: uses,
		role:      role,
		state:     mesos.TASK_STAGING,
	})

	if n.exitingCommandExecutors[key] && task.Executor == nil {
		if n.c.cfg.AbortsOnReusedTaskID {
			n.c.timers.after(0, n.disconnect) // The master is still processing the launch.
		}
		n.rejectLaunch(key, "Cannot reuse an already existing executor for a command task")
		return
	}
	n.runner.launch(fw, task)
}

// rejectLaunch emits TASK_DROPPED or TASK_LOST for a task that the agent will not start.
func (n *node) rejectLaunch(key taskKey, message string) {
	state := mesos.TASK_DROPPED
	if fw := n.frameworks[key.framework]; fw != nil &&
		!hasCapability(fw.info, mesos.FrameworkInfo_Capability_PARTITION_AWARE) {
		state = mesos.TASK_LOST
	}

	n.emit(key.framework, &mesos.TaskStatus{
		TaskID:     mesos.TaskID{Value: key.task},
		State:      state.Enum(),
		Source:     mesos.SOURCE_AGENT.Enum(),
		Reason:     mesos.REASON_TASK_INVALID.Enum(),
		Message:    &message,
		ExecutorID: &mesos.ExecutorID{Value: key.task},
	})
}

func (n *node) launchGroup(fw *mesos.FrameworkInfo, ex *mesos.ExecutorInfo, tasks []mesos.TaskInfo, uses []resources,
	role string) {
	for i := range tasks {
		key := taskKey{fw.ID.Value, tasks[i].TaskID.Value}
		n.addTask(fw, key, &nodeTask{
			info:      &tasks[i],
			executor:  ex,
			resources: uses[i],
			role:      role,
			state:     mesos.TASK_STAGING,
		})
	}

	if !n.exitingDefaultExecutors[taskKey{fw.ID.Value, ex.ExecutorID.Value}] {
		n.runner.launchGroup(fw, ex, tasks)
		return
	}

	// The previous executor with this ID is still exiting. Mesos sends the tasks to that executor, so they fail.
	for i := range tasks {
		message := "Executor terminated"
		n.emit(fw.ID.Value, &mesos.TaskStatus{
			TaskID:     tasks[i].TaskID,
			State:      mesos.TASK_FAILED.Enum(),
			ExecutorID: &ex.ExecutorID,
			Source:     mesos.SOURCE_AGENT.Enum(),
			Reason:     mesos.REASON_EXECUTOR_TERMINATED.Enum(),
			Message:    &message,
		})
	}
}

// emit queues a status update for its task. The update is dropped if the task is unknown or already terminal.
func (n *node) emit(frameworkID string, status *mesos.TaskStatus) {
	key := taskKey{frameworkID, status.TaskID.Value}
	t := n.tasks[key]
	if t == nil || isTerminal(t.state) {
		return
	}

	status.UUID = newUUID()
	status.AgentID = &mesos.AgentID{Value: n.id}
	if status.Timestamp == nil {
		status.Timestamp = new(nowSeconds())
	}
	isKill := status.GetState() == mesos.TASK_KILLING || status.GetState() == mesos.TASK_KILLED
	if t.draining && isKill && status.Reason == nil {
		status.Reason = mesos.REASON_AGENT_DRAINING.Enum()
	}

	t.state = status.GetState()
	t.lastStatus = status
	t.updates = append(t.updates, status)
	n.logUpdate(key, status)

	if isTerminal(t.state) {
		n.markExecutorExiting(key, t.executor)
	}
	if len(t.updates) == 1 {
		n.sendNextUpdate(key, t)
	}
}

// markExecutorExiting is called when a task terminates. If the task's executor would now exit, it keeps the executor's
// ID in use for ExecutorExitDelay, to simulate the time that the exit takes. A command executor exits with its task,
// and a default executor exits with its last live task.
func (n *node) markExecutorExiting(key taskKey, ex *mesos.ExecutorInfo) {
	if n.c.cfg.Simulated != nil && !n.c.cfg.AbortsOnReusedTaskID {
		return
	}

	exiting := n.exitingCommandExecutors
	if ex != nil {
		if ex.Type != mesos.ExecutorInfo_DEFAULT || n.hasLiveTasks(key.framework, ex.ExecutorID.Value) {
			return
		}
		key.task = ex.ExecutorID.Value
		exiting = n.exitingDefaultExecutors
	}

	exiting[key] = true
	n.c.timers.after(n.c.cfg.ExecutorExitDelay, func() { delete(exiting, key) })
}

// hasLiveTasks reports whether an executor has any non-terminal tasks.
func (n *node) hasLiveTasks(frameworkID, executor string) bool {
	for key, t := range n.tasks {
		isOfExecutor := key.framework == frameworkID && t.executor != nil && t.executor.ExecutorID.Value == executor
		if isOfExecutor && !isTerminal(t.state) {
			return true
		}
	}
	return false
}

// sendNextUpdate sends a task's first unacknowledged update, and retries with backoff until it is acknowledged.
func (n *node) sendNextUpdate(key taskKey, t *nodeTask) {
	n.c.timers.stop(t.retryTimer)
	if t.retryDelay == 0 {
		t.retryDelay = n.c.cfg.UpdateRetry
	}

	t.retryTimer = n.c.timers.after(t.retryDelay, func() {
		if len(t.updates) == 0 {
			return
		}
		t.retryDelay = min(2*t.retryDelay, maxUpdateRetry)
		n.sendNextUpdate(key, t)
	})

	if m := n.master(); m != nil {
		m.forwardUpdate(n, key, t)
	}
}

// master returns the master that this agent is registered with, or nil if there is none.
func (n *node) master() *master {
	if n.disconnected || n.c.master == nil {
		return nil
	}
	if a := n.c.master.agents[n.id]; a == nil || a.node != n || !a.connected {
		return nil
	}
	return n.c.master
}

// resendAll immediately resends the first unacknowledged update of each of a framework's tasks. If frameworkID is "", it does
// so for all frameworks. Mesos agents do this after a master failover and when a framework resubscribes.
func (n *node) resendAll(frameworkID string) {
	var keys []taskKey
	for key, t := range n.tasks {
		isSelected := frameworkID == "" || key.framework == frameworkID
		if isSelected && len(t.updates) > 0 {
			keys = append(keys, key)
		}
	}

	for _, key := range keys {
		t := n.tasks[key]
		t.retryDelay = 0
		n.sendNextUpdate(key, t)
	}
}

// acknowledge removes the task's first unacknowledged update if its UUID matches, and sends the next update.
func (n *node) acknowledge(frameworkID, task string, uuid []byte) {
	key := taskKey{frameworkID, task}
	t := n.tasks[key]
	if t == nil || len(t.updates) == 0 || !bytes.Equal(t.updates[0].UUID, uuid) {
		return
	}

	acked := t.updates[0]
	t.updates = t.updates[1:]
	n.logUpdate(key, nil)
	t.retryDelay = 0
	n.c.timers.stop(t.retryTimer)
	t.retryTimer = nil

	if isTerminal(acked.GetState()) {
		n.removeTask(key)
		return
	}
	if len(t.updates) > 0 {
		n.sendNextUpdate(key, t)
	}
}

// addTask adds a task and its framework.
func (n *node) addTask(fw *mesos.FrameworkInfo, key taskKey, t *nodeTask) {
	f := n.frameworks[key.framework]
	if f == nil {
		f = &nodeFramework{}
		n.frameworks[key.framework] = f
	}
	f.info = fw
	f.tasks++
	n.tasks[key] = t
}

// removeTask removes a task and its unacknowledged updates.
func (n *node) removeTask(key taskKey) {
	t := n.tasks[key]
	if t == nil {
		return
	}

	n.c.timers.stop(t.retryTimer)
	for range t.updates {
		n.logUpdate(key, nil)
	}

	// Keep the task for the agent's /state endpoint. Simulated agents do not serve that endpoint.
	if f := n.frameworks[key.framework]; f != nil && n.server != nil {
		if !isTerminal(t.state) {
			t.state = mesos.TASK_KILLED // no update is sent
		}
		n.completedTasks = append(n.completedTasks, completedTask{key, t, f.info})
		n.completedTasks = n.completedTasks[max(0, len(n.completedTasks)-maxCompletedExecutors):]
	}
	n.dropTask(key)
}

// dropTask deletes a task from n.tasks. If it was the framework's last task on this agent, dropTask also deletes the
// framework from n.frameworks.
func (n *node) dropTask(key taskKey) {
	delete(n.tasks, key)
	if f := n.frameworks[key.framework]; f != nil {
		f.tasks--
		if f.tasks == 0 {
			delete(n.frameworks, key.framework)
		}
	}
}

// shutdownFramework kills all tasks of a framework without status updates.
func (n *node) shutdownFramework(frameworkID string) {
	for _, key := range n.tasksOf(frameworkID) {
		n.removeTask(key)
	}
	n.runner.shutdownFramework(frameworkID)
}

// tasksOf returns the sorted keys of a framework's tasks, or of all tasks if frameworkID is "".
func (n *node) tasksOf(frameworkID string) []taskKey {
	var keys []taskKey
	for key := range n.tasks {
		if frameworkID == "" || key.framework == frameworkID {
			keys = append(keys, key)
		}
	}

	slices.SortFunc(keys, func(a, b taskKey) int {
		return cmp.Or(strings.Compare(a.framework, b.framework), strings.Compare(a.task, b.task))
	})
	return keys
}
