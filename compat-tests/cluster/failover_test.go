package cluster

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

var (
	kills = flag.Int("cluster.kills", 2, "number of times to kill the leader under load")
	rate  = flag.Int("cluster.rate", 60, "launches per second during the test")
	size  = flag.Int("cluster.size", 20, "instances of each load app when it is scaled up")
	pause = flag.Duration("cluster.pause", time.Second, "delay before a killed server is restarted")
	calm  = flag.Duration("cluster.calm", 300*time.Millisecond,
		"maximum time between a server's restart and the next kill")
)

const (
	loadClients = 4
	loadApps    = 5 // apps per client
	loadTTL     = "5s"
	handOvers   = 3
	steadyTasks = 20
)

// TestFailoverUnderLoad repeatedly kills the leader while apps are continuously scaled up and down. Another server must
// accept writes soon, and sooner after a planned handover. Throughout the test, no task ID may be reused,
// no instance may have two tasks, and the unchanged app must keep running and appear in every read. At the end, the
// API, Mesos and the acknowledged writes must agree on the tasks, with none lost, duplicated or orphaned.
//
//	go test ./cluster -run Failover -v -cluster.kills 100 -cluster.rate 1500 -cluster.size 50 -cluster.calm 2s
func TestFailoverUnderLoad(t *testing.T) {
	t.Parallel()
	w := &world{t: t, dir: t.TempDir(), etcds: harness.StartEtcdCluster(t, members), pause: *pause}
	_, master := harness.Minimesos(t, w.dir, "--agents", "8", "--simulated", "--resources",
		"cpus:1000;mem:100000;disk:100000;ports:[31000-39999]")
	for range servers {
		ports := harness.NewPorts(t)
		port := strconv.Itoa(ports.Next(t))
		n := &node{url: "http://127.0.0.1:" + port,
			args: []string{"server", "--master", master, "--etcd_endpoints", strings.Join(w.etcds.Endpoints, ","),
				"--http_address", "127.0.0.1", "--http_port", port, "--hostname", "127.0.0.1", "--etcd_lease_ttl",
				loadTTL, "--leader_proxy_read_timeout", "2000"}}
		n.process = harness.Start(t, n.args...)
		w.nodes = append(w.nodes, n)
	}
	_, _, end := w.superviseAll()
	defer end()
	over := make(chan struct{})
	var clients sync.WaitGroup
	lives := harness.FollowMaster(t, master, "steady.")
	w.put("/v2/apps/probe", app("exec sleep 100000", 0, 0))
	w.put("/v2/apps/steady", app("exec sleep 100000", steadyTasks, 0))
	harness.Await(t, patience, "the steady app runs", func() (bool, string) {
		n := len(lives.LiveTasks())
		return n == steadyTasks, fmt.Sprint(n, " tasks")
	})

	l := &load{wanted: map[string]int{}, history: lives}
	for id := range loadClients {
		clients.Go(func() { l.run(w, id, over) })
	}
	clients.Go(func() { l.readContinuously(w, over) })
	var gaps, planned, between []time.Duration
	launched := 0 // launches between the kills
	rng := rand.New(rand.NewPCG(1, 2))
	for range *kills {
		began, before := time.Now(), lives.Launches()
		gaps = append(gaps, w.measureWriteGap(func(n *node) {
			time.Sleep(time.Duration(rng.Int64N(int64(*calm)))) // kill at a random point in the load
			between, launched = append(between, time.Since(began)), launched+lives.Launches()-before
			n.signal(9)
		}))
	}
	for range handOvers {
		planned = append(planned, w.measureWriteGap(func(n *node) {
			_, _ = harness.NewAPI(t, n.url).Try("DELETE", "/v2/leader", nil)
		}))
	}
	close(over)
	clients.Wait()
	t.Logf("%d writes acknowledged, %d reads, %d tasks launched, %.0f/s between the kills; without a write: kill -9 %s, hand-over %s", l.acknowledged.Load(), l.reads.Load(),
		lives.Launches(), float64(launched)/sum(between).Seconds(), formatPercentiles(gaps), formatPercentiles(planned))
	l.awaitConvergence(w)
	lives.Verify(t)
	end()
}

func sum(d []time.Duration) (total time.Duration) {
	for _, x := range d {
		total += x
	}
	return total
}

// formatPercentiles formats the median, the 99th percentile and the maximum of d.
func formatPercentiles(d []time.Duration) string {
	slices.Sort(d)
	if len(d) == 0 {
		return "-"
	}
	ms := func(d time.Duration) int64 { return d.Milliseconds() }
	return fmt.Sprintf("median %d ms, p99 %d ms, longest %d ms of %d", ms(d[len(d)/2]), ms(d[len(d)*99/100]),
		ms(d[len(d)-1]), len(d))
}

// measureWriteGap removes the leader with strike and returns how long no other server acknowledged a write.
func (w *world) measureWriteGap(strike func(*node)) time.Duration {
	w.t.Helper()
	var lead, other *node
	harness.Await(w.t, patience, "all servers answer and one leads", func() (bool, string) {
		lead, other = nil, nil
		said := ""
		for _, n := range w.nodes {
			res, err := harness.NewAPI(w.t, n.url).Try("GET", "/v2/leader", nil)
			var body struct{ Leader string }
			if err != nil || res.Status != http.StatusOK || json.Unmarshal(res.Body, &body) != nil {
				return false, fmt.Sprint(n.url, " ", res.Status, err)
			}
			if said == "" {
				said = body.Leader
			}
			if body.Leader != said {
				return false, body.Leader + " or " + said
			}
			if n.url == "http://"+said {
				lead = n
			} else {
				other = n
			}
		}
		return lead != nil && other != nil, said
	})
	strike(lead)
	// The gap starts when the leader is removed, or at the last write that it accepted. A leader that was asked to
	// abdicate still accepts some writes.
	began := time.Now()
	api := harness.NewAPI(w.t, other.url)
	n := began.UnixNano() % 1e9
	harness.Await(w.t, patience, "another server takes a write", func() (bool, string) {
		n++
		res, err := api.Try("PUT", "/v2/apps/probe?force=true", app(fmt.Sprint("exec sleep ", n), 0, int(n)))
		taken := err == nil && res.Status/100 == 2
		if taken && res.Header.Get("X-Marathon-Leader") == lead.url {
			began = time.Now()
			taken = false
		}
		return taken, fmt.Sprint(res.Status, err)
	})
	return time.Since(began)
}

// load continuously scales apps up and down.
type load struct {
	history             *harness.History
	acknowledged, reads atomic.Int64
	mu                  sync.Mutex
	wanted              map[string]int // last acknowledged instance count by app
}

// run runs one client, which scales its apps in turn at its share of the target rate.
func (l *load) run(w *world, client int, over <-chan struct{}) {
	pause := time.NewTicker(time.Duration(*size*loadClients) * time.Second / time.Duration(2**rate))
	defer pause.Stop()
	for n := 0; ; n++ {
		select {
		case <-over:
			return
		case <-pause.C:
		}
		id, up := fmt.Sprintf("/v2/apps/load%d-%d", client, n%loadApps), *size
		if n/loadApps%2 == 1 {
			up = 0
		}
		res, err := harness.NewAPI(w.t, w.nodes[(client+n)%servers].url).Try("PUT", id+"?force=true",
			app("exec sleep 100000", up, 0))
		l.recordInstances(id, up, err == nil && res.Status/100 == 2)
	}
}

// readContinuously continuously reads the unchanged app through every server. Every successful response must show its tasks (R11).
func (l *load) readContinuously(w *world, over <-chan struct{}) {
	for n := 0; ; n++ {
		select {
		case <-over:
			return
		case <-time.After(time.Millisecond):
		}
		res, err := harness.NewAPI(w.t, w.nodes[n%servers].url).Try("GET", "/v2/apps/steady/tasks", nil)
		if err != nil || res.Status >= http.StatusInternalServerError {
			continue // an explicit failure is acceptable
		}
		var list struct{ Tasks []struct{ State string } }
		if res.Status != http.StatusOK || json.Unmarshal(res.Body, &list) != nil || len(list.Tasks) != steadyTasks {
			w.t.Errorf("listing the %d tasks of the unchanged app returned %d %.300s", steadyTasks, res.Status, res.Body)
		}
		l.reads.Add(1)
	}
}

// recordInstances records the acknowledged instance count of an app. If there was no response, the count is unknown until the next
// acknowledged request (R2).
func (l *load) recordInstances(id string, instances int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !ok {
		delete(l.wanted, id)
		return
	}
	l.acknowledged.Add(1)
	l.wanted[id] = instances
}

// awaitConvergence waits until all deployments have finished and the API, Mesos and the acknowledged writes agree on the tasks.
func (l *load) awaitConvergence(w *world) {
	w.t.Helper()
	harness.Await(w.t, patience, "the tasks of the API, those of Mesos and what was acknowledged are the same",
		func() (bool, string) {
			var apps struct {
				Apps []struct {
					ID        string
					Instances int
				}
			}
			var tasks struct{ Tasks []struct{ ID, AppID string } }
			if json.Unmarshal(w.get("/v2/apps").Body, &apps) != nil ||
				json.Unmarshal(w.get("/v2/tasks").Body, &tasks) != nil ||
				string(w.get("/v2/deployments").Body) != "[]" {
				return false, "deployments run"
			}
			known, per := map[string]bool{}, map[string]int{}
			for _, t := range tasks.Tasks {
				known[t.ID] = true
				per[t.AppID]++
			}
			if there := l.history.LiveTasks(); !maps.Equal(known, there) {
				return false, fmt.Sprintf("%d tasks in the API, %d in Mesos", len(known), len(there))
			}
			wanted := maps.Clone(l.wanted)
			for _, a := range apps.Apps {
				if n, told := wanted["/v2/apps"+a.ID]; per[a.ID] != a.Instances || told && n != a.Instances {
					return false, fmt.Sprintf("%s has %d tasks of %d, acknowledged were %d", a.ID, per[a.ID],
						a.Instances, n)
				}
				delete(wanted, "/v2/apps"+a.ID)
			}
			return len(wanted) == 0, fmt.Sprintf("lost: %v", wanted)
		})
}
