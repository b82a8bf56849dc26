package rolling

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }

const (
	fixedApps  = 4
	fixedTasks = 3
	moment     = 60 * time.Second // timeout for events that should happen soon
	pace       = 10 * time.Millisecond
)

// world is two servers on one etcd and one cluster.
type world struct {
	*harness.Cluster
	t      *testing.T
	writes atomic.Int64 // number of acknowledged writes
}

func newWorld(t *testing.T, binary string) *world {
	t.Helper()
	w := &world{t: t}
	w.Cluster = harness.StartCluster(t, harness.ClusterOptions{
		Servers:     2,
		MesosFlags:  []string{"--simulated", "--agents", "2", "--resources", "cpus:100;mem:100000;disk:100000;ports:[31000-31999]"},
		ServerFlags: []string{"--etcd_lease_ttl", "5s"},
		Binary:      binary,
	})
	for n := range w.Nodes {
		w.awaitServer(n)
	}
	return w
}

func (w *world) start(n int, binary string) {
	w.t.Helper()
	w.Nodes[n].StartBinary(binary)
	w.awaitServer(n)
}

func (w *world) awaitServer(n int) {
	w.t.Helper()
	harness.Await(w.t, moment, "the server passes requests on or answers them", func() (bool, string) {
		res, err := w.Nodes[n].Try(http.MethodGet, "/v2/leader", nil)
		return err == nil && res.Status == http.StatusOK, fmt.Sprint(res.Status, " ", err, w.Nodes[n].Process().Stderr())
	})
}

// leader returns the index of the leading server.
func (w *world) leader() int {
	w.t.Helper()
	return slices.Index(w.Nodes, w.AwaitLeader(w.t, moment))
}

// roll replaces the servers one at a time, the leader last, and waits for some writes after each replacement.
func (w *world) roll(binary string) {
	w.t.Helper()
	first := 1 - w.leader()
	for _, n := range []int{first, 1 - first} {
		if code := w.Nodes[n].Process().Stop(); code != 0 {
			w.t.Errorf("the stopped server exited with code %d, want 0:\n%s", code, w.Nodes[n].Process().Stderr())
		}
		w.start(n, binary)
		goal := w.writes.Load() + 3
		harness.Await(w.t, moment, "writes are acknowledged", func() (bool, string) {
			return w.writes.Load() >= goal, w.Nodes[n].Process().Stderr()
		})
	}
}

// sendToAny sends a request to each server in turn until one responds.
func (w *world) sendToAny(method, path string, body any) (res harness.Response) {
	w.t.Helper()
	harness.Await(w.t, moment, method+" "+path, func() (bool, string) {
		var err error
		for n := range w.Nodes {
			if res, err = w.Nodes[n].Try(method, path, body); err == nil && res.Status < 500 {
				return true, ""
			}
		}
		return false, fmt.Sprintf("%d %s %v", res.Status, res.Body, err)
	})
	return res
}

// tasks returns the IDs of the fixed apps' tasks, according to the API.
func (w *world) tasks() map[string]bool {
	w.t.Helper()
	var list struct{ Tasks []struct{ ID string } }
	res := w.sendToAny(http.MethodGet, "/v2/apps/fixed/*/tasks", nil)
	if err := json.Unmarshal(res.Body, &list); err != nil {
		w.t.Fatalf("%v in %s", err, res.Body)
	}
	out := map[string]bool{}
	for _, task := range list.Tasks {
		out[task.ID] = true
	}
	return out
}

// load creates apps through both servers until ctx is done. It returns the IDs of the apps that were acknowledged.
func (w *world) load(ctx context.Context) (acknowledged []string) {
	for n := 0; ctx.Err() == nil; n++ {
		id := fmt.Sprintf("/load/app-%d", n)
		for ctx.Err() == nil {
			res, err := w.Nodes[n%2].Try(http.MethodPut, "/v2/apps"+id,
				map[string]any{"cmd": "sleep 1000", "cpus": 0.01, "mem": 1})
			if err == nil && res.Status/100 == 2 {
				acknowledged = append(acknowledged, id)
				w.writes.Add(1)
				break
			}
			n++ // switch server and app; the unacknowledged app may or may not exist
			id = fmt.Sprintf("/load/app-%d", n)
		}
		time.Sleep(pace)
	}
	return acknowledged
}

// cluster returns the live and the terminated tasks, according to the master.
func (w *world) cluster() (live, ended []string) {
	w.t.Helper()
	res, err := http.Get("http://" + w.Master + "/master/state")
	if err != nil {
		w.t.Fatal(err)
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	if err != nil {
		w.t.Fatal(err)
	}
	var state struct {
		Frameworks []struct {
			Tasks          []struct{ ID string }
			CompletedTasks []struct{ ID string } `json:"completed_tasks"`
		}
	}
	if err := json.Unmarshal(text, &state); err != nil || len(state.Frameworks) != 1 {
		w.t.Fatalf("%v in %s", err, text)
	}
	for _, task := range state.Frameworks[0].Tasks {
		live = append(live, task.ID)
	}
	for _, task := range state.Frameworks[0].CompletedTasks {
		ended = append(ended, task.ID)
	}
	return live, ended
}

func (w *world) schema() string {
	w.t.Helper()
	res, err := w.Etcd.Client.Get(context.Background(), "/marathon/v1/schema")
	if err != nil || len(res.Kvs) != 1 {
		w.t.Fatalf("schema: %v %v", res, err)
	}
	return string(res.Kvs[0].Value)
}

// TestRollingUpgradeAndBack upgrades from version N to N+1, which writes a newer storage layout, and downgrades again
// while clients write (UP1, R14). No task may restart, and no acknowledged write may be lost.
func TestRollingUpgradeAndBack(t *testing.T) {
	t.Parallel()
	now := harness.Binary(t)
	next := harness.Build(t, "stadion/cmd/stadion/version.linked=next", "stadion/leader/store.layoutVersion=3")
	w := newWorld(t, now)
	for n := range fixedApps {
		w.sendToAny(http.MethodPut, fmt.Sprintf("/v2/apps/fixed/app-%d", n),
			map[string]any{"cmd": "sleep 1000", "cpus": 0.1, "mem": 32, "instances": fixedTasks,
				"portDefinitions": []any{map[string]any{"port": 0}}})
	}
	var before map[string]bool
	harness.Await(t, moment, "the apps run", func() (bool, string) {
		before = w.tasks()
		busy := w.sendToAny(http.MethodGet, "/v2/deployments", nil)
		return len(before) == fixedApps*fixedTasks && string(busy.Body) == "[]",
			fmt.Sprint(len(before), string(busy.Body))
	})
	ctx, end := context.WithCancel(t.Context())
	var acknowledged []string
	var loading sync.WaitGroup
	loading.Go(func() { acknowledged = w.load(ctx) })
	for _, step := range []struct{ name, binary, schema string }{
		{"up", next, `"version":3`},
		{"back", now, `"version":3`}, // the older server uses the newer data and keeps its layout version
	} {
		w.roll(step.binary)
		if after := w.tasks(); !maps.Equal(before, after) {
			t.Errorf("%s: tasks were %v and are %v", step.name, before, after)
		}
		if got := w.schema(); !strings.Contains(got, step.schema) {
			t.Errorf("%s: schema %s", step.name, got)
		}
	}
	end()
	loading.Wait()
	harness.Await(t, moment, "all deployments end", func() (bool, string) {
		res := w.sendToAny(http.MethodGet, "/v2/deployments", nil)
		return string(res.Body) == "[]", string(res.Body)
	})
	for _, id := range acknowledged {
		if res := w.sendToAny(http.MethodGet, "/v2/apps"+id, nil); res.Status != http.StatusOK ||
			!strings.Contains(string(res.Body), `"tasksRunning":1`) {
			t.Errorf("%s was acknowledged: %d %.300s", id, res.Status, res.Body)
		}
	}
	live, ended := w.cluster()
	if len(ended) > 0 {
		t.Errorf("tasks terminated unexpectedly: %v", ended)
	}
	var all struct{ Tasks []struct{ ID string } }
	if err := json.Unmarshal(w.sendToAny(http.MethodGet, "/v2/tasks", nil).Body, &all); err != nil ||
		len(all.Tasks) != len(live) {
		t.Errorf("the API lists %d tasks, but the cluster has %d: %v", len(all.Tasks), len(live), err)
	}
	t.Logf("%d writes acknowledged over 4 hand-overs; %d tasks, none restarted", len(acknowledged), len(live))
	for n := range w.Nodes {
		w.Nodes[n].Process().Stop()
	}
}
