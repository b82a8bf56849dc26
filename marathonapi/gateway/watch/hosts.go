package watch

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"go.uber.org/zap"
)

const (
	maxLookups    = 32 // the maximum number of concurrent lookups
	lookupTimeout = 5 * time.Second
	// agentLookupSpacing limits the rate at which an agent repeats lookups, because every agent resolves every other one.
	agentLookupSpacing = 500 * time.Millisecond
)

// hostState tracks the DNS resolution of a host name that the table uses.
type hostState struct {
	addrs     []netip.Addr
	lookupAt  time.Time
	isRunning bool
	hasFailed bool
}

// trackHosts updates w.hosts so that it contains exactly the host names that the last table depends on.
func (w *Watcher) trackHosts() {
	for name := range w.hosts {
		if !w.builder.UsesHost(name) {
			delete(w.hosts, name)
			w.builder.SetHost(name, nil)
		}
	}

	for name := range w.builder.HostNames() {
		if w.hosts[name] == nil {
			w.hosts[name] = &hostState{}
		}
	}
}

// startLookups resolves the names that are new or due for a refresh. New names come first, because the tasks on those
// hosts receive no traffic until the name is resolved.
func (w *Watcher) startLookups(ctx context.Context, now time.Time) {
	for _, onlyNew := range []bool{true, false} {
		for name, host := range w.hosts {
			limit := maxLookups
			if !host.lookupAt.IsZero() {
				limit /= 2 // Reserve half of the capacity for new names, in case refreshes are slow.
			}
			isReady := !host.isRunning && !now.Before(host.lookupAt)
			if !isReady || w.lookups >= limit || onlyNew != host.lookupAt.IsZero() {
				continue
			}

			host.isRunning = true
			w.lookups++
			w.workers.Go(func() {
				addrs, err := lookUp(ctx, w.config.LookupHost, name)
				w.post(ctx, func() { w.finishLookup(name, host, addrs, err) })
			})
		}
	}
}

// finishLookup applies the result of a lookup. After a failure, the name keeps its previous addresses.
func (w *Watcher) finishLookup(name string, host *hostState, addrs []netip.Addr, err error) {
	w.lookups--
	host.isRunning = false
	host.lookupAt = time.Now().Add(jitter(w.spaceLookups(w.intervals.lookup)))

	switch {
	case w.hosts[name] != host:
		// The table no longer uses this entry, so the result is discarded.
	case err != nil:
		if !host.hasFailed {
			w.config.Log.Warn("cannot resolve a host name", zap.String("host", name), zap.Error(err))
		}
		retry := w.intervals.maxRetry
		if len(host.addrs) > 0 {
			retry = w.spaceLookups(retry)
		}
		host.lookupAt = time.Now().Add(jitter(retry))
	case !slices.Equal(addrs, host.addrs):
		host.addrs = addrs
		w.isChanged = true
		w.builder.SetHost(name, addrs)
	}
	host.hasFailed = err != nil
}

// spaceLookups returns the time until a resolved name is looked up again, which is at least the given interval.
func (w *Watcher) spaceLookups(interval time.Duration) time.Duration {
	if !w.config.usesFeed() {
		return interval
	}
	return max(interval, time.Duration(len(w.hosts))*agentLookupSpacing)
}

// lookUp returns the addresses of a host in a stable order, with IPv4 first.
func lookUp(ctx context.Context, lookupHost func(context.Context, string) ([]netip.Addr, error), name string) (
	[]netip.Addr, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	found, err := lookupHost(ctx, name)

	var addrs []netip.Addr
	for _, addr := range found {
		addrs = append(addrs, addr.Unmap())
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	return slices.Compact(addrs), err
}
