package machine

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/offers"
)

// offerAgents sends one offer of each agent in a single event.
func (r *rig) offerAgents(agents ...string) *Batch {
	var list []offers.Offer
	for _, agent := range agents {
		list = append(list, r.offerOf(agent))
	}
	return r.sendOffers(list...)
}

// launchedOnAgent returns the instances of all specs and runs that have a task on an agent.
func (r *rig) launchedOnAgent(agent string) (ids []core.InstanceID) {
	for i := range r.m.state.Instances() {
		if i.IsLaunched() && i.Agent.Host == agent {
			ids = append(ids, i.ID)
		}
	}
	return ids
}

// failAllOn lets the tasks on the agents exit just after their start.
func (r *rig) failAllOn(agents ...string) {
	r.wait(time.Second)
	for _, agent := range agents {
		for _, id := range r.launchedOnAgent(agent) {
			r.status(id, "TASK_RUNNING")
			r.status(id, "TASK_FAILED")
		}
	}
	r.wait(time.Second)
}

func (r *rig) wantLaunchedOn(agent string, want int) {
	r.t.Helper()
	if got := len(r.launchedOnAgent(agent)); got != want {
		r.t.Fatalf("agent %s has %d tasks, want %d", agent, got, want)
	}
}

// D-64: the first retry leaves a broken agent, although that agent is the emptiest and sends the first offer.
func TestRetryLeavesBrokenAgent(t *testing.T) {
	for name, fail := range map[string]func(*rig, core.InstanceID){
		"cannot start": func(r *rig, id core.InstanceID) { r.status(id, "TASK_FAILED") },
		"exits":        func(r *rig, _ core.InstanceID) { r.failAllOn("bad") },
		"hangs": func(r *rig, id core.InstanceID) {
			r.status(id, "TASK_STARTING")
			r.wait(6 * time.Minute)
			r.status(id, "TASK_KILLED")
		},
		"is unhealthy": func(r *rig, id core.InstanceID) {
			r.status(id, "TASK_RUNNING")
			r.wait(6 * time.Minute)
			r.status(id, "TASK_KILLED", health(core.Unhealthy))
		},
	} {
		for _, strategy := range []string{offers.PlaceDefault, offers.PlaceFirst, offers.PlaceSpread} {
			t.Run(name+"/"+strategy, func(t *testing.T) {
				r := newRig(t, func(c *Config) { c.Offers.MaxInstancesPerOffer = 1 })
				r.put(`{"id":"/web","instances":2,"labels":{"STADION_PLACEMENT":"` + strategy + `"},
					"healthChecks":[{"protocol":"COMMAND","command":{"value":"true"}}]}`)
				r.offerAgents("bad", "good")
				r.status(r.launchedOnAgent("good")[0], "TASK_RUNNING", health(core.Healthy))
				fail(r, r.launchedOnAgent("bad")[0])
				r.wait(2 * time.Second)
				r.offerAgents("bad")
				r.offerAgents("bad", "good")
				r.wantLaunchedOn("good", 2)

				r.wait(25 * time.Minute) // The agent is named only when the version has run much longer elsewhere.
				if notes := strings.Join(r.explain("/web").Notes, " "); !strings.Contains(notes, "on agent bad") {
					t.Errorf("the notes do not name the agent: %q", notes)
				}
			})
		}
	}
}

func TestEarlyReplacementLeavesBrokenNode(t *testing.T) {
	r := newRig(t)
	r.put(`{"id":"/web"}`)
	r.offerAgents("bad")
	r.status(r.ids("/web")[0], "TASK_KILLING", reason(core.ReasonDeleting))
	r.offerAgents("bad", "good")
	r.wantLaunchedOn("good", 1)
}

func TestRetryReturnsToTheOnlyAgentThatFits(t *testing.T) {
	r := newRig(t)
	r.put(`{"id":"/web"}`)
	r.offerAgents("bad", "full")
	r.failAllOn("bad")
	r.offerAgents("bad")
	r.wantLaunchedOn("bad", 0)
	if len(calls[offers.Revive](r.wait(4*time.Second))) == 0 {
		t.Error("the declined offer was not requested again")
	}
	r.sendOffers(r.offerOf("bad"), r.offerOf("small", ampleResources()[0]))
	r.wantLaunchedOn("bad", 1)
}

func TestInstancesStaySpreadAfterFailingEverywhere(t *testing.T) {
	r := newRig(t)
	r.put(`{"id":"/web","instances":3,"backoffSeconds":0}`)
	for range 3 {
		r.offerAgents("a", "b", "c")
		r.wantLaunchedOn("a", 1)
		r.wantLaunchedOn("b", 1)
		r.failAllOn("a", "b", "c")
	}

	// The instances on b and c outlive two further failures on a.
	r.offerAgents("a", "b", "c")
	r.status(r.launchedOnAgent("c")[0], "TASK_RUNNING")
	for range 2 {
		r.wantLaunchedOn("a", 1)
		r.failAllOn("a")
		r.offerAgents("a", "b", "c")
	}
	r.wantLaunchedOn("a", 0)
}

// launchOnAll offers the agents until no instance of /web waits.
func (r *rig) launchOnAll(agents []string) {
	r.t.Helper()
	for range 10 {
		if r.offerAgents(agents...); !r.m.state.HasWaiting("/web") {
			return
		}
		r.wait(4 * time.Second)
	}
	r.t.Fatal("instances of /web are still waiting")
}

// A database restarts, so every instance exits. One agent had no instance at that time, and therefore has no failure.
func TestSharedFailureDoesNotGatherInstances(t *testing.T) {
	agents := []string{"a", "b", "c"}
	for _, checks := range []string{``, `{}`} {
		for _, instances := range []int{2, 8} {
			for rounds := 1; rounds <= 4; rounds++ {
				r := newRig(t)
				r.put(fmt.Sprintf(`{"id":"/web","instances":%d,"backoffSeconds":0,"healthChecks":[%s]}`, instances, checks))
				r.launchOnAll(agents[:2])
				for range rounds {
					r.failAllOn(agents...)
					r.launchOnAll(agents)
				}

				for agent, n := range r.byHost("/web") {
					if n > (instances+2)/3 {
						t.Errorf("checks [%s], after %d failures: %s has %d of %d instances", checks, rounds, agent, n, instances)
					}
				}
			}
		}
	}
}

func TestSuccessiveExitsDoNotGatherInstances(t *testing.T) {
	agents := []string{"a", "b", "c"}
	r := newRig(t)
	r.put(`{"id":"/web","instances":2,"backoffSeconds":0}`)
	r.launchOnAll(agents[:2])
	for _, agent := range agents[:2] {
		r.failAllOn(agent)
		r.launchOnAll(agents)
		r.status(r.launchedOnAgent("c")[0], "TASK_RUNNING")
	}
	r.wantLaunchedOn("c", 1)
}

func TestInstancesLeaveTwoBrokenAgents(t *testing.T) {
	r := newRig(t)
	r.put(`{"id":"/web","instances":2,"backoffSeconds":0}`)
	for range 6 {
		r.launchOnAll([]string{"a", "b", "c"})
		for _, id := range r.launchedOnAgent("c") {
			r.status(id, "TASK_RUNNING")
		}
		r.failAllOn("a", "b")
	}
	r.wantLaunchedOn("c", 2)
}

func TestAgentIsNotBlamed(t *testing.T) {
	for name, history := range map[string]func(*rig){
		"for a crash after a long run": func(r *rig) {
			r.status(r.ids("/web")[0], "TASK_RUNNING")
			r.wait(6 * time.Minute)
			r.failAllOn("a")
		},
		"for another version": func(r *rig) {
			r.failAllOn("a")
			r.force(`{"id":"/web","cmd":"fixed"}`)
		},
		"for an old failure": func(r *rig) {
			r.failAllOn("a")
			r.wait(30 * time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.put(`{"id":"/web"}`)
			r.offerAgents("a")
			history(r)
			r.offerAgents("a", "b")
			r.wantLaunchedOn("a", 1)
		})
	}
}

func TestJobRunsLeaveBrokenAgent(t *testing.T) {
	r := newRig(t)
	r.startBatchRuns(2, nil)
	r.wantLaunchesWithCPUs("bad", 1, 1)
	r.failAllOn("bad")
	r.offerAgents("bad", "good")
	r.wantLaunchedOn("good", 1)
}

func TestPenaltiesAreLimited(t *testing.T) {
	r := newRig(t)
	i := r.get(r.deployRunning(`{"id":"/web"}`)[0]).Clone()
	for n := range 20001 {
		i.Agent = &core.AgentInfo{ID: fmt.Sprint(n)}
		r.m.queue.RecordFailedLaunch(i, true)
	}
	if got := r.m.queue.Size().Penalties; got != 1 {
		t.Errorf("the queue has %d penalties, want 1", got)
	}
}

// A relaunch that runs briefly must not cost an old instance, whatever the form of its task ID.
func TestRelaunchMustRunLongerUnderEveryCompatVersion(t *testing.T) {
	for _, version := range []core.CompatVersion{core.Compat1_4, core.Compat1_7, core.Compat1_11} {
		r := newRig(t)
		r.mustRequest(SetCompatVersion{Version: version, Force: true})
		r.deployRunning(`{"id":"/web"}`)
		old := r.ids("/web")[0]
		r.put(`{"id":"/web","cmd":"new"}`)
		r.offerAgents("x")
		r.failAllOn("x")
		r.wait(2 * time.Second)
		r.offerAgents("y")
		r.status(r.launchedOnAgent("y")[0], "TASK_RUNNING")
		r.wait(3 * time.Second)

		if i, _ := r.m.state.Instance(old); i.Goal != core.GoalRunning {
			t.Errorf("version %s: the old instance is stopped after the relaunch has run for 3 s", version)
		}
	}
}

// Broken agents stay the emptiest, so they would get the first launches of every new version and fail every release.
func TestBrokenAgentsAttractNoOtherApps(t *testing.T) {
	all := []string{"a", "b", "c", "d", "x", "y", "z"}
	r := newRig(t)
	r.put(`{"id":"/base","instances":12}`)
	r.offerAgents(all[:4]...)
	r.runLaunched("/base")

	r.put(`{"id":"/first","instances":3}`)
	r.offerAgents(all...)
	r.wantLaunchedOn("z", 1)
	r.failAllOn("x", "y", "z")
	r.force(`{"id":"/first","instances":0}`)
	r.wait(time.Hour)

	r.put(`{"id":"/second","instances":3}`)
	r.offerAgents(all...)
	for _, broken := range all[4:] {
		r.wantLaunchedOn(broken, 0)
	}

	// An agent that works again catches up with the others.
	r.put(`{"id":"/proof","constraints":[["hostname","CLUSTER","z"]]}`)
	r.offerAgents(all...)
	r.runLaunched("/proof")
	r.put(`{"id":"/third"}`)
	r.offerAgents(all...)
	r.wantLaunchedOn("z", 2)
}
