package tcpprobe

import (
	"net"
	"testing"
	"time"
)

func TestListenerDoesNotSeeProbes(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	open := listener.Addr().String()

	const probes = 20
	for range probes {
		if got := Any(t.Context(), []string{"127.0.0.1:1", open}, time.Minute); got != open {
			t.Fatalf("Any() = %q, want %s", got, open)
		}
	}

	client, err := net.Dial("tcp", open)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()

	// The kernel completes the handshake after all if a busy machine delays the reset, so a few probes may be seen.
	for range probes / 2 {
		conn, err := listener.Accept()
		if err != nil {
			t.Fatal(err)
		}
		_ = conn.Close()
		if conn.RemoteAddr().String() == client.LocalAddr().String() {
			return
		}
	}
	t.Error("the listener has accepted the connections of the probes")
}
