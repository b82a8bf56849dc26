package machine

import (
	"testing"
	"time"

	"stadion/core/state"
)

func TestExpiredTokensAreDeleted(t *testing.T) {
	r := newRig(t)
	for id, lifetime := range map[string]time.Duration{"short": time.Minute, "long": time.Hour} {
		add := state.AddToken{Token: state.Token{ID: id, CreatedAt: r.m.now, ExpiresAt: r.m.now.Add(lifetime)}}
		if err := r.m.changeTokens(ChangeTokens{add}); err != nil {
			t.Fatal(err)
		}
	}
	r.wait(2 * time.Minute)
	_, hasShort := r.m.state.Token("short")
	if _, hasLong := r.m.state.Token("long"); hasShort || !hasLong {
		t.Errorf("expired token stored: %t, valid token stored: %t; want false, true", hasShort, hasLong)
	}
}
