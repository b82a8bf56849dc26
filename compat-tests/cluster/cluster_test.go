package cluster

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

var (
	seed   = flag.Uint64("cluster.seed", 0, "seed for faults and clients; 0 picks a random seed")
	length = flag.Duration("cluster.for", 8*time.Second, "duration of fault injection")
	only   = flag.String("cluster.faults", "", "regular expression that selects faults by name")
	every  = flag.Duration("cluster.every", 400*time.Millisecond, "mean time from the end of a fault to the next one")
	least  = flag.Float64("cluster.available", 0,
		"minimum fraction of 250ms intervals in which a write is acknowledged")
)

func TestMain(m *testing.M) { harness.Main(m) }

// The rolling app has four instances and is upgraded repeatedly. It must always have between two and five live
// instances.
const (
	rollingMost  = 5
	rollingLeast = 2
	stableTasks  = 3
)

func app(cmd string, instances int, generation int) map[string]any {
	return map[string]any{"cmd": cmd, "cpus": 0.01, "mem": 16, "instances": instances,
		"env":            map[string]string{"GENERATION": fmt.Sprint(generation)},
		"backoffSeconds": 0, "upgradeStrategy": map[string]any{"minimumHealthCapacity": 0.5,
			"maximumOverCapacity": 0.25}}
}

// TestCluster injects faults into the servers, etcd and the network. No acknowledged write may be lost, the registers
// must be linearizable, and upgrades must respect their capacity limits. No task may be duplicated or orphaned,
// unchanged apps must keep running, and the cluster must recover afterwards (R1 to R10, F2, F3, F5, F8, F13). To test
// only F2 at full length, run:
//
//	go test ./cluster -run 'TestCluster$' -v -timeout 2h -cluster.for 1h \
//		-cluster.faults 'kill -9' -cluster.every 3s -cluster.available 0.6
func TestCluster(t *testing.T) {
	t.Parallel()
	if *seed == 0 {
		*seed = rand.Uint64()
	}
	t.Logf("seed %d", *seed)
	w := newWorld(t, *seed, leaseTTL)
	beside, ctx, end := w.superviseAll()
	defer end()
	w.put("/v2/apps/stable", app("exec sleep 100000", stableTasks, 0))
	w.put("/v2/apps/rolling", app("exec sleep 100000", 4, 0))
	w.settle("stable", stableTasks)
	w.settle("rolling", 4)
	before := tasksOf(harness.TaskPids(t, w.dir), "stable")

	l := &listener{running: map[string]bool{}}
	beside.Go(func() { w.listen(ctx, l) })
	over := time.Now().Add(*length)
	h := &history{began: time.Now()}
	var clients sync.WaitGroup
	for id := range 4 {
		rng := rand.New(rand.NewPCG(*seed, uint64(id)+1))
		clients.Go(func() { w.runClient(h, id+1, rng, over) })
	}
	upgrades := 0
	clients.Go(func() { upgrades = w.upgrade(over) })
	var bad []string
	clients.Go(func() { bad = w.watch(over) })
	defer clients.Wait()
	if err := w.injectFaults(over); err != nil {
		t.Fatal(err)
	}
	clients.Wait()
	share := h.availability(*length)
	t.Logf("faults: %v; %d upgrades acknowledged; writes were acknowledged in %.1f %% of the time", w.done, upgrades,
		100*share)
	if share < *least {
		t.Errorf("writes were acknowledged in %.1f %% of the time, at least %.1f %% are wanted", 100*share, 100**least)
	}
	for _, b := range bad {
		t.Error(b)
	}

	// All faults are healed. Writes must be accepted again, deployments must finish, and the state must match the
	// responses that the clients received.
	healed := time.Now()
	w.put("/v2/apps/rolling?force=true", app("exec sleep 100000", 4, 1_000_000))
	t.Logf("a write succeeded %s after the last fault", time.Since(healed).Round(time.Millisecond))
	w.settle("rolling", 4)
	w.settle("stable", stableTasks)
	if after := tasksOf(harness.TaskPids(t, w.dir), "stable"); !maps.EqualFunc(before, after, slices.Equal) {
		t.Errorf("processes of the unchanged app = %v, want %v", after, before)
	}
	for key := range 3 {
		began := h.since()
		if v, ok := valueOf(w.get(fmt.Sprintf("/v2/apps/register%d", key))); ok {
			h.add(porcupineRead(key, v, began, h.since()))
		}
	}
	h.checkLinearizable(t)
	w.awaitEventsMatchAPI(l)
	w.verifyHistory()
	w.checkCapacity()
	end()
}

// checkCapacity checks the number of running tasks of the rolling app after each task stopped and after each new master
// had its agents (R7). It uses the master's history, because a process scan cannot prove that too few tasks are alive:
// tasks can be replaced during the scan.
func (w *world) checkCapacity() {
	w.t.Helper()
	var left []int
	harness.Await(w.t, patience, "a master has told of an upgrade", func() (bool, string) {
		left = nil
		for _, lives := range w.histories {
			left = append(left, lives.RunningCounts("rolling")...)
		}
		return len(left) > 0, ""
	})
	if slices.Min(left) < rollingLeast {
		w.t.Errorf("running tasks of the rolling app after each task exit = %v, want at least %d", left, rollingLeast)
	}
}

// put repeats a write until it is acknowledged.
func (w *world) put(path string, body any) {
	w.t.Helper()
	n := 0
	harness.Await(w.t, patience, "PUT "+path, func() (bool, string) {
		n++
		res, err := harness.NewAPI(w.t, w.nodes[n%servers].url).Try("PUT", path, body)
		return err == nil && res.Status/100 == 2, fmt.Sprint(res.Status, " ", string(res.Body), err)
	})
}

// get retries a read until a leader responds.
func (w *world) get(path string) (out harness.Response) {
	w.t.Helper()
	n := 0
	harness.Await(w.t, patience, "GET "+path, func() (bool, string) {
		n++
		res, err := harness.NewAPI(w.t, w.nodes[n%servers].url).Try("GET", path, nil)
		out = res
		return err == nil && res.Status < 500, fmt.Sprint(res.Status, err)
	})
	return out
}

// settle waits until all deployments have finished and the app has want tasks that match its processes.
func (w *world) settle(id string, want int) {
	w.t.Helper()
	harness.Await(w.t, patience, id+" comes to rest", func() (bool, string) {
		var list struct{ Tasks []struct{ ID, State string } }
		open, tasks := w.get("/v2/deployments"), w.get("/v2/apps/"+id+"/tasks")
		pids := tasksOf(harness.TaskPids(w.t, w.dir), id)
		ok := string(open.Body) == "[]" && json.Unmarshal(tasks.Body, &list) == nil && len(list.Tasks) == want &&
			len(pids) == want
		for _, t := range list.Tasks {
			ok = ok && t.State == "TASK_RUNNING" && len(pids[t.ID]) == 1
		}
		return ok, fmt.Sprintf("deployments %s, tasks %v, processes %v", open.Body, list.Tasks, pids)
	})
}

func tasksOf(pids map[string][]int, id string) map[string][]int {
	out := map[string][]int{}
	for task, p := range pids {
		if strings.HasPrefix(task, id+".") {
			out[task] = p
		}
	}
	return out
}

// upgrade repeatedly upgrades the rolling app until end and returns the number of acknowledged upgrades.
func (w *world) upgrade(end time.Time) (acknowledged int) {
	for n := 1; time.Now().Before(end); n++ {
		res, err := harness.NewAPI(w.t, w.nodes[n%servers].url).Try("PUT", "/v2/apps/rolling?force=true",
			app("exec sleep 100000", 4, n))
		if err == nil && res.Status == http.StatusOK {
			acknowledged++
		}
		time.Sleep(700 * time.Millisecond) // pace the client
	}
	return acknowledged
}

// watch checks the task processes directly, independently of the servers. A scan is not atomic, so watch intersects two
// consecutive scans. The processes that appear in both were alive at the same time.
func (w *world) watch(end time.Time) (bad []string) {
	last := map[string][]int{}
	for time.Now().Before(end) {
		now, err := taskPIDs(w.dir)
		if err != nil {
			return append(bad, err.Error())
		}
		both := map[string][]int{}
		for task, p := range now {
			if len(last[task]) > 0 {
				both[task] = p
			}
			if len(p) > 1 && slices.Equal(p, last[task]) {
				bad = append(bad, fmt.Sprintf("task %s has processes %v", task, p))
			}
		}
		if n := len(tasksOf(now, "stable")); n != stableTasks {
			bad = append(bad, fmt.Sprintf("%d processes of what nobody touches", n))
		}
		if n := len(tasksOf(both, "rolling")); n > rollingMost {
			bad = append(bad, fmt.Sprintf("%d processes of the rolling app, allowed are %d", n, rollingMost))
		}
		last = now
		time.Sleep(20 * time.Millisecond) // interval between scans
	}
	return bad
}

// taskPIDs returns the PIDs of each task.
func taskPIDs(dir string) (map[string][]int, error) {
	all, err := harness.Processes(dir)
	out := map[string][]int{}
	for _, p := range all {
		if p.TaskID != "" {
			out[p.TaskID] = append(out[p.TaskID], p.Pid)
		}
	}
	return out, err
}

// awaitEventsMatchAPI waits until the tasks reconstructed from the event stream match the tasks in the API.
func (w *world) awaitEventsMatchAPI(l *listener) {
	w.t.Helper()
	harness.Await(w.t, patience, "the listener knows what runs", func() (bool, string) {
		var list struct{ Tasks []struct{ ID string } }
		if json.Unmarshal(w.get("/v2/tasks").Body, &list) != nil {
			return false, "no tasks"
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		ok := len(list.Tasks) == len(l.running)
		for _, t := range list.Tasks {
			ok = ok && l.running[t.ID]
		}
		return ok, fmt.Sprintf("tasks %v, heard %v", list.Tasks, l.running)
	})
	l.mu.Lock()
	defer l.mu.Unlock()
	w.t.Logf("%d event streams", l.streams)
	for _, b := range l.violations {
		w.t.Errorf("event ids do not grow: %s", b)
	}
}
