package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

const (
	servers  = 3
	members  = 3
	agents   = 3
	leaseTTL = "2s"
	patience = 90 * time.Second
)

// node is one server, with a separate link to each component that it talks to.
type node struct {
	url      string // for clients
	name     string // URL that the other servers use
	args     []string
	etcd     []*harness.Link
	mesos    *harness.Link
	peerLink *harness.Link // link for requests from the other servers

	mu         sync.Mutex
	process    *harness.Process
	staleUntil time.Time // until this time, its reads may be stale
}

type world struct {
	t     *testing.T
	dir   string
	etcds *harness.EtcdCluster
	mesos *harness.Process

	mesosArgs []string
	histories []*harness.History // one history per master process

	nodes []*node
	rng   *rand.Rand
	done  map[string]int // number of injected faults by kind
	pause time.Duration  // delay before a server that exited is restarted
}

func newWorld(t *testing.T, seed uint64, lease string) *world {
	t.Helper()
	w := &world{t: t, dir: t.TempDir(), rng: rand.New(rand.NewPCG(seed, 0)), done: map[string]int{},
		pause: 200 * time.Millisecond}
	harness.KillLeftovers(t, w.dir)
	mesos := harness.NewPorts(t)
	w.mesosArgs = []string{"--port", strconv.Itoa(mesos.Next(t)), "--work_dir", w.dir, "--resources",
		mesos.Resources(), "--agents", strconv.Itoa(agents)}
	master, err := w.startMesos()
	if err != nil {
		t.Fatal(err)
	}
	w.etcds = harness.StartEtcdCluster(t, members)
	for i := range servers {
		ports := harness.NewPorts(t)
		port := strconv.Itoa(ports.Next(t))
		name := fmt.Sprintf("127.0.0.%d", 101+i) // the address that the other servers use
		n := &node{url: "http://127.0.0.1:" + port, name: "http://" + name + ":" + port,
			mesos: harness.NewLink(t, ports, master), peerLink: harness.NewLinkAt(t, name+":"+port, "127.0.0.1:"+port)}
		var endpoints []string
		for _, e := range w.etcds.Endpoints {
			l := harness.NewLink(t, ports, strings.TrimPrefix(e, "http://"))
			n.etcd, endpoints = append(n.etcd, l), append(endpoints, "http://"+l.Addr())
		}
		n.args = []string{"server", "--master", n.mesos.Addr(), "--etcd_endpoints", strings.Join(endpoints, ","),
			"--http_address", "127.0.0.1", "--http_port", port,
			"--hostname", name, "--etcd_lease_ttl", lease, "--leader_proxy_read_timeout", "3000"}
		n.process = harness.Start(t, n.args...)
		w.nodes = append(w.nodes, n)
	}
	return w
}

// startMesos starts a master and begins recording its history once its agents have registered. Before that, the master
// knows only some of the tasks.
func (w *world) startMesos() (master string, err error) {
	w.mesos = harness.StartMesos(w.t, w.mesosArgs...)
	url, err := w.mesos.AwaitReady(patience)
	if err != nil {
		return "", err
	}
	harness.Await(w.t, patience, "the master has its agents", func() (bool, string) {
		var state struct{ Slaves []struct{} }
		harness.NewAPI(w.t, url).Get("/slaves", &state)
		return len(state.Slaves) == agents, fmt.Sprint(len(state.Slaves))
	})
	master = strings.TrimPrefix(url, "http://")
	w.histories = append(w.histories, harness.FollowMaster(w.t, master, "stable."))
	return master, nil
}

// verifyHistory fails the test for each violation in the current master's history.
func (w *world) verifyHistory() { w.histories[len(w.histories)-1].Verify(w.t) }

// superviseAll restarts every server that exits, until end is called. Goroutines that run alongside the servers should join
// beside and stop when ctx is done. end waits for them.
func (w *world) superviseAll() (beside *sync.WaitGroup, ctx context.Context, end func()) {
	beside = &sync.WaitGroup{}
	ctx, cancel := context.WithCancel(context.Background())
	for _, n := range w.nodes {
		beside.Go(func() { w.supervise(ctx, n) })
	}
	return beside, ctx, sync.OnceFunc(func() {
		cancel()
		for _, n := range w.nodes {
			n.signal(9)
		}
		beside.Wait()
	})
}

// supervise restarts a server whenever it exits, as systemd would, until ctx is done.
func (w *world) supervise(ctx context.Context, n *node) {
	for {
		n.mu.Lock()
		p := n.process
		n.mu.Unlock()
		p.Wait()
		select {
		case <-ctx.Done():
			return
		case <-time.After(w.pause): // like systemd's restart delay
		}
		n.mu.Lock()
		n.process = harness.Start(w.t, n.args...)
		n.mu.Unlock()
	}
}

func (n *node) signal(s syscall.Signal) {
	n.mu.Lock()
	defer n.mu.Unlock()
	_ = syscall.Kill(n.process.Pid(), s)
}

// markStale marks the server's reads as possibly stale for the duration d of a fault, plus enough time for its lease to
// expire.
func (n *node) markStale(d time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.staleUntil = time.Now().Add(d + 6*time.Second)
}

func (n *node) isFresh() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return time.Now().After(n.staleUntil)
}

type fault struct {
	name string
	do   func(w *world, n *node, d time.Duration) error
}

// faults lists the faults to inject. Each function applies its fault, waits and then heals it.
var faults = []fault{
	{"kill -9", func(_ *world, n *node, _ time.Duration) error { n.signal(syscall.SIGKILL); return nil }}, // F2
	{"abdicate", func(w *world, n *node, _ time.Duration) error {
		_, _ = harness.NewAPI(w.t, n.url).Try("DELETE", "/v2/leader", nil)
		return nil
	}}, // F6
	{"stop", func(_ *world, n *node, d time.Duration) error { // F3
		n.markStale(d)
		n.signal(syscall.SIGSTOP)
		time.Sleep(d)
		n.signal(syscall.SIGCONT)
		return nil
	}},
	{"cut from etcd", func(_ *world, n *node, d time.Duration) error {
		n.markStale(d)
		return during(n.etcd, d, (*harness.Link).Cut)
	}}, // F5
	{"frozen to etcd", func(_ *world, n *node, d time.Duration) error {
		n.markStale(d)
		return during(n.etcd, d, (*harness.Link).Freeze)
	}}, // F5
	{"cut from Mesos", func(_ *world, n *node, d time.Duration) error {
		return during([]*harness.Link{n.mesos}, d, (*harness.Link).Cut)
	}}, // F5
	{"etcd is asked and its answers wait", func(_ *world, n *node, d time.Duration) error {
		n.markStale(d)
		return during(n.etcd, d, (*harness.Link).Mute)
	}}, // F5
	{"Mesos is asked and its answers wait", func(_ *world, n *node, d time.Duration) error {
		return during([]*harness.Link{n.mesos}, d, (*harness.Link).Mute)
	}}, // F5
	{"cut from the other servers", func(_ *world, n *node, d time.Duration) error {
		n.markStale(d) // an unreachable leader is replaced before it notices
		return during([]*harness.Link{n.peerLink}, d, (*harness.Link).Cut)
	}}, // F5
	// F15: the tasks and the agents' state survive a restart of the master.
	{"Mesos master restarted", func(w *world, _ *node, d time.Duration) error {
		w.verifyHistory()
		w.mesos.Kill()
		time.Sleep(d)
		_, err := w.startMesos()
		return err
	}},
	{"etcd member down", func(w *world, _ *node, d time.Duration) error { // F8, one of three
		i := w.rng.IntN(members)
		w.etcds.Stop(i)
		time.Sleep(d)
		return w.etcds.Start(i)
	}},
	{"etcd member replaced", func(w *world, _ *node, _ time.Duration) error { // F13
		i := w.rng.IntN(members)
		w.etcds.Stop(i)
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		return w.etcds.Replace(ctx, i)
	}},
	{"etcd leader moved", func(w *world, _ *node, _ time.Duration) error { // F13
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		_ = w.etcds.MoveLeader(ctx) // fails if no other member is ready
		return nil
	}},
}

func during(links []*harness.Link, d time.Duration, do func(*harness.Link)) error {
	for _, l := range links {
		do(l)
	}
	time.Sleep(d)
	for _, l := range links {
		l.Restore()
	}
	return nil
}

// injectFaults injects one fault after another until end. It first goes through the list in order, so that a sufficiently long
// run covers every fault.
func (w *world) injectFaults(end time.Time) error {
	chosen, err := regexp.Compile(*only)
	if err != nil {
		return err
	}
	faults := slices.DeleteFunc(slices.Clone(faults), func(f fault) bool { return !chosen.MatchString(f.name) })
	if len(faults) == 0 {
		return fmt.Errorf("no fault is named like %s", *only)
	}
	for n := 0; time.Now().Before(end); n++ {
		f := faults[w.rng.IntN(len(faults))]
		if n < len(faults) {
			f = faults[(n+int(w.rng.Uint64()%3))%len(faults)]
		}
		w.done[f.name]++
		if err := f.do(w, w.nodes[w.rng.IntN(servers)],
			time.Duration(300+w.rng.IntN(2500))*time.Millisecond); err != nil {
			return fmt.Errorf("%s: %w", f.name, err)
		}
		time.Sleep(time.Duration(w.rng.Int64N(2 * int64(*every)))) // random pause between faults
	}
	return nil
}
