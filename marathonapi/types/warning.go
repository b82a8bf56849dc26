package types

import (
	"fmt"

	"stadion/core"
)

// Warning describes a likely mistake that does not prevent the server from accepting a definition.
type Warning struct {
	ID      core.PathID `json:"id"`              // ID of the app, pod or group
	Field   string      `json:"field,omitempty"` // the responsible field, such as "mem"
	Message string      `json:"message"`         // starts with the ID and has no final period
	// Dependency is set if the warning is about a missing dependency. It is the ID that does not exist.
	Dependency core.PathID `json:"dependency,omitempty"`
	// MissingName is set if the warning is about a DNS name that no app has. It is that name without its domain, or /NAME for a VIP.
	// It is /NAME:PORT if only the port of a VIP is missing.
	MissingName string `json:"missingName,omitempty"`
	// CannotRun is set if no engine can run the definition.
	CannotRun bool `json:"cannotRun,omitempty"`
	// Unplaced is the number of instances that would not fit on the agents.
	Unplaced int `json:"unplaced,omitempty"`
}

// MissingDependency returns the warning for an app or group that depends on an ID that does not exist.
func MissingDependency(id, dependency core.PathID) Warning {
	return Warning{
		ID:         id,
		Field:      "dependencies",
		Dependency: dependency,
		Message:    fmt.Sprintf("%s depends on %s, which does not exist", id, dependency),
	}
}
