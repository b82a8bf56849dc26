package machine

import (
	"fmt"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

// TestEffectsAreSentWithTheirWrites checks that a launch is sent in the batch that stores it (D-14, R3, I2), and that an update
// is acknowledged once, in the batch that stores its effect (I9). Both hold when the work spans several batches.
func TestEffectsAreSentWithTheirWrites(t *testing.T) {
	r := newRig(t, func(c *Config) { c.MaxRows = 10 })
	r.put(`{"id":"/web","cpus":0.1,"instances":95}`)
	b := &Batch{}
	var list []offers.Offer
	for n := range 5 {
		list = append(list, r.offerOf(fmt.Sprintf("h%d", n), cpus(2)...))
	}
	r.m.Step(r.now, EngineEvent{Event: offers.ResourceOffers{Offers: list}}, b)
	launched := 0
	for batches := 0; ; batches++ {
		r.m.Settle(r.now, b)
		stored := map[core.InstanceID]core.Condition{}
		for _, w := range b.Writes {
			if i, ok := w.Value.(*core.Instance); ok {
				stored[i.ID] = i.Condition
			}
		}
		for _, task := range launches(b) {
			launched++
			name, _ := core.ParseTaskID(task)
			if stored[name.Instance] != core.Provisioned {
				t.Fatalf("%s leaves without its intent", task)
			}
		}
		if !r.m.HasPendingWork() {
			if batches < 4 {
				t.Errorf("only %d batches", batches+1)
			}
			break
		}
		b = &Batch{}
	}
	if launched != 50 { // ten per offer, because an offer is used only once and its remainder is offered again
		t.Errorf("%d launched", launched)
	}
	for _, id := range r.ids("/web")[:20] {
		b = &Batch{}
		i := r.get(id)
		r.m.Step(r.now, EngineEvent{Event: offers.StatusUpdate{TaskID: i.Tasks[0].ID, AgentID: i.Agent.ID,
			State: "TASK_RUNNING", UUID: []byte{7}, Timestamp: r.now}}, b)
		r.m.Settle(r.now, b)
		stored := false
		for _, w := range b.Writes {
			stored = stored || w.Table == state.TableInstance && w.Key == string(id)
		}
		if acks(b) != 1 || !stored {
			t.Errorf("%d acknowledgements, stored %v", acks(b), stored)
		}
	}
}

// TestOfferFlood checks that thousands of unneeded offers are each declined once, in a single call (F19). A rescinded
// offer is not answered (I8), and the machine recovers from an accept that arrives too late.
func TestOfferFlood(t *testing.T) {
	r := newRig(t)
	r.deployRunning(`{"id":"/web"}`)
	var list []offers.Offer
	for n := range 5000 {
		list = append(list, r.offerOf(fmt.Sprintf("h%d", n)))
	}
	b := &Batch{}
	r.m.Step(r.now, EngineEvent{Event: offers.ResourceOffers{Offers: list}}, b)
	r.m.Step(r.now, EngineEvent{Event: offers.OfferRescinded{OfferID: list[17].ID}}, b)
	for r.m.Settle(r.now, b); r.m.HasPendingWork(); {
		r.m.Settle(r.now, b)
	}
	answered := map[string]int{}
	for _, d := range calls[offers.Decline](b) {
		for _, id := range d.OfferIDs {
			answered[id]++
		}
	}
	if len(answered) != 4999 || answered[list[17].ID] != 0 || len(b.Calls) > 3 {
		t.Errorf("responded to %d offers in %d calls, want 4999 in at most 3", len(answered), len(b.Calls))
	}
	for id, n := range answered {
		if n != 1 {
			t.Fatalf("offer %s received %d responses, want 1", id, n)
		}
	}
	r.put(`{"id":"/late"}`)
	r.offer("a")
	id := r.ids("/late")[0]
	r.status(id, "TASK_DROPPED", reason("INVALID_OFFERS"))
	r.wait(2 * time.Second)
	if got := launches(r.offer("a")); len(got) != 1 {
		t.Errorf("relaunched %v", got)
	}
}
