package machine

import (
	"stadion/core"
	"stadion/core/format"
)

// strandedInstances holds the instances that run on an engine that this server is not configured for. The server can
// neither stop them nor notice their failure. It keeps their records, so that enabling the engine again loses nothing.
type strandedInstances struct {
	ids    map[core.InstanceID]bool
	engine core.Engine // the engine of those instances; with two engines, at most one can be missing
}

// isOnDisabledEngine reports whether an instance was placed on an engine that this server is not configured for.
func (m *Machine) isOnDisabledEngine(i *core.Instance) bool {
	return i.Agent != nil && !m.cfg.Offers.HasEngine(i.Agent.Engine)
}

// findStranded records the stranded instances of a loaded state. No instance can become stranded during a term.
func (m *Machine) findStranded(loaded []*core.Instance) {
	m.stranded.ids = make(map[core.InstanceID]bool)
	for _, i := range loaded {
		waitsForItsVolumes := i.Goal == core.GoalRunning && i.Reservation != nil
		if m.isOnDisabledEngine(i) && (i.IsLaunched() || waitsForItsVolumes) {
			m.stranded.ids[i.ID] = true
			m.stranded.engine = i.Agent.Engine
		}
	}

	m.warnOfStranded()
}

// warnOfStranded logs a warning if there are stranded instances.
func (m *Machine) warnOfStranded() {
	if n := len(m.stranded.ids); n > 0 {
		m.log(true, "", "%s", format.StrandedInstances(n, m.stranded.engine))
	}
}
