package gateways

import (
	"reflect"
	"slices"
	"sync"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/core/state"
	"stadion/marathonapi/gateway/agentfeed"
	"stadion/marathonapi/routing"
	"stadion/marathonapi/status/reach"
	"stadion/marathonapi/types"
)

// This file finds the routes that one app has taken from another. It builds the gateways' tables only for the apps that share a host.

// takenRoutesCache holds the results for the latest state. Each map has at most one entry for each app and pod.
type takenRoutesCache struct {
	mu          sync.Mutex
	term        int64
	treeVersion core.Timestamp
	hosts       map[core.PathID]declaredHosts // of treeVersion; it is replaced, but never modified
	sharers     []core.PathID                 // the apps and pods in hosts that share a host

	revisions []uint64 // of sharers, when taken was computed
	gateways  []*types.GatewayServices
	taken     map[core.PathID][]reach.TakenRoute
}

// declaredHosts lists the distinct hosts in the labels of one version of an app or pod.
type declaredHosts struct {
	spec  core.RunSpec
	hosts []string
}

// collectHosts returns the hosts of the apps and pods in a tree. It parses only the definitions that differ from the known ones.
func collectHosts(tree core.Tree, known map[core.PathID]declaredHosts) map[core.PathID]declaredHosts {
	all := make(map[core.PathID]declaredHosts, len(known))
	for spec := range tree.SpecsBelow(core.Root) {
		if !discovery.HasRoutingLabel(spec.SpecLabels()) {
			continue
		}

		declared := known[spec.SpecID()]
		if declared.spec != spec {
			declared = declaredHosts{spec: spec}
			for _, entrance := range routing.AllEntrances(routing.StateWithoutTasks(spec)) {
				for _, route := range entrance.Routes {
					declared.hosts = append(declared.hosts, route.Host)
				}
			}
			declared.hosts = slices.Compact(slices.Sorted(slices.Values(declared.hosts)))
		}
		all[spec.SpecID()] = declared
	}
	return all
}

// findSharers returns the sorted IDs of the apps and pods that have a host in common with another one.
func findSharers(all map[core.PathID]declaredHosts) (ids []core.PathID) {
	users := map[string]int{}
	for _, declared := range all {
		for _, host := range declared.hosts {
			users[host]++
		}
	}

	for id, declared := range all {
		if slices.ContainsFunc(declared.hosts, func(host string) bool { return users[host] > 1 }) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// current returns the routes that are taken in a snapshot. The caller must not modify the result.
func (c *takenRoutesCache) current(snap *state.Snapshot, cluster *reach.Cluster) map[core.PathID][]reach.TakenRoute {
	if len(cluster.Gateways) == 0 {
		return nil
	}

	c.mu.Lock()
	defer c.mu.Unlock()

	if c.hosts == nil || c.term != snap.Term || c.treeVersion != snap.TreeVersion() {
		c.term, c.treeVersion, c.hosts = snap.Term, snap.TreeVersion(), collectHosts(snap, c.hosts)
		c.sharers, c.taken = findSharers(c.hosts), nil
	}

	// The tasks matter too, because an app takes a route only once it has worked.
	revisions := make([]uint64, len(c.sharers))
	for n, id := range c.sharers {
		revisions[n] = snap.Revision(id)
	}
	if c.taken != nil && slices.Equal(revisions, c.revisions) && reflect.DeepEqual(c.gateways, cluster.Gateways) {
		return c.taken
	}

	var apps []*routing.AppState
	for _, id := range c.sharers {
		apps = append(apps, agentfeed.RoutingState(snap, c.hosts[id].spec))
	}
	c.revisions, c.gateways, c.taken = revisions, cluster.Gateways, cluster.FindTakenRoutes(apps)
	return c.taken
}

// uncoveredHosts returns the value of reach.RouteFacts.Uncovered.
func (g *Reports) uncoveredHosts(snap *state.Snapshot, now core.Timestamp) map[core.PathID][]string {
	g.lock(snap)
	defer g.mu.Unlock()

	hosts := map[core.PathID][]string{}
	for _, report := range g.byID {
		if now.Sub(report.receivedAt) >= core.GatewayTimeout {
			continue
		}
		for _, p := range report.problems {
			if p.UncoveredHost != "" {
				hosts[p.App] = append(hosts[p.App], p.UncoveredHost)
			}
		}
	}
	return hosts
}
