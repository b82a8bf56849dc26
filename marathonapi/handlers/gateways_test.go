package handlers

import (
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/types"
)

func TestOnlyGatewaysAreRegistered(t *testing.T) {
	s, _ := staticServer(twoTeams())
	h := guardedServer(t, s)
	for user, wantRejection := range map[string]bool{"viewer": true, "owner": true, "admin": false} {
		body := requestAs(h, user, "POST", types.GatewaysPath, `{"id": "edge:80"}`).Body.String()
		if !strings.Contains(body, `"expected"`) || strings.Contains(body, `"rejection"`) != wantRejection {
			t.Errorf("receipt for %s = %s, want a rejection: %t", user, body, wantRejection)
		}
	}
}

func TestExpiringTokens(t *testing.T) {
	const day = 24 * time.Hour
	st := twoTeams()
	for _, token := range []state.Token{
		{ID: "due", ExpiresAt: start.Add(3 * day), LastUsedDay: start},
		{ID: "unused", ExpiresAt: start.Add(day)},
		{ID: "replaced", ExpiresAt: start.Add(day), LastUsedDay: start.Add(-9 * day)},
		{ID: "session", ExpiresAt: start.Add(day), LastUsedDay: start, IsSession: true},
		{ID: "fresh", ExpiresAt: start.Add(30 * day), LastUsedDay: start},
	} {
		err := state.AddToken{Token: token}.Apply(st)
		if err != nil {
			t.Fatal(err)
		}
	}
	s, _ := staticServer(st)
	problem, count := s.expiringTokens(s.loop.Snapshot())
	if count != 1 || !strings.Contains(problem, "(due)") {
		t.Errorf("expiringTokens() = %q, %d; want only the token due", problem, count)
	}
}

func TestSilentGatewayIsUnreachable(t *testing.T) {
	report := &gatewayReport{receivedAt: start, currentAt: start, isCurrent: true}
	for silence, want := range map[time.Duration]types.GatewayState{time.Second: types.GatewayCurrent,
		gatewaySilence: types.GatewayCatchingUp, core.GatewayTimeout: types.GatewayUnreachable} {
		got := describeGateway(&core.Gateway{ID: "edge:80"}, report, start, start.Add(silence))
		if got.State != want || (got.Problem != "") != (want == types.GatewayUnreachable) {
			t.Errorf("gateway after %s = %+v, want %s", silence, got, want)
		}
	}
}

func TestGatewayDetailsAreLimited(t *testing.T) {
	var reports gatewayReports
	var first, second int
	if !reports.reserve(&first, maxGatewayDetailBytes) || reports.reserve(&second, 1) {
		t.Error("reserve() did not accept exactly maxGatewayDetailBytes")
	}
	if !reports.reserve(&first, 1) || !reports.reserve(&second, 1) {
		t.Error("reserve() did not release the bytes of a replaced report")
	}
}

func TestSharedGatewayIDIsReported(t *testing.T) {
	st := twoTeams()
	st.PutGateway(&core.Gateway{ID: "edge:80"})
	snap := st.Snapshot(1, 1, start)
	var reports gatewayReports
	problemAfter := func(startedAt, now core.Timestamp) string {
		reports.record(snap, &types.GatewayReport{ID: "edge:80", StartedAt: startedAt}, &core.EventPosition{}, now)
		return reports.describe(snap, now)[0].Problem
	}
	problem := problemAfter(1, start) + problemAfter(2, start)
	if problem != "" {
		t.Errorf("problem after a restart = %q, want none", problem)
	}
	problem = problemAfter(1, start)
	if !strings.Contains(problem, "Several gateways") {
		t.Errorf("problem while both processes report = %q, want the shared ID", problem)
	}
	problem = problemAfter(1, start.Add(gatewaySilence))
	if problem != "" {
		t.Errorf("problem after one process has exited = %q, want none", problem)
	}
}
