package dial

import (
	"errors"
	"net"
	"syscall"
	"testing"
	"time"

	"stadion/core/dial/dialtest"
)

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
			dialtest.DropIncoming(t, conn.(*net.TCPConn))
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
