package jobs

import (
	"fmt"
	"maps"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/leader/observed"
	"stadion/marathonapi/types"
)

// maxNamedApps is the number of apps that a sentence about a pending job names.
const maxNamedApps = 3

// ReleaseOf returns the state of the definition of a job that was deployed last. The job need not exist.
func (r *Reader) ReleaseOf(key core.JobKey) types.JobRelease { return r.releaseOf(key, &awaitedApps{}) }

// ReleasesOf is like ReleaseOf for several jobs.
func (r *Reader) ReleasesOf(keys []core.JobKey) (all types.JobReleases) {
	var apps awaitedApps
	for _, key := range keys {
		job := r.releaseOf(key, &apps)
		job.WaitsFor = nil
		all.Jobs = append(all.Jobs, job)
	}

	all.WaitsFor = slices.Sorted(maps.Keys(apps.all))
	return all
}

// awaitedApps finds the visible apps and pods for which pending jobs wait. Consecutive jobs of one release share the work.
type awaitedApps struct {
	awaits   []core.ConfigRef // of the last job
	waitsFor []core.PathID    // of the last job
	all      map[core.PathID]bool
}

func (a *awaitedApps) find(r *Reader, awaits []core.ConfigRef) []core.PathID {
	if slices.Equal(awaits, a.awaits) {
		return a.waitsFor
	}

	waitsFor := observed.JudgePendingJob(r.View, awaits, r.Now).WaitsFor
	a.awaits = awaits
	a.waitsFor = slices.DeleteFunc(waitsFor, func(id core.PathID) bool { return !r.CanView(id) })

	if a.all == nil {
		a.all = map[core.PathID]bool{}
	}
	for _, id := range a.waitsFor {
		a.all[id] = true
	}
	return a.waitsFor
}

func (r *Reader) releaseOf(key core.JobKey, apps *awaitedApps) types.JobRelease {
	stored := r.View.JobRelease(key)
	_, exists := r.View.Job(key)
	out := types.JobRelease{ID: r.View.JobName(key), Key: key, State: types.JobDiscarded}

	switch {
	case stored.Pending != nil:
		out.State = types.JobPending
		out.Version = stored.Pending.Version
		out.WaitsFor = apps.find(r, stored.Pending.Awaits)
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

	names := make([]string, 0, len(job.WaitsFor))
	for _, id := range job.WaitsFor {
		names = append(names, string(id))
	}
	if len(names) == 0 {
		names = []string{"its apps"}
	}
	return fmt.Sprintf("%s will be %s when the release of %s has succeeded.", job.ID, verb, format.List(names, maxNamedApps))
}

// pendingJobs returns the first jobs that match and have a pending definition.
func (r *Reader) pendingJobs(matches func(*core.Job) bool) (pending []types.JobRelease) {
	var apps awaitedApps
	for release := range r.View.JobReleases() {
		if release.Pending != nil && len(pending) < types.MaxLimit && matches(release.Pending.Job) {
			pending = append(pending, r.releaseOf(release.Key, &apps))
		}
	}
	return pending
}
