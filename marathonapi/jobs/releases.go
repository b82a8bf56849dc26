package jobs

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/leader/observed"
	"stadion/marathonapi/types"
)

const (
	maxNamedApps  = 3  // the apps that a sentence about a pending job names
	maxListedApps = 10 // the apps in WaitsFor of each pending job in a list
)

// Release returns the state of a release. It returns false if the client may view none of its members.
func (r *Reader) Release(record *core.ReleaseRecord) (types.ReleaseRecord, bool) {
	out := types.ReleaseRecord{
		Version: record.Version,
		Action:  record.Action,
		By:      record.By.Name(),
		Group:   record.Group,
		State:   record.Phase,
		Reason:  record.Reason,
		EndedAt: record.EndedAt,
		Apps:    r.visibleSpecs(slices.Clone(record.Specs)),
	}
	if record.FailedSpec != "" && !r.CanView(record.FailedSpec) {
		out.Reason = "an app that you may not view has failed"
	}
	if record.Phase == core.PhaseOpen {
		waitsFor := observed.WaitsFor(r.View, record, r.Now)
		out.Stage = r.stageOf(waitsFor)
		out.WaitsFor = r.visibleSpecs(waitsFor)
	}

	for _, key := range record.Jobs {
		if r.CanViewJob(key) {
			isPending := record.Action == core.ReleaseDeploy && r.View.StagedFor(record, key) != nil
			out.Jobs = append(out.Jobs, newMember(r.View.JobName(key), key, record.Skipped[string(key)], isPending))
		}
	}
	for _, d := range record.Deletions {
		if d.Job != "" && r.CanViewJob(d.Job) {
			_, exists := r.View.Job(d.Job)
			isPending := exists && !record.Phase.HasEnded()
			out.Deletions = append(out.Deletions, newMember(r.View.JobName(d.Job), d.Job, record.Skipped[d.Name()], isPending))
		} else if d.Job == "" && r.CanView(d.ID) {
			out.Deletions = append(out.Deletions, r.specDeletion(record, d))
			out.Removal = record.Removal
		}
	}
	return out, len(out.Apps)+len(out.Jobs)+len(out.Deletions) > 0
}

// specDeletion returns the state of the deletion of an app or pod, which a deployment may carry out after the record has ended.
func (r *Reader) specDeletion(record *core.ReleaseRecord, d core.ReleaseDeletion) types.ReleaseMember {
	spec, exists := r.View.Spec(d.ID)
	remains := exists && spec.SpecVersionInfo().LastConfigChangeAt == d.Version
	isPending := exists && (!record.Phase.HasEnded() || (remains && r.View.AwaitsRemoval(d.ID)))

	reason := record.Skipped[d.Name()]
	if reason == "" && remains && !isPending {
		reason = "its deployment was canceled"
	}
	return newMember(string(d.ID), "", reason, isPending)
}

func newMember(name string, key core.JobKey, reason string, isPending bool) types.ReleaseMember {
	m := types.ReleaseMember{Name: name, Job: key, State: types.MemberApplied, Reason: reason}
	if reason != "" {
		m.State = types.MemberSkipped
	} else if isPending {
		m.State = types.MemberPending
	}
	return m
}

// stageOf returns the stage of an open release that waits for the given apps and pods.
func (r *Reader) stageOf(waitsFor []core.PathID) string {
	switch {
	case slices.ContainsFunc(waitsFor, func(id core.PathID) bool { return r.View.HaltOf(id) != nil }):
		return types.StageHalted
	case slices.ContainsFunc(waitsFor, func(id core.PathID) bool { return r.View.Release(id).NeedsPromotion() }):
		return types.StageCanary
	}
	return types.StageRunning
}

func (r *Reader) visibleSpecs(ids []core.PathID) []core.PathID {
	return slices.DeleteFunc(ids, func(id core.PathID) bool { return !r.CanView(id) })
}

// ReleaseOf returns the state of the definition of a job that was deployed last. The job need not exist.
func (r *Reader) ReleaseOf(key core.JobKey) types.JobRelease { return r.releaseOf(key, awaitedApps{}) }

// ReleasesOf is like ReleaseOf for several jobs.
func (r *Reader) ReleasesOf(keys []core.JobKey) (all types.JobReleases) {
	apps := awaitedApps{}
	for _, key := range keys {
		job := r.releaseOf(key, apps)
		job.WaitsFor = nil
		all.Jobs = append(all.Jobs, job)
	}

	all.WaitsFor = slices.Concat(slices.Collect(maps.Values(apps))...)
	slices.Sort(all.WaitsFor)
	all.WaitsFor = slices.Compact(all.WaitsFor)
	return all
}

// awaitedApps caches the visible apps and pods that are not stable yet, by core.PendingJob.Record.
type awaitedApps map[core.Timestamp][]core.PathID

func (a awaitedApps) find(r *Reader, staged *core.PendingJob) []core.PathID {
	if ids, isKnown := a[staged.Record]; isKnown {
		return ids
	}

	// The first release with this definition may have failed, and left it to a later one.
	for record := range r.View.UnfinishedReleases() {
		if r.View.StagedFor(record, staged.Job.Key) != nil && slices.Contains(record.Jobs, staged.Job.Key) {
			a[staged.Record] = r.visibleSpecs(observed.WaitsFor(r.View, record, r.Now))
			break
		}
	}
	return a[staged.Record]
}

func (r *Reader) releaseOf(key core.JobKey, apps awaitedApps) types.JobRelease {
	stored := r.View.JobRelease(key)
	_, exists := r.View.Job(key)
	out := types.JobRelease{ID: r.View.JobName(key), Key: key, State: types.JobDiscarded}

	switch {
	case stored.Staged != nil:
		out.State = types.JobPending
		out.Version = stored.Staged.Version
		out.WaitsFor = apps.find(r, stored.Staged)
		out.Text = describePending(out, exists)
	case stored.Discarded != "":
		out.Text = fmt.Sprintf("The new definition of %s was discarded, because %s.", out.ID, stored.Discarded)
	case !exists:
		out.Text = out.ID + " was not created."
	default:
		out.State = types.JobSaved
	}
	return out
}

func describePending(job types.JobRelease, exists bool) string {
	verb := "created"
	if exists {
		verb = "replaced"
	}
	return job.ID + " will be " + verb + " " + DescribeWait(job.WaitsFor) + "."
}

// DescribeWait returns a clause such as "when the release of /shop/web has succeeded".
func DescribeWait(waitsFor []core.PathID) string {
	names := make([]string, len(waitsFor))
	for n, id := range waitsFor {
		names[n] = string(id)
	}
	return "when the release of " + cmp.Or(format.List(names, maxNamedApps), "its apps") + " has succeeded"
}

// DescribeDeletion returns the result of DescribeWait for the release that is going to delete the app, pod or job with the given ID or
// key. It returns "" if there is no such release.
func (r *Reader) DescribeDeletion(name string) string {
	hasName := func(d core.ReleaseDeletion) bool { return d.Name() == name }
	for record := range r.View.UnfinishedReleases() {
		if record.Phase == core.PhaseOpen && record.Skipped[name] == "" && slices.ContainsFunc(record.Deletions, hasName) {
			return DescribeWait(r.visibleSpecs(observed.WaitsFor(r.View, record, r.Now)))
		}
	}
	return ""
}

// describeRelease returns a sentence about the pending deletion of a job, or else about its definition that was deployed last.
func (r *Reader) describeRelease(key core.JobKey) string {
	if when := r.DescribeDeletion(string(key)); when != "" {
		return r.View.JobName(key) + " will be deleted " + when + "."
	}
	return r.ReleaseOf(key).Text
}

// pendingJobs returns the first jobs that match and have a pending definition.
func (r *Reader) pendingJobs(matches func(*core.Job) bool) (pending []types.JobRelease) {
	apps := awaitedApps{}
	for release := range r.View.JobReleases() {
		if release.Staged != nil && len(pending) < types.MaxLimit && matches(release.Staged.Job) {
			job := r.releaseOf(release.Key, apps)
			job.WaitsFor = job.WaitsFor[:min(len(job.WaitsFor), maxListedApps)]
			pending = append(pending, job)
		}
	}
	return pending
}
