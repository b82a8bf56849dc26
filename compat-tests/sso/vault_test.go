package sso

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"stadion/compat-tests/harness"
)

const asVaultRoot = "X-Vault-Token: root"

// vault is a real Vault in development mode. It serves TLS, because the timing of its responses differs without it.
type vault struct {
	*browser
	caFile string
}

func requireVault(t *testing.T) {
	cache, err := os.UserCacheDir()
	harness.NoError(t, err)
	t.Setenv("PATH", os.Getenv("PATH")+":"+filepath.Join(cache, "stadion", "vault", "bin"))
	harness.RequireProgram(t, "vault")
}

func startVault(t *testing.T) vault {
	requireVault(t)
	dir := t.TempDir()
	address := fmt.Sprintf("127.0.0.1:%d", harness.NewPorts(t).Next(t))
	cmd := exec.Command("vault", "server", "-dev-tls", "-dev-tls-cert-dir", dir, "-dev-root-token-id", "root",
		"-dev-no-store-token", "-dev-listen-address", address)
	var log bytes.Buffer
	cmd.Stdout = &log
	cmd.Stderr = &log
	harness.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("output of vault:\n%s", &log)
		}
	})
	client := &http.Client{Timeout: timeout, Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	v := vault{&browser{client, t, "https://" + address + "/v1"}, filepath.Join(dir, "vault-ca.pem")}
	v.awaitListening()
	v.await(200, "", `POST /secret/data/ready {"data": {}}`, asVaultRoot)
	return v
}

func (v vault) awaitListening() {
	harness.Await(v.t, timeout, "Vault listens", func() (bool, string) {
		res, err := v.Get(v.base + "/sys/health")
		return err == nil && res.Body.Close() == nil, fmt.Sprint(err)
	})
}

// createAppRole creates the policy and the role of the manual, and returns the server's flags for them.
func (v vault) createAppRole(tokenTTL string) []string {
	v.call(`POST /sys/policies/acl/stadion {"policy": "path \"secret/data/stadion/*\" { capabilities = [\"read\"] }"}`)
	v.call(`POST /sys/auth/approle {"type": "approle"}`)
	v.call(`POST /auth/approle/role/stadion {"token_policies": ["stadion"], "token_ttl": "` + tokenTTL + `"}`)

	return []string{"--vault_path", "secret/stadion",
		"--vault_role_id_file", harness.TempFile(v.t, v.call("GET /auth/approle/role/stadion/role-id", "data", "role_id")),
		"--vault_secret_id_file", harness.TempFile(v.t, v.call("POST /auth/approle/role/stadion/secret-id", "data", "secret_id"))}
}

func hash(value string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(value))) }

// call sends a request as root, and returns the string at a path in the response, or "" without a path.
func (v vault) call(request string, path ...string) string {
	v.t.Helper()
	return v.callAs(asVaultRoot, request, path...)
}

func (v vault) callAs(header, request string, path ...string) string {
	v.t.Helper()
	res := v.send(request, header)
	if res.StatusCode >= 300 {
		v.t.Fatalf("%s = %d %s, want success", request, res.StatusCode, res.text)
	}
	var value any
	_ = json.Unmarshal([]byte(res.text), &value) // some responses have no body
	for _, name := range path {
		object, _ := value.(map[string]any)
		value = object[name]
	}
	text, _ := value.(string)
	return text
}

// TestRealVault uses one Vault as the provider of secrets and as the identity provider.
func TestRealVault(t *testing.T) {
	v := startVault(t)
	v.call(`POST /secret/data/stadion/shop/db {"data": {"value": "first", "user": "shop"}}`)

	lb := startBalancer(t, "")
	v.call(`POST /sys/auth/userpass {"type": "userpass"}`)
	v.call(`POST /auth/userpass/users/ann {"password": "ann-password"}`)
	login := v.send(`POST /auth/userpass/login/ann {"password": "ann-password"}`)
	var ann struct {
		Auth struct {
			Token  string `json:"client_token"`
			Entity string `json:"entity_id"`
		}
	}
	harness.NoError(t, json.Unmarshal([]byte(login.text), &ann))
	v.call(`POST /identity/entity/id/` + ann.Auth.Entity + ` {"name": "ann"}`)
	v.call(`POST /identity/group {"name": "shop", "member_entity_ids": ["` + ann.Auth.Entity + `"]}`)
	v.call(`POST /identity/oidc/scope/profile {"template": "{\"username\": {{identity.entity.name}}, \"access\": {\"groups\": {{identity.entity.groups.names}} } }"}`)
	v.call(`POST /identity/oidc/client/stadion {"assignments": ["allow_all"], "redirect_uris": ["` + lb.URL + `/auth/callback"]}`)
	v.call(`POST /identity/oidc/provider/default {"allowed_client_ids": ["*"], "scopes_supported": ["profile"]}`)
	clientID := v.call("GET /identity/oidc/client/stadion", "data", "client_id")
	clientSecret := v.call("GET /identity/oidc/client/stadion", "data", "client_secret")

	t.Setenv("VAULT_ADDR", strings.TrimSuffix(v.base, "/v1"))
	t.Setenv("VAULT_CACERT", v.caFile)
	t.Setenv("SSL_CERT_FILE", v.caFile)
	s := harness.Dev(t, append(v.createAppRole("1h"), "--oidc_issuer", v.base+"/identity/oidc/provider/default",
		"--oidc_client_id="+clientID, "--oidc_client_secret_file", harness.TempFile(t, clientSecret), "--oidc_username_claim", "username",
		"--oidc_groups_claim", "access.groups", "--http_permissions_file", harness.TempFile(t, permissions),
		"--http_credentials", "root:pw")...)
	lb.target.Store(s.URL)

	// Vault's login page passes the query to this endpoint, and redirects the browser with the code that it returns.
	b := lb.newBrowser(t)
	page, err := url.Parse(b.withoutRedirects().expect(303, "", "GET /auth/start?next=/ui/").Header.Get("Location"))
	harness.NoError(t, err)
	code := v.callAs("X-Vault-Token: "+ann.Auth.Token, "GET /identity/oidc/provider/default/authorize?"+page.RawQuery, "code")
	b.expect(200, "ann", "GET /auth/callback?"+url.Values{"code": {code}, "state": {page.Query().Get("state")}}.Encode(), html)
	b.expect(403, "", createApp("/blog/web"), ownPage)
	app, err := json.Marshal(harness.SecretApp("/shop/web", "shop/db", "shop/db@user"))
	harness.NoError(t, err)
	b.expect(201, "", "POST /v2/apps "+string(app), ownPage)

	root := harness.NewAPI(t, strings.Replace(s.URL, "//", "//root:pw@", 1))
	root.AwaitHashes(t, root.RunningTasks(t, "/shop/web", 1)[0], hash("first"), hash("shop"))
	if strings.Contains(s.Stderr(), "cannot log in") {
		t.Errorf("a login to Vault failed:\n%s", s.Stderr())
	}
}
