package memnet

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"stadion/core/dial"
)

func TestConnectionBehavesLikeSocket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := Listen(t)
		accepted := make(chan net.Conn, 1)
		go func() {
			conn, _ := l.Accept()
			accepted <- conn
		}()

		client, err := dial.Dialer{}.DialContext(t.Context(), "tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		server := <-accepted
		defer server.Close()

		_ = client.SetWriteDeadline(time.Now().Add(time.Hour))
		sent, err := client.Write(make([]byte, 2*bufferedChunks*chunkSize))
		if sent == 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("Write() without a reader = %d, %v; want a timeout once the buffer is full", sent, err)
		}

		_ = client.Close()
		if got, err := io.ReadAll(server); len(got) != sent || err != nil {
			t.Errorf("after Close(), the peer read %d bytes, %v; want all %d", len(got), err, sent)
		}

		_ = l.Close()
		if _, err := (dial.Dialer{}).DialContext(t.Context(), "tcp", l.Addr().String()); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("dial of a closed listener = %v, want a refusal", err)
		}
	})
}
