// Package memnet gives tests a network in memory.
package memnet

import (
	"bytes"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"stadion/core/dial"
)

// A connection buffers this many writes of at most chunkSize bytes in each direction, like the kernel. A writer then blocks.
const (
	bufferedChunks = 64
	chunkSize      = 16 << 10
)

// memoryHosts holds the addresses of the listeners in memory. A real program that dials one stays on this machine.
var memoryHosts = netip.MustParsePrefix("127.255.0.0/16")

var (
	listeners     sync.Map // by netip.AddrPort
	listenerCount atomic.Uint32
)

func init() { dial.Divert = connectInMemory }

// Listen returns a listener in memory with a host of its own, which every dial.Dialer reaches. Unlike a socket, it lets the clock of
// testing/synctest advance while a goroutine waits for it, so a test of a timeout neither waits nor depends on the machine's speed.
func Listen(t testing.TB) net.Listener {
	n := listenerCount.Add(1)
	addr := netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 255, byte(n >> 8), byte(n)}), 8080)

	l := &listener{addr: addr, conns: make(chan net.Conn), closed: make(chan struct{})}
	listeners.Store(addr, l)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// Serve is like httptest.NewServer on a listener in memory. The server stops when the test finishes.
func Serve(t testing.TB, h http.Handler) *httptest.Server {
	s := &httptest.Server{Listener: Listen(t), Config: &http.Server{Handler: h}}
	s.Start()
	s.Client().Transport.(*http.Transport).DialContext = dial.Dialer{}.DialContext

	t.Cleanup(func() {
		s.CloseClientConnections()
		s.Close()
	})
	return s
}

func connectInMemory(address string) (net.Conn, error) {
	addr, _ := netip.ParseAddrPort(address) // A name yields the zero address, which belongs to the real network.
	if !memoryHosts.Contains(addr.Addr()) {
		return nil, nil
	}

	refused := &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	found, exists := listeners.Load(addr)
	if !exists {
		return nil, refused
	}

	client, clientEnd := net.Pipe()
	server, serverEnd := net.Pipe()
	go forward(serverEnd, clientEnd)
	go forward(clientEnd, serverEnd)

	l := found.(*listener)
	clientAddr := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 49152}
	select {
	case l.conns <- conn{server, l.Addr(), clientAddr}:
		return conn{client, clientAddr, l.Addr()}, nil
	case <-l.closed:
		_ = server.Close()
		return nil, refused
	}
}

// forward copies one direction of a connection through a buffer. It closes dst once src has ended and the buffer is empty.
func forward(dst, src net.Conn) {
	chunks := make(chan []byte, bufferedChunks)
	go func() {
		defer close(chunks)
		buffer := make([]byte, chunkSize)
		for n, err := src.Read(buffer); err == nil; n, err = src.Read(buffer) {
			chunks <- bytes.Clone(buffer[:n])
		}
	}()

	// After an error, the peer has closed the connection. The other direction then closes src, which ends this loop.
	for chunk := range chunks {
		_, _ = dst.Write(chunk)
	}
	_ = dst.Close()
}

// conn is one end of a connection in memory, with the addresses that a TCP connection would have.
type conn struct {
	net.Conn
	local, remote net.Addr
}

func (c conn) LocalAddr() net.Addr  { return c.local }
func (c conn) RemoteAddr() net.Addr { return c.remote }

type listener struct {
	addr   netip.AddrPort
	conns  chan net.Conn
	closed chan struct{}
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.addr) }

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	if listeners.CompareAndDelete(l.addr, l) {
		close(l.closed)
	}
	return nil
}
