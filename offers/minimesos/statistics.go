package minimesos

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	processes "stadion/offers/minimesos/agent"
)

// TaskUsage is the usage that a simulated task reports.
type TaskUsage struct {
	CPUs float64 // cores
	Mem  float64 // MiB
}

// SetUsage sets the usage of all current and future simulated tasks whose ID starts with prefix. If several prefixes
// match a task, the longest prefix applies. A nil usage removes the setting for the prefix. A task that matches no
// prefix reports its limits but no usage.
func (c *Cluster) SetUsage(prefix string, usage *TaskUsage) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if usage == nil {
		delete(c.simulatedUsage, prefix)
	} else {
		c.simulatedUsage[prefix] = *usage
	}
}

// simulatedUsageOf returns the usage that SetUsage has set for a task.
func (c *Cluster) simulatedUsageOf(task string) (usage TaskUsage, ok bool) {
	longest := -1
	for prefix, u := range c.simulatedUsage {
		if len(prefix) > longest && strings.HasPrefix(task, prefix) {
			longest = len(prefix)
			usage = u
		}
	}
	return usage, longest >= 0
}

// usage returns the counters of the simulated tasks. It first increases each task's CPU time by the configured CPU
// usage multiplied by the time since the last measurement. A client that compares two measurements therefore computes
// exactly the usage that SetUsage has set.
func (r *simRunner) usage(context.Context) (all []processes.Usage, timestamp float64) {
	r.n.c.mu.Lock()
	defer r.n.c.mu.Unlock()

	now := nowSeconds()
	for key, t := range r.tasks {
		if u, ok := r.n.c.simulatedUsageOf(key.task); ok && t.started {
			if t.measuredAt > 0 {
				t.cpuSeconds += u.CPUs * (now - t.measuredAt)
			}
			t.measuredAt = now
			all = append(all, processes.Usage{
				FrameworkID: key.framework,
				TaskID:      key.task,
				UserSeconds: t.cpuSeconds,
				RSSBytes:    uint64(u.Mem * (1 << 20)),
			})
		}
	}
	return all, now
}

func (r *processRunner) usage(ctx context.Context) (all []processes.Usage, timestamp float64) {
	all = r.agent.Usage(ctx)
	return all, nowSeconds()
}

// executorEntry is an entry of /monitor/statistics. The statistics are the totals of the executor's tasks.
type executorEntry struct {
	ExecutorID   string             `json:"executor_id"`
	ExecutorName string             `json:"executor_name"`
	FrameworkID  string             `json:"framework_id"`
	Source       string             `json:"source"`
	Statistics   map[string]float64 `json:"statistics"`
}

// handleStatistics serves /monitor/statistics, which reports the limits and the usage of each running executor.
func (n *node) handleStatistics(w http.ResponseWriter, r *http.Request) {
	n.c.mu.Lock()
	runner, stopped := n.runner, n.stopped
	n.c.mu.Unlock()
	if stopped {
		panic(http.ErrAbortHandler) // a stopped agent does not respond
	}

	usage, timestamp := runner.usage(r.Context())
	entries, byTask := n.runningExecutors(timestamp)
	for _, u := range usage {
		if e := byTask[taskKey{u.FrameworkID, u.TaskID}]; e != nil {
			e.Statistics["cpus_user_time_secs"] += u.UserSeconds
			e.Statistics["cpus_system_time_secs"] += u.SystemSeconds
			e.Statistics["mem_rss_bytes"] += float64(u.RSSBytes)
		}
	}
	writeJSON(w, r, entries)
}

// runningExecutors returns an entry for each executor that has running tasks. The entries contain the executors' limits
// but no usage yet. The second result maps each task to its executor's entry.
func (n *node) runningExecutors(timestamp float64) ([]*executorEntry, map[taskKey]*executorEntry) {
	n.c.mu.Lock()
	defer n.c.mu.Unlock()

	entries := []*executorEntry{}
	byTask := map[taskKey]*executorEntry{}
	byExecutor := map[taskKey]*executorEntry{}
	for _, key := range n.tasksOf("") {
		t := n.tasks[key]
		if isTerminal(t.state) {
			continue
		}

		id, name := key.task, "Command Executor (Task: "+key.task+")"
		if t.executor != nil {
			id, name = t.executor.ExecutorID.Value, t.executor.GetName()
		}
		e := byExecutor[taskKey{key.framework, id}]
		if e == nil {
			e = &executorEntry{id, name, key.framework, key.task, map[string]float64{"timestamp": timestamp}}
			entries = append(entries, e)
			byExecutor[taskKey{key.framework, id}] = e
		}
		byTask[key] = e

		for _, r := range t.info.Resources {
			switch r.Name {
			case "cpus":
				e.Statistics["cpus_soft_limit"] += r.Scalar.GetValue()
				e.Statistics["cpus_limit"] += r.Scalar.GetValue()
			case "mem":
				e.Statistics["mem_limit_bytes"] += float64(int64(r.Scalar.GetValue() * (1 << 20)))
			}
		}
	}
	return entries, byTask
}

// listenForSimulatedAgents serves the statistics and the API of all simulated agents. The agents share one port, because
// there may be more agents than file descriptors. As in mesos-local, each agent has its own process name, such as
// slave(2), and the request path starts with that name.
func (c *Cluster) listenForSimulatedAgents() error {
	l, err := c.listen("127.0.0.1:0")
	if err != nil {
		return fmt.Errorf("minimesos: listen for the simulated agents: %w", err)
	}

	byProcess := make(map[string]*node, len(c.nodes))
	for i, n := range c.nodes {
		n.process = fmt.Sprintf("slave(%d)", i+1)
		n.ip = "127.0.0.1"
		n.port = int32(l.Addr().(*net.TCPAddr).Port)
		byProcess[n.process] = n
	}

	mux := http.NewServeMux()
	for path, handle := range map[string]func(*node, http.ResponseWriter, *http.Request){
		"/monitor/statistics": (*node).handleStatistics,
		"/flags":              (*node).handleFlags,
		"/api/v1":             (*node).handleV1,
	} {
		mux.HandleFunc("/{process}"+path, func(w http.ResponseWriter, r *http.Request) {
			if n := byProcess[r.PathValue("process")]; n != nil {
				handle(n, w, r)
			} else {
				notFound(w, r)
			}
		})
	}

	c.simulatedAgents = &http.Server{Handler: RejectBrowserRequests(mux), ReadHeaderTimeout: time.Minute}
	go func() {
		if err := c.simulatedAgents.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			c.log("minimesos: HTTP server of the simulated agents failed: %v", err)
		}
	}()
	return nil
}
