package traffic

// This file follows a degradation until good responses return. A change of the symptom does not end it.

import (
	"slices"
	"time"

	"stadion/core"
)

// The symptoms that can continue a degradation, the most harmful first. The requests that hang on one instance count as slow.
var (
	appSymptoms      = []measure{failures, hangs, rejections, slowness}
	instanceSymptoms = []measure{failures, rejections, slowness}
)

// followDegradation updates the degradation after a sample, and ends it if the latest requests show a recovery.
func (s *series) followDegradation(sample Counts, u *usual, symptoms []measure, now core.Timestamp) {
	t := s.degradation

	// The errors can turn out to be usual after all. The counts of an inherited degradation may not have reached its next wave yet.
	mayBeUsual := t.symptom == Failing && (!t.isInherited || u.share > 0)
	if mayBeUsual && t.share(t.counts) <= u.toleratedShare(t.counts, now.Sub(t.countedFrom)) {
		s.degradation, s.ended, s.judgedFrom = nil, nil, startOfPeriod(now)
		return
	}

	if t.count(sample) > 0 && t.share(s.latest().Counts) >= t.minShare(u, now) {
		share := max(t.share(t.counts), t.minShare(u, now))

		// The first requests that a new leader sees may all be affected by chance, so they cannot turn the degradation into an outage.
		if t.isInherited && t.count(t.counts) < 2*minConfirmingRequests {
			share = min(share, t.shareAtLast)
		}
		t.lastAt, t.shareAtLast = now, share
	}

	s.followSymptom(u, symptoms, now)
	s.measurePauses(u, now)
	if at := s.findRecovery(u, now); at != 0 {
		s.degradation, s.ended, s.judgedFrom = nil, t, at
	}
}

// followSymptom changes the symptom of the degradation if another one has taken its place, or if most requests have a more harmful one.
func (s *series) followSymptom(u *usual, symptoms []measure, now core.Timestamp) {
	t := s.degradation
	periods := s.from(t.countedFrom)
	periods = periods[max(0, len(periods)-max(burstPeriods, len(s.from(t.lastAt+1)))):]
	if len(periods) == 0 {
		return
	}

	latest, length := sumOf(periods), now.Sub(periods[0].startedAt)
	hasOwnSymptom := t.share(latest) >= t.minShare(u, now)
	for _, m := range symptoms {
		isWorse := m.symptom < t.symptom && m.isMajority(latest)
		if m == t.measure || (hasOwnSymptom && !isWorse) || m.count(latest) < minConfirmingRequests {
			continue
		}

		isClear := u.evidenceOfErrors(latest, length) >= lastingEvidence
		if m != failures {
			isClear = t.lacksGoodResponses(m, latest, length) && m.compare(t.before, latest, length).haveAffectedGrown(0)
		}
		if isClear {
			t.changeSymptom(m, periods, now)
			return
		}
	}
}

// changeSymptom continues a degradation with the symptom that the given latest periods show.
func (t *degradation) changeSymptom(m measure, periods []period, now core.Timestamp) {
	t.wasConfirmed, t.isOutage = t.isConfirmed(), false
	t.measure, t.counts, t.countedFrom = m, sumOf(periods), periods[0].startedAt
	t.lastAt, t.shareAtLast = now, m.share(t.counts)
}

// measurePauses updates the longest pause of the degradation.
func (s *series) measurePauses(u *usual, now core.Timestamp) {
	t := s.degradation
	minShare := t.minShare(u, now)

	var pausedAt core.Timestamp
	for _, p := range s.from(t.countedFrom) {
		isSign := t.share(p.Counts) >= minShare
		switch {
		case !isSign && pausedAt == 0:
			pausedAt = p.startedAt
		case isSign && pausedAt != 0:
			t.longestPause = max(t.longestPause, p.startedAt.Sub(pausedAt))
			pausedAt = 0
		}
	}
}

// findRecovery returns the time from which the requests show that the degradation is over, or 0 if they do not.
func (s *series) findRecovery(u *usual, now core.Timestamp) core.Timestamp {
	t := s.degradation
	minShare := t.minShare(u, now)

	var calm Counts
	for _, p := range slices.Backward(s.from(t.countedFrom)) {
		calm = calm.plus(p.Counts)
		length := now.Sub(p.startedAt)

		// Earlier good requests must not outweigh a symptom that has just begun.
		if t.hasOtherSymptom(calm, u, length) {
			return 0
		}

		// One whole period is always needed, because the sources report one after another, and only some of them may see the degradation.
		if length >= periodLength && t.isRuledOutBy(calm, length, minShare) {
			return p.startedAt
		}
	}
	return 0
}

// hasExpired reports whether the degradation has had no sign for too long. A new leader waits for that time again.
func (t *degradation) hasExpired(now core.Timestamp) bool {
	return now.Sub(max(t.lastAt, t.countedFrom)) > maxMemory
}

// isRuledOutBy reports whether the requests of the given time have too few affected ones to be a part of the degradation by chance.
func (t *degradation) isRuledOutBy(c Counts, length time.Duration, minShare float64) bool {
	// A degradation that comes in waves must stay away for longer than between them.
	if length < min(2*t.longestPause, maxRecoveryTime) || t.share(c) >= minShare {
		return false
	}

	// A degradation is found at a cluster of affected requests, so its share is too high at first, and a run of good requests would look
	// like a recovery. The first affected requests are therefore discounted, and only an outage can end with a short run.
	affected := float64(max(t.count(t.counts), 2*minConfirmingRequests))
	share := t.shareAtLast * (affected - minConfirmingRequests) / affected
	isLongEnough := t.shareAtLast >= maxDegradationShare || c.Sent >= 2*minSummaryRequests
	return isLongEnough && t.evidenceBelow(c, min(max(share, minShare), maxDegradationShare)) >= recoveryEvidence
}

// hasOtherSymptom reports whether the requests of the given time go wrong in another way than the degradation's.
func (t *degradation) hasOtherSymptom(c Counts, u *usual, length time.Duration) bool {
	if t.symptom != Failing && failures.share(c) >= u.minShare(c, length) {
		return true
	}

	// Without a comparison, it takes at least one good response.
	if t.before.All == 0 && countServed(c.Requests) == 0 {
		return true
	}

	// A gateway counts an abandoned request as slow too, whereas HAProxy's requests without a response are in progress, and come on top of
	// the slow ones. The latter matter only in a short time, which must therefore show good responses for both kinds of source.
	delayed := max(hangs.count(c), slowness.count(c))
	if length < minSlowTime {
		delayed = hangs.count(c) + slowness.count(c)
	}

	// While one symptom gives way to another, neither has a majority.
	b := t.before
	good := c.Sent - min(c.Sent, c.Failed+c.Rejected+delayed)
	expectedGood := length.Seconds() * (b.All - b.Failed - b.Rejected - max(b.Unanswered, b.Slow))
	if 2*good < c.Sent && goodRateDivisor*float64(good) < expectedGood {
		return true
	}
	return slices.ContainsFunc(shifts, func(m measure) bool { return m.symptom != t.symptom && t.lacksGoodResponses(m, c, length) })
}

// lacksGoodResponses reports whether requests with the symptom of a shift have the place of the good ones before the degradation.
func (t *degradation) lacksGoodResponses(m measure, c Counts, length time.Duration) bool {
	// Without a comparison, the app may always have been slow.
	if t.before.All == 0 {
		return m != slowness && m.isMajority(c) && m.countGood(c) == 0
	}

	compared := m.compare(t.before, c, length)
	return compared.haveGoodVanished() || compared.haveHangsReplacedGood()
}

// minShare returns the share of affected requests from which a period is a sign of the degradation.
func (t *degradation) minShare(u *usual, now core.Timestamp) float64 {
	switch {
	case t.symptom == Failing:
		return u.minShare(t.counts, now.Sub(t.countedFrom))
	case t.symptom == Hanging && t.before.All > 0:
		return min(t.before.Unanswered/t.before.All+minOutlierShare, majority)
	}
	return majority
}
