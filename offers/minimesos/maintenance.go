package minimesos

import (
	"fmt"
	"slices"
	"strings"
	"time"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
	"github.com/mesos/mesos-go/api/v1/lib/maintenance"
	"github.com/mesos/mesos-go/api/v1/lib/scheduler"
)

// machine is an entry in the maintenance schedule. A machine that is up and not scheduled for maintenance has no entry.
type machine struct {
	id     mesos.MachineID
	window *mesos.Unavailability
	down   bool
}

// inverseOffer asks a framework to vacate an agent that is scheduled for maintenance.
type inverseOffer struct {
	id     string
	fw     *framework
	agent  *agent
	window mesos.Unavailability
}

// inverseResponse is a framework's latest response to an inverse offer for an agent.
type inverseResponse struct {
	accepted bool
	at       time.Time
}

func machineKey(hostname, ip string) string { return hostname + "\x00" + ip }

func (n *node) machine() *machine { return n.c.registry.machines[machineKey(n.cfg.Hostname, n.cfg.IP)] }

func (n *node) isMachineDown() bool {
	mc := n.machine()
	return mc != nil && mc.down
}

// unavailability returns an agent's maintenance window, or nil if it has none.
func (m *master) unavailability(n *node) *mesos.Unavailability {
	if mc := n.machine(); mc != nil {
		return mc.window
	}
	return nil
}

// updateMaintenanceSchedule handles UPDATE_MAINTENANCE_SCHEDULE and returns an error message or "". If an agent's
// window changes, its offers are rescinded and its resources are offered again.
func (m *master) updateMaintenanceSchedule(s *maintenance.Schedule) string {
	wanted := map[string]*machine{}
	for i := range s.Windows {
		w := &s.Windows[i]
		for _, id := range w.MachineIDs {
			key := machineKey(id.GetHostname(), id.GetIP())
			if wanted[key] != nil {
				return "Machine '" + formatMachine(id) + "' appears more than once in the schedule"
			}
			window := w.Unavailability
			wanted[key] = &machine{id: id, window: &window}
		}
	}

	for key, mc := range m.c.registry.machines {
		if mc.down && wanted[key] == nil {
			return "Machine '" + formatMachine(mc.id) + "' is deactivated and cannot be removed from the schedule"
		}
		if mc.down {
			wanted[key].down = true
		}
	}

	before := m.c.registry.machines
	m.c.registry.machines = wanted
	changed := false
	for _, a := range m.agentOrder {
		key := machineKey(a.node.cfg.Hostname, a.node.cfg.IP)
		if hasSameWindow(before[key], wanted[key]) {
			continue
		}

		changed = true
		m.rescindOffersOf(a)
		m.rescindInverseOffersOf(a)
		clear(a.inverseResponses)
		for _, fw := range m.frameworks {
			delete(fw.inverseFilters, a.id)
		}
	}

	if changed {
		m.allocate(nil)
		m.sendInverseOffers()
	}
	return ""
}

// hasSameWindow reports whether two entries of a schedule have the same window. A nil entry has none.
func hasSameWindow(a, b *machine) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.window.Equal(b.window)
}

func formatMachine(id mesos.MachineID) string {
	return string(appendJSON(nil, &id))
}

// startMaintenance marks machines as down and removes their agents. It returns an error message or "".
func (m *master) startMaintenance(ids []mesos.MachineID) string {
	for _, id := range ids {
		if mc := m.c.registry.machines[machineKey(id.GetHostname(), id.GetIP())]; mc == nil || mc.down {
			return "Machine '" + formatMachine(id) + "' is not in DRAINING mode and cannot be brought down"
		}
	}

	for _, id := range ids {
		m.c.registry.machines[machineKey(id.GetHostname(), id.GetIP())].down = true
		for _, a := range slices.Clone(m.agentOrder) {
			if a.node.cfg.Hostname == id.GetHostname() && a.node.cfg.IP == id.GetIP() {
				m.unregister(a, "Operator initiated 'Machine DOWN'")
			}
		}
	}
	return ""
}

// stopMaintenance marks machines as up and lets their agents register again. It returns an error message or "".
func (m *master) stopMaintenance(ids []mesos.MachineID) string {
	for _, id := range ids {
		if mc := m.c.registry.machines[machineKey(id.GetHostname(), id.GetIP())]; mc == nil || !mc.down {
			return "Machine '" + formatMachine(id) + "' is not in DOWN mode and cannot be brought up"
		}
	}

	for _, id := range ids {
		delete(m.c.registry.machines, machineKey(id.GetHostname(), id.GetIP()))
		for _, n := range m.c.nodes {
			if n.cfg.Hostname == id.GetHostname() && n.cfg.IP == id.GetIP() {
				m.c.timers.after(m.c.cfg.AgentReregisterBackoff, n.register)
			}
		}
	}
	return ""
}

// sendInverseOffers sends an inverse offer to each framework that has tasks on an agent that is scheduled for
// maintenance. It skips a framework that already has an open inverse offer for the agent, or a filter from an earlier
// response.
func (m *master) sendInverseOffers() {
	if len(m.c.registry.machines) == 0 {
		return
	}

	now := time.Now()
	created := map[*framework][]mesos.InverseOffer{}
	for _, a := range m.agentOrder {
		window := m.unavailability(a.node)
		if window == nil || !a.connected {
			continue
		}
		for _, fw := range a.frameworks() {
			if fw.stream == nil || fw.inverseFilters[a.id].After(now) || fw.hasInverseOffer(a) {
				continue
			}

			o := &inverseOffer{id: fmt.Sprintf("%s-O%d", m.id, m.nextOffer), fw: fw, agent: a, window: *window}
			m.nextOffer++
			m.inverseOffers[o.id] = o
			fw.inverseOffers[o.id] = o
			m.c.callLog.inverse.recordSent(o.id)
			created[fw] = append(created[fw], mesos.InverseOffer{
				OfferID:        mesos.OfferID{Value: o.id},
				URL:            a.node.url(),
				FrameworkID:    mesos.FrameworkID{Value: fw.id},
				AgentID:        &mesos.AgentID{Value: a.id},
				Unavailability: *window,
			})
		}
	}

	for _, fw := range m.sortedFrameworks() {
		if offers := created[fw]; len(offers) > 0 {
			fw.send(&scheduler.Event{Type: scheduler.Event_INVERSE_OFFERS,
				InverseOffers: &scheduler.Event_InverseOffers{InverseOffers: offers}})
		}
	}
}

// frameworks returns the frameworks that have tasks on the agent, sorted by ID.
func (a *agent) frameworks() []*framework {
	var out []*framework
	for _, t := range a.tasks {
		if !slices.Contains(out, t.fw) {
			out = append(out, t.fw)
		}
	}
	slices.SortFunc(out, func(x, y *framework) int { return strings.Compare(x.id, y.id) })
	return out
}

func (fw *framework) hasInverseOffer(a *agent) bool {
	for _, o := range fw.inverseOffers {
		if o.agent == a {
			return true
		}
	}
	return false
}

// handleInverseResponse handles ACCEPT_INVERSE_OFFERS and DECLINE_INVERSE_OFFERS.
func (m *master) handleInverseResponse(fw *framework, ids []mesos.OfferID, f *mesos.Filters, accept bool) {
	wait := m.c.cfg.DefaultFilter
	if f != nil && f.RefuseSeconds != nil && *f.RefuseSeconds >= 0 {
		wait = secondsToDuration(*f.RefuseSeconds)
	}
	m.c.callLog.inverse.recordResponse(ids)
	if m.c.faults.ignoreFilters {
		wait = 0
	}

	for _, id := range ids {
		o := m.inverseOffers[id.Value]
		if o == nil || o.fw != fw {
			continue
		}
		m.removeInverseOffer(o)
		o.agent.inverseResponses[fw.id] = inverseResponse{accepted: accept, at: time.Now()}
		fw.inverseFilters[o.agent.id] = time.Now().Add(wait)
	}
}

func (m *master) removeInverseOffer(o *inverseOffer) {
	delete(m.inverseOffers, o.id)
	delete(o.fw.inverseOffers, o.id)
}

// discardInverseOffers withdraws all inverse offers from a disconnected framework without sending an event.
func (m *master) discardInverseOffers(fw *framework) {
	for _, o := range fw.inverseOffers {
		m.c.callLog.inverse.recordRescinded(o.id)
		m.removeInverseOffer(o)
	}
}

func (m *master) rescindInverseOffersOf(a *agent) {
	for _, o := range m.inverseOffers {
		if o.agent != a {
			continue
		}

		m.c.callLog.inverse.recordRescinded(o.id)
		m.removeInverseOffer(o)
		o.fw.send(&scheduler.Event{Type: scheduler.Event_RESCIND_INVERSE_OFFER,
			RescindInverseOffer: &scheduler.Event_RescindInverseOffer{InverseOfferID: mesos.OfferID{Value: o.id}}})
	}
}
