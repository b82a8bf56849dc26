package relay

import (
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"go.uber.org/zap"

	"stadion/marathonapi/routing"
)

const testTimeout = 10 * time.Second

// flakyListener fails its first Accept, as a listener does when the file descriptors have run out.
type flakyListener struct {
	net.Listener
	hasFailed bool
}

func (l *flakyListener) Accept() (net.Conn, error) {
	if !l.hasFailed {
		l.hasFailed = true
		return nil, syscall.EMFILE
	}
	return l.Listener.Accept()
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// startGreeter starts a task that sends one byte to each client, and keeps the connections open until the test has finished.
func startGreeter(t *testing.T) routing.Target {
	l := listen(t)
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			defer conn.Close()
			_, _ = conn.Write([]byte{1})
		}
	}()
	return routing.Target{Addr: l.Addr().(*net.TCPAddr).AddrPort(), State: routing.Up}
}

// connect opens a connection and reports whether it has reached the greeter.
func connect(t *testing.T, vip net.Listener) (_ *net.TCPConn, isForwarded bool) {
	t.Helper()
	conn, err := net.Dial("tcp", vip.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })

	_ = conn.SetDeadline(time.Now().Add(testTimeout))
	greeting, err := io.ReadAll(io.LimitReader(conn, 1))
	if err != nil {
		t.Fatalf("the connection was neither forwarded nor closed: %v", err)
	}
	return conn.(*net.TCPConn), len(greeting) > 0
}

func TestConnectionsToVIPsAreLimited(t *testing.T) {
	const limit = 3
	backend := &routing.Backend{Targets: []routing.Target{startGreeter(t)}}
	table := &routing.Table{
		Cluster: routing.Cluster{Framework: "marathon"},
		VIPs:    []*routing.VIP{{Name: "db", Port: 80, Protocol: routing.TCP, Backend: backend}},
	}
	r := &relay{
		gateway: Gateway{Table: func() *routing.Table { return table }},
		log:     zap.NewNop(),
		slots:   make(chan struct{}, limit),
	}
	vip := listen(t)
	go r.serveVIP(&flakyListener{Listener: vip}, "db.marathon.l4lb.thisdcos.directory.", 80)

	var conns []*net.TCPConn
	for n := range limit + 1 {
		conn, isForwarded := connect(t, vip)
		if want := n < limit; isForwarded != want {
			t.Fatalf("connection %d was forwarded: %t, want %t", n+1, isForwarded, want)
		}
		conns = append(conns, conn)
	}

	// A reset frees the slot, although the task does not close its side.
	_ = conns[0].SetLinger(0)
	_ = conns[0].Close()
	select {
	case r.slots <- struct{}{}:
	case <-time.After(testTimeout):
		t.Fatal("the connection has kept its slot after a reset")
	}
}
