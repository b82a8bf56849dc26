package types

import "stadion/core"

// InstallationPath is the path of the health check of the installation. Every server responds to it without the leader.
const InstallationPath = "/v2/status/installation"

// Installation is the response of GET /v2/status/installation.
type Installation struct {
	Servers  []ServerStatus `json:"servers,omitempty"`
	Members  []MemberStatus `json:"members,omitempty"`
	Problems []string       `json:"problems,omitempty"` // sentences that name a problem and its remedy
	// Found holds the same problems with their kinds.
	Found []Problem `json:"-"`
}

// AddProblems adds problems that the alert of one of the cluster's rows in ProblemKinds reports.
func (i *Installation) AddProblems(alert core.AlertName, sentences ...string) {
	i.Problems = append(i.Problems, sentences...)
	i.Found = append(i.Found, ClusterProblems(alert, sentences...)...)
}

// MessagesOf returns the problems that an alert reports.
func (i Installation) MessagesOf(alert core.AlertName) []string {
	return MessagesOf(i.Found, ProblemKind(alert))
}

// The alerts for the problems that "stadion cluster" reports.
const (
	AlertRedundancyLost      core.AlertName = "RedundancyLost"
	AlertTooFewServers       core.AlertName = "TooFewServers"
	AlertDiskSpaceLow        core.AlertName = "DiskSpaceLow"
	AlertMachineCloned       core.AlertName = "MachineCloned"
	AlertBackupFailing       core.AlertName = "BackupFailing"
	AlertCertificateExpiring core.AlertName = "CertificateExpiring"
	AlertServersDiffer       core.AlertName = "ServersDiffer"
	AlertMachineProblem      core.AlertName = "MachineProblem"
	AlertVaultUnavailable    core.AlertName = "VaultUnavailable"
	AlertGatewayProblem      core.AlertName = "GatewayProblem"
	AlertClusterProblem      core.AlertName = "ClusterProblem"
)

// The roles of servers and etcd members.
const (
	RoleLeader   = "leader"
	RoleStandby  = "standby"   // a server that can replace the leader
	RoleWaiting  = "waiting"   // a server that starts when the operator confirms the takeover from Marathon
	RoleFollower = "follower"  // an etcd member that votes
	RoleLearner  = "learner"   // an etcd member that does not vote yet
	RoleNoQuorum = "no quorum" // an etcd member that responds, but has no leader
	RoleStalled  = "stalled"   // an etcd member that responds, but does not apply the latest writes
	RoleDown     = "down"      // the server or member does not respond
	RoleUnknown  = "unknown"   // the check could not try to reach the member, for example because DNS has failed
)

// ServerStatus describes one Stadion server.
type ServerStatus struct {
	Address    string         `json:"address"` // host:port, or only the host if the server is not running
	Role       string         `json:"role"`
	Version    string         `json:"version,omitempty"`
	LastBackup core.Timestamp `json:"lastBackup,omitzero"` // time of the server's newest scheduled backup
	// Certificates is nil if the server has not reported them. Clients find them in Cluster.Expiries.
	Certificates []Expiry `json:"-"`
}

// MemberStatus describes one etcd member.
type MemberStatus struct {
	Name      string `json:"name"`
	Role      string `json:"role"`
	Version   string `json:"version,omitempty"`
	FileBytes int    `json:"fileBytes,omitempty"` // size of the member's database file
}
