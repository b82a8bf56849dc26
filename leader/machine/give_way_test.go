package machine

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/leader/observed"
	"stadion/offers"
)

func routedApp(cmd string, instances int, fields ...string) string {
	return fmt.Sprintf(`{"id":"/web","cmd":%q,"instances":%d,"backoffSeconds":0,%s}`, cmd, instances,
		strings.Join(append(fields, routedLabels), ","))
}

// checkLocked checks that an unforced change of an app is rejected for a conflict, and kills nothing.
func (r *rig) checkLocked(app string) {
	r.t.Helper()
	_, b, err := r.request(UpdateTree{Change: core.Change{Put: []core.RunSpec{testApp(r.t, app)}}})
	if err == nil || !strings.Contains(err.Error(), core.LockedMessage) {
		r.t.Errorf("the change returned %v, want a conflict", err)
	}
	r.checkKills("after a rejected change", b, 0)
}

// checkGaveWay checks that a batch has let a deployment succeed, and none fail.
func (r *rig) checkGaveWay(b *Batch) {
	r.t.Helper()
	if !hasEvent(b, "deployment_success") || hasEvent(b, "deployment_failed") {
		r.t.Errorf("the change published %v, want the success of the earlier deployment", eventTypes(b))
	}
}

func TestRequestedStopsGetOnlyConfiguredDelay(t *testing.T) {
	scale := func(instances int, named ...core.InstanceID) Command {
		return UpdateTree{Change: core.Change{Put: []core.RunSpec{testApp(t, routedApp("v1", instances))}, KillRequested: named}}
	}
	for name, c := range map[string]struct {
		command func(ids []core.InstanceID) Command
		want    int
	}{
		"delete":         {func([]core.InstanceID) Command { return UpdateTree{Change: core.Change{Remove: []core.PathID{"/web"}}} }, 2},
		"suspend":        {func([]core.InstanceID) Command { return scale(0) }, 2},
		"kill":           {func(ids []core.InstanceID) Command { return KillInstances{IDs: ids[:1]} }, 1},
		"kill and scale": {func(ids []core.InstanceID) Command { return scale(1, ids[0]) }, 1},
	} {
		for _, isSet := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " set=", isSet), func(t *testing.T) {
				r := newRig(t, withDefaultKillDelay, func(c *Config) { c.IsKillDelaySet, c.EndpointDelayMs = isSet, 3000 })
				ids := r.deployRunning(routedApp("v1", 2))
				r.wait(time.Second)
				r.crash()

				_, b, _ := r.request(c.command(ids))
				if isSet {
					b.add(r.wait(4 * time.Second))
					_, repeated, _ := r.request(KillInstances{IDs: ids[:1]})
					b.add(repeated)
					r.checkKills("during the configured delay", b, 0)
					b = r.wait(time.Second)
				}
				r.checkKills("under a new leader", b, c.want)
			})
		}
	}
}

func TestUpgradeGivesWayAfterItsLastWave(t *testing.T) {
	for name, c := range map[string]struct {
		pause     func(r *rig)
		wantKills int
	}{
		"during the delay":     {func(r *rig) { r.wait(time.Second) }, 2},
		"while the tasks exit": {func(r *rig) { r.wait(6 * time.Second) }, 0},
		"after a failover":     {func(r *rig) { r.crash(); r.wait(20 * time.Second) }, 2},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, withDefaultKillDelay)
			r.deployRunning(routedApp("v1", 2))
			r.wait(time.Minute)
			r.put(routedApp("v2", 2))
			r.checkLocked(routedApp("v3", 2))

			r.launchAndRun("/web", "b")
			c.pause(r)
			if got := observed.ReportedCounts(&r.m.state.View, "/web").Running; got != 2 {
				t.Errorf("tasksRunning = %d, want only the 2 new tasks", got)
			}

			_, b := r.put(routedApp("v3", 2))
			r.checkGaveWay(b)
			r.checkKills("with the next change", b, c.wantKills)
		})
	}
}

func TestDeploymentKeepsItsLock(t *testing.T) {
	t.Run("with waves to run", func(t *testing.T) {
		const oneByOne = `"upgradeStrategy":{"minimumHealthCapacity":0.5,"maximumOverCapacity":0}`
		r := newRig(t, withDefaultKillDelay)
		r.deployRunning(routedApp("v1", 2, oneByOne))
		r.put(routedApp("v2", 2, oneByOne))
		r.checkLocked(routedApp("v3", 2, oneByOne))
	})

	t.Run("with a configured delay", func(t *testing.T) {
		r := newRig(t, withDefaultKillDelay, func(c *Config) { c.IsKillDelaySet = true })
		r.deployRunning(routedApp("v1", 2))
		r.put(routedApp("v1", 1))
		for range 2 {
			r.wait(4 * time.Second)
			r.checkLocked(routedApp("v1", 2))
		}
	})

	t.Run("while a deleted app exits slowly", func(t *testing.T) {
		r := newRig(t, withDefaultKillDelay)
		r.deployRunning(routedApp("v1", 1))
		r.catchUp("a")
		r.change(core.Change{Remove: []core.PathID{"/web"}})
		r.catchUp("a")
		r.wait(2 * time.Second)
		r.checkLocked(routedApp("v2", 1))
	})

	t.Run("while no gateway knows the new version", func(t *testing.T) {
		r := newRig(t, withDefaultKillDelay)
		r.releaseBehindStaleGateways(routedLabels)
		r.checkLocked(routedApp("v3", 1))
	})
}

func TestDeletionThatWaitsForGatewayGivesWay(t *testing.T) {
	r := newRig(t, withDefaultKillDelay)
	ids := r.deployRunning(routedApp("v1", 1))
	r.catchUp("a")
	r.change(core.Change{Remove: []core.PathID{"/web"}})
	r.mustRequest(ReportGateway{ID: "a", Applied: new(r.m.state.Gauges().LastStop), Draining: ids})
	r.wait(time.Second)

	_, b := r.put(routedApp("v2", 1))
	r.checkGaveWay(b)
	r.checkKills("although a request is still running", r.wait(downtimeDrainTimeout), 1)
}

func TestCancellationByMarathonClientEndsDefaultDelay(t *testing.T) {
	for isNative, want := range map[bool]int{false: 1, true: 0} {
		for _, force := range []bool{false, true} {
			r := newRig(t, withDefaultKillDelay)
			r.deployRunning(routedApp("v1", 2))
			scaling, _ := r.put(routedApp("v1", 1))

			cancel := CancelDeployment{ID: scaling.Deployment, Force: force, IsNative: isNative}
			_, b, _ := r.request(cancel)
			r.checkKills(fmt.Sprintf("after %+v", cancel), b, want)
		}
	}
}

func TestForcedChangeKeepsStepsThatADelayHasHeldUp(t *testing.T) {
	front := func(cmd string) string { return fmt.Sprintf(`{"id":"/front","cmd":%q,"dependencies":["/web"]}`, cmd) }
	r := newRig(t, withDefaultKillDelay)
	r.deployRunning(routedApp("v1", 1))
	r.deployRunning(front("v1"))
	r.change(core.Change{Put: []core.RunSpec{testApp(t, routedApp("v2", 1)), testApp(t, front("v2"))}})
	r.launchAndRun("/web", "b")
	r.wait(2 * time.Second)

	r.force(routedApp("v3", 1))
	if got := r.m.state.Counts("/front").Waiting; got != 1 {
		t.Errorf("%d new instances of the dependent app are waiting, want 1", got)
	}
}

func TestRequestInTheBatchOfTheLastExitIsAccepted(t *testing.T) {
	r := newRig(t, withDefaultKillDelay)
	r.deployRunning(routedApp("v1", 2))
	r.put(routedApp("v1", 1))
	exit := offers.StatusUpdate{TaskID: kills(r.wait(5 * time.Second))[0], State: core.TaskKilled}
	r.m.Step(r.m.now, EngineEvent{Engine: core.Mesos, Event: exit}, &Batch{})

	_, b := r.put(routedApp("v1", 3))
	r.checkGaveWay(b)
}

func TestForcedRecreationKeepsVolumesOfPostponedDeletion(t *testing.T) {
	const app = `{"id":"/db",` + routedLabels + `,` + volume + `}`
	r := newRig(t, withDefaultKillDelay)
	id := r.resident(app)
	r.catchUp("a")
	r.change(deletion("/db"))
	r.wait(time.Second)

	r.force(app)
	if r.get(id).Reservation.Volumes[0].DeleteRequested {
		t.Error("the volume is being destroyed, although a forced change has interrupted the deletion")
	}
}

func TestProtectedRenameKeepsDefaultDelay(t *testing.T) {
	r := newRenameRig(t, routedLabels)
	withDefaultKillDelay(&r.m.cfg)
	r.mustRequest(RemoveGateway{ID: "edge"})
	r.reportReady(r.launchAndRun("/front", "b")...)

	r.checkKills("just after the healthy time", r.wait(12*time.Second), 0)
	if !r.get(r.ids("/web")[0]).IsKillAnnounced {
		t.Error("the kill of the old app was not announced")
	}
}

func TestScalingIsNotDelayedBeforeItsLastStep(t *testing.T) {
	front := func(instances int) string {
		return fmt.Sprintf(`{"id":"/front","instances":%d,"dependencies":["/web"]}`, instances)
	}
	r := newRig(t, withDefaultKillDelay)
	r.deployRunning(routedApp("v1", 2))
	r.deployRunning(front(2))

	_, b := r.change(core.Change{Put: []core.RunSpec{testApp(t, routedApp("v1", 1)), testApp(t, front(1))}})
	r.checkKills("in the first step", b, 1)
}

func TestNativeChangeKeepsDefaultDelay(t *testing.T) {
	r := newRig(t, withDefaultKillDelay)
	r.deployRunning(routedApp("v1", 2))
	r.put(routedApp("v1", 1))

	_, b := r.change(core.Change{Put: []core.RunSpec{testApp(t, routedApp("v1", 3))}, IsNative: true})
	r.checkGaveWay(b)
	r.checkKillAfter(b, 5*time.Second)
}

func TestPostponedDeploymentsHaveHigherLimit(t *testing.T) {
	r := newRig(t, withDefaultKillDelay, func(c *Config) { c.MaxRunningDeployments = 1 })
	for n := range postponedLimitFactor {
		const app = `{"id":"/app%d","instances":%d,` + routedLabels + `}`
		r.deployRunning(fmt.Sprintf(app, n, 2))
		_, b := r.put(fmt.Sprintf(app, n, 1))
		r.checkKills("during the delay", b, 0)
	}

	if _, _, err := r.request(UpdateTree{Change: core.Change{Put: []core.RunSpec{testApp(t, `{"id":"/other"}`)}}}); err == nil {
		t.Error("a deployment beyond the higher limit was accepted")
	}
}

func TestStoppedGatewayIsAwaitedForARestart(t *testing.T) {
	for name, c := range map[string]struct {
		killDelayMs int64
		isRestarted bool
		want        int
	}{
		"beside another load balancer": {killDelayMs: 5000},
		"restarted":                    {killDelayMs: 5000, isRestarted: true, want: 1},
		"the only load balancer":       {want: 1},
	} {
		r := newRig(t, func(cfg *Config) { cfg.KillDelayMs = c.killDelayMs })
		r.catchUp("a")
		r.mustRequest(RemoveGateway{ID: "a", KeepLast: true})
		r.wait(gatewayRestartTime / 2)
		if r.m.state.GatewayCount() != 1 {
			t.Errorf("%s: the gateway was forgotten before it could restart", name)
		}

		if c.isRestarted {
			r.catchUp("a")
		}
		r.wait(gatewayRestartTime)
		if got := r.m.state.GatewayCount(); got != c.want {
			t.Errorf("%s: %d gateways are registered, want %d", name, got, c.want)
		}
	}
}

func TestInstanceThatStaleGatewaysNeedStaysInTheCounts(t *testing.T) {
	r := newRig(t, withDefaultKillDelay)
	r.releaseBehindStaleGateways(routedLabels)
	r.force(routedApp("v3", 1))

	if got := observed.ReportedCounts(&r.m.state.View, "/web").Running; got != 2 {
		t.Errorf("tasksRunning = %d, want the new task and the old one that users reach", got)
	}
}

func TestKilledInstanceIsNoCapacityDuringItsDelay(t *testing.T) {
	const oneByOne = `"upgradeStrategy":{"minimumHealthCapacity":0.5,"maximumOverCapacity":0}`
	for _, killed := range []int{0, 1} {
		r := newRig(t, withDefaultKillDelay, func(c *Config) { c.IsKillDelaySet = true })
		ids := r.deployRunning(routedApp("v1", 2, oneByOne))
		r.mustRequest(KillInstances{IDs: ids[killed : killed+1]})

		r.put(routedApp("v2", 2, oneByOne))
		if r.get(ids[1-killed]).IsTerminating() {
			t.Errorf("the upgrade stops the only instance that serves after a kill of instance %d", killed)
		}
	}
}

func TestUpgradeDoesNotTakeOverRequestedKill(t *testing.T) {
	const oneByOne = `"upgradeStrategy":{"minimumHealthCapacity":0.5,"maximumOverCapacity":0}`
	r := newRig(t, withDefaultKillDelay)
	ids := r.deployRunning(routedApp("v1", 2, oneByOne))
	r.catchUp("a")
	r.mustRequest(KillInstances{IDs: ids[:1]})
	r.put(routedApp("v2", 2, oneByOne))

	if killed := kills(r.wait(2 * core.GatewayTimeout)); len(killed) == 0 {
		t.Error("the task that a user has killed is kept for a stale gateway")
	}
}
