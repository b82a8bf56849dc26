// Package tcpprobe checks whether a TCP port accepts connections.
//
// On Linux, a probe resets the connection instead of completing the handshake, as HAProxy's checks do. The program that
// listens on the port therefore never sees it. This matters because programs such as MySQL block a client whose
// connections stay empty.
package tcpprobe

import (
	"context"
	"net"
	"time"
)

var dialer = net.Dialer{KeepAlive: -1, Control: withholdAck}

// accepts reports whether the address, in the form host:port, accepts a connection before ctx is canceled.
func accepts(ctx context.Context, address string) bool {
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return false
	}
	_ = conn.Close() // The port has already responded.
	return true
}

// Any probes all addresses at once, and returns the first one that accepts a connection. It returns "" if none does
// within the timeout.
func Any(ctx context.Context, addresses []string, timeout time.Duration) string {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	results := make(chan string, len(addresses))
	for _, address := range addresses {
		go func() {
			if accepts(ctx, address) {
				results <- address
			} else {
				results <- ""
			}
		}()
	}

	for range addresses {
		if address := <-results; address != "" {
			return address
		}
	}
	return ""
}
