package secrets

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap"
)

// fakeVault implements the requests of the provider as Vault's API documentation describes them. Its tokens last an
// hour and can be renewed for up to three hours.
type fakeVault struct {
	mu       sync.Mutex
	now      time.Time
	version  string // of the KV secrets engine at kv/
	tokens   map[string]*fakeToken
	logins   []string // path and body of each successful login
	override http.HandlerFunc
}

type fakeToken struct{ createdAt, expiresAt time.Time }

const fakeFields = `{"password":"hunter2","value":"default","port":5432}`

func (f *fakeVault) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.override != nil {
		f.override(w, r)
		return
	}
	status, body := f.respond(r)
	respondWith(status, body)(w, r)
}

func (f *fakeVault) respond(r *http.Request) (status int, body string) {
	path, token := strings.TrimPrefix(r.URL.Path, "/v1/"), f.tokens[r.Header.Get("X-Vault-Token")]
	prefix := map[string]string{"1": "kv/stadion/", "2": "kv/data/stadion/"}[f.version]
	switch {
	case r.Header.Get("X-Vault-Namespace") != "team":
		return http.StatusBadRequest, `{"errors":["wrong namespace"]}`
	case strings.HasSuffix(path, "/login"):
		credentials, _ := io.ReadAll(r.Body)
		if strings.Contains(string(credentials), "wrong") || !json.Valid(credentials) {
			return http.StatusBadRequest, `{"errors":["invalid role or secret ID"]}`
		}
		f.logins = append(f.logins, path+" "+string(credentials))
		name := fmt.Sprint("token", len(f.logins))
		f.tokens[name] = &fakeToken{f.now, f.now.Add(time.Hour)}
		return http.StatusOK, fmt.Sprintf(`{"auth":{"client_token":%q,"lease_duration":3600,"renewable":true}}`, name)
	case token == nil || !f.now.Before(token.expiresAt), path == prefix+"denied":
		return http.StatusForbidden, `{"errors":["permission denied"]}`
	case path == "auth/token/lookup-self":
		return http.StatusOK, fmt.Sprintf(`{"data":{"ttl":%.0f}}`, token.expiresAt.Sub(f.now).Seconds())
	case path == "auth/token/renew-self":
		ttl := min(time.Hour, token.createdAt.Add(3*time.Hour).Sub(f.now))
		token.expiresAt = f.now.Add(ttl)
		return http.StatusOK, fmt.Sprintf(`{"auth":{"lease_duration":%.0f,"renewable":true}}`, ttl.Seconds())
	case path == "sys/internal/ui/mounts/kv/stadion":
		return http.StatusOK, fmt.Sprintf(`{"data":{"type":"kv","path":"kv/","options":{"version":%q}}}`, f.version)
	case path == prefix+"shop/db" && f.version == "1":
		return http.StatusOK, `{"data":` + fakeFields + `}`
	case path == prefix+"shop/db":
		return http.StatusOK, `{"data":{"data":` + fakeFields + `,"metadata":{"version":7}}}`
	case path == prefix+"deleted":
		return http.StatusNotFound, `{"data":{"data":null,"metadata":{"version":2,"deletion_time":"2026-01-01T00:00:00Z"}}}`
	}
	return http.StatusNotFound, `{"errors":[]}`
}

func respondWith(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}

func (f *fakeVault) change(edit func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	edit()
}

func writeCredential(t *testing.T, file, content string) string {
	t.Helper()
	if err := os.WriteFile(file, []byte(content+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// startVault returns a fake Vault and a provider that uses its clock. The fake accepts the token "static".
func startVault(t *testing.T, cfg VaultConfig) (*fakeVault, *Vault) {
	t.Helper()
	start := time.Now()
	fake := &fakeVault{now: start, version: "2", tokens: map[string]*fakeToken{"static": {start, start.Add(time.Hour)}}}
	server := httptest.NewServer(fake)
	t.Cleanup(server.Close)
	t.Setenv("VAULT_ADDR", server.URL)
	t.Setenv("VAULT_NAMESPACE", "team")
	t.Setenv("VAULT_TOKEN", "static")
	cfg.Path, cfg.Log = "/kv/stadion/", zap.NewNop()
	v, err := NewVault(cfg)
	if err != nil {
		t.Fatalf("NewVault() = %v, want no error", err)
	}
	v.now = func() time.Time { return fake.now }
	return fake, v
}

func appRoleConfig(t *testing.T) VaultConfig {
	dir := t.TempDir()
	return VaultConfig{RoleIDFile: writeCredential(t, filepath.Join(dir, "role"), "r"),
		SecretIDFile: writeCredential(t, filepath.Join(dir, "secret"), "s")}
}

func wantPassword(t *testing.T, v *Vault) {
	t.Helper()
	if got, err := v.Read(t.Context(), "shop/db", "password"); err != nil || string(got.Data) != "hunter2" {
		t.Fatalf("Read(shop/db, password) = %q, %v, want hunter2", got.Data, err)
	}
}

// A real Vault often sends the body of a response after its headers.
func TestVaultLoginAwaitsTheBody(t *testing.T) {
	fake, v := startVault(t, appRoleConfig(t))
	fake.change(func() {
		fake.override = func(w http.ResponseWriter, r *http.Request) {
			status, body := fake.respond(r)
			w.WriteHeader(status)
			_ = http.NewResponseController(w).Flush()
			select {
			case <-r.Context().Done():
			case <-time.After(50 * time.Millisecond):
				_, _ = io.WriteString(w, body)
			}
		}
	})
	wantPassword(t, v)
}

func TestVaultReadsBothKVVersions(t *testing.T) {
	fake, v := startVault(t, appRoleConfig(t))
	for version, wantVersion := range map[string]int64{"1": 0, "2": 7} {
		fake.change(func() { fake.version = version })
		_, _ = v.Read(t.Context(), "shop/db", "") // notices a change of the engine's version
		for key, want := range map[string]string{"password": "hunter2", "": "default", "port": "5432"} {
			got, err := v.Read(t.Context(), "shop/db", key)
			if err != nil || string(got.Data) != want || got.Version != wantVersion {
				t.Errorf("KV %s: Read(shop/db, %q) = %q, %d, %v, want %q, %d", version, key, got.Data, got.Version, err, want,
					wantVersion)
			}
		}
		for _, name := range []string{"missing", "denied", "deleted", "shop/db"} {
			if _, err := v.Read(t.Context(), name, "other"); !isWithdrawn(err) {
				t.Errorf("KV %s: Read(%s, other) = %v, want a withdrawal", version, name, err)
			}
		}
	}
	if len(fake.logins) != 1 {
		t.Errorf("logins = %q, want one", fake.logins)
	}
}

// A failure of Vault or of a proxy withdraws nothing, and the error quotes no unexpected body.
func TestVaultOutages(t *testing.T) {
	fake, v := startVault(t, appRoleConfig(t))
	wantPassword(t, v)
	for want, response := range map[string]http.HandlerFunc{
		"503: Vault is sealed":     respondWith(http.StatusServiceUnavailable, `{"errors":["Vault is sealed"]}`),
		"500: internal error":      respondWith(http.StatusInternalServerError, `{"errors":["internal\n\terror"]}`),
		"429":                      respondWith(http.StatusTooManyRequests, `{"errors":["rate limit quota exceeded"]}`),
		"status 404":               respondWith(http.StatusNotFound, "<html>hunter2</html>"),
		"status 403":               respondWith(http.StatusForbidden, "<html>hunter2</html>"),
		"is incomplete":            respondWith(http.StatusOK, `{"data":{"data":{"password":"hunter2`),
		"cannot reach Vault":       func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"does not come from Vault": respondWith(http.StatusOK, `{}`),
	} {
		fake.change(func() { fake.override = response })
		_, err := v.Read(t.Context(), "shop/db", "password")
		if got := fmt.Sprint(err); isWithdrawn(err) || !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("Read() = %v, want an outage with %q and no value", err, want)
		}
	}
	fake.change(func() { fake.override = nil })
	wantPassword(t, v)
}

func TestVaultLoginMethods(t *testing.T) {
	file := func(content string) string { return writeCredential(t, filepath.Join(t.TempDir(), "file"), content) }
	for want, cfg := range map[string]VaultConfig{
		"": {TokenFile: file("static")},
		`auth/approle/login {"role_id":"r","secret_id":"s"}`: appRoleConfig(t),
		`auth/east/login {"role_id":"r","secret_id":"s"}`:    {RoleIDFile: file("r"), SecretIDFile: file("s"), AuthPath: "east"},
	} {
		fake, v := startVault(t, cfg)
		wantPassword(t, v)
		if got := strings.Join(fake.logins, ","); got != want {
			t.Errorf("logins = %q, want %q", got, want)
		}
	}
}

// The token is renewed up to its maximum lifetime, and it is replaced before it expires or after it is revoked.
func TestVaultTokenStaysValid(t *testing.T) {
	fake, v := startVault(t, appRoleConfig(t))
	for minute := range 4 * 60 {
		fake.change(func() { fake.now = fake.now.Add(time.Minute) })
		v.maintainToken(t.Context())
		if token := fake.tokens[v.login.token]; token == nil || !fake.now.Before(token.expiresAt) {
			t.Fatalf("token after %d minutes = %+v, want a valid one", minute, token)
		}
	}
	if len(fake.logins) != 2 {
		t.Errorf("logins in 4 hours = %q, want 2", fake.logins)
	}
	fake.change(func() { clear(fake.tokens) })
	wantPassword(t, v)
}

// Changed credentials are loaded, invalid ones keep the previous token, and a failed login is an outage.
func TestVaultReloadsCredentials(t *testing.T) {
	cfg := appRoleConfig(t)
	fake, v := startVault(t, cfg)
	wantPassword(t, v)
	writeCredential(t, cfg.SecretIDFile, "wrong")
	v.maintainToken(t.Context())
	wantPassword(t, v)
	fake.change(func() { clear(fake.tokens) })
	if _, err := v.Read(t.Context(), "shop/db", ""); isWithdrawn(err) || !strings.Contains(fmt.Sprint(err), "cannot log in") {
		t.Errorf("Read() without valid credentials = %v, want an outage", err)
	}
	for _, secretID := range []string{"second", "third"} {
		writeCredential(t, cfg.SecretIDFile, secretID)
		fake.change(func() { fake.now = fake.now.Add(loginRetryDelay) })
		v.maintainToken(t.Context())
		if last := fake.logins[len(fake.logins)-1]; !strings.Contains(last, secretID) {
			t.Errorf("last login = %s, want the secret ID %s", last, secretID)
		}
		wantPassword(t, v)
	}
}

func TestVaultCheck(t *testing.T) {
	fake, v := startVault(t, appRoleConfig(t))
	for _, c := range []struct {
		status     int
		body, want string
	}{
		{http.StatusOK, `{"sealed":false}`, "<nil>"},
		{http.StatusOK, `{"sealed":true}`, ErrSealed.Error()},
		{http.StatusForbidden, `{"errors":["permission denied"]}`, "<nil>"},
		{http.StatusBadGateway, "no backend", "does not come from Vault"},
	} {
		fake.change(func() { fake.override = respondWith(c.status, c.body) })
		got := fmt.Sprint(v.Check(t.Context()))
		if !strings.Contains(got, c.want) {
			t.Errorf("Check() after the response %d %s = %s, want %s", c.status, c.body, got, c.want)
		}
	}
	fake.change(func() { fake.override = respondWith(http.StatusBadRequest, `{"errors":["invalid role or secret ID"]}`) })
	v.maintainToken(t.Context())
	got := fmt.Sprint(v.Check(t.Context()))
	if !strings.Contains(got, "invalid role") {
		t.Errorf("Check() after a failed login = %s, want the error of the login", got)
	}
}

// Vault locks a role after five failed logins, unless 15 minutes lie between them.
func TestRejectedSecretIDDoesNotLockTheRole(t *testing.T) {
	cfg := appRoleConfig(t)
	fake, v := startVault(t, cfg)
	wantPassword(t, v)

	var attempts []time.Time
	fake.change(func() {
		fake.override = func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/login") {
				attempts = append(attempts, fake.now)
			}
			respondWith(fake.respond(r))(w, r)
		}
	})
	writeCredential(t, cfg.SecretIDFile, "wrong")
	for range 70 {
		fake.change(func() { fake.now = fake.now.Add(time.Minute) })
		v.maintainToken(t.Context())
		wantPassword(t, v) // The previous token is still renewed.
	}
	fake.change(func() {
		if len(attempts) < 2 || len(attempts) > 5 || attempts[1].Sub(attempts[0]) <= 15*time.Minute {
			t.Errorf("logins within 70 minutes = %v, want them more than 15 minutes apart", attempts)
		}
		fake.now = fake.now.Add(loginRetryDelay)
	})

	writeCredential(t, cfg.SecretIDFile, "corrected")
	v.maintainToken(t.Context())
	if v.login.err != nil {
		t.Errorf("the login after the correction = %v, want no error", v.login.err)
	}
}
