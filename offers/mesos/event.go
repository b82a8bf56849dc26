package mesos

import (
	"fmt"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
	scheduler "github.com/mesos/mesos-go/api/v1/lib/scheduler"

	"stadion/core"
	"stadion/offers"
)

// decodedRecord is one record of the stream. At most one field is set. All fields are empty for an ignored record, such
// as a heartbeat or an unknown event type.
type decodedRecord struct {
	event        offers.Event
	subscribed   *scheduler.Event_Subscribed
	errorMessage string // message of an ERROR event
}

// decoder converts the records of a stream to events. It is not safe for concurrent use.
type decoder struct {
	interner *interner
	now      func() core.Timestamp
}

// decode decodes one record. It ignores unknown event types, because newer masters may send them.
func (d *decoder) decode(record []byte) (decodedRecord, error) {
	var e scheduler.Event
	if err := e.Unmarshal(record); err != nil {
		return decodedRecord{}, fmt.Errorf("decode event: %w", err)
	}
	return d.convert(&e), nil
}

func (d *decoder) convert(e *scheduler.Event) decodedRecord {
	switch e.Type {
	case scheduler.Event_UPDATE:
		if e.Update == nil {
			return decodedRecord{}
		}
		return decodedRecord{event: d.statusUpdate(&e.Update.Status)}
	case scheduler.Event_SUBSCRIBED:
		if e.Subscribed == nil {
			e.Subscribed = &scheduler.Event_Subscribed{}
		}
		return decodedRecord{subscribed: e.Subscribed}
	case scheduler.Event_ERROR:
		msg := e.GetError().GetMessage()
		if msg == "" {
			msg = "the master gave no reason"
		}
		return decodedRecord{errorMessage: msg}
	case scheduler.Event_OFFERS:
		list := e.GetOffers().GetOffers()
		out := offers.ResourceOffers{Offers: make([]offers.Offer, len(list))}
		for i := range list {
			out.Offers[i] = d.offer(&list[i])
		}
		return decodedRecord{event: out}
	case scheduler.Event_RESCIND:
		return decodedRecord{event: offers.OfferRescinded{OfferID: e.GetRescind().GetOfferID().Value}}
	case scheduler.Event_INVERSE_OFFERS:
		var out offers.InverseOffers
		for _, o := range e.GetInverseOffers().GetInverseOffers() {
			out.IDs = append(out.IDs, o.OfferID.Value)
		}
		return decodedRecord{event: out}
	case scheduler.Event_FAILURE:
		f := e.GetFailure()
		return decodedRecord{event: offers.Failure{
			AgentID:    f.GetAgentID().GetValue(),
			ExecutorID: f.GetExecutorID().GetValue(),
			Status:     failureStatus(f),
		}}
	case scheduler.Event_MESSAGE:
		m := e.GetMessage()
		agent, executor := m.GetAgentID(), m.GetExecutorID()
		return decodedRecord{event: offers.Message{AgentID: agent.Value, ExecutorID: executor.Value, Data: m.GetData()}}
	default:
		// RESCIND_INVERSE_OFFER is ignored, because responding to a rescinded inverse offer is harmless.
		// UPDATE_OPERATION_STATUS is ignored, because the driver sends operations without an ID, and Mesos reports a
		// status only for operations that have an ID.
		return decodedRecord{}
	}
}

func failureStatus(f *scheduler.Event_Failure) *int32 {
	if f == nil {
		return nil
	}
	return f.Status
}

func (d *decoder) offer(o *mesos.Offer) offers.Offer {
	out := offers.Offer{
		ID:          o.ID.Value,
		FrameworkID: o.FrameworkID.Value,
		Role:        o.GetAllocationInfo().GetRole(),
		Resources:   make([]offers.Resource, 0, len(o.Resources)),
		ReceivedAt:  d.now(),
	}

	region, zone := faultDomain(o.Domain)
	agent := &core.AgentInfo{
		Host:       o.Hostname,
		ID:         o.AgentID.Value,
		Region:     region,
		Zone:       zone,
		Attributes: stringAttributes(o.Attributes),
	}
	out.Agent, out.Attributes = d.interner.agent(agent, o.Attributes)

	for i := range o.Resources {
		if r, ok := fromResource(&o.Resources[i]); ok {
			out.Resources = append(out.Resources, r)
		}
	}

	out.Unavailability = fromUnavailability(o.Unavailability)
	for _, id := range o.ExecutorIDs {
		out.ExecutorIDs = append(out.ExecutorIDs, id.Value)
	}
	return out
}

func fromUnavailability(u *mesos.Unavailability) *offers.Unavailability {
	if u == nil {
		return nil
	}
	return &offers.Unavailability{Start: core.Timestamp(u.Start.Nanoseconds / 1e6), Duration: u.Duration.GetNanoseconds() / 1e6}
}

func faultDomain(d *mesos.DomainInfo) (region, zone string) {
	f := d.GetFaultDomain()
	if f == nil {
		return "", ""
	}
	return f.Region.Name, f.Zone.Name
}
