package types

import "stadion/core"

// AlertList is the response of GET /v2/alerts.
type AlertList struct {
	Page
	Enabled bool         `json:"enabled"` // whether the server evaluates alerts
	Alerts  []core.Alert `json:"alerts"`  // critical alerts first, then the newest first
}

// AlertConditions is the response of GET /v2/alerts/conditions. The alert controller derives the alerts from these
// conditions.
type AlertConditions struct {
	Conditions []AlertCondition `json:"conditions"`
	Stale      bool             `json:"stale,omitempty"` // etcd is unavailable, so the conditions may be out of date
	// Resolutions holds what is known about the subjects of firing alerts, by core.Alert.Key. It explains an alert that resolves now.
	Resolutions map[string]string `json:"resolutions,omitempty"`
}

// AlertCondition is a current problem, which may not have lasted long enough to fire an alert. The receivers of the
// embedded Alert come from the labels of the affected app, pod or job.
type AlertCondition struct {
	core.Alert
	Since      core.Timestamp `json:"since,omitzero"`       // when the problem began; omitted if that is not recorded
	ForSeconds int            `json:"forSeconds,omitempty"` // how long the problem must last before the alert fires
}
