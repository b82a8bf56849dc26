package mesos

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/segmentio/encoding/json"
	"golang.org/x/sync/errgroup"

	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/offers"
	"stadion/offers/inspect"
)

const (
	usageRequestSpacing = time.Second / 100 // minimum average time between the queries of two agents
	usageBurst          = 25                // queries that start together, because waking an idle process costs much of a query's CPU time
	maxUsageQueries     = 500               // queries that run concurrently
	usageTimeout        = 10 * time.Second  // timeout for querying one agent, including the lookup of its address
	monitorRetention    = 10 * time.Minute  // time after which an agent that is no longer queried is forgotten
	maxStatisticsBytes  = 8 << 20           // maximum size of an agent's response; one executor takes about 1 KiB
)

// executorStatistics is an entry in the response of an agent's /monitor/statistics endpoint. The Statistics field is a
// ResourceStatistics message of mesos.proto. The agent's isolators determine which fields of that message are present.
type executorStatistics struct {
	FrameworkID string `json:"framework_id"`
	ExecutorID  string `json:"executor_id"`
	Statistics  struct {
		Timestamp     float64  `json:"timestamp"` // seconds, by the agent's clock
		UserSeconds   *float64 `json:"cpus_user_time_secs"`
		SystemSeconds float64  `json:"cpus_system_time_secs"`
		RSSBytes      *float64 `json:"mem_rss_bytes"`
	} `json:"statistics"`
}

// executorCounters holds one measurement of an executor's counters.
type executorCounters struct{ timestamp, cpuSeconds, rssBytes float64 }

// agentMonitor holds the data that is kept between two queries of an agent.
type agentMonitor struct {
	agent       endpoint                    // zero until the master has reported the address
	previous    map[string]executorCounters // by executor ID
	requestedAt time.Time                   // start of the last call of Usage that has included the agent
}

// Usage measures the CPU and memory usage of the given instances by querying their agents. It queries at most 100 agents
// per second, in the order in which the agents first appear in instances. CPU usage is computed from the difference
// between two measurements, so an instance has no usage in the first call that includes it. A call may omit an agent, but must
// otherwise include all of its instances.
func (d *Driver) Usage(ctx context.Context, instances []*core.Instance, report func(inspect.UsageReport)) {
	master, framework, err := d.leadingMaster()
	if err != nil {
		report(inspect.UsageReport{Instances: instances, Err: err})
		return
	}

	var order []string
	byAgent := map[string][]*core.Instance{}
	for _, i := range instances {
		id := i.Agent.ID
		if byAgent[id] == nil {
			order = append(order, id)
		}
		byAgent[id] = append(byAgent[id], i)
	}
	d.updateMonitors(order, time.Now())

	query := func(id string) {
		monitor := d.monitors[id]
		usage, err := monitor.measure(ctx, master, framework, byAgent[id])
		if err != nil && ctx.Err() != nil {
			return // the caller's deadline is not a failure of the agent
		}
		if err != nil {
			monitor.agent, monitor.previous = endpoint{}, nil // the agent may have restarted with another address
			err = fmt.Errorf("query agent %s: %w", byAgent[id][0].Agent.Host, err)
		}
		report(inspect.UsageReport{Instances: byAgent[id], Usage: usage, Err: err})
	}

	var queries errgroup.Group
	queries.SetLimit(maxUsageQueries)
	for burst := range slices.Chunk(order, usageBurst) {
		if !ctxtime.Sleep(ctx, time.Duration(len(burst))*usageRequestSpacing) {
			break
		}
		for _, id := range burst {
			queries.Go(func() error { query(id); return nil })
		}
	}
	_ = queries.Wait() // The queries report their own errors.
}

// updateMonitors creates the missing monitors of the given agents, and removes the monitors that have long been unused.
func (d *Driver) updateMonitors(agentIDs []string, now time.Time) {
	if d.monitors == nil {
		d.monitors = map[string]*agentMonitor{}
	}

	for _, id := range agentIDs {
		if d.monitors[id] == nil {
			d.monitors[id] = &agentMonitor{}
		}
		d.monitors[id].requestedAt = now
	}
	maps.DeleteFunc(d.monitors, func(_ string, m *agentMonitor) bool { return now.Sub(m.requestedAt) > monitorRetention })
}

// measure queries the agent and returns the usage of its instances since the previous query.
func (m *agentMonitor) measure(ctx context.Context, master endpoint, framework string,
	instances []*core.Instance) (map[core.InstanceID]inspect.Usage, error) {
	ctx, cancel := context.WithTimeout(ctx, usageTimeout)
	defer cancel()

	if m.agent.client == nil {
		agent, err := master.agentEndpoint(ctx, instances[0].Agent.ID)
		if err != nil {
			return nil, err
		}
		m.agent = agent
	}

	current, err := m.agent.readCounters(ctx, framework)
	if err != nil {
		return nil, err
	}

	usage := make(map[core.InstanceID]inspect.Usage, len(instances))
	now := time.Now()
	previous := m.previous
	m.previous = make(map[string]executorCounters, len(instances))
	for _, i := range instances {
		executor, ok := findExecutor(current, i)
		if !ok {
			continue
		}
		after := current[executor]
		m.previous[executor] = after

		// An agent without cgroups sums the CPU time of the live processes, so the sum decreases when a process exits.
		// Skip the measurement in that case.
		before, wasMeasured := previous[executor]
		isComparable := wasMeasured && after.timestamp > before.timestamp && after.cpuSeconds >= before.cpuSeconds
		if !isComparable {
			continue
		}

		seconds := after.timestamp - before.timestamp
		usage[i.ID] = inspect.Usage{
			CPUs:        (after.cpuSeconds - before.cpuSeconds) / seconds,
			MemoryBytes: after.rssBytes,
			At:          now,
			Window:      time.Duration(seconds * float64(time.Second)),
		}
	}
	return usage, nil
}

// findExecutor returns the ID of an instance's executor, if the agent has reported that executor. All tasks of a pod
// share one executor, and the executor's statistics include all of these tasks.
func findExecutor(reported map[string]executorCounters, i *core.Instance) (string, bool) {
	// Most tasks use the command executor, which has the ID of its task. Checking that first avoids parsing the ID.
	task := string(i.Tasks[0].ID)
	if _, ok := reported[task]; ok {
		return task, true
	}

	candidates, _ := offers.ExecutorIDs(i.Tasks[0].ID)
	for _, id := range candidates {
		if _, ok := reported[id]; ok {
			return id, true
		}
	}
	return "", false
}

// statisticsBuffers holds the buffers for the responses of agents, which would otherwise be most of an idle leader's garbage.
var statisticsBuffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// readCounters returns the counters of a framework's executors on an agent, by executor ID. It omits the executors for
// which the agent does not measure both CPU and memory.
func (e endpoint) readCounters(ctx context.Context, framework string) (map[string]executorCounters, error) {
	// Close the connection after the request, because an open connection to every agent would use thousands of file
	// descriptors.
	body, err := e.open(ctx, http.MethodGet, "/"+e.process+"/monitor/statistics", http.Header{"Connection": {"close"}}, nil)
	if err != nil {
		return nil, err
	}
	defer body.Close()

	data := statisticsBuffers.Get().(*bytes.Buffer)
	defer statisticsBuffers.Put(data)
	data.Reset()
	if _, err := data.ReadFrom(http.MaxBytesReader(nil, body, maxStatisticsBytes)); err != nil {
		return nil, fmt.Errorf("read /monitor/statistics: %w", err)
	}

	// With encoding/json, decoding would cost more than the rest of the query.
	var entries []executorStatistics
	if err := json.Unmarshal(data.Bytes(), &entries); err != nil {
		return nil, fmt.Errorf("read /monitor/statistics: %w", err)
	}

	receivedAt := float64(time.Now().UnixNano()) / float64(time.Second)
	counters := make(map[string]executorCounters, len(entries))
	for _, entry := range entries {
		s := entry.Statistics
		isMeasured := s.UserSeconds != nil && s.RSSBytes != nil
		if entry.FrameworkID == framework && isMeasured {
			// ClusterD 1.11.0-0.7 reports no timestamp for Docker containers on cgroups v2.
			timestamp := cmp.Or(s.Timestamp, receivedAt)
			counters[entry.ExecutorID] = executorCounters{timestamp, *s.UserSeconds + s.SystemSeconds, *s.RSSBytes}
		}
	}
	return counters, nil
}
