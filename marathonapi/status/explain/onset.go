package explain

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/deployments"
)

const (
	// A launch has run well if it has outlasted all the launches that fail by minGoodRun.
	minGoodRun = time.Minute
	// minUncomparedRun replaces minGoodRun while no further launch has failed, so that there is nothing to compare with.
	minUncomparedRun = 2 * time.Minute
	// minUnprovenRun is the minimum for a version whose deployment has not succeeded. Its launches may never have been healthy, and
	// Marathon's default health check tolerates that for 8 minutes.
	minUnprovenRun = 10 * time.Minute
)

// onset is the evidence about the beginning of a problem.
type onset struct {
	since core.Timestamp
	// earliest is set if the problem may have begun as early as this time. See core.Onset.
	earliest core.Timestamp
	// failingRun is the longest run that can be expected of the launches that fail again and again. It is 0 if there are none.
	failingRun time.Duration
	// hasOtherCause is set if an agent is lost, or if the version that a rollback would restore has had the same problem or has been
	// replaced too soon to show it.
	hasOtherCause bool
}

// addOnset records in a diagnosis when its problem began. AddPrecedingChanges then lists the changes before that time.
func (s *situation) addOnset(d *core.Diagnosis, o onset) {
	if o.since == 0 || !s.isDefined() {
		return
	}

	text := "The problem began " + format.Ago(o.since, s.now)
	version, releasedAt := format.Version(s.spec), s.findReleaseTime()

	// A restart has a number of its own, but is not the release that the times refer to.
	if released, isStored := s.view.SpecAt(s.Spec, releasedAt); isStored {
		version = format.Version(released)
	}

	if s.predatesRelease(o) {
		text += ", before " + version + " was deployed"
	} else if s.hasRunWell(o) {
		text += fmt.Sprintf(", %s after %s was deployed", format.Duration(o.since.Sub(releasedAt)), version)
	}
	d.Onset = &core.Onset{Since: o.since, Earliest: o.earliest, Sentence: text + ".", BeganWithVersion: s.beganWithVersion(o)}
}

// rollbackAdviceAfter returns rollbackAdvice if a problem began with the current version, and nil otherwise.
func (s *situation) rollbackAdviceAfter(o onset) []core.Advice {
	if !s.beganWithVersion(o) {
		return nil
	}
	return s.rollbackAdvice()
}

// beganWithVersion reports whether the times point to the current configuration, and to nothing else.
func (s *situation) beganWithVersion(o onset) bool {
	if o.hasOtherCause || s.predatesRelease(o) || s.hasRunWell(o) || s.hasAlertOfGoodVersion() {
		return false
	}

	// The version has worked until something else changed. Earlier changes, such as those of the same deployment, do not excuse it.
	run := s.findLongestRun(o.since)
	return run == 0 || !s.hasRivalChange(o.since.Add(-run), o.since)
}

// predatesRelease reports whether a problem is older than the current configuration. Versions are unique, so they can be slightly
// ahead of the clock.
func (s *situation) predatesRelease(o onset) bool {
	return s.findReleaseTime().Sub(o.since) > time.Second
}

// findReleaseTime returns when the current configuration was deployed.
func (s *situation) findReleaseTime() core.Timestamp { return s.findReleaseTimeOf(s.spec) }

// findReleaseTimeOf returns when the configuration of a version was deployed. Unlike LastConfigChangeAt, it ignores restarts.
func (s *situation) findReleaseTimeOf(version core.RunSpec) core.Timestamp {
	info := version.SpecVersionInfo()
	at := info.LastConfigChangeAt
	for _, earlier := range slices.Backward(s.view.SpecVersions(s.Spec)) {
		if earlier.SpecVersion() >= at {
			continue
		}

		isSame := deployments.HasSameConfig(earlier, version) && earlier.SpecVersionInfo().Engine == info.Engine
		if !isSame || earlier.SpecVersion() < info.RecreatedAt {
			break
		}
		at = earlier.SpecVersionInfo().LastConfigChangeAt
	}
	return at
}

// isProven reports whether a deployment of the current configuration has succeeded.
func (s *situation) isProven() bool {
	stable := s.view.Stable(s.Spec).Stable
	return stable != 0 && stable >= s.findReleaseTime()
}

// hasRunWell reports whether the current configuration ran for a good while before a problem began.
func (s *situation) hasRunWell(o onset) bool {
	return s.findLongestRun(o.since) > s.goodRunTime(o.failingRun)
}

// HasRunWell reports whether the current configuration has run for a good while by now.
func (e *Explanation) HasRunWell() bool { return e.situation.hasRunWell(onset{since: e.situation.now}) }

// goodRunTime returns the time that a launch must outlast to have run well, given how long the failing launches run.
func (s *situation) goodRunTime(failingRun time.Duration) time.Duration {
	switch {
	case !s.isProven():
		return max(minUnprovenRun, failingRun+minGoodRun)
	case failingRun == 0:
		return minUncomparedRun
	}
	return failingRun + minGoodRun
}

// findLongestRun returns the longest time for which a launch of the current configuration had run at the given time. It does not
// count from the release, because a launch may have waited long for an agent or an image.
func (s *situation) findLongestRun(until core.Timestamp) (longest time.Duration) {
	releasedAt := s.findReleaseTime()
	ended := s.view.EndedInstances(s.Spec)

	// A crash loop soon pushes the launches that ran well out of the history.
	isHistoryCut := len(ended) == state.MaxEndedInstances && ended[len(ended)-1].EndedAt > releasedAt
	if isHistoryCut && s.isProven() {
		return max(0, until.Sub(releasedAt))
	}

	hasConfig := func(version core.Timestamp) bool {
		return version >= releasedAt || s.spec.SpecVersionInfo().IsUpToDate(version)
	}
	for _, e := range ended {
		if e.StartedAt != 0 && hasConfig(e.Version) {
			longest = max(longest, min(e.EndedAt, until).Sub(e.StartedAt))
		}
	}
	for i := range s.view.InstancesOf(s.Spec) {
		if i.IsLaunched() && i.ActiveSince != 0 && hasConfig(i.Version) {
			longest = max(longest, until.Sub(i.ActiveSince))
		}
	}
	return longest
}

// hasAlertOfGoodVersion reports whether an alert has been firing since the time of the version that a rollback would restore.
func (s *situation) hasAlertOfGoodVersion() bool {
	good, exists := LastGoodVersion(s.view, s.spec)
	if !exists || s.view.AlertCount() == 0 {
		return false
	}

	versions := s.view.SpecVersions(s.Spec)
	successor := slices.IndexFunc(versions, func(v core.RunSpec) bool {
		return v.SpecVersion() > good.SpecVersion() && !deployments.HasSameConfig(good, v)
	})
	if successor < 0 {
		return false
	}

	return slices.ContainsFunc([]core.AlertName{core.AlertAppDegraded, core.AlertAppRestarting}, func(name core.AlertName) bool {
		alert, isFiring := s.view.Alert(name, s.Spec)
		return isFiring && alert.StartedAt < versions[successor].SpecVersion()
	})
}

// findFailureOnset returns the beginning of the series of failures that ends with last.
func (s *situation) findFailureOnset(last *core.EndedInstance) onset {
	series := []*core.EndedInstance{last}
	for _, e := range s.view.EndedInstances(s.Spec) {
		if e.Failed() && e.ConfigVersion == last.ConfigVersion && e.FailingSince == last.FailingSince && e.Number != last.Number {
			series = append(series, e)
		}
	}

	// The longest run is compared with the launches before and after it. Those that ran beside it have shared its fate.
	longest := slices.MaxFunc(series, compareRunTimes)
	middle := longest.EndedAt.Add(-longest.RunTime() / 2)
	o := onset{since: longest.EndedAt}
	var runs []time.Duration
	for _, e := range series {
		if e == longest || (e.StartedAt != 0 && e.StartedAt <= middle && middle < e.EndedAt) {
			o.since = min(o.since, e.EndedAt)
		} else {
			runs = append(runs, max(e.RunTime(), time.Millisecond))
		}
	}

	// The more the runs differ, the more another one may exceed them by chance.
	var slowest time.Duration
	if len(runs) > 0 {
		slowest = slices.Max(runs)
		o.failingRun = 2*slowest - slices.Min(runs)
	}

	// A good run separates the problem from earlier failures, such as one during the release. Between two failures, it must be twice
	// as long as the others.
	isByChance := o.since > last.FailingSince && longest.RunTime() <= 2*slowest
	if isByChance || longest.RunTime() <= s.goodRunTime(o.failingRun) {
		o.since = last.FailingSince
	}

	// A failure that takes minutes to appear, such as a leak, points to this version only if the earlier one has had that time too.
	shortest := slices.MinFunc(series, compareRunTimes).RunTime()
	o.hasOtherCause = shortest > minUncomparedRun && s.isGoodVersionYoungerThan(shortest)

	if earlier := s.findSameFailureOfGoodVersion(last, o.since); earlier != nil {
		o.since = min(o.since, earlier.FailingSince)
		o.hasOtherCause = true
	}
	return o
}

func compareRunTimes(a, b *core.EndedInstance) int { return cmp.Compare(a.RunTime(), b.RunTime()) }

// isGoodVersionYoungerThan reports whether the version that a rollback would restore has been in use for less than the given time.
func (s *situation) isGoodVersionYoungerThan(length time.Duration) bool {
	good, exists := LastGoodVersion(s.view, s.spec)
	if !exists {
		return false
	}

	usedUntil := s.findReleaseTime()
	for i := range s.view.InstancesOf(s.Spec) {
		if i.IsLaunched() && s.isOutdated(i) {
			usedUntil = s.now
		}
	}
	return usedUntil.Sub(s.findReleaseTimeOf(good)) < length
}

// findSameFailureOfGoodVersion returns a repeated failure like the given one, shortly before or after the given time, of the version
// that a rollback would restore. It returns nil if there is none.
func (s *situation) findSameFailureOfGoodVersion(failure *core.EndedInstance, since core.Timestamp) *core.EndedInstance {
	good, exists := LastGoodVersion(s.view, s.spec)
	if !exists || good.SpecVersionInfo().LastConfigChangeAt == failure.ConfigVersion {
		return nil
	}

	for _, e := range s.view.EndedInstances(s.Spec) {
		isAlike := e.Message == failure.Message && e.KillReason == failure.KillReason
		isRepeated := e.Failures > 1 && since.Sub(e.EndedAt) <= failureWindow
		if isAlike && isRepeated && e.ConfigVersion == good.SpecVersionInfo().LastConfigChangeAt {
			return e
		}
	}
	return nil
}

// findCheckOnset returns the beginning of the failed checks of an instance, and of the other instances that fail theirs.
func (s *situation) findCheckOnset(i *core.Instance) onset {
	c := NewClassifier(s.view, &s.cfg, s.Spec, s.now)
	o := onset{since: findCheckFailureTime(s.view, i)}

	// A relaunch after a kill continues the problem of its predecessor.
	if last, _ := c.lastFailedLaunch(i); last != nil && i.IsRelaunched && o.since.Sub(last.EndedAt) <= failureWindow {
		earlier := s.findFailureOnset(last)
		earlier.since = min(earlier.since, o.since)
		o = earlier
	}

	good, hasGood := LastGoodVersion(s.view, s.spec)
	for other := range s.view.InstancesOf(s.Spec) {
		if other.Goal != core.GoalRunning || c.Status(other) != core.StatusUnhealthy {
			continue
		}

		isOfGoodVersion := false
		if spec, isStored := s.view.SpecOf(other); isStored && hasGood && s.isOutdated(other) {
			isOfGoodVersion = deployments.HasSameConfig(good, spec)
		}
		if isOfGoodVersion || !s.isOutdated(other) {
			o.since = min(o.since, findCheckFailureTime(s.view, other))
			o.hasOtherCause = o.hasOtherCause || isOfGoodVersion
		}
	}
	return o
}

// findCheckFailureTime returns when a launch began to fail its checks. For a launch that has never passed them, that is its start.
func findCheckFailureTime(v *state.View, i *core.Instance) core.Timestamp {
	c, _ := findFailingCheck(v, i)
	r := c.result
	interval := time.Duration(c.check.IntervalSeconds) * time.Second

	switch {
	case r.LastSuccess == 0 && !i.WasAvailable:
		return cmp.Or(i.ActiveSince, i.Since)
	case r.LastFailure == 0 || !c.check.IsRunByServer(): // An engine reports only changes, so its last success can be days old.
		return i.Since
	case r.LastSuccess == 0: // An earlier leader saw the successes.
		return r.LastFailure.Add(-time.Duration(max(r.ConsecutiveFailures-1, 0)) * interval)
	}
	return min(r.LastFailure, r.LastSuccess.Add(interval+time.Second))
}

// findWaitTime returns when the wait of a spec began, or 0 if that is not known.
func (s *situation) findWaitTime() core.Timestamp {
	isWaiting := s.Status == core.StatusWaiting || s.Status == core.StatusBlocked
	if !isWaiting || s.firstWaiting == nil || s.blocker != nil {
		return 0
	}

	since := s.now
	for i := range s.view.WaitingOf(s.Spec) {
		since = min(since, i.QueuedAt)
	}
	return since
}
