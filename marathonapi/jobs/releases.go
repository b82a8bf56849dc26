package jobs

import (
	"fmt"
	"slices"

	"stadion/core"
	"stadion/core/format"
	"stadion/leader/observed"
	"stadion/marathonapi/types"
)

// maxNamedApps is the number of apps that a sentence about a pending job names.
const maxNamedApps = 3

// ReleaseOf returns the state of the definition of a job that was deployed last. The job need not exist.
func (r *Reader) ReleaseOf(key core.JobKey) types.JobRelease {
	stored := r.View.JobRelease(key)
	_, exists := r.View.Job(key)
	out := types.JobRelease{ID: r.View.JobName(key), Key: key, State: types.JobDiscarded}

	switch {
	case stored.Pending != nil:
		waitsFor := observed.JudgePendingJob(r.View, stored.Pending, r.Now).WaitsFor
		out.State = types.JobPending
		out.Version = stored.Pending.Version
		out.WaitsFor = slices.DeleteFunc(waitsFor, func(id core.PathID) bool { return !r.CanView(id) })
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

	var names []string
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
	for release := range r.View.JobReleases() {
		if release.Pending != nil && len(pending) < types.MaxLimit && matches(release.Pending.Job) {
			pending = append(pending, r.ReleaseOf(release.Key))
		}
	}
	return pending
}
