package queue

import (
	"iter"
	"slices"

	"stadion/core"
	"stadion/offers"
)

const maxHeldOffers = 20000 // offers waiting to be matched; more are declined at once

// heldOffer is an offer while specs are matched with it.
type heldOffer struct {
	engine             core.Engine
	config             *offers.Config
	offer              *offers.Offer
	number             uint64   // in order of arrival
	reservationsServed bool     // those whose reservations it holds were served
	cleanupOnly        bool     // it frees reservations and is used for nothing else
	reserved           []string // reservations of ours in it
	free               []offers.Resource
	rejections         map[*schedulingClass]*rejection // those with a placement strategy that it does not fit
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

// rejectionFor is why the offer fits none of the class, nil while that is not known. It stays true, as an offer only
// shrinks.
func (s *heldOffer) rejectionFor(k *schedulingClass) *rejection {
	switch {
	case k == nil:
		return nil
	case k.rejectedOffer == s.number:
		return k.rejection
	}
	return s.rejections[k]
}

// reject notes that the offer fits none of the class. Classes with a placement strategy see an offer several times, so
// their rejections are kept with the offer.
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

// Hold keeps an offer for Match, which uses it with the engine's config. The offer is not to be changed afterwards.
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

// Held iterates over the offers of an engine that have no answer yet, oldest first.
func (q *Queue) Held(engine core.Engine) iter.Seq[*offers.Offer] {
	return func(yield func(*offers.Offer) bool) {
		for _, s := range q.held {
			if s.engine == engine && !yield(s.offer) {
				return
			}
		}
	}
}

// Rescind forgets one offer without an answer.
func (q *Queue) Rescind(engine core.Engine, id string) {
	q.held = slices.DeleteFunc(q.held, func(s *heldOffer) bool { return s.engine == engine && s.offer.ID == id })
}

// RescindAll forgets all offers of an engine without an answer.
func (q *Queue) RescindAll(engine core.Engine) {
	q.held = slices.DeleteFunc(q.held, func(s *heldOffer) bool { return s.engine == engine })
}

// SetDrained marks the held offers of an agent whose drain begins or ends (U-25).
func (q *Queue) SetDrained(agentID string, drained bool) {
	for _, s := range q.held {
		if s.offer.Agent.ID == agentID {
			o := *s.offer // snapshots may show the old one
			o.Drained = drained
			s.offer = &o
		}
	}
}

// DeclineLate declines, with the short filter, offers that full batches have kept waiting too long (D-13, D-40).
func (q *Queue) DeclineLate() {
	var late []*heldOffer
	limit := core.Timestamp(q.cfg.OfferTimeoutMs)
	for ; len(q.held) > 0 && q.planner.Now() >= q.held[0].offer.ReceivedAt+limit; q.held = q.held[1:] {
		late = append(late, q.held[0])
	}
	q.decline(late, nil)
}

// decline refuses offers, with one call for each engine. It uses the list up.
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
