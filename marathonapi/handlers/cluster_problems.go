package handlers

import (
	"context"
	"net/http"
	"net/url"

	"github.com/labstack/echo/v4"

	"stadion/core"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/status/overview"
	"stadion/marathonapi/types"
)

// ClusterStatus returns the response of GET /v2/status for a user with all permissions. The embed argument is the value of
// that parameter. The result is meaningful only on the leader.
func (s *Server) ClusterStatus(ctx context.Context, embed string) (*types.Cluster, error) {
	r := s.internalRequest(ctx, embed)
	return s.getCluster(r, s.statusReader(r))
}

// internalRequest returns a request of a user with all permissions.
func (s *Server) internalRequest(ctx context.Context, embed string) *request {
	get := &http.Request{Method: http.MethodGet, URL: &url.URL{RawQuery: "embed=" + embed}}
	return &request{Context: echo.New().NewContext(get.WithContext(ctx), nil), ctx: ctx, snap: s.loop.Snapshot()}
}

// requestedScope returns the widest scope that a request for the cluster's status asks for and is allowed to see.
func requestedScope(r *request) overview.ProblemScope {
	switch {
	case !r.hasEmbed("details") || !r.caller().MayView(core.Root):
		return overview.ScopeSummary
	case r.hasEmbed("installation") && r.actor.AllowedOnServer(auth.System):
		return overview.ScopeInstallation
	}
	return overview.ScopeDetails
}

// messagesOfAlert returns the value of alertingMessages for all problems, but reads only the sources of that alert. A standby knows
// only the problems of the installation.
func (s *Server) messagesOfAlert(alert core.AlertName) []string {
	problems := s.overviewService().InstallationProblems()
	if s.leader.Leading() {
		r := s.internalRequest(context.Background(), "")
		problems = append(problems, s.overviewService().ProblemsOfAlert(r.caller(), alert)...)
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
