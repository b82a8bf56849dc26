package machine

import (
	"fmt"
	"strings"
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

// TestExpensiveDefinitionsAreInterleaved checks that work on expensive definitions is split up so that other changes can
// interleave, and that all of it eventually completes.
func TestExpensiveDefinitionsAreInterleaved(t *testing.T) {
	const apps, steps, agents = 30, 10000, 4
	r := newRig(t)
	b := &Batch{}
	settle := func(ev Input) (turns int) {
		r.m.Step(r.now, ev, b)
		for again := true; again; again = r.m.HasPendingWork() {
			turns++
			r.m.Settle(r.now, b)
			if most := state.MaxEffort + 2*steps; r.m.batchLimit.Spent() > most {
				t.Errorf("an effort of %d in one batch, more than %d", r.m.batchLimit.Spent(), most)
			}
		}
		return turns
	}
	var ch core.Change
	for i := range apps {
		a := testApp(t, fmt.Sprintf(`{"id":"/a%02d","cpus":0.01,"mem":1,"instances":1}`, i))
		a.Constraints = []core.Constraint{{Field: "rack", Operator: "LIKE",
			Value: strings.Repeat("(?:.?){999}", steps/1000/2) + fmt.Sprintf("z|r1|%d", i)}}
		ch.Put = append(ch.Put, a)
	}
	if n := settle(Request{ID: 1, Command: UpdateTree{Change: ch}}); n < apps*steps/2/state.MaxEffort {
		t.Errorf("compiled in %d turns", n)
	}
	var list []offers.Offer
	offer := func(agent, rack string) {
		o := r.offerOf(agent)
		o.Agent.Attributes = []core.Attribute{{Name: "rack", Value: rack}}
		list = append(list, o)
	}
	for n := range agents {
		offer(fmt.Sprintf("s%d", n), fmt.Sprintf("other%d", n))
	}
	if n := settle(EngineEvent{Event: offers.ResourceOffers{Offers: list}}); n < agents*apps*steps/2/state.MaxEffort {
		t.Errorf("matched in %d turns", n)
	}
	for n := 0; len(launches(b)) < apps && n < apps; n++ { // the remainder of an offer is offered again
		offer("fits", "r1")
		settle(EngineEvent{Event: offers.ResourceOffers{Offers: list[len(list)-1:]}})
	}
	if n := len(launches(b)); n != apps {
		t.Errorf("%d launches of %d", n, apps)
	}
	answered := map[string]int{}
	for c := range b.AllCalls() {
		switch c := c.(type) {
		case offers.Accept:
			answered[c.OfferIDs[0]]++
		case offers.Decline:
			for _, id := range c.OfferIDs {
				answered[id]++
			}
		}
	}
	for _, o := range list {
		if answered[o.ID] != 1 {
			t.Errorf("offer %s received %d responses, want 1", o.ID, answered[o.ID])
		}
	}
}

// TestUnfinishedOfferIsDeclinedWhenLate checks that an offer whose matching does not fit into a batch is declined with
// the short filter after the timeout (D-13).
func TestUnfinishedOfferIsDeclinedWhenLate(t *testing.T) {
	r, b := newRig(t), &Batch{}
	var ch core.Change
	for i := range 30 {
		a := testApp(t, fmt.Sprintf(`{"id":"/a%02d","instances":1}`, i))
		a.Constraints = []core.Constraint{{Field: "rack", Operator: "LIKE",
			Value: strings.Repeat("(?:.?){999}", 5) + fmt.Sprint("z", i)}}
		ch.Put = append(ch.Put, a)
	}
	r.m.Step(r.now, Request{ID: 1, Command: UpdateTree{Change: ch}}, b)
	for again := true; again; again = r.m.HasPendingWork() {
		r.m.Settle(r.now, b)
	}
	o := r.offerOf("a")
	o.Agent.Attributes = []core.Attribute{{Name: "rack", Value: "other"}}
	r.m.Step(r.now, EngineEvent{Event: offers.ResourceOffers{Offers: []offers.Offer{o}}}, b)
	r.m.Settle(r.now, b)
	if d := calls[offers.Decline](b); len(d) != 0 {
		t.Fatalf("declined before the timeout: %+v", d)
	}
	r.m.Settle(r.now+3000, b)
	if d := calls[offers.Decline](b); len(d) != 1 || d[0].RefuseSeconds != nil {
		t.Errorf("declines = %+v, want one with the short filter", d)
	}
}

// TestLongFieldsCountAsExpensive checks that a few long fields count as much effort as many short ones.
func TestLongFieldsCountAsExpensive(t *testing.T) {
	r, b := newRig(t), &Batch{}
	a := testApp(t, `{"id":"/a","cpus":0.01,"mem":1,"instances":50}`)
	a.Labels = map[string]string{"long": strings.Repeat("x", 400_000)}
	for _, ev := range []Input{Request{ID: 1, Command: UpdateTree{Change: core.Change{Put: []core.RunSpec{a}}}},
		EngineEvent{Event: offers.ResourceOffers{Offers: []offers.Offer{r.offerOf("s1")}}}} {
		r.m.Step(r.now, ev, b)
		r.m.Settle(r.now, b)
	}
	if n := len(launches(b)); n == 0 || n > 5 {
		t.Errorf("%d launches of 400 kB in one batch", n)
	}
}
