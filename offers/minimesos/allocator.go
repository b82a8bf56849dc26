package minimesos

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
	"github.com/mesos/mesos-go/api/v1/lib/scheduler"
)

// offer holds resources of one agent that are offered to one role of a framework.
type offer struct {
	id        string
	fw        *framework
	agent     *agent
	role      string
	resources resources
	timeout   *timer // rescinds the offer after Config.OfferTimeout
}

// filter records resources of an agent that a framework has declined for one role. Until the filter expires, these
// resources are not offered to that role of the framework again.
type filter struct {
	declined resources
	until    time.Time
}

type filterKey struct {
	role  string
	agent *agent
}

// candidate is a pair of a framework and one of its roles that is currently eligible for offers.
type candidate struct {
	fw    *framework
	role  string
	share float64
}

// allocate offers all free resources to the target framework, or to all frameworks if target is nil. It implements
// Dominant Resource Fairness. The resources of each agent are offered to the role with the smallest dominant share. If
// several frameworks have that role, the framework with the smallest share gets the offer.
func (m *master) allocate(target *framework) {
	all := m.candidates(target)
	if len(all) == 0 {
		return
	}

	cluster := m.clusterTotals()
	roleShare := m.roleShares(cluster)
	for i := range all {
		all[i].share = dominantShare(all[i].fw.used[all[i].role], cluster)
	}

	now := time.Now()
	created := map[*framework][]mesos.Offer{}
	order := m.rotatedAgents()
	for _, a := range order {
		if !a.hasAllocatable() {
			continue
		}
		best := m.nextCandidate(all, roleShare, a, now)
		if best == nil {
			continue
		}

		part := resourcesFor(a, best)
		o := m.createOffer(best.fw, a, best.role, part)
		created[best.fw] = append(created[best.fw], m.offerMessage(o))
		if len(all) > 1 {
			best.share = dominantShare(best.fw.used[best.role], cluster)
			roleShare[best.role] += dominantShare(part, cluster)
		}
	}

	for _, fw := range m.sortedFrameworks() {
		if offers := created[fw]; len(offers) > 0 {
			fw.send(&scheduler.Event{Type: scheduler.Event_OFFERS, Offers: &scheduler.Event_Offers{Offers: offers}})
			m.rescindNewOffers(offers)
		}
	}
}

// candidates returns the unsuppressed roles of connected frameworks.
func (m *master) candidates(target *framework) []candidate {
	var all []candidate
	for _, fw := range m.frameworks {
		isExcluded := target != nil && fw != target
		if fw.stream == nil || isExcluded {
			continue
		}
		for _, role := range fw.roles {
			if !fw.suppressed[role] || m.c.faults.ignoreFilters {
				all = append(all, candidate{fw: fw, role: role})
			}
		}
	}

	slices.SortFunc(all, func(a, b candidate) int {
		return cmp.Or(strings.Compare(a.fw.id, b.fw.id), strings.Compare(a.role, b.role))
	})
	if n := len(all); n > 1 { // rotate the list in each round, so that candidates with equal shares take turns
		k := int(m.rounds % uint64(n))
		all = slices.Concat(all[k:], all[:k])
	}
	return all
}

// rotatedAgents returns all agents. The list starts with a different agent in each allocation round.
func (m *master) rotatedAgents() []*agent {
	n := len(m.agentOrder)
	if n == 0 {
		return nil
	}
	k := int((m.rounds * 7) % uint64(n))
	return slices.Concat(m.agentOrder[k:], m.agentOrder[:k])
}

// hasAllocatable reports whether the agent has enough free resources for an offer.
func (a *agent) hasAllocatable() bool {
	return a.connected && !a.deactivated && isAllocatable(a.free)
}

func isAllocatable(b resources) bool {
	return b.scalar("cpus") >= minCpusMilli || b.scalar("mem") >= minMemMilli
}

// nextCandidate returns the candidate that gets the agent's next offer, or nil if none is eligible.
func (m *master) nextCandidate(all []candidate, roleShare map[string]float64, a *agent, now time.Time) *candidate {
	var best *candidate
	for i := range all {
		c := &all[i]
		if best != nil {
			share, bestShare := roleShare[c.role], roleShare[best.role]
			losesTie := share == bestShare && c.share >= best.share
			if share > bestShare || losesTie {
				continue
			}
		}

		part := resourcesFor(a, c)
		if !isAllocatable(part) || c.fw.isFiltered(a, c.role, part, now) || !m.mayUseAgent(c, a) {
			continue
		}
		best = c
	}
	return best
}

// mayUseAgent reports whether the candidate's framework has the capabilities required for an agent. Agents in a remote
// region require REGION_AWARE. Agents with GPUs, which are scarce, require GPU_RESOURCES.
func (m *master) mayUseAgent(c *candidate, a *agent) bool {
	if !c.fw.capabilities.regionAware && isRemoteRegion(m.c.cfg.Domain, a.node.cfg.Domain) {
		return false
	}
	return c.fw.capabilities.gpuResources || a.total.scalar("gpus") == 0
}

func isRemoteRegion(master, agent *mesos.DomainInfo) bool {
	if master == nil {
		return agent != nil
	}
	if agent == nil || master.FaultDomain == nil || agent.FaultDomain == nil {
		return false
	}
	return master.FaultDomain.Region.Name != agent.FaultDomain.Region.Name
}

// resourcesFor returns the agent's free resources that the candidate may use. These are the unreserved resources and
// the resources that are reserved for the candidate's role or for an ancestor of that role.
func resourcesFor(a *agent, c *candidate) resources {
	for i := range a.free {
		if !c.mayUse(a.free[i].kind) {
			return a.free.filter(c.mayUse)
		}
	}
	return a.free
}

func (c *candidate) mayUse(kind *resourceKind) bool {
	if kind.template.Revocable != nil && !c.fw.capabilities.revocableResources {
		return false
	}
	if kind.template.Shared != nil && !c.fw.capabilities.sharedResources {
		return false
	}
	if len(kind.template.Reservations) > 1 && !c.fw.capabilities.reservationRefinement {
		return false
	}
	return kind.role == "" || kind.role == c.role || strings.HasPrefix(c.role, kind.role+"/")
}

// isFiltered reports whether the framework has a filter that prevents an offer of part from this agent to this role. It
// also removes the expired filters for that agent and role.
func (fw *framework) isFiltered(a *agent, role string, part resources, now time.Time) bool {
	key := filterKey{role, a}
	list, hasFilters := fw.filters[key]
	if !hasFilters {
		return false
	}

	list = slices.DeleteFunc(list, func(f filter) bool { return !f.until.After(now) })
	if len(list) == 0 {
		delete(fw.filters, key)
		return false
	}
	fw.filters[key] = list

	for i := range list {
		if list[i].declined.contains(part) {
			return true
		}
	}
	return false
}

// totals holds sums of scalar resources, in thousandths.
type totals struct{ cpus, mem, disk int64 }

func (m *master) clusterTotals() totals {
	var t totals
	for _, a := range m.agentOrder {
		t.cpus += a.total.scalar("cpus")
		t.mem += a.total.scalar("mem")
		t.disk += a.total.scalar("disk")
	}
	return t
}

// dominantShare returns the largest fraction of the cluster's CPUs, memory or disk that b holds.
func dominantShare(b resources, all totals) float64 {
	share := 0.0
	for _, x := range [][2]int64{{b.scalar("cpus"), all.cpus}, {b.scalar("mem"), all.mem},
		{b.scalar("disk"), all.disk}} {
		if x[1] > 0 {
			share = max(share, float64(x[0])/float64(x[1]))
		}
	}
	return share
}

func (m *master) roleShares(all totals) map[string]float64 {
	used := map[string]resources{}
	for _, fw := range m.frameworks {
		for role, b := range fw.used {
			used[role] = used[role].plus(b)
		}
	}

	shares := make(map[string]float64, len(used))
	for role, b := range used {
		shares[role] = dominantShare(b, all)
	}
	return shares
}

// createOffer creates an offer from some of the agent's free resources, and allocates them to the framework.
func (m *master) createOffer(fw *framework, a *agent, role string, part resources) *offer {
	part = part.inOfferOrder()
	o := &offer{id: fmt.Sprintf("%s-O%d", m.id, m.nextOffer), fw: fw, agent: a, role: role, resources: part}
	m.nextOffer++
	m.offers[o.id] = o
	fw.offers[o.id] = o
	a.offers[o.id] = o

	m.c.callLog.offers.recordSent(o.id)
	m.allocateTo(a, fw, role, part)
	if d := m.c.cfg.OfferTimeout; d > 0 {
		o.timeout = m.c.timers.after(d, func() { m.rescind(o) })
	}
	return o
}

// allocateTo allocates some of the agent's free resources to the framework.
func (m *master) allocateTo(a *agent, fw *framework, role string, part resources) {
	a.free = a.free.minus(part)
	fw.addUsed(role, part, 1)
}

// release moves resources from the framework's allocation back to the agent's free resources.
func (m *master) release(a *agent, fw *framework, role string, part resources) {
	a.free = a.free.plus(part)
	fw.addUsed(role, part, -1)
}

// addUsed adds the scalar resources in part to the framework's usage for a role, or subtracts them if sign is -1. The
// usage determines the role's dominant share.
func (fw *framework) addUsed(role string, part resources, sign int64) {
	used := fw.used[role]
	for _, q := range part {
		if q.kind.valueType != mesos.SCALAR {
			continue
		}
		if i := used.find(q.kind); i >= 0 {
			used[i].milli += sign * q.milli
		} else {
			used = append(used, quantity{kind: q.kind, milli: sign * q.milli})
		}
	}
	fw.used[role] = used
}

// removeOffer removes an offer from the tables. Its resources remain allocated to the framework.
func (m *master) removeOffer(o *offer) {
	m.c.timers.stop(o.timeout)
	delete(m.offers, o.id)
	delete(o.fw.offers, o.id)
	delete(o.agent.offers, o.id)
}

// discardOffers withdraws all offers from a disconnected framework without sending RESCIND.
func (m *master) discardOffers(fw *framework) {
	for _, o := range fw.offers {
		m.c.callLog.offers.recordRescinded(o.id)
		m.removeOffer(o)
		m.release(o.agent, o.fw, o.role, o.resources)
	}
}

// rescind withdraws an offer and sends RESCIND.
func (m *master) rescind(o *offer) {
	m.c.callLog.offers.recordRescinded(o.id)
	m.removeOffer(o)
	m.release(o.agent, o.fw, o.role, o.resources)
	o.fw.send(&scheduler.Event{Type: scheduler.Event_RESCIND,
		Rescind: &scheduler.Event_Rescind{OfferID: mesos.OfferID{Value: o.id}}})
}

// rescindOffersOf rescinds all offers of an agent, ordered by ID.
func (m *master) rescindOffersOf(a *agent) {
	for _, o := range sortedOffers(a.offers) {
		m.rescind(o)
	}
}

func sortedOffers(offers map[string]*offer) []*offer {
	return slices.SortedFunc(maps.Values(offers), func(a, b *offer) int {
		return cmp.Or(len(a.id)-len(b.id), strings.Compare(a.id, b.id))
	})
}

// addFilter adds a filter for resources that a framework has declined. If refuse_seconds is unset, Config.DefaultFilter
// applies.
func (m *master) addFilter(fw *framework, a *agent, role string, part resources, filters *mesos.Filters) {
	wait := m.c.cfg.DefaultFilter
	if filters != nil && filters.RefuseSeconds != nil && *filters.RefuseSeconds >= 0 {
		wait = secondsToDuration(*filters.RefuseSeconds)
	}
	if wait == 0 || len(part) == 0 || m.c.faults.ignoreFilters {
		return
	}

	wait = max(wait, m.c.cfg.AllocationInterval)
	key := filterKey{role, a}
	fw.filters[key] = append(fw.filters[key], filter{declined: part, until: time.Now().Add(wait)})
}

// offerMessage builds the offer that is sent to the framework. Allocation info is omitted unless the framework has
// MULTI_ROLE. Reservations use the old format unless the framework has RESERVATION_REFINEMENT.
func (m *master) offerMessage(o *offer) mesos.Offer {
	n := o.agent.node
	msg := mesos.Offer{
		ID:             mesos.OfferID{Value: o.id},
		FrameworkID:    mesos.FrameworkID{Value: o.fw.id},
		AgentID:        mesos.AgentID{Value: o.agent.id},
		Hostname:       n.cfg.Hostname,
		URL:            n.url(),
		Domain:         n.cfg.Domain,
		Attributes:     n.cfg.Attributes,
		Unavailability: m.unavailability(n),
	}

	for key, ex := range o.agent.executors {
		if key.framework == o.fw.id {
			msg.ExecutorIDs = append(msg.ExecutorIDs, ex.info.ExecutorID)
		}
	}

	if o.fw.capabilities.multiRole {
		msg.AllocationInfo = &mesos.Resource_AllocationInfo{Role: &o.role}
		msg.Resources = o.resources.toProto(o.role)
	} else {
		msg.Resources = o.resources.toProto("")
	}
	if !o.fw.capabilities.reservationRefinement {
		for i := range msg.Resources {
			toOldFormat(&msg.Resources[i])
		}
	}
	return msg
}

// toOldFormat moves a resource's reservation into the deprecated role and reservation fields.
func toOldFormat(r *mesos.Resource) {
	role := "*"
	if n := len(r.Reservations); n > 0 {
		last := &r.Reservations[n-1]
		role = last.GetRole()
		if last.GetType() == mesos.Resource_ReservationInfo_DYNAMIC {
			r.Reservation = &mesos.Resource_ReservationInfo{Principal: last.Principal, Labels: last.Labels}
		}
	}
	r.Role = &role
	r.Reservations = nil
}

func (n *node) url() *mesos.URL {
	path := "/" + n.process
	return &mesos.URL{
		Scheme:  "http",
		Path:    &path,
		Address: mesos.Address{Hostname: &n.cfg.Hostname, IP: &n.ip, Port: n.port},
	}
}

func (m *master) sortedFrameworks() []*framework {
	return slices.SortedFunc(maps.Values(m.frameworks), func(a, b *framework) int {
		return strings.Compare(a.id, b.id)
	})
}
