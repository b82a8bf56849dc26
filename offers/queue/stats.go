package queue

import (
	"maps"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

const (
	statsEveryMs   = 1000   // minimum interval between publications for one spec
	statsLookMs    = 100    // minimum interval between scans for unpublished statistics
	statsPerSecond = 100000 // remembered offers copied per second; beyond this, the interval grows
	statsKeptMs    = 600000 // retention of statistics after a spec has left the queue
)

// countUnused records a rejected offer under its first reason.
func (q *Queue) countUnused(d *pendingSpec, s *heldOffer, no *rejection) {
	q.markStatsDirty(d)
	tallyOffer(&d.stats.OfferTally, q.planner.Now(), no)
	keepLastOffer(d.stats.LastOffers, state.LastOffer{Offer: s.remainder(), Reasons: no.raw, At: q.planner.Now()},
		s.offer.Agent.ID)
}

func tallyOffer(t *state.OfferTally, now core.Timestamp, no *rejection) {
	t.Processed++
	t.Unused++
	t.LastUnused = now
	t.Funnel[no.raw[0]]++
}

// keepLastOffer records an agent's last rejected offer, for up to state.MaxLastOffers agents.
func keepLastOffer(all map[string]state.LastOffer, o state.LastOffer, agent string) {
	if _, known := all[agent]; known || len(all) < state.MaxLastOffers {
		all[agent] = o
	}
}

// markStatsDirty marks the statistics of a spec for publication.
func (q *Queue) markStatsDirty(d *pendingSpec) {
	d.dirty, q.dirty = true, true
}

// rejection lists all reasons why an offer did not fit, in funnel order. It is shared and read-only.
type rejection struct{ raw []uint8 }

// rejections holds the rejection for every set of reasons, so that rejecting an offer does not allocate.
var rejections = func() (all [1 << offers.ReasonCount]rejection) {
	for set := range all {
		for r := range offers.ReasonCount {
			if set&(1<<r) != 0 {
				all[set].raw = append(all[set].raw, uint8(r))
			}
		}
	}
	return all
}()

// rejectionOf returns the shared rejection for the given reasons. An empty list counts as UnfulfilledConstraint.
func rejectionOf(why []offers.Reason) *rejection {
	set := 0
	for _, r := range why {
		set |= 1 << r
	}
	if set == 0 {
		set = 1 << offers.UnfulfilledConstraint
	}
	return &rejections[set]
}

// publish returns a copy of the statistics for readers and marks them as published.
func (d *pendingSpec) publish(now core.Timestamp) *state.QueueStats {
	c := d.stats
	c.LastOffers = maps.Clone(d.stats.LastOffers)
	d.dirty, d.published = false, now
	return &c
}

// PublishStats makes the statistics visible to readers, at most once per statsEveryMs for each spec. It returns the
// time at which to call it again, or 0 if everything has been published.
func (q *Queue) PublishStats() (again core.Timestamp) {
	if !q.dirty {
		return 0
	}
	if q.planner.Now() < q.publishAt {
		return q.publishAt
	}
	q.dirty = false
	next := core.Timestamp(0)
	// due reports whether an entry should be published now. If it is too early, due schedules the next attempt.
	due := func(dirty bool, published core.Timestamp, all, remembered int) bool {
		if !dirty {
			return false
		}
		at := published + core.Timestamp(statsEveryMs*(1+all*remembered/statsPerSecond))
		if q.planner.Now() >= at {
			return true
		}
		q.dirty = true
		if next == 0 || at < next {
			next = at
		}
		return false
	}
	q.classes.Scan(func(key string, k *schedulingClass) bool {
		if due(k.dirty, k.published, q.classes.Len(), len(k.stats.LastOffers)) {
			q.st.SetClassStats(key, &state.ClassStats{OfferTally: k.stats.OfferTally,
				LastOffers: maps.Clone(k.stats.LastOffers)})
			k.dirty, k.published = false, q.planner.Now()
		}
		return true
	})
	q.waiting.Scan(func(id core.PathID, d *pendingSpec) bool {
		if due(d.dirty, d.published, q.waiting.Len(), len(d.stats.LastOffers)) {
			q.st.SetStats(id, d.publish(q.planner.Now()))
		}
		return true
	})
	q.publishAt = max(next, q.planner.Now()+statsLookMs)
	if q.dirty {
		return q.publishAt
	}
	return 0
}

// DropStats deletes the statistics of a spec.
func (q *Queue) DropStats(id core.PathID) {
	if q.st.Stats(id) != nil {
		q.st.SetStats(id, nil)
	}
}
