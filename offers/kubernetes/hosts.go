package kubernetes

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"
)

const (
	maxLookups    = 32 // maximum number of concurrent lookups
	lookupTimeout = 5 * time.Second
	// lookupInterval and lookupRetryInterval are the times until the next lookup after a success and after a failure.
	lookupInterval, lookupRetryInterval = time.Minute, 5 * time.Second
)

// hostCache resolves the host names of Mesos agents in the background. It holds only the names that a Service uses or
// has recently used. A name keeps its addresses if a lookup fails. The methods are safe for concurrent use.
type hostCache struct {
	log      *zap.Logger
	lookUp   func(ctx context.Context, network, host string) ([]netip.Addr, error)
	onChange func(service string) // called for each Service that uses a name whose addresses have changed

	mu        sync.Mutex
	hosts     map[string]*hostEntry
	byService map[string][]string // the host names that each Service uses
	running   int                 // number of lookups in progress
}

type hostEntry struct {
	addrs     []netip.Addr
	services  map[string]bool
	lookUpAt  time.Time // time of the next lookup; an unused name is removed at this time instead
	isRunning bool
	hasFailed bool
}

func newHostCache(log *zap.Logger, onChange func(service string)) *hostCache {
	return &hostCache{
		log:       log,
		lookUp:    net.DefaultResolver.LookupNetIP,
		onChange:  onChange,
		hosts:     make(map[string]*hostEntry),
		byService: make(map[string][]string),
	}
}

// addresses returns the known addresses of a host name or IP address. It does not block.
func (c *hostCache) addresses(host string) []netip.Addr {
	if addr, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{addr}
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if entry := c.hosts[host]; entry != nil {
		return entry.addrs
	}
	return nil
}

// restore sets the address that a host name had under the previous leader.
func (c *hostCache) restore(host string, addr netip.Addr) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hosts[host] = &hostEntry{
		addrs:    []netip.Addr{addr},
		services: make(map[string]bool),
		lookUpAt: time.Now().Add(lookupInterval),
	}
}

// track replaces the hosts that a Service uses.
func (c *hostCache) track(service string, hosts []string) {
	c.mu.Lock()
	defer c.mu.Unlock()

	for _, host := range c.byService[service] {
		delete(c.hosts[host].services, service)
	}
	delete(c.byService, service)

	for _, host := range hosts {
		if _, err := netip.ParseAddr(host); err == nil {
			continue
		}
		if c.hosts[host] == nil {
			c.hosts[host] = &hostEntry{services: make(map[string]bool)}
		}
		c.hosts[host].services[service] = true
		c.byService[service] = append(c.byService[service], host)
	}
}

// run resolves the names until ctx is done.
func (c *hostCache) run(ctx context.Context) {
	var lookups sync.WaitGroup
	defer lookups.Wait()

	tick := time.NewTicker(revisionsInterval)
	defer tick.Stop()
	for {
		select {
		case now := <-tick.C:
			c.startLookups(ctx, now, &lookups)
		case <-ctx.Done():
			return
		}
	}
}

// startLookups starts the lookups that are due, and removes the names that no Service uses. Half of maxLookups is
// reserved for names that have never been resolved, because the instances on those hosts receive no traffic until the
// lookup succeeds.
func (c *hostCache) startLookups(ctx context.Context, now time.Time, lookups *sync.WaitGroup) {
	c.mu.Lock()
	defer c.mu.Unlock()

	for host, entry := range c.hosts {
		if entry.isRunning || now.Before(entry.lookUpAt) {
			continue
		}
		if len(entry.services) == 0 {
			delete(c.hosts, host)
			continue
		}

		limit := maxLookups / 2
		if entry.lookUpAt.IsZero() {
			limit = maxLookups
		}
		if c.running < limit {
			entry.isRunning = true
			c.running++
			lookups.Go(func() { c.resolve(ctx, host, entry) })
		}
	}
}

// resolve looks up a name and records the result.
func (c *hostCache) resolve(ctx context.Context, host string, entry *hostEntry) {
	lookupCtx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	addrs, err := c.lookUp(lookupCtx, "ip", host)
	for n := range addrs {
		addrs[n] = addrs[n].Unmap()
	}
	slices.SortFunc(addrs, netip.Addr.Compare)

	c.mu.Lock()
	defer c.mu.Unlock()
	c.running--
	entry.isRunning = false
	entry.lookUpAt = time.Now().Add(lookupInterval)

	if err != nil {
		if !entry.hasFailed && ctx.Err() == nil {
			c.log.Warn("cannot resolve the host name of a Mesos agent", zap.String("host", host), zap.Error(err))
		}
		entry.lookUpAt = time.Now().Add(lookupRetryInterval)
	} else if !slices.Equal(addrs, entry.addrs) {
		entry.addrs = addrs
		for service := range entry.services {
			c.onChange(service)
		}
	}
	entry.hasFailed = err != nil
}
