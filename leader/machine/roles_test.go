package machine

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

// TestRegistration checks the events and calls that follow a connection to the master (D-25).
func TestRegistration(t *testing.T) {
	r := &rig{t: t, now: rigStart, agents: map[string]*core.AgentInfo{}, cfg: DefaultConfig()}
	r.m = New(r.cfg, state.New())
	r.do(Begin{Seed: 1})
	b := r.subscribe()
	if want := []string{"scheduler_registered_event"}; !slices.Equal(eventTypes(b), want) ||
		r.m.state.Connection(core.Mesos).FrameworkID != "fw" || len(b.Writes) != 1 {
		t.Errorf("first: %v, %+v", eventTypes(b), b.Writes)
	}
	if body, ok := b.Events[0].Body.(core.SchedulerRegistered); !ok || body.FrameworkID != "fw" ||
		body.Master != "http://m:5050" {
		t.Errorf("first event = %+v, want SchedulerRegistered for fw at http://m:5050", b.Events[0])
	}
	b = r.do(EngineEvent{Event: offers.Disconnected{Reason: "x"}})
	if want := []string{"scheduler_disconnected_event"}; !slices.Equal(eventTypes(b), want) ||
		r.m.state.Connection(core.Mesos).Connected {
		t.Errorf("lost: %v", eventTypes(b))
	}
	if b = r.do(EngineEvent{Event: offers.Disconnected{Reason: "x"}}); len(b.Events) > 0 {
		t.Error("a repeated disconnect published another event")
	}
	b = r.subscribe()
	if want := []string{"scheduler_reregistered_event"}; !slices.Equal(eventTypes(b), want) ||
		!r.m.state.Connection(core.Mesos).Connected {
		t.Errorf("unexpected events after reconnecting: %v", eventTypes(b))
	}
	if u := calls[offers.UpdateFramework](b); len(u) != 1 || !slices.Equal(u[0].Roles, []string{"*"}) ||
		!slices.Equal(u[0].Suppressed, []string{"*"}) || u[0].NewlySuppressed != 1 {
		t.Errorf("UpdateFramework calls = %+v, want one with role * suppressed and Quieted 1", u)
	}
	if len(calls[offers.Reconcile](b)) == 0 {
		t.Error("no reconciliation after the subscription")
	}
}

// TestDisconnected checks that a disconnect invalidates offers, that nothing is accepted while disconnected, and that
// offers are requested again after reconnecting (D-25).
func TestDisconnected(t *testing.T) {
	r := newRig(t)
	r.do(EngineEvent{Event: offers.Disconnected{Reason: "x"}})
	_, b := r.put(`{"id":"/web"}`)
	if len(b.Calls) > 0 {
		t.Errorf("calls without a connection: %+v", b.Calls)
	}
	b = r.subscribe()
	if len(calls[offers.Revive](b)) != 1 {
		t.Errorf("calls = %+v, want one Revive", b.Calls)
	}
	if len(launches(r.offer("a"))) != 1 {
		t.Error("not launched")
	}
}

// TestDemand checks that offers are suppressed when idle, and revived for new demand at most once per interval, with
// one repetition (D-40, D-43).
func TestDemand(t *testing.T) {
	revives := func(b *Batch) int { return len(calls[offers.Revive](b)) }
	t.Run("idle: suppressed; waiting: revived; served: suppressed", func(t *testing.T) {
		r := newRig(t)
		_, b := r.put(`{"id":"/web"}`)
		if v := calls[offers.Revive](b); len(v) != 1 || !slices.Equal(v[0].Roles, []string{"*"}) {
			t.Errorf("calls = %+v, want one Revive for role *", b.Calls)
		}
		b = r.offer("a")
		if v := calls[offers.Suppress](b); len(v) != 1 || !slices.Equal(v[0].Roles, []string{"*"}) {
			t.Errorf("calls = %+v, want one Suppress for role *", b.Calls)
		}
	})
	t.Run("newer demand, coalesced", func(t *testing.T) {
		r := newRig(t)
		r.put(`{"id":"/web"}`)
		n := 0
		for k := range 2 * reviveBurst {
			_, b := r.put(fmt.Sprintf(`{"id":"/a%d"}`, k))
			n += revives(b)
		}
		if n != reviveBurst-1 {
			t.Errorf("%d more revives in a row", n)
		}
		if n = revives(r.wait(1100 * time.Millisecond)); n != 1 {
			t.Errorf("%d revives after it", n)
		}
		if n = revives(r.wait(2 * time.Second)); n != 1 {
			t.Errorf("%d repetitions", n)
		}
		if n = revives(r.wait(time.Minute)); n != 0 {
			t.Errorf("got %d more revives although nothing changed, want 0", n)
		}
	})
	t.Run("a re-scheduled instance is new demand (D-43)", func(t *testing.T) {
		r := newRig(t)
		ids := r.deployRunning(`{"id":"/web","instances":2}`)
		r.force(`{"id":"/web","instances":3}`)
		r.wait(time.Minute)
		if n := revives(r.status(ids[0], "TASK_KILLED")); n != 1 {
			t.Errorf("%d revives", n)
		}
	})
	t.Run("a deleted instance is no demand (D-43)", func(t *testing.T) {
		r := newRig(t)
		r.put(`{"id":"/web"}`)
		_, b := r.change(core.Change{Remove: []core.PathID{"/web"}, Force: true})
		b.add(r.wait(time.Minute))
		if len(calls[offers.Suppress](b)) != 1 || revives(b) != 0 {
			t.Errorf("calls = %+v, want one Suppress and no Revive", b.Calls)
		}
	})
	t.Run("all wait for a delay: suppressed until it is over", func(t *testing.T) {
		r := newRig(t)
		id := r.deployRunning(`{"id":"/web","backoffSeconds":60}`)[0]
		b := r.status(id, "TASK_FAILED")
		b.add(r.wait(59 * time.Second))
		if revives(b) != 0 {
			t.Errorf("calls = %+v, want no Revive", b.Calls)
		}
		if n := revives(r.wait(2 * time.Second)); n != 1 {
			t.Errorf("%d revives", n)
		}
	})
	t.Run("an app that always fails gets offers when its delay is over, also while another one waits for ever",
		func(t *testing.T) {
			r := newRig(t)
			r.put(`{"id":"/large","cpus":1000}`)
			r.put(`{"id":"/web","backoffSeconds":1,"backoffFactor":1}`)
			r.offer("a")
			id := r.ids("/web")[0]
			for round := range 4 * reviveBurst {
				b := r.status(id, "TASK_FAILED")
				if revives(b) != 0 {
					t.Errorf("round %d: offers before the end of the delay", round)
				}
				if revives(r.wait(time.Second)) == 0 || len(launches(r.offer("a"))) != 1 {
					t.Fatalf("round %d: the launch was not retried after the delay", round)
				}
			}
		})
	t.Run("never suppressed where the flag says so (5.8.6)", func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.SuppressOffers = false })
		b := r.offer("a")
		if d := calls[offers.Decline](b); len(d) != 1 || d[0].RefuseSeconds == nil || *d[0].RefuseSeconds != 120 ||
			len(calls[offers.Suppress](b)) > 0 {
			t.Errorf("calls = %+v, want one Decline for 120 seconds and no Suppress", b.Calls)
		}
	})
}

// TestRolesOfATerm checks that a term subscribes with the server's role and the roles of all specs and instances. This
// includes an instance whose spec has since changed its role.
func TestRolesOfATerm(t *testing.T) {
	r := newRig(t)
	id := r.resident(db)
	r.status(id, "TASK_KILLED")
	other := testApp(t, `{"id":"/db",`+volume+`}`)
	other.Role = "new"
	r.change(core.Change{Put: []core.RunSpec{other}, Force: true})
	u := calls[offers.UpdateFramework](r.crash())
	if len(u) != 1 || !slices.Equal(u[0].Roles, []string{"*", "db", "new"}) ||
		!slices.Equal(u[0].Suppressed, []string{"*", "new"}) {
		t.Errorf("UpdateFramework calls = %+v, want one with roles [* db new] and [* new] suppressed", u)
	}
}

// TestRoles checks that a new role is added with UPDATE_FRAMEWORK, and removed after 10 minutes without use (D-43).
func TestRoles(t *testing.T) {
	r := newRig(t)
	_, b := r.put(`{"id":"/dev/web","role":"dev"}`)
	if u := calls[offers.UpdateFramework](b); len(u) != 1 || !slices.Equal(u[0].Roles, []string{"*", "dev"}) ||
		!slices.Equal(u[0].Suppressed, []string{"*"}) {
		t.Fatalf("calls = %+v, want one UpdateFramework with roles [* dev] and * suppressed", b.Calls)
	}
	if b = r.offer("a"); len(launches(b)) != 0 {
		t.Error("launched on an offer of another role")
	}
	if s := r.m.state.Stats("/dev/web"); s != nil && s.Processed > 0 { // offers for other roles are not counted
		t.Errorf("offer statistics = %+v, want no processed offers", s)
	}
	o := r.offerOf("a")
	o.Role = "dev"
	b = r.do(EngineEvent{Event: offers.ResourceOffers{Offers: []offers.Offer{o}}})
	if len(launches(b)) != 1 {
		t.Fatal("not launched")
	}
	id := r.ids("/dev/web")[0]
	r.status(id, "TASK_RUNNING")
	if b = r.wait(time.Hour); len(calls[offers.UpdateFramework](b)) > 0 {
		t.Error("a role that is in use was removed from the framework")
	}
	r.change(core.Change{Remove: []core.PathID{"/dev/web"}})
	r.status(id, "TASK_KILLED")
	if b = r.wait(9 * time.Minute); len(calls[offers.UpdateFramework](b)) > 0 {
		t.Error("the role was removed from the framework too early")
	}
	b = r.wait(3 * time.Minute)
	if u := calls[offers.UpdateFramework](b); len(u) != 1 || !slices.Equal(u[0].Roles, []string{"*"}) {
		t.Errorf("UpdateFramework calls = %+v, want one with only role *", u)
	}
}

// TestRejectedRole checks that a rejected role is dropped and retried after 5 minutes. Its specs report why they wait,
// and other specs are unaffected (D-49).
func TestRejectedRole(t *testing.T) {
	r := newRig(t)
	r.put(`{"id":"/dev/web","role":"dev"}`)
	b := r.do(EngineEvent{Event: offers.RoleRejected{Roles: []string{"dev"}, Message: "not authorized"}})
	if u := calls[offers.UpdateFramework](b); len(u) != 1 || !slices.Equal(u[0].Roles, []string{"*"}) {
		t.Fatalf("calls = %+v, want one UpdateFramework with only role *", b.Calls)
	}
	if why, refused := r.m.state.RoleRejection("dev"); !refused || why != "not authorized" {
		t.Errorf("rejection of role dev = %q, want \"not authorized\"", why)
	}
	r.put(`{"id":"/web"}`)
	if len(launches(r.offer("a"))) != 1 {
		t.Error("other roles are held up")
	}
	if b = r.wait(299 * time.Second); len(calls[offers.UpdateFramework](b)) > 0 {
		t.Errorf("the framework update was retried too early")
	}
	b = r.wait(2 * time.Second)
	if u := calls[offers.UpdateFramework](b); len(u) != 1 || !slices.Equal(u[0].Roles, []string{"*", "dev"}) ||
		len(u[0].Suppressed) != 1 {
		t.Errorf("UpdateFramework calls = %+v, want one with roles [* dev] and one of them suppressed", u)
	}
	if _, refused := r.m.state.RoleRejection("dev"); refused {
		t.Error("still marked")
	}
	b = r.do(EngineEvent{Event: offers.RoleRejected{Roles: []string{"dev"}}})
	if u := calls[offers.UpdateFramework](b); len(u) != 1 || !slices.Equal(u[0].Roles, []string{"*"}) {
		t.Errorf("updates after another rejection = %+v, want one with only the role *", u)
	}
}

// TestInverseOffersAndMessages checks that inverse offers are declined and that executor messages become events
// (Appendix C).
func TestInverseOffersAndMessages(t *testing.T) {
	r := newRig(t)
	b := r.do(EngineEvent{Event: offers.InverseOffers{IDs: []string{"i1"}}})
	if d := calls[offers.DeclineInverse](b); len(d) != 1 || !slices.Equal(d[0].IDs, []string{"i1"}) {
		t.Errorf("calls = %+v, want one DeclineInverse for i1", b.Calls)
	}
	b = r.do(EngineEvent{Event: offers.Message{AgentID: "S", ExecutorID: "e", Data: []byte{1, 0xff}}})
	if m, ok := b.Events[0].Body.(core.FrameworkMessage); !ok || !slices.Equal(m.Message, []int8{1, -1}) {
		t.Errorf("events = %+v, want a FrameworkMessage with bytes [1 -1]", b.Events)
	}
}
