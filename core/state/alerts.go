package state

import (
	"iter"
	"time"

	"stadion/core"
	"stadion/core/ordered"
)

// TableAlert holds the firing alerts. The alert controller limits their number.
var TableAlert = declareTable("alerts", schema[*core.Alert]{
	key:  (*core.Alert).Key,
	load: func(s *State, key string, a *core.Alert) { ordered.Put(&s.alerts, key, a) },
	rows: func(v *View, add func(string, *core.Alert)) { addAll(&v.alerts, add) },
})

// TableAlertDelivery holds the delivery state of alerts, by receiver. The alert controller limits the number of rows.
var TableAlertDelivery = declareTable("alert-deliveries", schema[*core.AlertDelivery]{
	key:  func(d *core.AlertDelivery) string { return string(d.Receiver) },
	load: func(s *State, _ string, d *core.AlertDelivery) { ordered.Put(&s.alertDeliveries, d.Receiver, d) },
	rows: func(v *View, add func(string, *core.AlertDelivery)) { addAll(&v.alertDeliveries, add) },
})

// Alerts iterates over the firing alerts, ordered by key.
func (v *View) Alerts() iter.Seq[*core.Alert] { return valuesWithPrefix(&v.alerts, "") }

// Alert returns the firing alert of an app or pod with the given name.
func (v *View) Alert(name core.AlertName, spec core.PathID) (*core.Alert, bool) {
	return ordered.Get(&v.alerts, (&core.Alert{Name: name, Path: spec}).Key())
}

// AlertCount returns the number of firing alerts.
func (v *View) AlertCount() int { return ordered.Len(&v.alerts) }

// PutAlert stores a firing alert, and reports whether it is new.
func (s *State) PutAlert(a *core.Alert) (isNew bool) {
	_, isReplaced := ordered.Put(&s.alerts, a.Key(), a)
	s.record(TableAlert, a.Key(), a)
	return !isReplaced
}

// RemoveAlert deletes the alert with the given key and returns it. It returns false if the alert was not firing.
func (s *State) RemoveAlert(key string) (*core.Alert, bool) {
	a, wasFiring := ordered.Delete(&s.alerts, key)
	if wasFiring {
		s.record(TableAlert, key, nil)
	}
	return a, wasFiring
}

// AlertDeliveries iterates over the delivery states, ordered by receiver.
func (v *View) AlertDeliveries() iter.Seq[*core.AlertDelivery] {
	return valuesWithPrefix(&v.alertDeliveries, "")
}

// PutAlertDelivery stores the delivery state of a receiver.
func (s *State) PutAlertDelivery(d *core.AlertDelivery) {
	ordered.Put(&s.alertDeliveries, d.Receiver, d)
	s.record(TableAlertDelivery, string(d.Receiver), d)
}

// RemoveAlertDelivery deletes the delivery state of a receiver.
func (s *State) RemoveAlertDelivery(receiver core.Receiver) {
	if _, had := ordered.Delete(&s.alertDeliveries, receiver); had {
		s.record(TableAlertDelivery, string(receiver), nil)
	}
}

const (
	// LostAgentRetention is how long an agent that does not return counts as lost.
	LostAgentRetention = 30 * time.Minute
	maxLostAgents      = 50_000
)

// LostAgents iterates over the IDs of the agents whose tasks became unreachable in this term, with the time of the
// loss. This information cannot be derived from the instances, because most instances are expunged as soon as they are
// unreachable. The result may include entries that are older than LostAgentRetention and have not been removed yet.
func (v *View) LostAgents() iter.Seq2[string, core.Timestamp] {
	return entriesWithPrefix(&v.lostAgents, "")
}

// IsAgentLost reports whether an agent is among the LostAgents.
func (v *View) IsAgentLost(agentID string) bool {
	_, isLost := ordered.Get(&v.lostAgents, agentID)
	return isLost
}

// SetAgentLost records that an agent was lost, unless the limit of lost agents has been reached.
func (s *State) SetAgentLost(agentID string, at core.Timestamp) {
	if ordered.Len(&s.lostAgents) < maxLostAgents {
		ordered.Put(&s.lostAgents, agentID, at)
	}
}

// DropLostAgent stops counting an agent as lost.
func (s *State) DropLostAgent(agentID string) {
	if _, isLost := ordered.Get(&s.lostAgents, agentID); isLost {
		ordered.Delete(&s.lostAgents, agentID)
	}
}

// ExpireLostAgents drops the agents that have been lost for LostAgentRetention.
func (s *State) ExpireLostAgents(now core.Timestamp) {
	for _, id := range ordered.Keys(&s.lostAgents) {
		if at, _ := ordered.Get(&s.lostAgents, id); now.Sub(at) >= LostAgentRetention {
			ordered.Delete(&s.lostAgents, id)
		}
	}
}
