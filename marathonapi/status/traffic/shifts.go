package traffic

// This file finds the harm that causes no errors. Slow, abandoned and rejected requests are normal on their own: they are long
// polls, visitors who leave, and scanners. They are a degradation only if they suddenly take the place of the good requests.

import (
	"time"

	"stadion/core"
)

const (
	// minReferenceTime is the time for which an app must have had good requests before a shift.
	minReferenceTime = 2 * time.Minute
	// minShiftedRequests is the least number of additional affected requests, and of good requests that are missing.
	minShiftedRequests = 15
	// minUnprovenRequests replaces it for a version without a single good request, which is as unlikely to happen by chance.
	minUnprovenRequests = 8
	// In a shift, the rate of good requests falls by goodRateDivisor, and the rate of affected ones grows by affectedRateFactor.
	goodRateDivisor    = 4
	affectedRateFactor = 2

	// maxShiftTime is the time after which a shift that still has signs counts as the app's new behavior.
	maxShiftTime = 24 * time.Hour
	// majority is the share of the requests from which a period is a sign of a shift, or of a slow instance.
	majority = 0.5

	oneSecondBound = 2 // index in types.SlowBounds
)

var (
	hangs      = measure{symptom: Hanging}
	rejections = measure{symptom: Rejecting}
	slowness   = measure{symptom: Slow, bound: oneSecondBound}

	// shifts lists the symptoms of a shift. Abandoned requests are also slow, so they come first.
	shifts = []measure{hangs, rejections, slowness}
)

// comparison holds some requests, and the numbers that the earlier rates predict for their time.
type comparison struct {
	measure
	Counts
	expectedGood, expectedAffected float64
}

// compare compares the requests of the given time with earlier rates.
func (m measure) compare(before core.RequestRates, after Counts, length time.Duration) comparison {
	affected := [...]float64{Hanging: before.Unanswered, Rejecting: before.Rejected, Slow: before.Slow}[m.symptom]
	return comparison{
		measure:          m,
		Counts:           after,
		expectedGood:     length.Seconds() * max(0, before.All-before.Failed-affected),
		expectedAffected: length.Seconds() * affected,
	}
}

func (c comparison) haveGoodVanished() bool {
	return c.isMajority(c.Counts) && goodRateDivisor*float64(c.countGood(c.Counts)) < c.expectedGood
}

// haveAffectedGrown counts only the additional requests, because those of a scanner vary by chance while the visitors go to bed.
func (c comparison) haveAffectedGrown(least float64) bool {
	return float64(c.count(c.Counts)) >= max(c.expectedAffected+least, affectedRateFactor*c.expectedAffected)
}

// haveHangsReplacedGood reports whether most additional requests without a response are missing among the good ones. Long polls and
// additional visitors who leave come on top of the good requests instead.
func (c comparison) haveHangsReplacedGood() bool {
	if c.symptom != Hanging || c.share(c.Counts) < minOutlierShare || !c.haveAffectedGrown(0) {
		return false
	}
	return c.expectedGood-float64(c.countGood(c.Counts)) > majority*(float64(c.count(c.Counts))-c.expectedAffected)
}

// ratesBefore returns the rates of the requests before the given latest periods, and the time that they cover. Both are zero if none of
// those requests has succeeded, so that there is nothing to compare with.
func (s *series) ratesBefore(latest []period) (core.RequestRates, time.Duration) {
	earlier := s.periods[:len(s.periods)-len(latest)]
	c := sumOf(earlier)
	if c.Succeeded == 0 {
		return core.RequestRates{}, 0
	}

	length := latest[0].startedAt.Sub(earlier[0].startedAt)
	rate := func(count uint64) float64 { return float64(count) / length.Seconds() }
	return core.RequestRates{
		All: rate(c.Sent), Failed: rate(c.Failed), Unanswered: rate(hangs.count(c)), Rejected: rate(c.Rejected),
		Slow: rate(slowness.count(c)),
	}, length
}

// findShift returns the latest periods from the one in which requests with a symptom have replaced the good ones, or nil if they have
// not. If isUnproven is set, the shift need not outlast a burst.
func (s *series) findShift(m measure, isUnproven, hasLostSource bool, now core.Timestamp) []period {
	run := s.trailingRun(m, majority)
	if len(run) == 0 {
		return nil
	}

	before, referenceTime := s.ratesBefore(run)
	after, length := sumOf(run), now.Sub(run[0].startedAt)
	isLasting := len(run) > burstPeriods

	// An app that responds to nobody needs no comparison, which a new leader does not have yet.
	respondsToNobody := m == hangs && after.Sent >= minShiftedRequests && sumOf(run[1:]).Total() == 0
	if referenceTime < minReferenceTime && respondsToNobody && isLasting && length >= minSlowTime {
		return run
	}

	least := float64(minShiftedRequests)
	if isUnproven {
		least = minUnprovenRequests
	} else if !isLasting || referenceTime < minReferenceTime {
		return nil
	}

	c := m.compare(before, after, length)
	if c.expectedGood < least || !c.haveAffectedGrown(least) {
		return nil
	}

	// The lost source may have seen half of the good requests.
	if hasLostSource {
		c.expectedGood *= majority
	}
	if !c.haveGoodVanished() {
		return nil
	}
	return run
}

// findPartialHang is like findShift for requests of which only a part get no response.
func (s *series) findPartialHang(now core.Timestamp) []period {
	run := s.trailingRun(hangs, minOutlierShare)
	if len(run) <= burstPeriods {
		return nil
	}

	before, referenceTime := s.ratesBefore(run)
	length := now.Sub(run[0].startedAt)
	c := hangs.compare(before, sumOf(run), length)
	if referenceTime < minReferenceTime || !c.haveAffectedGrown(minShiftedRequests) || !c.haveHangsReplacedGood() {
		return nil
	}

	// The good requests must not have become fewer by chance. At a constant rate, each of them falls into the run with a probability that
	// equals the run's share of the time.
	shareOfTime := length.Seconds() / (length + referenceTime).Seconds()
	if evidenceOfFewer(hangs.countGood(c.Counts), hangs.countGood(sumOf(s.periods)), shareOfTime) < outageEvidence {
		return nil
	}
	return run
}

// countGood returns the number of requests that have neither failed nor show the symptom.
func (m measure) countGood(c Counts) uint64 { return c.Sent - min(c.Sent, c.Failed+m.count(c)) }
