package jobrunner

// This file accepts releases. The machine has checked and stored their apps and pods in the same batch. release_finish.go completes
// the releases, and staging.go keeps the definitions that wait for them.

import (
	"cmp"
	"maps"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/observed"
)

// Release is the part of a request that its change of the tree does not describe. The API has decoded and authorized it on a snapshot.
type Release struct {
	Action core.ReleaseAction
	By     core.Author
	// Specs lists the apps and pods that the request defines. The machine sets it if the request changes the tree.
	Specs []core.PathID
	// DeployedAt is set if an earlier request has deployed Specs, and is the version of that request.
	DeployedAt core.Timestamp

	HealthySeconds *int // see core.ReleaseRecord
	Force          bool // see core.ReleaseRecord
	IgnoresNewApps bool // the jobs do not wait for the apps and pods that the request creates

	// Jobs holds one change for each job, with prerequisites first. Only the changes of a deployment wait for the apps.
	Jobs      []JobChange
	Discards  []core.JobKey // the jobs that lose their staged definitions
	Spares    []string      // the IDs and job keys that other releases must no longer delete
	Deletions []core.ReleaseDeletion
	Seen      map[core.JobKey]Stamp // the jobs on which the request is based

	// LacksForce holds the apps and pods in Deletions whose deployments the author may not cancel.
	LacksForce map[core.PathID]bool
}

// ErrOutdated is the error for a release that another change has overtaken. The caller may build the release again.
var ErrOutdated = &core.Error{Kind: core.Conflict,
	Message: "Other requests keep changing the same apps or jobs. Nothing was changed. Try again."}

// Stamp identifies the stored and the staged definition of a job. It is zero if there is neither.
type Stamp struct {
	version core.Timestamp
	staged  *core.PendingJob
}

// StampOf returns the current stamp of a job.
func StampOf(v *state.View, key core.JobKey) Stamp {
	return Stamp{version: versionOf(v, key), staged: v.JobRelease(key).Staged}
}

// Version returns the time at which the job was last saved or staged. A request to delete the job names this time.
func (s Stamp) Version() core.Timestamp {
	if s.staged == nil {
		return s.version
	}
	return max(s.version, s.staged.Record)
}

// versionOf returns the version of a stored job, or 0 if it does not exist.
func versionOf(v *state.View, key core.JobKey) core.Timestamp {
	if e, exists := v.Job(key); exists {
		return e.Version
	}
	return 0
}

// Check returns an error if the jobs of a release have changed since it was built, or if it would exceed a limit.
func (r *Release) Check(v *state.View, maxJobs int) error {
	for key, stamp := range r.Seen {
		if StampOf(v, key) != stamp {
			return ErrOutdated
		}
	}

	if r.Action == core.ReleaseDeploy && len(r.Deletions) > 0 {
		if err := checkPendingDeletions(v); err != nil {
			return err
		}
	}

	created := map[core.JobKey]bool{}
	for _, change := range r.Jobs {
		if key := change.Put[0].Key; versionOf(v, key) == 0 {
			created[key] = true
		}
	}
	if len(created) == 0 {
		return nil
	}

	// The limit includes the jobs that other releases are going to create.
	for other := range v.JobReleases() {
		if other.Staged != nil && other.Staged.Replaces == 0 {
			created[other.Key] = true
		}
	}
	if v.JobTotals().Jobs+len(created) > maxJobs {
		return jobLimitError(maxJobs)
	}
	return nil
}

// checkPendingDeletions returns an error if no further release may postpone deletions. The records of such releases do not expire,
// and unlike those with jobs, they are admitted even if the state budget is exhausted.
func checkPendingDeletions(v *state.View) error {
	var records, members int
	for r := range v.UnfinishedReleases() {
		if len(r.Deletions) > 0 {
			records++
			members += r.Size()
		}
	}

	if records < state.MaxReleaseRecords && members < state.MaxReleaseMembers {
		return nil
	}
	return core.Errorf(core.Conflict, "The limit of %d unfinished releases with deletions, or of %d members in them, has been reached. "+
		"Nothing was changed. Promote or roll back those releases, or deploy without deletions.",
		state.MaxReleaseRecords, state.MaxReleaseMembers)
}

// Stages reports whether one of the release's changes waits for the apps, instead of being applied at once.
func (r *Release) Stages(v *state.View, change *JobChange) bool {
	stored, exists := v.Job(change.Put[0].Key)
	return r.Action == core.ReleaseDeploy && (!exists || IsEdited(change.Put[0], stored.Job))
}

// Accept stores a release under the given version. It cannot fail, so the caller must have called Release.Check and checked the
// budget. The argument changes holds the release's changes of apps and pods. A release without any effect gets no record.
func (jr *Runner) Accept(r *Release, version core.Timestamp, changes []core.SpecChange) {
	record := &core.ReleaseRecord{
		Version:        version,
		Action:         r.Action,
		By:             r.By,
		Phase:          core.PhaseOpen,
		HealthySeconds: r.HealthySeconds,
		Force:          r.Force,
		Specs:          slices.Compact(slices.Sorted(slices.Values(r.Specs))),
		Deletions:      slices.Clone(r.Deletions),
	}
	if r.Action == core.ReleaseDeploy {
		record.Awaits = jr.findAwaited(r, record, changes)
	}

	// A deletion names a version that includes the job's staged definition, so it comes before the discards.
	jr.acceptDeletions(record)
	jr.spareLockedSpecs(r, record)
	for _, key := range r.Discards {
		jr.discardStaged(key, reasonRolledBack)
	}
	for _, name := range r.Spares {
		jr.cancelDeletion(name, reasonRolledBack)
	}
	jr.acceptJobs(r, record)

	if len(changes)+len(record.Jobs)+len(record.Deletions) > 0 {
		record.Group = commonGroup(record)
		jr.state.PutReleaseRecord(record)
		jr.openRelease(record)
	}
}

// findAwaited returns the apps and pods that must be stable before the release finishes, sorted by ID.
func (jr *Runner) findAwaited(r *Release, record *core.ReleaseRecord, changes []core.SpecChange) []core.AwaitedSpec {
	awaited := map[core.PathID]core.AwaitedSpec{}
	for _, a := range observed.AwaitedSpecs(&jr.state.View, record.Specs, cmp.Or(r.DeployedAt, record.Version)) {
		awaited[a.ID] = a
	}

	// A new app may be the successor of a deleted one, so a deletion waits for it, even if an earlier request has created it.
	hasDeletions := len(r.Deletions) > 0
	for _, c := range changes {
		if c.From == 0 && r.IgnoresNewApps && !hasDeletions {
			delete(awaited, c.ID)
		}
	}
	for _, id := range record.Specs {
		spec, exists := jr.state.Spec(id)
		if _, isDeploying := jr.state.DeploymentOf(id); hasDeletions && exists && isDeploying && !jr.state.Stable(id).Covers(spec) {
			awaited[id] = core.AwaitedSpec{ID: id, Config: spec.SpecVersionInfo().LastConfigChangeAt}
		}
	}

	// A job cannot be saved before a prerequisite that another release has yet to create.
	isOwn := map[core.JobKey]bool{}
	others := map[core.Timestamp]bool{}
	for _, change := range r.Jobs {
		isOwn[change.Put[0].Key] = true
		for _, key := range change.Put[0].Prerequisites() {
			if staged := jr.state.JobRelease(key).Staged; staged != nil && staged.Replaces == 0 && !isOwn[key] {
				others[staged.Record] = true
			}
		}
	}
	for _, version := range slices.Sorted(maps.Keys(others)) {
		if other, exists := jr.state.ReleaseRecord(version); exists && other.Phase == core.PhaseOpen {
			for _, a := range other.Awaits {
				awaited[a.ID] = cmp.Or(awaited[a.ID], a)
			}
		}
	}

	return slices.SortedFunc(maps.Values(awaited), func(a, b core.AwaitedSpec) int { return cmp.Compare(a.ID, b.ID) })
}

// acceptJobs stages or applies the changes of jobs, and lists those that have an effect in the record.
func (jr *Runner) acceptJobs(r *Release, record *core.ReleaseRecord) {
	// A repeated deployment joins the release that is still in progress, so that one rollback undoes both.
	var partOf core.Timestamp
	for _, a := range record.Awaits {
		partOf = max(partOf, a.Config)
	}
	partOf = cmp.Or(partOf, r.DeployedAt, record.Version)

	for _, change := range r.Jobs {
		j := change.Put[0]
		if r.Stages(&jr.state.View, &change) {
			jr.stage(&core.PendingJob{Job: j, Counters: change.Counters, Scope: jr.budget.RequestScope(), Version: partOf,
				Record: record.Version, Replaces: versionOf(&jr.state.View, j.Key)})
			record.Jobs = append(record.Jobs, j.Key)
			continue
		}

		if r.Action == core.ReleaseDeploy { // The user has deployed the current definition again.
			jr.discardStaged(j.Key, reasonReplaced)
			jr.setStaged(j.Key, nil, "")
		} else {
			record.Jobs = append(record.Jobs, j.Key)
		}

		// The API has checked each earlier definition on its own, but those of different releases can contradict each other.
		if change.IsRollback && jr.wouldDependOnItself(j) {
			record.Skipped = withReason(record.Skipped, string(j.Key), reasonCycle)
			continue
		}
		jr.applyEdit(j, &change)
	}
}

// acceptDeletions drops the staged definitions of the jobs that a release deletes, or they would bring the jobs back.
func (jr *Runner) acceptDeletions(record *core.ReleaseRecord) {
	for n, d := range record.Deletions {
		if d.Job == "" {
			continue
		}

		if version := StampOf(&jr.state.View, d.Job).Version(); version != 0 && version != d.Version {
			record.Skipped = withReason(record.Skipped, d.Name(), reasonChanged)
			continue
		}
		jr.discardStaged(d.Job, "a later release deletes the job")
		record.Deletions[n].Version = versionOf(&jr.state.View, d.Job)
	}
}

// spareLockedSpecs skips the deletions that would cancel a deployment without the permission to do so.
func (jr *Runner) spareLockedSpecs(r *Release, record *core.ReleaseRecord) {
	for _, d := range record.Deletions {
		if r.LacksForce[d.ID] && !jr.state.AwaitsRemoval(d.ID) && jr.findBlockingDeployment(d.ID, r.By) != nil {
			record.Skipped = withReason(record.Skipped, d.Name(), "canceling its running deployment needs the permission force")
		}
	}
}

// findBlockingDeployment returns the deployment that only a forced deletion of an app or pod would cancel, or nil.
func (jr *Runner) findBlockingDeployment(id core.PathID, by core.Author) *core.Deployment {
	d, isLocked := jr.state.DeploymentOf(id)
	if !isLocked || d.YieldsTo(by) || observed.GivesWay(&jr.state.View, jr.now(), d, core.Change{By: by}) {
		return nil
	}
	return d
}

// withReason adds an entry to a value of core.ReleaseRecord.Skipped, which may be nil.
func withReason(skipped map[string]string, name, reason string) map[string]string {
	if skipped == nil {
		skipped = map[string]string{}
	}
	skipped[name] = reason
	return skipped
}

// commonGroup returns the smallest group that contains all members of a record.
func commonGroup(r *core.ReleaseRecord) (group core.PathID) {
	include := func(id core.PathID) {
		group = cmp.Or(group, id.Parent())
		for group != core.Root && !id.IsBelow(group) {
			group = group.Parent()
		}
	}

	for _, id := range r.Specs {
		include(id)
	}
	for _, key := range r.Jobs {
		include(key.ID())
	}
	for _, d := range r.Deletions {
		if d.Job == "" {
			include(d.ID)
		} else {
			include(d.Job.ID())
		}
	}
	return cmp.Or(group, core.Root)
}
