package sso

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"stadion/compat-tests/harness"
)

const (
	glewlwydSchema = "/usr/share/dbconfig-common/data/glewlwyd/install/sqlite3"
	glewlwydSecret = "client-secret"
	glewlwydConfig = `port=%[1]d
bind_address="127.0.0.1"
external_url="http://127.0.0.1:%[1]d"
api_prefix="api"
login_url="login.html"
log_mode="console"
cookie_secure=0
user_module_path="/usr/lib/glewlwyd/user"
client_module_path="/usr/lib/glewlwyd/client"
user_auth_scheme_module_path="/usr/lib/glewlwyd/scheme"
plugin_module_path="/usr/lib/glewlwyd/plugin"
database={type="sqlite3"; path=%[2]q;};
`
)

// startGlewlwyd runs Debian's Glewlwyd with the client stadion and the user ann, who belongs to the group shop. It returns
// the URL of the API.
func startGlewlwyd(t *testing.T) string {
	harness.RequireProgram(t, "glewlwyd")
	harness.RequireProgram(t, "sqlite3")
	dir, port := t.TempDir(), harness.NewPorts(t).Next(t)
	database, config := filepath.Join(dir, "database"), filepath.Join(dir, "config")
	out, err := exec.Command("sqlite3", database, "PRAGMA synchronous=OFF", ".read "+glewlwydSchema).CombinedOutput()
	if err != nil {
		t.Fatalf("sqlite3: %v: %s", err, out)
	}
	harness.NoError(t, os.WriteFile(config, fmt.Appendf(nil, glewlwydConfig, port, database), 0o600))
	var log bytes.Buffer
	cmd := exec.Command("glewlwyd", "-c", config)
	cmd.Stdout, cmd.Stderr = &log, &log
	harness.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("output of glewlwyd:\n%s", &log)
		}
	})
	api := fmt.Sprintf("http://127.0.0.1:%d/api", port)
	harness.Await(t, timeout, "glewlwyd responds", func() (bool, string) {
		res, err := http.Get(api)
		return err == nil && res.Body.Close() == nil, fmt.Sprint(err)
	})
	configureGlewlwyd(t, api)
	return api
}

// newSigningKey returns a key whose coordinates do not start with a zero byte. About one key in 128 has such a coordinate,
// and Glewlwyd's tokens then cannot be verified.
func newSigningKey(t *testing.T) *ecdsa.PrivateKey {
	const coordinateBytes = 32
	for {
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		harness.NoError(t, err)
		point, err := key.PublicKey.Bytes() // a format byte, X and Y
		harness.NoError(t, err)
		if point[1] != 0 && point[1+coordinateBytes] != 0 {
			return key
		}
	}
}

func configureGlewlwyd(t *testing.T, api string) {
	key := newSigningKey(t)
	private, err := x509.MarshalECPrivateKey(key)
	harness.NoError(t, err)
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	harness.NoError(t, err)
	admin := plainBrowser(t, api)
	for _, request := range []string{
		`POST /auth/ {"username": "admin", "password": "password"}`, // the initial account of a new database
		fmt.Sprintf(`POST /mod/plugin/ {"module": "oidc", "name": "oidc", "display_name": "oidc", "parameters": {
			"iss": %q, "jwt-type": "ecdsa", "jwt-key-size": "256", "key": %q, "cert": %q, "jwks-show": true,
			"auth-type-code-enabled": true, "auth-type-refresh-enabled": true, "allow-non-oidc": true,
			"auth-type-device-enabled": true, "device-authorization-interval": 1, "email-claim": "mandatory",
			"claims": [{"name": "groups", "user-property": "groups", "mandatory": true},
				{"name": "email_verified", "user-property": "verified", "mandatory": true, "type": "boolean",
					"boolean-value-true": "1", "boolean-value-false": "0"}]}}`, api+"/oidc",
			pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: private}),
			pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public})),
		`PUT /mod/user/database {"module": "database", "name": "database", "display_name": "users", "order_rank": 0,
			"parameters": {"use-glewlwyd-connection": true, "data-format": {
				"groups": {"multiple": true, "read": true, "write": true},
				"verified": {"multiple": false, "read": true, "write": true}}}}`,
		`PUT /mod/user/database/reset`,
		`POST /user/ {"username": "ann", "password": "ann-password", "email": "ann@example.com", "verified": "1",
			"groups": ["shop", "staff"], "scope": ["openid"], "enabled": true}`,
		`POST /client/ {"client_id": "stadion", "confidential": true, "password": "` + glewlwydSecret + `", "enabled": true,
			"scope": ["openid"], "authorization_type": ["device_authorization"],
			"token_endpoint_auth_method": ["client_secret_basic"]}`,
	} {
		admin.expect(200, "", request)
	}
}
