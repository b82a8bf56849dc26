package zksession

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

func TestMissingNameIsSkipped(t *testing.T) {
	lookUp := func(_ context.Context, name string) ([]string, error) {
		if name == "gone" {
			return nil, errors.New("no such host")
		}
		return []string{"127.0.0.2", "::1"}, nil
	}
	if got, err := resolveServers([]string{"gone:1", "zk:2"}, lookUp); fmt.Sprint(got) != "[127.0.0.2:2 [::1]:2]" {
		t.Errorf("resolveServers() = %v, %v, want both addresses of zk", got, err)
	}
	if got, err := resolveServers([]string{"gone:1"}, lookUp); err == nil {
		t.Errorf("resolveServers(gone) = %v, want an error", got)
	}
}

// F15: a server that accepts the connection but never responds gives way to the next one, regardless of the client's own timeout.
func TestF15SilentZooKeeper(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, server := net.Pipe()
		conn := &handshakeConn{Conn: client}
		defer conn.Close()

		awaitTimeout := func() time.Duration {
			start := time.Now()
			_ = conn.SetReadDeadline(start.Add(time.Hour))
			for {
				if _, err := conn.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
					return time.Since(start)
				}
			}
		}
		if got := awaitTimeout(); got != HandshakeTimeout {
			t.Errorf("the handshake timed out after %v, want %v", got, HandshakeTimeout)
		}

		go func() { _, _ = server.Write([]byte{0}) }()
		awaitTimeout()
		if got := awaitTimeout(); got != time.Hour {
			t.Errorf("a read after the handshake timed out after %v, want the client's own deadline", got)
		}
	})
}
