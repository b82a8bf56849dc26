package gateways

import (
	"context"
	"time"

	"stadion/core"
	"stadion/deployments"
	"stadion/marathonapi/status/traffic/marathonlb"
	"stadion/offers"
)

// Service answers questions about the gateways and about the routes and names that they serve. It holds no state of its own.
type Service struct {
	Reports    *Reports
	ReachCache *ReachCache
	MarathonLB *marathonlb.Reader // nil unless this server leads and has --marathon_lb
	Now        func() time.Time

	Offers        *offers.Config
	Plan          *deployments.Flags
	Flags         map[string]any // the server's flag values by name
	HasMesos      bool
	HasMarathonLB bool // --marathon_lb is set
	IsRestricted  bool // --kubernetes_restricted is set

	// IsBaseline queries whether the Kubernetes namespace forbids host ports. It is nil without a Kubernetes engine.
	IsBaseline func(context.Context) bool
	// IsFollowing reports whether the gateway of an agent is connected to the leader.
	IsFollowing func(id string) bool
	// AppURL returns the URL at which the embedded gateway serves an app, or "". It is nil without an embedded gateway.
	AppURL func(core.PathID) string
}
