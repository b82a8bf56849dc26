package machine

import (
	"stadion/core"
	"stadion/deployments"
)

// recheckOutdated marks a spec as dirty and requests a new count of its outdated instances (see settleOutdated).
func (m *Machine) recheckOutdated(id core.PathID) {
	m.specs.needsOutdatedCount[id] = true
	m.markDirty(id)
}

// settleOutdated counts the instances of a spec that run an old configuration although no deployment is replacing them.
// Such instances are left behind when a rollout is canceled or superseded by a forced change. The next PUT of the
// definition replaces them.
//
// The count is updated when a deployment is abandoned and at every periodic scale check. It is 0 while a deployment
// locks the spec.
func (m *Machine) settleOutdated(id core.PathID, locked bool) {
	hasStaleCount := locked && m.state.OutdatedCount(id) > 0
	if !m.specs.needsOutdatedCount[id] && !hasStaleCount {
		return
	}
	delete(m.specs.needsOutdatedCount, id)

	n := 0
	if spec, ok := m.state.Spec(id); ok && !locked {
		n = deployments.CountOutdated(spec, m.state.InstancesOf(id))
	}
	m.state.SetOutdated(id, n)
}
