package state

import (
	"slices"

	"stadion/core"
)

// ContinueAfterRestore prepares a state that was read from a backup or imported from Marathon to replace the current
// state, which is empty if it has been lost. It ensures that no task ID is launched a second time, and that no secret
// returns to an older value.
// The changes are recorded for Flush.
func (s *State) ContinueAfterRestore(current *View, now core.Timestamp) {
	s.keepScheduleProgress(current, now)
	s.keepNewerSecrets(current)

	// The current state cannot say which numbers were used, because it may be lost or outdated too. It only protects
	// against a clock that is behind the clock of an earlier restore.
	last := max(core.IncarnationAt(now), s.highestIncarnation(), current.highestIncarnation())
	for _, i := range slices.Collect(s.Instances()) {
		skipped := i.Clone()
		skipped.Incarnation = last
		s.PutInstance(skipped)
	}

	for _, r := range slices.Collect(s.LiveRunsBelow(core.Root)) {
		if r.Instance != "" {
			skipped := *r
			skipped.Launches = last
			s.PutRun(&skipped)
		}
	}
}

// keepScheduleProgress prevents restored jobs from repeating the scheduled times that the current state has handled.
func (s *State) keepScheduleProgress(current *View, now core.Timestamp) {
	for _, restored := range slices.Collect(s.Jobs("")) {
		e, exists := current.Job(restored.Key)
		if !exists || restored.Schedule == nil || e.Schedule == nil {
			continue
		}
		if e.State.HandledUntil <= restored.State.HandledUntil {
			continue
		}

		progress := restored.State
		progress.HandledUntil = max(progress.HandledUntil, min(e.State.HandledUntil, now))
		if e.Schedule.Timing == restored.Schedule.Timing {
			progress.ScheduledRuns = max(progress.ScheduledRuns, e.State.ScheduledRuns)
		}
		s.PutJobState(restored.Key, progress)
	}
}

func (v *View) highestIncarnation() (highest int) {
	for i := range v.Instances() {
		highest = max(highest, i.Incarnation)
	}
	return highest
}
