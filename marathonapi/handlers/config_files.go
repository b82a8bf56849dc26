package handlers

import (
	"stadion/core"
	"stadion/core/state"
)

// checkConfigFiles rejects a new or changed definition whose engine cannot mount its configuration files.
func (s *Server) checkConfigFiles(tree core.Tree, ch core.Change) error {
	return checkChangedSpecs(tree, ch, s.cfg.Offers.CheckConfigFiles)
}

// checkJobConfigFiles is like checkConfigFiles for a job or workflow. It accepts a change that leaves the problem of a
// stored job as it is, so that the job can be paused.
func (s *Server) checkJobConfigFiles(v *state.View, old, job *core.Job) error {
	engine := core.InheritedEngine(v, job.Apps()[0])
	if stored, exists := v.Job(job.Key); exists {
		engine = stored.State.Engine
	}

	check := func(j *core.Job) (violations core.Violations) {
		for _, app := range j.Apps() {
			violations.Merge(s.cfg.Offers.CheckConfigFiles(core.WithEngine(app, engine)))
		}
		return violations
	}

	if old != nil && len(check(old)) > 0 {
		return nil
	}
	return check(job).Err(core.ValidationFailedMessage)
}
