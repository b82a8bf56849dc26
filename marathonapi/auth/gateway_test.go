package auth

import "testing"

// A team that may view everything must not be able to register a gateway, for which other teams' deployments would wait.
func TestIsGateway(t *testing.T) {
	rules := &Rules{}
	for _, line := range []string{"admin * /", "alice * /team-a", "alice view /", "bot:gateway view /", "bot:ci view /",
		"edge view,gateway /", "blind gateway"} {
		err := rules.parseLine(line)
		if err != nil {
			t.Fatal(err)
		}
	}
	for user, want := range map[string]bool{"admin": true, "bot:gateway": true, "edge": true, "alice": false, "bot:ci": false,
		"blind": false} {
		got := rules.ActorFor(user).IsGateway()
		if got != want {
			t.Errorf("IsGateway() of %s = %t, want %t", user, got, want)
		}
	}
}
