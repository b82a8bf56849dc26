package machine

// This file holds the scenarios that random seeds of the simulation have found. Seeds shift with every change, but these do not.

import (
	"testing"
	"time"

	"stadion/core"
	"stadion/leader/observed"
	"stadion/offers"
)

// Seeds 3351 and 3367 show a known fault: Mesos offers a reservation only to its role, so a recovery finds the reservation only
// when an app uses that role again. The volume must survive until then.
func TestReservationOfForgottenRoleIsFoundLate(t *testing.T) {
	r := newRig(t)
	id := r.resident(db)
	offer := r.dbOffer("a", id)
	r.loseState()
	if r.wait(3 * time.Second); r.offersWanted("db") {
		t.Fatal("offers for the forgotten role are requested; remove the fault from the manual's list")
	}

	r.put(db)
	destroyed, _ := countReleased(r.sendOffers(offer))
	if destroyed > 0 || r.get(id).Reservation == nil {
		t.Errorf("%d volumes are destroyed, and the instance is %+v; want it to keep its volume", destroyed, r.get(id))
	}
}

// Seed 3559: a bound app loses all its instances during a release, and must still stay within maximumOverCapacity.
func TestBoundAppWithoutInstancesKeepsItsCapacity(t *testing.T) {
	const fields = `"id":"/worker","instances":2,"upgradeStrategy":{"minimumHealthCapacity":0.5,"maximumOverCapacity":0},
		"labels":{"STADION_BOUND_TO":"/server","STADION_ROLLBACK":"true"}`
	r := newRig(t)
	server := r.deployRunning(plainServer)[0]
	old := r.deployRunning(`{"cmd":"old",` + fields + `}`)
	r.wait(time.Minute)
	r.status(server, "TASK_FAILED")
	for _, id := range old {
		r.status(id, "TASK_KILLED")
	}

	r.put(`{"cmd":"new",` + fields + `}`)
	r.wait(5 * time.Second)
	r.launchAndRun("/server", "a")
	r.wait(5 * time.Second)
	if ids := r.ids("/worker"); len(ids) != 2 {
		t.Errorf("instances = %v, want 2", ids)
	}
}

// Seed 14: a drain has given the place of an inactive instance to another one when the agent of the former is declared gone.
func TestReplacedInstanceIsNotRelaunchedAboveTheCapacity(t *testing.T) {
	r := newRig(t)
	lost := r.deployRunning(`{"id":"/web","instances":2,"upgradeStrategy":{"minimumHealthCapacity":1,"maximumOverCapacity":0.5},
		"unreachableStrategy":{"inactiveAfterSeconds":10,"expungeAfterSeconds":3600}}`)[0]
	r.wait(time.Minute)
	r.status(lost, "TASK_UNREACHABLE")
	r.wait(2 * time.Minute)
	r.launchAndRun("/web", "a")
	r.drain("a")
	r.wait(5 * time.Second)
	if ids := r.ids("/web"); len(ids) != 4 {
		t.Fatalf("instances during the drain = %v, want the lost one, two that run and one that waits", ids)
	}

	r.status(lost, "TASK_GONE_BY_OPERATOR")
	if !r.isExpunged(lost) {
		t.Errorf("the lost instance is %+v, want it to be expunged", r.get(lost))
	}
}

// Seed 4863 shows a limit of the checker: it cannot verify the configuration of an instance whose version is no longer stored. The
// scheduler must keep such an instance, and must replace it in the next release.
func TestInstanceWithoutStoredVersionIsUpgraded(t *testing.T) {
	r, old := newReleaseRig(t, 1)
	version := r.get(old[0]).Version
	r.scale("/web", 2, core.Author{})
	r.converge("a", "/web")
	r.m.state.DropVersion("/web", version)
	r.crash()
	r.converge("a", "/web")
	r.wantKept("without its version", old[0], true)

	r.put(`{"id":"/web","cmd":"new","instances":2}`)
	r.converge("a", "/web")
	if !r.isExpunged(old[0]) {
		t.Error("the release has kept the instance")
	}
	r.wantCommands("after the release", "/web", "map[new:2]")
}

// Seeds 425, 526 and 1326: an old instance that waits for its relaunch is no replacement for a running one.
func TestBlockedUpgradeDoesNotCountAnExitedInstance(t *testing.T) {
	const fields = `"id":"/web","instances":3,"upgradeStrategy":{"minimumHealthCapacity":0.5,"maximumOverCapacity":1}`
	r := newRig(t, func(c *Config) { c.Offers.Engines = []offers.Engine{{HasPreflight: true}} })
	old := r.deployRunning(`{` + fields + `}`)

	// The dry run gets no response, and only one new instance starts.
	r.put(`{"cmd":"new",` + fields + `}`)
	r.status(old[0], "TASK_FAILED")
	r.offer("a")
	r.status(r.otherInstances("/web", old)[0], "TASK_RUNNING")
	r.wait(2 * time.Second)

	for _, id := range old[1:] {
		r.wantKept("with one new instance", id, true)
	}
}

// Seeds 499 and 588: the wait for a better agent lasts a few seconds, even if the previous leader's clock was ahead.
func TestRetryIsNotDelayedByLeaderWithClockAhead(t *testing.T) {
	r := newRig(t)
	r.put(`{"id":"/web","instances":2}`)
	r.offerAgents("bad")
	r.wait(time.Second)
	ids := r.ids("/web")
	r.status(ids[0], "TASK_FAILED")

	r.now = r.now.Add(-time.Hour)
	r.crash()
	r.status(ids[1], "TASK_FAILED")
	r.sendOffers(r.offerOf("small", ampleResources()[0]))
	r.wait(time.Minute)

	r.offerAgents("bad")
	r.wait(5 * time.Second)
	r.offerAgents("bad")
	r.wantLaunchedOn("bad", 2)
}

// Seed 231: a release with a lower count still waits for its dependency. The next change must protect all running instances.
func TestWaitingReleaseDoesNotLowerPriorCount(t *testing.T) {
	r := newRig(t)
	r.deployRunning(`{"id":"/web","instances":2}`)
	r.wait(time.Minute)

	r.change(core.Change{Put: []core.RunSpec{
		testApp(t, `{"id":"/db","labels":{"STADION_ROLLBACK":"true"}}`),
		testApp(t, `{"id":"/web","cmd":"new","instances":1,"dependencies":["/db"],"labels":{"STADION_ROLLBACK":"true"}}`),
	}})
	if release := r.m.state.Release("/web"); !release.Is(core.ReleaseWaiting) {
		t.Fatalf("release = %+v, want it to wait for /db", release)
	}

	if got := observed.PriorCount(&r.m.state.View, "/web"); got != 2 {
		t.Errorf("PriorCount() = %d, want 2", got)
	}
}

// A release without a stable version cannot be rolled back, so a doubt about it must not hold the app's lock forever.
func TestDoubtWithoutWayBackDoesNotBlockRelease(t *testing.T) {
	r := newTrafficRig(t, `"instances":1`, protectingPolicy)
	r.m.state.PutStable("/web", core.StableVersions{})
	r.report(5, working, failing)
	r.wait(2 * time.Minute)

	if r.servingOn("a") != 0 {
		t.Error("the release still waits after the limit of its doubt")
	}
}
