package machine

import (
	"slices"

	"stadion/core"
	"stadion/offers"
)

const (
	maxHeldOffers   = 20000 // offers waiting to be looked at; more are declined at once
	problemEveryMs  = 60000 // a defect of matching one spec is logged at most this often
	offersPerSettle = 4000  // offers looked at in one batch when nothing matches
)

// receive takes offers in; Settle looks at them.
func (m *Machine) receive(c *connection, list []offers.Offer) {
	for n := range list {
		o := list[n]
		o.ReceivedAt, o.Drained = m.now, m.st.Drain(o.Agent.ID) != nil
		m.discover(&o)
		c.doubt.offers(o.Agent.ID)
		if len(m.queue.held) >= maxHeldOffers {
			m.call(c, offers.Decline{OfferIDs: []string{o.ID}})
			continue
		}
		m.recordAgent(&o, o.Resources)
		m.queue.lastOffer++
		m.queue.held = append(m.queue.held, &heldOffer{from: c, offer: &o, number: m.queue.lastOffer,
			free: o.Resources})
	}
}

// settleOffers matches the held offers against the waiting specs until the batch is full: first specs with a placement
// strategy (placeScored), then the offers are served to all, oldest first, and answered.
func (m *Machine) settleOffers() {
	m.dropLate()
	for _, c := range m.connections {
		if m.inSafeMode(c) {
			m.declineInSafeMode(c)
		}
	}
	if slices.ContainsFunc(m.queue.held, func(s *heldOffer) bool { return m.inSafeMode(s.from) }) {
		return // for a moment: it is not known yet which agents the state names
	}
	if len(m.queue.held) > 0 && !m.classify() {
		return
	}
	over := true
	if len(m.queue.held) > 0 {
		if line, others := m.specsWithStrategy(); len(line) > 0 {
			over = m.placeScored(line, others)
		}
	}
	var refused []*heldOffer
	looked, kept := 0, m.queue.held[:0]
	for _, s := range m.queue.held {
		served := (over || len(s.ops) > 0) && looked < offersPerSettle && m.batchHasRoom()
		if served {
			looked++
			m.matchReservations(s)
			m.offerToAll(s, over)
		}
		switch {
		case len(s.ops) > 0:
			m.recordAgent(s.offer, s.free)
			m.call(s.from, offers.Accept{OfferIDs: []string{s.offer.ID}, AgentID: s.offer.Agent.ID, Operations: s.ops})
		case served && m.batchHasRoom(): // all that wait were asked
			refused = append(refused, s)
		default:
			kept = append(kept, s)
		}
	}
	clear(m.queue.held[len(kept):])
	m.queue.held = kept
	if looked == offersPerSettle && len(kept) > 0 {
		m.moreWork = true
	}
	if len(refused) > 0 {
		secs := float64(m.cfg.DeclineMs) / 1000
		m.decline(refused, &secs)
	}
	m.publishStats()
}

// dropLate declines, with the short filter, offers that full batches have kept waiting too long (D-13, D-40).
func (m *Machine) dropLate() {
	var late []*heldOffer
	limit := core.Timestamp(m.cfg.OfferTimeoutMs)
	for q := &m.queue; len(q.held) > 0 && m.now >= q.held[0].offer.ReceivedAt+limit; q.held = q.held[1:] {
		late = append(late, q.held[0])
	}
	m.decline(late, nil)
}

// decline refuses offers, with one call for each engine.
func (m *Machine) decline(list []*heldOffer, seconds *float64) {
	for _, c := range m.connections {
		var ids []string
		for _, s := range list {
			if s.from == c {
				ids = append(ids, s.offer.ID)
			}
		}
		if len(ids) > 0 {
			m.call(c, offers.Decline{OfferIDs: ids, RefuseSeconds: seconds})
		}
	}
}

// heldOffer is an offer while specs are matched with it.
type heldOffer struct {
	from               *connection
	offer              *offers.Offer
	number             uint64   // in order of arrival
	reservationsServed bool     // those whose reservations it holds were served
	cleanupOnly        bool     // it frees reservations and is used for nothing else
	reserved           []string // reservations of ours in it
	free               []offers.Resource
	rejections         map[*schedulingClass]*rejection // those with a placement strategy that it does not fit
	ops                []offers.Operation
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

// matchReservations launches those whose reservations an offer holds, before all others (D-40).
func (m *Machine) matchReservations(s *heldOffer) {
	if s.reservationsServed {
		return
	}
	s.reservationsServed = true
	s.reserved = offers.ReservationIDs(m.isOwnReservation, s.offer)
	m.notOffered(s.offer, s.reserved)
	if len(s.reserved) == 0 {
		return
	}
	if s.ops = m.unreserve(s.offer); len(s.ops) > 0 {
		s.cleanupOnly = true
		return
	}
	m.launchReserved(s)
}

// hasRoom reports whether one more operation fits into the offer's share, the batch and the period.
func (m *Machine) hasRoom(s *heldOffer) bool {
	return len(s.ops) < m.cfg.Offers.MaxInstancesPerOffer && m.batchHasRoom() &&
		(m.cfg.LaunchTokens == 0 || m.queue.tokens > 0)
}

// launchReserved launches the waiting instances whose reservations the offer holds.
func (m *Machine) launchReserved(s *heldOffer) {
	for _, id := range s.reserved {
		i, ok := m.instanceOfOffered(s.offer, id)
		if !ok || i.Reservation == nil || !i.Scheduled() || !m.hasRoom(s) ||
			s.offer.Role != "" && i.Role != s.offer.Role {
			continue
		}
		d, ok := m.queue.waiting.Get(i.Spec)
		if !ok {
			continue
		}
		if n, ok := m.need(d, i); ok {
			if _, wait := m.delayed(core.RefOf(n.Spec)); !wait {
				if no, _ := m.match(d, i, n, s); no != nil {
					m.countUnused(d, s, no)
				}
			}
		}
	}
}

var noReservation = rejectionOf([]offers.Reason{offers.NoCorrespondingReservationFound})

// tryLaunch matches a waiting instance of a spec against what is left of an offer, of several versions one of each
// until one fits (behaviour.md 5.2.3). A no is counted where count says so.
func (m *Machine) tryLaunch(d *pendingSpec, s *heldOffer, count bool) bool {
	if d.class != nil && d.classified && d.first != nil && d.class.role == s.offer.Role && d.first.Reservation == nil {
		no, fits := m.match(d, d.first, d.firstNeed, s)
		if count && no != nil {
			m.countUnused(d, s, no)
		}
		return fits
	}
	var why *rejection
	for tried := []core.Timestamp(nil); ; {
		i, need, parked := m.candidate(d, s.offer.Role, s, tried)
		if i == nil {
			if why == nil && parked {
				why = noReservation
			}
			break
		}
		no, fits := m.match(d, i, need, s)
		if fits {
			return true
		}
		if why == nil {
			why = no
		}
		if !d.mixed {
			break
		}
		tried = append(tried, i.Version)
	}
	if count && why != nil {
		m.countUnused(d, s, why)
	}
	return false
}

// match tries one instance on an offer and launches it if it fits; no is nil when it rather waits for another agent. A
// rejection of one member of a class holds for all of it.
func (m *Machine) match(d *pendingSpec, i *core.Instance, need *offers.Need, s *heldOffer) (no *rejection, fits bool) {
	k := d.classOf(need, s.offer.Role)
	if known := s.rejectionFor(k); known != nil {
		return known, false
	}
	if m.penalised(i, need, s.offer.Agent) {
		return nil, false
	}
	need.Instance = i
	res := offers.TryMatch(&s.from.match, m.now, m.rnd, s.offer, s.free, need)
	m.effort += need.Compiled.Spent()
	if res.Problem != "" && m.now >= d.warned+problemEveryMs {
		d.warned = m.now
		m.log(true, d.spec, "an offer of %s could not be matched: %s", s.offer.Agent.Host, res.Problem)
	}
	if len(res.Operations) == 0 {
		why := rejectionOf(res.Reasons)
		s.reject(k, why)
		return why, false
	}
	m.markStatsDirty(d)
	d.stats.Processed++
	d.stats.LastUsed = m.now
	if i.Spec.IsRun() {
		m.asChronos(i.Spec, res.Operations[0].Launch)
	}
	s.ops = append(s.ops, res.Operations...)
	s.free = offers.Subtract(s.free, res.Consumed)
	m.queue.tokens = max(0, m.queue.tokens-1)
	m.place(i, s.offer, res)
	return nil, true
}

// place notes a launch or a reservation: the intent that must be durable before the ACCEPT goes out (R3).
func (m *Machine) place(i *core.Instance, o *offers.Offer, res offers.Match) {
	c := i.Clone()
	c.Agent = o.Agent
	if res.Reservation != nil {
		c.Reservation = res.Reservation
		m.put(c)
		m.timers.set(timerReservation, string(c.ID), res.Reservation.Deadline)
		return
	}
	m.measure(OfferMatched, i.QueuedAt)
	c.Condition, c.Since, c.Incarnation, c.Healthy, c.ActiveSince, c.KillReason = core.Provisioned, m.now,
		res.Incarnation, core.HealthUnknown, 0, ""
	for _, t := range i.Tasks {
		m.st.DropReadiness(t.ID)
	}
	c.Tasks = make([]core.Task, len(res.TaskIDs))
	for k, id := range res.TaskIDs {
		name, err := core.ParseTaskID(id)
		if err != nil {
			panic(err) // the matcher makes well-formed ids
		}
		c.Tasks[k] = core.Task{ID: id, Container: name.Container, Condition: core.Provisioned, StagedAt: m.now,
			HostPorts: res.HostPorts[name.Container]}
	}
	m.put(c)
	m.announce(c)
}
