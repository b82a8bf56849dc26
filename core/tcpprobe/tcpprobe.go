// Package tcpprobe checks whether a TCP port accepts connections.
//
// On Linux, a probe resets the connection instead of completing the handshake, as HAProxy's checks do. The program that
// listens on the port therefore never sees it. This matters because programs such as MySQL block a client whose
// connections stay empty.
package tcpprobe

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

var dialer = net.Dialer{KeepAlive: -1, Control: withholdAck}

// probe returns nil if the address, in the form host:port, accepts a connection before ctx is canceled.
func probe(ctx context.Context, address string) error {
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	_ = conn.Close() // The port has already responded.
	return nil
}

// Any probes all addresses at once, and returns the first one that accepts a connection. It returns "" if none does
// within the timeout.
func Any(ctx context.Context, addresses []string, timeout time.Duration) string {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	results := make(chan string, len(addresses))
	for _, address := range addresses {
		go func() {
			if probe(ctx, address) == nil {
				results <- address
			} else {
				results <- ""
			}
		}()
	}

	for range addresses {
		if address := <-results; address != "" {
			return address
		}
	}
	return ""
}

// CountSilent probes all addresses at once, and returns how many of them neither accept nor refuse a connection within the
// timeout. A refusal proves that the machine is reachable, although no program listens on the port.
func CountSilent(ctx context.Context, addresses []string, timeout time.Duration) int {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	var silent atomic.Int64
	var probes sync.WaitGroup
	for _, address := range addresses {
		probes.Go(func() {
			if err := probe(ctx, address); err != nil && !errors.Is(err, syscall.ECONNREFUSED) {
				silent.Add(1)
			}
		})
	}
	probes.Wait()
	return int(silent.Load())
}
