package machine

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"stadion/core"
)

// healthyApp runs an app whose tasks have all passed a check that tolerates the given number of failures.
func (r *rig) healthyApp(id string, instances, maxFailures int) []core.InstanceID {
	ids := r.deployOnTwoAgents(fmt.Sprintf(`{"id":%q,"instances":%d,"healthChecks":[{"intervalSeconds":10,"timeoutSeconds":5,
		"gracePeriodSeconds":0,"maxConsecutiveFailures":%d}]}`, id, instances, maxFailures))
	r.probeRounds(1, ids, ProbeHealthy)
	return ids
}

// healthyApps runs /web and /api with four healthy instances each.
func (r *rig) healthyApps(maxFailures int) []core.InstanceID {
	return append(r.healthyApp("/web", 4, maxFailures), r.healthyApp("/api", 4, maxFailures)...)
}

// ownedApp runs a healthy app of a restricted user on an agent. The app has the given number of checks.
func (r *rig) ownedApp(user string, id core.PathID, agent string, instances, checks int) []core.InstanceID {
	list := strings.Repeat(`,{"intervalSeconds":10,"gracePeriodSeconds":0,"maxConsecutiveFailures":2}`, checks)
	r.mustPutAs(user, fmt.Sprintf(`{"id":%q,"instances":%d,"healthChecks":[%s]}`, id, instances, strings.TrimPrefix(list, ",")))
	ids := r.launchAndRun(id, agent)
	r.probeAllChecks(ids, checks, ProbeHealthy)
	return ids
}

func (r *rig) probeAllChecks(ids []core.InstanceID, checks int, o ProbeOutcome) {
	for _, id := range ids {
		for check := range checks {
			r.do(HealthReport{Instance: id, Task: r.get(id).Tasks[0].ID, Check: check, Outcome: o})
		}
	}
}

// probeRounds reports the same outcome for each instance after every check interval, and returns the number of kills.
func (r *rig) probeRounds(rounds int, ids []core.InstanceID, o ProbeOutcome) (killed int) {
	for range rounds {
		r.wait(10 * time.Second)
		for _, id := range ids {
			killed += len(kills(r.probe(id, o)))
		}
	}
	return killed
}

func (r *rig) wantKills(got, want int) {
	r.t.Helper()
	if got != want {
		r.t.Fatalf("%d kills, want %d", got, want)
	}
}

func TestCheckOutageKillsNothingUntilTimeout(t *testing.T) {
	for _, maxFailures := range []int{1, 3} {
		r := newRig(t)
		ids := r.healthyApps(maxFailures)
		r.wantKills(r.probeRounds(30, ids, ProbeUnanswered), 0)
		r.wantSafeModes("mesos health-checks")
		if e := r.explain("/web"); e.WaitingFor != "safe-mode" {
			t.Errorf("waiting for %s (%s), want safe-mode", e.WaitingFor, e.Text)
		}
		r.wantKills(r.probeRounds(1, ids, ProbeUnanswered), 8)
		r.wantSafeModes("")
	}
}

// After the network recovers, a probe that started during the outage kills nothing. A task that keeps failing is
// killed.
func TestCheckOutageRecovers(t *testing.T) {
	r := newRig(t)
	ids := r.healthyApps(2)
	r.probeRounds(10, ids, ProbeUnanswered)
	r.probeRounds(1, ids[1:], ProbeHealthy)
	r.wantSafeModes("")
	r.wantKills(r.probeRounds(1, ids[:1], ProbeUnanswered), 0)
	r.wantKills(r.probeRounds(1, ids[:1], ProbeUnanswered), 1)
}

// An app with frequent checks reaches its limit before the checks of the other apps have run at all.
func TestUnhealthyKillNeedsAPassingCheck(t *testing.T) {
	r := newRig(t)
	slow, fast := r.healthyApp("/slow", 8, 3), r.healthyApp("/fast", 2, 3)
	r.wantKills(r.probeRounds(5, fast, ProbeUnanswered), 0)
	r.probe(slow[0], ProbeHealthy)
	r.wantKills(r.probeRounds(1, fast, ProbeUnanswered), 2)
	r.wantSafeModes("")
}

func TestCheckOutageOnNewLeader(t *testing.T) {
	for _, roundsBefore := range []int{0, 5} {
		r := newRig(t)
		ids := r.healthyApps(2)
		r.probeRounds(roundsBefore, ids, ProbeUnanswered)
		r.crash()
		r.wantKills(r.probeRounds(10, ids, ProbeUnanswered), 0)
		r.wantSafeModes("mesos health-checks")
		r.mustRequest(LeaveSafeMode{})
		r.wantKills(r.probeRounds(1, ids, ProbeUnanswered), 8)
	}
}

func TestOrdinaryFailuresAreNotAnOutage(t *testing.T) {
	t.Run("a few tasks", func(t *testing.T) {
		r := newRig(t)
		r.wantKills(r.probeRounds(3, r.healthyApp("/web", minOutageInstances-1, 2), ProbeUnanswered), minOutageInstances-1)
	})
	t.Run("tasks that never passed", func(t *testing.T) {
		r := newRig(t)
		ids := r.deployRunning(`{"id":"/web","instances":8,"healthChecks":[{"gracePeriodSeconds":0,"intervalSeconds":10,
			"maxConsecutiveFailures":2}]}`)
		r.wantKills(r.probeRounds(3, ids, ProbeUnanswered), 8)
	})
}

func TestCheckOutageDoesNotHoldUpgrade(t *testing.T) {
	r := newRig(t)
	ids := r.healthyApps(2)
	r.probeRounds(1, ids, ProbeUnanswered)
	r.change(core.Change{Restart: []core.PathID{"/web"}})
	r.wantLaunches(4)
	r.wantKills(r.probeRounds(5, ids, ProbeUnanswered), 0)
	r.wantSafeModes("mesos health-checks")
}

// A kill that cannot be sent is not saved for later, when the task may be healthy again.
func TestNoUnhealthyKillWithoutConfirmedMaster(t *testing.T) {
	r := newRig(t)
	ids := r.healthyApp("/web", 1, 1)
	r.connectToWrongMaster("/web")
	r.probeRounds(3, ids, ProbeUnanswered)
	r.probeRounds(1, ids, ProbeHealthy)
	r.wantKills(len(kills(r.subscribe())), 0)
}

func TestResponseProvesThatTheNetworkWorks(t *testing.T) {
	r := newRig(t)
	ids := r.healthyApps(2)
	r.wantKills(r.probeRounds(2, ids, ProbeFailed), 0)
	r.wantSafeModes("")
	r.wantKills(r.probeRounds(1, ids, ProbeFailed), 8)
}

func TestOneTeamCannotCauseAnOutage(t *testing.T) {
	for name, c := range map[string]struct{ apps, instances, checks, bobsChecks int }{
		"many checks":            {1, 1, 9, 1},
		"many instances":         {1, 9, 1, 1},
		"many apps and agents":   {9, 1, 1, 1},
		"the only team to probe": {9, 1, 1, 0},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			bobs := r.ownedApp("bob", "/bob/web", "b", 1, c.bobsChecks)
			for n := range c.apps {
				r.ownedApp("alice", core.PathID(fmt.Sprint("/alice/app", n)), fmt.Sprint("a", n), c.instances, c.checks)
			}
			for n := range c.apps {
				r.probeAllChecks(r.ids(core.PathID(fmt.Sprint("/alice/app", n))), c.checks, ProbeUnanswered)
			}
			r.wantSafeModes("")
			if c.apps > 1 && c.bobsChecks > 0 {
				r.probeAllChecks(bobs, c.bobsChecks, ProbeUnanswered)
				r.wantSafeModes("mesos health-checks")
			}
		})
	}
}

func TestSilenceOfOneAgentIsNotAnOutage(t *testing.T) {
	r := newRig(t)
	ids := append(r.ownedApp("alice", "/alice/web", "a", 4, 1), r.ownedApp("bob", "/bob/web", "a", 4, 1)...)
	r.ownedApp("bob", "/bob/api", "b", 1, 1)
	r.probeAllChecks(ids, 1, ProbeUnanswered)
	r.wantSafeModes("")
}

func TestSilenceOfTheOnlyAgentInUseIsNotAnOutage(t *testing.T) {
	r := newRig(t)
	ids := append(r.ownedApp("alice", "/alice/web", "a", 4, 1), r.ownedApp("bob", "/bob/web", "a", 4, 1)...)
	r.wantKills(r.probeRounds(2, ids, ProbeUnanswered), 0)
	r.wantSafeModes("")
	r.wantKills(r.probeRounds(1, ids, ProbeUnanswered), 8)
}

func TestSafeModePausesOnlyAutomaticDrains(t *testing.T) {
	r := newRig(t)
	r.probeRounds(1, r.healthyApps(2), ProbeUnanswered)
	r.mustRequest(BeginDrain{core.Drain{AgentID: "S-a", By: core.Author{User: core.CapacityUser}}})
	r.wantLaunches(0)
	r.mustRequest(BeginDrain{core.Drain{AgentID: "S-a"}})
	r.wantLaunches(4)
}

// Neither the size of the cluster nor the timeout of safe mode limits the protection of a task that another server reaches.
func TestFailureInDoubtKillsNothing(t *testing.T) {
	for _, outcome := range []ProbeOutcome{ProbeUnanswered, ProbeFailed} {
		r := newRig(t)
		ids := r.healthyApp("/web", 1, 2)
		for range 40 {
			r.wait(10 * time.Second)
			r.wantKills(len(kills(r.do(HealthReport{Instance: ids[0], Task: r.taskOf(ids[0]), Outcome: outcome, IsInDoubt: true}))), 0)
		}
		r.wantKills(r.probeRounds(1, ids, outcome), 1)
	}
}
