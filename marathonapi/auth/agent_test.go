package auth

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"stadion/marathonapi/types"
)

// agentNamed authenticates every request as an agent.
type agentNamed string

func (a agentNamed) Authenticate(*http.Request) (Identity, error) {
	return Identity{Name: string(a), Method: MethodAgent}, nil
}

func (agentNamed) Challenges() []string { return nil }

// A machine chooses its own name, which may be that of a user.
func TestAgentIsConfinedToItsFeed(t *testing.T) {
	file := &Rules{}
	if err := file.parseLine("admin * /"); err != nil {
		t.Fatal(err)
	}

	for _, rules := range []*Rules{nil, file} {
		audit, entries := observer.New(zap.InfoLevel)
		guard := &Guard{
			Authenticator: func() Authenticator { return agentNamed("admin") },
			Rules:         func() *Rules { return rules },
			Audit:         zap.New(audit),
			Next: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				if actor := ActorFromContext(r.Context()); actor.HasAny() || actor.AgentName() != "admin" {
					t.Errorf("the agent %q has the permissions %v, want admin without any", actor.AgentName(), actor.Grants())
				}
			}),
		}

		for path, want := range map[string]int{
			types.AgentPath:              http.StatusOK,
			types.AgentPath + "/../apps": http.StatusForbidden,
			types.TokensPath:             http.StatusForbidden,
		} {
			response := httptest.NewRecorder()
			guard.ServeHTTP(response, httptest.NewRequest(http.MethodGet, path, nil))
			if response.Code != want {
				t.Errorf("GET %s returned %d, want %d", path, response.Code, want)
			}
		}

		if entries.FilterField(zap.String("user", "agent:admin")).Len() != 2 {
			t.Errorf("the audit log has %v, want two entries of agent:admin", entries.All())
		}
	}
}

func TestGatewayNeedsNoLineInThePermissionsFile(t *testing.T) {
	for line, wantsAll := range map[string]bool{"": true, "admin * /": true, "* * /": true, "gateway-a * /": true,
		"gateway-a view /shop": false} {
		var rules *Rules
		if line != "" {
			rules = &Rules{}
			if err := rules.parseLine(line); err != nil {
				t.Fatal(err)
			}
		}

		actor := rules.ActorOf(Identity{Name: "gateway-a", Method: MethodGateway})
		if actor.IsGateway() != wantsAll || !actor.Allowed(View, "/shop") || actor.Allowed(TreePermissions&^View, "/shop") {
			t.Errorf("with the rule %q, the gateway has the permissions %v", line, actor.Grants())
		}
	}
}
