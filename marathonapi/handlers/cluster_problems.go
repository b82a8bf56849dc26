package handlers

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/labstack/echo/v4"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/status"
	"stadion/marathonapi/status/explain"
	"stadion/marathonapi/types"
)

const (
	// problemSeconds is how long a problem of the cluster must last before its alert fires. It covers the restart of a server.
	problemSeconds      = 60
	staleGatewaySeconds = 30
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
	return &request{Context: echo.New().NewContext(get.WithContext(ctx), nil), snap: s.loop.Snapshot()}
}

// problemScope selects the sources of the cluster's problems. Each scope includes the previous ones.
type problemScope int

const (
	scopeSummary      problemScope = iota // cheap enough for every page and command
	scopeDetails                          // may scan all apps and gateways; needs the permission to view the root group
	scopeInstallation                     // the leader's last check of the servers and etcd; needs the permission "system"
)

// clusterSource finds problems of the cluster that only the leader knows. They are all reported by one alert.
type clusterSource struct {
	alert core.AlertName
	scope problemScope
	find  func(*Server, *request) []types.Problem
}

// messageSource returns a source whose problems differ only in their messages.
func messageSource(alert core.AlertName, scope problemScope, find func(*Server, *request) []string) clusterSource {
	return clusterSource{alert, scope, func(s *Server, r *request) []types.Problem { return types.ClusterProblems(alert, find(s, r)...) }}
}

// clusterSources lists the sources in the order in which their problems are shown.
var clusterSources = []clusterSource{
	messageSource(types.AlertClusterProblem, scopeSummary, (*Server).engineProblems),
	messageSource(types.AlertClusterProblem, scopeSummary, (*Server).keyProblems),
	{types.AlertClusterProblem, scopeSummary, (*Server).secretProblems},
	messageSource(types.AlertClusterProblem, scopeSummary, (*Server).schedulerProblems),
	messageSource(core.AlertGatewayStale, scopeDetails, func(s *Server, r *request) []string {
		problem, _ := s.gatewayProblems(r.snap)
		return []string{problem}
	}),
	messageSource(core.AlertTokenExpiring, scopeDetails, func(s *Server, r *request) []string {
		problem, _ := s.expiringTokens(r.snap)
		return []string{problem}
	}),
	messageSource(types.AlertGatewayProblem, scopeDetails, (*Server).missingGatewayProblems),
	{types.AlertGatewayProblem, scopeDetails, (*Server).reportedGatewayProblems},
	messageSource(types.AlertCertificateExpiring, scopeDetails, func(s *Server, r *request) []string {
		return s.gateways.certificateProblems(r.snap, core.NewTimestamp(s.now()))
	}),
	messageSource(types.AlertClusterProblem, scopeDetails, func(s *Server, r *request) []string {
		if len(mesosNotes(r.snap.Connection(core.Mesos).Survey)) == 0 {
			return nil // Nothing is missing, so the definitions need not be scanned.
		}
		return s.mesosProblems(r, core.NewTimestamp(s.now()))
	}),
	messageSource(types.AlertClusterProblem, scopeSummary, func(s *Server, r *request) []string {
		storage := s.storageStatus(r.snap)
		return append(storageProblems(storage), compactionProblems(storage.Etcd)...)
	}),
	messageSource(types.AlertClusterProblem, scopeDetails, func(s *Server, _ *request) []string {
		if s.alertProblems == nil {
			return nil
		}
		return s.alertProblems()
	}),
	{core.AlertVolumeOrphaned, scopeDetails, (*Server).orphansOfDeletedSpecs},
}

// maxListedOrphans limits the deleted apps and pods whose orphaned volumes are listed as problems.
const maxListedOrphans = 5

// orphansOfDeletedSpecs returns the problems of the orphaned volumes that no row of a list shows.
func (s *Server) orphansOfDeletedSpecs(r *request) (problems []types.Problem) {
	reader := status.Reader{View: &r.snap.View, CanView: r.mayView}
	for _, p := range reader.OrphanProblems() {
		if _, exists := r.snap.Spec(p.Subject); exists {
			continue
		}
		if len(problems) == maxListedOrphans {
			p.Message = `Further deleted apps have orphaned volumes. Run "stadion volume list" to see them.`
			return append(problems, p)
		}

		p.Message = string(p.Subject) + " has been deleted. " + p.Message
		problems = append(problems, p)
	}
	return problems
}

// clusterProblems returns the problems of the cluster, and those of apps and jobs that belong to no single row. The caller
// must check that the user has the permissions for the scope.
func (s *Server) clusterProblems(r *request, scope problemScope) (problems []types.Problem) {
	if scope == scopeInstallation {
		problems = s.installationProblems()
	}
	for _, source := range clusterSources {
		if source.scope <= scope {
			problems = append(problems, source.find(s, r)...)
		}
	}
	return problems
}

// requestedScope returns the widest scope that a request for the cluster's status asks for and is allowed to see.
func requestedScope(r *request) problemScope {
	switch {
	case !r.hasEmbed("details") || !r.mayView(core.Root):
		return scopeSummary
	case r.hasEmbed("installation") && r.actor.AllowedOnServer(auth.System):
		return scopeInstallation
	}
	return scopeDetails
}

func (s *Server) installationProblems() []types.Problem {
	if s.lastInstallation == nil {
		return nil
	}
	return slices.Clone(s.lastInstallation().Found)
}

// engineProblems returns sentences about the engines that are disconnected, reject objects or expose secrets.
func (s *Server) engineProblems(r *request) (problems []string) {
	for _, engine := range s.cfg.Offers.Engines {
		conn := r.snap.Connection(engine.Name)
		if !conn.Connected {
			problems = append(problems, "Not connected to "+engine.Name.String()+", so its tasks cannot be started or stopped.")
		}
		problems = append(problems, rejectionProblems(r, conn.Rejections)...)

		exposure := s.cfg.Offers.Secrets.CheckMesos(conn.Access)
		if conn.Access != nil && exposure != "" && isAnySecretDeclared(r) {
			problems = append(problems, format.Sentence(exposure))
		}
	}
	return problems
}

// schedulerProblems returns sentences about the instances and tasks that the scheduler cannot handle. Some of them may be empty.
func (s *Server) schedulerProblems(r *request) (problems []string) {
	now := core.NewTimestamp(s.now())
	if g := r.snap.Gauges(); g.Stranded > 0 {
		problems = append(problems, format.StrandedInstances(g.Stranded, g.StrandedOn))
	}
	problems = append(problems, explain.DescribeIgnoredKills(&r.snap.View, now, r.mayView))

	for _, mode := range r.snap.SafeModes() {
		problems = append(problems, format.Sentence(mode.Describe(now)))
	}
	if s.probeProblem != nil && r.mayView(core.Root) {
		problems = append(problems, s.probeProblem())
	}
	if n := len(visibleUnknownTasks(r)); n > 0 {
		problems = append(problems, "Unknown tasks left running: "+strconv.Itoa(n)+`. Run "stadion task unknown" to list them.`)
	}
	return problems
}

// alertingMessages returns the messages of the problems that an alert of the cluster reports.
func alertingMessages(problems []types.Problem, alert core.AlertName) (messages []string) {
	for _, p := range problems {
		if !p.IsExpected && slices.Contains(p.Kind.Info().Alerts, alert) {
			messages = append(messages, p.Message)
		}
	}
	return messages
}

// appendProblemConditions adds the problems of the cluster for a user who may view the root group. It omits ClusterProblem
// during a ClusterOutage, which reports the same causes.
func (s *Server) appendProblemConditions(r *request, conditions []types.AlertCondition) []types.AlertCondition {
	if !r.mayView(core.Root) {
		return conditions
	}

	isOutage := slices.ContainsFunc(conditions, func(c types.AlertCondition) bool { return c.Name == core.AlertClusterOutage })
	problems := s.clusterProblems(r, scopeInstallation)
	for _, kind := range types.ProblemKinds {
		alert := core.AlertName(kind.Kind)
		messages := alertingMessages(problems, alert)
		isCoveredByOutage := isOutage && alert == types.AlertClusterProblem
		if len(messages) == 0 || isCoveredByOutage {
			continue
		}

		c := types.AlertCondition{
			ForSeconds: problemSeconds,
			Alert:      core.Alert{Name: alert, Path: core.Root, Severity: core.SeverityWarning, Summary: strings.Join(messages, " ")},
		}
		switch alert {
		case core.AlertGatewayStale:
			c.ForSeconds, c.Severity = staleGatewaySeconds, core.SeverityCritical
		case core.AlertTokenExpiring:
			c.ForSeconds = 0
		}
		conditions = append(conditions, c)
	}
	return conditions
}

// messagesOfAlert returns the value of alertingMessages for all problems, but reads only the sources of that alert. A standby knows
// only the problems of the installation.
func (s *Server) messagesOfAlert(alert core.AlertName) []string {
	problems := s.installationProblems()
	if s.leader.Leading() {
		r := s.internalRequest(context.Background(), "")
		for _, source := range clusterSources {
			if source.alert == alert {
				problems = append(problems, source.find(s, r)...)
			}
		}
	}
	return alertingMessages(problems, alert)
}

func (s *Server) setProblemGauges() {
	for _, kind := range types.ProblemKinds {
		if kind.IsForOperators {
			s.stats.registry.SetGauge(kind.Gauge, func() float64 { return float64(len(s.messagesOfAlert(core.AlertName(kind.Kind)))) })
		}
	}
}
