package overload

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

// patience is the timeout for work that is limited only by the speed of the machine.
const patience = 10 * time.Minute

func TestMain(m *testing.M) { harness.Main(m) }

type object = map[string]any

// world is an etcd, a cluster of simulated agents and one server.
type world struct {
	*testing.T
	server  *harness.Process
	api     *harness.API
	master  *harness.API
	faults  *harness.API
	history *harness.History
}

const resources = "cpus:1000;mem:1000000;disk:1000000;ports:[10000-60000]"

func newWorld(t *testing.T, agents int, flags ...string) *world {
	t.Helper()
	ports := harness.NewPorts(t)
	side := strconv.Itoa(ports.Next(t))
	w := &world{T: t, faults: harness.NewAPI(t, "http://127.0.0.1:"+side)}
	c := harness.StartCluster(t, harness.ClusterOptions{
		MesosFlags: append([]string{"--simulated", "--agents", strconv.Itoa(agents), "--resources", resources,
			"--allocation_interval", "100ms", "--faults_port", side}, flags...),
		ServerFlags: []string{"--etcd_lease_ttl", "60s"},
	})
	w.master = harness.NewAPI(t, "http://"+c.Master)
	w.history = harness.FollowMaster(t, c.Master, "steady.")
	w.server = c.Nodes[0].Process()
	w.api = harness.NewAPI(t, w.server.Ready())
	return w
}

func app(id string, instances int, more object) object {
	a := object{"id": id, "cmd": "sleep 100000", "cpus": 0.01, "mem": 1, "instances": instances,
		"portDefinitions": []any{},
		"backoffSeconds":  1, "backoffFactor": 1}
	maps.Copy(a, more)
	return a
}

// fault injects a fault into the master. Each argument has the form key=value.
func (w *world) fault(name string, args ...string) {
	w.Helper()
	w.faults.Must(http.MethodPost, "/"+name+"?"+strings.Join(args, "&"), nil, 200)
}

// callStats mirrors minimesos.CallStats.
type callStats struct {
	Offers, Inverse struct{ Made, Open, Answered, Rescinded, AnsweredLate, AnsweredTwice, Unknown int }
	Updates         struct{ Made, Sent, Acknowledged, Unacknowledged, AcknowledgedTooOften, Unknown int }
	Launches        int
	Dropped         int
	Kills           map[string]int
}

func (w *world) callStats() (a callStats) {
	w.Helper()
	w.faults.Get("/call_stats", &a)
	return a
}

// awaitCallStats waits until ok returns true for the calls that the master has received.
func (w *world) awaitCallStats(what string, ok func(callStats) bool) (a callStats) {
	w.Helper()
	harness.Await(w, patience, what, func() (bool, string) {
		a = w.callStats()
		return ok(a), fmt.Sprintf("%+v", a)
	})
	return a
}

// task holds the fields that a redundant update must not change.
type task struct {
	ID, State, StagedAt, StartedAt, Version, SlaveID string
}

// awaitRunning waits until all tasks of an app are running and its deployments have finished. It returns the tasks by ID.
func (w *world) awaitRunning(id string, n int) map[string]task {
	w.Helper()
	var out map[string]task
	harness.Await(w, patience, fmt.Sprintf("%s has %d running tasks", id, n), func() (bool, string) {
		var a struct {
			App struct {
				TasksRunning int
				Tasks        []task
				Deployments  []any
			}
		}
		w.api.Get("/v2/apps"+id+"?embed=app.tasks&embed=app.deployments&embed=app.counts", &a)
		out = map[string]task{}
		for _, x := range a.App.Tasks {
			out[x.ID] = x
		}
		return a.App.TasksRunning == n && len(out) == n && len(a.App.Deployments) == 0,
			fmt.Sprintf("%d running", a.App.TasksRunning)
	})
	return out
}

// awaitSettled waits until the API and the master list the same tasks, and checks that no task was wrongly lost, duplicated
// or terminated.
func (w *world) awaitSettled() {
	w.Helper()
	harness.Await(w, patience, "API and master have the same tasks", func() (bool, string) {
		var list struct{ Tasks []task }
		w.api.Get("/v2/tasks", &list)
		there, here := slices.Sorted(maps.Keys(w.history.LiveTasks())), []string{}
		for _, x := range list.Tasks {
			here = append(here, x.ID)
		}
		slices.Sort(here)
		return slices.Equal(here, there), fmt.Sprintf("%d in the API, %d at the master: %.300s", len(here), len(there),
			fmt.Sprint(here, there))
	})
	w.history.Verify(w)
}

// clients send continuous requests to the API, all of which must succeed.
type clients struct {
	w        *world
	cancel   context.CancelFunc
	done     sync.WaitGroup
	mu       sync.Mutex
	took     map[string][]time.Duration
	failures []string
	began    time.Time
	cpu      time.Duration
	rss      int // the server's initial memory, in MiB
}

const pace = 20 * time.Millisecond // interval between requests

func (w *world) clients() *clients { return w.clientsEvery(pace) }

func (w *world) clientsEvery(pause time.Duration) *clients {
	w.Helper()
	w.api.Must(http.MethodPut, "/v2/apps/poke", app("/poke", 0, nil), 200, 201)
	ctx, cancel := context.WithCancel(context.Background())
	c := &clients{w: w, cancel: cancel, took: map[string][]time.Duration{}, began: time.Now()}
	w.Cleanup(cancel)
	c.resetPeakRSS()
	c.cpu, c.rss = c.cpuUsed(), c.memory("VmRSS")
	c.done.Go(func() {
		tick := time.NewTicker(pause)
		defer tick.Stop()
		for n := 0; ; n++ {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
				c.sendRequest(n)
			}
		}
	})
	return c
}

// sendRequest sends the nth request. Four out of five requests are reads, and the fifth is a write.
func (c *clients) sendRequest(n int) {
	paths := []string{"/v2/apps?embed=apps.counts", "/v2/info", "/v2/deployments", "/v2/queue",
		"/v2/apps/poke?force=true"}
	path, began := paths[n%len(paths)], time.Now()
	var res harness.Response
	var err error
	if n%len(paths) == len(paths)-1 {
		res, err = c.w.api.Try(http.MethodPut, path, object{"labels": object{"n": strconv.Itoa(n)}})
	} else {
		res, err = c.w.api.Try(http.MethodGet, path, nil)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil || res.Status != http.StatusOK {
		c.failures = append(c.failures, fmt.Sprintf("%s: %d %s %v", path, res.Status, res.Body, err))
		return
	}
	kind := "reads"
	if strings.Contains(path, "force") {
		kind = "writes"
	}
	c.took[kind] = append(c.took[kind], time.Since(began))
}

// verify stops the clients and logs their latencies and the server's resource use. It fails the test if any request
// failed or if the server's memory grew by more than room MiB.
func (c *clients) verify(what string, room int) {
	c.w.Helper()
	c.cancel()
	c.done.Wait()
	wall, cpu, peak := time.Since(c.began), c.cpuUsed()-c.cpu, c.memory("VmHWM")
	c.w.Logf("%s: %v, server used %.0f%% of a core, RSS %d MiB before, %d MiB at most; reads %s; writes %s",
		what, wall.Round(time.Millisecond), 100*cpu.Seconds()/wall.Seconds(), c.rss, peak, formatPercentiles(c.took["reads"]),
		formatPercentiles(c.took["writes"]))
	for _, b := range c.failures[:min(len(c.failures), 5)] {
		c.w.Error(b)
	}
	if peak > c.rss+room {
		c.w.Errorf("%d MiB of memory, %d before", peak, c.rss)
	}
	if len(c.took["reads"]) == 0 {
		c.w.Error("no read requests were sent")
	}
}

func formatPercentiles(d []time.Duration) string {
	if len(d) == 0 {
		return "none"
	}
	slices.Sort(d)
	at := func(q float64) time.Duration { return d[int(q*float64(len(d)-1))].Round(10 * time.Microsecond) }
	return fmt.Sprintf("%d, median %v, p99 %v, longest %v", len(d), at(0.5), at(0.99), at(1))
}

// cpuUsed returns the CPU time that the server has used so far.
func (c *clients) cpuUsed() time.Duration {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", c.w.server.Pid()))
	if err != nil {
		c.w.Fatal(err)
	}
	f := strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:]))
	user, _ := strconv.Atoi(f[11])
	system, _ := strconv.Atoi(f[12])
	return time.Duration(user+system) * 10 * time.Millisecond // /proc counts 100 ticks per second
}

// memory returns a field of /proc/PID/status in MiB.
func (c *clients) memory(row string) int {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", c.w.server.Pid()))
	if err != nil {
		c.w.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(text), row+":")
	kib, err := strconv.Atoi(strings.Fields(rest)[0])
	if err != nil {
		c.w.Fatal(err)
	}
	return kib >> 10
}

// resetPeakRSS resets the server's peak RSS to the current value. If that is not permitted, the peak covers the whole
// lifetime of the process.
func (c *clients) resetPeakRSS() {
	_ = os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", c.w.server.Pid()), []byte("5"), 0)
}
