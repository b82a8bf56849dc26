package traefik

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"stadion/marathonapi/routing"
)

const (
	probeInterval     = 2 * time.Second
	probeTimeout      = time.Second
	maxParallelProbes = 256
)

// addrSet is a set of target addresses.
type addrSet = map[netip.AddrPort]bool

// Run probes the targets on unreachable agents until ctx is canceled. Targets that fail the probe are omitted from the
// document. The gateway probes the targets itself, because Traefik's own health checks need an HTTP path.
func (p *Provider) Run(ctx context.Context) {
	ticker := time.NewTicker(probeInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			p.probeTargets(ctx)
		}
	}
}

func (p *Provider) probeTargets(ctx context.Context) {
	p.mu.Lock()
	table := p.table
	p.mu.Unlock()
	if table == nil {
		return
	}

	failed := findFailed(ctx, listUnreachable(table, p.config.EntryPoints))

	p.mu.Lock()
	defer p.mu.Unlock()
	if ctx.Err() == nil && !maps.Equal(failed, p.failed) {
		p.failed = failed
		p.resetDocument()
	}
}

// listUnreachable returns the TCP targets on unreachable agents that Traefik would use.
func listUnreachable(table *routing.Table, entryPoints EntryPoints) addrSet {
	backends := map[*routing.Backend]bool{}
	for _, routes := range [][]*routing.Route{table.Routes, table.Passthroughs} {
		for _, route := range routes {
			backends[route.Backend] = true
		}
	}
	for _, port := range table.ServicePorts {
		if port.Protocol != routing.UDP && entryPoints.Exports(port) {
			backends[port.Backend] = true
		}
	}

	addrs := addrSet{}
	for backend := range backends {
		for _, target := range backend.Targets {
			if target.Unreachable && target.State == routing.Up {
				addrs[target.Addr] = true
			}
		}
	}
	return addrs
}

// findFailed returns the addresses that do not accept a connection.
func findFailed(ctx context.Context, addrs addrSet) addrSet {
	var mu sync.Mutex
	failed := addrSet{}
	var probes errgroup.Group
	probes.SetLimit(maxParallelProbes)

	for addr := range addrs {
		probes.Go(func() error {
			conn, err := (&net.Dialer{Timeout: probeTimeout}).DialContext(ctx, "tcp", addr.String())
			if err == nil {
				return conn.Close()
			}

			mu.Lock()
			defer mu.Unlock()
			failed[addr] = true
			return nil
		})
	}
	_ = probes.Wait() // An error from closing a connection says nothing about the target.
	return failed
}
