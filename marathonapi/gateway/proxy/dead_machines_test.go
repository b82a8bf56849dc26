package proxy

import (
	"io"
	"net"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// T-41: The timeout for dead machines is off while the app does not read, and applies again afterwards.
func TestPausedReaderIsNotTakenForDeadMachine(t *testing.T) {
	t.Parallel()
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	defer listener.Close()
	conn := must(targetDialer.Dial("tcp", listener.Addr().String())).(*net.TCPConn)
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
	awaitTimeout(tcpUserTimeout)
	const size = 64 << 20
	go func() { _, _ = conn.Write(make([]byte, size)) }()
	awaitTimeout(0)
	must(io.CopyN(io.Discard, app, size))
	awaitTimeout(tcpUserTimeout)
}
