package handlers

import (
	"reflect"
	"sync"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/agentfeed"
	"stadion/marathonapi/reach"
	"stadion/marathonapi/routing"
	"stadion/marathonapi/search"
	"stadion/marathonapi/types"
)

// A resolver is reused for resolverAgeFactor times as long as it took to compute, up to maxResolverAge. A small cluster thus always
// has current instances in its results, and an open page costs a large cluster little.
const (
	resolverAgeFactor = 20
	maxResolverAge    = 10 * time.Second
)

// searchCache holds the routes of one version of the tree, which are too slow to compute for each request. It has at most one entry
// for each app and pod, and one resolver.
type searchCache struct {
	mu          sync.Mutex
	term        int64
	treeVersion core.Timestamp

	declared map[core.PathID][]routing.Match

	resolver     *reach.Resolver // nil until a search needs it
	gateways     []*types.GatewayServices
	isIncomplete bool
	expiresAt    time.Time
}

// parseSearch parses the parameter q of a list of apps.
func (s *Server) parseSearch(r *request, cluster *reach.Cluster) (*search.Query, error) {
	return search.Parse(r.QueryParam("q"), search.Scope{
		View:           &r.snap.View,
		CanView:        r.mayView,
		CanViewJob:     r.mayViewJobKey,
		Resolver:       sync.OnceValue(func() *reach.Resolver { return s.searchCache.resolverFor(r.snap, cluster) }),
		DeclaredRoutes: func(spec core.RunSpec) []routing.Match { return s.searchCache.declaredRoutes(r.snap, spec) },
	})
}

// lock locks the cache, and empties it if it belongs to another tree than that of snap. The caller must unlock c.mu.
func (c *searchCache) lock(snap *state.Snapshot) {
	c.mu.Lock()
	if c.declared == nil || c.term != snap.Term || c.treeVersion != snap.TreeVersion() {
		c.term, c.treeVersion = snap.Term, snap.TreeVersion()
		c.declared, c.resolver = map[core.PathID][]routing.Match{}, nil
	}
}

func (c *searchCache) declaredRoutes(snap *state.Snapshot, spec core.RunSpec) []routing.Match {
	c.lock(snap)
	defer c.mu.Unlock()

	routes, isCached := c.declared[spec.SpecID()]
	if !isCached {
		for _, entrance := range routing.AllEntrances(routing.StateWithoutTasks(spec)) {
			routes = append(routes, entrance.Routes...)
		}
		c.declared[spec.SpecID()] = routes
	}
	return routes
}

func (c *searchCache) resolverFor(snap *state.Snapshot, cluster *reach.Cluster) *reach.Resolver {
	c.lock(snap)
	defer c.mu.Unlock()

	startedAt := time.Now()
	hasSameGateways := c.isIncomplete == cluster.IsIncomplete && reflect.DeepEqual(c.gateways, cluster.Gateways)
	if c.resolver != nil && hasSameGateways && startedAt.Before(c.expiresAt) {
		return c.resolver
	}

	var apps []*routing.AppState
	for spec := range snap.SpecsBelow(core.Root) {
		apps = append(apps, agentfeed.RoutingState(snap, spec))
	}

	c.resolver = cluster.NewResolver(apps)
	c.gateways, c.isIncomplete = cluster.Gateways, cluster.IsIncomplete
	c.expiresAt = time.Now().Add(min(resolverAgeFactor*time.Since(startedAt), maxResolverAge))
	return c.resolver
}
