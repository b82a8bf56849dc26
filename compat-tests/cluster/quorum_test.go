package cluster

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

var outage = flag.Duration("cluster.outage", 12*time.Second, "duration of the etcd quorum loss")

// steadyLease is shorter than half of the outage, but long enough for the leader to keep it until the outage begins. On
// a busy machine, a shorter lease expires while the members are stopping, and then there is no leader to keep serving
// reads.
const steadyLease = "5s"

// TestQuorumLost_Slow stops two of the three etcd members for longer than the lease. No task may terminate and no write may
// be accepted. Reads must keep showing the earlier state throughout the outage, both directly and through standbys.
// When the members return, the cluster must recover without intervention and with the same processes (F8, R13).
//
//	go test ./cluster -run QuorumLost -v -cluster.outage 10m
func TestQuorumLost_Slow(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, steadyLease)
	_, _, end := w.superviseAll()
	defer end()
	w.put("/v2/apps/stable", app("exec sleep 100000", stableTasks, 0))
	w.settle("stable", stableTasks)
	before := harness.TaskPids(t, w.dir)

	var stopping sync.WaitGroup
	for i := range 2 {
		stopping.Go(func() { w.etcds.Stop(i) })
	}
	stopping.Wait()
	began := time.Now()
	over := began.Add(*outage)
	var reads, refused int
	var clients sync.WaitGroup
	var last time.Time
	clients.Go(func() { reads, last = w.readStable(over) })
	clients.Go(func() { refused = w.countRejectedWrites(over) })
	for time.Now().Before(over) {
		if now := harness.TaskPids(t, w.dir); !maps.EqualFunc(before, now, slices.Equal) {
			t.Errorf("after %s without a quorum: processes %v, were %v", time.Since(began), now, before)
			break
		}
		time.Sleep(20 * time.Millisecond) // interval between scans
	}
	clients.Wait()
	if over.Sub(last) > *outage/2 { // servers are read in turn, so half the outage spans many reads
		t.Errorf("the last successful read was %s before the end of the outage", over.Sub(last))
	}
	for i := range 2 {
		if err := w.etcds.Start(i); err != nil {
			t.Fatal(err)
		}
	}
	back := time.Now()
	w.put("/v2/apps/later", app("exec sleep 100000", 1, 0))
	t.Logf("%s without a quorum: %d reads served, %d writes rejected; a write succeeded %s after recovery",
		*outage, reads, refused, time.Since(back).Round(time.Millisecond))
	w.settle("later", 1)
	w.settle("stable", stableTasks)
	if now := tasksOf(harness.TaskPids(t, w.dir), "stable"); !maps.EqualFunc(before, now, slices.Equal) {
		t.Errorf("processes %v, were %v", now, before)
	}
	end()
}

// readStable continuously reads the stable app and checks that each response shows it. It returns the number of
// responses and the time of the last one.
func (w *world) readStable(end time.Time) (answered int, last time.Time) {
	for n := 0; time.Now().Before(end); n++ {
		res, err := harness.NewAPI(w.t, w.nodes[n%servers].url).Try("GET", "/v2/apps/stable/tasks", nil)
		switch {
		case err != nil || res.Status >= http.StatusInternalServerError: // an explicit failure is acceptable
		case !showsStable(res):
			w.t.Errorf("a read of %d tasks without a quorum: %d %s", stableTasks, res.Status, res.Body)
			return answered, last
		default:
			answered++
			last = time.Now()
		}
		time.Sleep(10 * time.Millisecond) // pace the client
	}
	return answered, last
}

// countRejectedWrites continuously attempts writes and returns the number of rejections. An accepted write fails the test.
func (w *world) countRejectedWrites(end time.Time) (refused int) {
	for n := 0; time.Now().Before(end); n++ {
		res, err := harness.NewAPI(w.t, w.nodes[n%servers].url).Try("PUT", "/v2/apps/never?force=true",
			app("exec sleep 100000", 1, n))
		if err == nil && res.Status/100 == 2 {
			w.t.Errorf("a write without a quorum: %d %s", res.Status, res.Body)
			return refused
		}
		if err == nil {
			refused++
		}
		time.Sleep(10 * time.Millisecond) // pace the client
	}
	return refused
}

func showsStable(res harness.Response) bool {
	var list struct{ Tasks []struct{ State string } }
	return res.Status == http.StatusOK && json.Unmarshal(res.Body, &list) == nil && len(list.Tasks) == stableTasks &&
		fmt.Sprint(list.Tasks) == "[{TASK_RUNNING} {TASK_RUNNING} {TASK_RUNNING}]"
}
