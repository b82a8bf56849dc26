package gateway

import (
	"cmp"
	"context"
	"errors"
	"hash/crc32"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"stadion/core/tcpprobe"
	"stadion/marathonapi/gateway/proxy"
	"stadion/marathonapi/gateway/watch"
	"stadion/marathonapi/routing"
	"stadion/marathonapi/types"
)

const (
	probeInterval = 500 * time.Millisecond
	// quickProbeTimeout is the timeout of the probes that only save work or confirm a result.
	quickProbeTimeout = 200 * time.Millisecond
	// probeTimeout and quickProbeTimeout add up to the time that the proxy waits for a connection.
	probeTimeout = 800 * time.Millisecond
	// minProbes is the number of connections that must fail, so that a single lost packet has no effect.
	minProbes = 3
	// sweepSize is the number of targets outside the reported sample that one round tries.
	sweepSize = 256
)

var (
	errNotProbed  = errors.New("the gateway has not tried to reach a task yet")
	errCutOff     = errors.New("the gateway reaches no task, although other machines reach the same tasks")
	errRoutesDead = errors.New("the gateway reaches no task and cannot follow the leader")
)

// reachability finds out whether the gateway reaches any task. It does not depend on client traffic, because a load
// balancer sends none to a gateway that it has removed. Only one goroutine may call probe.
//
// A gateway cannot distinguish its own isolation from an outage of the apps, which must not fail the health checks of all
// gateways. It therefore counts as cut off only after the leader has confirmed that another machine reaches its tasks.
type reachability struct {
	log   *zap.Logger
	swept int // the position of the next sweep; only probe uses it

	mu       sync.Mutex
	isProbed bool
	last     types.GatewayReach
}

// targetSet holds the tasks that receive traffic.
type targetSet interface {
	contains(address string) bool
	list() []types.GatewayTarget // see listTargets
}

// probe tries the targets and records the result. It reports whether the gateway has begun or ceased to reach no task.
func (r *reachability) probe(ctx context.Context, served targetSet) (hasChanged bool) {
	// Normally, the target that responded last time makes all other probes unnecessary.
	previous := r.report().Reached
	if previous != "" && served.contains(previous) && tcpprobe.Any(ctx, []string{previous}, quickProbeTimeout) != "" {
		return false
	}

	targets := served.list()
	sample := slices.Clone(targets[:min(len(targets), types.MaxReportedTargets)])
	others := r.nextSweep(targets[len(sample):])
	reached := tcpprobe.Any(ctx, addressesOf(slices.Concat(sample, others)), probeTimeout)

	// The leader verifies only the first few targets of a report.
	rand.Shuffle(len(sample), func(a, b int) { sample[a], sample[b] = sample[b], sample[a] })

	r.mu.Lock()
	defer r.mu.Unlock()
	next := types.GatewayReach{Reached: reached}
	if reached == "" && len(targets) > 0 {
		next = types.GatewayReach{Failed: sample, IsCutOff: r.last.IsCutOff}
	}
	if r.last.IsCutOff && !next.IsCutOff {
		r.log.Info("the gateway is no longer cut off from the tasks")
	}

	hasChanged = (len(next.Failed) > 0) != (len(r.last.Failed) > 0)
	r.last = next
	r.isProbed = true
	return hasChanged
}

// nextSweep returns the next sweepSize targets, so that successive rounds try all of them.
func (r *reachability) nextSweep(targets []types.GatewayTarget) []types.GatewayTarget {
	if r.swept >= len(targets) {
		r.swept = 0
	}

	start := r.swept
	r.swept = min(start+sweepSize, len(targets))
	return targets[start:r.swept]
}

// addressesOf returns the addresses of the targets. It repeats them if there are fewer than minProbes.
func addressesOf(targets []types.GatewayTarget) (addresses []string) {
	for len(targets) > 0 && len(addresses) < minProbes {
		for _, target := range targets {
			addresses = append(addresses, target.Address)
		}
	}
	return addresses
}

// report returns the latest result.
func (r *reachability) report() types.GatewayReach {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.last
}

// onReachedElsewhere handles the leader's confirmation that another machine reaches one of the failed targets.
func (r *reachability) onReachedElsewhere(ctx context.Context) {
	last := r.report()
	if last.IsCutOff {
		return
	}

	// The task may have opened its port between the gateway's probe and the leader's.
	if tcpprobe.Any(ctx, addressesOf(last.Failed), quickProbeTimeout) != "" {
		return
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.last.Failed) > 0 {
		r.last.IsCutOff = true
		r.log.Error("the gateway reaches no task, although other machines do; check its network and the firewalls",
			zap.String("example", r.last.Failed[0].Address))
	}
}

// err returns the reason why a load balancer should avoid the gateway, or nil.
func (r *reachability) err(api watch.Status) error {
	r.mu.Lock()
	defer r.mu.Unlock()

	// Without a leader, nothing can confirm the failure, and the tasks have probably been replaced.
	mayBeOutdated := api.Error != "" || api.ListedAt.IsZero()
	switch {
	case !r.isProbed:
		return errNotProbed
	case r.last.IsCutOff:
		return errCutOff
	case len(r.last.Failed) > 0 && mayBeOutdated:
		return errRoutesDead
	}
	return nil
}

// probeTasks keeps g.reach current until ctx is canceled.
func (g *Gateway) probeTasks(ctx context.Context) {
	served := &servedTargets{config: &g.config}
	g.repeatProbe(ctx, probeInterval, func() {
		served.setTable(g.table.Load())
		if g.reach.probe(ctx, served) {
			g.watcher.RequestReport()
		}
	})
}

// probePartition keeps g.partition current until ctx is canceled. Its rounds are slow during a partition, so they must not
// delay those of probeTasks.
func (g *Gateway) probePartition(ctx context.Context) {
	var table *routing.Table
	var watched []watchedBackend
	currentBackends := func() []watchedBackend {
		if current := g.table.Load(); current != table {
			table = current
			watched = listWatched(g.config.servedBackends(table))
		}
		return watched
	}

	g.repeatProbe(ctx, probeInterval, func() {
		var servers []string
		if g.watcher.Status().Error != "" {
			servers = g.config.Client.Addresses()
		}
		g.partition.probe(ctx, servers, currentBackends)
	})
}

// servedTargets is the targetSet of a routing table. It examines all backends only if the last answer no longer applies. It is
// not safe for concurrent use.
type servedTargets struct {
	config *Config
	table  *routing.Table
	listed []types.GatewayTarget // the result of list; nil until it is needed
	holder *routing.Backend      // the served backend in which contains has last found an address, or nil
}

func (s *servedTargets) setTable(table *routing.Table) {
	if table == s.table {
		return
	}

	isHolder := func(backend *routing.Backend) bool { return s.holder != nil && backend.Name == s.holder.Name }
	if !table.HasSameRoutes(s.table) || slices.ContainsFunc(table.ChangedBackends(s.table), isHolder) {
		s.holder = nil
	}
	s.table, s.listed = table, nil
}

func (s *servedTargets) contains(address string) bool {
	addr, _ := netip.ParseAddrPort(address) // An invalid address equals that of no target.
	hasAddress := func(backend *routing.Backend) bool {
		return slices.ContainsFunc(backend.Targets, func(t routing.Target) bool { return t.Addr == addr && isServingTask(&t) })
	}
	if s.holder != nil && hasAddress(s.holder) {
		return true
	}

	backends := s.config.servedBackends(s.table)
	n := slices.IndexFunc(backends, hasAddress)
	if n >= 0 {
		s.holder = backends[n]
	}
	return n >= 0
}

func (s *servedTargets) list() []types.GatewayTarget {
	if s.listed == nil {
		s.listed = listTargets(s.config.servedBackends(s.table))
	}
	return s.listed
}

// repeatProbe waits for the first table, and then calls probe once per interval until ctx is canceled.
func (g *Gateway) repeatProbe(ctx context.Context, interval time.Duration, probe func()) {
	select {
	case <-g.hasTable:
	case <-ctx.Done():
		return
	}

	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for ctx.Err() == nil {
		probe()

		select {
		case <-ticker.C:
		case <-ctx.Done():
		}
	}
}

// servedBackends returns the backends to which the proxy or Traefik opens TCP connections. A gateway that serves only DNS
// has none.
func (c *Config) servedBackends(table *routing.Table) (backends []*routing.Backend) {
	if cmp.Or(c.Proxy.HTTP, c.Proxy.HTTPS, c.TraefikAddr) != "" {
		for _, route := range slices.Concat(table.Routes, table.Passthroughs) {
			backends = append(backends, route.Backend)
		}
	}
	if c.Proxy.AppID != "" {
		for _, position := range table.ByAppID {
			backends = append(backends, table.Backends[position])
		}
	}

	for _, port := range table.ServicePorts {
		isProxied := c.Proxy.ServesPort != nil && c.Proxy.ServesPort(port)
		isExported := c.TraefikAddr != "" && c.Traefik.EntryPoints.Exports(port)
		if port.Protocol != routing.UDP && (isProxied || isExported) {
			backends = append(backends, port.Backend)
		}
	}
	for _, vip := range table.VIPs {
		if c.Proxy.VIPs && vip.Protocol != routing.UDP && !vip.Backend.IsOfMember {
			backends = append(backends, vip.Backend)
		}
	}
	return backends
}

// isServingTask reports whether a target is a task that receives traffic.
func isServingTask(target *routing.Target) bool {
	return target.State == routing.Up && target.Instance != ""
}

// listTargets returns the tasks that receive traffic. The first ones are the sample for reports. The backends take turns, so
// that a large app cannot fill it. Gateways with the same routes have the same sample, so the leader can compare their results.
func listTargets(backends []*routing.Backend) (targets []types.GatewayTarget) {
	type candidate struct {
		target *routing.Target
		turn   int
		hash   uint32 // spreads the sample over the groups of apps
	}

	var candidates []candidate
	isListed := map[*routing.Backend]bool{}
	for _, backend := range backends {
		if isListed[backend] {
			continue
		}
		isListed[backend] = true

		turn := 0
		hash := crc32.ChecksumIEEE([]byte(backend.Name))
		for n := range backend.Targets {
			if target := &backend.Targets[n]; isServingTask(target) {
				candidates = append(candidates, candidate{target, turn, hash})
				turn++
			}
		}
	}

	slices.SortFunc(candidates, func(a, b candidate) int { return cmp.Or(cmp.Compare(a.turn, b.turn), cmp.Compare(a.hash, b.hash)) })
	for _, c := range candidates {
		targets = append(targets, types.GatewayTarget{Instance: c.target.Instance, Address: c.target.Addr.String()})
	}
	return targets
}

// probedProxy is a proxy whose health check also considers whether the gateway reaches its tasks.
type probedProxy struct {
	*proxy.Proxy
	gateway *Gateway
}

// Ready returns nil if a load balancer should send traffic to the gateway, and otherwise the reason.
func (p probedProxy) Ready() error {
	return cmp.Or(p.Proxy.Ready(), p.gateway.reach.err(p.gateway.watcher.Status()), p.gateway.partition.err())
}
