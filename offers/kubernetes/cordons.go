package kubernetes

import (
	"maps"
	"slices"
	"time"

	"stadion/offers"
)

// maxEvictionDelay is how long a disruption budget may keep the only pod of an app on a cordoned node. Without a limit,
// an app whose replacement fits nowhere would block the node's maintenance forever.
const maxEvictionDelay = 5 * time.Minute

// recordCordon records whether a node is cordoned. "kubectl drain" cordons a node first, and an eviction that a budget
// rejects leaves no trace, so the cordon is the only sign that the node's pods have to move.
func (c *cluster) recordCordon(name string, isCordoned bool, now time.Time) {
	_, wasCordoned := c.cordons[name]
	if isCordoned == wasCordoned {
		return
	}
	if isCordoned {
		c.cordons[name] = now
	} else {
		delete(c.cordons, name)
	}
	if c.connected {
		c.emit(offers.Cordons{AgentIDs: c.cordonedNodes()})
	}
}

// cordonedNodes returns the sorted names of the cordoned nodes.
func (c *cluster) cordonedNodes() []string {
	return slices.Sorted(maps.Keys(c.cordons))
}

// overdueOwners returns the names of the PodTemplates that own a pod on a node that has been cordoned for
// maxEvictionDelay.
func (c *cluster) overdueOwners(now time.Time) map[string]bool {
	owners := make(map[string]bool)
	for name, since := range c.cordons {
		if now.Sub(since) < maxEvictionDelay {
			continue
		}
		for _, p := range c.nodes[name].ownPods {
			if p.observed != nil && p.usesResources() {
				owners[p.observed.owner.Value()] = true
			}
		}
	}
	return owners
}
