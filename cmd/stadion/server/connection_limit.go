package server

import (
	"net"
	"net/http"
	"runtime"
	"sync"
)

// limitListener accepts a connection only while it has a free slot. Unlike netutil.LimitListener, it lets an open connection
// give up its slot.
type limitListener struct {
	net.Listener
	slots     chan struct{}
	closed    chan struct{}
	closeOnce sync.Once
}

func newLimitListener(l net.Listener, limit int) *limitListener {
	return &limitListener{Listener: l, slots: make(chan struct{}, limit), closed: make(chan struct{})}
}

func (l *limitListener) Accept() (net.Conn, error) {
	select {
	case l.slots <- struct{}{}:
	case <-l.closed:
		return nil, net.ErrClosed
	}

	conn, err := l.Listener.Accept()
	if err != nil {
		<-l.slots
		return nil, err
	}
	return &limitedConn{Conn: conn, release: sync.OnceFunc(func() { <-l.slots })}, nil
}

func (l *limitListener) Close() error {
	l.closeOnce.Do(func() { close(l.closed) })
	return l.Listener.Close()
}

type limitedConn struct {
	net.Conn
	release func()
}

// NetConn returns the wrapped connection.
func (c *limitedConn) NetConn() net.Conn { return c.Conn }

func (c *limitedConn) Close() error {
	defer c.release()
	return c.Conn.Close()
}

// releaseWebSocket frees the slot of a connection that has become a WebSocket. The leader has authorized it and applies other
// limits to it, and thousands of agents would otherwise lock out all clients.
func releaseWebSocket(conn net.Conn, state http.ConnState) {
	if state != http.StateHijacked {
		return
	}

	if limited, isLimited := findConn[*limitedConn](conn); isLimited {
		limited.release()
	}
}

// acceptsPerTurn is the number of connections that a yieldingListener accepts before other goroutines run.
const acceptsPerTurn = 8

// yieldingListener leaves a burst of connections in the kernel's backlog while the process is busy. After a failover, thousands
// of simultaneous TLS handshakes would otherwise delay the renewal of the new leader's lease. Only one goroutine may call Accept.
type yieldingListener struct {
	net.Listener
	accepted int
}

func (l *yieldingListener) Accept() (net.Conn, error) {
	l.accepted++
	if l.accepted%acceptsPerTurn == 0 {
		runtime.Gosched()
	}
	return l.Listener.Accept()
}
