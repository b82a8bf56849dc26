package observed

import (
	"cmp"
	"fmt"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/offers"
)

const maxNamedAgents = 3

// AgentRequirement describes a feature of Mesos agents for users.
type AgentRequirement struct {
	Feature core.AgentFeatures
	Flags   string // the flags that provide the feature
	Users   string // the workloads that need it, in the plural
	// IsForClusterD is set if Apache Mesos does not need the flags. Before 1.12, ClusterD cannot be told from Apache Mesos, so
	// the requirement may also apply to an agent without IsClusterD.
	IsForClusterD bool
}

// FilesRequirement is the requirement of the specs for which offers.NeedsSecretVolumes is true.
var FilesRequirement = AgentRequirement{
	Feature: core.FeatureSecretVolumes,
	Flags:   "the isolator volume/secret",
	Users:   "configuration files and secret files in MESOS containers and pods",
}

// AgentRequirements has one entry for each member of core.AgentFeatures.
var AgentRequirements = []AgentRequirement{
	FilesRequirement,
	{core.FeatureMesosContainerizer, "mesos in --containerizers", "commands, MESOS containers and pods", false},
	{core.FeatureMesosImages, "--image_providers=docker with the isolator docker/runtime", "images in MESOS containers and pods", false},
	{core.FeatureDockerContainerizer, "docker in --containerizers", "DOCKER containers", false},
	{core.FeatureExecutorAccess, "--authenticate_http_executors and --jwt_secret_key", "with --authenticate_http_readwrite, pods", false},
	{core.FeatureCNIDirectories, "--network_cni_config_dir and --network_cni_plugins_dir", "on ClusterD, DOCKER containers", true},
	{core.FeatureContainerExec, "--agent_subsystems=container_exec", `on ClusterD, "stadion exec" and the command checks of pods`, true},
}

// IsMissingOn reports whether the flags of an agent are known and do not meet the requirement. The agent may be nil.
func (r AgentRequirement) IsMissingOn(a *core.SurveyedAgent) bool {
	if a == nil || !a.HasFlags {
		return false
	}

	isIrrelevant := r.Feature == core.FeatureCNIDirectories && a.Features&core.FeatureDockerContainerizer == 0
	return a.Features&r.Feature == 0 && !isIrrelevant
}

// IsCertainlyMissingOn is like IsMissingOn, but also requires that the agent is known to need the flags. Apache Mesos rejects some
// of ClusterD's flags, so they must not be recommended without evidence.
func (r AgentRequirement) IsCertainlyMissingOn(a *core.SurveyedAgent) bool {
	return r.IsMissingOn(a) && (a.IsClusterD || !r.IsForClusterD)
}

// Describe returns a clause that says that the given agents lack the flags.
func (r AgentRequirement) Describe(agents ...*core.SurveyedAgent) string {
	verb := "lack"
	if len(agents) == 1 {
		verb = "lacks"
	}
	return fmt.Sprintf("%s need %s, which %s %s", r.Users, r.Flags, NameAgents(agents), verb)
}

// NameAgents returns a phrase such as "agent a1" or "agents a1, a2".
func NameAgents(agents []*core.SurveyedAgent) string {
	if len(agents) == 1 {
		return "agent " + agents[0].Host
	}

	hosts := make([]string, len(agents))
	for n, a := range agents {
		hosts[n] = a.Host
	}
	slices.Sort(hosts)
	return "agents " + format.List(hosts, maxNamedAgents)
}

// DescribeUnreadFlags returns a clause that says why the flags of the given agents are not known.
func DescribeUnreadFlags(agents []*core.SurveyedAgent) string {
	if agents[0].FlagsError == "" {
		return "the flags of " + NameAgents(agents) + " have not been read yet"
	}
	return "the flags of " + NameAgents(agents) + " cannot be read: " + agents[0].FlagsError
}

// AgentsWithout returns the connected agents that the placement rules of a spec allow, provided that none of them is known
// to have a feature. Otherwise, it returns nil.
func AgentsWithout(survey *core.MesosSurvey, cfg *offers.Config, spec core.RunSpec, feature core.AgentFeatures) []*core.SurveyedAgent {
	// In a uniform cluster, the constraints need not be evaluated.
	if !slices.ContainsFunc(survey.Agents, func(a core.SurveyedAgent) bool { return a.IsConnected && a.Features&feature == 0 }) {
		return nil
	}
	return onlyLackingAgents(survey, cfg, spec, func(a *core.SurveyedAgent) bool { return a.Features&feature == 0 })
}

// agentTest reports whether an agent lacks something that a spec needs.
type agentTest func(*core.SurveyedAgent) bool

// onlyLackingAgents returns the connected agents that the placement rules of a spec allow, if lacks is true for all of them. It
// returns nil if any of them can run the spec.
func onlyLackingAgents(survey *core.MesosSurvey, cfg *offers.Config, spec core.RunSpec, lacks agentTest) []*core.SurveyedAgent {
	var lacking []*core.SurveyedAgent
	isAllowed := cfg.AgentFilter(spec)
	for n := range survey.Agents {
		a := &survey.Agents[n]
		if !a.IsConnected || !isAllowed(a.AgentInfo) {
			continue
		}
		if !lacks(a) {
			return nil
		}
		lacking = append(lacking, a)
	}
	return lacking
}

// FilesObstacle explains why Mesos could not mount the files of a spec on any agent that it may use, or on an agent that
// holds its volumes. It returns "" if there is no such obstacle.
func FilesObstacle(cluster *state.View, cfg *offers.Config, spec core.RunSpec) string {
	if !offers.NeedsSecretVolumes(spec) || LaunchEngine(cluster, cfg, spec) != core.Mesos {
		return ""
	}

	need := "its files need " + FilesRequirement.Flags + ", and "
	survey := cluster.Connection(core.Mesos).Survey
	if !survey.IsKnown {
		return need + "the agents are not known: " + cmp.Or(survey.Error, "they have not been listed yet")
	}

	agents := agentsWithoutFiles(cluster, cfg, spec)
	if len(agents) == 0 {
		return ""
	}

	if unread := slices.DeleteFunc(slices.Clone(agents), FilesRequirement.IsMissingOn); len(unread) > 0 {
		return need + DescribeUnreadFlags(unread)
	}
	return FilesRequirement.Describe(agents...) + "; add filesystem/linux,volume/secret to --isolation there"
}

// CertainFilesObstacle returns the result of DownloadObstacle or FilesObstacle, but returns "" if the agents or their flags are not
// known yet.
func CertainFilesObstacle(cluster *state.View, cfg *offers.Config, spec core.RunSpec) string {
	if !offers.NeedsSecretVolumes(spec) {
		return DownloadObstacle(cluster, cfg, spec)
	}

	agents := agentsWithoutFiles(cluster, cfg, spec)
	if len(agents) == 0 || slices.ContainsFunc(agents, func(a *core.SurveyedAgent) bool { return !a.HasFlags }) {
		return ""
	}
	return FilesObstacle(cluster, cfg, spec)
}

// agentsWithoutFiles returns the blockingAgents of a spec that are not known to have the isolator for files.
func agentsWithoutFiles(cluster *state.View, cfg *offers.Config, spec core.RunSpec) []*core.SurveyedAgent {
	return blockingAgents(cluster, cfg, spec, func(a *core.SurveyedAgent) bool { return a.Features&core.FeatureSecretVolumes == 0 })
}

// blockingAgents returns the agents that keep a spec from launching because lacks is true for them. The result is either one agent
// that holds the spec's volumes, or all agents that the spec may use. It is nil if the spec is not blocked.
func blockingAgents(cluster *state.View, cfg *offers.Config, spec core.RunSpec, lacks agentTest) []*core.SurveyedAgent {
	survey := cluster.Connection(core.Mesos).Survey
	if agents := lackingVolumeAgent(cluster, &survey, spec, lacks); len(agents) > 0 {
		return agents
	}
	return onlyLackingAgents(&survey, cfg, spec, lacks)
}

// lackingVolumeAgent returns the first connected agent that holds volumes of a spec and for which lacks is true, or nil.
func lackingVolumeAgent(cluster *state.View, survey *core.MesosSurvey, spec core.RunSpec, lacks agentTest) []*core.SurveyedAgent {
	if !spec.IsResident() {
		return nil
	}

	for i := range cluster.InstancesOf(spec.SpecID()) {
		if i.Goal != core.GoalRunning || !i.HoldsData() {
			continue
		}
		if a := survey.Agent(i.Agent.ID); a != nil && a.IsConnected && lacks(a) {
			return []*core.SurveyedAgent{a}
		}
	}
	return nil
}

// DescribeDroppedFiles returns a clause about an instance that has files and runs on an agent that does not mount them, or ""
// if there is none. The agent has been restarted with other flags, either after the launch or seconds before it.
func DescribeDroppedFiles(cluster *state.View, spec core.RunSpec) string {
	if !offers.NeedsSecretVolumes(spec) {
		return ""
	}

	survey := cluster.Connection(core.Mesos).Survey
	for i := range cluster.InstancesOf(spec.SpecID()) {
		if !i.IsLaunched() || i.Agent == nil || !FilesRequirement.IsMissingOn(survey.Agent(i.Agent.ID)) {
			continue
		}
		if version, isKnown := cluster.SpecOf(i); isKnown && offers.NeedsSecretVolumes(version) {
			return fmt.Sprintf("instance %s may be running without its files, because agent %s now lacks %s; "+
				"correct the agent's --isolation and restart the instance", format.ShortID(i.ID), i.Agent.Host, FilesRequirement.Flags)
		}
	}
	return ""
}
