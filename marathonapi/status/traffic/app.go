package traffic

import (
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/observed"
	"stadion/marathonapi/routing"
	"stadion/marathonapi/types"
)

const (
	// appPeriods and instancePeriods limit the periods of a series. Those of a busy app cover four minutes.
	appPeriods      = 25
	instancePeriods = 12

	// provingRequests is the number of good requests after which a version gets the benefit of the doubt for a burst.
	provingRequests = 10
	// A degradation can have begun with a version only if the version's first requests came soon after its release. A version that nobody
	// has visited for hours may have worked all that time.
	maxFirstRequestDelay = 10 * time.Minute
	// servingEvidence is the evidence that shows that a version has worked before its degradation. Before an outage, three requests do.
	servingEvidence = 4

	// maxSampleDelay is the longest time between a request and the arrival of its sample.
	maxSampleDelay = 15 * time.Second
)

// app holds the evidence about one app or pod. Its series has the requests of all versions, as users experience them.
type app struct {
	series
	usual     usual
	version   version
	calm      Calm
	instances map[core.InstanceID]*instance

	// degradationVersion is the configuration with which the degradation has begun, or 0.
	degradationVersion core.Timestamp
	// seenWith is the latest configuration whose own requests have had the degradation, or 0.
	seenWith core.Timestamp
	// earliest and since are the beginning of the reported problem. They stay the same if it moves between an instance and the whole app.
	earliest, since core.Timestamp

	unavailableAt     core.Timestamp // when a sample with errors of the proxy last found no available instance
	plannedAt         core.Timestamp // when a deployment or a suspension last explained that
	hasInstanceCounts bool           // a source has reported the requests of single instances
	keepsFailing      bool           // since a degradation, the share of errors has never been clearly below minOutlierShare
	maintenanceAt     core.Timestamp // when a sample last consisted mostly of maintenance pages; 0 after another sample
	sheddingAt        core.Timestamp // when such pages last counted as errors
}

// version holds the requests of the current configuration of an app.
type version struct {
	changedAt  core.Timestamp // identifies the configuration
	firstAt    core.Timestamp // when its first request was reported; 0 until then
	counts     Counts
	outdated   Counts // the requests of earlier configurations since firstAt
	previous   Counts // all requests of the latest earlier configuration that has had any, until this one replaced it
	ofGateways Counts // the part of counts that gateways have reported
	pinned     Counts // the part of counts whose clients have chosen the instance; only Sent and Failed are known
	// earlierSeenAt is the latest time at which requests of an earlier configuration may have been reported, or 0.
	earlierSeenAt core.Timestamp
	// Both the current and the earlier configurations may respond with maintenance pages.
	pages, outdatedPages maintenancePages
	// isNew is set if the evidence has covered the configuration from its release on.
	isNew bool
	// hasServed is set once the configuration has served requests without a degradation.
	hasServed bool
	isSticky  bool // see routing.IsSticky
}

// followConfiguration starts the evidence about a configuration if it is not the current one.
func (a *app) followConfiguration(spec core.RunSpec) {
	changedAt := spec.SpecVersionInfo().LastConfigChangeAt
	if a.version.changedAt == changedAt {
		return
	}

	previous := a.version.counts
	if previous.Sent == 0 {
		previous = a.version.previous
	}

	a.version = version{changedAt: changedAt, previous: previous, outdatedPages: a.version.pages, isSticky: routing.IsSticky(spec)}
	if len(a.periods) > 0 {
		a.version.earlierSeenAt = a.latest().reportedAt
	}
}

// addSample adds the traffic in one sample of a source, and updates the degradation.
func (a *app) addSample(view *state.View, spec core.RunSpec, versions []types.VersionTraffic, isGateway bool,
	seen coverage, now core.Timestamp) {
	info := spec.SpecVersionInfo()

	var current, outdated, ofProxy Counts
	var maintenance uint64
	for _, v := range versions {
		c := countsOf(v.Requests, v.Maintenance, v.Slow, v.MeanLatencyMs)
		maintenance += v.Maintenance
		switch {
		case v.Version == 0:
			// The proxy's redirects and rejections say nothing about the app, and would hide its errors. They therefore start no period.
			ofProxy.Requests = ofProxy.Plus(core.Requests{Sent: c.Failed, Responses: core.Responses{Failed: c.Failed}})
			if len(a.periods) > 0 {
				a.latest().blocked += uint32(c.Rejected)
			}
		case info.IsUpToDate(v.Version):
			current = current.plus(c)
			a.version.pinned.Sent += v.Pinned
			a.version.pinned.Failed += v.PinnedErrors
		default:
			outdated = outdated.plus(c)
		}
	}

	sample := current.plus(outdated)
	if maintenance > sample.Sent {
		a.maintenanceAt = now
	} else if now.Sub(a.maintenanceAt) > maxSampleDelay && sample.Succeeded > sample.Rejected {
		a.maintenanceAt = 0
	}

	var unjudged uint64
	if ofProxy.Sent > 0 {
		a.followAvailability(view, spec, now)
	}
	switch {
	case now.Sub(a.plannedAt) < maxSampleDelay:
		unjudged, ofProxy = ofProxy.Sent, Counts{}
	case now.Sub(a.unavailableAt) < maxSampleDelay:
		ofProxy.unserved = uint32(ofProxy.Sent)
	}

	sample = sample.plus(ofProxy)
	if sample.isEmpty() && unjudged == 0 {
		return
	}

	a.endObsoleteDegradations(view, spec, now)
	a.add(sample, now).unjudged += uint32(unjudged)
	a.usual.add(sample.withoutUnserved(), now)
	a.countVersion(current, outdated, view.Release(spec.SpecID()) != nil, seen.since, now)
	if isGateway {
		a.version.ofGateways = a.version.ofGateways.plus(current)
	}
	a.judge(sample, seen, now)
	a.keepsFailing = (a.keepsFailing || a.degradation != nil) &&
		failures.evidenceBelow(sumOf(a.periods), minOutlierShare) < recoveryEvidence

	a.calm.Served += countServed(sample.Requests)
	if sample.Failed+unjudged > 0 || (a.degradation != nil && a.degradation.count(sample) > 0) {
		a.calm = Calm{Since: now}
	}
}

// followAvailability records whether an app has no available instance, and whether its owner has caused that.
func (a *app) followAvailability(view *state.View, spec core.RunSpec, now core.Timestamp) {
	for i := range view.InstancesOf(spec.SpecID()) {
		if i.Goal == core.GoalRunning && observed.AvailabilityOf(view, i) == core.Available {
			return
		}
	}

	a.unavailableAt = now
	if _, isDeploying := view.HolderOf(spec.SpecID()); isDeploying || spec.InstanceCount() == 0 {
		a.plannedAt = now
	}
}

// countVersion adds the requests of a sample to those of the current configuration.
func (a *app) countVersion(current, outdated Counts, isReleasing bool, observedSince, now core.Timestamp) {
	v := &a.version
	if outdated.Sent > 0 {
		v.earlierSeenAt = now
	}
	if v.firstAt == 0 && current.Sent == 0 {
		return
	}

	if v.firstAt == 0 {
		// A source sends its first sample only after some time, so the first deployment of a new cluster precedes it.
		wasObserved := observedSince.Sub(v.changedAt) < time.Minute
		v.firstAt = now
		v.isNew = isReleasing || (wasObserved && now.Sub(v.changedAt) < maxFirstRequestDelay)

		// A new leader has not seen the earlier requests of an older version. If that version is busy, assume that it has served them.
		v.hasServed = !v.isNew && now.Sub(observedSince) < time.Minute
	}

	v.counts = v.counts.plus(current)
	v.outdated = v.outdated.plus(outdated)
	isFailing := failures.share(v.counts) >= a.usual.minShare(v.counts, now.Sub(v.firstAt))
	v.hasServed = v.hasServed || (v.counts.Succeeded >= provingRequests && !isFailing)
}

// isDegradationObsolete reports whether the degradation of an app, which must exist, has ended without good responses.
func (a *app) isDegradationObsolete(view *state.View, spec core.RunSpec, now core.Timestamp) bool {
	t, info := a.degradation, spec.SpecVersionInfo()
	isReplaced := info.RecreatedAt > t.firstAt || (t.isOutage && info.LastConfigChangeAt > t.firstAt)
	if spec.InstanceCount() == 0 || isReplaced || t.hasExpired(now) || a.areOutliersGone(view) {
		return true
	}

	// A symptom that lasts long enough counts as the app's new behavior, unless requests fail or most of them hang.
	return t.symptom != Failing && t.lastAt.Sub(t.since) > maxShiftTime && (t.symptom != Hanging || t.shareAtLast <= majority)
}

// areOutliersGone reports whether an app has had outliers, and none of them runs any longer.
func (a *app) areOutliersGone(view *state.View) (hasOutliers bool) {
	for id, i := range a.instances {
		if i.isOutlier && !i.isGone(view, id) {
			return false
		}
		hasOutliers = hasOutliers || i.isOutlier
	}
	return hasOutliers
}

// endObsoleteDegradations ends the obsolete degradations of an app and of its outliers.
func (a *app) endObsoleteDegradations(view *state.View, spec core.RunSpec, now core.Timestamp) {
	if a.degradation != nil && a.isDegradationObsolete(view, spec, now) {
		a.degradation, a.ended, a.judgedFrom = nil, nil, startOfPeriod(now)
	}
	for id, i := range a.instances {
		if i.isOutlier && (i.isGone(view, id) || i.degradation.hasExpired(now)) {
			i.degradation, i.isOutlier, i.judgedFrom = nil, false, startOfPeriod(now)
		}
	}
}

// judge starts, updates or ends the degradation after a sample.
func (a *app) judge(sample Counts, seen coverage, now core.Timestamp) {
	if a.degradation == nil {
		m, periods := a.findDegradation(sample, seen, now)
		if periods == nil {
			return
		}

		if !a.resumeDegradation(m, periods, a.version.changedAt, now) {
			a.startDegradation(m, periods, now)
			a.degradation.isOutage = m == failures && a.degradation.counts.unserved > 0
			a.degradationVersion, a.seenWith = 0, 0
			if a.hasDegradationBegunWithVersion() {
				a.degradationVersion = a.version.changedAt
			}
		}
	}

	// The first errors of a version are often a chance cluster, so this is checked again as its requests accumulate.
	if a.degradationVersion == a.version.changedAt && a.degradation.symptom == Failing && a.version.hasInheritedErrors() {
		a.degradationVersion = 0
	}

	t := a.degradation
	if t.isOutage && a.usual.evidenceOfErrors(t.counts.withoutUnserved(), now.Sub(t.countedFrom)) >= lastingEvidence {
		t.isOutage = false
	}
	if t.count(sample) > 0 && t.share(a.version.counts) >= t.minShare(&a.usual, now) {
		a.seenWith = a.version.changedAt
	}

	a.followDegradation(sample, &a.usual, appSymptoms, now)
	if a.degradation == nil && a.version.counts.Succeeded > 0 {
		a.version.hasServed = true
	}
}

// hasInheritedErrors reports whether the previous configuration has failed about as often as this one. For example, an app that fails
// 5% of its requests may be released before those errors have become a degradation. That never excuses an outage.
func (v *version) hasInheritedErrors() bool {
	share, previousShare := failures.share(v.counts), failures.share(v.previous)
	if share > maxUsualShare || previousShare <= harmlessShare {
		return false
	}

	isDifferenceByChance := failures.evidenceBelow(v.previous, share) < servingEvidence
	return isDifferenceByChance || previousShare > share/2
}

// findDegradation returns the symptom of a new degradation and its periods. The periods are nil if there is none.
func (a *app) findDegradation(sample Counts, seen coverage, now core.Timestamp) (measure, []period) {
	if sample.Failed > 0 {
		if periods := a.findErrors(&a.usual, now); periods != nil {
			return failures, periods
		}
		if periods := a.findErrorsOfUnprovenVersion(now); periods != nil {
			return failures, periods
		}
	}

	// A source that has stopped reporting looks like good requests that are missing.
	hasLostSource := seen.sourceLostAt >= a.periods[0].startedAt

	v := &a.version
	hasNoGoodRequest := v.isNew && v.counts.Succeeded == v.counts.Rejected
	for _, m := range shifts {
		if m.count(sample) == 0 {
			continue
		}

		// A new version may be slow while it warms up.
		isUnproven := hasNoGoodRequest && m.symptom != Slow && m.count(v.counts) > 0
		if periods := a.findShift(m, isUnproven, hasLostSource, now); periods != nil && !v.mayBeWarmingUp(m, periods, now) {
			return m, periods
		}
	}

	if hangs.count(sample) > 0 && !hasLostSource {
		return hangs, a.findPartialHang(now)
	}
	return measure{}, nil
}

// mayBeWarmingUp reports whether the given periods are slow only since a release, and not yet for longer than programs need to warm up.
func (v *version) mayBeWarmingUp(m measure, periods []period, now core.Timestamp) bool {
	hasBegunEarly := v.isNew && periods[0].reportedAt >= v.firstAt && periods[0].startedAt.Sub(v.firstAt) < minSlowTime
	return m.symptom == Slow && hasBegunEarly && now.Sub(periods[0].startedAt) < minSlowTime+maxSampleDelay
}

// findErrorsOfUnprovenVersion is like findErrors for a version that alone has failed from its first requests on. Nothing suggests that
// its errors are a burst, and a command may be about to call it a success.
func (a *app) findErrorsOfUnprovenVersion(now core.Timestamp) []period {
	v := &a.version
	if v.hasServed || a.usual.evidenceOfErrors(v.counts, now.Sub(v.firstAt)) < outageEvidence || v.affectsEarlierVersions(failures) {
		return nil
	}

	periods := a.from(a.judgedFrom)
	onset, _ := findOnset(periods, &a.usual, now)
	if onset == len(periods) {
		return nil
	}
	return periods[onset:]
}

// affectsEarlierVersions reports whether the configurations that have run beside this one have a symptom about as often.
func (v *version) affectsEarlierVersions(m measure) bool {
	return m.share(v.outdated) > m.share(v.counts)/2
}

// hasDegradationBegunWithVersion reports whether the degradation that has just been found is as old as the current configuration, and
// spares the earlier ones.
func (a *app) hasDegradationBegunWithVersion() bool {
	t, v := a.degradation, &a.version
	if !v.isNew || t.count(v.counts) == 0 {
		return false
	}

	// A hostile visitor can aim requests for a page that is broken in every version at the new one. The other symptoms need no such
	// check, because they require that the good requests vanish.
	if t.symptom == Failing && t.share(v.counts.minus(v.pinned)) < t.share(v.counts)/2 {
		return false
	}

	isOlder := t.since < startOfPeriod(v.firstAt)
	hasRecoveredBefore := a.judgedFrom > v.firstAt
	if isOlder || v.affectsEarlierVersions(t.measure) || hasRecoveredBefore {
		return false
	}

	// If the version were the cause, its earlier requests would have had the degradation too. The first period of the degradation can have
	// such requests as well, so the share of the later periods is the reference.
	later := a.from(t.since)
	degraded := sumOf(later)
	if len(later) > 1 {
		later = later[1:]
	}
	reference := sumOf(later)

	earlier := v.counts.minus(reference)
	if t.evidenceBelow(earlier, min(t.share(reference), maxDegradationShare)) < servingEvidence {
		return true
	}

	// The reference may be a few requests whose share is high by chance. The share must really have changed, either before the first
	// period or after it.
	changeBefore := t.evidenceOfDifference(v.counts.minus(degraded), degraded)
	changeAfter := t.evidenceOfDifference(earlier, reference)
	return max(changeBefore, changeAfter) < servingEvidence
}
