package gateway

import (
	"cmp"
	"context"
	"errors"
	"hash/crc32"
	"slices"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"stadion/core/tcpprobe"
	"stadion/marathonapi/routing"
)

const (
	// maxWatchedBackends and maxWatchedTargets (of each backend) limit the probes of one round.
	maxWatchedBackends = 32
	maxWatchedTargets  = 8
	// minVanishedPercent keeps the crash of one app among many from failing the health check.
	minVanishedPercent = 10
)

var errLeftBehind = errors.New("the gateway is cut off from most servers, and tasks in its routes have been replaced since")

// partition finds out whether the cluster continues without the gateway. If the gateway is on the smaller side of a network
// partition, the leader on the other side still releases apps, and the gateway's routes to those apps lead nowhere.
//
// The gateway cannot see that leader, and it must keep serving if there is none. It therefore requires two signs. The machines
// of most servers are silent, and apps have since lost all of their tasks, which the crash of a single task does not explain.
//
// Only one goroutine may call probe.
type partition struct {
	log *zap.Logger
	// hasResponded contains the names of the backends that have accepted a connection since the servers fell silent.
	hasResponded map[string]bool
	isLeftBehind atomic.Bool
}

// probe updates the result. It takes the addresses of the servers, or nil while the gateway follows a leader. It calls
// backends only if most servers are silent.
func (p *partition) probe(ctx context.Context, servers []string, backends func() []watchedBackend) {
	if !isMajoritySilent(ctx, servers) {
		p.hasResponded = nil
		p.isLeftBehind.Store(false)
		return
	}

	vanished := p.countVanished(ctx, backends())
	isLeftBehind := vanished > 0 && 100*vanished >= minVanishedPercent*len(p.hasResponded)
	if wasLeftBehind := p.isLeftBehind.Swap(isLeftBehind); isLeftBehind && !wasLeftBehind {
		p.log.Error("the gateway is cut off from most servers and its routes are outdated; check its network and the firewalls",
			zap.Int("backends_without_tasks", vanished))
	}
}

// err returns the reason why a load balancer should avoid the gateway, or nil.
func (p *partition) err() error {
	if p.isLeftBehind.Load() {
		return errLeftBehind
	}
	return nil
}

// isMajoritySilent reports whether the machines of most servers do not respond. The loss of a single machine never counts,
// because that is more likely than a partition.
func isMajoritySilent(ctx context.Context, servers []string) bool {
	silent := tcpprobe.CountSilent(ctx, servers, probeTimeout)
	return silent > 1 && silent > len(servers)/2
}

// countVanished probes the backends, and returns how many of them have responded before but no longer do.
func (p *partition) countVanished(ctx context.Context, watched []watchedBackend) (vanished int) {
	responds := make([]bool, len(watched))
	var probes sync.WaitGroup
	for i, backend := range watched {
		probes.Go(func() { responds[i] = tcpprobe.Any(ctx, backend.addresses, probeTimeout) != "" })
	}
	probes.Wait()

	hasResponded := map[string]bool{}
	for i, backend := range watched {
		switch {
		case responds[i]:
			hasResponded[backend.name] = true
		case p.hasResponded[backend.name]:
			hasResponded[backend.name] = true
			vanished++
		}
	}
	p.hasResponded = hasResponded
	return vanished
}

// watchedBackend is a backend with the addresses of some of its tasks.
type watchedBackend struct {
	name      string
	addresses []string
}

// listWatched returns a sample of the backends that have several tasks. The same routes always have the same sample.
func listWatched(backends []*routing.Backend) (watched []watchedBackend) {
	// The hash spreads the sample over the groups of apps.
	hash := func(backend *routing.Backend) uint32 { return crc32.ChecksumIEEE([]byte(backend.Name)) }
	sorted := slices.SortedFunc(slices.Values(backends), func(a, b *routing.Backend) int { return cmp.Compare(hash(a), hash(b)) })

	for _, backend := range slices.Compact(sorted) {
		targets := listTargets([]*routing.Backend{backend})
		if len(targets) < 2 {
			continue
		}

		watched = append(watched, watchedBackend{backend.Name, addressesOf(targets[:min(len(targets), maxWatchedTargets)])})
		if len(watched) == maxWatchedBackends {
			break
		}
	}
	return watched
}
