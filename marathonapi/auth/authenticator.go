package auth

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
)

var (
	// ErrNoCredentials means that a request has no credentials of the kind that an Authenticator checks.
	ErrNoCredentials = errors.New("no supported credentials")
	// ErrLeaderOnly means that only the leader can verify a request's credentials, and this server is a standby.
	ErrLeaderOnly = errors.New("only the leader can verify tokens")

	errWrongPassword = errors.New("wrong user name or password")
)

// Authenticator identifies the user who sent a request. Its methods must be safe for concurrent use.
type Authenticator interface {
	// Authenticate returns the sender's identity. On failure, it returns ErrNoCredentials, ErrLeaderOnly, or an error
	// that explains why the credentials are invalid. The identity that accompanies an error may hold an unverified
	// name. The name and the error are written to the audit log, so they must not contain a secret.
	Authenticate(r *http.Request) (Identity, error)
	// Challenges returns the values of the WWW-Authenticate header for a request that failed authentication.
	Challenges() []string
}

type chain []Authenticator

// Chain returns an Authenticator that tries the given authenticators in order and uses the first one that finds
// credentials in a request. It ignores nil entries. If the list has no other entries, Chain returns nil.
func Chain(list ...Authenticator) Authenticator {
	list = slices.DeleteFunc(slices.Clone(list), func(a Authenticator) bool { return a == nil })
	if len(list) == 0 {
		return nil
	}
	return chain(list)
}

func (c chain) Authenticate(r *http.Request) (Identity, error) {
	for _, a := range c {
		if identity, err := a.Authenticate(r); !errors.Is(err, ErrNoCredentials) {
			return identity, err
		}
	}
	return Identity{}, ErrNoCredentials
}

func (c chain) Challenges() (challenges []string) {
	for _, a := range c {
		challenges = append(challenges, a.Challenges()...)
	}
	return challenges
}

// BearerToken returns the token in an Authorization header of the form "Bearer TOKEN". It also accepts the form
// "token=TOKEN", which DC/OS clients send.
func BearerToken(r *http.Request) (token string, ok bool) {
	header := r.Header.Get("Authorization")
	for _, scheme := range []string{"Bearer ", "token="} {
		if len(header) > len(scheme) && strings.EqualFold(header[:len(scheme)], scheme) {
			return strings.TrimSpace(header[len(scheme):]), true
		}
	}
	return "", false
}

// basicAuthenticator implements HTTP Basic authentication.
type basicAuthenticator struct {
	users *Users
	realm string
}

// NewBasic returns an Authenticator that checks HTTP Basic credentials against users. It returns nil if users is nil.
func NewBasic(users *Users, realm string) Authenticator {
	if users == nil {
		return nil
	}
	return basicAuthenticator{users: users, realm: realm}
}

func (b basicAuthenticator) Authenticate(r *http.Request) (Identity, error) {
	name, password, ok := basicCredentials(r)
	if !ok {
		return Identity{}, ErrNoCredentials
	}
	if !b.users.Check(r.Context(), name, password) {
		// The password of a client that has left may not have been checked, so the audit log must not call it wrong.
		return Identity{Name: name}, cmp.Or(r.Context().Err(), errWrongPassword)
	}
	return Identity{Name: name, Method: MethodPassword}, nil
}

func (b basicAuthenticator) Challenges() []string {
	return []string{fmt.Sprintf("basic realm=%q", b.realm)}
}

// basicCredentials returns the user name and password of a request. Unlike http.Request.BasicAuth, it accepts extra
// spaces and missing padding, as Marathon does.
func basicCredentials(r *http.Request) (name, password string, ok bool) {
	scheme, encoded, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	decoded, err := base64.RawStdEncoding.DecodeString(strings.Trim(encoded, " ="))
	if err != nil || !strings.EqualFold(scheme, "Basic") {
		return "", "", false
	}
	return strings.Cut(string(decoded), ":")
}
