package types

import "stadion/core"

// Daemon holds the details of a Row that describes a daemon.
type Daemon struct {
	Instances  int `json:"instances"`  // the value in the definition: 1 (on) or 0 (off)
	FullAgents int `json:"fullAgents"` // number of agents in Row.Desired that have no room for the daemon
}

// InstanceCount returns the instance count in the definition of an app or pod.
func (r *Row) InstanceCount() int {
	if r.Daemon != nil {
		return r.Daemon.Instances
	}
	return r.Desired
}

// Attainable returns the number of instances that a deployment waits for. For a daemon, it excludes the agents that
// have no room for the daemon.
func (r *Row) Attainable() int {
	if r.Daemon != nil {
		return r.Desired - r.Daemon.FullAgents
	}
	return r.Desired
}

// MissingDaemon is a daemon that does not fit on an agent.
type MissingDaemon struct {
	ID     core.PathID `json:"id"`
	Reason string      `json:"reason"` // a phrase that follows the agent's name, such as "lacks 64 MiB"
}
