package sso

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/oauth2-proxy/mockoidc"
	"golang.org/x/oauth2"

	"stadion/core"
	"stadion/core/badreplies"
)

// thinProvider is an identity provider that returns the groups only from its UserInfo endpoint.
type thinProvider struct{ key *mockoidc.Keypair }

func (p thinProvider) idToken(issuer string) string {
	token, _ := p.key.SignJWT(jwt.MapClaims{"iss": issuer, "aud": "stadion", "sub": "carl", "exp": time.Now().Unix() + 3600,
		"nonce": nonceFor(oauth2.S256ChallengeFromVerifier("verifier"))})
	return token
}

func (p thinProvider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	switch issuer := "http://" + r.Host; r.URL.Path {
	case "/keys":
		keys, _ := p.key.JWKS()
		_, _ = w.Write(keys)
	case "/token":
		_, _ = fmt.Fprintf(w, `{"access_token": "access", "id_token": %q}`, p.idToken(issuer))
	case "/userinfo":
		_, _ = fmt.Fprint(w, `{"sub": "carl", "groups": ["shop"]}`)
	default:
		_, _ = fmt.Fprintf(w, `{"issuer": %[1]q, "authorization_endpoint": %[1]q, "jwks_uri": "%[1]s/keys",
			"token_endpoint": "%[1]s/token", "userinfo_endpoint": "%[1]s/userinfo"}`, issuer)
	}
}

func TestLoginsSurviveBadReplies(t *testing.T) {
	key, err := mockoidc.DefaultKeypair()
	must(t, err)
	provider, s := thinProvider{key}, newGroupsService(t)

	inBrowser := func(ctx context.Context, p *Provider) (user, error) { return p.redeemCode(ctx, "", "code", "verifier") }
	onDevice := func(ctx context.Context, p *Provider) (user, error) { return p.redeemDeviceCode(ctx, "verifier.code") }
	for name, c := range map[string]struct {
		path, partial string
		redeem        func(context.Context, *Provider) (user, error)
	}{
		"discovery":         {"/.well-known/openid-configuration", `{}`, inBrowser},
		"keys":              {"/keys", `{"keys": []}`, inBrowser},
		"token of a login":  {"/token", `{"token_type": "Bearer"}`, inBrowser},
		"token of a device": {"/token", `{"token_type": "Bearer"}`, onDevice},
		"UserInfo":          {"/userinfo", `{}`, inBrowser},
	} {
		start := func(t *testing.T, url string) badreplies.Attempt {
			cfg := Config{Issuer: url, ClientID: "stadion", UsernameClaim: "sub", GroupsClaim: "groups"}
			p := NewProvider(cfg, func() string { return "s" })
			return func(ctx context.Context) error {
				ctx, cancel := context.WithTimeout(ctx, providerTimeout)
				defer cancel()

				u, err := c.redeem(ctx, p)
				if err != nil && kindOf(err) != core.Unavailable {
					t.Errorf("the login = %v, want an outage, during which a device keeps polling", err)
				}
				if err == nil {
					err = s.checkGroups(u)
				}
				if err == nil && len(u.groups) == 0 {
					t.Error("the login replaces the user's groups with none")
				}
				if _, err := p.verify(t.Context(), "", provider.idToken(url)); err != nil {
					t.Errorf("verify() = %v, want the known keys to stay in use", err)
				}
				return err
			}
		}
		t.Run(name, func(t *testing.T) {
			badreplies.Play(t, badreplies.Client{Healthy: provider, Path: c.path, Partial: c.partial, Start: start})
		})
	}
}
