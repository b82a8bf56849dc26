package handlers

import (
	"math"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/explain"
	"stadion/marathonapi/metrics"
	"stadion/marathonapi/types"
)

// recentFailureWindow is how long a failed instance counts in metrics.AppRecentFailures.
const recentFailureWindow = 10 * time.Minute

// collectSeries adds the series that are computed for each scrape.
func (s *Server) collectSeries(r *request, out *metrics.Series) {
	if s.lastInstallation != nil {
		s.collectInstallation(out)
	}

	// A former leader still has the last snapshot of its term, which would contradict the new leader's series.
	if s.leader.Leading() {
		s.collectApps(r, out)
		collectJobs(r, out)
	}
}

// collectInstallation adds the etcd members and this server's backup. Standbys export them too, because they matter most while
// there is no leader.
func (s *Server) collectInstallation(out *metrics.Series) {
	installation := s.lastInstallation()
	for _, member := range installation.Members {
		isUp := member.Role != types.RoleDown && member.Role != types.RoleNoQuorum
		out.Add(metrics.MemberUp, oneIf(isUp), member.Name)
		out.Add(metrics.MemberLeader, oneIf(member.Role == types.RoleLeader), member.Name)
		if member.FileBytes > 0 {
			out.Add(metrics.MemberFileSize, float64(member.FileBytes), member.Name)
		}
	}

	for _, server := range installation.Servers {
		if server.Address == s.cfg.HostPort && server.LastBackup != 0 {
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

// collectApps adds the series of the apps and pods that the client may view.
func (s *Server) collectApps(r *request, out *metrics.Series) {
	view := &r.snap.View
	now := core.NewTimestamp(s.now())
	usage := s.usage()
	rolledBack := rolledBackSpecs(view)

	for spec := range view.SpecsBelow(core.Root) {
		id := spec.SpecID()
		if !r.actor.Allowed(auth.View, id) {
			continue
		}

		running := view.Counts(id).Running
		out.Add(metrics.AppDesired, float64(spec.InstanceCount()), string(id))
		out.Add(metrics.AppRunning, float64(running), string(id))

		// Without a connection to the engine, a count of 0 would report every app as down.
		if status, tally := explain.StatusOf(view, &s.cfg.Offers, spec, now); status != core.StatusUnknown {
			out.Add(metrics.AppHealthy, float64(tally.Serving), string(id))
		}

		if failures := countRecentFailures(view, id, now); failures > 0 {
			out.Add(metrics.AppRecentFailures, float64(failures), string(id))
		}

		if release := view.Release(id); release != nil {
			out.Add(metrics.AppRelease, 1, string(id), string(release.State))
		} else if rolledBack[id] {
			out.Add(metrics.AppRelease, 1, string(id), string(core.ReleaseFailed))
		} else if _, isDeploying := view.HolderOf(id); isDeploying {
			out.Add(metrics.AppRelease, 1, string(id), "Deploying")
		}

		if usage != nil && running > 0 {
			collectUsage(view, usage, spec, out)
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

func countRecentFailures(view *state.View, id core.PathID, now core.Timestamp) (failures int) {
	for _, ended := range view.EndedInstances(id) {
		if now.Sub(ended.EndedAt) > recentFailureWindow {
			break
		}
		if ended.Failed() {
			failures++
		}
	}
	return failures
}

// collectUsage adds the used and the requested resources of a spec. Both cover only the measured instances, so that their ratio
// stays correct while an agent does not respond.
func collectUsage(view *state.View, usage UsageSource, current core.RunSpec, out *metrics.Series) {
	var used, requested types.Amount
	isMeasured := false
	for i := range view.InstancesOf(current.SpecID()) {
		sample, _, whyMissing := usage.Latest(i)
		if i.Condition != core.Running || whyMissing != "" {
			continue
		}

		spec := current
		if !current.SpecVersionInfo().IsUpToDate(i.Version) {
			spec, _ = view.SpecOf(i) // SpecOf falls back to the current definition.
		}
		resources := core.RequestedResources(spec)

		isMeasured = true
		used = used.Plus(sample)
		requested = requested.Plus(types.Amount{CPUs: resources.CPUs, Mem: resources.Mem})
	}
	if !isMeasured {
		return
	}

	const bytesPerMiB = 1 << 20
	id := string(current.SpecID())
	out.Add(metrics.AppCPUsUsed, used.CPUs, id)
	out.Add(metrics.AppCPUsRequested, requested.CPUs, id)
	out.Add(metrics.AppMemoryUsed, math.Round(used.Mem*bytesPerMiB), id)
	out.Add(metrics.AppMemoryRequested, math.Round(requested.Mem*bytesPerMiB), id)
}

// collectJobs adds the series of the jobs that the client may view.
func collectJobs(r *request, out *metrics.Series) {
	for job := range r.snap.Jobs("") {
		// Each one-off job has a new name, so it would amount to a series per task.
		if job.OneOff != nil || !r.mayView(job.Key.Path()) {
			continue
		}

		name := r.snap.JobName(job.Key)
		out.Add(metrics.JobActiveRuns, float64(len(job.Active())), name)
		out.Add(metrics.JobSuccesses, float64(job.State.Successes), name)
		out.Add(metrics.JobFailures, float64(job.State.Failures), name)
		out.Add(metrics.JobLastSuccess, float64(job.State.LastSuccess.Time().Unix()), name)
	}
}
