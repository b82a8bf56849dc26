package dryrun

import (
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/deployments"
	"stadion/leader/jobrunner"
	"stadion/leader/machine"
	"stadion/leader/observed"
	"stadion/marathonapi/auth/access"
)

// AdmitRelease returns the error with which the scheduler would reject the jobs of a release.
func (s *Service) AdmitRelease(r access.Request, release *jobrunner.Release) error {
	return machine.AdmitRelease(s.schedulerConfig(), r.Snap, r.Actor.Scope(), release)
}

// PrepareWithLocks is like PrepareChange for a forced change, and also returns the deployments that it would have to replace.
func (s *Service) PrepareWithLocks(r access.Request, ch core.Change) (*deployments.Update, []string, error) {
	ch.Force = true
	update, err := s.PrepareChange(r, ch)
	if err != nil {
		return nil, nil, err
	}
	return update, findLocks(r.Snap, ch, update), nil
}

// describeDiscardedJobs returns a sentence about the pending definitions of jobs that wait for a release which the request ends.
func (s *Service) describeDiscardedJobs(r access.Request, p *Prediction) []string {
	// The rollback or deletion of a group names its own jobs.
	isDescribed := map[core.JobKey]bool{}
	for _, key := range s.DescribedJobs {
		isDescribed[key] = true
	}

	var names []string
	for record := range r.Snap.UnfinishedReleases() {
		if record.Phase != core.PhaseOpen || len(record.Jobs) == 0 || !p.failsRelease(r, record) {
			continue
		}

		for _, key := range record.Jobs {
			if r.Snap.StagedFor(record, key) != nil && r.MayViewJobKey(key) && !isDescribed[key] {
				names = append(names, r.Snap.JobName(key))
			}
		}
	}

	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return []string{"Discards the change of " + format.List(slices.Compact(names), maxNamedSpecs) + " that waits for the present release."}
}

// describePostponedDeletions returns a sentence about the deletions of the earlier releases that the request corrects or resumes. Its
// user may know nothing about them.
func (s *Service) describePostponedDeletions(r access.Request, p *Prediction) []string {
	var names []string
	for record := range r.Snap.UnfinishedReleases() {
		if record.Phase != core.PhaseOpen || len(record.Deletions) == 0 || !p.continuesRelease(record) || p.failsRelease(r, record) {
			continue
		}

		// A request cancels the deletion of each app and pod that it defines.
		isDefined := map[core.PathID]bool{}
		for _, id := range machine.DefinedSpecs(p.change) {
			isDefined[id] = true
		}

		for _, d := range record.Deletions {
			if record.Skipped[d.Name()] != "" || s.ReleaseMembers[d.Name()] || isDefined[d.ID] {
				continue
			}

			if _, exists := r.Snap.Job(d.Job); exists && r.MayViewJobKey(d.Job) {
				names = append(names, r.Snap.JobName(d.Job))
			} else if _, remains := p.target.Spec(d.ID); remains && r.MayView(d.ID) {
				names = append(names, string(d.ID))
			}
		}
	}

	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return []string{"If this succeeds, the server deletes " + format.List(slices.Compact(names), maxNamedSpecs) +
		", as an earlier release has requested."}
}

// failsRelease reports whether the request deletes or withdraws an app or pod that a release awaits.
func (p *Prediction) failsRelease(r access.Request, record *core.ReleaseRecord) bool {
	return slices.ContainsFunc(p.changes, func(c SpecPreview) bool {
		awaited, isAwaited := record.Awaited(c.ID)
		next, exists := p.target.Spec(c.ID)
		return isAwaited && (!exists || observed.Withdraws(&r.Snap.View, awaited, next))
	})
}

// continuesRelease reports whether the request upgrades or restarts an app or pod that a release awaits.
func (p *Prediction) continuesRelease(record *core.ReleaseRecord) bool {
	return slices.ContainsFunc(p.changes, func(c SpecPreview) bool {
		_, isAwaited := record.Awaited(c.ID)
		return isAwaited && c.Restart
	})
}
