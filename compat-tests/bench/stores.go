package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	serverKeyPrefix = "/marathon/v1/"
	scanPage        = 1000 // keys per range read, as in the server
	failoverRounds  = 3    // number of failovers to measure
	steadyTime      = 25 * time.Second
	metricsPrefix   = "marathon."
)

// metrics returns the server's counters and gauges by name.
func (w *cluster) metrics() (map[string]float64, error) {
	var all struct {
		Counters map[string]struct {
			Count float64 `json:"count"`
		} `json:"counters"`
		Gauges map[string]struct {
			Value float64 `json:"value"`
		} `json:"gauges"`
	}
	if err := w.get("/metrics", &all); err != nil {
		return nil, err
	}
	out := map[string]float64{}
	for name, v := range all.Counters {
		out[strings.TrimPrefix(name, metricsPrefix)] = v.Count
	}
	for name, v := range all.Gauges {
		out[strings.TrimPrefix(name, metricsPrefix)] = v.Value
	}
	return out, nil
}

// killServer kills the server with SIGKILL and waits for it to exit.
func (w *cluster) killServer() error {
	if err := w.server.cmd.Process.Kill(); err != nil {
		return err
	}
	<-w.server.exited
	return nil
}

// measureStoredState scales one app up in steps to measure its memory and its space in etcd. It then lets a new server take over.
func (b *bench) measureStoredState() error {
	w, err := newCluster(b.agents)
	if err != nil {
		return err
	}
	defer w.close()
	db, err := w.etcdClient()
	if err != nil {
		return err
	}
	defer db.Close()
	var x, heaps, bytes []float64
	if err := w.awaitQuiet(); err != nil {
		return err
	}
	if err := w.launch("/big", 1); err != nil {
		return err
	}
	for _, n := range b.storedCounts {
		if err := w.scale("/big", n); err != nil {
			return err
		}
		time.Sleep(settleTime)
		size, err := compactedSize(db, w.etcd.readyText)
		if err != nil {
			return err
		}
		heap, err := w.liveHeap()
		if err != nil {
			return err
		}
		x, heaps, bytes = append(x, float64(n)), append(heaps, heap), append(bytes, size)
	}

	// The last step is the one with the smallest share of fixed costs.
	last := len(x) - 1
	b.recordMemory("memory-per-instance", formatPoints(x, "instances", scaled(heaps, 1.0/1024), "MiB"),
		(heaps[last]-heaps[last-1])/(x[last]-x[last-1]))
	b.record("etcd-bytes-per-instance", formatPoints(x, "instances", scaled(bytes, 1.0/(1<<20)), "MiB"),
		(bytes[last]-bytes[0])/(x[last]-x[0]))
	return b.measureFailover(w, db, heaps[last])
}

func scaled(v []float64, by float64) (out []float64) {
	for _, x := range v {
		out = append(out, x*by)
	}
	return out
}

// scale sets the number of instances and waits until they are running.
func (w *cluster) scale(id string, n int) error {
	if _, err := w.do(http.MethodPut, "/v2/apps"+id, map[string]any{"instances": n}); err != nil {
		return err
	}
	if err := w.await(fmt.Sprintf("%d instances of %s run", n, id), func() (bool, error) {
		k, err := w.runningCount(id)
		return k == n, err
	}); err != nil {
		return err
	}
	return w.await("no deployment runs", w.isIdle)
}

// compactedSize compacts and defragments etcd and returns the size of its database in bytes.
func compactedSize(c *clientv3.Client, endpoint string) (float64, error) {
	ctx := context.Background()
	now, err := c.Get(ctx, serverKeyPrefix+"seq")
	if err != nil {
		return 0, err
	}
	if _, err := c.Compact(ctx, now.Header.Revision, clientv3.WithCompactPhysical()); err != nil {
		return 0, err
	}
	if _, err := c.Defragment(ctx, endpoint); err != nil {
		return 0, err
	}
	s, err := c.Status(ctx, endpoint)
	if err != nil {
		return 0, err
	}
	return float64(s.DbSizeInUse), nil
}

// rawScan reads all of the server's keys page by page. It returns the duration and the number of keys.
func rawScan(c *clientv3.Client) (seconds float64, keys int, err error) {
	began, from := time.Now(), serverKeyPrefix
	end := clientv3.GetPrefixRangeEnd(serverKeyPrefix)
	for {
		r, err := c.Get(context.Background(), from, clientv3.WithRange(end), clientv3.WithLimit(scanPage))
		if err != nil {
			return 0, 0, err
		}
		keys += len(r.Kvs)
		if !r.More || len(r.Kvs) == 0 {
			return time.Since(began).Seconds(), keys, nil
		}
		from = string(r.Kvs[len(r.Kvs)-1].Key) + "\x00"
	}
}

var loadTimePattern = regexp.MustCompile(`"loadTime": ([0-9.]+)`)

// loadSeconds returns the seconds that the server took to load its state after the election, according to its log.
func (w *cluster) loadSeconds() (s float64, err error) {
	m := loadTimePattern.FindStringSubmatch(w.server.output())
	if m == nil {
		return 0, errors.New("the server log contains no load time")
	}
	_, err = fmt.Sscan(m[1], &s)
	return s, err
}

// measureFailover measures loading and reconciliation over several failovers, and then the memory of the last server.
// firstHeap is the live heap of the first server in KiB.
func (b *bench) measureFailover(w *cluster, db *clientv3.Client, firstHeap float64) error {
	n := b.storedCounts[len(b.storedCounts)-1]
	if _, err := w.do(http.MethodPost, "/v2/apps", app("/probe", 0)); err != nil {
		return err
	}
	var raw, load, done, stall []float64
	keys := 0
	for range failoverRounds {
		s, k, err := rawScan(db)
		if err != nil {
			return err
		}
		if err := w.killServer(); err != nil {
			return err
		}
		raw, keys = append(raw, s), k
		if err := w.startServer(); err != nil {
			return err
		}
		l, err := w.loadSeconds() // read it before request logs displace that line
		if err != nil {
			return err
		}
		r, err := w.awaitReconciliation(n)
		if err != nil {
			return err
		}
		load, done, stall = append(load, l), append(done, r.seconds), append(stall, r.slowestRequest*1000)
	}

	size := fmt.Sprint(n, " instances")
	details := fmt.Sprintf("%s in %d keys; %s s versus %s s", size, keys, formatNumber(median(load)), formatNumber(median(raw)))
	b.record("failover-load", details, ratios(load, raw)...)
	b.record("reconciliation-time", size, scaled(done, 1e5/float64(n))...)
	b.record("reconciliation-stall", size, stall...)

	time.Sleep(steadyTime)
	heap, err := w.liveHeap()
	if err != nil {
		return err
	}
	details = fmt.Sprintf("%s; %.0f MiB are live and %.0f MiB resident", size, heap/1024, w.server.rss()/1024)
	b.record("memory-after-failover", details, heap/firstHeap)
	return nil
}

// reconciliation holds the measurements of a new leader that reconciles all tasks: the total time and the slowest
// request, both in seconds.
type reconciliation struct{ seconds, slowestRequest float64 }

// awaitReconciliation waits until a new server has reconciled n tasks, and times API requests in the meantime.
func (w *cluster) awaitReconciliation(n int) (r reconciliation, err error) {
	began, last := time.Now(), time.Now()
	for {
		for _, send := range []func() error{
			func() error { _, err := w.do(http.MethodGet, "/v2/apps/probe?embed=app.counts", nil); return err },
			func() error { _, err := w.do(http.MethodPut, "/v2/apps/probe", app("/probe", 0)); return err },
		} {
			sent := time.Now()
			if err := send(); err != nil {
				return r, err
			}
			r.slowestRequest = max(r.slowestRequest, time.Since(sent).Seconds())
		}
		if time.Since(last) < pollInterval*5 {
			continue
		}
		last = time.Now()
		m, err := w.metrics()
		if err != nil {
			return r, err
		}
		if m["mesos.task-updates.task-running.counter"] >= float64(n) && m["stadion.inbox.events.gauge"] == 0 {
			r.seconds = time.Since(began).Seconds()
			return r, nil
		}
		if time.Since(began) > waitTimeout {
			return r, fmt.Errorf("of %d tasks only %v were reconciled within %s", n,
				m["mesos.task-updates.task-running.counter"], waitTimeout)
		}
	}
}

// agentsOf returns the agents that run tasks of an app, sorted by descending task count, and the count for each agent.
func (w *cluster) agentsOf(id string) (agents []string, tasks map[string]int, err error) {
	var v struct {
		App struct {
			Tasks []struct {
				Agent string `json:"slaveId"`
			} `json:"tasks"`
		} `json:"app"`
	}
	if err := w.get("/v2/apps"+id+"?embed=app.tasks", &v); err != nil {
		return nil, nil, err
	}
	tasks = map[string]int{}
	for _, t := range v.App.Tasks {
		if tasks[t.Agent]++; tasks[t.Agent] == 1 {
			agents = append(agents, t.Agent)
		}
	}
	slices.SortFunc(agents, func(a, b string) int { return tasks[b] - tasks[a] })
	return agents, tasks, nil
}

// measureAgentLoss measures the time to replace the tasks of many agents that disappear at once. Each such task counts as a
// failure, which would delay the next launch by 300 s. The app therefore has no backoff, so that only the scheduler's
// work is measured.
func (b *bench) measureAgentLoss() error {
	baseline, err := b.launchWithNoop(b.lostTasks)
	if err != nil {
		return err
	}

	w, err := newCluster(b.agents)
	if err != nil {
		return err
	}
	defer w.close()
	if err := w.awaitQuiet(); err != nil {
		return err
	}

	n := 2 * b.lostTasks
	big := app("/big", n)
	big["backoffSeconds"] = 0
	if _, err := w.do(http.MethodPost, "/v2/apps", big); err != nil {
		return err
	}
	if err := w.await("no deployment runs", w.isIdle); err != nil {
		return err
	}
	agents, tasks, err := w.agentsOf("/big")
	if err != nil {
		return err
	}

	cpuBefore := w.server.cpu()
	began, gone, last := time.Now(), 0, 0
	for ; gone < b.lostTasks && last < len(agents); last++ {
		call := map[string]any{"type": "MARK_AGENT_GONE",
			"mark_agent_gone": map[string]any{"agent_id": map[string]any{"value": agents[last]}}}
		if err := w.callOperatorAPI(call); err != nil {
			return err
		}
		gone += tasks[agents[last]]
	}

	// The time that the emulated master needs to remove the agents does not count.
	lastLoss := time.Now()
	least := n
	if err := w.await("the lost tasks are replaced", func() (bool, error) {
		m, err := w.metrics()
		if err != nil || m["mesos.task-updates.task-gone-by-operator.counter"] < float64(gone) {
			return false, err
		}
		k, err := w.runningCount("/big")
		least = min(least, k)
		return k == n, err
	}); err != nil {
		return err
	}

	took := time.Since(lastLoss).Seconds()
	details := fmt.Sprintf("%d of %d tasks were lost with %d agents within %.1f s, after which %d were running; %.2f s versus %.2f s",
		gone, n, last, lastLoss.Sub(began).Seconds(), least, took, baseline.seconds)
	b.record("agent-loss", details, took/baseline.seconds)

	// The time above hides a slower server for as long as it keeps up with the master.
	cpu := (w.server.cpu() - cpuBefore).Seconds()
	b.record("agent-loss-cpu", fmt.Sprintf("%d tasks; %.2f s versus %.2f s", gone, cpu, baseline.cpu), cpu/baseline.cpu)
	return nil
}

// callOperatorAPI calls the master's operator API.
func (w *cluster) callOperatorAPI(call map[string]any) error {
	_, err := w.masterAPI().do(http.MethodPost, "/api/v1", call)
	return err
}
