package sso

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

const (
	keycloakStartTimeout = 10 * time.Minute
	formEncoded          = "Content-Type: application/x-www-form-urlencoded"
	keycloakPermissions  = "root * /\n@sso:/shop view,create,update /shop\n"
)

// keycloak is a real Keycloak, whose database outlives its process.
type keycloak struct {
	t       *testing.T
	url     string
	dir     string
	command []string
	process *harness.Process
}

func startKeycloak(t *testing.T) *keycloak {
	cache, err := os.UserCacheDir()
	harness.NoError(t, err)
	program := filepath.Join(cache, "stadion/keycloak/bin/kc.sh")
	harness.RequireProgram(t, program)

	port := harness.NewPorts(t).Next(t)
	k := &keycloak{t: t, dir: t.TempDir(), url: fmt.Sprint("http://127.0.0.1:", port)}
	k.command = []string{program, "start", "--optimized", "--cache=local", "--hostname=" + k.url, "--http-enabled=true",
		"--http-host=127.0.0.1", fmt.Sprint("--http-port=", port),
		"--bootstrap-admin-username=admin", "--bootstrap-admin-password=pw"}
	k.start()
	return k
}

func (k *keycloak) start() {
	// Keycloak logs to stdout, and the harness keeps only stderr. The optimizing compiler does not pay off in a short run.
	env := []string{"JAVA_OPTS_APPEND=-XX:TieredStopAtLevel=1", "KC_DB_URL=jdbc:h2:file:" + k.dir + "/database;NON_KEYWORDS=VALUE"}
	k.process = harness.StartBinary(k.t, "sh", env, append([]string{"-c", `exec "$0" "$@" >&2`}, k.command...)...)
	k.t.Cleanup(k.kill)

	harness.Await(k.t, keycloakStartTimeout, "Keycloak responds", func() (bool, string) {
		if k.process.HasExited() {
			k.t.Fatal("Keycloak has exited")
		}
		res, err := http.Get(k.url + "/realms/master")
		return err == nil && res.Body.Close() == nil && res.StatusCode == http.StatusOK, fmt.Sprint(err)
	})
}

// kill kills the whole process group, because the JVM is a child of Keycloak's script.
func (k *keycloak) kill() {
	if !k.process.HasExited() {
		harness.NoError(k.t, syscall.Kill(-k.process.Pid(), syscall.SIGKILL))
		k.process.Wait()
	}
}

// administer sends a request to the admin API. It logs in each time, because an administrator's token lasts only a minute.
func (k *keycloak) administer(status int, request string) {
	k.t.Helper()
	b := plainBrowser(k.t, k.url)
	b.Timeout = keycloakStartTimeout // Creating a realm takes about as much work as a start.
	login := b.expect(200, "", "POST /realms/master/protocol/openid-connect/token "+
		"grant_type=password&client_id=admin-cli&username=admin&password=pw", formEncoded)

	var token struct {
		Value string `json:"access_token"`
	}
	harness.NoError(k.t, json.Unmarshal([]byte(login.text), &token))
	b.expect(status, "", request, bearer(token.Value))
}

// formRequest returns the request that submits the first form of a page, with its hidden fields and the given ones.
func formRequest(t *testing.T, page response, fields url.Values) string {
	t.Helper()
	action := regexp.MustCompile(`<form[^>]* action="([^"]+)"`).FindStringSubmatch(page.text)
	if action == nil {
		t.Fatalf("%s has no form: %s", page.Request.URL, page.text)
	}
	target, err := page.Request.URL.Parse(strings.ReplaceAll(action[1], "&amp;", "&"))
	harness.NoError(t, err)

	for _, hidden := range regexp.MustCompile(`type="hidden" name="(\w+)" value="([^"]*)"`).FindAllStringSubmatch(page.text, -1) {
		fields.Set(hidden[1], hidden[2])
	}
	return fmt.Sprint("POST ", target, " ", fields.Encode())
}

// signIn opens a page that leads to Keycloak's login form, submits that form, and checks the final response.
func (b *browser) signIn(page, user string, status int, text string) response {
	b.t.Helper()
	form := b.expect(200, "password", "GET "+page, html)
	return b.expect(status, text, formRequest(b.t, form, url.Values{"username": {user}, "password": {"pw"}}), formEncoded, html)
}

// TestKeycloak_Slow logs in with the settings of the manual in all three ways. Keycloak then crashes, and returns with a new key.
func TestKeycloak_Slow(t *testing.T) {
	k, lb := startKeycloak(t), startBalancer(t, "")
	realm, err := os.ReadFile("testdata/realm.json")
	harness.NoError(t, err)
	k.administer(201, "POST /admin/realms "+strings.ReplaceAll(string(realm), "https://stadion.example.com", lb.URL))

	// Keycloak advertises the scopes of other clients, and rejects a login that requests them.
	k.administer(201, `POST /admin/realms/company/client-scopes {"name": "groups", "protocol": "openid-connect"}`)

	s := harness.Dev(t, "--oidc_issuer", k.url+"/realms/company", "--oidc_client_id", "stadion", "--http_credentials", "root:pw",
		"--oidc_client_secret_file", harness.TempFile(t, "client-secret"),
		"--http_permissions_file", harness.TempFile(t, keycloakPermissions))
	lb.target.Store(s.URL)
	api := plainBrowser(t, s.URL)

	t.Log("the web UI grants the permissions of a group's full path, and requires a verified address")
	ann, contractor := lb.newBrowser(t), lb.newBrowser(t)
	ann.signIn("/auth/start", "ann", 200, "ann@example.com")
	ann.expect(201, "", createApp("/shop/web"), ownPage)
	ann.expect(403, "", createApp("/blog/web"), ownPage)
	contractor.signIn("/auth/start", "contractor", 200, "contractor@example.com")
	contractor.expect(403, "", createApp("/shop/other"), ownPage)
	lb.newBrowser(t).signIn("/auth/start", "stranger", 403, "verified")

	t.Log("the command line uses a loopback address while the client lacks the device flow")
	laptop := newTerminal(t)
	login, page := laptop.startLogin(s.URL)
	plainBrowser(t, k.url).signIn(page, "ann", 200, "You can close this page")
	laptop.expectExit(login, 0, "Logged in as ann@example.com")

	t.Log("sessions and passwords outlast a crash of Keycloak, and new logins name the cause")
	k.kill()
	lb.newBrowser(t).withoutRedirects().await(503, "identity provider is unavailable", "GET /auth/start", html)
	remote := newTerminal(t)
	remote.expectExit(remote.start("login", s.URL), 6, "identity provider is unavailable")
	ann.expect(201, "", createApp("/shop/api"), ownPage)
	laptop.expectExit(laptop.start("show", "/shop/api"), 0, "")
	api.expect(200, "/shop/api", "GET /v2/apps", asRoot)

	t.Log("the device flow works after the restart, even if the signing key changes during the login")
	k.start()
	k.administer(204, `PUT /admin/realms/company/clients/stadion {"clientId": "stadion",
		"attributes": {"oauth2.device.authorization.grant.enabled": "true"}}`)
	api.await(200, "", "POST /auth/device {}")
	login, page = remote.startLogin(s.URL)
	k.administer(201, `POST /admin/realms/company/components {"name": "next", "providerId": "rsa-generated",
		"providerType": "org.keycloak.keys.KeyProvider", "config": {"priority": ["200"]}}`)

	phone := plainBrowser(t, k.url)
	consent := phone.signIn(page, "ann", 200, "Grant Access")
	phone.expect(200, "Successful", formRequest(t, consent, url.Values{"accept": {"Yes"}}), formEncoded, html)
	remote.expectExit(login, 0, "Logged in as ann@example.com")
	api.expect(201, "", createApp("/shop/worker"), bearer(remote.savedToken()))
	lb.newBrowser(t).signIn("/auth/start", "ann", 200, "ann@example.com")
}
