package core

// Drain is an operator's request to stop placing instances on an agent and to move its instances elsewhere. Stadion
// implements drains itself, so they require no permissions on the engine.
type Drain struct {
	AgentID string    `json:"agentId"`
	Host    string    `json:"host"`
	Engine  Engine    `json:"engine,omitempty"`
	Since   Timestamp `json:"since"`
	By      Author    `json:"by,omitzero"`
}
