package queue

import (
	"maps"

	"stadion/core"
	"stadion/core/ordered"
	"stadion/core/state"
	"stadion/offers"
)

const (
	statsPublishIntervalMs = 1000   // minimum interval between publications for one spec
	statsScanIntervalMs    = 100    // minimum interval between scans for unpublished statistics
	offerCopiesPerSecond   = 100000 // LastOffers entries to copy per second; with more, the publish interval grows
	statsRetentionMs       = 600000 // retention of statistics after a spec has left the queue
)

// recordRejectedOffer records a rejected offer under its first reason.
func (q *Queue) recordRejectedOffer(p *pendingSpec, held *heldOffer, rej *rejection) {
	q.pass.rejections++
	q.markStatsDirty(p)
	tallyOffer(&p.stats.OfferTally, q.planner.Now(), rej)

	last := state.LastOffer{Offer: held.remainder(), Reasons: rej.reasons, At: q.planner.Now(), ClaimedBy: held.claims.spec}
	if group := p.parking.group; group != nil {
		last.Number = group.rejections
	}
	storeLastOffer(p.stats.LastOffers, last, held.offer.Agent.ID)
}

// shareStats makes the future rejections of a class count for a spec.
func (q *Queue) shareStats(p *pendingSpec, class *schedulingClass) {
	p.stats.Class = class.key
	p.stats.Base = class.stats.OfferTally
	p.stats.Since = class.rejections
	q.markStatsDirty(p)
}

// copySharedStats adds the rejections that a class has counted since shareStats to the spec's own statistics.
func copySharedStats(p *pendingSpec, class *schedulingClass) {
	if class.rejections == p.stats.Since {
		return
	}

	p.stats.OfferTally = p.stats.Plus(class.stats.OfferTally, p.stats.Base)
	for agent, o := range class.stats.LastOffers {
		if p.stats.IsLatest(agent, o) {
			o.Number = 0
			storeLastOffer(p.stats.LastOffers, o, agent)
		}
	}
}

// unshareStats reverses shareStats.
func (q *Queue) unshareStats(p *pendingSpec) {
	p.stats.Class = ""
	p.stats.Base = state.OfferTally{}
	p.stats.Since = 0
	q.markStatsDirty(p)
}

func tallyOffer(t *state.OfferTally, now core.Timestamp, rej *rejection) {
	t.Processed++
	t.Unused++
	t.LastUnused = now
	t.Funnel[rej.reasons[0]]++
}

// storeLastOffer records an agent's last rejected offer, for up to state.MaxLastOffers agents.
func storeLastOffer(byAgent map[string]state.LastOffer, o state.LastOffer, agent string) {
	if _, known := byAgent[agent]; known || len(byAgent) < state.MaxLastOffers {
		byAgent[agent] = o
	}
}

// markStatsDirty marks the statistics of a spec for publication.
func (q *Queue) markStatsDirty(pending *pendingSpec) {
	pending.dirty = true
	q.dirty = true
}

// rejection lists all reasons why an offer did not fit, in funnel order. It is shared and read-only.
type rejection struct{ reasons []uint8 }

// rejections holds a precomputed rejection for every set of reasons, so that rejecting an offer does not allocate.
var rejections = func() (all [1 << offers.ReasonCount]rejection) {
	for set := range all {
		for r := range offers.ReasonCount {
			if set&(1<<r) != 0 {
				all[set].reasons = append(all[set].reasons, uint8(r))
			}
		}
	}
	return all
}()

// rejectionOf returns the shared rejection for the given reasons. An empty list counts as UnfulfilledConstraint.
func rejectionOf(reasons []offers.Reason) *rejection {
	set := 0
	for _, r := range reasons {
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

	d.dirty = false
	d.publishedAt = now
	return &c
}

// PublishStats makes the statistics visible to readers, at most once per statsPublishIntervalMs for each spec. It
// returns the time at which to call it again, or 0 if everything has been published.
func (q *Queue) PublishStats() (nextCall core.Timestamp) {
	if !q.dirty {
		return 0
	}
	if q.planner.Now() < q.publishAt {
		return q.publishAt
	}

	q.dirty = false
	next := core.Timestamp(0)

	// due reports whether an entry should be published now. If it is too early, due schedules the next attempt.
	due := func(dirty bool, published core.Timestamp, entries, offerCount int) bool {
		if !dirty {
			return false
		}

		// Publishing copies the last offer of every agent, so the interval grows with the queue and the cluster.
		at := published + core.Timestamp(statsPublishIntervalMs*(1+entries*offerCount/offerCopiesPerSecond))
		if q.planner.Now() >= at {
			return true
		}

		q.dirty = true
		if next == 0 || at < next {
			next = at
		}
		return false
	}

	publishShared := func(class *schedulingClass) {
		if due(class.dirty, class.publishedAt, ordered.Len(&q.classes)+ordered.Len(&q.parked), len(class.stats.LastOffers)) {
			stats := &state.ClassStats{OfferTally: class.stats.OfferTally, LastOffers: maps.Clone(class.stats.LastOffers)}
			q.state.SetClassStats(class.key, stats)
			class.dirty = false
			class.publishedAt = q.planner.Now()
		}
	}

	for _, class := range ordered.All(&q.classes) {
		publishShared(class)
	}
	for _, group := range ordered.All(&q.parked) {
		publishShared(&group.schedulingClass)
	}

	for id, pending := range ordered.All(&q.waiting) {
		if due(pending.dirty, pending.publishedAt, ordered.Len(&q.waiting), len(pending.stats.LastOffers)) {
			q.state.SetStats(id, pending.publish(q.planner.Now()))
		}
	}

	q.publishAt = max(next, q.planner.Now()+statsScanIntervalMs)
	if q.dirty {
		return q.publishAt
	}
	return 0
}

// DropStats deletes the statistics of a spec.
func (q *Queue) DropStats(id core.PathID) {
	if q.state.Stats(id) != nil {
		q.state.SetStats(id, nil)
	}
}
