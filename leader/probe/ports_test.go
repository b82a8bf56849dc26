package probe

import (
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"stadion/core/dial/memnet"
	"stadion/leader/machine"
	"stadion/leader/observed"
)

func TestOnlyAPortThatIsKnownToBeClosedIsNotReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// This listener behaves like Docker's proxy in front of a closed port, on a busy agent.
		proxy := memnet.Listen(t)
		go func() {
			for conn, err := proxy.Accept(); err == nil; conn, err = proxy.Accept() {
				time.AfterFunc(300*time.Millisecond, func() { conn.Close() })
			}
		}()

		const closed, unreachable = "127.0.0.1:1", "agent..invalid:80"
		open := memnet.Serve(t, http.NotFoundHandler()).Listener.Addr().String()
		for name, c := range map[string]struct {
			port      observed.AwaitedPort
			wantReady bool
		}{
			"open":                        {observed.AwaitedPort{Address: open, Reference: open}, true},
			"closed":                      {observed.AwaitedPort{Address: closed, Reference: open}, false},
			"closed without reference":    {observed.AwaitedPort{Address: closed}, false},
			"unused by the app":           {observed.AwaitedPort{Address: closed, Reference: closed}, true},
			"unreachable":                 {observed.AwaitedPort{Address: unreachable, Reference: open}, true},
			"unreachable after a refusal": {observed.AwaitedPort{Address: unreachable, WasClosed: true}, false},
			"open behind a proxy":         {observed.AwaitedPort{Address: open, MayHaveProxy: true}, true},
			"closed behind a proxy":       {observed.AwaitedPort{Address: proxy.Addr().String(), MayHaveProxy: true}, false},
		} {
			got := probePorts(t.Context(), &machine.Probe{Ports: []observed.AwaitedPort{{Address: open}, c.port}})
			if got.Ready != c.wantReady {
				t.Errorf("%s: report = %+v, want ready: %t", name, got, c.wantReady)
			}
		}
	})
}

func TestTCPCheckBypassesProxy(t *testing.T) {
	proxy, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer proxy.Close()

	for container, want := range map[string]machine.ProbeOutcome{
		proxy.Addr().String():     machine.ProbeHealthy,
		"127.0.0.1:1":             machine.ProbeFailed,
		"unreachable..invalid:80": machine.ProbeHealthy,
	} {
		probe := machine.Probe{Protocol: "TCP", Host: "127.0.0.1", Port: proxy.Addr().(*net.TCPAddr).Port, BehindProxy: container}
		if got := CheckHealth(t.Context(), &probe); got.Outcome != want {
			t.Errorf("CheckHealth() with the container at %s = %+v, want %v", container, got, want)
		}
	}
}
