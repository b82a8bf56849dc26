package proxy

import (
	"cmp"
	"maps"
	"math"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"stadion/core"
	"stadion/marathonapi/routing"
)

// LatencyBounds holds the inclusive upper bounds of Counts.LatencyBuckets.
var LatencyBounds = [...]time.Duration{
	time.Millisecond, 5 * time.Millisecond, 25 * time.Millisecond, 100 * time.Millisecond, 250 * time.Millisecond,
	time.Second, 2500 * time.Millisecond, 10 * time.Second, time.Minute,
}

// result describes a finished HTTP request, TCP connection or UDP session.
type result struct {
	status            int     // 0 for TCP and UDP
	outcome           outcome // a TCP connection or UDP session has failed if it did not reach a target
	isMaintenance     bool    // the app has responded with a maintenance page
	isPinned          bool    // the client has chosen the target
	isIncomplete      bool    // the response has ended before its announced length
	latency           time.Duration
	bytesIn, bytesOut int64
}

// counters is the concurrently updated form of Counts.
type counters struct {
	byClass           [6]atomic.Uint64
	errors            atomic.Uint64
	successes         atomic.Uint64
	rejections        atomic.Uint64
	maintenancePages  atomic.Uint64
	pinned            atomic.Uint64
	pinnedErrors      atomic.Uint64
	connectFailures   atomic.Uint64
	bytesIn, bytesOut atomic.Int64
	latencySum        atomic.Int64
	latencyBuckets    [len(LatencyBounds) + 1]atomic.Uint64
}

func (c *counters) record(r result) {
	c.byClass[min(r.status/100, 5)].Add(1)

	isError := r.outcome == outcomeFailed || r.status >= http.StatusInternalServerError
	if isError {
		c.errors.Add(1)
	} else if r.outcome != outcomeUnanswered && r.outcome != outcomeAbandoned && !r.isIncomplete {
		c.successes.Add(1)
	}
	if r.outcome == outcomeRejected {
		c.rejections.Add(1)
	}
	if r.isMaintenance {
		c.maintenancePages.Add(1)
	}
	if r.isPinned {
		c.pinned.Add(1)
	}
	if r.isPinned && isError {
		c.pinnedErrors.Add(1)
	}

	c.bytesIn.Add(r.bytesIn)
	c.bytesOut.Add(r.bytesOut)
	c.latencySum.Add(int64(r.latency))
	bucket, _ := slices.BinarySearch(LatencyBounds[:], r.latency)
	c.latencyBuckets[bucket].Add(1)
}

func (c *counters) load() Counts {
	counts := Counts{
		Errors:           c.errors.Load(),
		Successes:        c.successes.Load(),
		Rejections:       c.rejections.Load(),
		MaintenancePages: c.maintenancePages.Load(),
		Pinned:           c.pinned.Load(),
		PinnedErrors:     c.pinnedErrors.Load(),
		ConnectFailures:  c.connectFailures.Load(),
		BytesIn:          c.bytesIn.Load(),
		BytesOut:         c.bytesOut.Load(),
		LatencySum:       time.Duration(c.latencySum.Load()),
	}
	for i := range c.byClass {
		counts.ByClass[i] = c.byClass[i].Load()
	}
	for i := range c.latencyBuckets {
		counts.LatencyBuckets[i] = c.latencyBuckets[i].Load()
	}
	return counts
}

// Counts holds totals of finished requests, TCP connections and UDP sessions.
type Counts struct {
	// ByClass counts responses by the first digit of their status. Index 0 counts TCP connections and UDP sessions.
	ByClass [6]uint64
	// Errors counts server errors in HTTP and gRPC, responses that the app cut short, and connections that reached no target.
	Errors uint64
	// Successes omits the errors, and the requests that were abandoned before their response was complete. The proxy's own 4xx responses
	// count only in BackendStats.Local.
	Successes uint64
	// Rejections counts the successes with a status from 400 to 499, and the redirects to the same URL.
	Rejections uint64
	// MaintenancePages counts the errors for which isMaintenancePage holds.
	MaintenancePages uint64
	// Pinned counts the requests whose client has chosen the target, and PinnedErrors counts the errors among them.
	Pinned, PinnedErrors uint64
	// ConnectFailures counts failed connection attempts, including retried ones. It is set only in TargetStats.
	ConnectFailures   uint64
	BytesIn, BytesOut int64 // payload bytes received from and sent to clients
	// The latency is the time until the response headers arrive or a TCP connection is established. The buckets are
	// not cumulative, and the last one has no upper bound.
	LatencySum     time.Duration
	LatencyBuckets [len(LatencyBounds) + 1]uint64
}

// Total returns the number of requests, connections and sessions.
func (c *Counts) Total() uint64 {
	var total uint64
	for _, n := range c.ByClass {
		total += n
	}
	return total
}

// SlowerThan returns the number of requests whose latency was above one of LatencyBounds.
func (c *Counts) SlowerThan(bound time.Duration) (slower uint64) {
	bucket, _ := slices.BinarySearch(LatencyBounds[:], bound)
	for _, n := range c.LatencyBuckets[bucket+1:] {
		slower += n
	}
	return slower
}

// Add adds other to c.
func (c *Counts) Add(other Counts) {
	for i, n := range other.ByClass {
		c.ByClass[i] += n
	}
	for i, n := range other.LatencyBuckets {
		c.LatencyBuckets[i] += n
	}
	c.Errors += other.Errors
	c.Successes += other.Successes
	c.Rejections += other.Rejections
	c.MaintenancePages += other.MaintenancePages
	c.Pinned += other.Pinned
	c.PinnedErrors += other.PinnedErrors
	c.ConnectFailures += other.ConnectFailures
	c.BytesIn += other.BytesIn
	c.BytesOut += other.BytesOut
	c.LatencySum += other.LatencySum
}

// Rates describes the traffic in the last complete sampling interval, which is 10 seconds long.
type Rates struct {
	RequestsPerSecond, ErrorsPerSecond float64
	MeanLatency                        time.Duration
}

// rateSampler computes Rates from the difference between consecutive samples of the counters.
type rateSampler struct {
	mu            sync.Mutex
	total, errors uint64
	latencySum    time.Duration
	rates         Rates
}

func (s *rateSampler) sample(counts Counts, interval time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.rates = Rates{}
	if n := counts.Total() - s.total; n > 0 {
		s.rates = Rates{
			RequestsPerSecond: float64(n) / interval.Seconds(),
			ErrorsPerSecond:   float64(counts.Errors-s.errors) / interval.Seconds(),
			MeanLatency:       (counts.LatencySum - s.latencySum) / time.Duration(n),
		}
	}

	s.total = counts.Total()
	s.errors = counts.Errors
	s.latencySum = counts.LatencySum
}

func (s *rateSampler) load() Rates {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rates
}

// arrivalRate estimates the number of events in the last second.
type arrivalRate struct {
	mu       sync.Mutex
	second   int64 // Unix time
	current  int   // events in that second
	previous int   // events in the second before it
}

// advance moves the counters to the second that contains now. The caller holds mu.
func (r *arrivalRate) advance(now time.Time) {
	if now.Unix() == r.second {
		return
	}

	r.previous = 0
	if now.Unix() == r.second+1 {
		r.previous = r.current
	}
	r.second = now.Unix()
	r.current = 0
}

func (r *arrivalRate) add() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.advance(time.Now())
	r.current++
}

func (r *arrivalRate) perSecond() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	r.advance(now)
	elapsed := time.Duration(now.Nanosecond()).Seconds()
	return r.current + int(math.Round(float64(r.previous)*(1-elapsed)))
}

// sampleRates updates the rates of all targets that have had traffic in this interval or the previous one.
func (p *Proxy) sampleRates() {
	for _, b := range p.activity.take(rateReader) {
		for _, m := range b.pool.Load().members {
			usage := m.used.Load()
			if usage == nil {
				continue
			}

			// The next sample must reset the rates, even if no further request arrives.
			usage.rates.sample(usage.counters.load(), p.limits.maintenanceInterval)
			if usage.rates.load() != (Rates{}) {
				b.markUnread(rateReader)
			}
		}
	}
}

// Stats is a copy of the proxy's state and counters.
type Stats struct {
	Table               *routing.Table // nil before the first Update
	Ports               []PortStats    // sorted by port
	Backends            []BackendStats // sorted by name
	Unrouted            Counts         // requests that the proxy answered before it had chosen a backend
	Connections         int
	RejectedConnections uint64 // connections beyond Config.MaxConnections
	DroppedLogEntries   uint64
}

// PortStats describes an address on which the proxy serves traffic.
type PortStats struct {
	Kind     Kind
	Protocol routing.Protocol
	Address  string
	App      core.PathID // empty for a shared port
	Open     bool
}

// BackendStats holds the counters of a backend.
type BackendStats struct {
	Backend  *routing.Backend
	Queued   int64          // requests waiting because all targets are at their connection limit
	Arrivals int            // requests and connections in the last second, including those that found no target
	Local    Counts         // requests that were not sent to a target
	Versions []VersionStats // the versions that have targets, sorted by app and version
	Targets  []TargetStats
}

// VersionStats holds the counters of all past and present targets of one app version in a backend.
type VersionStats struct {
	App     core.PathID
	Version string
	Counts
}

// TargetStats holds the state and counters of a target.
type TargetStats struct {
	routing.Target
	InBackoff bool  // the last connection to the target failed
	Active    int64 // running requests and connections
	Counts
	Rates
}

// Stats returns the current statistics.
func (p *Proxy) Stats() Stats {
	stats := Stats{Unrouted: p.unrouted.load()}
	stats.Connections, stats.RejectedConnections = p.connections.counts()
	if p.accessLog != nil {
		stats.DroppedLogEntries = p.accessLog.dropped.Load()
	}

	s := p.snapshot.Load()
	if s == nil {
		return stats
	}

	stats.Table = s.table
	stats.Ports = p.portStats(s)
	for _, b := range s.backends {
		stats.Backends = append(stats.Backends, b.stats())
	}
	slices.SortFunc(stats.Backends, func(a, b BackendStats) int { return cmp.Compare(a.Backend.Name, b.Backend.Name) })
	return stats
}

// TakeChangedStats returns the statistics of the backends whose targets or counters may have changed since the last call, in no
// particular order. It must not be called concurrently.
func (p *Proxy) TakeChangedStats() (stats []BackendStats) {
	for _, b := range p.activity.take(statsReader) {
		stats = append(stats, b.stats())
	}
	return stats
}

// HasBackend reports whether the proxy serves a backend with the given name.
func (p *Proxy) HasBackend(name string) bool {
	s := p.snapshot.Load()
	return s != nil && s.backends[name] != nil
}

func (p *Proxy) portStats(s *snapshot) []PortStats {
	frontends := slices.SortedFunc(maps.Values(s.frontends), func(a, b *frontend) int {
		return cmp.Or(cmp.Compare(a.port, b.port), a.addr.Compare(b.addr), cmp.Compare(a.protocol, b.protocol))
	})

	p.socketsMu.Lock()
	defer p.socketsMu.Unlock()
	ports := make([]PortStats, len(frontends))
	for i, f := range frontends {
		ports[i] = PortStats{
			Kind:     f.kind,
			Protocol: f.protocol,
			Address:  f.String(),
			App:      f.app,
			Open:     f.shouldListen() && p.sockets[s.socketFor(f.endpoint)] != nil,
		}
	}
	return ports
}

func (b *backend) stats() BackendStats {
	pool := b.pool.Load()
	stats := BackendStats{Backend: pool.Backend, Queued: b.queue.length.Load(), Arrivals: b.arrivals.perSecond(), Local: b.local.load()}

	for key, c := range pool.versions {
		stats.Versions = append(stats.Versions, VersionStats{App: key.app, Version: key.version, Counts: c.load()})
	}
	slices.SortFunc(stats.Versions, func(a, b VersionStats) int {
		return cmp.Or(cmp.Compare(a.App, b.App), cmp.Compare(a.Version, b.Version))
	})

	for _, m := range pool.members {
		target := TargetStats{Target: *m.spec, InBackoff: m.failed.Load(), Active: m.active.Load()}
		if usage := m.used.Load(); usage != nil {
			target.Counts, target.Rates = usage.counters.load(), usage.rates.load()
		}
		stats.Targets = append(stats.Targets, target)
	}
	return stats
}
