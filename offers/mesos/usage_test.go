package mesos

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/inspect"
)

// usageRig is a driver whose master and agents are served by one HTTP server.
type usageRig struct {
	driver *Driver

	mu         sync.Mutex
	statistics string // response of every agent; if it is empty, the agents respond with 403
	lookups    int    // number of requests to the master
}

func newUsageRig(t *testing.T) *usageRig {
	r := &usageRig{driver: New(Config{}, nil)}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		r.mu.Lock()
		defer r.mu.Unlock()
		switch {
		case req.URL.Path == "/slaves":
			r.lookups++
			fmt.Fprintf(w, `{"slaves": [{"id": %q, "pid": "slave(1)@%s"}]}`, req.FormValue("slave_id"), req.Host)
		case req.URL.Path == "/slave(1)/monitor/statistics" && r.statistics != "":
			fmt.Fprint(w, r.statistics)
		default:
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	t.Cleanup(server.Close)
	t.Cleanup(r.driver.client.close)
	target, _ := url.Parse(server.URL)
	r.driver.session, r.driver.subscription.id = &session{target: target}, "ours"
	return r
}

// measure runs one round in which every agent returns statistics.
func (r *usageRig) measure(ctx context.Context, statistics string, instances ...*core.Instance) (reports []inspect.UsageReport) {
	r.mu.Lock()
	r.statistics = statistics
	r.mu.Unlock()
	r.driver.Usage(ctx, instances, func(report inspect.UsageReport) {
		r.mu.Lock()
		defer r.mu.Unlock()
		reports = append(reports, report)
	})
	return reports
}

func instanceOnAgent(agent string, task core.TaskID) *core.Instance {
	return &core.Instance{ID: "i", Agent: &core.AgentInfo{ID: agent, Host: agent}, Tasks: []core.Task{{ID: task}}}
}

// statisticsOf returns a response in the format of Http::_statistics in src/slave/http.cpp of Mesos.
func statisticsOf(framework, executor, counters string) string {
	return fmt.Sprintf(`[{"executor_id": %q, "executor_name": "name", "framework_id": %q, "source": "source",
		"statistics": {"cpus_limit": 1.1, "mem_limit_bytes": 7650410496, "perf": {"duration": 1}, %s}}]`, executor, framework, counters)
}

func countersAt(timestamp, user, system float64) string {
	return fmt.Sprintf(`"timestamp": %f, "cpus_user_time_secs": %f, "cpus_system_time_secs": %f, "mem_rss_bytes": 5105614848`,
		1388534400+timestamp, user, system)
}

// CPU usage is the rate between two samples, and a pair of samples that gives no valid rate is skipped.
func TestUsageRates(t *testing.T) {
	const instance = "shop_web.instance-6f1d2c3e-0000-11f0-8000-000000000001"
	const appTask, podTask = instance + "._app.1", instance + ".main.2"
	appExecutors, _ := offers.ExecutorIDs(appTask)
	podExecutors, _ := offers.ExecutorIDs(podTask)
	for _, test := range []struct {
		name, task, framework, executor, second string
		want                                    float64 // cores; negative if the instance must not be measured
	}{
		{"command executor", appTask, "ours", appExecutors[0], countersAt(10, 112, 53), 1.5},
		{"custom executor", appTask, "ours", appExecutors[1], countersAt(10, 112, 53), 1.5},
		{"pod", podTask, "ours", podExecutors[0], countersAt(10, 112, 53), 1.5},
		{"pod from Marathon", podTask, "ours", podExecutors[1], countersAt(10, 112, 53), 1.5},
		{"idle", appTask, "ours", appTask, countersAt(10, 100, 50), 0},
		{"other framework", appTask, "theirs", appTask, countersAt(10, 112, 53), -1},
		{"CPU time decreased", appTask, "ours", appTask, countersAt(10, 5, 1), -1},
		{"same timestamp", appTask, "ours", appTask, countersAt(0, 112, 53), -1},
		{"no memory isolator", appTask, "ours", appTask, `"timestamp": 1388534410, "cpus_user_time_secs": 200`, -1},
		{"no CPU isolator", appTask, "ours", appTask, `"timestamp": 1388534410, "mem_rss_bytes": 1`, -1},
	} {
		r, i := newUsageRig(t), instanceOnAgent("a", core.TaskID(test.task))
		first := r.measure(t.Context(), statisticsOf(test.framework, test.executor, countersAt(0, 100, 50)), i)[0]
		second := r.measure(t.Context(), statisticsOf(test.framework, test.executor, test.second), i)[0]
		if len(first.Usage) > 0 || first.Err != nil || second.Err != nil || r.lookups != 1 {
			t.Errorf("%s: reports %+v and %+v after %d lookups, want no first sample, no errors and 1 lookup",
				test.name, first, second, r.lookups)
		}
		got, ok := second.Usage[i.ID]
		if ok != (test.want >= 0) || ok && (got.CPUs != test.want || got.MemoryBytes != 5105614848) {
			t.Errorf("%s: Usage() = %+v, %v; want %v cores", test.name, got, ok, test.want)
		}
	}
}

// ClusterD 1.11.0-0.7 omits the timestamp from the statistics of Docker containers on cgroups v2. The interval between
// two such samples is measured with the server's clock.
func TestUsageWithoutTimestamp(t *testing.T) {
	const task = "shop_web.instance-6f1d2c3e-0000-11f0-8000-000000000001._app.1"
	const counters = `"cpus_user_time_secs": %d, "cpus_system_time_secs": 1, "mem_rss_bytes": 4096`
	r, i := newUsageRig(t), instanceOnAgent("a", task)

	start := time.Now()
	r.measure(t.Context(), statisticsOf("ours", task, fmt.Sprintf(counters, 5)), i)
	got, ok := r.measure(t.Context(), statisticsOf("ours", task, fmt.Sprintf(counters, 7)), i)[0].Usage[i.ID]
	elapsed := time.Since(start)

	if !ok || got.MemoryBytes != 4096 {
		t.Fatalf("Usage() = %+v, %v; want 4096 bytes", got, ok)
	}
	if got.Window < usageRequestSpacing || got.Window > elapsed {
		t.Errorf("the window is %s, want between %s and %s", got.Window, usageRequestSpacing, elapsed)
	}
	if cpuSeconds := got.CPUs * got.Window.Seconds(); math.Abs(cpuSeconds-2) > 0.001 {
		t.Errorf("%v cores for %s are %v CPU seconds, want 2", got.CPUs, got.Window, cpuSeconds)
	}
}

// A failed query is reported with the agent's name, and the agent's address is looked up again afterwards.
func TestUsageFailures(t *testing.T) {
	r, i := newUsageRig(t), instanceOnAgent("node-7", "task")
	for statistics, want := range map[string]string{"": "credentials and ACLs", "<html>": "read /monitor/statistics",
		"[" + strings.Repeat(" ", maxStatisticsBytes) + "]": "too large"} {
		err := r.measure(t.Context(), statistics, i)[0].Err
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "node-7") {
			t.Errorf("Usage() reported the error %v, want one that contains node-7 and %q", err, want)
		}
	}
	if r.lookups != 3 {
		t.Errorf("the master received %d lookups, want 3", r.lookups)
	}
}

// Usage queries each agent once and sends at most 100 requests per second. The driver forgets the agents that it no longer queries.
func TestUsageRequestRate(t *testing.T) {
	r := newUsageRig(t)
	var instances []*core.Instance
	for n := range 100 {
		instances = append(instances, instanceOnAgent(fmt.Sprint(n%50), "task"))
	}
	start := time.Now()
	reports := r.measure(t.Context(), "[]", instances...)
	if elapsed := time.Since(start); len(reports) != 50 || elapsed < time.Second/2 {
		t.Errorf("Usage() made %d queries in %s, want 50 in at least 500ms", len(reports), elapsed)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if reports := r.measure(ctx, "[]", instances[0]); len(reports) != 0 || len(r.driver.monitors) != 50 {
		t.Errorf("canceled Usage() reported %+v and kept %d agents, want no reports and 50 agents", reports, len(r.driver.monitors))
	}

	r.driver.updateMonitors([]string{"0"}, time.Now().Add(monitorRetention+time.Second))
	if len(r.driver.monitors) != 1 {
		t.Errorf("%d agents are kept after the retention, want 1", len(r.driver.monitors))
	}
}
