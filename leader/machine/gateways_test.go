package machine

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
)

// catchUp reports that a gateway has applied all events.
func (r *rig) catchUp(id string) *Batch {
	_, b, err := r.request(ReportGateway{ID: id, Applied: new(r.m.state.Gauges().LastStop)})
	if err != nil {
		r.t.Fatal(err)
	}
	return b
}

func (r *rig) checkKills(when string, b *Batch, want int) {
	r.t.Helper()
	if len(kills(b)) != want {
		r.t.Fatalf("kills %s = %v, want %d", when, kills(b), want)
	}
}

func TestKillWaitsForEveryGateway(t *testing.T) {
	r := newRig(t, withKillDelay)
	ids := r.deployRunning(`{"id":"/web"}`)
	r.catchUp("a")
	r.catchUp("b")
	_, b, _ := r.request(KillInstances{IDs: ids})
	b.add(r.catchUp("a"))
	b.add(r.wait(5 * time.Second))
	r.checkKills("while one gateway is behind", b, 0)
	r.checkKills("before the kill delay", r.catchUp("b"), 0)
	r.checkKills("after the kill delay", r.wait(200*time.Millisecond), 1)
}

func TestNewLeaderWaitsForGateways(t *testing.T) {
	r := newRig(t)
	ids := r.deployRunning(`{"id":"/web"}`)
	r.catchUp("a")
	r.mustRequest(KillInstances{IDs: ids})
	b := r.reload()
	if !hasEvent(b, core.EventInstanceStopping) {
		t.Errorf("the new leader published %v, want instance_stopping_event", eventTypes(b))
	}
	b.add(r.subscribe())
	r.checkKills("after a failover", b, 0)
	r.checkKillAfter(r.catchUp("a"), gatewayMargin)
}

func TestDeadGatewayDelaysOnlyOneKill(t *testing.T) {
	r := newRig(t)
	first := r.deployRunning(`{"id":"/first"}`)
	second := r.deployRunning(`{"id":"/second"}`)
	third := r.deployRunning(`{"id":"/third"}`)
	r.catchUp("a")
	r.mustRequest(KillInstances{IDs: first})
	r.checkKills("before the timeout", r.wait(core.GatewayTimeout), 0)
	r.checkKills("after the timeout", r.wait(time.Second), 1)
	_, b, _ := r.request(KillInstances{IDs: second})
	r.checkKillAfter(b, gatewayMargin)

	r.catchUp("a")
	_, b, _ = r.request(KillInstances{IDs: third})
	r.checkKills("after the gateway has returned", b, 0)
	_, b, _ = r.request(RemoveGateway{ID: "a"})
	r.checkKills("after the gateway has left", b, 1)
}

func TestGatewayLimit(t *testing.T) {
	r := newRig(t)
	for n := range state.MaxGateways {
		r.catchUp(fmt.Sprint("edge-", n))
	}
	_, _, err := r.request(ReportGateway{ID: "another"})
	if err == nil {
		t.Error("ReportGateway beyond the limit = nil, want an error")
	}
}

func TestKillWaitsForRunningRequests(t *testing.T) {
	r := newRig(t, withKillDelay)
	idle := r.deployRunning(`{"id":"/idle"}`)[0]
	slow := r.deployRunning(`{"id":"/slow","instances":2}`)[0]
	endless := r.deployRunning(`{"id":"/endless","instances":2}`)[0]
	reportDraining := func(ids ...core.InstanceID) {
		r.mustRequest(ReportGateway{ID: "a", Applied: new(r.m.state.Gauges().LastStop), Draining: ids})
	}
	reportDraining()
	r.mustRequest(KillInstances{IDs: []core.InstanceID{endless, slow, idle}})
	reportDraining(slow, endless)
	r.checkKills("after the kill delay", r.wait(200*time.Millisecond), 1)
	r.status(idle, "TASK_KILLED")
	r.checkKills("while requests are running", r.wait(5*time.Second), 0)
	reportDraining(endless)
	r.checkKills("after the slow request", r.wait(200*time.Millisecond), 1)
	r.status(slow, "TASK_KILLED")
	r.checkKills("before the limit", r.wait(requestDrainTimeout-6*time.Second), 0)
	r.checkKills("at the limit, without another report", r.wait(time.Second), 1)
}

func TestOpenStreamDoesNotProlongDowntime(t *testing.T) {
	const stopsFirst = `"upgradeStrategy":{"minimumHealthCapacity":0,"maximumOverCapacity":0}`
	for name, c := range map[string]struct {
		change    func(r *rig, ids []core.InstanceID)
		wantKills int
	}{
		"release": {func(r *rig, _ []core.InstanceID) { r.put(`{"id":"/wiki","cmd":"v2",` + stopsFirst + `}`) }, 1},
		"kill":    {func(r *rig, ids []core.InstanceID) { r.mustRequest(KillInstances{IDs: ids}) }, 1},
		"suspend": {func(r *rig, _ []core.InstanceID) { r.put(`{"id":"/wiki","cmd":"v1","instances":0,` + stopsFirst + `}`) }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, withKillDelay)
			ids := r.deployRunning(`{"id":"/wiki","cmd":"v1",` + stopsFirst + `}`)
			r.catchUp("a")
			c.change(r, ids)
			r.mustRequest(ReportGateway{ID: "a", Applied: new(r.m.state.Gauges().LastStop), Draining: ids})

			r.checkKills("while a short request may finish", r.wait(downtimeDrainTimeout/2), 0)
			r.checkKills("after the short timeout", r.wait(downtimeDrainTimeout), c.wantKills)
		})
	}
}

const routed = `"labels":{"HAPROXY_GROUP":"external"}`

// releaseBehindStaleGateways releases /web, whose definition has the given fields, while two gateways are silent. It returns the
// old instance and the effects until the gateways are late.
func (r *rig) releaseBehindStaleGateways(fields string) (core.InstanceID, *Batch) {
	old := r.deployRunning(`{"id":"/web",` + fields + `}`)[0]
	r.catchUp("a")
	r.catchUp("b")
	r.wait(time.Minute)

	r.change(core.Change{Restart: []core.PathID{"/web"}, RollbackPolicy: &core.RollbackPolicy{Failures: 1}})
	r.offer("a")
	for _, id := range r.stayingInstances() {
		r.status(id, "TASK_RUNNING")
		r.reportPorts(id, true, "")
	}
	return old, r.wait(2 * core.GatewayTimeout)
}

func TestReleaseWaitsWhileAllGatewaysAreStale(t *testing.T) {
	for name, wayOut := range map[string]func(r *rig, old core.InstanceID) Command{
		"gateways return": func(r *rig, _ core.InstanceID) Command {
			r.checkKills("while the second gateway may be returning", r.catchUp("a"), 0)
			return ReportGateway{ID: "b", Applied: new(r.m.state.Gauges().LastStop)}
		},
		"gateways are removed": func(r *rig, _ core.InstanceID) Command {
			r.mustRequest(RemoveGateway{ID: "a"})
			return RemoveGateway{ID: "b"}
		},
		"kill": func(_ *rig, old core.InstanceID) Command { return KillInstances{IDs: []core.InstanceID{old}} },
		"deletion": func(*rig, core.InstanceID) Command {
			return UpdateTree{Change: core.Change{Remove: []core.PathID{"/web"}, Force: true}}
		},
		"suspension": func(r *rig, _ core.InstanceID) Command {
			return UpdateTree{Change: core.Change{Put: []core.RunSpec{r.currentApp("/web").WithInstances(0)}, Force: true}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			old, b := r.releaseBehindStaleGateways(routed)
			b.add(r.reload())
			b.add(r.subscribe())
			b.add(r.wait(5 * time.Second))
			r.checkKills("while all gateways are stale", b, 0)

			_, b, _ = r.request(wayOut(r, old))
			b.add(r.wait(2 * time.Second))
			r.checkKills("afterward", b, len(r.ids("/web"))-len(r.stayingInstances()))
		})
	}
}

func TestPlainUpgradeNamesTheStaleGateway(t *testing.T) {
	r := newRig(t)
	r.deployRunning(`{"id":"/web","cmd":"old",` + routed + `}`)
	r.catchUp("edge")
	r.put(`{"id":"/web","cmd":"new",` + routed + `}`)
	r.launchAndRun("/web", "a")
	r.wait(2 * core.GatewayTimeout)

	if got := r.explain("/web").Diagnosis; got == nil || !strings.Contains(got.Sentence, "outdated routes: edge") {
		t.Errorf("diagnosis = %+v, want it to name the gateway", got)
	}
}

func TestGatewayOfAnotherGroupDoesNotEndTheWait(t *testing.T) {
	for group, mustWait := range map[string]bool{"external": true, "internal,external": true, "internal": false} {
		r := newRig(t)
		follow := func(groups ...string) *Batch {
			b := r.wait(time.Second)
			for range 60 {
				for _, g := range groups {
					_, effects, _ := r.request(ReportGateway{ID: g, Groups: []string{g}, Applied: new(r.m.state.Gauges().LastStop)})
					b.add(effects)
				}
				b.add(r.wait(time.Second))
			}
			return b
		}

		labels := `"labels":{"HAPROXY_GROUP":"` + group + `"}`
		r.deployRunning(`{"id":"/web","cmd":"old",` + labels + `}`)
		follow("external", "internal")
		r.put(`{"id":"/web","cmd":"new",` + labels + `}`)
		r.launchAndRun("/web", "a")
		for _, id := range r.stayingInstances() {
			r.reportPorts(id, true, "")
		}

		if got := kills(follow("internal")); (len(got) == 0) != mustWait {
			t.Errorf("%s: kills while only the internal gateway follows = %v; want none: %t", group, got, mustWait)
		}
		if mustWait && len(kills(follow("external", "internal"))) == 0 {
			t.Errorf("%s: no kill was sent after the external gateway had returned", group)
		}
	}
}

func TestStaleGatewaysDoNotHoldUnroutedApp(t *testing.T) {
	r := newRig(t)
	_, b := r.releaseBehindStaleGateways(`"labels":{}`)
	r.checkKills("after the timeout", b, 1)
}

func TestWaitForGatewaysDoesNotFailRelease(t *testing.T) {
	r := newRig(t)
	r.releaseBehindStaleGateways(routed + `,"upgradeStrategy":{"minimumHealthCapacity":0,"maximumOverCapacity":0}`)
	r.checkKills("during the wait", r.wait(30*time.Minute), 0)
	if r.m.state.Release("/web") == nil {
		t.Error("Release(/web) = nil, want the waiting release")
	}
}

func TestStaleGatewaysHoldRenameButNotScaling(t *testing.T) {
	r := newRig(t)
	r.deployRunning(`{"id":"/web"}`)
	r.deployRunning(`{"id":"/pool","instances":2}`)
	r.mustRequest(ReportGateway{ID: "a", ServesAll: true})

	r.change(core.Change{Remove: []core.PathID{"/web"}, Put: []core.RunSpec{testApp(t, `{"id":"/site"}`)}})
	r.launchAndRun("/site", "a")
	r.checkKills("after a rename", r.wait(2*core.GatewayTimeout), 0)

	_, b := r.put(`{"id":"/pool","instances":1}`)
	r.checkKillAfter(b, gatewayMargin)
}

func TestLostGatewayPodIsForgottenOnceAnotherReports(t *testing.T) {
	r := newRig(t)
	r.mustRequest(ReportGateway{ID: "machine"})
	r.mustRequest(ReportGateway{ID: "a", IsPod: true})
	r.wait(50 * time.Second)
	r.mustRequest(ReportGateway{ID: "b", IsPod: true})
	r.wait(10 * time.Minute)
	if n := r.m.state.GatewayCount(); n != 3 {
		t.Fatalf("%d gateways are registered while all are silent, want 3", n)
	}

	r.mustRequest(ReportGateway{ID: "a", IsPod: true})
	for range 17 {
		r.mustRequest(ReportGateway{ID: "replacement", IsPod: true})
		r.wait(10 * time.Second)
	}
	for id, want := range map[string]bool{"machine": true, "a": false, "b": false, "replacement": true} {
		if _, got := r.m.state.Gateway(id); got != want {
			t.Errorf("the gateway %s is registered: %t, want %t", id, got, want)
		}
	}
}

func TestGatewayOfAnAgentDoesNotVouchForStaleGateways(t *testing.T) {
	r := newRig(t)
	r.releaseBehindStaleGateways(routed)

	b := r.waitWithAgents(2*core.GatewayTimeout, "agent")
	r.checkKills("while only an agent's gateway follows", b, 0)

	b = r.catchUp("a")
	b.add(r.wait(2 * core.GatewayTimeout))
	if len(kills(b)) == 0 {
		t.Error("no kill was sent after a gateway had caught up")
	}
}
