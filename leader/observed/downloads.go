package observed

import (
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

// DownloadObstacle explains why the server would withhold the secret files of a DOCKER container from every agent that it may
// use, or from an agent that holds its volumes. It returns "" if there is no such obstacle.
func DownloadObstacle(cluster *state.View, cfg *offers.Config, spec core.RunSpec) string {
	if cfg.Secrets == nil || cfg.Secrets.DownloadHosts == nil {
		return ""
	}

	hasSecretFile := slices.ContainsFunc(offers.DockerFiles(spec), func(v core.AppVolume) bool { return v.Secret != nil })
	downloadsSecret := hasSecretFile || len(cfg.Secrets.FetchedVariables(spec)) > 0
	if !downloadsSecret || LaunchEngine(cluster, cfg, spec) != core.Mesos {
		return ""
	}

	host := requiredRemoteHost(cluster, cfg, spec)
	if host == "" {
		return ""
	}
	return "agent " + host + " would download its secret files over plain HTTP; give the servers TLS without client certificates, " +
		"or accept the risk by starting them with --secrets_on_open_mesos"
}

// requiredRemoteHost returns the host of an agent that would download the spec's files over the network, because it is not on the
// server's machine. It returns "" if the spec can run on a local agent and has no volumes on a remote one.
func requiredRemoteHost(cluster *state.View, cfg *offers.Config, spec core.RunSpec) (host string) {
	own := HostSet{}
	own.Add(cfg.Secrets.DownloadHosts...)
	isLocal := func(a *core.AgentInfo) bool { return IsLoopback(a.Host) || own.Contains(a.Host) }

	for i := range cluster.InstancesOf(spec.SpecID()) {
		if i.Goal == core.GoalRunning && i.HoldsData() && !isLocal(i.Agent) {
			return i.Agent.Host
		}
	}

	isAllowed := cfg.AgentFilter(spec)
	for _, a := range cluster.Connection(core.Mesos).Survey.Agents {
		if !a.IsConnected || !isAllowed(a.AgentInfo) {
			continue
		}
		if isLocal(a.AgentInfo) {
			return ""
		}
		host = a.Host
	}
	return host
}

// UntriedDownloadHost returns a Mesos agent on which adding the first file to a resident spec is risky, or "" if there is none. For
// example, a database gets a configuration file. Its instance must stop before the new one downloads that file, so the database
// stays down if the agent cannot reach the servers. An agent is safe if one of its running tasks has downloaded files.
func UntriedDownloadHost(cluster *state.View, policy *offers.SecretPolicy, spec core.RunSpec) string {
	if !spec.IsResident() || !policy.NeedsDownload(spec) {
		return ""
	}
	if stored, exists := cluster.Spec(spec.SpecID()); !exists || policy.NeedsDownload(stored) {
		return ""
	}

	proven := agentsWithDownloads(cluster, policy)
	for i := range cluster.InstancesOf(spec.SpecID()) {
		if i.Condition == core.Running && i.Agent.Engine == core.Mesos && !proven[i.Agent.ID] && !IsLoopback(i.Agent.Host) {
			return i.Agent.Host
		}
	}
	return ""
}

// agentsWithDownloads returns the IDs of the agents that run a DOCKER container with files.
func agentsWithDownloads(cluster *state.View, policy *offers.SecretPolicy) map[string]bool {
	ids := map[string]bool{}
	for spec := range cluster.SpecsBelow(core.Root) {
		if !policy.NeedsDownload(spec) {
			continue
		}

		for i := range cluster.InstancesOf(spec.SpecID()) {
			if i.Condition == core.Running && spec.SpecVersionInfo().IsUpToDate(i.Version) {
				ids[i.Agent.ID] = true
			}
		}
	}
	return ids
}
