package proxy

import (
	"net/http"
	"strings"
	"sync"
)

// privateConns holds the connections to targets that only one client connection may use. NTLM and Negotiate
// authenticate a connection instead of a request, so the connection must stay open, and no other client may inherit the login.
type privateConns struct {
	mu        sync.Mutex
	byBackend map[*backend]privateConn
}

// maxPrivateBackends limits the backends to which one client connection keeps private connections.
const maxPrivateBackends = 8

// privateConn is a client's own connection pool for one target.
type privateConn struct {
	target    *target
	transport *http.Transport
}

// authenticatesConnection reports whether a request has credentials that log in the whole connection.
func authenticatesConnection(header http.Header) bool {
	for _, name := range [...]string{"Authorization", "Proxy-Authorization"} {
		for _, value := range header[name] {
			if hasPrefixFold(value, "NTLM") || hasPrefixFold(value, "Negotiate") || hasPrefixFold(value, "Kerberos") {
				return true
			}
		}
	}
	return false
}

func hasPrefixFold(s, prefix string) bool {
	return len(s) >= len(prefix) && strings.EqualFold(s[:len(prefix)], prefix)
}

// pinnedTarget returns the target to which the client has a private connection, or nil.
func (p *privateConns) pinnedTarget(b *backend) *target {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.byBackend[b].target
}

// transportFor returns the client's own transport for a target. It replaces the transport for another target of the
// same backend, so the client has to log in again if its target is gone.
func (p *privateConns) transportFor(b *backend, t *target) *http.Transport {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byBackend[b].target == t {
		return p.byBackend[b].transport
	}

	p.remove(b)
	for other := range p.byBackend {
		if len(p.byBackend) >= maxPrivateBackends {
			p.remove(other)
		}
	}

	transport := t.newTransport()
	transport.MaxIdleConnsPerHost = 1
	transport.IdleConnTimeout = t.proxy.limits.clientTimeout

	if p.byBackend == nil {
		p.byBackend = map[*backend]privateConn{}
	}
	p.byBackend[b] = privateConn{target: t, transport: transport}
	return transport
}

// remove closes the private connections to a backend as soon as they are idle. The caller holds mu.
func (p *privateConns) remove(b *backend) {
	if conn, ok := p.byBackend[b]; ok {
		conn.transport.CloseIdleConnections()
		delete(p.byBackend, b)
	}
}

func (p *privateConns) closeAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for b := range p.byBackend {
		p.remove(b)
	}
}
