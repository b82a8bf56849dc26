package types

import (
	"cmp"
	"slices"
	"strings"

	"stadion/core"
)

// Problem is something that is wrong now with an app, a pod, a job or the cluster. Whatever has one needs attention.
type Problem struct {
	Kind    ProblemKind `json:"kind"`
	Subject core.PathID `json:"subject"` // the app, pod or job, or core.Root for the cluster
	// Status is the status that the problem gives its subject. It is empty if the problem leaves the status alone.
	Status     core.Status `json:"status,omitempty"`
	HarmsUsers bool        `json:"harmsUsers,omitempty"`
	Message    string      `json:"message"` // full sentences that name only what the reader may view
	// IsExpected is set for a problem of the cluster that is normal for a short time. It is shown, but raises no alert yet.
	IsExpected bool `json:"-"`
}

// ProblemKind identifies a row of ProblemKinds. A problem of the cluster has the name of its alert.
type ProblemKind string

// The kinds of problems of apps, pods and jobs.
const (
	ProblemInstances     ProblemKind = "instances"      // the instances do not run as desired, and need a user's help
	ProblemGatewayOutage ProblemKind = "gateway-outage" // a gateway or marathon-lb turns the clients away
	ProblemRequests      ProblemKind = "requests"       // requests fail, hang or have become slow
	ProblemUnobserved    ProblemKind = "unobserved"     // no registered gateway reports
	ProblemSecret        ProblemKind = "secret"         // a secret that the next task needs does not exist
	ProblemUnserved      ProblemKind = "unserved"       // nothing serves a route, port or name, or another app has taken it
	ProblemVolume        ProblemKind = "volume"         // a persistent volume is orphaned
	ProblemRolledBack    ProblemKind = "rolled-back"    // the server has rolled back a deployment within the last hour
	ProblemJobFailed     ProblemKind = "job-failed"
	ProblemJobMissed     ProblemKind = "job-missed"
	ProblemJobWaiting    ProblemKind = "job-waiting" // a run cannot start
)

// ProblemKindInfo says where the problems of one kind are reported, apart from the views that show all problems.
type ProblemKindInfo struct {
	Kind   ProblemKind
	Alerts []core.AlertName // the alerts that can report the problem
	Gauge  string           // the metric that counts the problems; empty if there is none
	Anchor string           // the section of troubleshooting.md or reference-reasons.md in the manual

	IsOfCluster bool
	// IsForOperators is set if the alert goes to the operators' receiver, and the gauge counts the messages.
	IsForOperators bool
}

// ProblemKinds lists all kinds of problems. Causes precede their effects.
var ProblemKinds = []ProblemKindInfo{
	clusterKind(AlertRedundancyLost, "stadion.problems.redundancy.gauge"),
	clusterKind(AlertTooFewServers, "stadion.problems.too-few-servers.gauge"),
	clusterKind(AlertDiskSpaceLow, "stadion.problems.disk.gauge"),
	clusterKind(AlertMachineCloned, "stadion.problems.clone.gauge"),
	clusterKind(AlertBackupFailing, "stadion.problems.backup.gauge"),
	clusterKind(AlertCertificateExpiring, "stadion.problems.certificate.gauge"),
	clusterKind(AlertServersDiffer, "stadion.problems.configuration.gauge"),
	clusterKind(AlertMachineProblem, "stadion.problems.machine.gauge"),
	clusterKind(AlertVaultUnavailable, "stadion.problems.vault.gauge"),
	clusterKind(AlertGatewayProblem, "stadion.problems.gateway.gauge"),
	clusterKind(AlertClusterProblem, "stadion.problems.scheduler.gauge"),
	clientKind(core.AlertGatewayStale, "stadion.gateways.stale.gauge"),
	clientKind(core.AlertTokenExpiring, "stadion.tokens.expiring.gauge"),

	{Kind: ProblemInstances, Anchor: "find-out-why-an-app-does-not-start",
		Alerts: []core.AlertName{core.AlertAppDegraded, core.AlertAppRestarting, core.AlertAppWaiting, core.AlertDeploymentStuck,
			core.AlertDeploymentFailed}},
	{Kind: ProblemGatewayOutage, Anchor: "an-app-runs-but-is-unreachable", Alerts: []core.AlertName{core.AlertAppDegraded}},
	{Kind: ProblemRequests, Anchor: "an-app-fails-its-requests", Alerts: []core.AlertName{core.AlertAppDegraded}},
	{Kind: ProblemUnobserved, Anchor: "stadiongatewaystale"},
	{Kind: ProblemSecret, Anchor: "secret", Alerts: []core.AlertName{AlertClusterProblem}},
	{Kind: ProblemUnserved, Anchor: "an-app-runs-but-is-unreachable"},
	{Kind: ProblemVolume, Anchor: "stadionvolumesorphaned", Alerts: []core.AlertName{core.AlertVolumeOrphaned}},
	{Kind: ProblemRolledBack, Anchor: "find-out-what-changed", Alerts: []core.AlertName{core.AlertDeploymentFailed}},
	{Kind: ProblemJobFailed, Anchor: "find-out-what-needs-attention", Alerts: []core.AlertName{core.AlertJobFailed}},
	{Kind: ProblemJobMissed, Anchor: "find-out-what-needs-attention", Alerts: []core.AlertName{core.AlertJobMissed}},
	{Kind: ProblemJobWaiting, Anchor: "reasons-for-waiting"},
}

// clusterKind returns the row for a problem of the servers, machines or engines.
func clusterKind(alert core.AlertName, gauge string) ProblemKindInfo {
	info := clientKind(alert, gauge)
	info.IsForOperators = true
	return info
}

// clientKind returns the row for a problem of the cluster's clients. Its alert follows the route of the root group.
func clientKind(alert core.AlertName, gauge string) ProblemKindInfo {
	return ProblemKindInfo{
		Kind:        ProblemKind(alert),
		Alerts:      []core.AlertName{alert},
		Gauge:       gauge,
		Anchor:      "stadion" + strings.ToLower(string(alert)),
		IsOfCluster: true,
	}
}

// Info returns the row of a kind, or the zero value for a kind that only a newer server knows.
func (k ProblemKind) Info() ProblemKindInfo {
	if n := k.index(); n >= 0 {
		return ProblemKinds[n]
	}
	return ProblemKindInfo{}
}

func (k ProblemKind) index() int {
	return slices.IndexFunc(ProblemKinds, func(info ProblemKindInfo) bool { return info.Kind == k })
}

// rank returns the position of a kind in the order of problems. The cluster's kinds rank equally.
func (k ProblemKind) rank() int {
	if k.Info().IsOfCluster {
		return 0
	}
	return k.index()
}

// CompareProblems orders problems by urgency: harm to users first, and then by kind, status and subject. A crash therefore precedes
// the failed requests that it causes, and failed requests precede an additional instance that waits.
func CompareProblems(a, b Problem) int {
	switch {
	case a.HarmsUsers && !b.HarmsUsers:
		return -1
	case b.HarmsUsers && !a.HarmsUsers:
		return 1
	}

	return cmp.Or(
		a.Kind.rank()-b.Kind.rank(),
		slices.Index(core.Statuses, a.Status)-slices.Index(core.Statuses, b.Status),
		cmp.Compare(a.Subject, b.Subject))
}

// ClusterProblems returns a problem of the cluster for each message that is not empty.
func ClusterProblems(alert core.AlertName, messages ...string) (problems []Problem) {
	for _, message := range messages {
		if message != "" {
			problems = append(problems, Problem{Kind: ProblemKind(alert), Subject: core.Root, Message: message})
		}
	}
	return problems
}

// MessagesOf returns the messages of the problems of one kind.
func MessagesOf(problems []Problem, kind ProblemKind) (messages []string) {
	for _, p := range problems {
		if p.Kind == kind {
			messages = append(messages, p.Message)
		}
	}
	return messages
}
