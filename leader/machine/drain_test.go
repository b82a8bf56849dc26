package machine

import (
	"fmt"
	"testing"
	"time"

	"stadion/core"
	"stadion/offers"
)

func (r *rig) drain(agent string) *Batch {
	r.t.Helper()
	_, b, err := r.request(BeginDrain{core.Drain{AgentID: r.agent(agent).ID, Host: agent}})
	if err != nil {
		r.t.Fatal(err)
	}
	return b
}

// replacement sends an offer from the agent and returns the single instance that is launched on it.
func (r *rig) replacement(agent string) core.InstanceID {
	r.t.Helper()
	tasks := launches(r.offer(agent))
	if len(tasks) != 1 {
		r.t.Fatalf("launched on %s: %v, want one", agent, tasks)
	}
	id, _ := tasks[0].Instance()
	return id
}

// No new instance is placed on a drained agent, and an old instance is killed only when its replacement is healthy.
// This holds for any minimumHealthCapacity and across failovers (U-25).
func TestDrainStartsReplacementFirst(t *testing.T) {
	r := newRig(t)
	old := r.deployRunning(`{"id":"/web","upgradeStrategy":{"minimumHealthCapacity":0,"maximumOverCapacity":0.1},
		"healthChecks":[{"protocol":"COMMAND","command":{"value":"true"}}]}`)[0]
	r.status(old, "TASK_RUNNING", health(core.Healthy))
	r.drain("a")
	r.crash()
	r.status(old, "TASK_RUNNING", health(core.Healthy))
	if b := r.offer("a"); len(launches(b)) > 0 {
		t.Fatal("launched on the drained agent")
	}
	next := r.replacement("b")
	r.status(next, "TASK_RUNNING")
	if r.wait(10 * time.Minute); r.get(old).Goal != core.GoalRunning || r.get(next).Goal != core.GoalRunning {
		t.Fatal("one was stopped before the replacement was healthy")
	}
	if b := r.status(next, "TASK_RUNNING", health(core.Healthy)); len(kills(b)) != 1 ||
		r.get(old).KillReason != "Draining" {
		t.Fatalf("kills: %v", kills(b))
	}
	if r.status(old, "TASK_KILLED"); len(r.ids("/web")) != 1 {
		t.Errorf("left: %v", r.ids("/web"))
	}
}

// An app that must never run twice during an upgrade does not run twice during a drain either.
func TestDrainOfSingleton(t *testing.T) {
	r := newRig(t)
	old := r.deployRunning(`{"id":"/one","upgradeStrategy":{"minimumHealthCapacity":0,"maximumOverCapacity":0}}`)[0]
	if b := r.drain("a"); len(kills(b)) != 1 || len(launches(r.offer("b"))) > 0 {
		t.Fatalf("kills %v, instances %v", kills(b), r.ids("/one"))
	}
	r.status(old, "TASK_KILLED")
	r.replacement("b")
}

// An external volume must be free before the replacement mounts it, although the default strategy keeps one instance healthy.
func TestDrainReleasesExternalVolumeFirst(t *testing.T) {
	r := newRig(t)
	old := r.deployRunning(`{"id":"/db","upgradeStrategy":{"minimumHealthCapacity":0.5,"maximumOverCapacity":0},
		"container":{"volumes":[{"containerPath":"data","external":{"name":"orders"},"mode":"RW"}]}}`)[0]
	if b := r.drain("a"); len(kills(b)) != 1 || len(launches(r.offer("b"))) > 0 {
		t.Fatalf("the drain kills %v and leaves %v, want one kill and no launch", kills(b), r.ids("/db"))
	}

	r.status(old, "TASK_KILLED")
	r.replacement("b")
}

func TestDrainAwaitsReadiness(t *testing.T) {
	r := newRig(t)
	ready := func(id core.InstanceID) *Batch {
		return r.do(ReadinessReport{Instance: id, Task: r.get(id).Tasks[0].ID, Ready: true})
	}
	old := r.deployRunning(`{"id":"/web","portDefinitions":[{"name":"http"}],"readinessChecks":[{"portName":"http"}]}`)[0]
	ready(old)
	r.wait(time.Second)
	r.drain("a")
	next := r.replacement("b")
	if b := r.status(next, "TASK_RUNNING"); len(kills(b)) > 0 || len(kills(ready(next))) != 1 {
		t.Errorf("before it is ready: %v; after: %v", kills(b), r.get(old).Goal)
	}
}

// An instance that is being drained does not block its replacement from using the same rack.
func TestDrainAndConstraints(t *testing.T) {
	r := newRig(t)
	for _, name := range []string{"a", "b"} {
		r.agent(name).Attributes = []core.Attribute{{Name: "rack", Value: "1"}}
	}
	r.deployRunning(`{"id":"/web","constraints":[["rack","UNIQUE"]]}`)
	r.drain("a")
	r.replacement("b")
}

// Ending a drain cancels the waiting replacements and revives the declined offers.
func TestDrainEnds(t *testing.T) {
	r := newRig(t)
	before := fmt.Sprint(r.deployRunning(`{"id":"/web","instances":3}`))
	r.drain("a")
	r.put(`{"id":"/new"}`)
	r.wait(time.Minute)
	r.offer("a")
	_, b, _ := r.request(EndDrain{AgentID: r.agent("a").ID})
	if b.add(r.wait(10 * time.Second)); len(kills(b)) > 0 || len(calls[offers.Revive](b)) == 0 ||
		fmt.Sprint(r.ids("/web")) != before {
		t.Errorf("calls %v, instances %v", b.Calls, r.ids("/web"))
	}
	r.replacement("a")
}

func TestDrainsAreBounded(t *testing.T) {
	r := newRig(t)
	for n := range maxDrains + 1 {
		if err := r.m.beginDrain(core.Drain{AgentID: fmt.Sprint(n)}); (err != nil) != (n == maxDrains) {
			t.Fatalf("drain %d: %v", n, err)
		}
	}
}

// K-19: a cordon moves an only instance like a drain, and leaves the instances that the engine can evict.
func TestCordonMovesOnlyInstance(t *testing.T) {
	r := newRig(t)
	only := r.deployRunning(`{"id":"/one"}`)[0]
	r.deployRunning(`{"id":"/two","instances":2}`)
	r.deployRunning(`{"id":"/interruptible","upgradeStrategy":{"minimumHealthCapacity":0}}`)
	cordon := EngineEvent{Event: offers.Cordons{AgentIDs: []string{r.agent("a").ID}}}

	r.do(cordon)
	r.do(EngineEvent{Event: offers.Cordons{}})
	if tasks := launches(r.offer("b")); len(tasks) > 0 {
		t.Fatalf("launched %v after the cordon ended, want nothing", tasks)
	}

	r.do(cordon)
	next := r.replacement("c")
	if goal := r.get(only).Goal; goal != core.GoalRunning {
		t.Fatalf("goal = %v before the replacement runs, want Running", goal)
	}
	r.status(next, "TASK_RUNNING")
	b := r.wait(5 * time.Second)
	if len(kills(b)) != 1 || r.get(only).KillReason != "Draining" {
		t.Errorf("kills = %v, want only %s", kills(b), only)
	}
}

// An app that asks for more instances than there are agents is always being deployed. A drain follows its strategy regardless.
func TestDrainDuringEndlessDeployment(t *testing.T) {
	for minimum, wantKills := range map[string]int{"0": 1, "0.2": 1, "1": 0} {
		r := newRig(t)
		r.put(`{"id":"/collector","instances":5,"constraints":[["hostname","UNIQUE"]],
			"upgradeStrategy":{"minimumHealthCapacity":` + minimum + `,"maximumOverCapacity":0}}`)
		leaving, staying := r.replacement("a"), r.replacement("b")
		r.status(leaving, "TASK_RUNNING")
		r.status(staying, "TASK_RUNNING")
		r.wait(time.Minute)

		if got := kills(r.drain("a")); len(got) != wantKills || r.get(staying).Goal != core.GoalRunning {
			t.Errorf("minimum %s: kills = %v, want %d on the drained agent", minimum, got, wantKills)
		}
	}
}
