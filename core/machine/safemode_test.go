package machine

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"stadion/core"
	"stadion/offers"
)

// elsewhere connects with a master that knows none of the tasks, and answers for each that it does not.
func (r *rig) elsewhere(spec core.PathID) {
	r.register()
	r.unknown(spec)
}

func (r *rig) unknown(spec core.PathID) (b *Batch) {
	for _, id := range r.ids(spec) {
		b = r.status(id, "TASK_UNKNOWN", reason("RECONCILIATION"))
	}
	return b
}

// I11: the first offers of a master often come in one batch with its registration. They do not wait for another event.
func TestOfferWithTheRegistration(t *testing.T) {
	for name, before := range map[string]string{"no tasks yet": `{"id":"/web","instances":0}`, "tasks": `{"id":"/web"}`} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.running(before)
			r.reload()
			r.put(`{"id":"/new"}`)
			r.m.Step(r.now, EngineEvent{Event: offers.Subscribed{FrameworkID: "fw"}}, &Batch{})
			if b := r.offer("a"); len(launches(b)) != 1 {
				t.Errorf("calls: %+v", b.Calls)
			}
		})
	}
}

// TestWrongMaster: a server that is pointed at another cluster starts nothing there and gives nothing up, whatever the
// other master says, and back at the right one everything is as it was.
func TestWrongMaster(t *testing.T) {
	r := newRig(t)
	before := fmt.Sprint(r.running(`{"id":"/web","instances":14}`))
	r.elsewhere("/web")
	r.put(`{"id":"/new"}`)
	for range 200 { // 20 min, through every retry and time-out
		if b := r.offer("other"); len(launches(b)) > 0 {
			t.Fatal("it launches on a master that knows none of its agents")
		}
		r.unknown("/web")
		if b := r.wait(6 * time.Second); len(launches(b))+len(kills(b)) > 0 {
			t.Fatalf("%v", b.Calls)
		}
	}
	if mode, on := r.m.st.SafeMode(); !on || mode.Reason == "" {
		t.Error("nobody is told")
	}
	if c := r.m.st.Counts("/web"); fmt.Sprint(r.ids("/web")) != before || c.Running != 14 {
		t.Errorf("given up: %+v", c)
	}
	r.register()
	r.status(r.ids("/web")[0], "TASK_RUNNING", reason("RECONCILIATION"))
	if _, on := r.m.st.SafeMode(); on {
		t.Error("the master knows us, and safe mode goes on")
	}
	if b := r.offer("a"); len(launches(b)) != 1 || fmt.Sprint(r.ids("/web")) != before {
		t.Errorf("%d launches, want that of /new alone", len(launches(b)))
	}
}

// TestSafeModeEnds: by an agent that the state names, also where it only holds volumes; by a command, after which what
// the master does not know is launched anew; and by a master that has taken us as a new framework.
func TestSafeModeEnds(t *testing.T) {
	t.Run("a known agent offers", func(t *testing.T) {
		r := newRig(t)
		r.running(`{"id":"/web"}`)
		r.elsewhere("/web")
		r.put(`{"id":"/new"}`)
		r.wait(10 * time.Second)
		if b := r.offer("a"); len(launches(b)) != 1 {
			t.Errorf("%v", b.Calls)
		}
	})
	t.Run("somebody says so", func(t *testing.T) {
		r := newRig(t)
		r.running(`{"id":"/web","instances":2}`)
		r.elsewhere("/web")
		r.wait(20 * time.Second)
		r.request(LeaveSafeMode{})
		r.unknown("/web")
		if b := r.offer("other"); len(launches(b)) != 2 {
			t.Errorf("%v", b.Calls)
		}
	})
	t.Run("a new framework", func(t *testing.T) {
		r := newRig(t)
		r.running(`{"id":"/web"}`)
		r.do(EngineEvent{Event: offers.Subscribed{FrameworkID: "fw2", MasterURL: "http://m:5050"}})
		r.wait(20 * time.Second)
		r.unknown("/web")
		if b := r.offer("other"); len(launches(b)) != 1 {
			t.Errorf("%v", b.Calls)
		}
	})
	t.Run("an empty state", func(t *testing.T) {
		r := newRig(t)
		r.put(`{"id":"/web"}`)
		r.register()
		if b := r.offer("a"); len(launches(b)) != 1 {
			t.Errorf("%v", b.Calls)
		}
	})
}

// TestMassLoss: when more than half of all instances, and at least MassLossMin, vanish within a minute, nothing is
// replaced until most are back or somebody says so. Fewer are replaced as ever, and so are as many over a longer time.
func TestMassLoss(t *testing.T) {
	for name, c := range map[string]struct {
		all, lost int
		apart     time.Duration
		safe      bool
	}{
		"more than half":         {39, 20, 0, true},
		"half":                   {40, 20, 0, false},
		"too few to matter":      {19, 19, 0, false},
		"one after the other":    {39, 20, 4 * time.Second, false},
		"all, within the minute": {30, 30, 2 * time.Second, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			ids := r.running(fmt.Sprintf(`{"id":"/web","instances":%d}`, c.all))
			var tasks []core.TaskID
			for _, id := range ids[:c.lost] {
				tasks = append(tasks, r.get(id).Tasks[0].ID)
				r.status(id, "TASK_UNREACHABLE")
				r.wait(c.apart)
			}
			_, safe := r.m.st.SafeMode()
			if n := len(launches(r.offer("b"))); safe != c.safe || safe == (n > 0) {
				t.Fatalf("safe mode %v, %d launches", safe, n)
			}
			if !safe {
				return
			}
			for _, task := range tasks {
				r.do(EngineEvent{Event: offers.StatusUpdate{TaskID: task, AgentID: "a-0", State: "TASK_RUNNING",
					Timestamp: r.now}})
			}
			if _, safe := r.m.st.SafeMode(); safe || len(launches(r.offer("b"))) > 0 ||
				fmt.Sprint(r.ids("/web")) != fmt.Sprint(ids) {
				t.Errorf("safe mode %v, %d of %d are the same", safe, r.m.st.Counts("/web").Running, c.all)
			}
		})
	}
}

// TestMassLossAmongReplacements: what was launched in the place of the first lost instances neither hides the loss nor
// ends safe mode. Their own return does, also that of tasks which were given up.
func TestMassLossAmongReplacements(t *testing.T) {
	for _, lostAs := range []string{"TASK_UNREACHABLE", "TASK_GONE"} {
		for _, runFirst := range []bool{true, false} {
			r := newRig(t)
			ids := r.running(`{"id":"/web","instances":40,"backoffSeconds":0}`)
			var tasks []core.TaskID
			lose := func(ids []core.InstanceID) {
				for _, id := range ids {
					tasks = append(tasks, r.get(id).Tasks[0].ID)
					r.status(id, lostAs)
				}
			}
			lose(ids[:20])
			r.wait(time.Second)
			if n := len(launches(r.offer("b"))); n != 20 {
				t.Fatalf("%s: %d replacements", lostAs, n)
			}
			if runFirst {
				r.up("/web", "b")
			}
			lose(ids[20:30])
			r.up("/web", "b")
			if _, safe := r.m.st.SafeMode(); !safe || r.m.st.Counts("/web").Running != 30 {
				t.Fatalf("%s, running first %v: safe mode %v, %+v", lostAs, runFirst, safe, r.m.st.Counts("/web"))
			}
			if first, _ := r.m.st.SafeMode(); lostAs == "TASK_GONE" {
				r.crash()
				if next, _ := r.m.st.SafeMode(); next.Reason != first.Reason {
					t.Errorf("the next leader says %q, not %q", next.Reason, first.Reason)
				}
				tasks = tasks[20:] // it knows no others
			}
			for _, task := range tasks[:10] {
				r.do(EngineEvent{Event: offers.StatusUpdate{TaskID: task, State: "TASK_RUNNING", Timestamp: r.now}})
			}
			if _, safe := r.m.st.SafeMode(); safe {
				t.Errorf("%s, running first %v: still in safe mode when half is there", lostAs, runFirst)
			}
		}
	}
}

// TestMassLossOverFailover: what cuts off many agents may well end the leader too. The next one goes on counting, stays
// in safe mode however long ago it began, and does not begin again what somebody has ended.
func TestMassLossOverFailover(t *testing.T) {
	for name, c := range map[string]struct {
		before, after int // instances that are lost around the failover
		then          func(*rig)
		safe          bool
	}{
		"in safe mode":      {30, 0, func(r *rig) { r.wait(time.Hour) }, true},
		"amid the loss":     {15, 15, func(*rig) {}, true},
		"long after a part": {15, 15, func(r *rig) { r.wait(time.Hour) }, false},
		"after it ended":    {30, 0, func(r *rig) { r.request(LeaveSafeMode{}) }, false},
	} {
		for _, lostAs := range []string{"TASK_UNREACHABLE", "TASK_GONE"} {
			r := newRig(t)
			ids := r.running(`{"id":"/web","instances":40,"backoffSeconds":0,` +
				`"unreachableStrategy":{"inactiveAfterSeconds":9000,"expungeAfterSeconds":9000}}`)
			for _, id := range ids[:c.before] {
				r.status(id, lostAs)
			}
			c.then(r)
			r.crash()
			for _, id := range ids[c.before:][:c.after] {
				r.status(id, lostAs)
			}
			r.put(`{"id":"/other"}`)
			_, safe := r.m.st.SafeMode()
			if n := len(launches(r.offer("b"))); safe != c.safe || safe == (n > 0) {
				t.Fatalf("%s, %s: safe mode %v, %d launches", name, lostAs, safe, n)
			}
			if !safe {
				continue
			}
			for _, id := range ids[:30] {
				r.status(id, "TASK_RUNNING")
			}
			r.crash()
			if _, safe := r.m.st.SafeMode(); safe {
				t.Errorf("%s, %s: in safe mode when all are back", name, lostAs)
			}
		}
	}
}

// TestNoUpgradeInMassLoss: what survived is not stopped for replacements that could not be launched.
func TestNoUpgradeInMassLoss(t *testing.T) {
	r := newRig(t)
	r.resident(db)
	for _, id := range r.running(`{"id":"/web","instances":30}`) {
		r.status(id, "TASK_UNREACHABLE")
	}
	before := r.ids("/web")
	_, b := r.change(core.Change{Restart: []core.PathID{"/db", "/web"}})
	if now := r.ids("/web"); !slices.Equal(now, before) {
		t.Errorf("%d instances beside the %d that are not stopped", len(now)-len(before), len(before))
	}
	if b.add(r.wait(time.Minute)); len(kills(b)) > 0 || r.explain("/db").WaitingFor != "safe-mode" {
		t.Errorf("kills %v; %s", kills(b), r.explain("/db").Text)
	}
	if _, b, _ = r.request(LeaveSafeMode{}); !slices.Contains(kills(b), r.get(r.ids("/db")[0]).Tasks[0].ID) {
		t.Errorf("kills afterwards: %v", kills(b))
	}
}
