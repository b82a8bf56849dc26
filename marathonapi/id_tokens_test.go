package marathonapi

import (
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/oauth2-proxy/mockoidc"

	"stadion/marathonapi/auth"
	"stadion/marathonapi/sso"
)

// withIDToken is the name of the subtests in which testActor uses ID tokens.
const withIDToken = "WithIDToken"

// idTokenIdentities holds the identities that idTokenIdentity has returned, by user name.
var idTokenIdentities sync.Map

// leadingTokenStore is a token store of which only the method Leading may be called.
type leadingTokenStore struct{ auth.TokenStore }

func (leadingTokenStore) Leading() bool { return true }

// idTokenIdentity returns the identity that results from verifying an ID token for a user.
func idTokenIdentity(t *testing.T, user string) auth.Identity {
	if id, ok := idTokenIdentities.Load(user); ok {
		return id.(auth.Identity)
	}
	mock, err := mockoidc.Run()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = mock.Server.Close() }()
	token, err := mock.Keypair.SignJWT(jwt.MapClaims{"iss": mock.Issuer(), "aud": mock.ClientID, "sub": user,
		"exp": time.Now().Add(time.Hour).Unix()})
	if err != nil {
		t.Fatal(err)
	}
	cfg := sso.Config{Issuer: mock.Issuer(), ClientID: mock.ClientID, UsernameClaim: "sub"}
	service := &sso.Service{Provider: sso.NewProvider(cfg, func() string { return "" }),
		Tokens: &auth.TokenService{Store: leadingTokenStore{}, Users: func() *auth.Users { return nil }}}
	r := httptest.NewRequest(http.MethodGet, "/", nil)
	r.Header.Set("Authorization", "Bearer "+token)
	id, err := service.Authenticate(r)
	if err != nil {
		t.Fatalf("Authenticate(ID token of %q) = %v, want no error", user, err)
	}
	idTokenIdentities.Store(user, id)
	return id
}

// TestPermissionsWithIDTokens repeats the permission tests with ID tokens (S5).
func TestPermissionsWithIDTokens(t *testing.T) {
	for name, test := range permissionTests() {
		t.Run(withIDToken+" "+name, test)
	}
}
