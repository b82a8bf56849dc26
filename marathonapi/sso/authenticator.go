package sso

import (
	"errors"
	"net/http"

	"stadion/core/state"
	"stadion/marathonapi/auth"
)

// Challenges returns nothing, because the token service sends the challenge for bearer tokens.
func (s *Service) Challenges() []string { return nil }

// Authenticate identifies the user by the session cookie of a request without an Authorization header. An ID token is not
// a credential, because providers such as Keycloak let the owner of any client choose its audience, user name and groups.
func (s *Service) Authenticate(r *http.Request) (auth.Identity, error) {
	cookie, err := r.Cookie(sessionCookie)
	if err != nil || r.Header.Get("Authorization") != "" {
		return auth.Identity{}, auth.ErrNoCredentials
	}
	if !s.acceptsCookie(r) {
		return auth.Identity{}, errors.New("the session cookie was sent by a page outside the web UI")
	}

	id, err := s.Tokens.Verify(cookie.Value)
	if err != nil {
		return id, err
	}
	if id.Method != auth.MethodSession {
		return auth.Identity{Name: id.Name}, errors.New("the session cookie contains an API token")
	}
	return id, nil
}

func (u user) identity() auth.Identity {
	return auth.Identity{Name: u.name, Method: auth.MethodSession, Account: state.AccountExternal, Groups: u.groups}
}
