package etcdtest

import (
	"io"
	"net"
	"sync"
	"testing"
)

// Proxy is a TCP proxy in front of an etcd server. After DropResponses is called, the proxy forwards requests but drops
// responses. A request then takes effect, but the client does not learn the outcome.
type Proxy struct {
	Addr   string
	target string

	mu           sync.Mutex
	dropping     bool
	disconnected bool
	conns        map[net.Conn]struct{}
}

// NewProxy returns a proxy for target that listens until the test ends.
func NewProxy(t testing.TB, target string) *Proxy {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatalf("start proxy: %v", err)
	}

	p := &Proxy{Addr: l.Addr().String(), target: target, conns: map[net.Conn]struct{}{}}
	t.Cleanup(func() {
		_ = l.Close()
		p.closeAll()
	})

	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go p.serve(c)
		}
	}()
	return p
}

// DropResponses makes the proxy drop all further responses.
func (p *Proxy) DropResponses() { p.set(true, false) }

// Disconnect closes all connections and rejects new ones until Heal is called.
func (p *Proxy) Disconnect() {
	p.set(false, true)
	p.closeAll()
}

// Heal undoes DropResponses and Disconnect. It closes all connections, so that clients reconnect.
func (p *Proxy) Heal() {
	p.closeAll()
	p.set(false, false)
}

func (p *Proxy) set(dropping, disconnected bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.dropping, p.disconnected = dropping, disconnected
}

func (p *Proxy) closeAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for c := range p.conns {
		_ = c.Close()
	}
	clear(p.conns)
}

func (p *Proxy) track(cs ...net.Conn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range cs {
		if p.disconnected {
			_ = c.Close()
			continue
		}
		p.conns[c] = struct{}{}
	}
	return !p.disconnected
}

func (p *Proxy) serve(client net.Conn) {
	server, err := net.Dial("tcp", p.target)
	if err != nil {
		_ = client.Close()
		return
	}
	if !p.track(client, server) {
		return
	}

	go func() {
		_, _ = io.Copy(server, client)
		_ = server.Close()
	}()

	buf := make([]byte, 32<<10)
	for {
		n, err := server.Read(buf)
		p.mu.Lock()
		dropping := p.dropping
		p.mu.Unlock()
		if n > 0 && !dropping {
			_, _ = client.Write(buf[:n])
		}
		if err != nil {
			_ = client.Close()
			return
		}
	}
}
