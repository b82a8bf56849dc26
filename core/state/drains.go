package state

import (
	"iter"

	"stadion/core"
)

// Drain returns the drain of an agent, or nil if the agent is not being drained.
func (v *View) Drain(agentID string) *core.Drain {
	d, _ := v.drains.Get(agentID)
	return d
}

// Drains iterates over all drains, ordered by agent ID.
func (v *View) Drains() iter.Seq[*core.Drain] { return values(&v.drains, "") }

// DrainCount returns the number of drains.
func (v *View) DrainCount() int { return v.drains.Len() }

// Movable reports whether a drain of its agent replaces an instance. Instances with persistent volumes and runs of jobs
// are not replaced.
func (v *View) Movable(i *core.Instance) bool {
	_, service := v.Spec(i.Spec)
	return service && i.Reservation == nil && (i.Goal == core.GoalRunning && i.Launched() || i.Ending())
}

// Leaving returns the drain that is moving an instance off its agent, or nil if there is none.
func (v *View) Leaving(i *core.Instance) *core.Drain {
	if i.Agent != nil {
		if d := v.Drain(i.Agent.ID); d != nil && v.Movable(i) {
			return d
		}
	}
	return nil
}

// Placed reports whether an instance counts toward constraints. As in an upgrade, an instance that is being replaced
// does not count.
func (v *View) Placed(i *core.Instance) bool { return i.Placed() && v.Leaving(i) == nil }

// PutDrain stores a drain.
func (s *State) PutDrain(d *core.Drain) {
	s.drains.Set(d.AgentID, d)
	s.record(TableDrain, d.AgentID, d)
}

// RemoveDrain deletes the drain of an agent.
func (s *State) RemoveDrain(agentID string) {
	if _, had := s.drains.Delete(agentID); had {
		s.record(TableDrain, agentID, nil)
	}
}
