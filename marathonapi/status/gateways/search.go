package gateways

import (
	"reflect"
	"sync"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/gateway/agentfeed"
	"stadion/marathonapi/routing"
	"stadion/marathonapi/status/reach"
	"stadion/marathonapi/types"
)

// SearchCache holds the routes of the apps and pods, which are too slow to compute for each request. Each map has at most one entry
// for each of them.
type SearchCache struct {
	mu          sync.Mutex
	term        int64
	treeVersion core.Timestamp

	declared map[core.PathID][]routing.Match // of treeVersion

	resolver     *reach.Resolver        // nil until a search needs it
	revisions    map[core.PathID]uint64 // of the apps and pods in resolver
	gateways     []*types.GatewayServices
	isIncomplete bool
}

// lock locks the cache, and drops the parts that are invalid for snap. The caller must unlock c.mu.
func (c *SearchCache) lock(snap *state.Snapshot) {
	c.mu.Lock()
	if c.term != snap.Term { // Each term has its own revisions.
		c.term, c.declared, c.resolver = snap.Term, nil, nil
	}
	if c.declared == nil || c.treeVersion != snap.TreeVersion() {
		c.treeVersion, c.declared = snap.TreeVersion(), map[core.PathID][]routing.Match{}
	}
}

// DeclaredRoutes returns the routes in the labels of a spec. The caller must not modify them.
func (c *SearchCache) DeclaredRoutes(snap *state.Snapshot, spec core.RunSpec) []routing.Match {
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

// Resolve implements search.Scope.Resolve.
func (c *SearchCache) Resolve(snap *state.Snapshot, cluster *reach.Cluster, a routing.Address) ([]reach.Destination, string) {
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
func (c *SearchCache) updateResolver(snap *state.Snapshot) {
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
