package core

// Drain is the order to place nothing new on an agent and to move what runs there (U-25). Only this server knows of
// it, so it needs no rights on the engine.
type Drain struct {
	AgentID string    `json:"agentId"`
	Host    string    `json:"host"`
	Engine  Engine    `json:"engine,omitempty"`
	Since   Timestamp `json:"since"`
	By      Author    `json:"by,omitzero"`
}
