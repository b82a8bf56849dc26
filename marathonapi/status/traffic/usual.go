package traffic

// This file learns the errors that an app always has, so that they do not raise an alert every day.

import (
	"time"

	"stadion/core"
)

const (
	// harmlessShare is the share of errors that every app may have. It leaves a margin above 1%.
	harmlessShare = 0.015
	// minExcessShare is the least amount by which a share of errors must exceed the tolerated one. An app without usual errors is
	// therefore degraded from 3% on, so that a share of 5% is found although it varies.
	minExcessShare = 0.015

	// The usual errors are those of the best of the last usualBlocks blocks, which together cover at least a day. An incident can
	// therefore spoil two blocks without becoming usual.
	usualBlocks      = 3
	minBlockLength   = 8 * time.Hour
	minBlockRequests = 200

	// usualFactor leaves room for the variation of the usual errors.
	usualFactor = 1.5
	// maxUsualShare keeps an outage from ever becoming usual. It also keeps an outage above the tolerated share.
	maxUsualShare = 0.4
)

// usual holds the errors that an app has had throughout the last day. The zero value knows of none.
type usual struct {
	share     float64
	perSecond float64

	finished         [usualBlocks]block // oldest first
	startedAt        core.Timestamp     // of the current block, like the counts
	requests, failed uint64
}

type block struct{ share, perSecond float64 }

// add adds requests that were reported at the given time.
func (u *usual) add(c Counts, now core.Timestamp) {
	if u.startedAt == 0 {
		u.startedAt = now
	}
	u.requests += c.Sent
	u.failed += c.Failed

	length := now.Sub(u.startedAt)
	if length < minBlockLength || u.requests < minBlockRequests {
		return
	}

	copy(u.finished[:], u.finished[1:])
	u.finished[usualBlocks-1] = block{share: float64(u.failed) / float64(u.requests), perSecond: float64(u.failed) / length.Seconds()}
	u.startedAt, u.requests, u.failed = now, 0, 0

	u.share, u.perSecond = u.finished[0].share, u.finished[0].perSecond
	for _, b := range u.finished {
		u.share, u.perSecond = min(u.share, b.share), min(u.perSecond, b.perSecond)
	}
	if u.share > maxUsualShare {
		u.share, u.perSecond = 0, 0
	}
}

// toleratedShare returns the share of errors that is harmless among the requests of the given time. The usual rate counts as well as
// the usual share: the errors of a broken robot stay the same, so their share rises every night, when the visitors sleep.
func (u *usual) toleratedShare(c Counts, length time.Duration) float64 {
	byRate := u.perSecond * max(length, periodLength).Seconds() / float64(max(c.Sent, 1))
	return max(harmlessShare, usualFactor*max(u.share, byRate))
}

// minShare returns the lowest share of errors that is a degradation among the requests of the given time. It can exceed 1.
func (u *usual) minShare(c Counts, length time.Duration) float64 {
	return u.toleratedShare(c, length) + minExcessShare
}

// evidenceOfErrors returns the evidence that the requests of the given time have too many errors.
func (u *usual) evidenceOfErrors(c Counts, length time.Duration) float64 {
	if failures.share(c) < u.minShare(c, length) {
		return 0
	}
	return failures.evidenceAbove(c, u.toleratedShare(c, length))
}
