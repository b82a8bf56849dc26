package sso

import (
	"context"
	"encoding/json"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"

	"stadion/core"
)

// clockTolerance is the accepted difference between the clocks of the provider and the server.
const clockTolerance = time.Minute

// clientClaims lists the claims that name the client to which a token was issued. ID tokens use azp. Access tokens may
// also use client_id (RFC 9068), cid (Okta) or appid (Entra ID). These claims are checked too, because an access token
// can look like an ID token.
var clientClaims = []string{"azp", "client_id", "cid", "appid"}

// user describes the subject of a valid ID token.
type user struct {
	name           string
	groups         []string
	hasGroupsClaim bool
	nonce          string
}

// verify checks an ID token and returns its user. It contacts the provider only if the token cannot be verified with
// the cached keys. Errors never contain the token.
func (p *Provider) verify(ctx context.Context, rawToken string) (user, error) {
	token, err := p.verifySignature(ctx, rawToken)
	if err != nil {
		return user{}, err
	}
	var claims map[string]json.RawMessage
	if err := token.Claims(&claims); err != nil {
		return user{}, invalidTokenError(err.Error())
	}

	u := user{nonce: token.Nonce}
	if json.Unmarshal(claims[p.cfg.UsernameClaim], &u.name) != nil || u.name == "" {
		return user{}, core.Errorf(core.Forbidden, "The ID token has no claim %q. An administrator must add it in the "+
			"identity provider, or change --oidc_username_claim.", p.cfg.UsernameClaim)
	}
	if err := p.checkValidity(claims, token.Expiry.Add(clockTolerance)); err != nil {
		return u, err
	}

	// Some providers, such as Amazon Cognito, encode the boolean as a string.
	verified := string(claims["email_verified"])
	if p.cfg.UsernameClaim == "email" && verified != "true" && verified != `"true"` {
		return u, core.Errorf(core.Forbidden, "The identity provider has not verified your email address. "+
			"Verify it there and log in again.")
	}

	u.groups, u.hasGroupsClaim = parseGroups(findClaim(claims, p.cfg.GroupsClaim))
	return u, nil
}

// verifySignature checks the signature, issuer and audience of a token. If that fails, it tries again with fresh keys,
// because the provider may have rotated them.
func (p *Provider) verifySignature(ctx context.Context, rawToken string) (*oidc.IDToken, error) {
	if m := p.cachedMetadata(); m != nil {
		if token, err := m.verifier.Verify(ctx, rawToken); err == nil {
			return token, nil
		}
	}

	m, err := p.refresh(ctx)
	if err != nil {
		return nil, err
	}
	token, err := m.verifier.Verify(ctx, rawToken)
	if err != nil {
		return nil, invalidTokenError(err.Error())
	}
	return token, nil
}

// checkValidity checks the claims of a token whose signature has been verified. The token must be valid now, and it
// must be an ID token that was issued to this client.
func (p *Provider) checkValidity(claims map[string]json.RawMessage, validUntil time.Time) error {
	now := p.now()
	if now.After(validUntil) {
		return invalidTokenError("it has expired")
	}

	if encoded := claims["nbf"]; encoded != nil {
		var number json.Number
		err := json.Unmarshal(encoded, &number)
		if seconds, _ := number.Float64(); err != nil || seconds > float64(now.Add(clockTolerance).Unix()) {
			return invalidTokenError("it is not valid yet; check the clocks of the server and the identity provider")
		}
	}

	// A provider may list this client in the audience of tokens that it issues to another client. Reject such tokens,
	// because the other client could otherwise impersonate its users on this server.
	for _, name := range clientClaims {
		var client string
		if encoded := claims[name]; encoded != nil && (json.Unmarshal(encoded, &client) != nil || client != p.cfg.ClientID) {
			return invalidTokenError("it was issued to another client")
		}
	}

	if claims["events"] != nil {
		return invalidTokenError("it is a logout token or a security event")
	}
	return nil
}

// findClaim returns the claim with the given name, or nil. Dots in the name descend into objects, as in Keycloak's
// realm_access.roles. Names of claims and clients may contain dots themselves, so the longest matching name is tried first.
func findClaim(claims map[string]json.RawMessage, name string) json.RawMessage {
	if claim, exists := claims[name]; exists {
		return claim
	}
	for end := strings.LastIndex(name, "."); end > 0; end = strings.LastIndex(name[:end], ".") {
		var nested map[string]json.RawMessage
		if json.Unmarshal(claims[name[:end]], &nested) == nil {
			return findClaim(nested, name[end+1:])
		}
	}
	return nil
}

// parseGroups decodes a claim that holds a list of names or a single name. It returns false for any other value.
func parseGroups(claim json.RawMessage) (groups []string, ok bool) {
	if json.Unmarshal(claim, &groups) == nil {
		return groups, groups != nil
	}
	var group string
	if json.Unmarshal(claim, &group) == nil {
		return []string{group}, true
	}
	return nil, false
}

func invalidTokenError(reason string) error {
	return core.Errorf(core.Forbidden, "The ID token is invalid: %.*s", maxQuotedLength, reason)
}
