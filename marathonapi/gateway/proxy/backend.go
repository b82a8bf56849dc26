package proxy

import (
	"context"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/marathonapi/routing"
)

// The proxy tries to connect in rounds, for as long as HAProxy does with marathon-lb's "retries 3" and "timeout connect 3s".
const (
	targetsPerRound = 4
	refusedRounds   = 4
)

var (
	errNoTargets   = errors.New("no instance is available")
	errTargetsBusy = errors.New("all instances are at their connection limit")
)

// backend holds the runtime state of a routing.Backend. This state is kept across routing table updates.
type backend struct {
	proxy *Proxy
	pool  atomic.Pointer[pool]

	positions     [2]atomic.Uint64 // round-robin positions, indexed like pool.groups
	canaryCounter atomic.Uint64
	queue         queue
	abandoned     atomic.Int64 // the number of running requests whose clients have tired of waiting
	rateLimiter   rateLimiter
	arrivals      arrivalRate
	local         counters // requests that were not sent to a target

	unread    atomic.Uint32 // the readers that have to visit the backend; see activityLog
	isRetired atomic.Bool

	isReleasing   atomic.Bool // the leader is comparing the versions of the app
	responseTimes responseTimes
	beforeRelease core.LatestRequests // only TakeResponses uses it
}

// pool is an immutable view of a routing.Backend, prepared for selecting targets.
type pool struct {
	*routing.Backend
	isUDP    bool
	appLoad  *atomic.Int64
	members  []*member          // parallel to Targets
	groups   [2]group           // the members that are up, indexed by stableGroup and canaryGroup
	byCookie map[string]*member // the members that are up; nil unless Sticky is set
	versions map[versionKey]*counters
	split    uint64 // a checksum of the members that are up and of the canary's percentage
	// hasGuests is set if a member belongs to another app than the backend does.
	hasGuests bool
}

const stableGroup, canaryGroup = 0, 1

type versionKey struct {
	app     core.PathID
	version string
}

// member combines a target's entry in the current routing table with its runtime state.
type member struct {
	spec *routing.Target
	*target
	version *counters
	warmAt  time.Time // the end of the warm-up; zero until the instance has been up
}

func newBackend(p *Proxy) *backend {
	b := &backend{proxy: p, queue: newQueue()}
	b.pool.Store(&pool{Backend: &routing.Backend{}})
	// Each gateway starts at a random position, so that the gateways do not all send their first request to the same
	// target.
	for i := range b.positions {
		b.positions[i].Store(uint64(rand.Uint32()))
	}
	return b
}

// update replaces the pool if spec has changed. UDP targets cannot be probed, so their Unreachable flag is ignored.
func (b *backend) update(spec *routing.Backend, appLoad *atomic.Int64, udp bool) {
	old := b.pool.Load()
	if old.Backend == spec {
		return
	}

	leftover := make(map[targetKey]*member, len(old.members))
	for _, m := range old.members {
		leftover[m.key] = m
	}

	next := &pool{Backend: spec, isUDP: udp, appLoad: appLoad, versions: map[versionKey]*counters{}}
	if spec.Sticky {
		next.byCookie = map[string]*member{}
	}

	if spec.Canary != nil {
		next.split = uint64(spec.Canary.Percent)
	}

	members := make([]member, len(spec.Targets))
	next.members = make([]*member, 0, len(members))
	for i := range spec.Targets {
		m := &members[i]
		m.spec = &spec.Targets[i]
		key := newTargetKey(spec, m.spec)
		if leftover[key] != nil {
			m.target = leftover[key].target
		} else {
			m.target = newTarget(b.proxy, key)
			m.serverTimeout = spec.ServerTimeout
		}
		m.inheritWarmUp(leftover[key])
		delete(leftover, key)
		m.setUnreachable(m.spec.Unreachable && !udp)
		next.add(m, old)
	}

	for i := range next.groups {
		next.groups[i].computeStride()
	}

	b.pool.Store(next)
	b.markUnread(allReaders)
	for _, removed := range leftover {
		removed.retire()
		b.proxy.trackDraining(removed, !udp)
	}
	for _, m := range next.members {
		b.proxy.trackDraining(m, !udp && m.spec.State != routing.Up)
	}
	b.queue.wake()
}

func (p *pool) add(m *member, old *pool) {
	key := versionKey{m.spec.App, m.spec.Version}
	if p.versions[key] == nil {
		p.versions[key] = old.versions[key]
		if p.versions[key] == nil {
			p.versions[key] = new(counters)
		}
	}

	m.version = p.versions[key]
	p.members = append(p.members, m)
	p.hasGuests = p.hasGuests || m.spec.App != p.App

	if m.spec.State != routing.Up {
		return
	}
	p.groups[p.groupOf(m)].add(m)
	p.split += m.nameHash
	if p.Sticky {
		p.byCookie[m.cookie] = m
	}
}

func (p *pool) groupOf(m *member) int {
	if p.Canary != nil && m.spec.IsCanary {
		return canaryGroup
	}
	return stableGroup
}

func (p *pool) hasTargets() bool {
	return len(p.groups[stableGroup].members)+len(p.groups[canaryGroup].members) > 0
}

// serves reports whether the pool belongs to an app or contains one of that app's targets.
func (p *pool) serves(app core.PathID) bool {
	return p.App == app || slices.ContainsFunc(p.Targets, func(t routing.Target) bool { return t.App == app })
}

// allowsClient reports whether the backend's list of allowed networks permits a connection from addr.
func (p *pool) allowsClient(addr netip.Addr) bool {
	return !p.DenyAll && (len(p.AllowedNetworks) == 0 || containsAddr(p.AllowedNetworks, addr))
}

// retire stops the probes of a backend that was removed from the routing table.
func (b *backend) retire() {
	b.isRetired.Store(true)
	p := b.pool.Load()
	for _, m := range p.members {
		m.retire()
		b.proxy.trackDraining(m, !p.isUDP)
	}
}

// stickyCookieValue returns the cookie value that marathon-lb uses for a server name.
func stickyCookieValue(name string) string {
	sum := sha1.Sum([]byte(name))
	return hex.EncodeToString(sum[:5])
}

// selection holds the inputs for choosing a target for one request or connection.
type selection struct {
	// hashKey is the value that the "source", "uri" and "hdr" algorithms hash. If it is empty, these algorithms use
	// round robin.
	hashKey string
	cookie  string
	pinned  *target // the target to which the client has a private connection, or nil
	// isRandom makes the version unpredictable. With a fixed order, a client that alternates between two URLs would send each
	// URL to one version.
	isRandom bool

	tried      []*target  // in the current round
	assignment assignment // how the latest target was chosen
}

// connect acquires a target and passes it to the attempt function. After a dialError, it tries other targets, and then starts another
// round after a pause, because the app may be restarting. The caller must release a non-nil member even if connect also returns an error.
func (b *backend) connect(ctx context.Context, s *selection, attempt func(*member) error) (*member, error) {
	b.arrivals.add()
	m, err := b.acquire(ctx, s)
	if err != nil {
		return nil, err
	}

	limits := &b.proxy.limits
	deadline := time.Now().Add(limits.retryPeriod)
	for round := 1; ; {
		err := attempt(m)
		if !isDialError(err) || ctx.Err() != nil || time.Now().After(deadline) {
			return m, err
		}

		// Release this slot before acquiring the next one. Otherwise, two requests could wait for each other's slots.
		b.release(m)
		s.tried = append(s.tried, m.target)
		if len(s.tried) < targetsPerRound {
			if m, _ = b.acquire(ctx, s); m != nil {
				continue
			}
		}

		// A silent target may only have a full backlog, so it gets the whole period.
		isExhausted := round >= refusedRounds && !errors.Is(err, os.ErrDeadlineExceeded)
		if isExhausted || !ctxtime.Sleep(ctx, limits.retryPause) {
			return nil, err
		}

		round++
		s.tried = s.tried[:0]
		if m, _ = b.acquire(ctx, s); m == nil {
			return nil, err
		}
	}
}

// tryAcquire is like acquire but does not wait. It uses a target in backoff only if no other target is available.
func (b *backend) tryAcquire(s *selection) (*member, error) {
	p := b.pool.Load()
	for _, lastResort := range [...]bool{false, true} {
		isCandidate := func(m *member) bool {
			isInBackoff := m.failed.Load()
			if isInBackoff && (!lastResort || m.unreachable.Load()) {
				return false
			}
			return !slices.Contains(s.tried, m.target)
		}

		for {
			g := b.chooseGroup(p, s.isRandom, isCandidate)
			if g < 0 {
				break
			}

			m := b.chooseMember(p, g, s, isCandidate)
			if m == nil || !m.hasFreeSlot(p.MaxConns) {
				return nil, errTargetsBusy
			}
			if !m.tryAcquireSlot(p.MaxConns) {
				continue
			}
			if b.pool.Load() != p { // The update may have found the target idle, which allows the leader to kill it.
				b.release(m)
				return b.tryAcquire(s)
			}

			// The mark follows the slot, because a reader keeps the backend marked only if it finds a slot in use.
			b.markUnread(allReaders)
			return m, nil
		}
	}
	return nil, errNoTargets
}

// chooseMember returns the member that the client has named, or else a member of group g with a free slot. It returns nil if
// there is neither. It sets s.assignment.
func (b *backend) chooseMember(p *pool, g int, s *selection, isCandidate func(*member) bool) *member {
	named := p.stickyMember(s.cookie, isCandidate)
	if named == nil && s.pinned != nil {
		named = p.pinnedMember(s.pinned, isCandidate)
	}
	if named != nil {
		s.assignment = assignedByClient
		return named
	}

	// With a canary weight, the group has already decided the version, and the hash chooses only among its instances.
	s.assignment = assignedFreely
	if s.hashKey != "" && p.Canary == nil {
		s.assignment = assignedByHash
	}

	isUsable := func(m *member) bool { return isCandidate(m) && m.hasFreeSlot(p.MaxConns) }
	if s.isRandom && s.hashKey == "" && len(p.versions) > 1 {
		return p.groups[g].pickRandomVersion(p.Balance, &b.positions[g], isUsable)
	}
	return p.groups[g].pick(p.Balance, s.hashKey, &b.positions[g], isUsable)
}

func (b *backend) release(m *member) {
	m.active.Add(-1)
	b.queue.wake()
}

// chooseGroup returns stableGroup or canaryGroup for the next request, or -1 if neither group has a candidate.
func (b *backend) chooseGroup(p *pool, isRandom bool, isCandidate func(*member) bool) int {
	order := [...]int{stableGroup, canaryGroup}
	if p.Canary != nil && b.nextPercentile(isRandom) < p.Canary.Percent {
		slices.Reverse(order[:])
	}

	for _, g := range order {
		if g == canaryGroup && p.Canary != nil && p.Canary.Percent == 0 {
			continue // The version was excluded from all traffic, so it is not a fallback either.
		}
		if slices.ContainsFunc(p.groups[g].members, isCandidate) {
			return g
		}
	}
	return -1
}

// nextPercentile returns a number from 0 to 99 that decides whether a request goes to the canary.
func (b *backend) nextPercentile(isRandom bool) int {
	if isRandom {
		return rand.IntN(100)
	}

	// Because 61 is coprime to 100, each number occurs once in every 100 requests, so the canary gets exactly its percentage.
	// The large step spreads the canary's requests evenly over those 100 requests.
	return int(b.canaryCounter.Add(1) * 61 % 100)
}

// stickyMember returns the member that a sticky cookie identifies, or nil if that member does not exist or is not a
// candidate. It also returns nil if the member's version is set to receive 0% of the traffic.
func (p *pool) stickyMember(cookie string, isCandidate func(*member) bool) *member {
	m := p.byCookie[cookie]
	if m == nil || !isCandidate(m) || p.isVersionExcluded(m) {
		return nil
	}
	return m
}

// pinnedMember is like stickyMember for the target of a private connection.
func (p *pool) pinnedMember(t *target, isCandidate func(*member) bool) *member {
	for _, m := range p.members {
		isPinnedAndUp := m.target == t && m.spec.State == routing.Up
		if isPinnedAndUp && isCandidate(m) && !p.isVersionExcluded(m) {
			return m
		}
	}
	return nil
}

// isVersionExcluded reports whether the member's version is set to receive 0% of the traffic. The stable version is not excluded
// while no canary is up, because it then serves as the fallback.
func (p *pool) isVersionExcluded(m *member) bool {
	if p.Canary == nil {
		return false
	}
	if m.spec.IsCanary {
		return p.Canary.Percent == 0
	}
	return p.Canary.Percent == 100 && len(p.groups[canaryGroup].members) > 0
}

// selectionFor returns the selection for a TCP connection or UDP session. These have no path or headers, so "source" is
// the only hash algorithm that applies.
func (p *pool) selectionFor(client netip.Addr) *selection {
	if p.Balance == "source" {
		return &selection{hashKey: client.String()}
	}
	return &selection{}
}

// finish records the result of a request or connection, and releases the connection slot of m. If no target was
// acquired, m is nil.
func (b *backend) finish(m *member, r result) {
	b.record(m, r)
	if m != nil {
		b.release(m)
	}
}

// record adds a result to the counters of m, or to the backend's own counters if m is nil.
func (b *backend) record(m *member, r result) {
	if m == nil {
		b.local.record(r)
	} else {
		m.usage().counters.record(r)
		m.version.record(r)
	}
	b.markUnread(allReaders)
}
