package types

import "stadion/core"

// EventCapacityChanged is the type of the event that reports a changed recommendation. Its body is a CapacitySignal. An
// event stream receives this type only if it requests the type by name.
const EventCapacityChanged = "capacity_changed"

// The values of CapacitySignal.Action.
const (
	CapacityUp   = "up"
	CapacityDown = "down"
	CapacityNone = "none"
)

// CapacitySignal is the recommendation for one pool of agents. The pool consists of the agents whose Attribute has the
// given Value. A CapacitySignal is also the body of a request to the capacity webhook.
type CapacitySignal struct {
	Attribute string   `json:"attribute"`
	Value     string   `json:"value"`
	Action    string   `json:"action"`   // up, down or none
	Count     int      `json:"count"`    // number of agents to add or to remove
	Agents    []string `json:"agents"`   // host names of the agents to remove; never nil
	AgentIDs  []string `json:"agentIds"` // IDs of the same agents, in the same order
	Size      int      `json:"size"`     // current number of agents
	// DesiredSize is the number of agents after the action. Unlike Count, it stays the same while new agents join.
	DesiredSize int `json:"desiredSize"`
	// Missing is the number of new agents that the waiting instances need. Unlike Count, it is not limited by the
	// pool's maxSize setting.
	Missing int    `json:"missing"`
	Idle    int    `json:"idle"`   // number of agents that have run no tasks for 10 minutes
	Reason  string `json:"reason"` // one or more sentences that explain the action
}

// CapacityReport is the response of GET /v2/capacity.
type CapacityReport struct {
	Enabled   bool           `json:"enabled"` // whether the server has a capacity file
	UpdatedAt core.Timestamp `json:"updatedAt,omitzero"`
	// Signals has one entry for each rule in the capacity file, in the order of the file. It is empty while the agents
	// cannot be listed.
	Signals []CapacitySignal `json:"signals"`
	// Unplaceable is the number of waiting instances that would not fit on a new agent in any pool.
	Unplaceable int      `json:"unplaceable"`
	Problems    []string `json:"problems,omitempty"` // one sentence for each problem
}
