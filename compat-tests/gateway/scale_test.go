package gateway

import (
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
	"stadion/compat-tests/testapp"
	"stadion/marathonapi/types"
)

// TestChurnAndRestart checks that the gateway leaks nothing and restarts without a server (T-06, T-07). Its tasks are
// simulated. The latency of T-01 is measured by the benchmark gateway-update-delay.
func TestChurnAndRestart(t *testing.T) {
	targets, duration := chooseSize(1000, 10_000), chooseSize(6*time.Second, time.Minute)
	// Each agent has 90 ports, and a replacement may start before the port of its predecessor is offered again.
	c := startCluster(t, 1, []string{"--simulated", fmt.Sprint("--agents=", targets/50)})
	apps := []object{newSimulatedApp("/large", "large.example", targets/10), newSimulatedApp("/web", appHost, 1)}
	for n := range targets * 3 / 10 {
		apps = append(apps, newSimulatedApp(fmt.Sprint("/small", n), fmt.Sprint("small", n, ".example"), 3))
	}
	c.Must("PUT", "/v2/apps", apps)
	c.AwaitDeployments(c.t, waitTimeout)
	serveSimulatedTask(t, c.readApp("/web").Tasks[0])
	g := c.StartGateway(t)
	c.AwaitTargets(g, targets+1)

	var usages [3]usage
	for i := range usages {
		usages[i] = replaceTasks(c, g, duration/time.Duration(len(usages)))
		c.AwaitDeployments(c.t, waitTimeout)
		c.AwaitTargets(g, targets+1)
	}
	t.Logf("lowest usage in each third of the run: %+v", usages)
	if first, last := usages[0], usages[2]; last.goroutines > first.goroutines+10 || last.heapMiB > 1.5*first.heapMiB+16 {
		t.Errorf("usage at the end = %+v, want about the same as at the start, %+v", last, first)
	}

	c.leader.Process().Kill()
	want := listUpTargets(t, g)
	if code := g.Stop(); code != 0 {
		t.Errorf("exit code of the gateway = %d, want 0", code)
	}
	g.Start(t)
	if got := listUpTargets(t, g); !slices.Equal(got, want) {
		t.Errorf("the restarted gateway has %d targets, want the same %d as before", len(got), len(want))
	}
	if err := newRequest(g).Send(0).Err; err != nil {
		t.Errorf("request without a server: %v, want status 200", err)
	}
}

func newSimulatedApp(id, host string, instances int) object {
	return object{"id": id, "cmd": "sleep 1000", "cpus": 0.01, "mem": 32, "instances": instances, "ports": []int{0},
		"backoffSeconds": 0, "labels": object{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": host}}
}

// serveSimulatedTask listens on the address of a task that has no process.
func serveSimulatedTask(t *testing.T, task types.Task) {
	listener, err := net.Listen("tcp", net.JoinHostPort(task.Host, strconv.Itoa(task.Ports[0])))
	harness.NoError(t, err)
	server := &http.Server{Handler: testapp.NewInstance(testapp.Version{Name: "v1"}, task.Host)}
	t.Cleanup(func() { _ = server.Close() })
	go func() { _ = server.Serve(listener) }()
}

func listUpTargets(t *testing.T, g *harness.Gateway) []string {
	var names []string
	for _, row := range g.ReadTargets(t) {
		if row["status"] == "UP" {
			names = append(names, row["pxname"]+"/"+row["svname"])
		}
	}
	slices.Sort(names)
	return names
}

// usage holds the resources that the gateway uses.
type usage struct {
	goroutines float64
	heapMiB    float64 // the heap size that triggers the next garbage collection, which follows the live heap
}

// replaceTasks kills 50 tasks per second, which results in 100 changes of targets per second. It returns the gateway's
// lowest usage during that time, because garbage and running requests only add to the true usage.
func replaceTasks(c *cluster, g *harness.Gateway, duration time.Duration) usage {
	const batchesPerSecond, batchSize = 10, 5
	var list struct{ Tasks []types.Task }
	c.Get("/v2/tasks", &list)
	tasks := slices.DeleteFunc(list.Tasks, func(task types.Task) bool { return task.AppID == "/web" })
	rand.Shuffle(len(tasks), func(i, j int) { tasks[i], tasks[j] = tasks[j], tasks[i] })
	lowest := usage{math.Inf(1), math.Inf(1)}
	pace := time.Tick(time.Second / batchesPerSecond)
	for n := range int(duration.Seconds() * batchesPerSecond) {
		var ids []any
		for _, task := range tasks[n*batchSize:][:batchSize] {
			ids = append(ids, task.ID)
		}
		c.Must("POST", "/v2/tasks/delete", object{"ids": ids})
		if n%chooseSize(5, 50) == 4 {
			metrics := g.ReadAdmin(c.t, "/metrics")
			lowest.goroutines = min(lowest.goroutines, findMetric(c.t, metrics, "go_goroutines"))
			lowest.heapMiB = min(lowest.heapMiB, findMetric(c.t, metrics, "go_memstats_next_gc_bytes")/(1<<20))
		}
		<-pace
	}
	return lowest
}

func findMetric(t *testing.T, metrics, name string) float64 {
	_, rest, _ := strings.Cut(metrics, "\n"+name+" ")
	text, _, _ := strings.Cut(rest, "\n")
	value, err := strconv.ParseFloat(text, 64)
	harness.NoError(t, err)
	return value
}
