package proxy

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"time"
)

var (
	errTunnelTimeout = errors.New("the connection was idle for too long")
	errNotAdmitted   = errors.New("the client's network is not allowed")
	errRateLimited   = errors.New("the rate limit of the app is exceeded")
	errShareExceeded = errors.New("this app has used its share of the gateway's connections")
	errOverloaded    = errors.New("the gateway has too many connections")
)

// serveTunnel forwards a TCP connection to a target of b. The stream argument is either the client connection or a TLS
// connection that wraps it. If mayEncrypt is set, connections to targets with the scheme https use TLS.
func (p *Proxy) serveTunnel(client *clientConn, stream net.Conn, b *backend, mayEncrypt bool) {
	defer stream.Close()
	_ = stream.SetDeadline(time.Time{})

	start := time.Now()
	pool := b.pool.Load()
	m, upstream, err := p.openTunnel(client, b, mayEncrypt)
	result := result{latency: time.Since(start), outcome: failedIf(err != nil)}
	if err == nil {
		m.usage().requests.uncompared.succeeded.Add(1) // The proxy cannot judge the data, and the connection may last for days.
		result.bytesIn, result.bytesOut, err = p.relay(stream, upstream, m,
			cmp.Or(pool.TunnelTimeout, p.limits.tunnelTimeout))
	}

	b.finish(m, result)
	if p.accessLog != nil {
		reason := ""
		if err != nil {
			reason = err.Error()
		}
		p.accessLog.add(newLogEntry(start, client.source.Addr(), pool, m, result, reason))
	}
}

// openTunnel applies the backend's restrictions and connects to a target. If the returned member is not nil, the caller
// must release it, even after an error.
func (p *Proxy) openTunnel(client *clientConn, b *backend, mayEncrypt bool) (*member, net.Conn, error) {
	pool := b.pool.Load()
	source := client.source.Addr()
	switch {
	case client.overflow:
		return nil, nil, errOverloaded
	case !p.connections.assign(client, pool.App, p.config.MaxConnections):
		return nil, nil, errShareExceeded
	case !pool.allowsClient(source):
		return nil, nil, errNotAdmitted
	case !b.rateLimiter.allow(source, pool.RateLimit):
		return nil, nil, errRateLimited
	}

	ctx, cancel := context.WithTimeout(p.ctx, cmp.Or(pool.ServerTimeout, p.config.ResponseTimeout))
	defer cancel()
	var upstream net.Conn
	m, err := b.connect(ctx, pool.selectionFor(source), func(m *member) (err error) {
		m.usage().requests.sent.Add(1)
		upstream, err = m.dial(ctx, tunnelDialer, client)
		if err != nil || !mayEncrypt || m.key.scheme != "https" {
			return err
		}

		secured := tls.Client(upstream, m.tlsConfig())
		err = secured.HandshakeContext(ctx)
		if err != nil {
			_ = upstream.Close()
		}
		upstream = secured
		return err
	})
	return m, upstream, err
}

// relay copies data in both directions. It returns when both directions have finished, when either fails, or when the
// connection has been idle for the given timeout.
func (p *Proxy) relay(client, upstream net.Conn, m *member, timeout time.Duration) (in, out int64, err error) {
	defer upstream.Close()
	m.streams.Add(1)
	defer m.streams.Add(-1)

	// Setting an expired deadline interrupts both directions. Close is not used because it can block on a TLS
	// connection.
	abort := func() {
		_ = client.SetDeadline(time.Now())
		_ = upstream.SetDeadline(time.Now())
	}
	defer context.AfterFunc(p.ctx, abort)()

	idle := watchdog{onExpiry: func(error, bool) { abort() }}
	errs := make(chan error, 2)
	copyOneWay := func(to, from net.Conn, total *int64) {
		var err error
		*total, err = copyStream(to, from, func() { idle.reset(timeout, errTunnelTimeout) })
		errs <- err
		if err != nil {
			abort()
		}
	}

	go copyOneWay(upstream, client, &in)
	copyOneWay(client, upstream, &out)
	err = cmp.Or(<-errs, <-errs)

	if opErr, ok := errors.AsType[*net.OpError](err); ok && opErr.Addr == upstream.RemoteAddr() {
		m.backOffIfHostDown(err)
	}
	return in, out, cmp.Or(idle.stop(), err)
}

// copyStream copies until the end of the stream and then half-closes the destination. It calls onActivity before each
// read.
func copyStream(to, from net.Conn, onActivity func()) (total int64, err error) {
	buffer := copyBuffers.Get()
	defer copyBuffers.Put(buffer)
	for {
		onActivity()
		n, readErr := from.Read(buffer)
		if n > 0 {
			total += int64(n)
			if _, err := to.Write(buffer[:n]); err != nil {
				return total, err
			}
		}
		if errors.Is(readErr, io.EOF) {
			return total, closeWrite(to)
		}
		if readErr != nil {
			return total, readErr
		}
	}
}
