package proxy

import (
	"errors"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
)

const (
	maxDatagramSize = 1 << 16
	// lateReplyTimeout is how long a target can still reply to a client that has moved to another target.
	lateReplyTimeout = 2 * time.Second
)

var datagramBuffers = sync.Pool{New: func() any { return new([maxDatagramSize]byte) }}

// udpRelay serves one UDP socket.
type udpRelay struct {
	proxy    *Proxy
	endpoint endpoint
	conn     *net.UDPConn

	mu       sync.Mutex
	sessions map[udpFlow]*udpSession
}

// udpFlow identifies a client and the local address that it sends to.
type udpFlow struct {
	client netip.AddrPort
	local  netip.Addr
}

// udpSession binds a flow to a target. Each session has its own socket to the target, so the socket on which a reply
// arrives identifies the client.
type udpSession struct {
	backend  *backend
	member   *member
	upstream *net.UDPConn
	bytesIn  atomic.Int64
	pool     *pool // the latest pool in which the target could receive traffic; guarded by the relay's mutex
}

// canStayIn reports whether the session's target still receives traffic. A UDP client cannot notice that its target has exited, so
// unlike a TCP connection, it must leave as soon as the target is stopping or unhealthy.
func (s *udpSession) canStayIn(p *pool) bool {
	return p == s.pool || p.pinnedMember(s.member.target, func(*member) bool { return true }) != nil
}

func (p *Proxy) listenUDP(e endpoint) (*socket, error) {
	packetConn, err := net.ListenPacket("udp", e.String())
	if err != nil {
		return nil, err
	}
	conn := packetConn.(*net.UDPConn)

	if !e.addr.IsValid() {
		// A reply must come from the address that the client sent to, so ask the kernel to report that address. Errors
		// are ignored because one of the two calls fails on a machine with only IPv4 or only IPv6.
		_ = ipv4.NewPacketConn(conn).SetControlMessage(ipv4.FlagDst, true)
		_ = ipv6.NewPacketConn(conn).SetControlMessage(ipv6.FlagDst, true)
	}

	relay := &udpRelay{proxy: p, endpoint: e, conn: conn, sessions: map[udpFlow]*udpSession{}}
	go relay.receive()
	return &socket{addr: conn.LocalAddr(), closer: conn}, nil
}

// receive forwards the clients' datagrams until the socket is closed.
func (r *udpRelay) receive() {
	defer r.closeSessions()
	buffer := make([]byte, maxDatagramSize)
	control := make([]byte, 256)
	for {
		n, controlLength, _, client, err := r.conn.ReadMsgUDPAddrPort(buffer, control)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			time.Sleep(acceptRetryDelay)
			continue
		}

		flow := udpFlow{client: client, local: destinationOf(control[:controlLength])}
		if session := r.sessionFor(flow); session != nil {
			session.bytesIn.Add(int64(n))
			_ = session.upstream.SetReadDeadline(time.Now().Add(r.proxy.limits.udpTimeout))
			if _, err := session.upstream.Write(buffer[:n]); errors.Is(err, syscall.ECONNREFUSED) {
				_ = session.upstream.Close()
			}
		}
	}
}

// sessionFor returns the flow's session, which it creates if necessary. It returns nil if the datagram must be
// dropped.
func (r *udpRelay) sessionFor(flow udpFlow) *udpSession {
	f := r.proxy.snapshot.Load().frontendFor(r.endpoint, flow.local)
	if f == nil {
		return nil
	}

	b := f.backend
	pool := f.backend.pool.Load()
	source := plainAddrPort(flow.client).Addr()
	if !pool.allowsClient(source) {
		return nil
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if session := r.sessions[flow]; session != nil {
		if session.canStayIn(pool) {
			session.pool = pool
			return session
		}
		time.AfterFunc(lateReplyTimeout, func() { _ = session.upstream.Close() })
		delete(r.sessions, flow)
	}

	if len(r.sessions) >= r.proxy.limits.udpSessionsPerPort || !b.rateLimiter.allow(source, pool.RateLimit) {
		b.finish(nil, result{outcome: outcomeFailed})
		return nil
	}

	m, err := b.tryAcquire(pool.selectionFor(source))
	if err != nil {
		b.finish(nil, result{outcome: outcomeFailed})
		return nil
	}
	upstream, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(m.key.addr))
	if err != nil {
		b.finish(m, result{outcome: outcomeFailed})
		return nil
	}

	session := &udpSession{backend: b, pool: pool, member: m, upstream: upstream}
	r.sessions[flow] = session
	go r.forwardReplies(flow, session)
	return session
}

// forwardReplies forwards the target's datagrams to the client until the session times out or the target's port is
// closed.
func (r *udpRelay) forwardReplies(flow udpFlow, session *udpSession) {
	control := sourceControlMessage(flow.local)
	var bytesOut int64
	var err error
	for err == nil {
		_ = session.upstream.SetReadDeadline(time.Now().Add(r.proxy.limits.udpTimeout))
		err = readDatagram(session.upstream, func(datagram []byte) {
			bytesOut += int64(len(datagram))
			_, _, _ = r.conn.WriteMsgUDPAddrPort(datagram, control, flow.client)
		})
	}

	r.mu.Lock()
	if r.sessions[flow] == session {
		delete(r.sessions, flow)
	}
	r.mu.Unlock()
	_ = session.upstream.Close()
	session.backend.finish(session.member,
		result{bytesIn: session.bytesIn.Load(), bytesOut: bytesOut, outcome: failedIf(errors.Is(err, syscall.ECONNREFUSED))})
}

// readDatagram waits for a datagram and passes it to handle. It takes a buffer only when the socket is readable,
// because a 64 KiB buffer for each idle session would dominate the gateway's memory use.
func readDatagram(conn *net.UDPConn, handle func([]byte)) error {
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}

	var readErr error
	err = raw.Read(func(fd uintptr) bool {
		buffer := datagramBuffers.Get().(*[maxDatagramSize]byte)
		defer datagramBuffers.Put(buffer)
		var n int
		n, readErr = syscall.Read(int(fd), buffer[:])
		if readErr == nil {
			handle(buffer[:n])
		}
		return readErr != syscall.EAGAIN
	})

	if err != nil {
		return err
	}
	return readErr
}

func (r *udpRelay) closeSessions() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, session := range r.sessions {
		_ = session.upstream.Close()
	}
}

// destinationOf returns the destination address from a datagram's control messages, or the zero netip.Addr.
func destinationOf(control []byte) netip.Addr {
	var v4 ipv4.ControlMessage
	var v6 ipv6.ControlMessage
	var ip net.IP
	if v6.Parse(control) == nil && v6.Dst != nil {
		ip = v6.Dst
	} else if v4.Parse(control) == nil {
		ip = v4.Dst
	}
	addr, _ := netip.AddrFromSlice(ip)
	return addr.Unmap()
}

// sourceControlMessage returns the control message that makes addr the source address of a datagram.
func sourceControlMessage(addr netip.Addr) []byte {
	switch {
	case addr.Is4():
		return (&ipv4.ControlMessage{Src: addr.AsSlice()}).Marshal()
	case addr.Is6():
		return (&ipv6.ControlMessage{Src: addr.AsSlice()}).Marshal()
	}
	return nil
}
