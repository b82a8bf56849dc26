package offers

import (
	"slices"

	"stadion/core"
)

// RequiredFeatures returns the features that a spec needs from a Mesos agent. Secret variables need none, because every
// agent enables the isolator environment_secret by itself.
func RequiredFeatures(spec core.RunSpec) core.AgentFeatures {
	features := core.FeatureMesosContainerizer
	hasFiles := false

	switch s := spec.(type) {
	case *core.App:
		if s.Container == nil {
			return features
		}
		if s.Container.Type == "DOCKER" {
			return core.FeatureDockerContainerizer | core.FeatureCNIDirectories
		}
		hasFiles = slices.ContainsFunc(s.Container.Volumes, func(v core.AppVolume) bool { return v.Secret != nil || v.Content != nil })
	case *core.Pod:
		features |= core.FeatureExecutorAccess
		hasFiles = slices.ContainsFunc(s.Volumes, func(v core.PodVolume) bool { return v.Secret != nil || v.Content != nil })
		if slices.ContainsFunc(s.Containers, func(c core.PodContainer) bool { return c.HealthCheck != nil && c.HealthCheck.Exec != nil }) {
			features |= core.FeatureContainerExec
		}
	}

	if hasFiles {
		features |= core.FeatureSecretVolumes
	}
	if len(core.Images(spec)) > 0 {
		features |= core.FeatureMesosImages
	}
	return features
}

// NeedsSecretVolumes reports whether Mesos receives files of a spec as secret volumes.
func NeedsSecretVolumes(spec core.RunSpec) bool {
	return RequiredFeatures(spec)&core.FeatureSecretVolumes != 0
}

// MayDropSecretVolumes reports whether an agent is not known to mount secret volumes. Such an agent would start a task
// without its files and report no error. This is the only feature that restricts placement, because the lack of any other
// one causes a visible failure, as it does under Marathon.
func (c *Config) MayDropSecretVolumes(agent *core.AgentInfo) bool {
	return c.Survey != nil && agent.Engine == core.Mesos && !c.Survey.HasFeature(agent.ID, core.FeatureSecretVolumes)
}

// AgentFilter returns a function that reports whether the placement rules of a spec allow an agent, regardless of its
// resources and of the spec's other instances.
func (c *Config) AgentFilter(spec core.RunSpec) func(*core.AgentInfo) bool {
	compiled := Compile(c, spec)
	need := &Need{Spec: spec, Compiled: compiled, Counts: NewCounts(compiled, nil), TargetInstances: max(1, spec.InstanceCount())}
	inst := &core.Instance{}
	return func(agent *core.AgentInfo) bool { return need.AllowsAgent(agent, inst) }
}

// OutageState returns the reason why an agent with the given outage accepts no new instances now, or "" if it accepts them.
func (c *Config) OutageState(outage core.Outage, now core.Timestamp) core.OutageState {
	if outage.State == "" && c.isInWindow(outage.Window, now) {
		return core.OutageMaintenance
	}
	return outage.State
}
