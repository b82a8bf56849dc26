package machine

import (
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/offers"
)

// report sends the same status for each task, whether or not its instance still exists.
func (r *rig) report(tasks []core.TaskID, state string) {
	for _, task := range tasks {
		r.do(EngineEvent{Event: offers.StatusUpdate{TaskID: task, State: core.TaskState(state), Timestamp: r.now}})
	}
}

func (r *rig) tasksOf(ids []core.InstanceID) (tasks []core.TaskID) {
	for _, id := range ids {
		for _, t := range r.get(id).Tasks {
			tasks = append(tasks, t.ID)
		}
	}
	return tasks
}

// makeUnreachable makes instances unreachable and returns their tasks.
func (r *rig) makeUnreachable(ids []core.InstanceID) []core.TaskID {
	tasks := r.tasksOf(ids)
	r.report(tasks, "TASK_UNREACHABLE")
	return tasks
}

// inMassLoss returns a rig in which /web has lost all of its 30 instances, and their tasks.
func inMassLoss(t *testing.T, settings ...func(*Config)) (*rig, []core.TaskID) {
	r := newRig(t, settings...)
	tasks := r.makeUnreachable(r.deployOnTwoAgents(`{"id":"/web","instances":30,"backoffSeconds":0}`))
	r.wantSafeModes("mesos mass-loss")
	return r, tasks
}

func (r *rig) wantLaunches(want int) {
	r.t.Helper()
	if got := len(r.offerUntilUnused("b")); got != want {
		r.t.Fatalf("%d launches, want %d", got, want)
	}
}

// The timeout counts from the loss, also across failovers. Until then, none of the lost instances is replaced.
func TestMassLossTimesOut(t *testing.T) {
	r, _ := inMassLoss(t, func(c *Config) { c.SafeModeTimeoutMs = 120_000 })
	r.wait(time.Minute)
	r.crash()
	r.wait(59 * time.Second)
	r.wantLaunches(0)
	if e := r.explain("/web"); e.WaitingFor != "safe-mode" || !strings.Contains(e.Text, "in 1s at the latest") {
		t.Errorf("waiting for %s (%s), want safe-mode for at most 1s", e.WaitingFor, e.Text)
	}
	r.wait(time.Second)
	r.wantSafeModes("")
	r.wait(confirmTimeoutMs * time.Millisecond)
	r.wantLaunches(30)
}

func TestMassLossTimesOutAfterLeaderWithClockAhead(t *testing.T) {
	r, _ := inMassLoss(t)
	r.now = r.now.Add(-24 * time.Hour)
	r.crash()
	r.wait(5 * time.Minute)
	r.wantSafeModes("")
}

func TestTimeoutOfZeroDisablesMassLoss(t *testing.T) {
	r := newRig(t, func(c *Config) { c.SafeModeTimeoutMs = 0 })
	r.makeUnreachable(r.deployOnTwoAgents(`{"id":"/web","instances":30}`))
	r.wantSafeModes("")
	r.wantLaunches(30)
}

func TestConfirmedLossDoesNotCount(t *testing.T) {
	for _, state := range []string{"TASK_GONE", "TASK_GONE_BY_OPERATOR", "TASK_DROPPED", "TASK_UNKNOWN"} {
		t.Run(state, func(t *testing.T) {
			r := newRig(t)
			r.report(r.tasksOf(r.deployOnTwoAgents(`{"id":"/web","instances":30,"backoffSeconds":0}`)), state)
			r.wantSafeModes("")
			r.wantLaunches(30)

			r, tasks := inMassLoss(t)
			r.report(tasks, state)
			r.wantSafeModes("")
			r.wantLaunches(30)
		})
	}
}

func TestDeletingLostAppEndsMassLoss(t *testing.T) {
	r, _ := inMassLoss(t)
	r.change(core.Change{Remove: []core.PathID{"/web"}})
	r.wantSafeModes("")
}

// During a mass loss, new apps start and tasks that fail on reachable agents are replaced.
func TestMassLossKeepsSurvivorsRunning(t *testing.T) {
	r, _ := inMassLoss(t)
	shop := r.deployRunning(`{"id":"/shop","instances":2,"backoffSeconds":0,` +
		`"healthChecks":[{"gracePeriodSeconds":0,"maxConsecutiveFailures":1}]}`)
	r.wait(2 * time.Minute)
	r.status(shop[0], "TASK_FAILED")
	if e := r.explain("/shop"); e.WaitingFor == "safe-mode" {
		t.Errorf("safe mode is blamed for an app that it does not hold up: %s", e.Text)
	}
	r.probe(shop[1], ProbeFailed)
	if b := r.probe(shop[1], ProbeFailed); len(kills(b)) > 0 {
		t.Error("an unhealthy task was killed while another instance of its app finds no room")
	}
	r.wantLaunches(1)
	if b := r.probe(shop[1], ProbeFailed); len(kills(b)) != 1 {
		t.Error("an unhealthy task was not killed although it can be replaced")
	}
	r.status(shop[1], "TASK_KILLED")
	r.wantLaunches(1)
	r.wantSafeModes("mesos mass-loss")
}

func TestMassLossOfPods(t *testing.T) {
	r := newRig(t)
	r.change(core.Change{Put: []core.RunSpec{testPod(t, `{"id":"/pod","scaling":{"kind":"fixed","instances":20},
		"containers":[{"name":"a","resources":{"cpus":0.1,"mem":1}},{"name":"b","resources":{"cpus":0.1,"mem":1}}]}`)}})
	r.sendOffers(r.offersOfAgents(2)...)
	ids := r.launchAndRun("/pod", "a")
	tasks := r.makeUnreachable(ids)
	r.wantSafeModes("mesos mass-loss")
	r.wantLaunches(0)
	r.report(tasks, "TASK_RUNNING")
	r.wantSafeModes("")
	if !slices.Equal(r.ids("/pod"), ids) || r.m.state.Counts("/pod").Running != 20 {
		t.Errorf("the instances did not return: %+v", r.m.state.Counts("/pod"))
	}
}

// A master without a registry knows only the agents that have registered with it since it started.
func TestUnknownTasksAfterMasterFailoverAreAMassLoss(t *testing.T) {
	r := newRig(t)
	known := r.deployRunning(`{"id":"/known"}`)[0]
	r.deployOnTwoAgents(`{"id":"/web","instances":30}`)
	r.register()
	r.status(known, "TASK_RUNNING")
	r.reportUnknown("/web")
	r.wait(time.Minute)
	r.reportUnknown("/web")
	r.wantSafeModes("mesos mass-loss")
	r.wantLaunches(0)
	r.wait(4 * time.Minute)
	r.reportUnknown("/web")
	r.wantSafeModes("")
	r.wantLaunches(30)
}

// A small engine is protected although most instances run elsewhere, and its safe mode does not affect other engines.
func TestSafeModeIsPerEngine(t *testing.T) {
	const other = core.Engine("other")
	r := newRig(t, func(c *Config) { c.Offers.Engines = []offers.Engine{{Name: core.Mesos}, {Name: other}} })
	fromOther := func(ev offers.Event) *Batch { return r.do(EngineEvent{Engine: other, Event: ev}) }
	fromOther(offers.Subscribed{FrameworkID: "fw"})
	r.agent("node").Engine = other
	r.agent("node2").Engine = other
	big := r.deployRunning(`{"id":"/big","instances":50,"cpus":0.1}`)
	r.put(`{"id":"/small","instances":20,"labels":{"STADION_ENGINE":"other"}}`)
	tasks := launches(fromOther(offers.ResourceOffers{Offers: []offers.Offer{r.offerOf("node"), r.offerOf("node2")}}))
	for _, state := range []string{"TASK_RUNNING", "TASK_UNREACHABLE"} {
		for _, task := range tasks {
			fromOther(offers.StatusUpdate{TaskID: task, State: core.TaskState(state), Timestamp: r.now})
		}
	}
	r.crash()
	r.wantSafeModes("other mass-loss")

	r.makeUnreachable(big[:1])
	r.wantLaunches(1)
	r.change(core.Change{Restart: []core.PathID{"/big"}})
	r.wantLaunches(50)
	r.mustRequest(LeaveSafeMode{Engines: []core.Engine{core.Mesos}})
	r.wantSafeModes("other mass-loss")
	r.mustRequest(LeaveSafeMode{Engines: []core.Engine{other}})
	r.wantSafeModes("")
}

func TestDrainResumesAfterSafeMode(t *testing.T) {
	r, tasks := inMassLoss(t)
	r.put(`{"id":"/shop"}`)
	r.launchAndRun("/shop", "c")
	r.wait(time.Minute)
	r.mustRequest(BeginDrain{core.Drain{AgentID: "S-c", By: core.Author{User: core.CapacityUser}}})
	r.wantLaunches(0)
	r.report(tasks, "TASK_RUNNING")
	r.wantLaunches(1)
}

// A cluster can be packed on purpose, so the only agent in use may have idle neighbors.
func TestLossOfTheOnlyAgentInUseIsNotAMassLoss(t *testing.T) {
	for _, failsOver := range []bool{false, true} {
		r := newRig(t)
		ids := r.deployRunning(`{"id":"/web","instances":30,"unreachableStrategy":{"inactiveAfterSeconds":10,"expungeAfterSeconds":10}}`)
		r.makeUnreachable(ids[:15])
		if failsOver {
			r.crash()
		}
		r.makeUnreachable(ids[15:])
		r.wantSafeModes("")
		r.wait(10 * time.Second)
		r.wantLaunches(30)
	}
}

// One team can run most instances on one agent and bring that agent down.
func TestMassLossNeedsMostAgents(t *testing.T) {
	for _, failsOver := range []bool{false, true} {
		r := newRig(t)
		const patient = `"unreachableStrategy":{"inactiveAfterSeconds":9000,"expungeAfterSeconds":9000}`
		crowd := r.deployRunning(`{"id":"/crowd","instances":30,` + patient + `}`)
		r.put(`{"id":"/second"}`)
		second := r.launchAndRun("/second", "c")
		r.put(`{"id":"/third"}`)
		r.launchAndRun("/third", "d")
		r.makeUnreachable(crowd)
		if failsOver {
			r.crash()
		}
		r.wantSafeModes("")
		r.makeUnreachable(second)
		r.wantSafeModes("mesos mass-loss")
	}
}
