package handlers

import (
	"context"

	"stadion/core"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/auth/access"
	"stadion/marathonapi/status/overview"
	"stadion/marathonapi/types"
)

// ClusterStatus returns the response of GET /v2/status?embed=details for a user with all permissions. The result is meaningful only on
// the leader.
func (s *Server) ClusterStatus(ctx context.Context) *types.Cluster {
	return s.describeCluster(access.Request{Ctx: ctx, Snap: s.loop.Snapshot()}, overview.ScopeDetails)
}

// requestedScope returns the scope that a request for the cluster's status selects with its embed parameters.
func requestedScope(r *request) overview.ProblemScope {
	switch {
	case !r.hasEmbed("details"):
		return overview.ScopeSummary
	case r.hasEmbed("installation"):
		return overview.ScopeInstallation
	}
	return overview.ScopeDetails
}

// allowedScope returns the widest scope of the cluster's problems that a user may view.
func allowedScope(r access.Request) overview.ProblemScope {
	switch {
	case !r.MayView(core.Root):
		return overview.ScopeSummary
	case r.Actor.AllowedOnServer(auth.System):
		return overview.ScopeInstallation
	}
	return overview.ScopeDetails
}

// messagesOfAlert returns the value of alertingMessages for all problems, but reads only the sources of that alert. A standby knows
// only the problems of the installation.
func (s *Server) messagesOfAlert(alert core.AlertName) []string {
	problems := s.overviewService().InstallationProblems()
	if s.leader.Leading() {
		r := access.Request{Ctx: context.Background(), Snap: s.loop.Snapshot()}
		problems = append(problems, s.overviewService().ProblemsOfAlert(r, alert)...)
	}
	return overview.AlertingMessages(problems, alert)
}

func (s *Server) setProblemGauges() {
	for _, kind := range types.ProblemKinds {
		if kind.IsForOperators {
			s.stats.registry.SetGauge(kind.Gauge, func() float64 { return float64(len(s.messagesOfAlert(core.AlertName(kind.Kind)))) })
		}
	}
}

// setClientGauges registers the gauges for gateways and API tokens.
func (s *Server) setClientGauges() {
	registry := s.stats.registry
	registry.SetGauge("stadion.gateways.registered.gauge", func() float64 { return float64(s.loop.Snapshot().GatewayCount()) })
	registry.SetGauge("stadion.gateways.stale.gauge", func() float64 {
		_, count := s.gatewayService().Problems(s.loop.Snapshot())
		return float64(count)
	})
	registry.SetGauge("stadion.tokens.expiring.gauge", func() float64 {
		_, count := s.overviewService().ExpiringTokens(s.loop.Snapshot())
		return float64(count)
	})
}
