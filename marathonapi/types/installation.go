package types

import "stadion/core"

// InstallationPath is the path of the health check of the installation. Every server responds to it without the leader.
const InstallationPath = "/v2/status/installation"

// Installation is the response of GET /v2/status/installation.
type Installation struct {
	Servers  []ServerStatus `json:"servers,omitempty"`
	Members  []MemberStatus `json:"members,omitempty"`
	Problems []string       `json:"problems,omitempty"` // sentences that name a problem and its remedy
	// ByAlert holds the same sentences by the alert that reports them.
	ByAlert map[core.AlertName][]string `json:"-"`
}

// AddProblems adds problems that one of the alerts in ProblemGauges reports.
func (i *Installation) AddProblems(alert core.AlertName, sentences ...string) {
	if i.ByAlert == nil {
		i.ByAlert = map[core.AlertName][]string{}
	}
	i.Problems = append(i.Problems, sentences...)
	i.ByAlert[alert] = append(i.ByAlert[alert], sentences...)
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

// ProblemGauges maps each of these alerts to the metric that counts its problems.
var ProblemGauges = map[core.AlertName]string{
	AlertRedundancyLost:      "stadion.problems.redundancy.gauge",
	AlertTooFewServers:       "stadion.problems.too-few-servers.gauge",
	AlertDiskSpaceLow:        "stadion.problems.disk.gauge",
	AlertMachineCloned:       "stadion.problems.clone.gauge",
	AlertBackupFailing:       "stadion.problems.backup.gauge",
	AlertCertificateExpiring: "stadion.problems.certificate.gauge",
	AlertServersDiffer:       "stadion.problems.configuration.gauge",
	AlertMachineProblem:      "stadion.problems.machine.gauge",
	AlertVaultUnavailable:    "stadion.problems.vault.gauge",
	AlertGatewayProblem:      "stadion.problems.gateway.gauge",
	AlertClusterProblem:      "stadion.problems.scheduler.gauge",
}

// The roles of servers and etcd members.
const (
	RoleLeader   = "leader"
	RoleStandby  = "standby"   // a server that can replace the leader
	RoleFollower = "follower"  // an etcd member that votes
	RoleLearner  = "learner"   // an etcd member that does not vote yet
	RoleNoQuorum = "no quorum" // an etcd member that responds, but has no leader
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
