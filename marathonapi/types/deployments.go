package types

import "stadion/core"

// DeploymentRef refers to a deployment by its ID.
type DeploymentRef struct {
	ID string `json:"id"`
}

// Deployment is a running or failed deployment, as listed by GET /v2/deployments.
type Deployment struct {
	ID             string          `json:"id"`
	Version        core.Timestamp  `json:"version"`
	AffectedApps   []core.PathID   `json:"affectedApps"`
	AffectedPods   []core.PathID   `json:"affectedPods"`
	Steps          []core.WireStep `json:"steps"`
	CurrentActions []CurrentAction `json:"currentActions"`
	CurrentStep    int             `json:"currentStep"` // counted from 1
	TotalSteps     int             `json:"totalSteps"`
	Failure        string          `json:"failure,omitempty"` // why its release failed; only with embed=stall
	Stall          map[string]any  `json:"stall,omitempty"`   // only with embed=stall
	// Weights maps each app or pod whose canaries are waiting for promotion to the percentage of traffic that the
	// canaries receive. It is present only with embed=weight.
	Weights map[core.PathID]int `json:"weights,omitempty"`
}

// CurrentAction is an action of a deployment's current step.
type CurrentAction struct {
	core.WireAction
	Readiness []ReadinessResult `json:"readinessCheckResults"`
}
