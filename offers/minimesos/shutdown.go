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
	// killSlack is how long tasks may take to end after the grace period that they name. The default one is within it.
	killSlack = 10 * time.Second
)

// KillTasks kills every task with its grace period, which the end of the context cuts short, and waits until they have
// ended. The next cluster on the directory tells that they were killed. Close(true) kills those that do not end.
func (c *Cluster) KillTasks(ctx context.Context) {
	c.killAndWait(ctx, nil)
	c.killAndWait(context.Background(), &mesos.KillPolicy{GracePeriod: &mesos.DurationInfo{}})
}

func (c *Cluster) killAndWait(ctx context.Context, override *mesos.KillPolicy) {
	var grace time.Duration
	c.mu.Lock()
	for _, n := range c.nodes {
		for key, t := range n.tasks {
			if terminal(t.state) || n.runner == nil {
				continue
			}
			n.runner.kill(key.framework, key.task, override)
			if override == nil {
				grace = max(grace, time.Duration(t.info.GetKillPolicy().GetGracePeriod().GetNanoseconds()))
			}
		}
	}
	c.mu.Unlock()
	for end := time.Now().Add(grace).Add(killSlack); time.Now().Before(end) && ctx.Err() == nil && c.anyTaskRuns(); {
		time.Sleep(killPollInterval)
	}
}

// anyTaskRuns reports whether any task has not ended.
func (c *Cluster) anyTaskRuns() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.nodes {
		for _, t := range n.tasks {
			if !terminal(t.state) {
				return true
			}
		}
	}
	return false
}

// KillRemovedAgents ends the tasks of agents that an earlier cluster on WorkDir had and this one has not. Without it
// they go on, as those of an agent that is only away.
func (c *Cluster) KillRemovedAgents() (err error) {
	root := filepath.Join(c.cfg.WorkDir, "agents")
	entries, _ := os.ReadDir(root) // there is none if all agents were simulated
	for _, e := range entries {
		c.mu.Lock()
		n := c.nodeByHost(e.Name())
		c.mu.Unlock()
		if e.IsDir() && (n == nil || n.dir == "") {
			err = errors.Join(err, processes.Abandon(filepath.Join(root, e.Name()), c.cfg.Helper))
		}
	}
	return err
}
