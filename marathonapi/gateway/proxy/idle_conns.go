package proxy

// This file keeps the plain HTTP/1 connections of a backend that allows reuse. An http.Transport would pass each request through two
// more goroutines, and those handoffs are the largest cost of a request that the proxy can avoid.

import (
	"net"
	"net/http"
	"slices"
	"sync"
	"time"
)

// idleConns holds the connections to a target that are between two requests. It is safe for concurrent use.
type idleConns struct {
	mu    sync.Mutex
	conns []idleConn // at most maxIdleConnsPerTarget, with the most recently used one last
}

type idleConn struct {
	socket net.Conn
	expiry *time.Timer
}

// sendOnSharedConn is like sendOnOwnConn, but prefers an idle connection, and keeps the connection for a later request. It returns
// errNoResponse if a safe request without a body gets no response on a reused connection. The target must not use TLS.
func (x *exchange) sendOnSharedConn(t *target, out *http.Request) (*http.Response, error) {
	idle := &t.usage().idle
	c := &ownConn{socket: idle.take(), idle: idle}
	if c.socket == nil {
		return t.dialAndSend(c, out, x.conn)
	}

	response, err := c.roundTrip(out, nil)
	if err != nil && !c.hasResponded && x.isSafe() && out.Body == nil && out.Context().Err() == nil {
		return nil, errNoResponse
	}
	return response, err
}

// take removes and returns the most recently used connection that can carry a request, or nil.
func (p *idleConns) take() net.Conn {
	for {
		conn, found := p.pop()
		if !found {
			return nil
		}

		// The app may have closed the connection, or have sent bytes that the next client would receive as its response.
		if conn.expiry.Stop() && isOpenAndSilent(conn.socket) {
			return conn.socket
		}
		_ = conn.socket.Close()
	}
}

func (p *idleConns) pop() (conn idleConn, found bool) {
	p.mu.Lock()
	defer p.mu.Unlock()

	last := len(p.conns) - 1
	if last < 0 {
		return idleConn{}, false
	}
	conn = p.conns[last]
	p.conns = slices.Delete(p.conns, last, last+1)
	return conn, true
}

// add keeps a connection for idleConnTimeout. It reports false if there is no room.
func (p *idleConns) add(socket net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()

	if len(p.conns) >= maxIdleConnsPerTarget {
		return false
	}
	p.conns = append(p.conns, idleConn{socket, time.AfterFunc(idleConnTimeout, func() { p.expire(socket) })})
	return true
}

func (p *idleConns) expire(socket net.Conn) {
	_ = socket.Close()

	p.mu.Lock()
	defer p.mu.Unlock()
	p.conns = slices.DeleteFunc(p.conns, func(conn idleConn) bool { return conn.socket == socket })
}
