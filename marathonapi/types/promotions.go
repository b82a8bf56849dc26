package types

import "stadion/core"

// The paths of the routes that serve the promotion of a group.
const (
	CanariesPath = "/v2/status/canaries"
	PromotePath  = "/v2/releases/promote"
)

// MaxPromotions is the maximum number of promotions in a PromotionRequest.
const MaxPromotions = 1000

// GroupCanaries lists the running deployments with canaries that wait for a promotion in a group, newest first.
type GroupCanaries struct {
	Deployments []CanaryDeployment `json:"deployments"`
}

// CanaryDeployment is a deployment with canaries in a group.
type CanaryDeployment struct {
	Deployment *DeploymentStatus `json:"deployment"`
	// Members lists the candidates in the group. It is empty if the deployment has no others, and can be promoted as a whole.
	Members []CanaryMember `json:"members,omitempty"`
}

// CanaryMember is the part of a deployment that concerns one candidate.
type CanaryMember struct {
	Step      DeploymentStep  `json:"step"`
	Diagnosis *core.Diagnosis `json:"diagnosis,omitempty"`
}

// PromotionRequest is the body of a request to PromotePath. The server applies all promotions or none.
type PromotionRequest struct {
	Promotions []Promotion `json:"promotions"`
}

// Promotion selects the canaries in the current step of a deployment.
type Promotion struct {
	Deployment string       `json:"deployment"`    // the full ID
	App        *core.PathID `json:"app,omitempty"` // limits the promotion to one app or pod
	// Candidates lists the apps and pods that the user has confirmed. Unless it is nil, the promotion fails instead of releasing any
	// other app or pod.
	Candidates []core.PathID `json:"candidates,omitzero"`
}

// NewPromotion returns the promotion of one app or pod in a deployment, or of the deployment's listed candidates if app is empty.
func NewPromotion(d *DeploymentStatus, app core.PathID) Promotion {
	if app != "" {
		return Promotion{Deployment: d.ID, App: &app}
	}

	// Another user may promote the current step first, and this user has not seen the canaries of the next step.
	return Promotion{Deployment: d.ID, Candidates: append([]core.PathID{}, d.Candidates...)}
}
