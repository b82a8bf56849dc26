package state

import "stadion/core"

// DesiredInstances returns the number of instances that a definition should have now. Normally, this is the
// definition's instance count. A daemon that is turned on has one instance for each known agent that it may use, even
// if the agent is full. For such a daemon, the result is the number of those agents.
func (v *View) DesiredInstances(spec core.RunSpec) int {
	if count := spec.InstanceCount(); count != 1 || !core.IsDaemon(spec) {
		return count
	}

	// A settled daemon has exactly one instance per agent, so the counters make it unnecessary to visit the instances.
	id := spec.SpecID()
	_, isLocked := v.DeploymentOf(id)
	c := v.Counts(id)
	areAllRegular := c.Terminating == 0 && c.Instances == c.Running+c.Staged+c.Waiting
	if !isLocked && areAllRegular && v.OutdatedCount(id) == 0 {
		return c.Instances
	}
	return v.AgentCount(id)
}

// AgentCount returns the number of agents on which a spec has an instance whose goal is Running.
func (v *View) AgentCount(id core.PathID) int {
	agents := make(map[string]bool)
	for i := range v.InstancesOf(id) {
		if i.Goal == core.GoalRunning && i.Agent != nil {
			agents[i.Agent.ID] = true
		}
	}
	return len(agents)
}

// DaemonMisfit records that a waiting instance of a daemon did not fit the last offer of its agent. It is kept only in
// memory.
type DaemonMisfit struct {
	Since      core.Timestamp // time of the first of the consecutive offers that did not fit
	Lacks      core.Resources // amounts that the offer lacked
	LacksPorts bool
}

// DaemonMisfit returns the resources that the agent of a waiting daemon instance lacks. It returns false if the agent is
// not known to be full.
func (v *View) DaemonMisfit(id core.InstanceID) (DaemonMisfit, bool) { return v.daemonMisfits.Get(id) }

// SetDaemonMisfit records that the agent of a waiting daemon instance is full.
func (s *State) SetDaemonMisfit(id core.InstanceID, m DaemonMisfit) { s.daemonMisfits.Set(id, m) }

// DropDaemonMisfit deletes the record that SetDaemonMisfit created.
func (s *State) DropDaemonMisfit(id core.InstanceID) {
	if _, exists := s.daemonMisfits.Get(id); exists {
		s.daemonMisfits.Delete(id)
	}
}

// MissingDaemons returns the number of daemon instances that cannot start because their agents are full.
func (v *View) MissingDaemons() int { return v.daemonMisfits.Len() }
