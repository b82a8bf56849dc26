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

	// maxShiftTime is the time after which a shift counts as the app's new behavior.
	maxShiftTime = 24 * time.Hour
	// majority is the share of the requests from which a period is a sign of a shift, or of a slow instance.
	majority = 0.5

	oneSecondBound = 2 // index in types.SlowBounds
)

// shifts lists the symptoms of a shift. Abandoned requests are also slow, so they come first.
var shifts = []measure{{symptom: Hanging}, {symptom: Rejecting}, {symptom: Slow, bound: oneSecondBound}}

// findShift returns the latest periods from the one in which requests with a symptom have replaced the good ones, or nil if they have
// not. If isUnproven is set, the shift need not outlast a burst.
func (s *series) findShift(m measure, isUnproven bool, now core.Timestamp) []period {
	run := s.trailingRun(m)
	earlier := s.periods[:len(s.periods)-len(run)]
	if len(run) == 0 || len(earlier) == 0 {
		return nil
	}

	referenceTime := run[0].startedAt.Sub(earlier[0].startedAt)
	isLasting := len(run) > burstPeriods && referenceTime >= minReferenceTime
	if !isLasting && !isUnproven {
		return nil
	}

	// The earlier requests are scaled to the length of the run.
	before, after := sumOf(earlier), sumOf(run)
	scale := now.Sub(run[0].startedAt).Seconds() / referenceTime.Seconds()
	expectedGood := scale * float64(m.countGood(before))
	expectedAffected := scale * float64(m.count(before))

	least := float64(minShiftedRequests)
	if isUnproven {
		least = minUnprovenRequests
	}
	haveGoodVanished := expectedGood >= least && goodRateDivisor*float64(m.countGood(after)) < expectedGood

	// Only the additional requests count, because those of a scanner vary by chance while the visitors go to bed.
	affected := float64(m.count(after))
	haveAffectedGrown := affected >= max(expectedAffected+least, affectedRateFactor*expectedAffected)
	if !haveGoodVanished || !haveAffectedGrown {
		return nil
	}
	return run
}

// countGood returns the number of requests that have neither failed nor show the symptom.
func (m measure) countGood(c Counts) uint64 { return c.Sent - min(c.Sent, c.Failed+m.count(c)) }
