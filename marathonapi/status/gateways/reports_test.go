package gateways

import (
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/types"
)

var epoch = core.NewTimestamp(time.Date(2026, time.January, 1, 0, 0, 0, 0, time.UTC))

func TestSilentGatewayIsUnreachable(t *testing.T) {
	report := &gatewayReport{receivedAt: epoch, currentAt: epoch, isCurrent: true}
	for silence, want := range map[time.Duration]types.GatewayState{time.Second: types.GatewayCurrent,
		gatewaySilence: types.GatewayCatchingUp, core.GatewayTimeout: types.GatewayUnreachable} {
		got := describeGateway(&core.Gateway{ID: "edge:80"}, report, epoch, epoch.Add(silence))
		if got.State != want || (got.Problem != "") != (want == types.GatewayUnreachable) {
			t.Errorf("gateway after %s = %+v, want %s", silence, got, want)
		}
	}
}

func TestGatewayDetailsAreLimited(t *testing.T) {
	var reports Reports
	var first, second int
	if !reports.reserve(&first, maxGatewayURLBytes) || reports.reserve(&second, 1) {
		t.Error("reserve() did not accept exactly maxGatewayURLBytes")
	}
	if !reports.reserve(&first, 1) || !reports.reserve(&second, 1) {
		t.Error("reserve() did not release the bytes of a replaced report")
	}
}

func TestSharedGatewayIDIsReported(t *testing.T) {
	st := state.New()
	st.PutGateway(&core.Gateway{ID: "edge:80"})
	snap := st.Snapshot(1, 1, epoch)
	var reports Reports
	problemAfter := func(startedAt, now core.Timestamp) string {
		reports.Record(snap, &types.GatewayReport{ID: "edge:80", StartedAt: startedAt}, &core.EventPosition{}, now)
		return reports.Describe(snap, now)[0].Problem
	}
	problem := problemAfter(1, epoch) + problemAfter(2, epoch)
	if problem != "" {
		t.Errorf("problem after a restart = %q, want none", problem)
	}
	problem = problemAfter(1, epoch)
	if !strings.Contains(problem, "Several gateways") {
		t.Errorf("problem while both processes report = %q, want the shared ID", problem)
	}
	problem = problemAfter(1, epoch.Add(gatewaySilence))
	if problem != "" {
		t.Errorf("problem after one process has exited = %q, want none", problem)
	}
}

func TestPeerConfirmsOnlyWithLaterSuccessOnSameTarget(t *testing.T) {
	st := state.New()
	st.PutGateway(&core.Gateway{ID: "edge"})
	st.PutGateway(&core.Gateway{ID: "peer"})
	snap := st.Snapshot(1, 1, epoch)
	failed := []types.GatewayTarget{{Address: "10.0.0.1:80"}}

	for _, c := range []struct {
		name, reached   string
		reportedAt, now time.Duration
		want            bool
	}{
		{"a later success", "10.0.0.1:80", maxProbeAge, maxProbeAge, true},
		{"a success that may be earlier", "10.0.0.1:80", time.Second, maxProbeAge, false},
		{"a success on another target", "10.0.0.2:80", maxProbeAge, maxProbeAge, false},
		{"the success of a silent peer", "10.0.0.1:80", maxProbeAge, time.Minute, false},
	} {
		var reports Reports
		reports.Record(snap, &types.GatewayReport{ID: "edge", Reach: types.GatewayReach{Failed: failed}}, nil, epoch)
		reports.Record(snap, &types.GatewayReport{ID: "peer", Reach: types.GatewayReach{Reached: c.reached}}, nil, epoch.Add(c.reportedAt))
		if got := reports.isReachedByPeer(snap, "edge", failed, epoch.Add(c.now)); got != c.want {
			t.Errorf("isReachedByPeer() after %s = %t, want %t", c.name, got, c.want)
		}
	}
}

func TestLeaderProbesOnlyTasks(t *testing.T) {
	st := state.New()
	st.PutInstance(&core.Instance{ID: "web.1", Spec: "/team/web", Condition: core.Running, Agent: &core.AgentInfo{Host: "agent"},
		Tasks: []core.Task{{HostPorts: []int{31000}, IPs: []core.IPAddress{{Address: "10.1.0.7"}}}}})
	snap := st.Snapshot(1, 1, epoch)

	for address, want := range map[string]string{"10.1.0.7:80": "10.1.0.7:80", "10.9.9.9:31000": "agent:31000", "10.9.9.9:22": ""} {
		if got := taskAddress(snap, types.GatewayTarget{Instance: "web.1", Address: address}); got != want {
			t.Errorf("taskAddress(%s) = %q, want %q", address, got, want)
		}
	}
}
