package traffic

import (
	"cmp"
	"slices"
	"time"

	"stadion/core"
)

const (
	periodLength = 10 * time.Second
	// maxPeriodAge limits how far back the evidence of a quiet site reaches.
	maxPeriodAge = 3 * time.Hour
	// A full series merges two quiet periods instead of dropping the oldest, so that it always covers enough requests to show a small
	// share of errors. The latest periods stay as they are, because they date the start of a degradation.
	maxMergedRequests = 60
	unmergedPeriods   = 6

	// recoveryEvidence is the evidence that ends a degradation. After an outage, it takes 5 to 17 good requests. One is too few, because a
	// site that has lost its database still serves some files.
	recoveryEvidence    = 9
	maxDegradationShare = 0.85
	// maxRecoveryTime limits how long a degradation that comes in waves must stay away. The periods of a busy app cover that time.
	maxRecoveryTime = 3 * time.Minute
	// maxMemory is how long the last sign of a degradation counts, if too few requests follow to show a recovery.
	maxMemory = 5 * time.Minute
)

// period holds the requests that were reported from its start until the start of the next period.
type period struct {
	startedAt  core.Timestamp
	reportedAt core.Timestamp // when its last sample arrived
	Counts
	// unjudged counts the requests that the proxy has failed because a deployment or a suspension has left no instance available. The
	// owner knows of that outage, and it says nothing about the instances that start later.
	unjudged uint32
	blocked  uint32 // the requests that the proxy itself has rejected; they are not in Counts
	// burst is the worst one that ends in this period. A merged period is too long to show it.
	burst burst
}

func sumOf(periods []period) (sum Counts) {
	for n := range periods {
		sum = sum.plus(periods[n].Counts)
	}
	return sum
}

func startOfPeriod(at core.Timestamp) core.Timestamp {
	return core.NewTimestamp(at.Time().Truncate(periodLength))
}

// series holds the latest requests of an app or an instance.
type series struct {
	periods     []period     // oldest first, without those that had no requests; the capacity is the limit
	degradation *degradation // nil if the requests are served
	// ended is the last degradation that has ended, or nil. Its counts keep growing, because its next wave may follow.
	ended *degradation
	// judgedFrom is the end of the last degradation. Earlier periods cannot start another one.
	judgedFrom core.Timestamp
}

// degradation is a time in which too many requests show a symptom.
type degradation struct {
	measure                // the current symptom
	since   core.Timestamp // the start of its first period
	// The first affected request was sent between earliestAt and firstAt, when the last sample of the first period arrived.
	earliestAt, firstAt core.Timestamp
	lastAt              core.Timestamp    // the latest sign
	countedFrom         core.Timestamp    // the start of the first period with the current symptom, in this leader's term
	counts              Counts            // all requests since countedFrom
	shareAtLast         float64           // the share of the affected requests until lastAt
	longestPause        time.Duration     // the longest time of good requests between two signs
	before              core.RequestRates // of the requests before since

	wasConfirmed bool // it was confirmed before countedFrom
	isInherited  bool // an earlier leader has found it
	isOutage     bool // its only evidence are requests that have found no instance
}

// add adds requests that were reported at the given time, and returns their period.
func (s *series) add(c Counts, now core.Timestamp) *period {
	// If the clock has gone back, the requests join the latest period, so that the periods stay in order.
	startedAt := startOfPeriod(now)
	if len(s.periods) == 0 || s.latest().startedAt < startedAt {
		s.makeRoom(now)
		s.periods = append(s.periods, period{startedAt: startedAt})
	}

	p := s.latest()
	p.Counts, p.reportedAt = p.plus(c), now

	inBurst := sumOf(s.from(p.startedAt.Add(-(burstPeriods - 1) * periodLength)))
	p.burst = burst{uint32(inBurst.Sent), uint32(inBurst.Failed)}

	if t := cmp.Or(s.degradation, s.ended); t != nil {
		t.counts = t.counts.plus(c)
	}
	return p
}

// latest returns the last period. The series must not be empty.
func (s *series) latest() *period { return &s.periods[len(s.periods)-1] }

// makeRoom removes the expired periods, and makes sure that one more fits.
func (s *series) makeRoom(now core.Timestamp) {
	s.periods = slices.DeleteFunc(s.periods, func(p period) bool { return now.Sub(p.startedAt) > maxPeriodAge })
	if len(s.periods) < cap(s.periods) {
		return
	}

	// A period that mixed good requests with the first bad ones would hide those from trailingRun.
	onset := len(s.periods)
	for onset > 0 && slices.ContainsFunc(appSymptoms, func(m measure) bool { return m.isMajority(s.periods[onset-1].Counts) }) {
		onset--
	}

	quietest, fewest := -1, uint64(maxMergedRequests)
	for n := range len(s.periods) - unmergedPeriods - 1 {
		first, second := &s.periods[n], &s.periods[n+1]
		spansRecovery := first.startedAt < s.judgedFrom && second.startedAt >= s.judgedFrom
		if requests := first.Sent + second.Sent; requests < fewest && !spansRecovery && n+1 != onset {
			quietest, fewest = n, requests
		}
	}
	if quietest < 0 {
		s.periods = slices.Delete(s.periods, 0, 1)
		return
	}

	first, second := &s.periods[quietest], &s.periods[quietest+1]
	first.Counts = first.plus(second.Counts)
	first.reportedAt = second.reportedAt
	first.burst = first.burst.orLater(second.burst)
	first.unjudged, first.blocked = first.unjudged+second.unjudged, first.blocked+second.blocked
	s.periods = slices.Delete(s.periods, quietest+1, quietest+2)
}

// from returns the periods that have started at or after the given time.
func (s *series) from(at core.Timestamp) []period {
	n := len(s.periods)
	for n > 0 && s.periods[n-1].startedAt >= at {
		n--
	}
	return s.periods[n:]
}

// trailingRun returns the latest periods in each of which more than the given share of the requests show a symptom.
func (s *series) trailingRun(m measure, share float64) []period {
	periods := s.from(s.judgedFrom)

	var late uint32
	for n, p := range slices.Backward(periods) {
		// A request counts in the period of its result. A period whose requests have all finished later does not interrupt the run.
		c := p.plus(Counts{late: late})
		hasFinishedLater := p.Sent > 0 && c.Sent == 0
		if !hasFinishedLater && m.share(c) <= share {
			return periods[n+1:]
		}
		late = c.late
	}
	return periods
}

// startDegradation starts a degradation that covers the given periods, which must be the latest ones.
func (s *series) startDegradation(m measure, periods []period, now core.Timestamp) {
	counts := sumOf(periods)
	before, _ := s.ratesBefore(periods)
	s.ended = nil

	// A request is reported when it has finished, which takes long if it hangs.
	latency := time.Duration(periods[0].MeanLatencyMs()) * time.Millisecond
	s.degradation = &degradation{
		measure:     m,
		since:       periods[0].startedAt,
		earliestAt:  periods[0].startedAt.Add(-maxSampleDelay - latency),
		firstAt:     periods[0].reportedAt,
		lastAt:      now,
		countedFrom: periods[0].startedAt,
		counts:      counts,
		before:      before,
		shareAtLast: m.share(counts),
	}
}

// resumeDegradation continues the last degradation if the given periods are its next wave, and reports whether they are. Waves that are
// judged one by one would never last long enough for an alert. A change of the configuration separates two degradations, and so does
// a change of the symptom after an outage.
func (s *series) resumeDegradation(m measure, periods []period, changedAt, now core.Timestamp) bool {
	t := s.ended
	if t == nil || (t.measure != m && t.isOutage) || changedAt > t.since {
		return false
	}

	pause := periods[0].startedAt.Sub(t.lastAt)
	if pause > maxRecoveryTime {
		return false
	}

	if t.measure != m {
		t.changeSymptom(m, periods, now)
	}
	t.longestPause = max(t.longestPause, pause)
	t.lastAt = now
	s.degradation, s.ended = t, nil
	return true
}
