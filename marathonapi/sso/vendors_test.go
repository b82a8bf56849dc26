package sso

import (
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"
	"github.com/oauth2-proxy/mockoidc"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/auth"
)

// Okta sends most claims only from its UserInfo endpoint, and Entra ID withholds a long list of groups.
func TestClaimsOutsideTheIDToken(t *testing.T) {
	p := newTestProvider(t)
	const ann = `{"sub": "1", "email": "ann@example.com", "email_verified": true, "groups": ["shop"]}`
	thin, withoutGroups := jwt.MapClaims{"email_verified": nil, "groups": nil}, jwt.MapClaims{"groups": nil}
	overage := jwt.MapClaims{"groups": nil, "_claim_names": map[string]string{"groups": "src1"},
		"_claim_sources": map[string]any{"src1": map[string]string{"endpoint": "https://graph.example"}}}

	for name, c := range map[string]struct {
		token      jwt.MapClaims
		status     int
		info, want string
	}{
		"complete token":    {nil, 500, "", "[shop] <nil>"},
		"thin token":        {thin, 200, ann, "[shop] <nil>"},
		"only the subject":  {jwt.MapClaims{"email": nil, "email_verified": nil, "groups": nil}, 200, ann, "[shop] <nil>"},
		"signed response":   {thin, 200, p.sign(nil), "[shop] <nil>"},
		"no groups":         {withoutGroups, 200, `{"sub": "1"}`, "[] <nil>"},
		"token comes first": {jwt.MapClaims{"email_verified": false, "groups": nil}, 200, ann, "not verified"},
		"another subject":   {thin, 200, strings.Replace(ann, "1", "2", 1), "did not describe the user"},
		"another address":   {thin, 200, strings.Replace(ann, "ann", "eve", 1), "does not say whether"},
		"denied":            {withoutGroups, 403, "", "status 403.[] <nil>"},
		"outage":            {withoutGroups, 502, "", "is unavailable"},
		"too many groups":   {overage, 200, `{"sub": "1"}`, "200 groups"},
		"hasgroups":         {jwt.MapClaims{"groups": nil, "hasgroups": true}, 200, `{"sub": "1"}`, "200 groups"},
	} {
		p.replace(mockoidc.UserinfoEndpoint, func(w http.ResponseWriter, r *http.Request) {
			if got := r.Header.Get("Authorization"); got != "Bearer access" {
				t.Errorf("%s: Authorization = %q, want the access token", name, got)
			}
			w.WriteHeader(c.status)
			_, _ = fmt.Fprint(w, c.info)
		})
		tokens := fmt.Sprintf(`{"access_token": "access", "id_token": %q}`, p.sign(c.token))
		p.replace(mockoidc.TokenEndpoint, func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprint(w, tokens) })

		u, err := p.redeemDeviceCode(t.Context(), "code")
		got := fmt.Sprintf("%s%v %v", u.groupsProblem, u.groups, err)
		if isSuccess := strings.HasPrefix(c.want, "["); !strings.Contains(got, c.want) || isSuccess && got != c.want {
			t.Errorf("%s: groups and error = %q, want %q", name, got, c.want)
		}
	}
}

// tokenTable is an auth.TokenStore in memory.
type tokenTable struct {
	auth.TokenStore
	state *state.State
}

func (s tokenTable) Snapshot() *state.Snapshot { return &state.Snapshot{View: s.state.View} }

// newGroupsService returns a service in which the users ann and carl have permissions by name. Only carl has logged in before.
func newGroupsService(t *testing.T) *Service {
	file := filepath.Join(t.TempDir(), "permissions")
	must(t, os.WriteFile(file, []byte("admin * /\n@sso:shop * /shop\nann view /\ncarl view /\n"), 0o600))
	rules, err := auth.ReadRules(file)
	must(t, err)

	table := tokenTable{state: state.New()}
	session := state.Token{ID: "1", IsSession: true, Owner: "carl", Account: state.AccountExternal, CreatedAt: 1, ExpiresAt: math.MaxInt64}
	must(t, state.AddToken{Token: session, Groups: []string{"shop"}}.Apply(table.state))
	return &Service{Rules: func() *auth.Rules { return rules }, Tokens: &auth.TokenService{Store: table}}
}

func TestUnknownGroupsAreNotTakenForNone(t *testing.T) {
	s := newGroupsService(t)
	for name, want := range map[string]string{"ann": "", "bob": "Too many.", "carl": "Too many."} {
		expectError(t, "checkGroups of "+name, s.checkGroups(user{name: name, groupsProblem: "Too many."}), want)
	}
	if got := s.warningsFor(user{name: "ann", groupsProblem: "Too many."}); len(got) != 1 || !strings.Contains(got[0], "Too many.") {
		t.Errorf("warningsFor(ann) = %q, want the reason why the groups are unknown", got)
	}
}

func TestDeviceFlowNeedsAProviderThatChecksTheSecret(t *testing.T) {
	for checkedPath, wantDeviceFlow := range map[string]bool{"/device": true, "/token": true, "neither, like Dex": false} {
		provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _, hasSecret := r.BasicAuth()
			switch {
			case r.FormValue("client_secret") != "":
				t.Errorf("%s: the form has the secret, which Dex would show to the user", checkedPath)
			case r.URL.Path == checkedPath && !hasSecret:
				http.Error(w, `{"error": "invalid_client"}`, http.StatusUnauthorized)
			case r.URL.Path == "/device":
				_, _ = fmt.Fprint(w, `{"device_code": "a", "verification_uri": "https://id.example"}`)
			default:
				http.Error(w, `{"error": "authorization_pending"}`, http.StatusBadRequest)
			}
		}))
		p := newTestProvider(t)
		m, err := p.refresh(t.Context())
		must(t, err)
		m.endpoint.DeviceAuthURL, m.endpoint.TokenURL = provider.URL+"/device", provider.URL+"/token"

		_, err = p.startDeviceLogin(t.Context())
		if wantDeviceFlow && err != nil || !wantDeviceFlow && kindOf(err) != core.NotImplemented {
			t.Errorf("%s: startDeviceLogin() = %v, want the device flow: %t", checkedPath, err, wantDeviceFlow)
		}
		provider.Close()
	}
}
