package dial

import (
	"net"
	"os"
	"testing"
	"time"

	"stadion/core/dial/dialtest"
)

func TestTimeoutAppliesOnlyToThePeer(t *testing.T) {
	// This timeout passes before the process can notice the connection, as on a machine that lacks CPU time. The kernel rarely
	// postpones a local handshake, so one success proves the rule.
	l := listen(t)
	dialer := Dialer{Timeout: time.Nanosecond}
	for attempt := 1; ; attempt++ {
		conn, err := dialer.DialContext(t.Context(), "tcp", l.Addr().String())
		if err == nil {
			conn.Close()
			break
		}
		if attempt == 10 {
			t.Fatalf("connecting to a peer that responds at once: %v", err)
		}
	}

	dialtest.DropIncoming(t, l.(*net.TCPListener))
	if _, err := dialer.DialContext(t.Context(), "tcp", l.Addr().String()); !os.IsTimeout(err) {
		t.Errorf("connecting to a silent peer returned %v, want a timeout", err)
	}
}
