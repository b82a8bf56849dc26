package installation

import (
	"net"
	"net/http"
	"sync"
)

// maxConnectionsPerAddress keeps one machine from occupying all of maxJoinConnections.
const maxConnectionsPerAddress = 8

// addressLimiter closes the connections of an IP address that exceed maxConnectionsPerAddress.
type addressLimiter struct {
	mu   sync.Mutex
	open map[string]int // the number of connections by IP address
}

// observe implements http.Server.ConnState.
func (l *addressLimiter) observe(connection net.Conn, state http.ConnState) {
	address, _, _ := net.SplitHostPort(connection.RemoteAddr().String()) // A TCP address always has a port.

	l.mu.Lock()
	defer l.mu.Unlock()
	if state == http.StateNew {
		l.open[address]++
		if l.open[address] > maxConnectionsPerAddress {
			_ = connection.Close()
		}
	}
	if state == http.StateClosed {
		l.open[address]--
		if l.open[address] == 0 {
			delete(l.open, address)
		}
	}
}
