package machine

import "stadion/core"

// UpdateAlerts stores the decisions of the alert controller, and publishes an event for each alert that starts or
// resolves. Applying it twice has no further effect. It has no result.
type UpdateAlerts struct {
	Put              []*core.Alert
	Remove           []string // keys of alerts
	PutDeliveries    []*core.AlertDelivery
	RemoveDeliveries []core.Receiver
}

func (UpdateAlerts) command() {}

func (m *Machine) updateAlerts(c UpdateAlerts) {
	for _, key := range c.Remove {
		if a, wasFiring := m.state.RemoveAlert(key); wasFiring {
			m.publish(core.EventAlertEnded, a.Path, a)
		}
	}

	for _, a := range c.Put {
		if isNew := m.state.PutAlert(a); isNew {
			m.publish(core.EventAlertStarted, a.Path, a)
		}
	}

	for _, receiver := range c.RemoveDeliveries {
		m.state.RemoveAlertDelivery(receiver)
	}

	for _, d := range c.PutDeliveries {
		m.state.PutAlertDelivery(d)
	}
}

// recordLostAgent records that an agent was lost, unless the agent is drained. A drained agent is expected to be shut
// down, so it is normal for its remaining instances to become unreachable.
func (m *Machine) recordLostAgent(agentID string) {
	if m.state.Drain(agentID) == nil {
		m.state.SetAgentLost(agentID, m.now)
	}
}
