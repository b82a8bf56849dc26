package observed

import (
	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
)

// addHealthyTime sets the fields of v for the minimum healthy time, if its release has one.
//
// Only the time that this leader has observed counts. The period therefore starts again after a failover, a restore, a
// reconnection to the engine and a jump of the clock. A check that the server runs must have passed at both ends of such
// a period, because a single result says nothing about the time after it. The period does not end while the instance's
// requests look worse than those of the stable version.
func addHealthyTime(cluster *state.View, v *deployments.SpecView) {
	if v.Release == nil {
		return
	}
	v.HealthyTimeMs = 1000 * core.Timestamp(v.Release.Policy.HealthySeconds)
	if v.HealthyTimeMs == 0 {
		return
	}

	// A policy that tolerates any number of crashes tolerates failed requests as well. Without a way back, no rollback could end
	// a doubt, so the release would wait forever.
	var responses core.ReleaseResponses
	if v.Release.Policy.Failures > 0 && v.Target != nil && HasWayBack(cluster, v.Target.SpecID()) {
		responses = cluster.ReleaseResponses(v.Target.SpecID())
	}

	v.HealthySince = func(i *core.Instance) (since core.Timestamp, isKnown bool) {
		connection := cluster.Connection(i.Agent.Engine)
		spec, _ := v.SpecOf(i)
		isObserved := connection.Connected && !cluster.IsUnconfirmed(i.Tasks[0].ID)
		if !isObserved || !hasPassedChecksFor(spec, cluster.Health(i.ID), v.HealthyTimeMs) {
			return 0, false
		}

		readiness, _ := cluster.Readiness(i.Tasks[0].ID)
		for _, at := range []core.Timestamp{connection.ObservedSince, i.Since, readiness.At, responses.HealthyFrom} {
			if at <= v.Now { // A future time was recorded by a clock that was ahead.
				since = max(since, at)
			}
		}

		// A later doubt does not revoke the proof. Otherwise, each stray error would make waiting canaries unready.
		endsAt := max(since, passingSince(cluster.Health(i.ID))) + v.HealthyTimeMs
		return since, !responses.IsInDoubtSince(i.ID, endsAt)
	}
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
