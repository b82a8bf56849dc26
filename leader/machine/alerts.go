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
			m.recordResolvedAlert(*a)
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

// recordResolvedAlert keeps an alert for the history.
func (m *Machine) recordResolvedAlert(a core.Alert) {
	a.Summary, a.Receivers = truncateMiddle(a.Summary), nil
	m.state.AddHistoryRecord(core.HistoryRecord{Topic: core.TopicAlerts, At: m.now, Action: core.RecordResolved, Alert: &a})
}

// recordLostAgent records that an agent was lost, unless the agent is drained. A drained agent is expected to be shut
// down, so it is normal for its remaining instances to become unreachable.
func (m *Machine) recordLostAgent(id, host string) {
	if m.state.Drain(id) != nil {
		return
	}

	// Each instance on the agent reports the loss.
	if !m.state.IsAgentLost(id) {
		m.recordAgentEvent(id, host, core.RecordLost, core.Author{})
	}
	m.state.SetAgentLost(id, m.now)
}

func (m *Machine) recordAgentEvent(id, host string, action core.RecordAction, by core.Author) {
	m.state.AddHistoryRecord(core.HistoryRecord{Topic: core.TopicAgents, At: m.now, By: by, Action: action, Name: host, AgentID: id})
}
