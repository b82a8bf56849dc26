package overview

import (
	"math"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/auth/access"
	"stadion/marathonapi/metrics"
	"stadion/marathonapi/status/explain"
	"stadion/marathonapi/types"
)

// CollectInstallation adds the etcd members and this server's backup. Standbys export them too, because they matter most while
// there is no leader.
func (s *Service) CollectInstallation(out *metrics.Series) {
	installation := s.LastInstallation()
	for _, member := range installation.Members {
		// A check that was never sent shows neither that the member is up nor that it is down.
		if member.Role == types.RoleUnknown {
			continue
		}

		isUp := member.Role != types.RoleDown && member.Role != types.RoleNoQuorum && member.Role != types.RoleStalled
		out.Add(metrics.MemberUp, oneIf(isUp), member.Name)
		out.Add(metrics.MemberLeader, oneIf(member.Role == types.RoleLeader), member.Name)
		if member.FileBytes > 0 {
			out.Add(metrics.MemberFileSize, float64(member.FileBytes), member.Name)
		}
	}

	for _, server := range installation.Servers {
		if server.Address == s.HostPort && server.LastBackup != 0 {
			out.Add(metrics.LastBackup, float64(server.LastBackup.Time().Unix()))
		}
	}
}

func oneIf(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}

// CollectApps adds the series of the apps and pods that the client may view.
func (s *Service) CollectApps(r access.Request, out *metrics.Series) {
	view := &r.Snap.View
	now := core.NewTimestamp(s.Now())
	rolledBack := rolledBackSpecs(view)

	var totals map[core.PathID]types.MeasuredTotal
	if usage := s.Usage; usage != nil {
		totals = usage.Totals()
	}

	for spec, counts := range view.SpecCounts() {
		id := spec.SpecID()
		if !r.Actor.Allowed(auth.View, id) {
			continue
		}

		out.Add(metrics.AppDesired, float64(spec.InstanceCount()), string(id))
		out.Add(metrics.AppRunning, float64(counts.Running), string(id))

		// Without a connection to the engine, a count of 0 would report every app as down.
		if serving, isKnown := explain.CountServing(view, s.Offers, spec, counts, now); isKnown {
			out.Add(metrics.AppHealthy, float64(serving), string(id))
		}

		if failures := explain.FindRecentFailures(view, spec, now).Count; failures > 0 {
			out.Add(metrics.AppRecentFailures, float64(failures), string(id))
		}

		if release := view.Release(id); release != nil {
			out.Add(metrics.AppRelease, 1, string(id), string(release.State))
		} else if rolledBack[id] {
			out.Add(metrics.AppRelease, 1, string(id), string(core.ReleaseFailed))
		} else if _, isDeploying := view.HolderOf(id); isDeploying {
			out.Add(metrics.AppRelease, 1, string(id), "Deploying")
		}

		// A total remains for up to one interval after the last instance has stopped.
		if total, isMeasured := totals[id]; isMeasured && counts.Running > 0 {
			collectUsage(string(id), total, out)
		}
	}
}

// rolledBackSpecs returns the specs whose last release was rolled back. It starts from the few failed deployments, which is cheaper
// than searching the history of every spec.
func rolledBackSpecs(view *state.View) map[core.PathID]bool {
	rolledBack := map[core.PathID]bool{}
	for d := range view.EndedDeployments() {
		if d.Failure == nil {
			continue
		}

		for _, change := range d.Specs {
			if spec, exists := view.Spec(change.ID); exists {
				_, rolledBack[change.ID] = view.LastRolledBack(spec)
			}
		}
	}
	return rolledBack
}

// collectUsage adds the used and the requested resources of an app or pod.
func collectUsage(id string, total types.MeasuredTotal, out *metrics.Series) {
	const bytesPerMiB = 1 << 20
	out.Add(metrics.AppCPUsUsed, total.Used.CPUs, id)
	out.Add(metrics.AppCPUsRequested, total.Requested.CPUs, id)
	out.Add(metrics.AppMemoryUsed, math.Round(total.Used.Mem*bytesPerMiB), id)
	out.Add(metrics.AppMemoryRequested, math.Round(total.Requested.Mem*bytesPerMiB), id)
}

// CollectJobs adds the series of the jobs that the client may view.
func CollectJobs(r access.Request, out *metrics.Series) {
	for job := range r.Snap.Jobs("") {
		// Each one-off job has a new name, so it would amount to a series per task.
		if job.OneOff != nil || !r.MayView(job.Key.Path()) {
			continue
		}

		name := r.Snap.JobName(job.Key)
		out.Add(metrics.JobActiveRuns, float64(len(job.Active())), name)
		out.Add(metrics.JobSuccesses, float64(job.State.Successes), name)
		out.Add(metrics.JobFailures, float64(job.State.Failures), name)
		out.Add(metrics.JobLastSuccess, float64(job.State.LastSuccess.Time().Unix()), name)
	}
}
