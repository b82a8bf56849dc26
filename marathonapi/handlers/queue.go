package handlers

import (
	"net/http"
	"slices"
	"strings"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/render"
	"stadion/offers"
)

// queueItem describes the queued instances of one spec in one role.
type queueItem struct {
	Count   int            `json:"count"`
	Role    string         `json:"role"`
	Delay   queueDelay     `json:"delay"`
	Since   core.Timestamp `json:"since"`
	Summary offersSummary  `json:"processedOffersSummary"`
	Unused  []unusedOffer  `json:"lastUnusedOffers,omitzero"`
	App     *core.App      `json:"app,omitempty"`
	Pod     *core.Pod      `json:"pod,omitempty"`
	Engine  *queueEngine   `json:"engine,omitempty"` // only with embed=engine
}

// queueEngine lists the engines on which the queued instances may run.
type queueEngine struct {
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
	Attributes []attributeInfo `json:"attributes"`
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

type attributeInfo struct {
	Name   string      `json:"name"`
	Text   *string     `json:"text,omitempty"`
	Scalar *core.Num   `json:"scalar,omitempty"`
	Ranges []rangeInfo `json:"ranges,omitempty"`
	Set    []string    `json:"set,omitempty"`
}

func (s *Server) getQueue(r *request) error {
	withUnused := r.hasEmbed("lastUnusedOffers")
	withEngine := r.hasEmbed(embedEngine)
	now := core.NewTimestamp(s.now())

	return r.stream(func(e *render.Encoder) {
		e.Raw(`{"queue":[`)
		first := true
		for id, counts := range r.snap.AllCounts() {
			spec, ok := r.snap.Spec(id)
			if !ok || counts.Waiting+counts.Provisioned == 0 || !r.actor.Allowed(auth.View, id) {
				continue
			}

			for _, item := range queueItems(r.snap, spec, now, withUnused) {
				if withEngine {
					item.Engine = s.queueEngineOf(spec)
				}
				e.Comma(&first)
				e.JSON(item)
				e.FlushIfFull()
			}
		}
		e.Raw("]}")
	})
}

func (s *Server) queueEngineOf(spec core.RunSpec) *queueEngine {
	compiled := offers.Compile(&s.cfg.Offers, spec)
	instance := &core.Instance{}
	return &queueEngine{Names: compiled.EngineNames(instance), Unsupported: compiled.Unsupported(instance)}
}

// queueItems groups the queued instances of a spec by role.
func queueItems(snap *state.Snapshot, spec core.RunSpec, now core.Timestamp, withUnused bool) []queueItem {
	var items []queueItem
	for i := range snap.InstancesOf(spec.SpecID()) {
		if !i.IsQueued() {
			continue
		}

		n := slices.IndexFunc(items, func(q queueItem) bool { return q.Role == i.Role })
		if n < 0 {
			n = len(items)
			items = append(items, queueItem{Role: i.Role, Since: i.QueuedAt})
		}
		items[n].Count++
		items[n].Since = min(items[n].Since, i.QueuedAt)
	}

	for n := range items {
		items[n].fillDetails(snap, spec, now, withUnused)
	}
	return items
}

func (q *queueItem) fillDetails(snap *state.Snapshot, spec core.RunSpec, now core.Timestamp, withUnused bool) {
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

	u.Offer = offerInfo{Resources: []resourceInfo{}, Attributes: []attributeInfo{}}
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
		u.Offer.Attributes = append(u.Offer.Attributes, attributeInfo{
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

func (s *Server) resetDelay(r *request) error {
	id, _ := r.id()
	if _, err := submit[any](s, r, machine.ResetDelay{Spec: id}); err != nil {
		return err
	}
	return r.NoContent(http.StatusNoContent)
}
