package minimesos

import (
	"math/rand/v2"
	"time"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
)

func (f *faults) dropNext() bool {
	if f.dropUpdates == 0 {
		return false
	}
	f.dropUpdates--
	return true
}

// delayNext returns the injected delay for the next update.
func (f *faults) delayNext() time.Duration {
	if f.delayUpdates == 0 {
		return 0
	}
	f.delayUpdates--
	return f.delay
}

// duplicateNext returns the number of extra copies to send of the next update.
func (f *faults) duplicateNext() int {
	if f.duplicateUpdates == 0 {
		return 0
	}
	f.duplicateUpdates--
	return f.duplicates
}

// DropUpdates drops the next n status updates on their way to the framework. The agent retries them later.
func (c *Cluster) DropUpdates(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.faults.dropUpdates = n
}

// DelayUpdates delays each of the next n status updates by d, so that later updates can overtake them.
func (c *Cluster) DelayUpdates(n int, d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.faults.delayUpdates = n
	c.faults.delay = d
}

// DuplicateUpdates repeats each of the next n status updates. The times argument is the number of extra copies of each
// update.
func (c *Cluster) DuplicateUpdates(n, times int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.faults.duplicateUpdates = n
	c.faults.duplicates = times
}

// ReplayUpdates resends every status update that was recorded since RecordCalls was called. The times argument is the
// number of copies of each update. The copies are sent in a random order that is determined by seed. ReplayUpdates
// skips disconnected frameworks and returns the number of updates sent.
func (c *Cluster) ReplayUpdates(times int, seed uint64) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.master == nil {
		return 0
	}

	var all []sentUpdate
	for range times {
		all = append(all, c.callLog.sent...)
	}
	rng := rand.New(rand.NewPCG(seed, 0))
	rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })

	n := 0
	for _, s := range all {
		if fw := c.master.frameworks[s.framework]; fw != nil && fw.stream != nil {
			fw.sendStatus(s.status)
			n++
		}
	}
	return n
}

// SendUnknownUpdate sends every framework a status update for a task that the framework did not launch. The update
// appears to come from the agent with the given hostname. It returns false if the agent is not registered or the state
// is invalid.
func (c *Cluster) SendUnknownUpdate(hostname, task, state string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	n := c.nodeByHost(hostname)
	code, ok := mesos.TaskState_value[state]
	if n == nil || n.master() == nil || !ok {
		return false
	}

	now := nowSeconds()
	for _, fw := range c.master.sortedFrameworks() {
		fw.sendStatus(&mesos.TaskStatus{
			TaskID:    mesos.TaskID{Value: task},
			State:     mesos.TaskState(code).Enum(),
			UUID:      newUUID(),
			Timestamp: &now,
			Source:    mesos.SOURCE_EXECUTOR.Enum(),
			AgentID:   &mesos.AgentID{Value: n.id},
		})
	}
	return true
}

// ReportHealth causes every running simulated task to report health check results. The times argument is the number of
// results per task. The results alternate between healthy and unhealthy, and the last result equals the healthy
// argument. ReportHealth returns the total number of results reported.
func (c *Cluster) ReportHealth(healthy bool, times int) int {
	c.mu.Lock()
	defer c.mu.Unlock()

	n := 0
	for _, node := range c.nodes {
		r, ok := node.runner.(*simRunner)
		if !ok {
			continue
		}
		for _, key := range node.tasksOf("") {
			t := r.tasks[key]
			if t == nil || t.killing || node.tasks[key].state != mesos.TASK_RUNNING {
				continue
			}
			for k := range times {
				r.reportHealth(t, healthy == ((times-1-k)%2 == 0))
				n++
			}
		}
	}
	return n
}
