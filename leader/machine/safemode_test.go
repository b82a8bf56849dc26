package machine

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/offers"
)

// safeModes lists the engine and the cause of each active safe mode.
func (r *rig) safeModes() string {
	var out []string
	for _, s := range r.m.state.SafeModes() {
		out = append(out, s.Engine.String()+" "+string(s.Cause))
	}
	return strings.Join(out, ", ")
}

func (r *rig) wantSafeModes(want string) {
	r.t.Helper()
	if got := r.safeModes(); got != want {
		r.t.Fatalf("safe modes are %q, want %q", got, want)
	}
}

// connectToWrongMaster connects to a master that reports every task of the spec as unknown.
func (r *rig) connectToWrongMaster(spec core.PathID) {
	r.register()
	r.reportUnknown(spec)
}

func (r *rig) reportUnknown(spec core.PathID) (b *Batch) {
	for _, id := range r.ids(spec) {
		b = r.status(id, "TASK_UNKNOWN", reason("RECONCILIATION"))
	}
	return b
}

// A master's first offers often arrive in the same batch as the registration. They are used without waiting for another
// event (I11).
func TestOfferWithTheRegistration(t *testing.T) {
	for name, before := range map[string]string{"no tasks yet": `{"id":"/web","instances":0}`, "tasks": `{"id":"/web"}`} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.deployRunning(before)
			r.reload()
			r.put(`{"id":"/new"}`)
			r.m.Step(r.now, EngineEvent{Event: offers.Subscribed{FrameworkID: "fw"}}, &Batch{})
			if b := r.offer("a"); len(launches(b)) != 1 {
				t.Errorf("calls: %+v", b.Calls)
			}
		})
	}
}

// TestWrongMaster checks that a server connected to the wrong cluster launches and expunges nothing. Its state is
// unchanged when it reconnects to the right cluster.
func TestWrongMaster(t *testing.T) {
	r := newRig(t)
	before := fmt.Sprint(r.deployRunning(`{"id":"/web","instances":14}`))
	r.connectToWrongMaster("/web")
	r.put(`{"id":"/new"}`)
	for range 200 { // 20 minutes, which covers every retry and timeout
		if b := r.offer("other"); len(launches(b)) > 0 {
			t.Fatal("a task was launched although the master knows none of the agents")
		}
		r.reportUnknown("/web")
		if b := r.wait(6 * time.Second); len(launches(b))+len(kills(b)) > 0 {
			t.Fatalf("calls = %v, want no launches or kills", b.Calls)
		}
	}
	if got := r.safeModes(); got != "mesos wrong-cluster" {
		t.Errorf("safe modes: %q", got)
	}
	if c := r.m.state.Counts("/web"); fmt.Sprint(r.ids("/web")) != before || c.Running != 14 {
		t.Errorf("counts = %+v, want the same 14 instances still running", c)
	}
	r.register()
	r.status(r.ids("/web")[0], "TASK_RUNNING", reason("RECONCILIATION"))
	if r.safeModes() != "" {
		t.Error("safe mode is still active although the master recognizes the framework")
	}
	if b := r.offer("a"); len(launches(b)) != 1 || fmt.Sprint(r.ids("/web")) != before {
		t.Errorf("%d launches, want that of /new alone", len(launches(b)))
	}
}

// TestSafeModeEnds checks the three ways to leave safe mode. A stored agent makes an offer, even if it only holds
// volumes. An operator ends it, after which unknown tasks are relaunched. Or the master registers the server as a new
// framework.
func TestSafeModeEnds(t *testing.T) {
	t.Run("a known agent offers", func(t *testing.T) {
		r := newRig(t)
		r.deployRunning(`{"id":"/web"}`)
		r.connectToWrongMaster("/web")
		r.put(`{"id":"/new"}`)
		r.wait(10 * time.Second)
		if b := r.offer("a"); len(launches(b)) != 1 {
			t.Errorf("calls = %v, want 1 launch", b.Calls)
		}
	})
	t.Run("somebody says so", func(t *testing.T) {
		r := newRig(t)
		r.deployRunning(`{"id":"/web","instances":2}`)
		r.connectToWrongMaster("/web")
		r.wait(20 * time.Second)
		r.mustRequest(LeaveSafeMode{})
		r.reportUnknown("/web")
		if b := r.offer("other"); len(launches(b)) != 2 {
			t.Errorf("calls = %v, want 2 launches", b.Calls)
		}
	})
	t.Run("a new framework", func(t *testing.T) {
		r := newRig(t)
		r.deployRunning(`{"id":"/web"}`)
		r.do(EngineEvent{Event: offers.Subscribed{FrameworkID: "fw2", MasterURL: "http://m:5050"}})
		r.wait(20 * time.Second)
		r.reportUnknown("/web")
		if b := r.offer("other"); len(launches(b)) != 1 {
			t.Errorf("calls = %v, want 1 launch", b.Calls)
		}
	})
	t.Run("an empty state", func(t *testing.T) {
		r := newRig(t)
		r.put(`{"id":"/web"}`)
		r.register()
		if b := r.offer("a"); len(launches(b)) != 1 {
			t.Errorf("calls = %v, want 1 launch", b.Calls)
		}
	})
}

// TestMassLoss checks that nothing is replaced when more than half of all instances, and at least MassLossMin, are lost
// within a minute. Replacement resumes when most return or an operator ends safe mode. Smaller or slower losses are
// replaced as usual.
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
			ids := r.deployOnTwoAgents(fmt.Sprintf(`{"id":"/web","instances":%d}`, c.all))
			var tasks []core.TaskID
			for _, id := range ids[:c.lost] {
				tasks = append(tasks, r.get(id).Tasks[0].ID)
				r.status(id, "TASK_UNREACHABLE")
				r.wait(c.apart)
			}
			safe := r.safeModes() != ""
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
			if safe := r.safeModes() != ""; safe || len(launches(r.offer("b"))) > 0 ||
				fmt.Sprint(r.ids("/web")) != fmt.Sprint(ids) {
				t.Errorf("safe mode %v, %d of %d are the same", safe, r.m.state.Counts("/web").Running, c.all)
			}
		})
	}
}

// TestMassLossAmongReplacements checks that the replacements of the first lost instances neither hide a mass loss nor
// end it. The return of the lost tasks ends it, including the return of those that were replaced.
func TestMassLossAmongReplacements(t *testing.T) {
	for _, runFirst := range []bool{true, false} {
		r := newRig(t)
		ids := r.deployOnTwoAgents(`{"id":"/web","instances":40,"backoffSeconds":0}`)
		tasks := r.makeUnreachable(ids[:20])
		r.wait(time.Second)
		if n := len(r.offerUntilUnused("b")); n != 20 {
			t.Fatalf("%d replacements", n)
		}
		if runFirst {
			r.launchAndRun("/web", "b")
		}
		r.makeUnreachable(ids[20:30])
		r.launchAndRun("/web", "b")
		r.wantSafeModes("mesos mass-loss")
		if c := r.m.state.Counts("/web"); c.Running != 30 {
			t.Fatalf("running first %v: %+v", runFirst, c)
		}
		r.report(tasks[:10], "TASK_RUNNING")
		r.wantSafeModes("")
	}
}

// TestMassLossOverFailover checks that a new leader continues the count of lost instances, stays in safe mode, and does
// not enter a safe mode again that has ended.
func TestMassLossOverFailover(t *testing.T) {
	for name, c := range map[string]struct {
		before, after int // instances that are lost before and after the failover
		then          func(*rig)
		want          string
	}{
		"in safe mode":      {30, 0, func(r *rig) { r.wait(4 * time.Minute) }, "mesos mass-loss"},
		"after the timeout": {30, 0, func(r *rig) { r.wait(5 * time.Minute) }, ""},
		"amid the loss":     {15, 15, func(*rig) {}, "mesos mass-loss"},
		"long after a part": {15, 15, func(r *rig) { r.wait(time.Hour) }, ""},
		"after it ended":    {30, 0, func(r *rig) { r.mustRequest(LeaveSafeMode{}) }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			ids := r.deployOnTwoAgents(`{"id":"/web","instances":40,"backoffSeconds":0,` +
				`"unreachableStrategy":{"inactiveAfterSeconds":9000,"expungeAfterSeconds":9000}}`)
			tasks := r.makeUnreachable(ids[:c.before])
			c.then(r)
			r.crash()
			tasks = append(tasks, r.makeUnreachable(ids[c.before:][:c.after])...)
			r.wantSafeModes(c.want)
			r.report(tasks, "TASK_RUNNING")
			r.crash()
			r.wantSafeModes("")
		})
	}
}

// An upgrade continues in a mass loss. It stops the unreachable instances last, because they may still be serving.
func TestUpgradeInMassLoss(t *testing.T) {
	r := newRig(t)
	r.resident(db)
	for _, id := range r.deployOnTwoAgents(`{"id":"/web","instances":30}`) {
		r.status(id, "TASK_UNREACHABLE")
	}
	before := r.ids("/web")
	_, b := r.change(core.Change{Restart: []core.PathID{"/db", "/web"}})
	r.wantKills(len(kills(b)), 1)
	r.wantKills(len(kills(r.status(before[0], "TASK_RUNNING"))), 0)
	r.wantSafeModes("mesos mass-loss")
	r.launchAndRun("/web", "b")
	if goal := r.get(before[1]).Goal; goal != core.GoalDecommissioned {
		t.Errorf("goal of a replaced instance = %v, want Decommissioned", goal)
	}
}

// A master cannot be expected to know a machine that was replaced. Neither a volume nor an unreachable task on such a
// machine makes it a wrong cluster.
func TestReplacedMachineIsNotAWrongCluster(t *testing.T) {
	for name, prepare := range map[string]func(*rig, core.InstanceID){
		"volume of a suspended app": func(r *rig, id core.InstanceID) {
			spec, _ := r.m.state.Spec("/db")
			r.change(core.Change{Put: []core.RunSpec{spec.WithInstances(0)}})
			r.status(id, "TASK_KILLED")
		},
		"volume of a failed task": func(r *rig, id core.InstanceID) { r.status(id, "TASK_FAILED") },
		"unreachable task":        func(r *rig, id core.InstanceID) { r.status(id, "TASK_UNREACHABLE") },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			prepare(r, r.resident(db))
			r.reload()
			r.connectToWrongMaster("/db")
			r.wait(time.Minute)
			r.wantSafeModes("")
			r.put(`{"id":"/new"}`)
			r.replacement("new-machine")
		})
	}
}

// The timeout of a mass loss does not end the safe mode for a wrong cluster, and the operator's decision is final
// however many tasks the master does not know.
func TestWrongClusterWaitsForOperator(t *testing.T) {
	for _, wait := range []time.Duration{6 * time.Second, time.Hour} {
		r := newRig(t)
		r.deployRunning(`{"id":"/web","instances":30}`)
		r.connectToWrongMaster("/web")
		r.wait(wait)
		r.reportUnknown("/web")
		r.wantSafeModes("mesos wrong-cluster")
		r.mustRequest(LeaveSafeMode{})
		r.reportUnknown("/web")
		r.wait(15 * time.Second)
		r.reportUnknown("/web")
		r.wantSafeModes("")
		if n := len(r.offerUntilUnused("other")); n != 30 {
			t.Errorf("after %v: %d launches, want 30", wait, n)
		}
	}
}

func TestRecoveredAgentConfirmsARestartedMaster(t *testing.T) {
	r := newRig(t)
	r.deployRunning(`{"id":"/web"}`)
	r.do(EngineEvent{Event: offers.Subscribed{FrameworkID: "fw", MasterURL: "current"}})
	r.do(EngineEvent{Event: offers.KnownAgents{MasterURL: "current", IDs: map[string]bool{"S-other": true}}})
	r.do(EngineEvent{Event: offers.KnownAgents{MasterURL: "previous", IDs: map[string]bool{"S-a": true}}})
	r.wait(10 * time.Second)
	r.wantSafeModes("mesos wrong-cluster")
	r.do(EngineEvent{Event: offers.KnownAgents{MasterURL: "current", IDs: map[string]bool{"S-a": true}}})
	r.wantSafeModes("")
}
