package machine

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/status/explain"
	"stadion/offers"
)

func cpus(n float64) []offers.Resource {
	return []offers.Resource{{Name: "cpus", Value: n}, ampleResources()[1], ampleResources()[3]}
}

func lastOf(s *state.QueueStats) map[string]state.LastOffer { return maps.Collect(s.LastRejected()) }

// TestStatistics checks the offer statistics of the launch queue (D-11, D-12, D-53).
func TestStatistics(t *testing.T) {
	r := newRig(t)
	r.put(`{"id":"/web","cpus":4}`)
	if r.m.state.Stats("/web") != nil {
		t.Error("statistics without offers")
	}
	r.offer("a", cpus(1)...)
	r.now += 2000
	r.offer("b", offers.Resource{Name: "mem", Value: 1})
	r.now += 2000
	r.offer("a", cpus(2)...)
	s := r.m.state.Stats("/web")
	if s == nil || s.Processed != 3 || s.Unused != 3 || s.LastUnused != r.now || len(lastOf(s)) != 2 ||
		s.Funnel[offers.InsufficientCpus] != 3 {
		t.Fatalf("offer statistics = %+v, want 3 offers unused for insufficient CPUs and 2 last offers", s)
	}
	if got := lastOf(s)["S-a"].Offer.(*offers.Offer).Resources[0].Value; got != 2 {
		t.Errorf("the last offer of an agent is %v", got)
	}
	if got := lastOf(s)["S-b"].Reasons; !slices.Equal(got,
		[]uint8{uint8(offers.InsufficientCpus), uint8(offers.InsufficientMemory)}) {
		t.Errorf("all reasons of an offer: %v", got)
	}
	t.Run("each offer counts under one reason (D-11)", func(t *testing.T) {
		total := 0
		for _, n := range s.Funnel {
			total += n
		}
		if total != s.Unused {
			t.Errorf("the funnel adds up to %d of %d", total, s.Unused)
		}
	})
	t.Run("a new attempt begins anew; what is over is kept for 10 min (D-12)", func(t *testing.T) {
		r.now += 2000
		id := r.launchAndRun("/web", "c")[0]
		s := r.m.state.Stats("/web")
		if s == nil || s.Processed != 4 || s.Unused != 3 || s.LastUsed != r.now {
			t.Fatalf("offer statistics after the launch = %+v, want 4 processed and 3 unused", s)
		}
		r.status(id, "TASK_KILLED")
		if s = r.m.state.Stats("/web"); s != nil && s.Processed > 0 {
			t.Errorf("a new attempt begins with %+v", s)
		}
		r.launchAndRun("/web", "c")
		r.wait(599 * time.Second)
		if r.m.state.Stats("/web") == nil {
			t.Error("dropped too early")
		}
		r.wait(2 * time.Second)
		if r.m.state.Stats("/web") != nil {
			t.Error("kept for ever")
		}
	})
	t.Run("at most so many agents are remembered (D-12)", func(t *testing.T) {
		r := newRig(t)
		r.put(`{"id":"/web","cpus":4}`)
		var list []offers.Offer
		for n := range 1200 {
			list = append(list, r.offerOf(fmt.Sprintf("h%d", n), cpus(1)...))
		}
		r.do(EngineEvent{Event: offers.ResourceOffers{Offers: list}})
		if s := r.m.state.Stats("/web"); s.Processed != 1200 || len(lastOf(s)) != 1000 {
			t.Errorf("%d processed, %d remembered", s.Processed, len(lastOf(s)))
		}
	})
}

// TestWaitingReasonIsLogged checks that the reason why a spec waits is logged every 5 minutes (D-53). With details enabled, it is
// logged immediately, along with each unused offer. The output is limited, and specs take turns.
func TestWaitingReasonIsLogged(t *testing.T) {
	r := newRig(t, func(c *Config) { c.MaxRunningDeployments = 1000 })
	r.deployRunning(`{"id":"/fine"}`)
	r.put(`{"id":"/web","cpus":4}`)
	r.offer("a", cpus(1)...)
	look := func(w *explain.Watch, details bool, length time.Duration) (out []string) {
		for end := r.now.Add(length); r.now < end; {
			r.wait(10 * time.Second)
			for _, l := range w.Poll(&r.m.state.View, r.now, details) {
				out = append(out, fmt.Sprint(l.Detail, " ", l.Text))
			}
		}
		return out
	}
	w := explain.NewWatch(r.cfg.Offers)
	if got := look(w, false, 300*time.Second); len(got) > 0 {
		t.Errorf("too early: %v", got)
	}
	const why = " /web is waiting for resources: no agent matches (1 checked); " +
		"the closest match is a: it lacks 3 cpus"
	if got := look(w, false, 10*time.Minute); !slices.Equal(got, []string{"false" + why, "false" + why}) {
		t.Errorf("log lines = %q, want the same reason twice", got)
	}
	if got := look(w, true, 10*time.Second); len(got) == 0 || !strings.Contains(got[0], "does not match") {
		t.Errorf("details of an offer received before they were requested = %q, want a mismatch", got)
	}
	w = explain.NewWatch(r.cfg.Offers)
	if got := look(w, true, 10*time.Second); !slices.Equal(got,
		[]string{"true offer from a does not match /web: [InsufficientCpus]", "true" + why}) {
		t.Errorf("details: %q", got)
	}
	if got := look(w, true, 50*time.Second); len(got) > 0 {
		t.Errorf("logged %q again although nothing changed", got)
	}
	r.do(EngineEvent{Event: offers.Disconnected{}})
	if got := look(w, true, 10*time.Second); len(got) != 1 || !strings.Contains(got[0], "waiting for connection") {
		t.Errorf("another reason: %q", got)
	}
	for n := range 3 * explain.SpecsPerPoll {
		r.put(fmt.Sprintf(`{"id":"/many/a%d"}`, n))
	}
	seen := map[string]bool{}
	for n := range 4 {
		got := look(w, true, 10*time.Second)
		if len(got) > explain.SpecsPerPoll+explain.OffersPerPoll {
			t.Errorf("%d lines at once", len(got))
		}
		for _, l := range got {
			seen[l] = true
		}
		if n == 3 && len(seen) < 3*explain.SpecsPerPoll {
			t.Errorf("only %d specs were reported, want at least 3*SpecsPerPoll", len(seen))
		}
	}
}

// TestInstancesCountedForPlacement checks which instances count when another instance of their spec is placed. Inactive instances count,
// while lost and waiting ones do not. An instance with a reservation counts even if it is lost or waiting (D-34).
func TestInstancesCountedForPlacement(t *testing.T) {
	always := map[core.Condition]bool{core.Provisioned: true, core.Staging: true, core.Starting: true,
		core.Running: true, core.Killing: true, core.UnreachableInactive: true}
	lost := map[core.Condition]bool{core.Gone: true, core.Unreachable: true, core.Unknown: true, core.Dropped: true}
	for c := core.Scheduled; c <= core.Unknown; c++ {
		for _, goal := range []core.Goal{core.GoalRunning, core.GoalStopped} {
			i := &core.Instance{Condition: c, Goal: goal, Agent: &core.AgentInfo{Host: "a"}}
			waits := goal == core.GoalRunning && !always[c] && c != core.Unreachable
			if got, want := i.IsPlaced(), !lost[c] && !waits; got != want {
				t.Errorf("%s, goal %v: counts %v, want %v", c, goal, got, want)
			}
			i.Reservation = &core.Reservation{}
			if !i.IsPlaced() {
				t.Errorf("%s with a reservation, goal %v: does not count", c, goal)
			}
			i.Goal = core.GoalDecommissioned
			if got, want := i.IsPlaced(), !lost[c]; got != want {
				t.Errorf("%s with a wiped reservation: counts %v, want %v", c, got, want)
			}
		}
	}
	if (&core.Instance{Condition: core.Running}).IsPlaced() {
		t.Error("one without an agent counts")
	}
}

// TestOfferOrder checks that offers are used in order of arrival, and that a rescinded offer is dropped (D-13).
func TestOfferOrder(t *testing.T) {
	r := newRig(t)
	r.put(`{"id":"/web","instances":1}`)
	first, second := r.offerOf("a"), r.offerOf("b")
	b := r.do(EngineEvent{Event: offers.ResourceOffers{Offers: []offers.Offer{first, second}}})
	if acc := calls[offers.Accept](b); len(acc) != 1 || acc[0].OfferIDs[0] != first.ID {
		t.Errorf("calls = %+v, want one Accept for the first offer", b.Calls)
	}
	b = &Batch{}
	third := r.offerOf("c")
	r.m.Step(r.now, EngineEvent{Event: offers.ResourceOffers{Offers: []offers.Offer{third}}}, b)
	r.m.Step(r.now, EngineEvent{Event: offers.OfferRescinded{OfferID: third.ID}}, b)
	r.m.Settle(r.now, b)
	if len(calls[offers.Accept](b))+len(calls[offers.Decline](b)) > 0 { // I8
		t.Errorf("a rescinded offer was accepted or declined: %+v", b.Calls)
	}
}

// TestLateOfferIsMatched checks that an offer is used even if it arrived during a commit that outlasted the timeout,
// and even if the next batches have no room for it.
func TestLateOfferIsMatched(t *testing.T) {
	for name, maxRows := range map[string]int{"slow commit": 1000, "slow commit and full batch": 1} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, func(c *Config) { c.MaxRows = maxRows })
			r.put(`{"id":"/web","instances":1}`)
			b := &Batch{}
			r.m.Step(r.now, EngineEvent{Event: offers.ResourceOffers{Offers: []offers.Offer{r.offerOf("a")}}}, b)
			r.m.state.PutGroup(&core.Group{ID: "/filler"})
			for more := true; more; more = r.m.HasPendingWork() {
				r.now += 4000
				r.m.Settle(r.now, b)
			}
			if len(calls[offers.Accept](b)) != 1 || len(calls[offers.Decline](b)) != 0 {
				t.Errorf("calls = %+v, want the offer to be accepted", b.Calls)
			}
		})
	}
}

// TestFairness checks that specs take turns within and across offers, that they share the launch tokens, and that a
// large backlog does not starve a small spec (D-40, D-28).
func TestFairness(t *testing.T) {
	perSpec := func(b *Batch) map[core.PathID]int {
		n := map[core.PathID]int{}
		for _, id := range launches(b) {
			name, _ := core.ParseTaskID(id)
			n[name.Spec]++
		}
		return n
	}
	t.Run("within one offer", func(t *testing.T) {
		r := newRig(t)
		r.put(`{"id":"/big","instances":50}`)
		r.put(`{"id":"/small","instances":2}`)
		if n := perSpec(r.offer("a", cpus(4)...)); n["/big"] != 2 || n["/small"] != 2 {
			t.Errorf("launches by spec = %v, want 2 for /big and 2 for /small", n)
		}
	})
	t.Run("over offers", func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.Offers.MaxInstancesPerOffer = 1 })
		for k := range 5 {
			r.put(fmt.Sprintf(`{"id":"/app%d","instances":3}`, k))
		}
		for range 3 { // three rounds: each spec once per round
			seen := map[core.PathID]int{}
			for range 5 {
				for id, n := range perSpec(r.offer("a")) {
					seen[id] += n
				}
			}
			if len(seen) != 5 {
				t.Errorf("a round served %v", seen)
			}
		}
	})
	t.Run("tokens (5.1, 7.6)", func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.LaunchTokens = 4 })
		r.put(`{"id":"/big","instances":50}`)
		r.put(`{"id":"/small","instances":2}`)
		b := r.offer("a")
		if n := perSpec(b); n["/big"] != 2 || n["/small"] != 2 {
			t.Errorf("launches by spec = %v, want 2 for /big and 2 for /small", n)
		}
		if len(calls[offers.Suppress](b)) != 1 {
			t.Error("offers were not suppressed although no launch token is available")
		}
		if n := launches(r.offer("a")); len(n) > 0 {
			t.Errorf("launched %v without tokens", n)
		}
		b = r.status(r.ids("/small")[0], "TASK_RUNNING") // returns one token
		if len(calls[offers.Revive](b)) != 1 || len(launches(r.offer("a"))) != 1 {
			t.Error("the launch token of a running instance was not released")
		}
		if b = r.wait(31 * time.Second); len(calls[offers.Revive](b)) == 0 || len(launches(r.offer("a"))) != 4 {
			t.Error("no new tokens")
		}
	})
	t.Run("a broken spec does not stop the others (D-16)", func(t *testing.T) {
		r := newRig(t)
		r.put(`{"id":"/a","constraints":[["hostname","LIKE","("]]}`)
		r.put(`{"id":"/b"}`)
		if n := perSpec(r.offer("a")); n["/b"] != 1 || n["/a"] != 0 {
			t.Errorf("launches by spec = %v, want 1 for /b and none for /a", n)
		}
	})
}
