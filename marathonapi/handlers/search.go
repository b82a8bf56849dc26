package handlers

import (
	"reflect"
	"sync"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/gateway/agentfeed"
	"stadion/marathonapi/routing"
	"stadion/marathonapi/status/reach"
	"stadion/marathonapi/status/search"
	"stadion/marathonapi/types"
)

// searchCache holds the routes of the apps and pods, which are too slow to compute for each request. Each map has at most one entry
// for each of them.
type searchCache struct {
	mu          sync.Mutex
	term        int64
	treeVersion core.Timestamp

	declared map[core.PathID][]routing.Match // of treeVersion

	resolver     *reach.Resolver        // nil until a search needs it
	revisions    map[core.PathID]uint64 // of the apps and pods in resolver
	gateways     []*types.GatewayServices
	isIncomplete bool
}

// parseSearch parses the parameter q of a list of apps.
func (s *Server) parseSearch(r *request, cluster *reach.Cluster) (*search.Query, error) {
	return search.Parse(r.QueryParam("q"), search.Scope{
		View:       &r.snap.View,
		CanView:    r.mayView,
		CanViewJob: r.mayViewJobKey,
		Resolve: func(a routing.Address) ([]reach.Destination, string) {
			return s.searchCache.resolve(r.snap, cluster, a)
		},
		DeclaredRoutes: func(spec core.RunSpec) []routing.Match { return s.searchCache.declaredRoutes(r.snap, spec) },
	})
}

// lock locks the cache, and drops the parts that are invalid for snap. The caller must unlock c.mu.
func (c *searchCache) lock(snap *state.Snapshot) {
	c.mu.Lock()
	if c.term != snap.Term { // Each term has its own revisions.
		c.term, c.declared, c.resolver = snap.Term, nil, nil
	}
	if c.declared == nil || c.treeVersion != snap.TreeVersion() {
		c.treeVersion, c.declared = snap.TreeVersion(), map[core.PathID][]routing.Match{}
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

// resolve implements search.Scope.Resolve.
func (c *searchCache) resolve(snap *state.Snapshot, cluster *reach.Cluster, a routing.Address) ([]reach.Destination, string) {
	c.lock(snap)
	defer c.mu.Unlock()

	hasSameGateways := c.isIncomplete == cluster.IsIncomplete && reflect.DeepEqual(c.gateways, cluster.Gateways)
	if c.resolver == nil || !hasSameGateways {
		c.resolver, c.revisions = cluster.NewResolver(), map[core.PathID]uint64{}
		c.gateways, c.isIncomplete = cluster.Gateways, cluster.IsIncomplete
	}

	c.updateResolver(snap)
	return c.resolver.Resolve(a), c.resolver.Caveat
}

// updateResolver passes the apps and pods that have changed or were deleted to the resolver.
func (c *searchCache) updateResolver(snap *state.Snapshot) {
	count := 0
	for spec, revision := range snap.SpecRevisions(core.Root) {
		count++
		if known, exists := c.revisions[spec.SpecID()]; !exists || known != revision {
			c.resolver.SetApp(agentfeed.RoutingState(snap, spec))
			c.revisions[spec.SpecID()] = revision
		}
	}
	if count == len(c.revisions) {
		return
	}

	for id := range c.revisions {
		if _, exists := snap.Spec(id); !exists {
			c.resolver.RemoveApp(id)
			delete(c.revisions, id)
		}
	}
}
