package sso

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/types"
)

// The paths that browsers use. CallbackPath must be registered with the provider.
const (
	loginPath    = "/auth/login"
	startPath    = "/auth/start"
	CallbackPath = "/auth/callback"
)

const maxBodyBytes = 64 << 10

// sessionKind holds the name and the lifetime of the sessions of one type of client.
type sessionKind struct {
	client   string
	lifetime time.Duration
}

var (
	browserSession = sessionKind{"browser", 8 * time.Hour}
	cliSession     = sessionKind{"cli", 12 * time.Hour}
)

// Service serves the routes below /auth/ and authenticates requests with session cookies.
type Service struct {
	Provider     *Provider
	Tokens       *auth.TokenService
	Rules        func() *auth.Rules // returns the current permissions
	HasPasswords bool               // whether the login page offers passwords
	// Forward forwards a request to the leader. If this server becomes the leader first, Forward passes the request to
	// the retry handler instead.
	Forward    func(w http.ResponseWriter, r *http.Request, retry http.Handler) bool
	Audit      *zap.Logger
	OnRejected func() // called for every failed login
}

// route describes one path below /auth/.
type route struct {
	method      string
	needsLeader bool // the route creates or revokes a session
	handle      func(*Service, http.ResponseWriter, *http.Request)
}

var routes = map[string]route{
	loginPath:               {http.MethodGet, false, (*Service).showLoginPage},
	startPath:               {http.MethodGet, false, (*Service).startBrowserLogin},
	CallbackPath:            {http.MethodGet, true, (*Service).finishBrowserLogin},
	"/auth/stadion.css":     {http.MethodGet, false, (*Service).serveStaticFile},
	"/auth/icon.svg":        {http.MethodGet, false, (*Service).serveStaticFile},
	types.LoginMethodsPath:  {http.MethodGet, false, (*Service).listMethods},
	types.DeviceLoginPath:   {http.MethodPost, false, (*Service).startDeviceLogin},
	types.LoopbackLoginPath: {http.MethodPost, false, (*Service).startLoopbackLogin},
	types.SessionPath:       {http.MethodPost, true, (*Service).finishCLILogin},
	types.LogoutPath:        {http.MethodPost, true, (*Service).logOut},
}

// Wrap returns a handler that serves the routes below /auth/ and passes all other requests to next.
func (s *Service) Wrap(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		route, ok := routes[r.URL.Path]
		if !ok {
			next.ServeHTTP(w, r)
			return
		}
		if route.needsLeader && !s.Tokens.Store.Leading() {
			s.Forward(w, r, s.Wrap(next))
			return
		}

		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("X-Frame-Options", "DENY")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		if r.Method != route.method {
			w.Header().Set("Allow", route.method)
			writeJSON(w, http.StatusMethodNotAllowed, errorBody{"Method not allowed"})
			return
		}

		r.Body = http.MaxBytesReader(w, r.Body, maxBodyBytes)
		ctx, cancel := context.WithTimeout(r.Context(), providerTimeout)
		defer cancel()
		route.handle(s, w, r.WithContext(ctx))
	})
}

// logIn creates a session for the user that redeem returns, and audits the attempt. If the user has not confirmed a
// device login yet, the result has no token.
func (s *Service) logIn(r *http.Request, kind sessionKind, redeem func() (user, error)) (types.LoginResult, error) {
	u, err := redeem()
	if errors.Is(err, errPending) || errors.Is(err, errSlowDown) {
		return types.LoginResult{SlowDown: errors.Is(err, errSlowDown)}, nil
	}
	if err == nil {
		err = s.checkGroups(u)
	}
	if err != nil {
		return types.LoginResult{}, s.rejectLogin(r, kind, u.name, err)
	}

	secret, token, err := s.Tokens.CreateSession(r.Context(), u.name, u.groups, kind.client, kind.lifetime)
	if err != nil {
		return types.LoginResult{}, s.rejectLogin(r, kind, u.name, err)
	}

	s.audit(r, "login", u.name, nil, zap.String("client", kind.client), zap.String("token", token.ID),
		zap.Strings("groups", u.groups))
	return types.LoginResult{Token: secret, User: u.name, ExpiresAt: token.ExpiresAt, Warnings: s.warningsFor(u)}, nil
}

// rejectLogin counts and audits a failed login, and returns err. The name is empty if the user is unknown.
func (s *Service) rejectLogin(r *http.Request, kind sessionKind, name string, err error) error {
	s.OnRejected()
	s.audit(r, "login", name, err, zap.String("client", kind.client))
	return err
}

// checkGroups rejects a user whose groups are unknown, if the session would be useless without them or if the last login had groups.
// A new session would take those groups from the user's other sessions and API tokens.
func (s *Service) checkGroups(u user) error {
	if u.groupsProblem == "" {
		return nil
	}

	last, hasLoggedIn := s.Tokens.Store.Snapshot().Login(u.name)
	losesGroups := hasLoggedIn && len(last.Groups) > 0
	if !losesGroups && s.Rules().ActorOf(u.identity()).HasAny() {
		return nil
	}
	return core.Errorf(core.Forbidden, "Your groups are unknown. %s", u.groupsProblem)
}

// warningsFor returns the reasons why a user lacks permissions. A missing groups claim alone is no cause for a warning,
// because Keycloak omits the claim for a user without groups.
func (s *Service) warningsFor(u user) []string {
	if u.groupsProblem != "" {
		return []string{"Your groups are unknown, so their permissions do not apply. " + u.groupsProblem}
	}
	if s.Rules().ActorOf(u.identity()).HasAny() {
		return nil
	}

	warnings := []string{"You have no permissions. Ask an administrator to add you or one of your groups to the permissions file."}
	if !u.hasGroupsClaim {
		warnings = append(warnings, fmt.Sprintf("You are in no group, or the identity provider does not send the claim %q.",
			s.Provider.cfg.GroupsClaim))
	}
	return warnings
}

// logOut revokes the session in the request's Authorization header or cookie.
func (s *Service) logOut(w http.ResponseWriter, r *http.Request) {
	if secret, ok := auth.BearerToken(r); ok {
		if err := s.revokeSession(r, secret); err != nil {
			writeError(w, err)
			return
		}
		w.WriteHeader(http.StatusNoContent)
		return
	}
	s.logOutBrowser(w, r)
}

// revokeSession revokes the session with this secret. It returns nil if the session is already invalid.
func (s *Service) revokeSession(r *http.Request, secret string) error {
	id, err := s.Tokens.Verify(secret)
	switch {
	case errors.Is(err, auth.ErrLeaderOnly):
		return core.Errorf(core.Unavailable, "The leader has changed. Try again.")
	case err != nil:
		return nil // An invalid session needs no revocation.
	case id.Method != auth.MethodSession:
		return core.Errorf(core.Conflict, "The token is an API token, not a session.")
	}

	err = s.Tokens.Revoke(r.Context(), id.Token.ID)
	s.audit(r, "logout", id.Name, err, zap.String("token", id.Token.ID))
	return err
}

// audit writes the audit entry of a login or logout. It omits the query and the body, because they contain
// authorization codes and device codes.
func (s *Service) audit(r *http.Request, action, name string, err error, details ...zap.Field) {
	fields := []zap.Field{
		zap.String("user", fmt.Sprintf("%.*s", maxQuotedLength, name)),
		zap.String("from", r.RemoteAddr),
		zap.String("method", r.Method),
		zap.String("path", r.URL.Path),
		zap.Int("status", statusOf(err)),
		zap.String("action", action),
	}
	if via := auth.ForwardedFor(r); len(via) > 0 {
		fields = append(fields, zap.Strings("for", via))
	}
	if err != nil {
		fields = append(fields, zap.String("rejected", err.Error()))
	}
	s.Audit.Info(action, append(fields, details...)...)
}

// kindOf returns the kind of an error. Errors without a kind come from the store and count as core.Unavailable.
func kindOf(err error) core.ErrorKind {
	if e, ok := errors.AsType[*core.Error](err); ok {
		return e.Kind
	}
	return core.Unavailable
}

// statusOf returns the HTTP status for the result of a login or logout.
func statusOf(err error) int {
	if err == nil {
		return http.StatusOK
	}
	switch kindOf(err) {
	case core.BadRequest:
		return http.StatusBadRequest
	case core.Conflict:
		return http.StatusConflict
	case core.NotImplemented:
		return http.StatusNotImplemented
	case core.Unavailable, core.Internal, core.NoStorage:
		return http.StatusServiceUnavailable
	}
	return http.StatusForbidden
}
