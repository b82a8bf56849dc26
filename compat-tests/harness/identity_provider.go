package harness

import (
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/oauth2-proxy/mockoidc"
)

// IdentityProvider is an OpenID Connect provider that logs in the next queued user without a prompt. It lacks the device
// flow.
type IdentityProvider struct {
	*mockoidc.MockOIDC
	SecretFile string
	IsDown     atomic.Bool // makes the provider respond with 503 and the text "maintenance"
	// RejectedScope holds the name of a scope for which a login fails with invalid_scope, as in Keycloak.
	RejectedScope atomic.Value
}

// StartIdentityProvider runs mockoidc until the test finishes.
func StartIdentityProvider(t testing.TB) *IdentityProvider {
	t.Helper()
	mock, err := mockoidc.NewServer(nil)
	NoError(t, err)
	p := &IdentityProvider{MockOIDC: mock, SecretFile: filepath.Join(t.TempDir(), "client-secret")}
	NoError(t, os.WriteFile(p.SecretFile, []byte(mock.ClientSecret+"\n"), 0o600))
	var mu sync.Mutex // mockoidc is not safe for concurrent use
	NoError(t, mock.AddMiddleware(func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if p.IsDown.Load() {
				http.Error(w, "maintenance", http.StatusServiceUnavailable)
				return
			}
			query := r.URL.Query()
			if scope, isSet := p.RejectedScope.Load().(string); isSet && strings.Contains(query.Get("scope"), scope) {
				http.Redirect(w, r, query.Get("redirect_uri")+"?error=invalid_scope&state="+query.Get("state"), http.StatusFound)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			next.ServeHTTP(w, r)
		})
	}))
	_, err = mock.Keypair.KeyID() // computes and caches the ID before tests and handlers use it concurrently
	NoError(t, err)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	NoError(t, err)
	NoError(t, mock.Start(listener, nil))
	t.Cleanup(func() { _ = mock.Server.Close() })
	return p
}

// Flags returns the server flags for this provider and for a permissions file with the given content.
func (p *IdentityProvider) Flags(t testing.TB, permissions string) []string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "permissions")
	NoError(t, os.WriteFile(file, []byte(permissions), 0o600))
	return []string{"--oidc_issuer", p.Issuer(), "--oidc_client_id=" + p.ClientID, "--oidc_client_secret_file", p.SecretFile,
		"--http_permissions_file", file}
}

// Queue selects the user of the next login. The email address is verified. Without groups, the claim is missing.
func (p *IdentityProvider) Queue(email string, groups ...string) {
	p.QueueUser(&mockoidc.MockUser{Subject: email, Email: email, EmailVerified: true, Groups: groups})
}
