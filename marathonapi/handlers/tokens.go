package handlers

import (
	"bytes"
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
	"time"

	"github.com/labstack/echo/v4"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/openapi"
	"stadion/marathonapi/types"
)

// tokenRoutes are the routes for the current user and for tokens. Even a user who has no permissions may list and
// revoke their own tokens, because those tokens would work again if the user regained the permissions.
var tokenRoutes = []Route{
	{
		Method: "GET", Pattern: types.WhoAmIPath, Produces: jsonOnly, IsExtension: true,
		Summary: "get the current user and their permissions (extension)", Response: openapi.SchemaOf[types.CurrentUser](),
		Needs: needNothing, handle: (*Server).getCurrentUser,
	},
	{
		Method: "GET", Pattern: types.TokensPath, Query: []string{"all"}, Produces: jsonOnly, IsExtension: true,
		Summary: "list API tokens and sessions (extension)", Response: openapi.ObjectWith("TokenList", "tokens",
			openapi.SchemaOf[[]types.Token]()),
		Needs: needNothing, handle: withTokens((*Server).listTokens),
	},
	{
		Method: "POST", Pattern: types.TokensPath, Consumes: typeJSON, Produces: jsonOnly, IsExtension: true,
		Summary: "create an API token (extension)", Body: openapi.SchemaOf[types.TokenRequest](), Response: openapi.SchemaOf[types.Token](),
		Success: []int{201}, Needs: needAny, handle: withTokens((*Server).createToken),
	},
	{
		Method: "DELETE", Pattern: types.TokensPath + "/{token}", Produces: jsonOnly, IsExtension: true,
		Summary: "revoke an API token or a session (extension)", Response: openapi.SchemaOf[types.Token](),
		Needs: needNothing, handle: withTokens((*Server).revokeToken),
	},
}

// withTokens wraps a handler that needs the token service.
func withTokens(handle func(*Server, *request) error) func(*Server, *request) error {
	return func(s *Server, r *request) error {
		if s.tokens == nil {
			return echo.NewHTTPError(http.StatusNotImplemented)
		}
		return handle(s, r)
	}
}

// getCurrentUser handles GET /v2/whoami.
func (s *Server) getCurrentUser(r *request) error {
	var identity auth.Identity
	if r.actor != nil {
		identity = r.actor.Identity
	}

	user := types.CurrentUser{
		Name:        identity.Name,
		Method:      cmp.Or(string(identity.Method), "none"),
		Groups:      identity.Groups,
		Permissions: r.actor.Grants(),
	}
	if identity.Token != nil {
		user.Token = new(describeToken(identity.Token))
	}
	return r.respond(http.StatusOK, user)
}

// listTokens handles GET /v2/tokens. It lists the client's own tokens. With all=true, it lists the tokens of all users.
func (s *Server) listTokens(r *request) error {
	includesAll := r.boolParam("all")
	if includesAll && !r.actor.AllowedOnServer(auth.Tokens) {
		return core.Errorf(core.Forbidden, `Listing the tokens of all users requires the permission "tokens".`)
	}

	now := core.NewTimestamp(s.now())
	list := types.TokenList{Tokens: []types.Token{}}
	for t := range r.snap.Tokens() {
		if t.ExpiresAt > now && (includesAll || r.actor.Owns(t)) {
			token := describeToken(t)
			token.Suspended = s.tokens.SuspensionReason(&r.snap.View, t)
			list.Tokens = append(list.Tokens, token)
		}
	}

	slices.SortStableFunc(list.Tokens, func(a, b types.Token) int {
		return cmp.Or(cmp.Compare(a.Owner, b.Owner), cmp.Compare(a.CreatedAt, b.CreatedAt))
	})
	return r.respond(http.StatusOK, list)
}

// createToken handles POST /v2/tokens. It rejects unknown fields, because ignoring a misspelled field could create a
// token with a different owner or a longer lifetime than intended.
func (s *Server) createToken(r *request) error {
	body, err := r.readBody()
	if err != nil {
		return err
	}
	var requested types.TokenRequest
	if err := decodeBody(body, &requested); err != nil {
		return err
	}

	strict := json.NewDecoder(bytes.NewReader(body))
	strict.DisallowUnknownFields()
	if err := strict.Decode(new(types.TokenRequest)); err != nil {
		return core.NewValidationError("/", err.Error()+"; the fields are name, permissions, days and owner")
	}

	secret, t, err := s.tokens.CreateAPIToken(r.Request().Context(), r.actor, auth.TokenSpec{
		Name:        requested.Name,
		Owner:       requested.Owner,
		Days:        requested.Days,
		Permissions: requested.Permissions,
	})
	if err != nil {
		return err
	}

	r.auditToken("create-token", t)
	created := describeToken(t)
	created.Secret = secret
	r.Response().Header().Set("Cache-Control", "no-store")
	return r.respond(http.StatusCreated, created)
}

// revokeToken handles DELETE /v2/tokens/{token}. The path contains the token's ID and not its secret. A token that the
// client may not manage is reported as not found.
func (s *Server) revokeToken(r *request) error {
	t, ok := r.snap.Token(r.vars["token"])
	if !ok || !r.actor.MayManage(t) {
		return core.Errorf(core.NotFound, `There is no token with this ID, or revoking it requires the permission "tokens".`)
	}

	r.auditToken("revoke-token", t)
	if err := s.tokens.Revoke(r.Request().Context(), t.ID); err != nil {
		return err
	}
	return r.respond(http.StatusOK, describeToken(t))
}

// auditToken adds the creation or revocation of a token to the request's audit record.
func (r *request) auditToken(change string, t *state.Token) {
	auth.AuditRecordFrom(r.Request().Context()).Add(auth.Entry{ID: core.Root, Change: change, Token: new(describeToken(t))})
}

// describeToken returns the public fields of a token, which do not include its hash.
func describeToken(t *state.Token) types.Token {
	out := types.Token{
		ID:          t.ID,
		Kind:        types.TokenKindAPI,
		Name:        t.Name,
		Owner:       t.Owner,
		CreatedBy:   t.CreatedBy,
		Permissions: t.Permissions,
		CreatedAt:   t.CreatedAt,
		ExpiresAt:   t.ExpiresAt,
	}
	if t.IsSession {
		out.Kind = types.TokenKindSession
	}
	if t.LastUsedDay != 0 {
		out.LastUsed = t.LastUsedDay.Time().Format(time.DateOnly)
	}
	return out
}
