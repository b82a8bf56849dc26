package deployments

import (
	"slices"

	"stadion/core"
)

// SharesAgentWithDaemon reports whether an instance with the given definition can keep running while a daemon version
// of the same app starts on its agent. It is false for a daemon, and for an app that allows only one instance per agent.
func SharesAgentWithDaemon(spec core.RunSpec) bool {
	return !core.IsDaemon(spec) && !isOnePerAgent(spec)
}

// isOnePerAgent reports whether a spec has a UNIQUE constraint or a fixed host port.
func isOnePerAgent(spec core.RunSpec) bool {
	isUnique := func(c core.Constraint) bool { return c.Operator == "UNIQUE" }
	return slices.ContainsFunc(spec.PlacementConstraints(), isUnique) || hasFixedHostPort(spec)
}

// hasFixedHostPort reports whether a spec requests a particular port of its agent.
func hasFixedHostPort(spec core.RunSpec) bool {
	return slices.ContainsFunc(core.HostPorts(spec), func(port int) bool { return port > core.AnyHostPort })
}

// specOf returns the definition of an instance, or the target if the definition is unknown.
func (v *SpecView) specOf(i *core.Instance) core.RunSpec {
	if v.SpecOf != nil {
		if spec, ok := v.SpecOf(i); ok {
			return spec
		}
	}
	return v.Target
}

// keepFormerDaemon adjusts the limits of an upgrade that removes the daemon label, so that the healthy old instances
// stop only when all new instances are available. The limits of an ordinary upgrade are based on the new instance
// count, and would stop the daemon on most agents at once. They still apply if the new instances need agents without an
// old instance, or if minimumHealthCapacity is 0.
func (r *rolloutCounts) keepFormerDaemon(v *SpecView) {
	if r.old == 0 || r.minHealthy == 0 {
		return
	}

	isOldDaemon := func(i *core.Instance) bool {
		isActive := i.Goal == core.GoalRunning && i.Condition.IsActive()
		return isActive && !r.versionInfo.IsUpToDate(i.Version) && core.IsDaemon(v.specOf(i))
	}
	if !slices.ContainsFunc(v.Instances, isOldDaemon) || isOnePerAgent(v.Target) {
		return
	}

	r.minHealthy = r.oldHealthy + r.available
	r.maxCap = r.desired + r.old + r.stopping
}
