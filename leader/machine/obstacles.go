package machine

import (
	"stadion/core"
	"stadion/core/ordered"
	"stadion/leader/observed"
	"stadion/offers"
)

// canRelease is like canLaunch, but also waits for the engine's admission control and for reservations to grow,
// because working instances are at stake.
func (m *Machine) canRelease(spec core.RunSpec) bool {
	if !m.canLaunch(spec) {
		return false
	}

	if observed.IsPreflightMissing(&m.state.View, &m.cfg.Offers, spec) {
		m.recheckLater(spec.SpecID()) // The request may get no response.
		return false
	}
	return observed.FindUndersized(&m.state.View, &m.cfg.Offers, spec) == nil
}

// canLaunch reports whether nothing is known to prevent the launch of a version. It must be true before an instance is
// stopped in favor of that version. If it is false, the spec is reconciled again later.
func (m *Machine) canLaunch(spec core.RunSpec) bool {
	id := spec.SpecID()
	reason, _ := observed.LaunchObstacle(&m.state.View, &m.cfg.Offers, spec)

	// Request the facts that the next decision needs.
	switch reason {
	case "", "admission":
		m.requestPreflight(spec)
	case "secret": // There may be no waiting instance that would request the secrets.
		need := &offers.Need{Spec: spec, Compiled: offers.Compile(&m.cfg.Offers, spec)}
		planner{m}.RequestSecrets(&core.Instance{Spec: id}, need)
	}

	if reason != "" || m.isRetryingRole(spec) {
		m.recheckLater(id)
		return false
	}
	return true
}

// isRetryingRole reports whether the rejected role of a spec has just been sent again, so that the master may not have
// responded yet.
func (m *Machine) isRetryingRole(spec core.RunSpec) bool {
	s, isKnown := ordered.Get(&m.connection(m.cfg.Offers.EngineOf(spec)).roles, spec.SpecRole())
	return isKnown && s.retryAfter <= m.now && m.now < s.retryAfter+confirmTimeoutMs
}

// recheckLater reconciles a spec that cannot launch as soon as an obstacle may have disappeared, or after actionRecheckMs.
func (m *Machine) recheckLater(id core.PathID) {
	m.specs.unlaunchable.Insert(id)
	m.timers.setIfEarlier(timerSpec, string(id), m.now+actionRecheckMs)
}

// recheckUnlaunchable reconciles the specs for which canLaunch was false, because an obstacle may have disappeared.
func (m *Machine) recheckUnlaunchable() {
	for _, id := range m.specs.unlaunchable.Keys() {
		m.markDirty(id)
	}
}
