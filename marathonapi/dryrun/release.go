package dryrun

import (
	"slices"
	"strings"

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
func describeDiscardedJobs(r access.Request, p *Prediction) []string {
	var names []string
	described := strings.Join(p.plan.Groups.Other, " ") // The rollback or deletion of a group names its own jobs.

	for record := range r.Snap.UnfinishedReleases() {
		failsRelease := func(c SpecPreview) bool {
			awaited, isAwaited := record.Awaited(c.ID)
			next, exists := p.target.Spec(c.ID)
			return isAwaited && (!exists || observed.Withdraws(&r.Snap.View, awaited, next))
		}
		if record.Phase != core.PhaseOpen || len(record.Jobs) == 0 || !slices.ContainsFunc(p.changes, failsRelease) {
			continue
		}

		for _, key := range record.Jobs {
			name := r.Snap.JobName(key)
			if r.Snap.StagedFor(record, key) != nil && r.MayViewJobKey(key) && !strings.Contains(described, name) {
				names = append(names, name)
			}
		}
	}

	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return []string{"Discards the change of " + format.List(slices.Compact(names), maxNamedSpecs) + " that waits for the present release."}
}
