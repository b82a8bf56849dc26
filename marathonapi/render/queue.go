package render

import (
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

// QueueItem describes the queued instances of one spec in one role.
type QueueItem struct {
	Count   int            `json:"count"`
	Role    string         `json:"role"`
	Delay   queueDelay     `json:"delay"`
	Since   core.Timestamp `json:"since"`
	Summary offersSummary  `json:"processedOffersSummary"`
	Unused  []unusedOffer  `json:"lastUnusedOffers,omitzero"`
	App     *core.App      `json:"app,omitempty"`
	Pod     *core.Pod      `json:"pod,omitempty"`
	Engine  *QueueEngine   `json:"engine,omitempty"` // only with embed=engine
}

// QueueEngine lists the engines on which the queued instances may run.
type QueueEngine struct {
	Names       []string `json:"names"`
	Unsupported string   `json:"unsupported,omitempty"` // why no engine can run the instances; empty if an engine can
}

type queueDelay struct {
	TimeLeft int64 `json:"timeLeftSeconds"`
	Overdue  bool  `json:"overdue"`
}

type offersSummary struct {
	Processed     int                `json:"processedOffersCount"`
	Unused        int                `json:"unusedOffersCount"`
	LastUnusedAt  core.Timestamp     `json:"lastUnusedOfferAt,omitzero"`
	LastUsedAt    core.Timestamp     `json:"lastUsedOfferAt,omitzero"`
	LastOffers    []offers.FunnelRow `json:"rejectSummaryLastOffers"`
	LaunchAttempt []offers.FunnelRow `json:"rejectSummaryLaunchAttempt"`
}

type unusedOffer struct {
	Offer     offerInfo      `json:"offer"`
	Reason    []string       `json:"reason"`
	Timestamp core.Timestamp `json:"timestamp"`
}

type offerInfo struct {
	ID         string          `json:"id"`
	Hostname   string          `json:"hostname"`
	AgentID    string          `json:"agentId"`
	Resources  []resourceInfo  `json:"resources"`
	Attributes []AttributeInfo `json:"attributes"`
}

type resourceInfo struct {
	Name   string      `json:"name"`
	Role   string      `json:"role"`
	Scalar *core.Num   `json:"scalar,omitempty"`
	Ranges []rangeInfo `json:"ranges,omitempty"`
	Set    []string    `json:"set,omitempty"`
}

type rangeInfo struct {
	Begin uint64 `json:"begin"`
	End   uint64 `json:"end"`
}

// AttributeInfo is an attribute of an agent in Marathon's format.
type AttributeInfo struct {
	Name   string      `json:"name"`
	Text   *string     `json:"text,omitempty"`
	Scalar *core.Num   `json:"scalar,omitempty"`
	Ranges []rangeInfo `json:"ranges,omitempty"`
	Set    []string    `json:"set,omitempty"`
}

// QueueItems groups the queued instances of a spec by role.
func QueueItems(snap *state.Snapshot, spec core.RunSpec, now core.Timestamp, withUnused bool) []QueueItem {
	var items []QueueItem
	for i := range snap.InstancesOf(spec.SpecID()) {
		if !i.IsQueued() {
			continue
		}

		n := slices.IndexFunc(items, func(q QueueItem) bool { return q.Role == i.Role })
		if n < 0 {
			n = len(items)
			items = append(items, QueueItem{Role: i.Role, Since: i.QueuedAt})
		}
		items[n].Count++
		items[n].Since = min(items[n].Since, i.QueuedAt)
	}

	for n := range items {
		items[n].fillDetails(snap, spec, now, withUnused)
	}
	return items
}

func (q *QueueItem) fillDetails(snap *state.Snapshot, spec core.RunSpec, now core.Timestamp, withUnused bool) {
	switch v := spec.(type) {
	case *core.App:
		q.App = v
	case *core.Pod:
		q.Pod = v
	}

	q.Delay = queueDelay{Overdue: true}
	if d, ok := snap.Delay(core.ConfigRefOf(spec)); ok {
		left := d.Deadline().Sub(now).Seconds()
		q.Delay = queueDelay{TimeLeft: int64(max(0, left)), Overdue: left < -1}
	}

	stats := snap.Stats(spec.SpecID())
	if stats == nil {
		stats = &state.QueueStats{}
	}
	attempt := offers.Funnel(stats.Funnel)
	last := offers.Funnel{}

	type lastOffer struct {
		agent string
		state.LastOffer
	}
	var list []lastOffer
	agentCount := 0
	for agent, o := range stats.LastRejected() {
		agentCount++
		last[o.Reasons[0]]++
		if withUnused {
			list = append(list, lastOffer{agent, o})
		}
	}

	if withUnused {
		slices.SortFunc(list, func(a, b lastOffer) int { return strings.Compare(a.agent, b.agent) })
		q.Unused = make([]unusedOffer, 0, len(list))
		for _, o := range list {
			q.Unused = append(q.Unused, newUnusedOffer(o.LastOffer))
		}
	}

	q.Summary = offersSummary{
		Processed:     stats.Processed,
		Unused:        stats.Unused,
		LastUnusedAt:  stats.LastUnused,
		LastUsedAt:    stats.LastUsed,
		LastOffers:    last.Rows(agentCount),
		LaunchAttempt: attempt.Rows(stats.Processed),
	}
}

// reasonOrder is the order in which Marathon lists the reasons for declining an offer.
var reasonOrder = [offers.ReasonCount]offers.Reason{offers.InsufficientCpus, offers.InsufficientMemory,
	offers.InsufficientGpus, offers.InsufficientDisk, offers.UnfulfilledRole, offers.UnfulfilledConstraint,
	offers.AgentMaintenance, offers.DeclinedScarceResources, offers.InsufficientPorts,
	offers.NoCorrespondingReservationFound}

// newUnusedOffer converts a declined offer to an element of lastUnusedOffers.
func newUnusedOffer(o state.LastOffer) unusedOffer {
	u := unusedOffer{Timestamp: o.At, Reason: []string{}}
	for _, reason := range reasonOrder {
		if slices.Contains(o.Reasons, uint8(reason)) {
			u.Reason = append(u.Reason, reason.String())
		}
	}

	u.Offer = offerInfo{Resources: []resourceInfo{}, Attributes: []AttributeInfo{}}
	var offer *offers.Offer
	switch v := o.Offer.(type) {
	case offers.Offer:
		offer = &v
	case *offers.Offer:
		offer = v
	}
	if offer == nil {
		return u
	}

	u.Offer.ID = offer.ID
	if a := offer.Agent; a != nil {
		u.Offer.Hostname, u.Offer.AgentID = a.Host, a.ID
	}
	for i := range offer.Attributes {
		a := &offer.Attributes[i]
		u.Offer.Attributes = append(u.Offer.Attributes, AttributeInfo{
			Name:   a.Name,
			Text:   a.Text,
			Scalar: (*core.Num)(a.Scalar),
			Ranges: rangeInfos(a.Ranges),
			Set:    a.Items,
		})
	}

	for i := range offer.Resources {
		resource := &offer.Resources[i]
		info := resourceInfo{Name: resource.Name, Role: resource.Role(), Ranges: rangeInfos(resource.Ranges), Set: resource.Items}
		if resource.Type == offers.Scalar {
			n := core.Num(resource.Value)
			info.Scalar = &n
		}
		u.Offer.Resources = append(u.Offer.Resources, info)
	}
	return u
}

func rangeInfos(list []offers.Range) (out []rangeInfo) {
	for _, g := range list {
		out = append(out, rangeInfo(g))
	}
	return out
}
