package traffic

// This file finds the errors that are neither usual for an app nor a single burst.

import (
	"slices"

	"stadion/core"
)

const (
	// burstPeriods is the number of periods in which the sources can report one burst of ten seconds.
	burstPeriods = 3

	// These constants are values of measure.evidenceAbove. Three requests that all fail reach outageEvidence.
	outageEvidence = 12
	errorEvidence  = 14
	// lastingEvidence applies to the requests that remain without the worst burst. It is lower, because they may be few.
	lastingEvidence = 6

	// longErrorEvidence replaces errorEvidence from longErrorRequests on. Among so many requests, the margin in the tolerated share
	// already makes chance unlikely. A quiet site that fails 5% of its requests reaches it with about 15 errors.
	longErrorEvidence = 7
	longErrorRequests = 200
)

// findErrors returns the latest periods from the one in which lasting errors have begun, or nil if there are none.
func (s *series) findErrors(u *usual, now core.Timestamp) []period {
	periods := s.from(s.judgedFrom)
	onset, evidence := findOnset(periods, u, now)

	// An outage needs no statistics about bursts. It must only outlast one.
	run := s.trailingRun(failures, majority)
	if len(run) >= burstPeriods && u.evidenceOfErrors(sumOf(run), now.Sub(run[0].startedAt)) >= outageEvidence {
		return periods[min(onset, len(periods)-len(run)):]
	}

	periods = periods[onset:]
	isLong := evidence >= longErrorEvidence && sumOf(periods).Sent >= longErrorRequests
	if evidence < errorEvidence && !isLong {
		return nil
	}
	if u.evidenceOfErrors(withoutWorstBurst(periods), now.Sub(periods[0].startedAt)) < lastingEvidence {
		return nil
	}
	return periods
}

// findOnset returns the index of the period from which the evidence of too many errors is strongest, and that evidence. The index is
// len(periods) if there is no such evidence.
func findOnset(periods []period, u *usual, now core.Timestamp) (onset int, evidence float64) {
	onset = len(periods)

	var sum Counts
	for n, p := range slices.Backward(periods) {
		sum = sum.plus(p.Counts)
		if p.Failed == 0 {
			continue
		}

		if candidate := u.evidenceOfErrors(sum, now.Sub(p.startedAt)); candidate > evidence {
			onset, evidence = n, candidate
		}
	}
	return onset, evidence
}

// withoutWorstBurst returns the sum of the periods, except for the requests of the burst with the most errors.
func withoutWorstBurst(periods []period) Counts {
	var worst burst
	var sum Counts
	for _, p := range periods {
		// The first bursts reach back before the given periods.
		sum = sum.plus(p.Counts)
		worst = worst.orLater(burst{min(p.burst.sent, uint32(sum.Sent)), min(p.burst.failed, uint32(sum.Failed))})
	}

	return sum.minus(Counts{Requests: core.Requests{Sent: uint64(worst.sent), Responses: core.Responses{Failed: uint64(worst.failed)}}})
}

// burst counts the requests of burstPeriods consecutive periods.
type burst struct{ sent, failed uint32 }

// orLater returns the burst with more errors. A tie goes to the later one, which has fewer requests from before the errors.
func (b burst) orLater(later burst) burst {
	if b.failed > later.failed {
		return b
	}
	return later
}
