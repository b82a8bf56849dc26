package observed

import (
	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
)

// addHealthyTime sets the fields of v for the minimum healthy time, if its release has one.
func addHealthyTime(cluster *state.View, v *deployments.SpecView) {
	if v.Release == nil || v.Release.Conditions().HealthySeconds == 0 {
		return
	}

	h := healthyTime{cluster: cluster, view: v}
	if isJudgedByRequests(cluster, v) {
		h.responses = cluster.ReleaseResponses(v.Target.SpecID())
	}

	v.HealthyTimeMs = 1000 * core.Timestamp(v.Release.Conditions().HealthySeconds)
	v.HealthySince = h.since
}

// isJudgedByRequests reports whether failed requests can delay the release in v.
func isJudgedByRequests(cluster *state.View, v *deployments.SpecView) bool {
	// A policy that tolerates any number of crashes tolerates failed requests as well.
	if v.Release.Conditions().Failures == 0 {
		return false
	}

	// If there is no version to roll back to, failing requests would delay the release forever.
	return v.Target != nil && CanRollBack(cluster, v.Target.SpecID())
}

// healthyTime measures the minimum healthy time of the instances of one release.
type healthyTime struct {
	cluster   *state.View
	view      *deployments.SpecView
	responses core.ReleaseResponses // zero if requests cannot delay the release
}

// since returns the start of an instance's healthy time. It returns false if the instance must not count as proven yet, because the
// leader cannot observe it, its checks have not passed for long enough, or its responses are in doubt.
func (h healthyTime) since(i *core.Instance) (start core.Timestamp, isKnown bool) {
	isObserved := h.cluster.Connection(i.Agent.Engine).Connected && !h.cluster.IsUnconfirmed(i.Tasks[0].ID)
	if !isObserved {
		return 0, false
	}

	// A check must have passed at both ends of the period, because a single result says nothing about the time after it.
	spec, _ := h.view.SpecOf(i)
	health := h.cluster.Health(i.ID)
	if !hasPassedChecksFor(spec, health, h.view.HealthyTimeMs) {
		return 0, false
	}

	start = h.latestStart(i)
	end := max(start, passingSince(health)) + h.view.HealthyTimeMs

	// An instance that has completed its healthy time still counts if a doubt begins later. Otherwise, each stray error would make
	// waiting canaries unready.
	isInDoubt := h.responses.IsInDoubtSince(i.ID, end)
	return start, !isInDoubt
}

// latestStart returns the time at which the minimum healthy time of an instance last began. Only the time that this leader has
// observed counts, so the period starts again after a failover, a restore, a reconnection to the engine and a jump of the clock.
func (h healthyTime) latestStart(i *core.Instance) (start core.Timestamp) {
	connection := h.cluster.Connection(i.Agent.Engine)
	readiness, _ := h.cluster.Readiness(i.Tasks[0].ID)

	for _, at := range []core.Timestamp{connection.ObservedSince, i.Since, readiness.At, h.responses.HealthyFrom} {
		// A future time was recorded by a clock that was ahead.
		if at <= h.view.Now {
			start = max(start, at)
		}
	}
	return start
}

// passingSince returns the time since which all health checks have passed, or 0 if there are no results.
func passingSince(health *state.HealthResults) (since core.Timestamp) {
	if health == nil {
		return 0
	}

	for _, r := range health.Results {
		since = max(since, r.PassingSince)
	}
	return since
}

// hasPassedChecksFor reports whether the latest consecutive successes of each check that the server runs span durationMs.
func hasPassedChecksFor(spec core.RunSpec, health *state.HealthResults, durationMs core.Timestamp) bool {
	app, isApp := spec.(*core.App)
	if !isApp {
		return true
	}

	for n, check := range app.HealthChecks {
		if !check.IsRunByServer() {
			continue
		}

		hasResult := health != nil && n < len(health.Results)
		if !hasResult || health.Results[n].PassedForMs() < durationMs {
			return false
		}
	}
	return true
}
