package types

import "stadion/core"

// InstallationPath is the path of the health check of the installation. Every server responds to it without the leader.
const InstallationPath = "/v2/status/installation"

// Installation is the response of GET /v2/status/installation.
type Installation struct {
	Servers  []ServerStatus `json:"servers,omitempty"`
	Members  []MemberStatus `json:"members,omitempty"`
	Problems []string       `json:"problems,omitempty"` // sentences that name a problem and its remedy
}

// The roles of servers and etcd members.
const (
	RoleLeader   = "leader"
	RoleStandby  = "standby"   // a server that can replace the leader
	RoleFollower = "follower"  // an etcd member that votes
	RoleLearner  = "learner"   // an etcd member that does not vote yet
	RoleNoQuorum = "no quorum" // an etcd member that responds, but has no leader
	RoleDown     = "down"      // the server or member does not respond
)

// ServerStatus describes one Stadion server.
type ServerStatus struct {
	Address    string         `json:"address"` // host:port, or only the host if the server is not running
	Role       string         `json:"role"`
	Version    string         `json:"version,omitempty"`
	LastBackup core.Timestamp `json:"lastBackup,omitzero"` // time of the server's newest scheduled backup
}

// MemberStatus describes one etcd member.
type MemberStatus struct {
	Name      string `json:"name"`
	Role      string `json:"role"`
	Version   string `json:"version,omitempty"`
	FileBytes int    `json:"fileBytes,omitempty"` // size of the member's database file
}
