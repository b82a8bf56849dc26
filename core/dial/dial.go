// Package dial opens TCP connections that cope with ordinary mishaps of a network. A host stays reachable while DNS fails, and a
// connection that a firewall has forgotten fails within seconds. The package also decides which errors say nothing about the peer.
package dial

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"
)

// nextAddressDelay is how long an address of a host may be silent before the next one is tried too, as in RFC 8305.
const nextAddressDelay = 250 * time.Millisecond

// localErrors lists the errors of a machine that has run out of ports or memory, or that forbids the connection. Errors about routes
// are not included, because a router also causes them when the peer's machine is down.
var localErrors = []syscall.Errno{syscall.EADDRNOTAVAIL, syscall.EADDRINUSE, syscall.EAGAIN, syscall.ENOBUFS, syscall.ENOMEM,
	syscall.ENOSPC, syscall.EPERM}

// IsLocalError reports whether an attempt to connect has failed before it sent a packet to the peer, for example because of DNS or
// a lack of file descriptors. Such an error says nothing about the peer.
func IsLocalError(err error) bool {
	if _, isLookup := errors.AsType[*net.DNSError](err); isLookup {
		return true
	}
	if call, isCall := errors.AsType[*os.SyscallError](err); isCall && call.Syscall == "socket" {
		return true
	}

	errno, isErrno := errors.AsType[syscall.Errno](err)
	return isErrno && slices.Contains(localErrors, errno)
}

// Divert lets the package memnet serve some addresses in memory. It returns neither a connection nor an error for the others.
var Divert = func(string) (net.Conn, error) { return nil, nil }

// Dialer opens TCP connections. If it cannot resolve a host, it uses the last addresses that any Dialer of this process has found.
// The zero value is ready to use.
type Dialer struct {
	// Timeout limits the lookup, and then the wait for the peer to accept the connection. With 0, there is no limit.
	Timeout time.Duration
	// MaxSilence is the time after which a connection fails if the peer's machine acknowledges nothing. A slow program does not cause
	// that. With 0, the system takes several minutes.
	MaxSilence time.Duration
}

// DialContext is like the method of net.Dialer.
func (d Dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, _ := net.SplitHostPort(address) // net.Dialer reports an invalid address.
	if _, err := netip.ParseAddr(host); err == nil || host == "" {
		return d.connect(ctx, network, address)
	}

	lookupCtx := ctx
	if d.Timeout > 0 {
		var cancel context.CancelFunc
		lookupCtx, cancel = context.WithTimeout(ctx, d.Timeout)
		defer cancel()
	}

	ips, err := knownHosts.resolve(lookupCtx, host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	return d.connectToAny(ctx, network, ips, port)
}

// connectToAny returns the first connection that any of the IP addresses accepts. The list must not be empty.
func (d Dialer) connectToAny(ctx context.Context, network string, ips []string, port string) (net.Conn, error) {
	if len(ips) == 1 {
		return d.connect(ctx, network, net.JoinHostPort(ips[0], port))
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conns, errs := make(chan net.Conn), make(chan error, len(ips))
	returned := make(chan struct{})
	defer close(returned)

	attempt := func(ip string) {
		conn, err := d.connect(ctx, network, net.JoinHostPort(ip, port))
		if err != nil {
			errs <- err
			return
		}
		select {
		case conns <- conn:
		case <-returned:
			_ = conn.Close()
		}
	}

	var reported error
	for started, failed := 0, 0; failed < len(ips); {
		if started < len(ips) {
			go attempt(ips[started])
			started++
		}

		select {
		case conn := <-conns:
			return conn, nil
		case err := <-errs:
			failed++
			// On a machine without IPv6, the error of an IPv6 address must not hide the peer's refusal.
			if reported == nil || IsLocalError(reported) {
				reported = err
			}
		case <-time.After(nextAddressDelay):
		}
	}
	return nil, reported
}

// connect opens a connection to an address that needs no lookup.
func (d Dialer) connect(ctx context.Context, network, address string) (net.Conn, error) {
	if conn, err := Divert(address); conn != nil || err != nil {
		return conn, err
	}

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	var dialer net.Dialer
	if d.MaxSilence > 0 {
		dialer.KeepAliveConfig = keepAliveFor(d.MaxSilence)
	}
	dialer.Control = func(_, _ string, socket syscall.RawConn) error {
		if d.Timeout > 0 {
			limitHandshake(ctx, socket, d.Timeout, cancel)
		}
		if d.MaxSilence > 0 {
			return detectDeadMachine(socket, d.MaxSilence)
		}
		return nil
	}

	conn, err := dialer.DialContext(ctx, network, address)
	if failure, isDial := errors.AsType[*net.OpError](err); isDial && errors.Is(context.Cause(ctx), os.ErrDeadlineExceeded) {
		failure.Err = os.ErrDeadlineExceeded
	}
	return conn, err
}

// limitHandshake cancels a connection attempt if the peer has not responded after the timeout. It asks the kernel, because a process
// that lacks CPU time can miss a deadline although the peer has responded at once.
func limitHandshake(ctx context.Context, socket syscall.RawConn, timeout time.Duration, cancel context.CancelCauseFunc) {
	time.AfterFunc(timeout, func() {
		switch {
		case ctx.Err() != nil: // The attempt has finished.
		case isAwaitingPeer(socket):
			cancel(os.ErrDeadlineExceeded)
		default:
			limitHandshake(ctx, socket, timeout, cancel)
		}
	})
}

// keepAliveFor returns the keep-alive probes that end an idle connection after maxSilence.
func keepAliveFor(maxSilence time.Duration) net.KeepAliveConfig {
	idle := max((maxSilence / 3).Round(time.Second), time.Second)
	return net.KeepAliveConfig{Enable: true, Idle: idle, Interval: time.Second, Count: max(int((maxSilence-idle)/time.Second), 1)}
}
