package proxy

import (
	"errors"
	"io"
	"net"
	"syscall"
	"time"

	"go.uber.org/zap"
)

// acceptRetryDelay is the delay after a failed accept or read on a socket, for example when file descriptors run out.
const acceptRetryDelay = 50 * time.Millisecond

// socket is an open TCP or UDP port.
type socket struct {
	addr   net.Addr
	closer io.Closer
}

func (s *socket) close() { _ = s.closer.Close() }

// reconcileSockets opens and closes sockets to match the current snapshot. Ports that previously failed to open are
// skipped unless retry is true. The caller holds socketsMu.
func (p *Proxy) reconcileSockets(retry bool) {
	s := p.snapshot.Load()
	wanted := make(map[endpoint]bool, len(s.frontends))
	for _, f := range s.frontends {
		if f.shouldListen() {
			wanted[s.socketFor(f.endpoint)] = true
		}
	}

	for e, open := range p.sockets {
		if !wanted[e] {
			open.close()
			delete(p.sockets, e)
		}
	}

	failures := map[endpoint]error{}
	for e := range wanted {
		if p.sockets[e] != nil {
			continue
		}

		previous := p.listenFailure[e]
		if previous != nil && !retry {
			failures[e] = previous
			continue
		}

		opened, err := p.listen(e)
		if err == nil {
			p.sockets[e] = opened
			continue
		}
		failures[e] = err
		if previous == nil {
			p.log.Warn("Cannot open a port; retrying in the background", zap.Error(err))
		}
	}
	p.listenFailure = failures
}

// closeSockets closes the selected sockets.
func (p *Proxy) closeSockets(isSelected func(endpoint) bool) {
	p.socketsMu.Lock()
	defer p.socketsMu.Unlock()
	for e, s := range p.sockets {
		if isSelected(e) {
			s.close()
			delete(p.sockets, e)
		}
	}
}

func (p *Proxy) listen(e endpoint) (*socket, error) {
	if e.udp {
		return p.listenUDP(e)
	}

	listener, err := net.Listen("tcp", e.String())
	if err != nil {
		return nil, err
	}
	go p.acceptConnections(e, listener)
	return &socket{addr: listener.Addr(), closer: listener}, nil
}

func (p *Proxy) acceptConnections(e endpoint, listener net.Listener) {
	failing := false
	for {
		conn, err := listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			if !failing {
				p.log.Warn("Cannot accept connections", zap.Error(err))
			}
			failing = true
			time.Sleep(acceptRetryDelay)
			continue
		}

		failing = false
		client := newClientConn(conn.(*net.TCPConn), e, &p.connections)
		if p.config.isRedirected(e) {
			client.socket.port = originalPort(conn.(*net.TCPConn))
		}
		if p.connections.add(client, p.config.MaxConnections, p.limits.overflowConnections) {
			go p.serveConnection(client)
		} else {
			_ = conn.Close()
		}
	}
}

// listenRemedy returns a sentence that says how to fix a failure to open a port.
func listenRemedy(err error) string {
	switch {
	case errors.Is(err, syscall.EACCES):
		return "Give the gateway the capability CAP_NET_BIND_SERVICE or choose a port above 1023."
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return `Use an address of this machine, or for a VIP run "ip route add local NETWORK dev lo".`
	default:
		return "Stop the program that holds the port or choose another port."
	}
}
