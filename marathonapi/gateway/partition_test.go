package gateway

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"testing"

	"go.uber.org/zap"

	"stadion/marathonapi/routing"
)

// listeningBackend returns a backend whose tasks accept connections until stop is called.
func listeningBackend(t *testing.T, name string, tasks int) (backend *routing.Backend, stop func()) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	stop = func() { _ = listener.Close() }
	t.Cleanup(stop)

	backend = backendWithTasks(name, tasks)
	for i := range backend.Targets {
		backend.Targets[i].Addr = netip.MustParseAddrPort(listener.Addr().String())
	}
	return backend, stop
}

// T-77.
func TestGatewayFailsOnlyIfClusterContinuesWithoutIt(t *testing.T) {
	// The kernel cannot route a TCP connection to a multicast address, and sends no packet.
	const stopped, silent = "127.0.0.1:1", "224.0.0.1:1"
	partitioned := []string{stopped, silent, silent}

	for name, c := range map[string]struct {
		servers          []string
		tasks, otherApps int
		wasAlreadyDown   bool
		want             error
	}{
		"a release during a partition":       {servers: partitioned, tasks: 3, otherApps: 2, want: errLeftBehind},
		"an outage while a leader serves":    {tasks: 3, otherApps: 2},
		"an outage while the servers are up": {servers: []string{stopped, stopped, stopped}, tasks: 3, otherApps: 2},
		"an outage without the only server":  {servers: []string{silent}, tasks: 3, otherApps: 2},
		"an outage without two of five":      {servers: append([]string{stopped, stopped}, partitioned...), tasks: 3, otherApps: 2},
		"an outage that began earlier":       {servers: partitioned, tasks: 3, otherApps: 2, wasAlreadyDown: true},
		"the crash of a single task":         {servers: partitioned, tasks: 1, otherApps: 2},
		"the crash of one app among many":    {servers: partitioned, tasks: 3, otherApps: 10},
	} {
		t.Run(name, func(t *testing.T) {
			victim, stop := listeningBackend(t, "victim", c.tasks)
			backends := []*routing.Backend{victim}
			for n := range c.otherApps {
				other, _ := listeningBackend(t, fmt.Sprint("other", n), 2)
				backends = append(backends, other)
			}
			if c.wasAlreadyDown {
				stop()
			}

			watched := func() []watchedBackend { return listWatched(backends) }
			p := &partition{log: zap.NewNop()}
			p.probe(t.Context(), c.servers, watched)
			if err := p.err(); err != nil {
				t.Fatalf("err() before the app's tasks vanish = %v", err)
			}

			stop()
			for range 2 {
				p.probe(t.Context(), c.servers, watched)
				if err := p.err(); !errors.Is(err, c.want) {
					t.Fatalf("err() = %v, want %v", err, c.want)
				}
			}

			p.probe(t.Context(), nil, watched)
			if err := p.err(); err != nil {
				t.Errorf("err() after the leader has returned = %v", err)
			}
		})
	}
}

func TestPartitionProbesAreLimited(t *testing.T) {
	var backends []*routing.Backend
	for n := range 2 * maxWatchedBackends {
		backends = append(backends, backendWithTasks(fmt.Sprint("app", n), 2*maxWatchedTargets))
	}

	probes := 0
	for _, backend := range listWatched(backends) {
		probes += len(backend.addresses)
	}
	if want := maxWatchedBackends * maxWatchedTargets; probes != want {
		t.Errorf("a round has %d probes, want %d", probes, want)
	}
}
