package nameserver

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"
	"golang.org/x/net/netutil"
)

const (
	// rescanInterval is the time between checks for new local addresses. For example, a new address appears when Docker
	// creates a bridge.
	rescanInterval = 10 * time.Second
	// maxTCPConnections limits the open connections on each address. Further connections wait in the kernel's backlog.
	maxTCPConnections = 1024
	tcpWriteTimeout   = 5 * time.Second
	udpReceiveBuffer  = 1 << 20
)

// listener holds the UDP and TCP sockets of one address.
type listener struct {
	port    uint16
	udp     net.PacketConn
	tcp     net.Listener
	servers []*dns.Server // the servers that have been started
}

// parseListenAddr parses an address such as ":53". If the host is empty, it returns the zero netip.Addr.
func parseListenAddr(value string) (netip.Addr, uint16, error) {
	invalid := fmt.Errorf("%q is not a valid DNS listen address; use :PORT or IP:PORT, such as :53", value)
	host, portText, err := net.SplitHostPort(value)
	if err != nil {
		return netip.Addr{}, 0, invalid
	}
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil {
		return netip.Addr{}, 0, invalid
	}

	if host == "localhost" {
		host = "127.0.0.1"
	}
	addr, err := netip.ParseAddr(host)
	if err != nil && host != "" {
		return netip.Addr{}, 0, invalid
	}
	return addr.Unmap(), uint16(port), nil
}

// listInterfaceAddrs returns the addresses of this machine, except for IPv6 link-local addresses.
func listInterfaceAddrs() ([]netip.Addr, error) {
	networks, err := net.InterfaceAddrs()
	if err != nil {
		return nil, fmt.Errorf("list the addresses of this machine: %w", err)
	}

	var addrs []netip.Addr
	for _, network := range networks {
		prefix, err := netip.ParsePrefix(network.String())
		if err != nil {
			continue
		}
		if addr := prefix.Addr(); addr.Is4() || !addr.IsLinkLocalUnicast() {
			addrs = append(addrs, addr)
		}
	}
	return addrs, nil
}

// bindAddrs opens sockets on new local addresses and closes the sockets of removed addresses. It returns an error only
// if no address is bound. Each address is bound separately, because a wildcard socket would conflict with
// systemd-resolved and could reply from the wrong address.
func (s *Server) bindAddrs() error {
	addrs, err := s.listAddrs()
	if err != nil {
		return err
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	for addr, l := range s.listeners {
		if !slices.Contains(addrs, addr) {
			l.close()
			delete(s.listeners, addr)
		}
	}

	failures := map[netip.Addr]error{}
	for _, addr := range addrs {
		if s.listeners[addr] != nil {
			continue
		}
		l, err := listen(netip.AddrPortFrom(addr, s.port))
		if err != nil {
			failures[addr] = err
			continue
		}
		s.listeners[addr] = l
		s.port = l.port // If the configured port is 0, the other addresses use the port that the kernel chose.
	}

	if len(s.listeners) == 0 {
		if len(failures) == 0 {
			return errors.New("this machine has no matching address")
		}
		return errors.Join(slices.Collect(maps.Values(failures))...)
	}

	// Only new failures are logged, because every rescan tries the same addresses again.
	for addr, err := range failures {
		if s.bindFailures[addr] == nil {
			s.log.Warn("Failed to serve DNS on an address; retrying periodically", zap.Error(err))
		}
	}
	s.bindFailures = failures
	s.index.setOwnAddrs(advertisedAddrs(slices.Collect(maps.Keys(s.listeners))))
	return nil
}

// advertisedAddrs returns the non-loopback addresses in addrs, or all of addrs if there are none.
func advertisedAddrs(addrs []netip.Addr) []netip.Addr {
	if external := slices.DeleteFunc(slices.Clone(addrs), netip.Addr.IsLoopback); len(external) > 0 {
		return external
	}
	return addrs
}

// startListeners starts to serve on the sockets that are bound but not yet served.
func (s *Server) startListeners() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var errs []error
	for addr, l := range s.listeners {
		if l.servers != nil {
			continue
		}
		if err := l.start(dns.HandlerFunc(s.serveDNS), s.log); err != nil {
			errs = append(errs, err)
			l.close()
			delete(s.listeners, addr)
		}
	}
	return errors.Join(errs...)
}

// followAddrs periodically updates the listeners to match the machine's addresses, until the server is closed.
func (s *Server) followAddrs() {
	ticker := time.NewTicker(rescanInterval)
	defer ticker.Stop()
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-ticker.C:
			if err := errors.Join(s.bindAddrs(), s.startListeners()); err != nil {
				s.log.Warn("Failed to update the DNS listeners", zap.Error(err))
			}
		}
	}
}

// listen opens the TCP and UDP sockets of an address. If the port is 0, it finds a port that is free for both
// protocols.
func listen(addr netip.AddrPort) (*listener, error) {
	const maxAttempts = 10
	for attempt := 1; ; attempt++ {
		tcp, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(addr))
		if err != nil {
			return nil, err
		}

		bound := tcp.Addr().(*net.TCPAddr).AddrPort()
		udp, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(bound))
		if err == nil {
			// Ignore a failure. The default buffer size also works, although more queries are dropped during a burst.
			_ = udp.SetReadBuffer(udpReceiveBuffer)
			return &listener{
				port: bound.Port(),
				udp:  boundPacketConn{udp},
				tcp:  netutil.LimitListener(deadlineListener{tcp}, maxTCPConnections),
			}, nil
		}

		_ = tcp.Close()
		canTryAnotherPort := addr.Port() == 0 && errors.Is(err, syscall.EADDRINUSE)
		if !canTryAnotherPort || attempt == maxAttempts {
			return nil, err
		}
	}
}

// start starts a DNS server on each of the two sockets and waits until both accept queries.
func (l *listener) start(handler dns.Handler, log *zap.Logger) error {
	for _, server := range []*dns.Server{{PacketConn: l.udp, UDPSize: maxUDPSize}, {Listener: l.tcp}} {
		// The buffer holds both the start notification and a later error, which is never received.
		started := make(chan error, 2)
		server.Handler = handler
		server.NotifyStartedFunc = func() { started <- nil }
		go func() {
			if err := server.ActivateAndServe(); err != nil {
				log.Error("DNS listener stopped", zap.Error(err))
				started <- err
			}
		}()

		if err := <-started; err != nil {
			return err
		}
		l.servers = append(l.servers, server)
	}
	return nil
}

// close waits for the running queries and closes the sockets.
func (l *listener) close() {
	for _, server := range l.servers {
		_ = server.Shutdown() // fails only for a server that is not running
	}
	_ = l.udp.Close()
	_ = l.tcp.Close()
}

// boundPacketConn hides the type of a UDP socket from the DNS library. The library would otherwise read and write each
// packet's local address, which is slow and unnecessary for a socket that is bound to one address.
type boundPacketConn struct{ net.PacketConn }

// deadlineListener returns connections whose writes time out. The DNS library sets no write deadline, so a client that
// stops reading would hold its connection forever.
type deadlineListener struct{ net.Listener }

func (l deadlineListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return deadlineConn{conn}, nil
}

// deadlineConn is a connection on which each write times out after tcpWriteTimeout.
type deadlineConn struct{ net.Conn }

func (c deadlineConn) Write(p []byte) (int, error) {
	if err := c.SetWriteDeadline(time.Now().Add(tcpWriteTimeout)); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}
