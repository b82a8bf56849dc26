package minimesos

import (
	mesos "github.com/mesos/mesos-go/api/v1/lib"
)

// IgnoreFilters turns a fault on or off. While the fault is on, every allocation round offers all free resources,
// regardless of filters and suppressed roles.
func (c *Cluster) IgnoreFilters(on bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	c.faults.ignoreFilters = on
	if c.master == nil || !on {
		return
	}
	for _, fw := range c.master.frameworks {
		clear(fw.filters)
		clear(fw.inverseFilters)
	}
}

// RescindAccepted affects the next n ACCEPT calls that launch tasks. The master rescinds the offers of each such call
// just before it processes the call. This simulates a race between a RESCIND event and the call.
func (c *Cluster) RescindAccepted(n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.faults.rescindAccepts = n
}

// rescindBeforeAccept rescinds the offers of an ACCEPT call if RescindAccepted requested it.
func (m *master) rescindBeforeAccept(ids []mesos.OfferID, ops []mesos.Offer_Operation) {
	launches := false
	for i := range ops {
		launches = launches || len(launchedTasks(&ops[i])) > 0
	}
	if m.c.faults.rescindAccepts == 0 || !launches {
		return
	}

	m.c.faults.rescindAccepts--
	for _, id := range ids {
		if o := m.offers[id.Value]; o != nil {
			m.rescind(o)
		}
	}
}

// RescindNew rescinds some of the next n offers immediately after sending them. A step of 3 selects every third offer.
func (c *Cluster) RescindNew(n, step int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.faults.rescindNew = n
	c.faults.rescindEvery = max(step, 1)
}

// rescindNewOffers rescinds some of the offers that were just sent, as requested by RescindNew.
func (m *master) rescindNewOffers(sent []mesos.Offer) {
	f := &m.c.faults
	for i := range sent {
		if f.rescindNew == 0 {
			return
		}
		f.rescindNew--
		if o := m.offers[sent[i].ID.Value]; o != nil && f.rescindNew%f.rescindEvery == 0 {
			m.rescind(o)
		}
	}
}
