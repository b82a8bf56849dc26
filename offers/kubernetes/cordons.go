package kubernetes

import (
	"maps"
	"slices"

	"stadion/offers"
)

// recordCordon records whether a node is cordoned. The scheduler then replaces the only instance of an app without waiting
// for its eviction.
func (c *cluster) recordCordon(name string, isCordoned bool) {
	if isCordoned == c.cordons[name] {
		return
	}

	if isCordoned {
		c.cordons[name] = true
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
