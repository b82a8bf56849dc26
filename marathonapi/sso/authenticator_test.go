package sso

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"stadion/marathonapi/auth"
)

// leadership is a token store of which only the method Leading may be called.
type leadership struct {
	auth.TokenStore
	isLeader bool
}

func (l *leadership) Leading() bool { return l.isLeader }

func TestIDTokenIsVerifiedByTheLeaderUntilItExpires(t *testing.T) {
	p, store := newTestProvider(t), &leadership{}
	s := &Service{Provider: p.Provider, Tokens: &auth.TokenService{Store: store, Users: func() *auth.Users { return nil }}}
	r := httptest.NewRequest(http.MethodGet, "/v2/events", nil)
	r.Header.Set("Authorization", "Bearer "+p.sign(nil))
	if _, err := s.Authenticate(r); !errors.Is(err, auth.ErrLeaderOnly) {
		t.Errorf("Authenticate on a standby = %v, want ErrLeaderOnly", err)
	}
	store.isLeader = true
	id, err := s.Authenticate(r)
	if err != nil || id.Name != "ann@example.com" || id.Method != auth.MethodIDToken {
		t.Fatalf("Authenticate = %+v, %v, want the ID token of ann@example.com", id, err)
	}
	if p.advance(time.Hour + clockTolerance); !id.IsValid() {
		t.Error("IsValid within the clock tolerance = false, want true")
	}
	if p.advance(time.Second); id.IsValid() {
		t.Error("IsValid after the expiry = true, want false, so that the stream is closed")
	}
}
