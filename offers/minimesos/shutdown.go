package minimesos

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	mesos "github.com/mesos/mesos-go/api/v1/lib"

	processes "stadion/offers/minimesos/agent"
)

const (
	killPollInterval = 20 * time.Millisecond
	// killWaitMargin is how long to wait for tasks to exit after the longest grace period of their kill policies has
	// expired. Tasks without a kill policy use the default grace period, so killWaitMargin must be longer than that default.
	killWaitMargin = 10 * time.Second
)

// KillTasks kills every task and waits for the tasks to exit. Each task gets its grace period. If ctx is canceled, the
// remaining tasks are killed immediately. The next cluster with the same WorkDir reports the tasks as killed. Call
// Close(true) afterward to kill any tasks that remain.
func (c *Cluster) KillTasks(ctx context.Context) {
	c.killAndWait(ctx, nil)
	c.killAndWait(context.Background(), &mesos.KillPolicy{GracePeriod: &mesos.DurationInfo{}})
}

func (c *Cluster) killAndWait(ctx context.Context, override *mesos.KillPolicy) {
	var grace time.Duration
	c.mu.Lock()
	for _, n := range c.nodes {
		for key, t := range n.tasks {
			if isTerminal(t.state) || n.runner == nil {
				continue
			}
			n.runner.kill(key.framework, key.task, override)
			if override == nil {
				grace = max(grace, time.Duration(t.info.GetKillPolicy().GetGracePeriod().GetNanoseconds()))
			}
		}
	}
	c.mu.Unlock()

	deadline := time.Now().Add(grace).Add(killWaitMargin)
	for time.Now().Before(deadline) && ctx.Err() == nil && c.hasActiveTasks() {
		time.Sleep(killPollInterval)
	}
}

// hasActiveTasks reports whether any task is in a non-terminal state.
func (c *Cluster) hasActiveTasks() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.nodes {
		for _, t := range n.tasks {
			if !isTerminal(t.state) {
				return true
			}
		}
	}
	return false
}

// KillRemovedAgents kills the tasks of removed agents. An agent counts as removed if it belonged to a previous cluster
// in WorkDir but is not part of this cluster. Without this call, its tasks keep running, as if the agent were only
// temporarily down.
func (c *Cluster) KillRemovedAgents() (err error) {
	root := filepath.Join(c.cfg.WorkDir, "agents")
	entries, _ := os.ReadDir(root) // the directory does not exist if all agents were simulated
	for _, e := range entries {
		c.mu.Lock()
		n := c.nodeByHost(e.Name())
		c.mu.Unlock()
		isRemoved := n == nil || n.dir == ""
		if e.IsDir() && isRemoved {
			err = errors.Join(err, processes.Abandon(filepath.Join(root, e.Name()), c.cfg.Helper))
		}
	}
	return err
}
