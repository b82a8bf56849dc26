package handlers

import (
	"fmt"
	"net"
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
	problem, count := s.overviewService().ExpiringTokens(s.loop.Snapshot())
	if count != 1 || !strings.Contains(problem, "(due)") {
		t.Errorf("expiringTokens() = %q, %d; want only the token due", problem, count)
	}
}

func TestGatewayIsReportedOnlyIfLeaderReachesItsTask(t *testing.T) {
	task, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer task.Close()
	st := twoTeams()
	st.PutGateway(&core.Gateway{ID: "edge:80"})
	st.PutInstance(&core.Instance{ID: "web.1", Spec: "/team/web", Condition: core.Running, Agent: &core.AgentInfo{},
		Tasks: []core.Task{{IPs: []core.IPAddress{{Address: "127.0.0.1"}}}}})
	s, _ := staticServer(st)

	report := func(failed string, isCutOff bool) (isConfirmed bool, problem string) {
		body := fmt.Sprintf(`{"id": "edge:80", "reach": {"failed": [{"instance": "web.1", "address": %q}], "cutOff": %t}}`, failed, isCutOff)
		receipt := requestAs(guardedServer(t, s), "admin", "POST", types.GatewaysPath, body).Body.String()
		problem, _ = s.gatewayService().Problems(s.loop.Snapshot())
		return strings.Contains(receipt, `"reachedElsewhere":true`), problem
	}

	if isConfirmed, problem := report("127.0.0.1:1", false); isConfirmed || problem != "" {
		t.Errorf("for a task that is down: confirmed = %t, problem = %q; want neither", isConfirmed, problem)
	}

	isConfirmed := false
	for attempt := 0; attempt < 20 && !isConfirmed; attempt++ { // A probe can time out on a busy machine.
		isConfirmed, _ = report(task.Addr().String(), false)
	}
	if !isConfirmed {
		t.Error("the receipt does not confirm that the leader reaches the task")
	}
	if _, problem := report(task.Addr().String(), true); !strings.Contains(problem, "edge:80 reaches no task") {
		t.Errorf("problem = %q, want a gateway that reaches no task", problem)
	}
}

func TestExpiringCertificateOfAGatewayIsAProblem(t *testing.T) {
	st := twoTeams()
	st.PutGateway(&core.Gateway{ID: "edge:80"})
	s, _ := staticServer(st)
	h := guardedServer(t, s)

	for _, certificate := range []string{`{"source": "shop.pem", "expiresAt": "2099-01-01T00:00:00.000Z"}`, "null"} {
		requestAs(h, "admin", "POST", types.GatewaysPath, `{"id": "edge:80", "expiringCertificate": `+certificate+`}`)

		alert := strings.Join(s.messagesOfAlert(types.AlertCertificateExpiring), " ")
		status := requestAs(h, "admin", "GET", "/v2/status?embed=details", "").Body.String()
		for _, got := range []string{alert, status} {
			if want := certificate != "null"; strings.Contains(got, "edge:80 expires at 2099") != want {
				t.Errorf("after a report of %s, got %q; want the certificate: %t", certificate, got, want)
			}
		}
	}
}
