package state

import (
	"iter"

	"stadion/core"
	"stadion/core/ordered"
)

// Preflight records whether an engine's admission control accepts the instances of one configuration of a spec. It is kept only
// in memory.
type Preflight struct {
	Config      core.ConfigRef
	Rejection   string         // the engine's reason; empty if it accepts the instances or has not responded yet
	RequestedAt core.Timestamp // time of the last request
	IsPending   bool           // the last request has no response yet
	IsKnown     bool           // the engine has responded to this request or to an earlier one
}

// Preflight returns the preflight of a configuration, or false if none has been requested recently.
func (v *View) Preflight(config core.ConfigRef) (Preflight, bool) {
	return ordered.Get(&v.preflights, preflightKey(config))
}

// Preflights iterates over all preflights.
func (v *View) Preflights() iter.Seq[Preflight] { return valuesWithPrefix(&v.preflights, "") }

// PreflightCount returns the number of preflights.
func (v *View) PreflightCount() int { return ordered.Len(&v.preflights) }

// SetPreflight records the preflight of a configuration.
func (s *State) SetPreflight(p Preflight) { ordered.Put(&s.preflights, preflightKey(p.Config), p) }

// DropPreflight deletes the preflight of a configuration.
func (s *State) DropPreflight(config core.ConfigRef) {
	ordered.Delete(&s.preflights, preflightKey(config))
}

func preflightKey(config core.ConfigRef) string { return versionKey(config.Spec, config.ConfigChange) }
