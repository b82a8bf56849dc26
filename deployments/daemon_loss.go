package deployments

import "stadion/core"

// A waiting instance of a daemon has no task to kill. Its kill reason records what has happened on its agent, so that a
// new leader or a newer deployment knows it too. The launch clears the reason.
const (
	// KilledForUpgrade is the kill reason of an instance that a rolling upgrade replaces. A waiting instance of a daemon
	// has this reason if an upgrade has stopped the previous instance on the same agent.
	KilledForUpgrade = "Upgrading"
	// KilledForRetry is the kill reason of an instance that a release tries again on another agent.
	KilledForRetry = "Retrying"
	// agentLost is the reason of a waiting instance whose agent has stopped sending usable offers during an upgrade.
	agentLost = "AgentLost"
	// agentLostEarlier is the reason of a waiting instance that has replaced a lost instance of another version.
	agentLostEarlier = "AgentLostEarlier"
)

// ReplacementReason returns the kill reason of the waiting instance that replaces an instance of a daemon. The result
// is empty if the daemon has not used the agent yet.
func ReplacementReason(old *core.Instance) string {
	switch {
	case IsLost(old):
		return agentLostEarlier
	case old.IsLaunched() || old.KillReason == KilledForUpgrade:
		return KilledForUpgrade
	}
	return ""
}

// HasUsedAgent reports whether an instance of a daemon, or the instance that it replaces, was launched on its agent.
func HasUsedAgent(i *core.Instance) bool { return len(i.Tasks) > 0 || i.KillReason != "" }

// IsLost reports whether an instance of a daemon is unreachable, or is waiting for an agent that seems to be gone.
func IsLost(i *core.Instance) bool {
	if i.Condition.IsUnreachable() {
		return true
	}
	return i.IsScheduled() && (i.Condition.IsLost() || isMarkedAsLost(i))
}

// IsLostByUpgrade reports whether an instance of a daemon was lost after the upgrade to target had created it.
func IsLostByUpgrade(target core.RunSpec, i *core.Instance) bool {
	return IsLost(i) && i.KillReason != agentLostEarlier && i.Version >= target.SpecVersionInfo().LastConfigChangeAt
}

// MarkAsLost returns a copy of a daemon's waiting instance for which IsLost is true. It returns the instance itself if
// the instance is already marked.
func MarkAsLost(i *core.Instance) *core.Instance {
	if isMarkedAsLost(i) {
		return i
	}

	marked := i.Clone()
	marked.KillReason = agentLost
	return marked
}

func isMarkedAsLost(i *core.Instance) bool {
	return i.KillReason == agentLost || i.KillReason == agentLostEarlier
}
