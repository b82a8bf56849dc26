package auth

import (
	"errors"
	"io"
	"net/http"
	"slices"
	"time"

	"stadion/core"
)

var errAccessChanged = core.Errorf(core.Unauthorized, "The credentials became invalid, or their permissions changed, while "+
	"the request was being sent. Nothing was changed.")

// revalidatedBody is a request body whose reads fail once the sender has lost access. A request is authenticated when
// its headers arrive, but a client can take hours to send the body. Without this check, an attacker could start a
// request with a stolen session and complete it after the session was revoked, for example to create a token.
type revalidatedBody struct {
	io.ReadCloser
	hasAccess func() bool
	checkedAt time.Time
	isRevoked bool
}

// Read reads from the body and then checks the sender's access, because the read may have blocked for a long time. It
// checks at most once per revalidationInterval.
func (b *revalidatedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if !b.isRevoked && time.Since(b.checkedAt) >= revalidationInterval {
		b.checkedAt = time.Now()
		b.isRevoked = !b.hasAccess()
	}
	if b.isRevoked {
		return 0, errAccessChanged
	}
	return n, err
}

// revalidateBody returns the body of an actor's request, wrapped so that it fails when the actor's access changes.
func (g *Guard) revalidateBody(r *http.Request, actor *Actor) io.ReadCloser {
	if actor.Identity.Method == "" || r.Body == nil || r.Body == http.NoBody {
		return r.Body
	}
	return &revalidatedBody{
		ReadCloser: r.Body,
		checkedAt:  time.Now(),
		hasAccess:  func() bool { return g.hasSameAccess(r, actor) },
	}
}

// hasSameAccess reports whether the credentials of a request are still valid and still grant the same permissions that
// the actor has.
func (g *Guard) hasSameAccess(r *http.Request, actor *Actor) bool {
	authenticator := g.Authenticator()
	if authenticator == nil {
		return true
	}

	identity, err := authenticator.Authenticate(r)
	if errors.Is(err, ErrLeaderOnly) { // This server has lost the leadership, so it cannot apply the request anyway.
		return true
	}
	return err == nil && slices.Equal(g.Rules().ActorOf(identity).Grants(), actor.Grants())
}
