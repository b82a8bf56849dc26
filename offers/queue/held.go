package queue

import (
	"iter"
	"slices"

	"stadion/core"
	"stadion/offers"
)

const maxHeldOffers = 20000 // further offers are declined immediately

// heldOffer is an offer that is being matched.
type heldOffer struct {
	engine             core.Engine
	config             *offers.Config
	offer              *offers.Offer
	number             uint64   // sequence number in order of arrival
	matched            bool     // Match has tried the waiting specs on it at least once
	reservationsServed bool     // matchReservations has processed the offer
	cleanupOnly        bool     // the offer is used only to release reservations
	reserved           []string // IDs of this framework's reservations in the offer
	free               []offers.Resource
	rejections         map[*schedulingClass]*rejection // rejections by classes with a placement strategy
	ops                []offers.Operation
}

// remainder returns the offer without the resources that its operations have taken so far.
func (s *heldOffer) remainder() *offers.Offer {
	if len(s.ops) == 0 {
		return s.offer
	}
	rest := *s.offer
	rest.Resources = s.free
	return &rest
}

// rejectionFor returns why the offer fits no member of the class, or nil if that is not known yet. A rejection stays
// valid, because the free resources of an offer only shrink.
func (s *heldOffer) rejectionFor(k *schedulingClass) *rejection {
	switch {
	case k == nil:
		return nil
	case k.rejectedOffer == s.number:
		return k.rejection
	}
	return s.rejections[k]
}

// reject records that the offer fits no member of the class. A class with a placement strategy sees an offer several
// times, so its rejection is also stored with the offer.
func (s *heldOffer) reject(k *schedulingClass, no *rejection) {
	if k == nil {
		return
	}
	k.rejection, k.rejectedOffer = no, s.number
	if k.scored {
		if s.rejections == nil {
			s.rejections = make(map[*schedulingClass]*rejection)
		}
		s.rejections[k] = no
	}
}

// Hold queues an offer for Match, which matches it with the given config of its engine. The caller must not modify the
// offer afterwards.
func (q *Queue) Hold(engine core.Engine, config *offers.Config, o *offers.Offer) {
	if len(q.held) >= maxHeldOffers {
		q.planner.Call(engine, offers.Decline{OfferIDs: []string{o.ID}})
		return
	}
	q.recordAgent(o, o.Resources)
	q.rememberAgent(o)
	q.lastOffer++
	q.held = append(q.held, &heldOffer{engine: engine, config: config, offer: o, number: q.lastOffer,
		free: o.Resources})
}

// Held iterates over the offers of an engine that have been neither accepted nor declined, oldest first.
func (q *Queue) Held(engine core.Engine) iter.Seq[*offers.Offer] {
	return func(yield func(*offers.Offer) bool) {
		for _, s := range q.held {
			if s.engine == engine && !yield(s.offer) {
				return
			}
		}
	}
}

// Rescind drops a held offer without declining it.
func (q *Queue) Rescind(engine core.Engine, id string) {
	q.held = slices.DeleteFunc(q.held, func(s *heldOffer) bool { return s.engine == engine && s.offer.ID == id })
}

// RescindAll drops all held offers of an engine without declining them.
func (q *Queue) RescindAll(engine core.Engine) {
	q.held = slices.DeleteFunc(q.held, func(s *heldOffer) bool { return s.engine == engine })
}

// SetDrained updates the held offers of an agent when its drain starts or ends.
func (q *Queue) SetDrained(agentID string, drained bool) {
	for _, s := range q.held {
		if s.offer.Agent.ID == agentID {
			o := *s.offer // copied, because snapshots may still refer to the offer
			o.Drained = drained
			s.offer = &o
		}
	}
}

// DeclineLate declines the offers that have exceeded the offer timeout because batches were full. It uses the default
// filter, which is short, so that the resources are offered again soon.
// It keeps an offer until Match has tried it once, because otherwise nothing would be launched while every commit
// outlasts the timeout.
func (q *Queue) DeclineLate() {
	var late []*heldOffer
	receivedBy := q.planner.Now() - core.Timestamp(q.cfg.OfferTimeoutMs)
	q.held = slices.DeleteFunc(q.held, func(s *heldOffer) bool {
		isLate := s.matched && s.offer.ReceivedAt <= receivedBy
		if isLate {
			late = append(late, s)
		}
		return isLate
	})
	q.decline(late, nil)
}

// decline declines offers with one call per engine. It overwrites the contents of list.
func (q *Queue) decline(list []*heldOffer, seconds *float64) {
	for len(list) > 0 {
		engine, others := list[0].engine, list[:0]
		var ids []string
		for _, s := range list {
			if s.engine == engine {
				ids = append(ids, s.offer.ID)
			} else {
				others = append(others, s)
			}
		}
		q.planner.Call(engine, offers.Decline{OfferIDs: ids, RefuseSeconds: seconds})
		list = others
	}
}
