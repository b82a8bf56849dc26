package queue

import (
	"iter"
	"slices"

	"stadion/core"
	"stadion/offers"
)

const maxHeldOffers = 20000 // maximum number of held offers; further offers are declined immediately

// heldOffer is an offer that is being matched.
type heldOffer struct {
	engine           core.Engine
	config           *offers.Config
	offer            *offers.Offer
	number           uint64   // sequence number in order of arrival
	matched          bool     // Match has tried the waiting specs on it at least once
	isTried          bool     // every waiting spec has been tried; valid only in this batch
	reservationsDone bool     // matchReservations has processed the offer
	cleanupOnly      bool     // the offer is used only to release or resize reservations
	reservationIDs   []string // IDs of this framework's reservations in the offer
	free             []offers.Resource
	rejections       map[*schedulingClass]*rejection // rejections by classes with a placement strategy
	claims           offerClaims
	ops              []offers.Operation
	skippedBy        []turn // the candidates that may still need the offer if no better agent has room
	handicap         int    // see handicapSuspects

	// These fields are valid only in the current batch; see visit.
	allowance    int    // number of dealt launches that the current visit may still make
	deferred     []turn // the candidates that wait for the next visit
	departedSeen int    // length of offerPass.departed after the last visit
}

// isUnusable reports whether no waiting spec can use the offer.
func (h *heldOffer) isUnusable() bool { return h.isTried && len(h.ops) == 0 && len(h.skippedBy) == 0 }

// remainder returns the offer without the resources that its operations have taken so far.
func (h *heldOffer) remainder() *offers.Offer {
	if len(h.ops) == 0 {
		return h.offer
	}
	remaining := *h.offer
	remaining.Resources = h.free
	return &remaining
}

// rejectionFor returns why the offer fits no member of the class, or nil if that is not known yet. A rejection stays
// valid, because the free resources of an offer only shrink.
func (h *heldOffer) rejectionFor(class *schedulingClass) *rejection {
	switch {
	case class == nil:
		return nil
	case class.rejectedOffer == h.number:
		return class.rejection
	}
	return h.rejections[class]
}

// reject records that the offer fits no member of the class. The class itself remembers only the last offer that it
// rejected. That is not enough for a class with a placement strategy, which may try earlier offers again. For such a
// class, the rejection is therefore also stored in h.rejections.
func (h *heldOffer) reject(class *schedulingClass, rej *rejection) {
	if class == nil {
		return
	}

	class.rejection = rej
	class.rejectedOffer = h.number
	if class.scored {
		if h.rejections == nil {
			h.rejections = make(map[*schedulingClass]*rejection)
		}
		h.rejections[class] = rej
	}
}

// Hold queues an offer for Match. The config argument holds the settings for the offer's engine. The caller must not
// modify the offer afterwards.
func (q *Queue) Hold(engine core.Engine, config *offers.Config, o *offers.Offer) {
	if len(q.held) >= maxHeldOffers {
		q.planner.AddCall(engine, offers.Decline{OfferIDs: []string{o.ID}})
		return
	}

	q.rememberAgent(o)
	q.lastOfferNumber++
	q.held = append(q.held, &heldOffer{engine: engine, config: config, offer: o, number: q.lastOfferNumber, free: o.Resources})
}

// Held iterates over the offers of an engine that have been neither accepted nor declined, oldest first.
func (q *Queue) Held(engine core.Engine) iter.Seq[*offers.Offer] {
	return func(yield func(*offers.Offer) bool) {
		for _, held := range q.held {
			if held.engine == engine && !yield(held.offer) {
				return
			}
		}
	}
}

// Rescind drops a held offer without declining it.
func (q *Queue) Rescind(engine core.Engine, id string) {
	q.held = slices.DeleteFunc(q.held, func(h *heldOffer) bool { return h.engine == engine && h.offer.ID == id })
}

// RescindAll drops all held offers of an engine without declining them.
func (q *Queue) RescindAll(engine core.Engine) {
	q.held = slices.DeleteFunc(q.held, func(held *heldOffer) bool { return held.engine == engine })
}

// SetDrained updates the held offers of an agent when its drain starts or ends.
func (q *Queue) SetDrained(agentID string, drained bool) {
	for _, held := range q.held {
		if held.offer.Agent.ID == agentID {
			o := *held.offer // copied, because snapshots may still refer to the offer
			o.Drained = drained
			held.offer = &o
		}
	}
}

// DeclineExpired declines the offers that were held for longer than the offer timeout, which happens when batches are
// full. It uses the short default filter, so that the resources are offered again soon.
//
// An offer does not expire until Match has tried it once. Otherwise, if a commit took longer than the timeout, every
// offer would expire before it was matched, and nothing would be launched.
func (q *Queue) DeclineExpired() {
	var expired []*heldOffer
	cutoff := q.planner.Now() - core.Timestamp(q.cfg.OfferTimeoutMs)
	q.held = slices.DeleteFunc(q.held, func(held *heldOffer) bool {
		isExpired := held.matched && held.offer.ReceivedAt <= cutoff
		if isExpired {
			expired = append(expired, held)
		}
		return isExpired
	})

	q.decline(expired, nil)
}

// decline declines offers with one call per engine. It overwrites the slice that is passed in.
func (q *Queue) decline(list []*heldOffer, seconds *float64) {
	for len(list) > 0 {
		engine := list[0].engine
		others := list[:0]
		var ids []string
		for _, held := range list {
			if held.engine == engine {
				ids = append(ids, held.offer.ID)
			} else {
				others = append(others, held)
			}
		}

		q.planner.AddCall(engine, offers.Decline{OfferIDs: ids, RefuseSeconds: seconds})
		list = others
	}
}
