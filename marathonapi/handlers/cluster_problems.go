package handlers

import (
	"context"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/labstack/echo/v4"

	"stadion/core"
	"stadion/marathonapi/types"
)

// problemSeconds is how long a problem of the cluster must last before its alert fires. It covers the restart of a server.
const problemSeconds = 60

// ClusterStatus returns the response of GET /v2/status for a user with all permissions. The embed argument is the value of
// that parameter. The result is meaningful only on the leader.
func (s *Server) ClusterStatus(ctx context.Context, embed string) (*types.Cluster, error) {
	get := &http.Request{Method: http.MethodGet, URL: &url.URL{RawQuery: "embed=" + embed}}
	r := &request{Context: echo.New().NewContext(get.WithContext(ctx), nil), snap: s.loop.Snapshot()}
	return s.getCluster(r, s.statusReader(r))
}

// problemsOf returns the current problems that one of the alerts in types.ProblemGauges reports. It reads the same sources as
// "stadion cluster", so every problem that the command learns to report also gets a metric and an alert.
func (s *Server) problemsOf(alert core.AlertName) []string {
	if alert == types.AlertClusterProblem && s.leader.Leading() {
		// The details would add only the problems of gateways and tokens, which have their own alerts.
		cluster, err := s.ClusterStatus(context.Background(), "")
		if err != nil {
			return []string{err.Error()}
		}
		// No other alert reports a running app or a job that could not start its next task.
		return slices.Concat(cluster.Problems, cluster.AppProblems)
	}

	if alert == types.AlertGatewayProblem && s.leader.Leading() {
		return s.gateways.problemsForAlert(s.loop.Snapshot(), core.NewTimestamp(s.now()))
	}

	var problems []string
	if s.lastInstallation != nil {
		problems = s.lastInstallation().ByAlert[alert]
	}
	if alert == types.AlertCertificateExpiring && s.leader.Leading() {
		return slices.Concat(problems, s.gateways.certificateProblems(s.loop.Snapshot(), core.NewTimestamp(s.now())))
	}
	return problems
}

// appendProblemConditions adds the problems of the cluster for a user who may view the root group. It omits ClusterProblem
// during a ClusterOutage, which reports the same causes.
func (s *Server) appendProblemConditions(r *request, conditions []types.AlertCondition) []types.AlertCondition {
	if !r.mayView(core.Root) {
		return conditions
	}

	isOutage := slices.ContainsFunc(conditions, func(c types.AlertCondition) bool { return c.Name == core.AlertClusterOutage })
	for _, alert := range slices.Sorted(maps.Keys(types.ProblemGauges)) {
		problems := s.problemsOf(alert)
		isCoveredByOutage := isOutage && alert == types.AlertClusterProblem
		if len(problems) == 0 || isCoveredByOutage {
			continue
		}
		conditions = append(conditions, types.AlertCondition{
			ForSeconds: problemSeconds,
			Alert:      core.Alert{Name: alert, Path: core.Root, Severity: core.SeverityWarning, Summary: strings.Join(problems, " ")},
		})
	}
	return conditions
}

func (s *Server) setProblemGauges() {
	for alert, gauge := range types.ProblemGauges {
		s.stats.registry.SetGauge(gauge, func() float64 { return float64(len(s.problemsOf(alert))) })
	}
}
