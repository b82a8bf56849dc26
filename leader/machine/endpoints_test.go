package machine

import (
	"fmt"
	"slices"
	"testing"

	"stadion/core"
	"stadion/leader/observed"
)

// wantEndpoints checks the states of the endpoints of /web, in any order.
func (r *rig) wantEndpoints(when string, want ...string) {
	r.t.Helper()
	var got []string
	for _, e := range observed.Endpoints(&r.m.state.View, "/web", core.Mesos) {
		state := map[bool]string{true: "eligible", false: "ineligible"}[e.IsEligible]
		if e.IsStopping {
			state += " stopping"
		}
		if len(e.Ports) != 1 || e.Ports[0].Host == 0 || e.Host == "" {
			state += fmt.Sprintf(" without an address: %+v", e)
		}
		got = append(got, state)
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		r.t.Errorf("%s: Endpoints = %q, want %q", when, got, want)
	}
}

// T-64: an endpoint is eligible under the rules of T-03, also after a failover.
func TestEndpointsFollowHealth(t *testing.T) {
	r := newRig(t, withKillDelay)
	ids := r.deployRunning(`{"id":"/web","instances":3,"healthChecks":[{"gracePeriodSeconds":0,"maxConsecutiveFailures":0}],
		"unreachableStrategy":{"inactiveAfterSeconds":60,"expungeAfterSeconds":600}}`)
	r.wantEndpoints("before the first check", "ineligible", "ineligible", "ineligible")
	r.probeRounds(1, ids[:2], ProbeHealthy)
	r.wantEndpoints("two are healthy", "eligible", "eligible", "ineligible")
	r.crash()
	r.wantEndpoints("after a failover", "eligible", "eligible", "ineligible")
	r.probeRounds(1, ids[:2], ProbeHealthy)
	r.probeRounds(1, ids[:1], ProbeFailed)
	r.wantEndpoints("one has become unhealthy", "eligible", "ineligible", "ineligible")
	r.probeRounds(1, ids[1:2], ProbeFailed)
	r.wantEndpoints("none is healthy", "eligible", "eligible", "ineligible")
	r.probeRounds(1, ids, ProbeHealthy)
	r.mustRequest(KillInstances{IDs: ids[:1]})
	r.wantEndpoints("one is being killed", "eligible", "eligible", "eligible stopping")
	r.status(ids[1], "TASK_UNREACHABLE")
	r.wantEndpoints("one is unreachable", "eligible", "eligible stopping", "ineligible")
	if got := observed.Endpoints(&r.m.state.View, "/web", "kubernetes"); len(got) > 0 {
		t.Errorf("Endpoints on Kubernetes = %v, want none", got)
	}
}

// T-64: during a deployment, a new instance must also pass its readiness check.
func TestEndpointsFollowReadiness(t *testing.T) {
	r := newRig(t)
	ids := r.deployRunning(`{"id":"/web","instances":2,"portDefinitions":[{"port":0,"name":"http"}],
		"readinessChecks":[{"portName":"http"}]}`)
	r.wantEndpoints("before the first check", "ineligible", "ineligible")
	for n, want := range [][]string{{"eligible", "ineligible"}, {"eligible", "eligible"}} {
		r.do(ReadinessReport{Instance: ids[n], Task: r.get(ids[n]).Tasks[0].ID, Ready: true})
		r.wantEndpoints(fmt.Sprintf("%d of 2 are ready", n+1), want...)
	}
}
