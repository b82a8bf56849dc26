package proxy

import (
	"maps"
	"slices"

	"stadion/core"
)

// hasRequests reports whether the target is serving an HTTP request. Streams do not count, because they rarely finish before
// the app closes them, and waiting for them would only prolong the restart of a database.
func (t *target) hasRequests() bool { return t.active.Load() > t.streams.Load() }

// trackDraining records whether a member that receives no new requests still has running ones. The caller holds socketsMu.
func (p *Proxy) trackDraining(m *member, shouldDrain bool) {
	if !shouldDrain {
		delete(p.draining, m.target)
	} else if m.spec.Instance != "" && m.hasRequests() {
		p.draining[m.target] = m.spec.Instance
	}
}

// DrainingInstances returns the sorted IDs of the instances that have left the routes and are still serving HTTP requests.
// It must be called periodically, because it also releases the targets that have become idle.
func (p *Proxy) DrainingInstances() []core.InstanceID {
	p.socketsMu.Lock()
	defer p.socketsMu.Unlock()
	maps.DeleteFunc(p.draining, func(t *target, _ core.InstanceID) bool { return !t.hasRequests() })
	return slices.Compact(slices.Sorted(maps.Values(p.draining)))
}
