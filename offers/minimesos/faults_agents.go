package minimesos

import (
	"fmt"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
)

// DisconnectAgent disconnects an agent from the master, like a network partition. The agent's tasks keep running, and
// the master marks the agent unreachable after the ping timeout. DisconnectAgent reports whether the agent exists.
func (c *Cluster) DisconnectAgent(hostname string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	n := c.nodeByHost(hostname)
	if n != nil {
		n.disconnect()
	}
	return n != nil
}

// disconnect cuts the agent off from the master. The caller must hold the cluster's lock.
func (n *node) disconnect() {
	if n.disconnected {
		return
	}
	n.disconnected = true
	if m := n.c.master; m != nil && m.agents[n.id] != nil {
		m.onAgentDisconnect(m.agents[n.id])
	}
}

// ReconnectAgent reconnects a disconnected agent. It reports whether the agent exists.
func (c *Cluster) ReconnectAgent(hostname string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	n := c.nodeByHost(hostname)
	if n == nil {
		return false
	}
	if n.disconnected {
		n.disconnected = false
		n.register()
	}
	return true
}

// ExpireAgent marks a disconnected agent unreachable without waiting for the ping timeout. It reports whether the
// master had a disconnected agent with that hostname.
func (c *Cluster) ExpireAgent(hostname string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	n := c.nodeByHost(hostname)
	if n == nil || c.master == nil {
		return false
	}
	a := c.master.agents[n.id]
	if a == nil || a.connected {
		return false
	}

	c.timers.stop(n.pingTimeout)
	c.master.markUnreachable(a)
	return true
}

// StopAgent stops an agent as if by kill -9. Its tasks keep running if Config.Helper is set. Use StartAgent to start
// the agent again.
func (c *Cluster) StopAgent(hostname string) error {
	if !c.DisconnectAgent(hostname) {
		return fmt.Errorf("unknown agent %s", hostname)
	}

	c.mu.Lock()
	n := c.nodeByHost(hostname)
	old, runsProcesses := n.runner.(*processRunner)
	stopped := n.stopped
	n.stopped = true
	c.mu.Unlock()

	if !runsProcesses || stopped {
		return nil
	}
	if err := old.close(false); err != nil {
		return fmt.Errorf("stop agent %s: %w", hostname, err)
	}
	return nil
}

// StartAgent restarts a stopped agent and returns after the agent has registered. The agent recovers the tasks of
// frameworks that use checkpointing.
func (c *Cluster) StartAgent(hostname string) error {
	c.mu.Lock()
	n := c.nodeByHost(hostname)
	if n == nil || !n.stopped {
		c.mu.Unlock()
		return fmt.Errorf("agent %s is unknown or not stopped", hostname)
	}
	_, runsProcesses := n.runner.(*processRunner)
	c.mu.Unlock()

	if runsProcesses {
		fresh, err := newProcessRunner(n)
		if err != nil {
			return fmt.Errorf("start agent %s: %w", hostname, err)
		}
		c.mu.Lock()
		n.runner = fresh
		c.mu.Unlock()
		if err := fresh.recoverTasks(); err != nil {
			return fmt.Errorf("recover agent %s: %w", hostname, err)
		}
	}

	c.mu.Lock()
	n.stopped = false
	c.mu.Unlock()
	c.ReconnectAgent(hostname)
	return nil
}

// RestartAgent simulates an agent crash by calling StopAgent and then StartAgent.
func (c *Cluster) RestartAgent(hostname string) error {
	if err := c.StopAgent(hostname); err != nil {
		return err
	}
	return c.StartAgent(hostname)
}

// UnregisterAgent stops an agent as if by SIGUSR1: the agent unregisters and its tasks are killed. ReconnectAgent starts
// it again with a new ID.
func (c *Cluster) UnregisterAgent(hostname string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	n := c.nodeByHost(hostname)
	if n == nil || n.master() == nil {
		return false
	}

	c.master.unregister(c.master.agents[n.id], "the agent unregistered")
	n.disconnected = true
	n.id = ""
	return true
}

// MarkAgentGone performs the operator call MARK_AGENT_GONE. It reports whether the agent is known.
func (c *Cluster) MarkAgentGone(hostname string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.nodeByHost(hostname)
	return n != nil && c.master != nil && c.master.markGone(n.id)
}

// StartForeignTask starts one task on the given agent for each connected framework. The framework has not launched this
// task and does not know it. This simulates a framework whose state was restored from an old backup. The result reports
// whether any task was started.
func (c *Cluster) StartForeignTask(hostname, task string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	n := c.nodeByHost(hostname)
	if n == nil || n.master() == nil {
		return false
	}

	a := c.master.agents[n.id]
	started := false
	for _, fw := range c.master.sortedFrameworks() {
		if fw.stream == nil || fw.tasks[task] != nil {
			continue
		}

		role := fw.roles[0]
		cpus := float64(minCpusMilli) / 1000
		res := []mesos.Resource{{
			Name:           "cpus",
			Type:           mesos.SCALAR.Enum(),
			Scalar:         &mesos.Value_Scalar{Value: cpus},
			AllocationInfo: &mesos.Resource_AllocationInfo{Role: &role},
		}}
		uses := c.kinds.fromProto(res)
		if !a.free.contains(uses) {
			continue
		}

		info := &mesos.TaskInfo{
			Name:      task,
			TaskID:    mesos.TaskID{Value: task},
			AgentID:   mesos.AgentID{Value: n.id},
			Resources: res,
			Command:   &mesos.CommandInfo{Value: new("exec sleep 1000000")},
		}
		c.master.allocateTo(a, fw, role, uses)
		x := &acceptance{m: c.master, fw: fw, agent: a, role: role}
		x.addTask(info, nil, uses)
		n.launch(fw.info, info, uses, role)
		started = true
	}
	return started
}
