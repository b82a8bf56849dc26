package proxy

import (
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"stadion/core/dial/dialtest"
)

// T-41: The timeout for dead machines is off while the app does not read, and applies again afterwards.
func TestPausedReaderIsNotTakenForDeadMachine(t *testing.T) {
	t.Parallel()
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	defer listener.Close()
	conn := must(targetDialer.DialContext(t.Context(), "tcp", listener.Addr().String())).(*net.TCPConn)
	defer conn.Close()
	app := must(listener.Accept())
	defer app.Close()
	awaitTimeout := func(want time.Duration) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
			var got int
			var err error
			_ = must(conn.SyscallConn()).Control(func(fd uintptr) {
				got, err = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT)
			})
			if err != nil {
				t.Skipf("this kernel has no TCP_USER_TIMEOUT: %v", err)
			}
			if int64(got) == want.Milliseconds() {
				return
			}
		}
		t.Fatalf("TCP_USER_TIMEOUT did not become %s", want)
	}
	awaitTimeout(targetDialer.MaxSilence)
	const size = 64 << 20
	go func() { _, _ = conn.Write(make([]byte, size)) }()
	awaitTimeout(0)
	must(io.CopyN(io.Discard, app, size))
	awaitTimeout(targetDialer.MaxSilence)
}

func TestQuietConnectionSurvivesLostProbe_Timed(t *testing.T) {
	t.Parallel()
	// The app must send no probes of its own, because they would keep the connection alive.
	listener := must((&net.ListenConfig{KeepAlive: -1}).Listen(t.Context(), "tcp", "127.0.0.1:0"))
	defer listener.Close()
	conn := must(targetDialer.DialContext(t.Context(), "tcp", listener.Addr().String())).(*net.TCPConn)
	defer conn.Close()

	time.AfterFunc(6*time.Second, dialtest.DropIncoming(t, conn))
	_ = conn.SetReadDeadline(time.Now().Add(targetDialer.MaxSilence + 2*time.Second))
	if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("Read = %v, want the connection to stay open", err)
	}
}

func TestConnectSurvivesLostPacket_Slow(t *testing.T) {
	var config net.ListenConfig
	config.SetMultipathTCP(false) // Such a socket ignores filters.
	listener := must(config.Listen(t.Context(), "tcp", "127.0.0.1:0")).(*net.TCPListener)
	defer listener.Close()

	time.AfterFunc(200*time.Millisecond, dialtest.DropIncoming(t, listener))
	conn, err := targetDialer.DialContext(t.Context(), "tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
}
