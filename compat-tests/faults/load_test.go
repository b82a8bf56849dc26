package faults

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// writesGroup contains the apps that the load creates. They have no instances.
	writesGroup = "/writes"

	writeInterval       = 500 * time.Millisecond // of all servers together, which take turns
	requestInterval     = 150 * time.Millisecond // of each protocol
	healthCheckInterval = time.Second
	// connectionLifetime limits the reuse of connections, so that the load also notices faults that affect only new clients.
	connectionLifetime = 10 * time.Second
)

// load writes to all servers, reads from them, and visits the sites through the gateways. It starts its requests at a fixed rate,
// so that a request that hangs does not hide an outage.
type load struct {
	c          *cluster
	protocols  []protocol
	start, end time.Time
	cancel     context.CancelFunc
	running    sync.WaitGroup

	// Writes between these times may be lost, because the operator has returned to a backup.
	lossFrom, lossUntil time.Time

	// mu guards the following fields until stop has returned.
	mu                sync.Mutex
	writes            []write // in the order of their acknowledgments
	reads, staleReads int
	requests          []request
	leaders           []string                 // each change of the leader adds a name
	excluded          map[string]time.Duration // how long each running gateway has failed its health check
	withoutGateway    time.Duration            // how long no gateway could be used
}

// write is the acknowledged creation of an app.
type write struct {
	id                 string
	server             *machine
	sent, acknowledged time.Time
}

// request is a finished request to a site.
type request struct {
	protocol, site string
	gateway        string        // empty if no gateway passed its health check
	sent           time.Duration // since the start of the load
	failure        string        // empty if the request succeeded
}

func startLoad(c *cluster, protocols []protocol) *load {
	ctx, cancel := context.WithCancel(context.Background())
	l := &load{
		c:         c,
		protocols: protocols,
		start:     time.Now(),
		cancel:    cancel,
		leaders:   []string{c.leader.shortName()},
		excluded:  map[string]time.Duration{},
	}
	for _, m := range c.machines() {
		m.passesCheck.Store(true) // The caller has just checked the gateways.
	}

	l.repeat(ctx, writeInterval, l.useAPI)
	l.repeat(ctx, requestInterval, l.visitSites)
	l.repeat(ctx, healthCheckInterval, l.checkGateways)
	l.repeat(ctx, pollInterval, l.recordLeader)
	l.repeat(ctx, connectionLifetime, l.closeIdleConnections)
	return l
}

// repeat calls step with an increasing number at each interval, until ctx is canceled.
func (l *load) repeat(ctx context.Context, interval time.Duration, step func(turn int)) {
	l.running.Go(func() {
		ticks := time.Tick(interval)
		for turn := 0; ; turn++ {
			select {
			case <-ticks:
				step(turn)
			case <-ctx.Done():
				return
			}
		}
	})
}

// stop ends the load and waits for its last requests.
func (l *load) stop() {
	l.end = time.Now()
	l.cancel()
	l.running.Wait()
}

// poweredMachines returns the servers that are switched on.
func (l *load) poweredMachines() []*machine {
	return slices.DeleteFunc(l.c.machines(), func(m *machine) bool { return m.isOff.Load() })
}

func (l *load) useAPI(turn int) {
	servers := l.poweredMachines()
	if len(servers) == 0 {
		return
	}

	server := servers[turn%len(servers)]
	l.running.Go(func() { l.write(server) })
	l.running.Go(func() { l.readLastWrite(server) })
}

func (l *load) write(server *machine) {
	w := write{id: fmt.Sprint(writesGroup, "/app", l.c.lastWrite.Add(1)), server: server, sent: time.Now()}
	app := object{"id": w.id, "cmd": "true", "instances": 0, "portDefinitions": []object{}}
	if l.c.call(server, http.MethodPost, "/v2/apps", app, nil) != http.StatusCreated {
		return
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	w.acknowledged = time.Now()
	l.writes = append(l.writes, w)
}

// readLastWrite counts a stale read if the server denies the newest acknowledged write.
func (l *load) readLastWrite(server *machine) {
	writes := l.acknowledgedWrites()
	if len(writes) == 0 {
		return
	}
	status := l.c.call(server, http.MethodGet, "/v2/apps"+writes[len(writes)-1].id, nil, nil)

	l.mu.Lock()
	defer l.mu.Unlock()
	switch status {
	case http.StatusOK:
		l.reads++
	case http.StatusNotFound:
		l.reads++
		l.staleReads++
	}
}

// acknowledgedWrites returns the writes so far. The caller must not modify them.
func (l *load) acknowledgedWrites() []write {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.writes
}

// awaitWrites returns the time at which each of the servers had acknowledged a write that was sent after a given time. It sends
// additional writes, which make the result more precise.
func (l *load) awaitWrites(after time.Time, servers ...*machine) time.Time {
	const interval = 200 * time.Millisecond

	for time.Since(after) < awaitTimeout {
		resumed := map[*machine]bool{}
		for _, w := range l.acknowledgedWrites() {
			if w.sent.After(after) && slices.Contains(servers, w.server) {
				resumed[w.server] = true
			}
			if len(resumed) == len(servers) {
				return w.acknowledged
			}
		}

		for _, server := range servers {
			l.running.Go(func() { l.write(server) })
		}
		time.Sleep(interval)
	}
	l.c.t.Fatalf("the writes have not resumed after %s", awaitTimeout)
	return time.Time{}
}

// allowLoss excuses the loss of the writes between the start of a backup and the return to it.
func (l *load) allowLoss(from, until time.Time) { l.lossFrom, l.lossUntil = from, until }

func (l *load) mayBeLost(w write) bool {
	return w.acknowledged.After(l.lossFrom) && w.sent.Before(l.lossUntil)
}

// checkGateways runs the load balancer's health checks. One result is enough to exclude a gateway or to use it again.
func (l *load) checkGateways(int) {
	for _, m := range l.c.machines() {
		if !m.isBeingChecked.CompareAndSwap(false, true) {
			continue
		}
		l.running.Go(func() {
			defer m.isBeingChecked.Store(false)
			m.passesCheck.Store(m.checkGateway() == nil)
		})
	}
}

// visitSites sends one request of each protocol to the next gateway that passes its health check.
func (l *load) visitSites(turn int) {
	l.mu.Lock()
	defer l.mu.Unlock()

	var gateways []*machine
	for _, m := range l.poweredMachines() {
		if m.passesCheck.Load() {
			gateways = append(gateways, m)
		} else {
			l.excluded[m.shortName()] += requestInterval
		}
	}
	if len(gateways) == 0 {
		l.withoutGateway += requestInterval
	}

	for _, p := range l.protocols {
		s := []site{shop, cart}[rand.IntN(2)]
		r := request{protocol: p.name, site: s.name, sent: time.Since(l.start)}
		if len(gateways) == 0 {
			r.failure = "no gateway passes its health check"
			l.requests = append(l.requests, r)
			continue
		}
		l.running.Go(func() { l.visit(p, gateways[turn%len(gateways)], s, r) })
	}
}

// clientAddress matches the part of a network error that differs between connections.
var clientAddress = regexp.MustCompile(`[\d.]+:\d+->`)

// visit sends a request and records its result. It ignores a request whose gateway has lost power, because the number of those
// depends only on the settings of the load balancer.
func (l *load) visit(p protocol, gateway *machine, s site, r request) {
	r.gateway = gateway.shortName()
	if err := p.visit(gateway, s); err != nil {
		r.failure = clientAddress.ReplaceAllString(err.Error(), "")
	}
	if gateway.isOff.Load() {
		return
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.requests = append(l.requests, r)
}

// recordLeader records the leader according to one server, because the servers disagree during a partition.
func (l *load) recordLeader(int) {
	servers := l.poweredMachines()
	if len(servers) == 0 {
		return
	}
	server := servers[max(slices.Index(servers, l.c.witness), 0)]
	name := strings.TrimSuffix(l.c.queryLeader(server), "."+domain)

	l.mu.Lock()
	defer l.mu.Unlock()
	if name != "" && name != l.leaders[len(l.leaders)-1] {
		l.leaders = append(l.leaders, name)
	}
}

func (l *load) closeIdleConnections(int) {
	l.c.api.CloseIdleConnections()
	for _, m := range l.c.machines() {
		m.sites.CloseIdleConnections()
	}
}

// countRequests returns the number of a protocol's requests, and the failed ones in the order in which they were sent.
func (l *load) countRequests(protocol string, needsGateway bool) (total int, failures []request) {
	for _, r := range l.requests {
		isExcused := r.gateway == "" && !needsGateway
		if r.protocol != protocol || isExcused {
			continue
		}
		total++
		if r.failure != "" {
			failures = append(failures, r)
		}
	}

	slices.SortFunc(failures, func(a, b request) int { return cmp.Compare(a.sent, b.sent) })
	return total, failures
}

// longestOutage returns the longest time in which a server has acknowledged no write. If server is nil, a write on any server counts.
func (l *load) longestOutage(server *machine) time.Duration {
	var longest time.Duration
	previous := l.start
	for _, w := range l.writes {
		if server == nil || w.server == server {
			longest = max(longest, w.acknowledged.Sub(previous))
			previous = w.acknowledged
		}
	}
	return max(longest, l.end.Sub(previous))
}

func (l *load) describeOutages() string {
	var byServer []string
	for _, m := range []*machine{l.c.leader, l.c.witness, l.c.other} {
		byServer = append(byServer, m.shortName()+" "+seconds(l.longestOutage(m)))
	}
	return fmt.Sprintf("API outage %s (%s)", seconds(l.longestOutage(nil)), strings.Join(byServer, ", "))
}

func (l *load) describeGateways() string {
	var byGateway []string
	for _, name := range slices.Sorted(maps.Keys(l.excluded)) {
		byGateway = append(byGateway, name+" "+seconds(l.excluded[name]))
	}
	excluded := cmp.Or(strings.Join(byGateway, ", "), "none")
	return fmt.Sprintf("gateways failing their check: %s; no gateway for %s", excluded, seconds(l.withoutGateway))
}

func (l *load) describeLeaders() string {
	if len(l.leaders) == 1 {
		return "leader stayed " + l.leaders[0]
	}
	return "leader changed " + strings.Join(l.leaders, " > ")
}
