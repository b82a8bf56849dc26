package badreplies

import (
	"net"
	"net/http"
	"sync/atomic"

	"stadion/core/dial"
)

// Only a dial.Dialer reaches the service in memory. Most clients use or copy the default transport.
func init() { http.DefaultTransport.(*http.Transport).DialContext = dial.Dialer{}.DialContext }

// movingListener imitates a change of the service's address. New connections reach the service, as after a new lookup of its name,
// whereas the open ones stay with the previous address.
type movingListener struct {
	net.Listener
	hasMoved    atomic.Bool
	isOldSilent atomic.Bool // the previous address drops all packets
}

// Accept implements net.Listener.
func (l *movingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &conn{Conn: c, listener: l, isNew: l.hasMoved.Load()}, nil
}

// conn is the service's end of a connection.
type conn struct {
	net.Conn
	listener *movingListener
	isNew    bool // opened after the change of the address
}

// isOutdated reports whether the connection leads to an address that the service has left.
func (c *conn) isOutdated() bool { return c.listener.hasMoved.Load() && !c.isNew }

func (c *conn) Write(data []byte) (int, error) {
	if c.isOutdated() && c.listener.isOldSilent.Load() {
		return len(data), nil
	}
	return c.Conn.Write(data)
}
