package crash

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"sort"
	"sync"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

const (
	leaseTTL    = "60s"                  // long enough not to expire on a busy machine
	awaitedTTL  = "20s"                  // for tests that wait for the lease to expire
	runMoment   = 2 * time.Second        // maximum delay before killing a running server
	workMoment  = 120 * time.Millisecond // maximum delay from the start of an operation to a kill
	startMoment = 300 * time.Millisecond // maximum delay before killing a starting server
	// Operations are short, so all but one in workShare kills are timed from the start of an operation.
	workShare  = 4
	earlyShare = 4 // one in earlyShare kills hits a server that is still starting
)

// world is an etcd, an emulated Mesos and a server that is killed repeatedly.
type world struct {
	t                *testing.T
	api              *harness.API
	dir              string // work directory of the tasks
	node             *harness.Node
	rng              *rand.Rand
	mu               sync.Mutex
	operation        string         // the script's current operation
	killsByOperation map[string]int // number of kills by operation
	began            chan struct{}  // signals the start of an operation to a waiting killer
	early            int            // kills before the server was ready
	resumed          int            // restarts that found an unfinished deployment
	recoveryTimes    []time.Duration
	server           *harness.Process
}

func newWorld(t *testing.T, seed uint64) *world {
	t.Helper()
	w := startWorld(t, nil, "--mesos_role", "stadion", "--mesos_authentication_principal", "stadion")
	w.rng = rand.New(rand.NewPCG(seed, seed))
	w.killsByOperation = map[string]int{}
	w.began = make(chan struct{})
	return w
}

// startWorld starts a cluster with one server and waits until that server is ready.
func startWorld(t *testing.T, mesosFlags []string, serverFlags ...string) *world {
	t.Helper()
	c := harness.StartCluster(t, harness.ClusterOptions{
		MesosFlags:  mesosFlags,
		ServerFlags: append([]string{"--etcd_lease_ttl", leaseTTL}, serverFlags...),
	})
	node := c.Nodes[0]
	node.Process().Ready()
	return &world{t: t, dir: c.Dir, node: node, api: node.API, server: node.Process()}
}

// announceOperation notifies the killer that the script is starting an operation.
func (w *world) announceOperation(operation string) {
	w.mu.Lock()
	w.operation = operation
	w.mu.Unlock()
	select {
	case w.began <- struct{}{}:
	default:
	}
}

// awaitKillTime sleeps until the next random time for a kill. It returns false if stop was closed first.
func (w *world) awaitKillTime(ready bool, stop <-chan struct{}) bool {
	within := runMoment
	switch {
	case !ready:
		within = startMoment
	case w.rng.IntN(workShare) > 0:
		within = workMoment
		for range 1 + w.rng.IntN(operationsPerRound) {
			select {
			case <-stop:
				return false
			case <-w.began:
			}
		}
	}
	select {
	case <-stop:
		return false
	case <-time.After(time.Duration(w.rng.Int64N(int64(within)))):
		return true
	}
}

// kill kills and restarts the server n times, or until stop is closed, and leaves a server running. It runs
// concurrently with the script.
func (w *world) kill(n int, stop <-chan struct{}) error {
	ready := true
	for left := n; left > 0; left-- {
		if !w.awaitKillTime(ready, stop) {
			return nil
		}
		if w.server.HasExited() {
			return fmt.Errorf("the server has ended by itself:\n%s", w.server.Stderr())
		}
		w.server.Kill()
		died := time.Now()
		w.mu.Lock()
		w.killsByOperation[w.operation]++
		w.mu.Unlock()
		if !ready {
			w.early++
		}
		w.server = w.node.Start()
		if ready = left == 1 || w.rng.IntN(earlyShare) > 0; !ready {
			continue
		}
		if _, err := w.server.AwaitReady(harness.ReadyTimeout); err != nil {
			return err
		}
		w.recoveryTimes = append(w.recoveryTimes, time.Since(died))
		if res, err := w.api.Try(http.MethodGet, "/v2/deployments", nil); err == nil && string(res.Body) != "[]" {
			w.resumed++
		}
	}
	return nil
}

// report prints the counts of a finished run.
func (w *world) report(s *script) {
	sort.Slice(w.recoveryTimes, func(i, j int) bool { return w.recoveryTimes[i] < w.recoveryTimes[j] })
	kills := 0
	for _, n := range w.killsByOperation {
		kills += n
	}
	w.t.Logf("%d kills (%d of a starting server) during %v; %d returns found a deployment to finish", kills, w.early,
		w.killsByOperation, w.resumed)
	if len(w.recoveryTimes) > 0 {
		w.t.Logf("from kill to ready: median %s, longest %s (the lease lasts %s)",
			w.recoveryTimes[len(w.recoveryTimes)/2].Round(time.Millisecond),
			w.recoveryTimes[len(w.recoveryTimes)-1].Round(time.Millisecond), leaseTTL)
	}
	w.t.Logf("%d operations, %d acknowledged writes, %d lost; %d tasks seen, %d restarted, %d orphaned, %d double",
		s.operations, s.acknowledged, s.lost, len(s.pids), s.restarted, s.orphaned, s.doubled)
}
