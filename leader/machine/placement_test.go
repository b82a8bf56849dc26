package machine

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"stadion/core"
	"stadion/offers"
)

// byHost counts the launched instances of a spec per agent.
func (r *rig) byHost(id core.PathID) map[string]int {
	n := map[string]int{}
	for i := range r.m.state.InstancesOf(id) {
		if i.IsLaunched() {
			n[i.Agent.Host]++
		}
	}
	return n
}

// offersWithCPUs returns one offer per agent, with the given number of CPUs.
func (r *rig) offersWithCPUs(cpus map[string]float64) (out []offers.Offer) {
	for _, host := range slices.Sorted(maps.Keys(cpus)) {
		out = append(out, r.offerOf(host, offers.Resource{Name: "cpus", Value: cpus[host]}, ampleResources()[1], ampleResources()[2],
			ampleResources()[3]))
	}
	return out
}

// TestPlacementStrategies checks which matching agent is chosen. The label takes precedence over the flag.
func TestPlacementStrategies(t *testing.T) {
	agents := map[string]float64{"a": 3, "b": 8, "c": 2, "d": 1}
	for _, c := range []struct {
		name, flag, app string
		want            map[string]int
	}{
		{"default: the oldest offers of the agents without the spec", "", `{"id":"/web","cpus":1,"instances":3}`,
			map[string]int{"a": 1, "b": 1, "c": 1}},
		{"default: a remainder", "", `{"id":"/web","cpus":0.1,"instances":10}`, map[string]int{"a": 3, "b": 3, "c": 2, "d": 2}},
		{"default: full agents", "", `{"id":"/web","cpus":1,"instances":13}`, map[string]int{"a": 3, "b": 7, "c": 2, "d": 1}},
		{"default: CLUSTER", "", `{"id":"/web","cpus":1,"instances":3,"constraints":[["hostname","CLUSTER"]]}`, map[string]int{"a": 3}},
		{"as Marathon: the oldest offer", "first", `{"id":"/web","cpus":1,"instances":3}`, map[string]int{"a": 3}},
		{"an unknown strategy is the default", "",
			`{"id":"/web","cpus":1,"instances":3,"labels":{"STADION_PLACEMENT":"best"}}`, map[string]int{"a": 1, "b": 1, "c": 1}},
		{"spread: agents without the spec first", "",
			`{"id":"/web","cpus":1,"instances":4,"labels":{"STADION_PLACEMENT":"spread"}}`,
			map[string]int{"a": 1, "b": 1, "c": 1, "d": 1}},
		{"spread: of equals the emptiest", "", `{"id":"/web","cpus":1,"instances":6,"labels":{"STADION_PLACEMENT":"spread"}}`, map[string]int{"a": 2, "b": 2, "c": 1, "d": 1}},
		{"spread: more than there are best places", "",
			`{"id":"/web","cpus":1,"instances":14,"labels":{"STADION_PLACEMENT":"spread"}}`,
			map[string]int{"a": 3, "b": 8, "c": 2, "d": 1}},
		{"binpack: the fullest", "", `{"id":"/web","cpus":1,"instances":3,"labels":{"STADION_PLACEMENT":"binpack"}}`,
			map[string]int{"d": 1, "c": 2}},
		{"binpack: the fullest that fits", "", `{"id":"/web","cpus":2,"instances":2,"labels":{"STADION_PLACEMENT":"binpack"}}`, map[string]int{"c": 1, "a": 1}},
		{"by the flag", "binpack", `{"id":"/web","cpus":1,"instances":1}`, map[string]int{"d": 1}},
		{"the label before the flag", "binpack",
			`{"id":"/web","cpus":1,"instances":3,"labels":{"STADION_PLACEMENT":"first"}}`, map[string]int{"a": 3}},
		{"constraints come first", "", `{"id":"/web","cpus":1,"instances":2,"constraints":[["hostname","UNLIKE","[cd]"]],"labels":{"STADION_PLACEMENT":"binpack"}}`, map[string]int{"a": 2}},
		{"a counting constraint", "", `{"id":"/web","cpus":1,"instances":3,"constraints":[["hostname","UNIQUE"]],"labels":{"STADION_PLACEMENT":"binpack"}}`, map[string]int{"d": 1, "c": 1, "a": 1}},
		// Agent c may take a second instance only after the others have one, so rejected offers must be reconsidered.
		{"GROUP_BY evens out on the best agents", "",
			`{"id":"/web","cpus":0.5,"instances":8,"constraints":[["hostname","GROUP_BY","4"]],"labels":{"STADION_PLACEMENT":"spread"}}`, map[string]int{"a": 2, "b": 2, "c": 2, "d": 2}},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t, func(k *Config) { k.Offers.Placement = c.flag })
			r.put(c.app)
			b := r.sendOffers(r.offersWithCPUs(agents)...)
			if got := r.byHost("/web"); !maps.Equal(got, c.want) {
				t.Errorf("placed on %v, want %v", got, c.want)
			}
			if n := countAnsweredOffers(b); n != len(agents) { // I8
				t.Errorf("%d of %d offers were accepted or declined, want all", n, len(agents))
			}
		})
	}
}

// countAnsweredOffers counts the offers that a batch accepts or declines. An offer that is named twice counts twice.
func countAnsweredOffers(b *Batch) (n int) {
	for _, a := range calls[offers.Accept](b) {
		n += len(a.OfferIDs)
	}
	for _, d := range calls[offers.Decline](b) {
		n += len(d.OfferIDs)
	}
	return n
}

// TestSpreadCounts checks that spreading counts the running instances, except those of an older configuration.
func TestSpreadCounts(t *testing.T) {
	const app = `{"id":"/web","cpus":1,"instances":%d,"env":{"V":"%d"},"labels":{"STADION_PLACEMENT":"spread"}}`
	r := newRig(t)
	r.put(fmt.Sprintf(app, 1, 1))
	for _, id := range r.launchAndRun("/web", "big") {
		if r.get(id).Agent.Host != "big" {
			t.Fatal("the instance was not placed on host big")
		}
	}
	r.force(fmt.Sprintf(app, 2, 1))
	r.sendOffers(r.offersWithCPUs(map[string]float64{"big": 32, "small": 2})...)
	if got := r.byHost("/web"); got["small"] != 1 || got["big"] != 1 {
		t.Errorf("instances by host = %v, want 1 on small and 1 on big", got)
	}
}

// TestRandomPlacement checks that every agent gets a fair share of many launches.
func TestRandomPlacement(t *testing.T) {
	r := newRig(t)
	r.put(`{"id":"/web","cpus":0.1,"instances":200,"labels":{"STADION_PLACEMENT":"random"}}`)
	r.sendOffers(r.offersWithCPUs(map[string]float64{"a": 100, "b": 100, "c": 100, "d": 100})...)
	for host, n := range r.byHost("/web") {
		if n < 20 || n > 80 {
			t.Errorf("%d of 200 are on %s", n, host)
		}
	}
	if len(r.byHost("/web")) != 4 {
		t.Errorf("instances by host = %v, want 4 hosts", r.byHost("/web"))
	}
}

// TestPlacementStrategiesTakeTurns checks that specs with and without a placement strategy take turns, and that work left over from
// a full batch continues in the next (D-40).
func TestPlacementStrategiesTakeTurns(t *testing.T) {
	r := newRig(t, func(c *Config) { c.MaxRows = 20 })
	r.put(`{"id":"/spread","cpus":1,"instances":100,"labels":{"STADION_PLACEMENT":"spread"}}`)
	r.put(`{"id":"/pack","cpus":1,"instances":100,"labels":{"STADION_PLACEMENT":"binpack"}}`)
	r.put(`{"id":"/first","cpus":1,"instances":3}`)
	var list []offers.Offer
	for n := range 30 {
		list = append(list, r.offerOf(fmt.Sprintf("h%02d", n), cpus(4)...))
	}
	b := &Batch{}
	r.m.Step(r.now, EngineEvent{Event: offers.ResourceOffers{Offers: list}}, b)
	r.m.Settle(r.now, b)
	if got := r.byHost("/first"); len(got) == 0 {
		t.Errorf("/first has no strategy and was starved while other apps filled the batch: %v", got)
	}
	for n := 0; r.m.HasPendingWork(); n++ {
		if n > 1000 {
			t.Fatal("the work did not finish within 1000 iterations")
		}
		r.m.Settle(r.now, b)
	}
	if n := countAnsweredOffers(b); n != len(list) {
		t.Errorf("%d of %d offers were accepted or declined, want all", n, len(list))
	}
	if got := len(r.byHost("/spread")); got < 5 {
		t.Errorf("spread over %d agents", got)
	}
}

// TestOwnConstraintsDoNotBlockIdenticalSpec checks that a spec still gets its best offer after an identical spec has rejected all
// offers because of its own instances.
func TestOwnConstraintsDoNotBlockIdenticalSpec(t *testing.T) {
	// With this batch size, each spec launches one instance per turn, and the second turn belongs to the same batch.
	r := newRig(t, func(c *Config) { c.MaxRows = 3 })
	for _, id := range []string{"/a", "/b"} {
		r.put(`{"id":"` + id + `","cpus":1,"instances":2,"constraints":[["rack","UNIQUE"]],"labels":{"STADION_PLACEMENT":"binpack"}}`)
	}

	// /a fills the agent "first", and /b fills the only agent of rack r2. After that, only /b can use the remaining agents.
	inRack := func(rack, host string, freeCPUs float64) offers.Offer {
		o := r.offerOf(host, cpus(freeCPUs)...)
		o.Agent.Attributes = []core.Attribute{{Name: "rack", Value: rack}}
		return o
	}
	r.sendOffers(inRack("r1", "first", 1), inRack("r2", "second", 1), inRack("r1", "large", 8), inRack("r1", "small", 2))

	if got, want := r.byHost("/b"), map[string]int{"second": 1, "small": 1}; !maps.Equal(got, want) {
		t.Errorf("instances of /b by host = %v, want %v", got, want)
	}
}

// TestStrategyStatistics checks that a spec with a strategy counts each rejected offer once (D-53), and that no offer
// is held beyond the timeout (D-40).
func TestStrategyStatistics(t *testing.T) {
	for _, app := range []string{`{"id":"/web","cpus":4,"labels":{"STADION_PLACEMENT":"spread"}}`,
		`{"id":"/web","cpus":4,"constraints":[["hostname","UNIQUE"]],"labels":{"STADION_PLACEMENT":"binpack"}}`} {
		r := newRig(t)
		r.put(app)
		if b := r.sendOffers(r.offersWithCPUs(map[string]float64{"a": 1, "b": 2, "c": 3})...); countAnsweredOffers(b) != 3 ||
			r.m.queue.Size().Held != 0 {
			t.Errorf("responded to %d offers and held %d, want none held", countAnsweredOffers(b), r.m.queue.Size().Held)
		}
		r.wait(2 * time.Second)
		if s := r.m.state.Stats("/web"); s == nil || s.Processed != 3 || s.Unused != 3 ||
			s.Funnel[offers.InsufficientCpus] != 3 || len(lastOf(s)) != 3 {
			t.Errorf("offer statistics = %+v, want 3 offers, all unused for insufficient CPUs", s)
		}
	}
}

// TestBestOfferWins checks on random clusters that an instance takes an offer with the best score among the matching
// offers.
func TestBestOfferWins(t *testing.T) {
	placed := 0
	for seed := range uint64(200) {
		rnd := rand.New(rand.NewPCG(seed, 7))
		strategy := offers.Strategies[1+rnd.IntN(2)] // spread, binpack
		app := fmt.Sprintf(`{"id":"/web","cpus":%d,"mem":%d,"instances":1,"labels":{"STADION_PLACEMENT":"%s"}`,
			1+rnd.IntN(4), 100*(1+rnd.IntN(4)), strategy)
		if rnd.IntN(2) == 0 {
			app += `,"constraints":[["hostname","LIKE","h[0-3]"]]`
		}
		app += "}"
		r := newRig(t)
		r.put(app)
		var list []offers.Offer
		for k := range 6 {
			list = append(list, r.offerOf(fmt.Sprintf("h%d", k),
				offers.Resource{Name: "cpus", Value: float64(rnd.IntN(8))},
				offers.Resource{Name: "mem", Value: float64(100 * rnd.IntN(8))}, ampleResources()[3]))
		}
		waits := r.get(r.ids("/web")[0])
		spec, _ := r.m.state.Spec("/web")
		best, where := 0.0, ""
		for _, o := range list {
			need := &offers.Need{Spec: spec, Instance: waits}
			if len(offers.TryMatch(&r.cfg.Offers, r.now, rnd, &o, o.Resources, need).Operations) == 0 {
				continue
			}
			if score := offers.Score(strategy, rnd, &o, o.Resources, need); where == "" || score > best {
				best, where = score, o.Agent.Host
			}
		}
		r.sendOffers(list...)
		got := r.get(waits.ID)
		switch {
		case where == "" && got.IsLaunched():
			t.Errorf("seed %d: the instance was launched although no offer matches", seed)
		case where != "" && (!got.IsLaunched() || got.Agent.Host != where):
			t.Errorf("seed %d: %s: placed on %+v, best is %s", seed, app, got.Agent, where)
		case where != "":
			placed++
		}
	}
	if placed < 50 {
		t.Errorf("only %d were placed", placed)
	}
}
