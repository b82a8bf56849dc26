package traffic

import (
	"cmp"
	"slices"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/types"
)

const (
	// The summary covers minSummaryTime. It reaches back up to maxSummaryTime until it has minSummaryRequests.
	minSummaryTime     = time.Minute
	maxSummaryTime     = 5 * time.Minute
	minSummaryRequests = 20

	// A degradation is confirmed by minConfirmingRequests affected requests, the last of which came minConfirmingTime after the first.
	minConfirmingRequests = 4
	minConfirmingTime     = 4 * time.Minute
	// maxSignAge limits how long after the last sign an alert may start. The sign itself is late if its request has hung.
	maxSignAge = 75 * time.Second
)

// Verdict says whether an app or pod serves its requests. The zero value means that no requests are known.
type Verdict struct {
	Summary     types.RequestSummary
	Degradation *Degradation // nil unless the requests show that users are harmed
	Calm        Calm
	// HasUsualErrors is set while the errors of an earlier degradation continue, although their high share has become usual.
	HasUsualErrors bool
	// IsInMaintenance is set if the app responds with a maintenance page.
	IsInMaintenance bool
	// IsOmitted is set if the app may have requests that did not fit into the evidence.
	IsOmitted bool
}

// Calm describes the requests since the last one that has failed or has shown the symptom of a degradation.
type Calm struct {
	Since  core.Timestamp // not before the evidence about the app began
	Served uint64
}

// Degradation describes the requests that harm the users of an app or pod.
type Degradation struct {
	Symptom Symptom
	// The first affected request was sent between Earliest and Since. They are usually about 20 seconds apart.
	Earliest, Since core.Timestamp
	// Counts holds the requests of the whole app in the last Period, of which Affected show the symptom. Affected is zero if only Outliers
	// are affected, and while a new leader has not seen the symptom itself.
	Counts   Counts
	Period   time.Duration
	Affected uint64
	Outliers []Outlier // the instances that are affected while their peers are not, oldest degradation first

	// IsOfCurrentVersion is set if Counts holds no requests of an earlier configuration.
	IsOfCurrentVersion bool
	IsSevere           bool // most of the latest requests are affected
	// MayStartAlert is set if the app or an outlier has had enough signs, over enough time, and the last one is recent.
	MayStartAlert bool
	// IsEasing is set if most requests were affected, but the latest ones are not. They are still too few for a recovery.
	IsEasing bool
	// HasBegunWithVersion is set if the current configuration has had the degradation from its first requests on, and the earlier one has
	// not.
	HasBegunWithVersion bool
	// IsSeenByGateways is set if the gateways' reports about the current configuration show the degradation without any other source.
	IsSeenByGateways bool

	outlierByID map[core.InstanceID]*Outlier
	affected    map[core.InstanceID]bool
}

// Outlier is an instance whose requests are clearly worse than those of its peers.
type Outlier struct {
	Instance   *core.Instance
	Symptom    Symptom // never Hanging
	Since      core.Timestamp
	Own, Peers Counts // the requests of about the last two minutes of the degradation
	// IsCompared is set if Own and Peers show the difference. They do not shortly after a failover or a change of the symptom.
	IsCompared bool

	degradation *degradation // may be read only while Evidence is locked
}

// Outlier returns the entry of an instance in Outliers, or nil. The receiver may be nil.
func (t *Degradation) Outlier(id core.InstanceID) *Outlier {
	if t == nil {
		return nil
	}
	return t.outlierByID[id]
}

// Affects reports whether the requests of an instance have the degradation, as far as that is known. The receiver may be nil.
func (t *Degradation) Affects(id core.InstanceID) bool {
	if t == nil {
		return false
	}
	if len(t.Outliers) > 0 {
		return t.Outlier(id) != nil
	}
	return t.affected[id]
}

// Verdict returns the verdict about the current definition of an app or pod.
func (e *Evidence) Verdict(view *state.View, spec core.RunSpec, now core.Timestamp) Verdict {
	if e == nil {
		return Verdict{}
	}

	e.mu.RLock()
	defer e.mu.RUnlock()
	a := e.apps[spec.SpecID()]
	if a == nil {
		a = previewStored(view, spec, now)
	}
	if a == nil {
		return Verdict{IsOmitted: now.Sub(e.omittedAt) < maxSummaryTime}
	}

	// The visitors of a suspended app get errors, but its owner knows that.
	verdict := Verdict{Summary: a.summarize(now), Calm: a.calm}
	if spec.InstanceCount() == 0 {
		return verdict
	}

	verdict.IsInMaintenance = a.maintenanceAt >= spec.SpecVersionInfo().LastConfigChangeAt && now.Sub(a.maintenanceAt) < maxMemory
	verdict.HasUsualErrors = a.keepsFailing && a.usual.share > minOutlierShare && verdict.Summary.Failed > 0
	verdict.Degradation = a.describeDegradation(view, spec, now)
	return verdict
}

// summarize returns the latest requests of an app.
func (a *app) summarize(now core.Timestamp) (summary types.RequestSummary) {
	var sum Counts
	var unjudged uint64
	from := now.Add(-minSummaryTime)
	for _, p := range slices.Backward(a.periods) {
		age := now.Sub(p.startedAt)
		if age > maxSummaryTime || (age > minSummaryTime+periodLength && sum.Sent+unjudged >= minSummaryRequests) {
			break
		}

		sum = sum.plus(p.Counts)
		unjudged += uint64(p.unjudged)
		summary.Blocked += uint64(p.blocked)
		from = min(from, p.startedAt)
	}

	summary.Requests, summary.Failed, summary.Unanswered = sum.Sent+unjudged, sum.Failed+unjudged, hangs.count(sum)
	summary.Slow, summary.Rejected = slowness.count(sum), sum.Rejected
	summary.PerSecond = float64(summary.Requests) / now.Sub(from).Seconds()
	return summary
}

// describeDegradation returns the value of Verdict.Degradation.
func (a *app) describeDegradation(view *state.View, spec core.RunSpec, now core.Timestamp) *Degradation {
	d := a.describeSymptoms(view, spec, now)
	if d == nil {
		return nil
	}

	d.outlierByID = make(map[core.InstanceID]*Outlier, len(d.Outliers))
	for n := range d.Outliers {
		d.outlierByID[d.Outliers[n].Instance.ID] = &d.Outliers[n]
	}

	// A problem keeps the beginning with which it was first reported. Only a version that brings its own problem has another one.
	if a.since != 0 && (!d.HasBegunWithVersion || a.since > a.degradationVersion) {
		d.Earliest, d.Since = a.earliest, a.since
	}
	return d
}

// describeSymptoms is like describeDegradation, but dates the result by its current evidence.
func (a *app) describeSymptoms(view *state.View, spec core.RunSpec, now core.Timestamp) *Degradation {
	outliers := a.listOutliers(view, now)
	mayOutlierAlert := slices.ContainsFunc(outliers, func(o Outlier) bool { return o.degradation.mayStartAlert(now) })
	if !a.hasCurrentDegradation(view, spec, now) {
		if len(outliers) == 0 {
			return nil
		}

		first := &outliers[0]
		return &Degradation{
			Symptom:       first.Symptom,
			Earliest:      first.degradation.earliestAt,
			Since:         first.Since,
			Outliers:      outliers,
			MayStartAlert: mayOutlierAlert,
		}
	}

	t := a.degradation
	latest := a.from(t.countedFrom)
	latest = latest[max(0, len(latest)-burstPeriods):]
	result := &Degradation{
		Symptom:             t.symptom,
		Earliest:            t.earliestAt,
		Since:               t.firstAt,
		Period:              max(now.Sub(t.countedFrom), periodLength),
		Counts:              t.counts,
		Affected:            t.count(t.counts),
		Outliers:            outliers,
		IsSevere:            t.isSevere(sumOf(latest)),
		MayStartAlert:       mayOutlierAlert || t.mayStartAlert(now),
		IsEasing:            t.shareAtLast > majority && len(latest) > 0 && a.latest().Sent > 0 && !t.isMajority(a.latest().Counts),
		HasBegunWithVersion: a.degradationVersion == spec.SpecVersionInfo().LastConfigChangeAt,
		IsSeenByGateways:    t.count(a.version.ofGateways) > 0 && t.share(a.version.ofGateways) >= t.share(a.version.counts)/2,
		affected:            a.findAffectedInstances(view, spec),
	}

	// The reports are periodic, but a version cannot have affected a request before it existed.
	if result.HasBegunWithVersion {
		result.Earliest = min(max(result.Earliest, a.degradationVersion.Add(time.Millisecond)), result.Since)
	}

	// The good requests of the stable version would understate the errors of a release.
	v := &a.version
	result.IsOfCurrentVersion = a.isCountedFor(spec.SpecVersionInfo().LastConfigChangeAt)
	if result.HasBegunWithVersion && !result.IsOfCurrentVersion && t.countedFrom == t.since {
		result.IsOfCurrentVersion = true
		result.Counts, result.Affected = v.counts, t.count(v.counts)
		result.Period = max(now.Sub(startOfPeriod(v.firstAt)), periodLength)
	}
	return result
}

// findAffectedInstances returns the instances whose current tasks have had requests with the symptom of the app's degradation.
func (a *app) findAffectedInstances(view *state.View, spec core.RunSpec) map[core.InstanceID]bool {
	t, info := a.degradation, spec.SpecVersionInfo()

	affected := map[core.InstanceID]bool{}
	for stored := range view.InstancesOf(spec.SpecID()) {
		if i := a.instances[stored.ID]; i != nil {
			affected[stored.ID] = t.count(sumOf(i.from(max(t.countedFrom, startOfPeriod(stored.ActiveSince))))) > 0
			continue
		}

		// If the sources report only sums, any instance that has run during the signs may have had a part in them, except for a fix.
		isFix := a.isDegradationOlder(info.LastConfigChangeAt) && info.IsUpToDate(stored.Version)
		affected[stored.ID] = !a.hasInstanceCounts && !isFix && t.count(t.counts) > 0 && stored.ActiveSince <= t.lastAt
	}
	return affected
}

// hasCurrentDegradation reports whether the app as a whole has a degradation that still counts.
func (a *app) hasCurrentDegradation(view *state.View, spec core.RunSpec, now core.Timestamp) bool {
	t := a.degradation
	if t == nil || a.isDegradationObsolete(view, spec, now) {
		return false
	}

	// The state shows an app without instances, and their return. Only the requests show that such outages come in waves.
	if t.isOutage && t.longestPause == 0 {
		return false
	}

	// Once a new configuration has replaced all instances, only its own requests count.
	changedAt := spec.SpecVersionInfo().LastConfigChangeAt
	hasOwnSigns := a.isCountedFor(changedAt) && t.count(t.counts) > 0
	if !a.isDegradationOlder(changedAt) || hasOwnSigns || runsEarlierVersion(view, spec) {
		return true
	}

	var own Counts
	if a.version.changedAt == changedAt {
		own = a.version.counts
	}

	if own.Sent > 0 && t.hasOtherSymptom(own, &a.usual, now.Sub(startOfPeriod(a.version.firstAt))) {
		return true
	}

	// A rollback of the release that has brought the degradation takes effect at once. Any other change must show that it helps.
	minShare := t.minShare(&a.usual, now)
	if a.degradationVersion != 0 && isRollback(view, spec) && a.seenWith != changedAt {
		return t.share(own) >= minShare
	}
	return !t.isRuledOutBy(own, now.Sub(a.version.firstAt), minShare)
}

// isRollback reports whether a rollback has created the current configuration of a spec. A later scaling does not record that.
func isRollback(view *state.View, spec core.RunSpec) bool {
	first, isStored := view.SpecAt(spec.SpecID(), spec.SpecVersionInfo().LastConfigChangeAt)
	return isStored && first.SpecVersionInfo().RestoredFrom != 0
}

// isCountedFor reports whether the counts of an app's degradation, which must exist, hold only requests of the given configuration.
func (a *app) isCountedFor(changedAt core.Timestamp) bool {
	return a.version.changedAt == changedAt && a.version.earlierSeenAt < a.degradation.countedFrom
}

// isDegradationOlder reports whether the degradation of an app, which must exist, began before the given configuration.
func (a *app) isDegradationOlder(changedAt core.Timestamp) bool {
	return changedAt > a.degradation.since && a.degradationVersion != changedAt
}

// runsEarlierVersion reports whether an instance with an earlier configuration may still get requests. Unlike View.OutdatedCount, it
// includes the instances that a deployment has yet to replace.
func runsEarlierVersion(view *state.View, spec core.RunSpec) bool {
	for i := range view.InstancesOf(spec.SpecID()) {
		if i.Goal == core.GoalRunning && i.Condition == core.Running && !spec.SpecVersionInfo().IsUpToDate(i.Version) {
			return true
		}
	}
	return false
}

// listOutliers returns the value of Degradation.Outliers. It omits those whose degradation is obsolete.
func (a *app) listOutliers(view *state.View, now core.Timestamp) (outliers []Outlier) {
	for id, i := range a.instances {
		if !i.isOutlier || i.isGone(view, id) || i.degradation.hasExpired(now) {
			continue
		}

		stored, _ := view.Instance(id)
		outliers = append(outliers, Outlier{
			Instance:    stored,
			Symptom:     i.degradation.symptom,
			Since:       i.degradation.firstAt,
			Own:         i.comparedRequests(),
			Peers:       i.peers.Counts,
			IsCompared:  i.differsFromPeers(),
			degradation: i.degradation,
		})
	}

	slices.SortFunc(outliers, func(a, b Outlier) int {
		return cmp.Or(cmp.Compare(a.Since, b.Since), cmp.Compare(a.Instance.ID, b.Instance.ID))
	})
	return outliers
}

// isGone reports whether a degraded instance no longer runs the task that had the degradation.
func (i *instance) isGone(view *state.View, id core.InstanceID) bool {
	stored, exists := view.Instance(id)
	return !exists || stored.Condition != core.Running || stored.Goal != core.GoalRunning || stored.ActiveSince > i.degradation.lastAt
}

// isSevere reports whether most of the latest requests are affected, and not only by chance. A quiet site has very few of them.
// Slow and rejected requests have a response, and can be a change of use, such as downloads or the misses of a cache.
func (t *degradation) isSevere(latest Counts) bool {
	if t.symptom == Slow || t.symptom == Rejecting || !t.isMajority(latest) {
		return false
	}
	return t.isMajority(t.counts) || t.evidenceAbove(latest, majority) >= lastingEvidence
}

func (t *degradation) isConfirmed() bool {
	return t.wasConfirmed || (t.count(t.counts) >= minConfirmingRequests && t.lastAt.Sub(t.since) >= minConfirmingTime)
}

func (t *degradation) mayStartAlert(now core.Timestamp) bool {
	return t.isConfirmed() && now.Sub(t.lastAt) <= maxSignAge
}
