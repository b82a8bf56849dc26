package state

import (
	"fmt"
	"strings"
	"testing"

	"stadion/core"
	"stadion/core/ordered"
)

func TestTokenLimits(t *testing.T) {
	s := New()
	next := 0
	newToken := func(owner string, isSession bool) Token {
		next++
		return Token{ID: fmt.Sprint(next), Owner: owner, Account: AccountExternal, IsSession: isSession,
			CreatedAt: core.Timestamp(next), ExpiresAt: 1e6}
	}
	expect := func(token Token, want string) {
		t.Helper()
		if err := (AddToken{Token: token}).Apply(s); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Fatalf("Apply(%+v) = %v, want %q", token, err, want)
		}
	}
	for range MaxSessionsPerOwner + 1 {
		expect(newToken("ann", true), "")
	}
	if _, hasOldest := s.Token("1"); hasOldest || ordered.Len(&s.tokens) != MaxSessionsPerOwner {
		t.Errorf("%d sessions, oldest kept: %t; want %d without the oldest", ordered.Len(&s.tokens), hasOldest, MaxSessionsPerOwner)
	}
	for range MaxTokensPerOwner {
		expect(newToken("ann", false), "")
	}
	expect(newToken("ann", false), "limit of 100 API tokens")
	for range MaxTokens - MaxTokensPerOwner {
		s.putToken(new(newToken("others", false)))
	}
	expect(newToken("bob", false), "limit of 10000 API tokens")
	expect(newToken("bob", true), "")
	for range MaxTokens - MaxSessionsPerOwner - 1 {
		s.putToken(new(newToken("others", true)))
	}
	expect(newToken("bob", true), "limit of 10000 sessions")
	expect(newToken("ann", true), "")

	late := newToken("bob", false)
	late.CreatedAt, late.ExpiresAt = 1e6, 2e6
	expect(late, "")
	if _, hasLogin := s.Login("ann"); ordered.Len(&s.tokens) != 1 || hasLogin {
		t.Errorf("after the expiry: %d tokens, login kept: %t; want 1 token and no login", ordered.Len(&s.tokens), hasLogin)
	}
}

func TestRecordingUseDoesNotRestoreRevokedToken(t *testing.T) {
	s := New()
	for _, change := range []TokenChange{
		AddToken{Token: Token{ID: "a", Owner: "ann", Account: AccountExternal, IsSession: true, ExpiresAt: 9}},
		RevokeToken{ID: "a"}, RecordTokenUse{ID: "a", Day: 1},
	} {
		if err := change.Apply(s); err != nil {
			t.Fatal(err)
		}
	}
	if ordered.Len(&s.tokens)+ordered.Len(&s.logins) != 0 {
		t.Errorf("%d tokens and %d logins remain, want none", ordered.Len(&s.tokens), ordered.Len(&s.logins))
	}
}
