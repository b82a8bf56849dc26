package soak

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

var (
	duration = flag.Duration("soak.duration", 5*time.Second, "length of the churn")
	apps     = flag.Int("soak.apps", 30, "number of apps")
	report   = flag.String("soak.report", "", "path of the report without its extension; empty disables the report")
	pace     = flag.Duration("soak.pace", 100*time.Millisecond, "delay between two changes of each worker")
)

const (
	workers   = 4
	agents    = 20
	handOvers = 3 // leader handovers per run
	losses    = 12
	group     = "/soak"
	limit     = 5 * time.Minute
	pulse     = 200 * time.Millisecond // polling interval of the supervisor
)

func TestMain(m *testing.M) { harness.Main(m) }

// TestChurn_Slow runs the workload, samples resource use and checks it for growth.
func TestChurn_Slow(t *testing.T) {
	// The workers start about 25 deployments per second, so a stall of a few seconds would reach the default limit.
	w := newWorld(t, agents, []string{"--simulated", "--resources", "cpus:64;mem:65536;disk:100000;ports:[10000-20000]"},
		[]string{"--max_running_deployments", "250"})
	w.deployAll(app)
	w.run(w.handOver)
}

// run makes changes, loses agents and replaces the leader for the configured duration, while it samples resource use. It
// runs the further activities concurrently, until their context is done.
func (w *world) run(replaceLeader func(n int), activities ...func(context.Context)) {
	t := w.T
	s := &sampler{w: w, began: time.Now()}
	ctx, cancel := context.WithTimeout(context.Background(), *duration)
	defer cancel()
	var all sync.WaitGroup
	for n := range workers {
		all.Go(func() { w.churn(ctx, uint64(n)) })
	}
	for _, activity := range activities {
		all.Go(func() { activity(ctx) })
	}
	all.Go(func() {
		if n := w.every(ctx, *duration/losses, w.loseAgent); n%2 == 1 {
			w.loseAgent(n) // bring the last agent back, so that no deployment waits for it
		}
	})
	all.Go(func() { w.every(ctx, *duration/(handOvers+1), replaceLeader) })
	supervised, release := context.WithCancel(context.Background())
	var supervisor sync.WaitGroup
	supervisor.Go(func() { w.every(supervised, pulse, w.supervise) })
	defer func() {
		release()
		supervisor.Wait()
	}()
	s.run(ctx)
	all.Wait()
	s.finish(t)
	w.awaitIdle()
	t.Logf("%d changes (%d rejected as locked), %d failed during leader changes, %d handovers, %d server restarts, "+
		"%d agents lost and recovered",
		w.changes.Load(), w.locked.Load(), w.failed.Load(), w.handed.Load(), w.again.Load(), w.lost.Load())
	if w.changes.Load() == 0 || w.handed.Load() == 0 || w.lost.Load() == 0 || len(s.samples) < 3 {
		t.Errorf("the run was idle: %d samples", len(s.samples))
	}
}

// every calls do at each interval until ctx is done, and returns the number of calls.
func (w *world) every(ctx context.Context, interval time.Duration, do func(n int)) int {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for n := 0; ; n++ {
		select {
		case <-ctx.Done():
			return n
		case <-tick.C:
			if ctx.Err() != nil {
				return n
			}
			do(n)
		}
	}
}

// world is an etcd, a cluster and two servers that are restarted when they exit.
type world struct {
	*testing.T
	*harness.Cluster
	faults *harness.API
	agents int
	apis   []*harness.API // clients of Nodes that send adminLogin

	changes, locked, failed, handed, again, lost atomic.Int64
}

const (
	adminLogin  = "admin:soak-password"
	maxVersions = 3 // versions that are kept of each app
)

// newWorld starts the processes. The servers accept the credentials in adminLogin, if they require any.
func newWorld(t *testing.T, agents int, mesosFlags, serverFlags []string) *world {
	faults := fmt.Sprint(harness.NewPorts(t).Next(t))
	w := &world{T: t, faults: harness.NewAPI(t, "http://127.0.0.1:"+faults), agents: agents}
	w.Cluster = harness.StartCluster(t, harness.ClusterOptions{
		Servers:     2,
		MesosFlags:  append([]string{"--agents", fmt.Sprint(agents), "--faults_port", faults}, mesosFlags...),
		ServerFlags: append([]string{"--etcd_lease_ttl", "10s", "--zk_max_versions", fmt.Sprint(maxVersions)}, serverFlags...),
	})
	for _, n := range w.Nodes {
		api := harness.NewAPI(t, strings.Replace(n.URL, "//", "//"+adminLogin+"@", 1))
		harness.Await(t, limit, "the server responds", func() (bool, string) {
			res, err := api.Try(http.MethodGet, "/v2/deployments", nil)
			return err == nil && res.Status == http.StatusOK, fmt.Sprint(res.Status, " ", err)
		})
		w.apis = append(w.apis, api)
	}
	return w
}

func appID(n int) string { return fmt.Sprintf("%s/%d/app%d", group, n%10, n) }

func app(n int) map[string]any {
	return map[string]any{"id": appID(n), "cmd": "sleep 100000", "cpus": 0.01, "mem": 1, "instances": 2,
		"backoffSeconds": 1, "backoffFactor": 1,
		"upgradeStrategy":     map[string]any{"minimumHealthCapacity": 0.5, "maximumOverCapacity": 0.5},
		"unreachableStrategy": map[string]any{"inactiveAfterSeconds": 2, "expungeAfterSeconds": 10}}
}

func (w *world) deployAll(app func(n int) map[string]any) {
	const chunk = 100
	for first := 0; first < *apps; first += chunk {
		var list []any
		for n := first; n < min(first+chunk, *apps); n++ {
			list = append(list, app(n))
		}
		w.apis[0].Must(http.MethodPut, "/v2/apps", list, 200, 201)
	}
	w.awaitIdle()
}

// awaitIdle waits until all deployments have finished.
func (w *world) awaitIdle() {
	harness.Await(w, limit, "no deployment runs", func() (bool, string) {
		res, err := w.apis[0].Try(http.MethodGet, "/v2/deployments", nil)
		return err == nil && string(res.Body) == "[]", fmt.Sprintf("%.500s %v", res.Body, err)
	})
}

// churn makes changes until ctx is done. Rejections because an app is locked or because there is no leader are
// expected.
func (w *world) churn(ctx context.Context, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 1))
	tick := time.NewTicker(*pace)
	defer tick.Stop()
	for ctx.Err() == nil {
		id := appID(rng.IntN(*apps))
		method, path, body := http.MethodPut, "/v2/apps"+id, any(nil)
		switch rng.IntN(10) {
		case 0, 1, 2:
			body = map[string]any{"env": map[string]any{"N": fmt.Sprint(rng.Uint64())}}
		case 3, 4:
			body = map[string]any{"instances": 1 + rng.IntN(4)}
		case 5:
			method, path = http.MethodPost, path+"/restart?force=true"
		case 6, 7:
			method, path = http.MethodDelete, path+"/tasks"
		case 8:
			method, path = http.MethodGet, "/v2/apps?embed=apps.tasks&embed=apps.counts"
		default:
			path += "?force=true"
			body = map[string]any{"cmd": fmt.Sprintf("sleep %d", 1000+rng.IntN(1000))}
		}
		res, err := w.apis[rng.IntN(2)].Try(method, path, body)
		switch {
		case err != nil || res.Status >= 500:
			w.failed.Add(1)
		case res.Status == http.StatusConflict:
			w.locked.Add(1)
		case res.Status >= 300:
			w.Errorf("%s %s: response = %d %s, want a status below 300", method, path, res.Status, res.Body)
		default:
			w.changes.Add(1)
		}
		select {
		case <-ctx.Done():
		case <-tick.C:
		}
	}
}

// loseAgent alternates between making an agent unreachable and bringing it back.
func (w *world) loseAgent(n int) {
	fault := "lose_agent"
	if n%2 == 1 {
		fault = "return_agent"
	}
	if res, err := w.faults.Try(http.MethodPost, fmt.Sprintf("/%s?host=127.0.0.%d", fault, 1+n/2%w.agents),
		nil); err != nil || res.Status != http.StatusOK {
		w.Errorf("injecting fault %s: error = %v, body = %s; want status 200", fault, err, res.Body)
		return
	}
	w.lost.Add(int64(n % 2))
}

// handOver makes the leader abdicate.
func (w *world) handOver(int) {
	res, err := w.apis[0].Try(http.MethodDelete, "/v2/leader", nil)
	if err != nil || res.Status != http.StatusOK {
		w.failed.Add(1)
		return
	}
	w.handed.Add(1)
}

// supervise restarts the servers that have exited, as systemd would. These are leaders that abdicated or that lost
// their lease because the machine was too busy.
func (w *world) supervise(int) { w.again.Add(int64(w.RestartExited())) }
