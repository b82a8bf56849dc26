package systemtest

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"runtime/pprof"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"
	"go.uber.org/zap"

	"stadion/cmd/stadion/commands/serve"
	"stadion/cmd/stadion/flags"
	"stadion/leader/store/etcdtest"
	"stadion/marathonapi/types"
)

// A server starts again in the same process after a step of the clock, after a recovery, and in a pod.
func TestServerLeavesNoGoroutinesOrConnections(t *testing.T) {
	for role, otherServers := range map[string]int{"leader": 0, "standby": 1} {
		t.Run(role, func(t *testing.T) {
			c := newCluster(t, 60, otherServers)
			if otherServers > 0 {
				leader, _ := c.leader()
				leader.deploy("/first", 1)
			}

			port := fmt.Sprint(etcdtest.FreePort(t))
			s := &subprocess{t: t, addr: "127.0.0.1:" + port}
			stop := startLabeledServer(t, []string{"--master", c.master, "--etcd_endpoints", c.endpoint,
				"--hostname", "127.0.0.1", "--http_address", "127.0.0.1", "--http_port", port, "--secrets_dir", t.TempDir()})
			eventually(t, atMost, "the server responds", func() bool { return s.apps() != nil })
			s.deploy("/web", 1)

			feed, _, err := websocket.Dial(t.Context(), "ws://"+s.addr+types.AgentPath+"?id=agent", nil)
			if err != nil {
				t.Fatal(err)
			}
			defer feed.CloseNow()
			events, err := http.Get("http://" + s.addr + "/v2/events")
			if err != nil {
				t.Fatal(err)
			}
			defer events.Body.Close()

			if len(labeledGoroutines(t)) == 0 || len(acceptedConnections(s.port())) == 0 {
				t.Fatal("the test cannot see the goroutines and connections of a running server")
			}
			stop()

			// The leader would close a feed after core.GatewayTimeout without a report, so the limit must be shorter.
			for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(20 * time.Millisecond) {
				leftovers := append(labeledGoroutines(t), acceptedConnections(s.port())...)
				if len(leftovers) == 0 {
					return
				}
				if time.Now().After(deadline) {
					t.Fatalf("the server has left these behind:\n%s", strings.Join(leftovers, "\n\n"))
				}
			}
		})
	}
}

// startLabeledServer runs a server in this process. All its goroutines inherit the test's name as a profiler label.
func startLabeledServer(t *testing.T, args []string) (stop func()) {
	f, err := flags.Server.Parse(args, nil)
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	result := make(chan error, 1)
	go pprof.Do(ctx, pprof.Labels("test", t.Name()), func(ctx context.Context) { result <- serve.RunOnce(ctx, f, zap.NewNop(), nil) })

	return func() {
		cancel()
		if err := <-result; err != nil {
			t.Fatal(err)
		}
	}
}

// labeledGoroutines returns the stacks of the server's goroutines. They also reveal the connections of its HTTP and etcd clients.
func labeledGoroutines(t *testing.T) []string {
	var profile strings.Builder
	if err := pprof.Lookup("goroutine").WriteTo(&profile, 1); err != nil {
		t.Fatal(err)
	}

	return slices.DeleteFunc(strings.Split(profile.String(), "\n\n"), func(stack string) bool {
		// The first call of signal.Notify starts goroutines that serve the whole process.
		isShared := strings.Contains(stack, "os/signal.loop") || strings.Contains(stack, "runtime.ensureSigM")
		return isShared || !strings.Contains(stack, t.Name())
	})
}

// acceptedConnections returns the kernel's lines about the open sockets with a local port.
func acceptedConnections(port int) []string {
	const addressColumn, inodeColumn = 1, 9

	table, _ := os.ReadFile("/proc/net/tcp") // The caller checks that the result is not always empty.
	return slices.DeleteFunc(strings.Split(strings.TrimSpace(string(table)), "\n"), func(line string) bool {
		columns := strings.Fields(line)
		return len(columns) <= inodeColumn || columns[inodeColumn] == "0" || columns[addressColumn] != fmt.Sprintf("0100007F:%04X", port)
	})
}
