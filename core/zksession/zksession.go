// Package zksession opens ZooKeeper sessions that work while some servers of the ensemble are broken.
package zksession

import (
	"cmp"
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-zookeeper/zk"

	"stadion/core/dial"
)

const (
	// lookupTimeout limits the lookup of the servers' names.
	lookupTimeout = 3 * time.Second
	// HandshakeTimeout is the time after which a server that has accepted the connection but is silent gives way to the next one.
	// The client itself would wait for seven session timeouts.
	HandshakeTimeout = 5 * time.Second
)

// Open opens a session with servers of the form host[:port]. It does not wait for the connection, whose states the channel reports.
func Open(servers []string, sessionTimeout time.Duration) (*zk.Conn, <-chan zk.Event, error) {
	addresses, err := resolveServers(zk.FormatServers(servers), dial.LookupHost)
	if err != nil {
		return nil, nil, err
	}

	return zk.Connect(addresses, sessionTimeout, zk.WithLogger(discardLogger{}), zk.WithDialer(dialServer))
}

// discardLogger discards the log messages of the client. By default, they go to stderr, and they contain little more than addresses.
type discardLogger struct{}

func (discardLogger) Printf(string, ...any) {}

// resolveServers returns the addresses of the servers. Unlike the ZooKeeper client, it fails only if no name can be resolved, because
// a name can be missing while its machine is being replaced.
func resolveServers(servers []string, lookUp func(context.Context, string) ([]string, error)) ([]string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()

	found, errs := make([][]string, len(servers)), make([]error, len(servers))
	var lookups sync.WaitGroup
	for n, server := range servers {
		lookups.Go(func() {
			host, port, err := net.SplitHostPort(server)
			if err != nil {
				errs[n] = err
				return
			}

			var ips []string
			ips, errs[n] = lookUp(ctx, host)
			for _, ip := range ips {
				found[n] = append(found[n], net.JoinHostPort(ip, port))
			}
		})
	}
	lookups.Wait()

	if addresses := slices.Concat(found...); len(addresses) > 0 {
		return addresses, nil
	}
	return nil, cmp.Or(errs...)
}

func dialServer(network, address string, timeout time.Duration) (net.Conn, error) {
	conn, err := net.DialTimeout(network, address, timeout)
	if err != nil {
		return nil, err
	}
	return &handshakeConn{Conn: conn}, nil
}

// handshakeConn limits its read deadlines to HandshakeTimeout until the server has responded. Later ones must stay as they are, because
// the client's pings can be further apart.
type handshakeConn struct {
	net.Conn
	hasResponded atomic.Bool
}

func (c *handshakeConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.hasResponded.Store(true)
	}
	return n, err
}

func (c *handshakeConn) SetReadDeadline(deadline time.Time) error {
	if limit := time.Now().Add(HandshakeTimeout); !c.hasResponded.Load() && deadline.After(limit) {
		deadline = limit
	}
	return c.Conn.SetReadDeadline(deadline)
}
