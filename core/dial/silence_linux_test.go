package dial

import (
	"errors"
	"net"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// dropIncoming discards all packets that arrive for a connection, like a firewall that has forgotten it.
func dropIncoming(t *testing.T, conn net.Conn) {
	raw, err := conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}

	dropAll := unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET}}
	_ = raw.Control(func(fd uintptr) {
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &dropAll)
	})
	if err != nil {
		t.Skipf("cannot filter packets: %v", err)
	}
}

func TestForgottenConnectionsFail(t *testing.T) {
	const maxSilence = 2 * time.Second
	own, foreign := listen(t).Addr(), listen(t).Addr()

	conns := map[string]net.Conn{}
	for _, data := range []string{"", "with unacknowledged data"} {
		ownConn, ownErr := Dialer{MaxSilence: maxSilence}.DialContext(t.Context(), "tcp", own.String())
		foreignConn, foreignErr := net.Dial("tcp", foreign.String())
		if err := errors.Join(ownErr, foreignErr, LimitSilenceOfPort(foreign.(*net.TCPAddr).Port, maxSilence)); err != nil {
			t.Fatal(err)
		}

		for owner, conn := range map[string]net.Conn{"Dialer": ownConn, "library": foreignConn} {
			dropIncoming(t, conn)
			_, _ = conn.Write([]byte(data))
			conns[owner+" "+data] = conn
		}
	}

	for name, conn := range conns {
		_ = conn.SetReadDeadline(time.Now().Add(5 * maxSilence))
		if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, syscall.ETIMEDOUT) {
			t.Errorf("a read on the connection of a %s = %v, want the kernel's timeout", name, err)
		}
		conn.Close()
	}
}
