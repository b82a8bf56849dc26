package store

import (
	"testing"

	"stadion/core"
	"stadion/core/state"
)

func TestRestoreKeepsCurrentTokens(t *testing.T) {
	for _, withTokens := range []bool{false, true} {
		s := NewMemory().Open(Options{})
		st := load(t, s)
		apply := func(seq uint64, changes ...state.TokenChange) {
			for _, change := range changes {
				if err := change.Apply(st); err != nil {
					t.Fatal(err)
				}
			}
			commit(t, s, seq, st)
		}
		session := func(id, user string) state.AddToken {
			return state.AddToken{Groups: []string{"dev"}, Token: state.Token{ID: id, IsSession: true, Owner: user,
				Account: state.AccountExternal, CreatedAt: stamp, ExpiresAt: stamp + 1}}
		}
		st.PutGateway(&core.Gateway{ID: "old"})
		st.PutAgentGateway(&core.AgentGateway{ID: "old"})
		apply(1, session("old", "a/b@example.com"))
		saved := archive(t, backup(t, s))
		st.RemoveGateway("old")
		st.PutGateway(&core.Gateway{ID: "new:80"})
		st.RemoveAgentGateway("old")
		st.PutAgentGateway(&core.AgentGateway{ID: "new"})
		apply(2, state.RevokeToken{ID: "old"}, session("new", "other"))
		saved.WithTokens = withTokens
		if _, err := s.Restore(t.Context(), saved); err != nil {
			t.Fatal(err)
		}
		for _, id := range []string{"old", "new"} {
			if gateway, err := s.ReadAgentGateway(t.Context(), id); gateway == nil || err != nil {
				t.Errorf("Restore() has lost the gateway of the agent %q: %v", id, err)
			}
		}
		restored := load(t, s)
		_, hasGateway := restored.Gateway("new:80")
		_, hasNewLogin := restored.Login("other")
		if !hasGateway || restored.GatewayCount() != 1 || !hasNewLogin {
			t.Errorf("Restore() kept the current gateway: %t, of %d gateways, and the current login: %t; want true, 1, true",
				hasGateway, restored.GatewayCount(), hasNewLogin)
		}
		_, hasOld := restored.Token("old")
		_, hasLogin := restored.Login("a/b@example.com")
		if _, hasNew := restored.Token("new"); hasOld != withTokens || hasLogin != withTokens || !hasNew {
			t.Errorf("Restore() with WithTokens %t: old token %t, its login %t, new token %t; want %[1]t, %[1]t, true",
				withTokens, hasOld, hasLogin, hasNew)
		}
	}
}
