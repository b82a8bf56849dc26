package capacity

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/leader/machine"
	"stadion/marathonapi/types"
	"stadion/offers"
)

// idleWait is long enough for an unused agent to become idle.
const idleWait = idleAfter + minInterval

func operatorDrain(a *simulatedAgent) machine.BeginDrain {
	return machine.BeginDrain{Drain: core.Drain{AgentID: a.ID, By: core.Author{User: "alice"}}}
}

// The rule's limits determine the count.
func TestRuleLimits(t *testing.T) {
	for name, c := range map[string]struct {
		rule         string
		busy, unused int
		backlog      string
		want, reason string
	}{
		"within limits":       {"minIdle: 1, maxIdle: 2", 1, 2, "", "none 0", "No change is needed."},
		"minIdle":             {"minIdle: 3, maxIdle: 5", 1, 1, "", "up 2", "1 agent is unused, and minIdle is 3."},
		"minSize":             {"minSize: 4", 1, 0, "", "up 3", "below minSize (4)"},
		"backlog and minIdle": {"minIdle: 2", 1, 0, `{"id":"/a","instances":4}`, "up 3", "need 1 more agent."},
		"maxSize":             {"maxSize: 3", 1, 0, `{"id":"/a","instances":20}`, "up 2", "5 more agents. The size is limited"},
		"at maxSize":          {"maxSize: 1", 1, 0, `{"id":"/a"}`, "none 0", "limited by maxSize (1)"},
		"maxIdle":             {"maxIdle: 2", 1, 5, "", "down 3", "3 agents are idle"},
		"down to minSize":     {"minSize: 4", 1, 5, "", "down 2", ""},
		"above maxSize":       {"minIdle: 9, maxSize: 2", 1, 5, "", "down 4", ""},
		"many idle agents":    {"", 0, maxRemovals + 1, "", "down 100", ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, "m: {"+c.rule+"}")
			r.addAgent("without-rule", 0.5)
			for range c.busy {
				r.addBusyAgent("m", 4)
			}
			for range c.unused {
				r.addAgent("m", 4)
			}
			if c.backlog != "" {
				r.deploy(c.backlog)
			}
			r.runFor(idleWait)
			if got := r.checkSignals(c.want)[0].Reason; !strings.Contains(got, c.reason) {
				t.Errorf("Reason = %q, want it to contain %q", got, c.reason)
			}
		})
	}
}

// Only an agent that has run nothing for 10 minutes is recommended for removal.
func TestOnlyIdleAgentsAreRemoved(t *testing.T) {
	r := newRig(t, "m: {}")
	idle := r.addAgent("m", 4, "use", "none")
	r.addAgent("m", 4, "use", "app")
	r.addAgent("m", 4, "use", "resident")
	r.addAgent("m", 4).Used = core.Resources{CPUs: 0.01} // a task of another framework
	r.addAgent("m", 4).Unreachable = true
	r.addAgent("m", 4).Closed = true
	foreignVolume := r.addAgent("m", 4)
	foreignVolume.Resources = append(foreignVolume.Resources,
		offers.Resource{Name: "disk", Value: 1, Disk: &offers.DiskInfo{PersistenceID: "v"}})
	r.deploy(`{"id":"/a","constraints":[["use","IS","app"]]}`,
		`{"id":"/db","constraints":[["use","IS","resident"]],"container":{"volumes":[
			{"containerPath":"data","mode":"RW","persistent":{"type":"root","size":10}}]}}`)
	r.runFor(idleAfter)
	r.checkSignals("none 0")
	r.runFor(3 * minInterval)
	if s := r.checkSignals("down 1")[0]; !slices.Equal(s.Agents, []string{idle.Host}) || s.Idle != 1 {
		t.Errorf("signal = %+v, want the removal of %s", s, idle.Host)
	}
	r.checkDrained(idle)
}

// A run that starts and finishes between two rounds restarts the idle time.
func TestShortRunCountsAsUse(t *testing.T) {
	r := newRig(t, "m: {}")
	a := r.addAgent("m", 4)
	r.runFor(idleAfter / 2)
	r.startRuns(1)
	r.sendOffers()
	r.terminateTasks(a, core.TaskFinished)
	r.runFor(idleAfter)
	r.checkSignals("none 0")
	r.runFor(minInterval)
	r.checkSignals("down 1")
}

// A recommended agent gets no launches until the cooldown ends, even across a failover.
func TestRemovalLastsForTheCooldown(t *testing.T) {
	r := newRig(t, "m: {coolDownSeconds: 300}")
	a := r.addAgent("m", 4)
	r.runFor(idleWait)
	r.checkSignals("down 1")
	r.runFor(100 * time.Second)
	r.replaceController()
	r.runFor(minInterval)
	r.checkSignals("down 1")

	r.deploy(`{"id":"/a"}`)
	r.runFor(190 * time.Second)
	r.checkSignals("up 1")
	if r.checkDrained(a); len(a.tasks) > 0 {
		t.Errorf("the drained agent has %d tasks, want none", len(a.tasks))
	}
	r.runFor(2 * minInterval)
	r.checkSignals("none 0")
	if r.checkDrained(); len(a.tasks) != 1 {
		t.Errorf("the agent has %d tasks after the cooldown, want 1", len(a.tasks))
	}
}

// No agent is removed within a cooldown after more agents were recommended.
func TestNoRemovalSoonAfterGrowth(t *testing.T) {
	r := newRig(t, "m: {minSize: 1, coolDownSeconds: 900}")
	r.runFor(minInterval)
	r.checkSignals("up 1")
	r.addAgent("m", 4)
	r.addAgent("m", 4)
	r.runFor(900*time.Second - minInterval)
	r.checkSignals("none 0")
	r.runFor(minInterval)
	r.checkSignals("down 1")
}

// The controller never ends an operator's drain, whether it began before or during the controller's own.
func TestOperatorDrainsRemain(t *testing.T) {
	r := newRig(t, "m: {coolDownSeconds: 60}")
	before, during, own := r.addAgent("m", 4), r.addAgent("m", 4), r.addAgent("m", 4)
	r.mustSubmit(operatorDrain(before))
	r.runFor(idleWait)
	r.checkSignals("down 2")
	r.mustSubmit(operatorDrain(during))
	r.replaceController()
	r.runFor(minInterval)
	if got := r.checkSignals("down 1")[0].AgentIDs; !slices.Equal(got, []string{own.ID}) {
		t.Errorf("AgentIDs = %v, want only %s", got, own.ID)
	}
	r.runFor(2 * time.Minute)
	r.checkDrained(before, during)

	if _, err := r.Drain(t.Context(), before.ID, false); err != nil {
		t.Fatalf("Drain = %v, want no error", err)
	}
	if _, err := r.EndDrain(t.Context(), before.ID, false); err == nil {
		t.Error("EndDrain of an operator's drain succeeded, want a conflict")
	}
	r.checkDrained(before, during)
}

// An agent that receives an instance just before its drain is not recommended, and its drain ends.
func TestLaunchBeforeDrainCancelsRemoval(t *testing.T) {
	r := newRig(t, "m: {}")
	r.addAgent("m", 4)
	r.onDrain = func() {
		r.startRuns(1)
		r.sendOffers()
	}
	r.runFor(idleWait)
	r.checkSignals("none 0")
	r.checkDrained(r.agents[0])
	r.runFor(minInterval)
	r.checkDrained()
}

// A drain ends even if its agent is gone or the server no longer has a capacity file.
func TestLeftoverDrainsEnd(t *testing.T) {
	for name, change := range map[string]func(*rig){
		"agent is gone":   func(r *rig) { r.agents = nil },
		"rule is removed": func(r *rig) { r.setRules("other: {}") },
		"file is removed": func(r *rig) { r.rules = nil; r.replaceController() },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, "m: {}")
			a := r.addAgent("m", 4)
			r.runFor(idleWait)
			change(r)
			r.runFor(defaultCoolDown - minInterval)
			r.checkDrained(a)
			r.runFor(minInterval)
			r.checkDrained()
		})
	}
}

// While the master is unreachable, there are no recommendations. Idle times start again afterwards.
func TestUnreachableMaster(t *testing.T) {
	r := newRig(t, "m: {minSize: 1}")
	r.addAgent("m", 4)
	r.addAgent("m", 4)
	r.runFor(idleAfter - time.Minute)
	r.listErr = errors.New("timeout")
	r.runFor(2 * time.Minute)
	r.checkSignals()
	if got := r.controller.Report().Problems; len(got) != 1 || !strings.Contains(got[0], "timeout") || r.logs.Len() != 1 {
		t.Errorf("Problems = %q with %d log entries, want the error once", got, r.logs.Len())
	}
	r.listErr = nil
	r.runFor(idleAfter)
	r.checkSignals("none 0")
	r.runFor(minInterval)
	r.checkSignals("down 1")
	if len(r.events) != 1 || r.events[0].Type != types.EventCapacityChanged {
		t.Errorf("events = %+v, want one capacity_changed", r.events)
	}
}

// Agents that have not registered with a new master yet are not replaced.
func TestRecoveringAgentsCount(t *testing.T) {
	r := newRig(t, "m: {minSize: 2, minIdle: 2}")
	r.addAgent("m", 4).Unreachable = true
	r.addAgent("m", 4).Unreachable = true
	r.runFor(minInterval)
	r.checkSignals("none 0")
}

// The record of launches between two rounds has a limit.
func TestRecordedLaunchesAreLimited(t *testing.T) {
	c := newRig(t, "m: {}").controller
	for n := range maxRecordedLaunches + 1 {
		c.RecordCalls([]offers.Call{offers.Accept{AgentID: strconv.Itoa(n), Operations: []offers.Operation{{}}}})
	}
	if got := len(c.takeLaunches()); got != maxRecordedLaunches {
		t.Errorf("takeLaunches returned %d agents, want %d", got, maxRecordedLaunches)
	}
}
