package machine

import (
	"stadion/core"
	"stadion/leader/observed"
	"stadion/offers"
)

// preflightRecheckMs is the interval at which a deployment checks for the response of an engine's admission control.
const preflightRecheckMs = 100

// canRelease is like canLaunch, but also waits for the engine's admission control, because working instances are at stake.
func (m *Machine) canRelease(spec core.RunSpec) bool {
	isPending := observed.IsPreflightPending(&m.state.View, &m.cfg.Offers, spec) // first, because the response can arrive at any time
	if !m.canLaunch(spec) {
		return false
	}
	if isPending {
		m.timers.setIfEarlier(timerSpec, string(spec.SpecID()), m.now+preflightRecheckMs)
	}
	return !isPending
}

// canLaunch reports whether nothing is known to prevent the launch of a version. It must be true before an instance is
// stopped in favor of that version. If it is false, the spec is reconciled again later.
func (m *Machine) canLaunch(spec core.RunSpec) bool {
	id := spec.SpecID()
	reason, _ := observed.LaunchObstacle(&m.state.View, &m.cfg.Offers, spec)
	if reason == "" && !m.isRetryingRole(spec) {
		return true
	}
	if reason == "secret" { // There may be no waiting instance that would request the secrets.
		planner{m}.RequestSecrets(&core.Instance{Spec: id}, &offers.Need{Spec: spec, Compiled: offers.Compile(&m.cfg.Offers, spec)})
	}
	m.specs.unlaunchable.Insert(id)
	m.timers.setIfEarlier(timerSpec, string(id), m.now+actionRecheckMs)
	return false
}

// isRetryingRole reports whether the rejected role of a spec has just been sent again, so that the master may not have
// responded yet.
func (m *Machine) isRetryingRole(spec core.RunSpec) bool {
	s, isKnown := m.connection(m.cfg.Offers.EngineOf(spec)).roles.Get(spec.SpecRole())
	return isKnown && s.retryAfter <= m.now && m.now < s.retryAfter+confirmTimeoutMs
}

// recheckUnlaunchable reconciles the specs for which canLaunch was false, because an obstacle may have disappeared.
func (m *Machine) recheckUnlaunchable() {
	for _, id := range m.specs.unlaunchable.Keys() {
		m.markDirty(id)
	}
}
