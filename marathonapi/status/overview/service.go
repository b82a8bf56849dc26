package overview

import (
	"time"

	"stadion/marathonapi/status"
	"stadion/marathonapi/status/gateways"
	"stadion/marathonapi/types"
	"stadion/offers"
)

// Service computes the facts about the cluster as a whole. It holds no state of its own.
type Service struct {
	Gateways *gateways.Service
	Offers   *offers.Config
	HostPort string // of this server
	Secrets  Secrets
	Etcd     func() types.Etcd
	Now      func() time.Time

	// These fields may be nil.
	Usage            status.UsageSource
	LastInstallation func() types.Installation // returns a recent check of the servers and etcd members
	ProbeProblem     func() string             // describes the agents that the health checks do not reach
	AlertProblems    func() []string           // describes the destinations that alerts do not reach
	RevertObstacles  RevertObstacles
	RevertLeftovers  RevertLeftovers
}
