package gateway

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"stadion/compat-tests/harness"
	"stadion/compat-tests/testapp"
)

// TestLocalPortsAreNotExhausted sends more requests to one instance than the gateway has local ports (T-41). The instance is on another
// host, because the kernel reuses the ports of loopback connections early.
func TestLocalPortsAreNotExhausted(t *testing.T) {
	t.Parallel()
	if harness.RerunInOwnNetwork(t, fmt.Sprint("-gateway.full=", *isFull)) {
		return
	}
	const rate, narrowPortRange = 2000, "40000 40399"
	requests := chooseSize(1500, 120*rate)

	listener := listenOnOtherHost(t)
	go serveWithoutClosing(listener)

	c := startCluster(t, 1, []string{"--simulated"})
	app := newSimulatedApp("/web", appHost, 1)
	app["labels"].(object)["HAPROXY_0_BACKEND_SERVER_OPTIONS"] = "server remote " + listener.Addr().String()
	c.deploy(app)
	c.AwaitDeployments(c.t, waitTimeout)
	g := c.StartGateway(t)
	testapp.AwaitSuccess(t, newRequest(g).Send)

	if !*isFull {
		harness.NoError(t, os.WriteFile("/proc/sys/net/ipv4/ip_local_port_range", []byte(narrowPortRange), 0))
	}

	began := time.Now()
	load := testapp.StartLoad(t, rate, newRequest(g).Send)
	for sent := 0; sent < requests && len(load.Results().Failures()) == 0; {
		sent = min(sent+10*rate, requests)
		load.AwaitRequests(t, sent)
	}
	load.Verify(t, 0)

	// A slow run would prove nothing, because the ports become free again after a minute.
	achieved := float64(len(load.Results())) / time.Since(began).Seconds()
	t.Logf("%.0f requests per second", achieved)
	if *isFull && achieved < 0.95*rate {
		t.Errorf("rate = %.0f requests per second, want %d", achieved, rate)
	}
}

// listenOnOtherHost returns a listener in a new network namespace, which a virtual cable connects to that of the test.
func listenOnOtherHost(t *testing.T) net.Listener {
	const ownIP, otherIP = "192.0.2.1", "192.0.2.2"

	// Only this thread enters the new namespace. After a failure, it stays locked and terminates with the test.
	runtime.LockOSThread()
	own, err := os.Open("/proc/thread-self/ns/net")
	harness.NoError(t, err)
	defer own.Close()
	harness.NoError(t, unix.Unshare(unix.CLONE_NEWNET))

	ownPath := fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), own.Fd())
	harness.Run(t, "", "ip", "link", "add", "far", "type", "veth", "peer", "name", "near", "netns", ownPath)
	harness.Run(t, "", "ip", "address", "add", otherIP+"/24", "dev", "far")
	harness.Run(t, "", "ip", "link", "set", "far", "up")

	// The listener keeps the namespace alive.
	listener, err := net.Listen("tcp", otherIP+":8080")
	harness.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })

	harness.NoError(t, unix.Setns(int(own.Fd()), unix.CLONE_NEWNET))
	runtime.UnlockOSThread()

	harness.Run(t, "", "ip", "address", "add", ownIP+"/24", "dev", "near")
	harness.Run(t, "", "ip", "link", "set", "near", "up")
	return listener
}

// serveWithoutClosing ignores "Connection: close", which is the worst case: the gateway is always the first to close.
func serveWithoutClosing(listener net.Listener) {
	instance := testapp.NewInstance(testapp.Version{Name: "v1"}, "remote")
	for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
		go func() {
			defer conn.Close()
			reader, writer := bufio.NewReader(conn), bufio.NewWriter(conn)
			for request, err := http.ReadRequest(reader); err == nil; request, err = http.ReadRequest(reader) {
				recorder := httptest.NewRecorder()
				instance.ServeHTTP(recorder, request)

				response := recorder.Result()
				response.ContentLength = int64(recorder.Body.Len())
				_ = response.Write(writer) // The next read fails too.
				_ = writer.Flush()
			}
		}()
	}
}
