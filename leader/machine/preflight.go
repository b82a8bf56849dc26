package machine

import (
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/observed"
	"stadion/offers"
)

// A preflight is a dry run of a launch, which shows whether an engine's admission control would reject the instance. The machine
// requests it with the call offers.Preflight, and the engine responds with the event offers.PreflightResult.

const (
	// preflightRefreshMs is the age at which a result is requested again when it is used. It applies until the response arrives.
	preflightRefreshMs = 10000
	// preflightLifetimeMs is the age at which a preflight is discarded. A request that got no response is then sent again.
	preflightLifetimeMs = 60000
	// maxPreflights limits the number of preflights. Further releases wait until some of them have been discarded.
	maxPreflights = 20000
)

// requestPreflight requests a dry run of a version, unless its engine has none, or a request is pending or recent.
func (m *Machine) requestPreflight(spec core.RunSpec) {
	engine := observed.LaunchEngine(&m.state.View, &m.cfg.Offers, spec)
	if !m.cfg.Offers.HasPreflight(engine) {
		return
	}

	config := core.ConfigRefOf(spec)
	preflight, exists := m.state.Preflight(config)
	isRecent := exists && m.now < preflight.RequestedAt+preflightRefreshMs
	exceedsLimit := !exists && m.state.PreflightCount() >= maxPreflights
	if preflight.IsPending || isRecent || exceedsLimit {
		return
	}

	preflight.Config = config
	preflight.RequestedAt = m.now
	preflight.IsPending = true
	m.state.SetPreflight(preflight)
	m.call(m.connection(engine), offers.Preflight{Spec: spec})
}

// handlePreflightResult records the response to a preflight, and reconciles the spec if the response is news.
func (m *Machine) handlePreflightResult(result offers.PreflightResult) {
	before, exists := m.state.Preflight(result.Config)
	if !exists {
		return
	}

	m.state.SetPreflight(state.Preflight{
		Config:      result.Config,
		Rejection:   result.Rejection,
		RequestedAt: before.RequestedAt,
		IsKnown:     true,
	})
	if !before.IsKnown || before.Rejection != result.Rejection {
		m.markDirty(result.Config.Spec)
	}
}

// sweepPreflights discards the preflights that have reached their lifetime.
func (m *Machine) sweepPreflights() {
	for _, preflight := range slices.Collect(m.state.Preflights()) {
		if m.now >= preflight.RequestedAt+preflightLifetimeMs {
			m.state.DropPreflight(preflight.Config)
		}
	}
}
