package machine

import (
	"testing"
	"time"

	"stadion/core"
	"stadion/leader/observed"
	"stadion/marathonapi/routing"
	"stadion/offers"
)

// reportPorts reports the result of the probe for an instance's ports.
func (r *rig) reportPorts(id core.InstanceID, areOpen bool, reference core.TaskID) *Batch {
	return r.do(ReadinessReport{Instance: id, Task: r.get(id).Tasks[0].ID, Ready: areOpen, Reference: reference})
}

func TestAwaitedPorts(t *testing.T) {
	const (
		vip        = `"portDefinitions":[{"port":0,"labels":{"VIP_0":"/web:80"}}]`
		twoPorts   = `,"portDefinitions":[{"port":0},{"port":0}]`
		stopsFirst = `,"upgradeStrategy":{"minimumHealthCapacity":0,"maximumOverCapacity":0}`
	)
	for fields, want := range map[string]int{
		`"instances":1`:     0,
		routed:              1,
		vip:                 1,
		routed + stopsFirst: 0,
		vip + stopsFirst:    1,
		routed + `,"portDefinitions":[{"port":0,"protocol":"udp"},{"port":0,"protocol":"udp,tcp"}]`: 1,

		routed + twoPorts: 2,
		`"labels":{"HAPROXY_0_GROUP":"external","HAPROXY_0_VHOST":"a"}` + twoPorts:                    1,
		`"labels":{"traefik.frontend.rule":"Host:a","traefik.portIndex":"0"}` + twoPorts + stopsFirst: 1,
	} {
		r := newTrafficRig(t, fields, protectingPolicy)
		if r.servingOn("a") == 0 {
			r.status(r.launchedOnAgent("a")[0], "TASK_KILLED")
			r.launchAndRun("/web", "b")
		}

		var ports []observed.AwaitedPort
		if i := r.get(r.launchedOnAgent("b")[0]); i.AwaitsPorts {
			ports, _ = observed.AwaitedPorts(&r.m.state.View, i, routing.RequestedPorts)
		}
		if len(ports) != want {
			t.Errorf("with %s, the awaited ports are %+v, want %d", fields, ports, want)
		}
	}
}

func TestSlowStartWithoutChecksIsAwaitedAcrossAFailover(t *testing.T) {
	r := newTrafficRig(t, routed, protectingPolicy)
	r.crash()
	for _, id := range r.ids("/web") {
		r.status(id, "TASK_RUNNING")
	}

	r.wait(75 * time.Second)
	r.reportPorts(r.launchedOnAgent("b")[0], true, "")
	r.wait(9 * time.Second)
	if r.servingOn("a") != 1 {
		t.Fatal("the old instance has stopped before the new one has been ready for 10 s")
	}

	r.wait(time.Second)
	if r.servingOn("a") != 0 || r.failure() != "" {
		t.Errorf("%d old instances serve, and the failure is %q", r.servingOn("a"), r.failure())
	}
}

func TestClosedPortOfAStoppedReferenceProvesNothing(t *testing.T) {
	r := newTrafficRig(t, routed+`,"instances":2`, protectingPolicy)
	old, candidate := r.get(r.launchedOnAgent("a")[0]), r.launchedOnAgent("b")[0]
	r.status(old.ID, "TASK_FAILED")

	b := r.reportPorts(candidate, true, old.Tasks[0].ID)
	if !r.get(candidate).AwaitsPorts || len(b.Probes) != 1 || b.Probes[0].Reference == old.Tasks[0].ID {
		t.Errorf("probes = %+v, want the instance to await one with another reference", b.Probes)
	}
}

func TestUnprotectedChangeAwaitsNoPorts(t *testing.T) {
	r := newTrafficRig(t, routed, core.RollbackPolicy{})
	if r.get(r.launchedOnAgent("b")[0]).AwaitsPorts {
		t.Error("the new instance awaits its ports")
	}
}

func TestPortThatWasClosedNeedsNoReference(t *testing.T) {
	r := newTrafficRig(t, routed, protectingPolicy)
	i := r.get(r.launchedOnAgent("b")[0])
	closed := observed.AwaitedPort{Address: "b:80", WasClosed: true}

	b := r.do(ReadinessReport{Instance: i.ID, Task: i.Tasks[0].ID, NewlyClosed: []observed.AwaitedPort{closed}})
	if len(b.Probes) != 1 || b.Probes[0].Reference != "" || b.Probes[0].Ports[0] != closed {
		t.Errorf("probes = %+v, want one for the closed port", b.Probes)
	}
}

func TestInstanceWithClosedPortsStaysOutOfTheTraffic(t *testing.T) {
	for _, version := range core.CompatVersions() {
		t.Run(version.String(), func(t *testing.T) {
			testClosedPorts(t, newRig(t, func(c *Config) { c.InitialCompatVersion = version }))
		})
	}
}

func testClosedPorts(t *testing.T, r *rig) {
	r.deployRunning(`{"id":"/web","cmd":"old",` + routed + `}`)
	r.wait(time.Minute)
	r.change(core.Change{Put: []core.RunSpec{testApp(t, `{"id":"/web","cmd":"new",`+routed+`}`)}, RollbackPolicy: new(protectingPolicy)})

	launch := calls[offers.Accept](r.offer("b"))[0].Operations[0]
	if !launch.AwaitsAdmission {
		t.Error("a Service may select the new instance from its start")
	}

	id, _ := core.TaskID(launch.Launch.TaskID).Instance()
	r.status(id, "TASK_RUNNING", reason(core.ReasonNotReady))
	if b := r.status(id, "TASK_RUNNING"); !hasEvent(b, core.EventInstanceAvailability) {
		t.Errorf("a second TASK_RUNNING published %v, want the availability too", eventTypes(b))
	}
}
