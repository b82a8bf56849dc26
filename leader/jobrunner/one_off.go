package jobrunner

import (
	"time"

	"stadion/core"
)

const (
	// oneOffRetention is the time that the client of a one-off command has to start the run, and later to read its result.
	oneOffRetention = 30 * time.Second

	// oneOffStartTimeout limits the wait of a one-off command for its launch. Otherwise, a migration whose client was killed
	// could start days later.
	oneOffStartTimeout = 15 * time.Minute
)

// expireOneOff deletes a one-off job that has had no live run for oneOffRetention. If it is too early, it sets a timer.
func (jr *Runner) expireOneOff(key core.JobKey) {
	e := jr.job(key)
	if e.OneOff == nil || len(e.Live) > 0 {
		return
	}

	// The client could not reach the API while there was no leader.
	idleSince := max(e.Created, jr.termStartedAt)
	for _, r := range e.History {
		idleSince = max(idleSince, r.EndedAt)
	}

	if expiresAt := idleSince.Add(oneOffRetention); jr.now() < expiresAt {
		jr.scheduler.SettleJobBy(key, expiresAt)
		return
	}
	jr.removeJob(key)
}

// checkVolumes returns an error if a run needs the volumes of an instance and may not start on them. Such a run does not wait,
// because it would start at the next suspension, when its user no longer expects it.
func (jr *Runner) checkVolumes(r *core.Run, j *core.Job) error {
	if j.VolumesOf() == "" {
		return nil
	}
	return jr.state.CheckVolumesAvailable(j.VolumesOf(), r.Path())
}

// hasLostVolumes reports whether a job runs on volumes that are due for destruction. Its task would keep them from being offered.
func (jr *Runner) hasLostVolumes(j *core.Job) bool {
	if j.VolumesOf() == "" {
		return false
	}

	owner, exists := jr.state.Instance(j.VolumesOf())
	return !exists || owner.IsExpunged()
}

// roleOf returns the Mesos role of a job's runs.
func (jr *Runner) roleOf(key core.JobKey) string {
	if oneOff := jr.job(key).OneOff; oneOff != nil {
		return oneOff.Role
	}
	return jr.role
}
