package server

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"stadion/core/format"
	"stadion/core/secrets"
	"stadion/leader"
	"stadion/marathonapi/types"
)

// maxClockSkew is the largest accepted difference between the clocks of two servers.
const maxClockSkew = 2 * time.Second

// diagnose returns the status of each server and member, and all problems. Causes come before their effects.
func (o observations) diagnose() types.Installation {
	var out types.Installation
	o.diagnoseMembers(&out)
	o.diagnoseServers(&out)
	out.Problems = append(out.Problems, o.machineProblems()...)
	running := slices.DeleteFunc(slices.Clone(o.servers), func(s observedServer) bool { return s.err != nil })
	out.Problems = append(out.Problems, clockProblems(running)...)
	reporting := slices.DeleteFunc(running, func(s observedServer) bool { return s.report == nil })
	out.Problems = append(out.Problems, differences(reporting)...)
	if errors.Is(o.vaultErr, secrets.ErrSealed) {
		out.Problems = append(out.Problems, `Vault is sealed, so secrets cannot be read. Run "vault operator unseal".`)
	} else if o.vaultErr != nil {
		out.Problems = append(out.Problems, fmt.Sprintf("Secrets cannot be read from Vault: %v. Check VAULT_ADDR and the "+
			"server's credentials for Vault.", o.vaultErr))
	}
	return out
}

// hasMemberPerServer reports whether each machine runs a server and an etcd member of the same name, as it does after
// "stadion setup". The members are then also the list of the servers that must run.
func (o observations) hasMemberPerServer() bool {
	return slices.ContainsFunc(o.members, func(m leader.Member) bool { return m.Name == o.hostname })
}

func (o observations) diagnoseMembers(out *types.Installation) {
	if o.membersErr != nil {
		out.Problems = append(out.Problems, fmt.Sprintf("The server on %s reaches no etcd member. Start etcd, and check "+
			"the network and --etcd_endpoints.", o.hostname))
		return
	}
	if !leader.HasQuorum(o.members) {
		remedy := "restore a backup into a new etcd cluster."
		if o.hasMemberPerServer() {
			remedy = `run "sudo stadion setup recover" on a remaining machine.`
		}
		out.Problems = append(out.Problems, "etcd has no quorum, so changes are rejected and failed tasks are not replaced. "+
			"Start the members that are down. If they are lost for good, "+remedy)
	}
	if o.hasMemberPerServer() && len(o.members) == 2 {
		out.Problems = append(out.Problems, `The cluster has two servers, so it stops working if either fails. Run "sudo stadion `+
			`setup" on one of them, and the join command that it prints on a third machine.`)
	}
	for _, m := range o.members {
		status := types.MemberStatus{Name: m.Name, Role: memberRole(m)}
		if m.Status != nil {
			status.Version = m.Status.Version
			status.FileBytes = int(m.Status.DbSize)
		}
		out.Members = append(out.Members, status)
		problem := o.memberProblem(m)
		if problem != "" {
			out.Problems = append(out.Problems, "The etcd member "+m.Name+" "+problem)
		}
	}
}

func memberRole(m leader.Member) string {
	switch {
	case m.Status == nil:
		return types.RoleDown
	case m.IsLearner:
		return types.RoleLearner
	case m.IsLeader():
		return types.RoleLeader
	case m.IsHealthy():
		return types.RoleFollower
	}
	return types.RoleNoQuorum
}

// memberProblem returns the rest of a sentence about a member, or "" if the member has no problem of its own.
func (o observations) memberProblem(m leader.Member) string {
	switch {
	case m.IsLearner && o.hasMemberPerServer():
		return fmt.Sprintf(`has not finished joining. Repeat "stadion setup --join" on that machine, or run `+
			`"sudo stadion setup remove %s" on another.`, m.Name)
	case m.Status == nil && o.hasMemberPerServer():
		return fmt.Sprintf(`is not responding. Run "sudo systemctl start stadion-etcd" on that machine. If the machine is `+
			`lost, run "sudo stadion setup replace %s" on another.`, m.Name)
	case m.Status == nil:
		return "is not responding. Start it, or replace it with etcdctl."
	case !m.IsHealthy() && leader.HasQuorum(o.members):
		return "cannot reach the other members. Check the network and the firewall between them."
	}
	return ""
}

func (o observations) diagnoseServers(out *types.Installation) {
	var hosts []string
	hasLeader := false
	for _, s := range o.servers {
		host, _, _ := net.SplitHostPort(s.address)
		isMember := slices.ContainsFunc(o.members, func(m leader.Member) bool { return m.Name == host })
		if s.err != nil && o.hasMemberPerServer() && !isMember {
			continue // The machine has been removed.
		}
		hosts = append(hosts, host)
		status := types.ServerStatus{Address: s.address, Role: types.RoleStandby}
		if s.err != nil {
			status.Role = types.RoleDown
			out.Problems = append(out.Problems, fmt.Sprintf("The server %s is not responding: %v. Start it, or read its log "+
				"to see why it has exited. A server that is gone for good is forgotten within an hour.", s.address, s.err))
		} else if s.address == o.leader {
			status.Role = types.RoleLeader
			hasLeader = true
		}
		if s.report != nil {
			status.Version = s.report.Version
			status.LastBackup = s.report.LastBackup
		}
		if s.report != nil && s.err == nil {
			for _, problem := range s.report.Problems {
				out.Problems = append(out.Problems, "Server "+s.address+": "+problem)
			}
		}
		out.Servers = append(out.Servers, status)
	}
	for _, m := range o.members {
		if o.hasMemberPerServer() && !m.IsLearner && !slices.Contains(hosts, m.Name) {
			out.Servers = append(out.Servers, types.ServerStatus{Address: m.Name, Role: types.RoleDown})
			out.Problems = append(out.Problems, fmt.Sprintf(`No server is running on %s. Run "sudo systemctl start stadion" `+
				`on that machine.`, m.Name))
		}
	}
	if !hasLeader {
		out.Problems = append(out.Problems, "No server is the leader. Tasks keep running, and a standby takes over within "+
			"seconds if etcd has a quorum.")
	}
}

// machineProblems returns the problems that the machine services of "stadion setup" report, and names the silent ones.
func (o observations) machineProblems() (problems []string) {
	const maxSilence = 5 * time.Minute
	for _, m := range o.machines {
		if o.now.Sub(m.ReportedAt) > maxSilence {
			problems = append(problems, fmt.Sprintf(`The machine %s has not reported for %s. Run "sudo systemctl start stadion-machine" `+
				`there, or run "sudo stadion setup remove %[1]s" on a server.`, m.Host, format.Duration(o.now.Sub(m.ReportedAt))))
			continue
		}
		for _, problem := range m.Problems {
			problems = append(problems, "Machine "+m.Host+": "+format.Sentence(problem))
		}
	}
	return problems
}

// clockProblems names the servers whose clocks differ from the median clock.
func clockProblems(servers []observedServer) (problems []string) {
	if len(servers) == 0 {
		return nil
	}
	sorted := slices.SortedFunc(slices.Values(servers), func(a, b observedServer) int { return int(a.offset - b.offset) })
	median := sorted[len(sorted)/2]
	for _, s := range servers {
		skew := s.offset - median.offset
		if skew.Abs() <= maxClockSkew+(s.latency+median.latency)/2 {
			continue
		}
		direction := "ahead of"
		if skew < 0 {
			direction = "behind"
		}
		problems = append(problems, fmt.Sprintf("The clock of %s is %s %s that of %s. Synchronize the clocks, for example "+
			"with \"timedatectl set-ntp true\".", s.address, format.Duration(skew.Abs()), direction, median.address))
	}
	return problems
}

// differences names the servers whose version, users, permissions or flags differ from those of most servers. Every
// server must have a report.
func differences(servers []observedServer) (problems []string) {
	compare := func(value func(*serverReport) string, sentence string) {
		usual := mostCommon(servers, value)
		for _, s := range servers {
			if value(s.report) != value(usual.report) {
				problems = append(problems, fmt.Sprintf(sentence, s.address, usual.address))
			}
		}
	}
	compare(func(r *serverReport) string { return r.Version },
		"The version of %s differs from that of %s. Finish the upgrade on all machines.")
	compare(func(r *serverReport) string { return r.Users },
		"The users or passwords of %s differ from those of %s. Give all servers the same --http_credentials_file.")
	compare(func(r *serverReport) string { return r.Permissions },
		"The permissions of %s differ from those of %s. Give all servers the same --http_permissions_file.")

	usual := mostCommon(servers, func(r *serverReport) string { return fmt.Sprint(r.Settings) })
	for _, s := range servers {
		var names []string
		for name, digest := range s.report.Settings {
			// A flag that one of the versions lacks cannot be compared.
			usualDigest, isKnown := usual.report.Settings[name]
			if isKnown && digest != usualDigest {
				names = append(names, "--"+name)
			}
		}
		if len(names) > 0 {
			slices.Sort(names)
			problems = append(problems, fmt.Sprintf("The settings of %s differ from those of %s in %s, so a failover "+
				"changes the cluster's behavior. Use the same values, and restart the server.", s.address, usual.address,
				strings.Join(names, ", ")))
		}
	}
	return problems
}

// mostCommon returns the first server whose report has the most common value.
func mostCommon(servers []observedServer, value func(*serverReport) string) (usual observedServer) {
	counts := make(map[string]int)
	for _, s := range servers {
		counts[value(s.report)]++
	}
	for _, s := range servers {
		if usual.report == nil || counts[value(s.report)] > counts[value(usual.report)] {
			usual = s
		}
	}
	return usual
}
