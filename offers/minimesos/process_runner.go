package minimesos

import (
	"sync"

	mesos "github.com/mesos/mesos-go/api/v1/lib"

	processes "stadion/offers/minimesos/agent"
)

// processRunner runs tasks by using package agent. Calls into that package may block on files and processes, so they
// must not run under the cluster's lock. processRunner therefore queues them for a separate goroutine.
type processRunner struct {
	n     *node
	agent *processes.Agent
	// recovering is set if the agent reuses the directory of a previous agent. The agent may then report terminal
	// statuses for tasks that the node does not know.
	recovering bool
	// adopted is closed once the previous agent's tasks have been recovered. Status updates wait until then.
	adopted chan struct{}

	mu       sync.Mutex     // guards requests
	requests []func()       // queued calls to the agent, oldest first
	wake     chan struct{}  // signals that a request was queued
	quit     chan struct{}  // closed to stop runRequests
	done     sync.WaitGroup // waits for runRequests to return
}

// newProcessRunner creates the agent of a node and starts the goroutine that runs its requests.
func newProcessRunner(n *node) (*processRunner, error) {
	r := &processRunner{
		n:          n,
		recovering: n.id != "",
		adopted:    make(chan struct{}),
		wake:       make(chan struct{}, 1),
		quit:       make(chan struct{}),
	}

	a, err := processes.New(processes.Config{
		AgentID:            n.id,
		Hostname:           n.cfg.Hostname,
		IP:                 n.cfg.IP,
		WorkDir:            n.dir,
		SwitchUser:         true,
		Helper:             n.c.cfg.Helper,
		ExecutorStartDelay: n.c.cfg.ExecutorStartDelay,
		DiskWatchInterval:  n.c.cfg.DiskWatchInterval,
		SecretsDir:         n.c.cfg.SecretsDir,
		NameServer:         n.c.cfg.NameServer,
	}, r.handleStatus, r.onExecutorExit)
	if err != nil {
		return nil, err
	}

	r.agent = a
	r.done.Go(r.runRequests)
	return r, nil
}

// recover takes over the running tasks and unacknowledged updates of the previous agent in the same directory.
func (r *processRunner) recover() error {
	log, unacked, err := openUpdateLog(r.n.dir)
	if err != nil {
		return err
	}

	r.n.c.mu.Lock()
	r.n.updates = log
	r.adoptUpdates(unacked)
	r.n.c.mu.Unlock()
	return r.recoverTasks()
}

// recoverTasks calls Agent.Recover and adds the recovered tasks to the node. A task that has already exited is treated
// as running until the agent reports its terminal status.
func (r *processRunner) recoverTasks() error {
	defer close(r.adopted)
	running, err := r.agent.Recover()
	if err != nil {
		return err
	}

	r.n.c.mu.Lock()
	defer r.n.c.mu.Unlock()
	for i := range running {
		r.adoptTask(&running[i])
	}
	return nil
}

// adoptUpdates adds the unacknowledged updates of a previous agent to the node. It creates a placeholder nodeTask for
// each task that has such updates. If the task is still running, adoptTask later fills in its details.
func (r *processRunner) adoptUpdates(unacked map[taskKey][]*mesos.TaskStatus) {
	for key, list := range unacked {
		last := list[len(list)-1]
		r.n.tasks[key] = &nodeTask{
			info:       &mesos.TaskInfo{TaskID: last.TaskID},
			role:       "*",
			state:      last.GetState(),
			lastStatus: last,
			updates:    list,
		}
	}
}

// adoptTask adds a task of the previous agent to the node, replacing any placeholder from adoptUpdates. The caller must
// hold the cluster's lock.
func (r *processRunner) adoptTask(t *processes.RunningTask) {
	n := r.n
	key := taskKey{t.FrameworkID, t.Task.TaskID.Value}
	role := "*"
	if len(t.Task.Resources) > 0 && t.Task.Resources[0].AllocationInfo != nil {
		role = t.Task.Resources[0].AllocationInfo.GetRole()
	}

	nt := &nodeTask{
		info:      &t.Task,
		executor:  t.Executor,
		resources: n.c.kinds.fromProto(t.Task.Resources),
		role:      role,
		state:     t.State,
	}
	if t.Status.State != nil {
		st := t.Status
		st.AgentID = &mesos.AgentID{Value: n.id}
		nt.lastStatus = &st
	}

	if existing := n.tasks[key]; existing != nil { // keep the updates that are awaiting acknowledgment
		nt.updates = existing.updates
		nt.state = existing.state
		nt.lastStatus = existing.lastStatus
		nt.retryTimer = existing.retryTimer
		n.dropTask(key)
	}

	fw := t.Framework
	fw.ID = &mesos.FrameworkID{Value: t.FrameworkID}
	n.addTask(&fw, key, nt)
}

// handleStatus is the agent's Emit callback.
func (r *processRunner) handleStatus(frameworkID string, st mesos.TaskStatus) {
	<-r.adopted
	r.n.c.mu.Lock()
	defer r.n.c.mu.Unlock()

	key := taskKey{frameworkID, st.TaskID.Value}
	if r.n.tasks[key] == nil && r.recovering && isTerminal(st.GetState()) {
		// The task exited while no agent was running, and Recover did not return it.
		r.n.tasks[key] = &nodeTask{info: &mesos.TaskInfo{TaskID: st.TaskID}, role: "*"}
	}
	r.n.emit(frameworkID, &st)
}

// onExecutorExit is the agent's ExecutorDone callback.
func (r *processRunner) onExecutorExit(frameworkID, executorID string, status int32) {
	r.n.c.mu.Lock()
	defer r.n.c.mu.Unlock()
	r.n.onExecutorExit(frameworkID, executorID, status)
}

// enqueue queues a request for runRequests.
func (r *processRunner) enqueue(f func()) {
	r.mu.Lock()
	r.requests = append(r.requests, f)
	r.mu.Unlock()

	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// runRequests runs the queued requests in order until quit is closed.
func (r *processRunner) runRequests() {
	for {
		r.mu.Lock()
		batch := r.requests
		r.requests = nil
		r.mu.Unlock()

		for _, f := range batch {
			f()
		}
		if len(batch) > 0 {
			continue
		}

		select {
		case <-r.wake:
			continue
		default:
			// No request is pending, so it is safe to quit. No new requests are queued after quit is closed.
		}
		select {
		case <-r.wake:
		case <-r.quit:
			return
		}
	}
}

func (r *processRunner) setAgentID(id string) { r.enqueue(func() { r.agent.SetAgentID(id) }) }

func (r *processRunner) launch(fw *mesos.FrameworkInfo, task *mesos.TaskInfo) {
	// The arguments are copied now, because the request runs without the cluster's lock.
	framework, taskInfo := *fw, *task
	r.enqueue(func() { r.agent.Launch(framework, taskInfo) })
}

func (r *processRunner) launchGroup(fw *mesos.FrameworkInfo, ex *mesos.ExecutorInfo, tasks []mesos.TaskInfo) {
	framework, executor := *fw, *ex
	r.enqueue(func() { r.agent.LaunchGroup(framework, executor, tasks) })
}

func (r *processRunner) kill(frameworkID, task string, override *mesos.KillPolicy) {
	r.enqueue(func() { r.agent.Kill(frameworkID, task, override) })
}

func (r *processRunner) createVolume(role, persistence string) {
	r.enqueue(func() {
		if err := r.agent.CreateVolume(role, persistence); err != nil {
			r.n.c.log("minimesos: agent %s: create volume %s: %v", r.n.cfg.Hostname, persistence, err)
		}
	})
}

func (r *processRunner) destroyVolume(role, persistence string) {
	r.enqueue(func() {
		if err := r.agent.DestroyVolume(role, persistence); err != nil {
			r.n.c.log("minimesos: agent %s: destroy volume %s: %v", r.n.cfg.Hostname, persistence, err)
		}
	})
}

func (r *processRunner) shutdownFramework(frameworkID string) {
	r.enqueue(func() { r.agent.ShutdownFramework(frameworkID) })
}

func (r *processRunner) sandbox(frameworkID, task string) string {
	return r.agent.Sandbox(frameworkID, task)
}

// close waits for runRequests to return, and then closes the agent.
func (r *processRunner) close(killTasks bool) error {
	close(r.quit)
	r.done.Wait()
	return r.agent.Close(killTasks)
}
