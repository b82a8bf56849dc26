package sso

import (
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"stadion/compat-tests/harness"
)

// startDev starts stadion dev behind a load balancer, with the provider and the password user root.
func startDev(t *testing.T, provider *harness.IdentityProvider, flags ...string) (*harness.Server, *balancer) {
	flags = append(flags, "--http_credentials", "root:pw")
	s := harness.Dev(t, append(flags, provider.Flags(t, permissions)...)...)
	plainBrowser(t, s.URL).expect(201, "", `POST /v2/groups {"id": "/shop"}`, asRoot)
	return s, startBalancer(t, s.URL)
}

// TestLoginThroughStandby uses two servers without passwords. The login starts at the leader, continues at the standby and
// survives a failover.
func TestLoginThroughStandby(t *testing.T) {
	t.Parallel()
	provider, ports := harness.StartIdentityProvider(t), harness.NewPorts(t)
	etcd := harness.StartEtcd(t, ports)
	_, master := harness.Minimesos(t, t.TempDir(), "--simulated")
	start := func() (*harness.Process, string) {
		port := strconv.Itoa(ports.Next(t))
		return harness.Start(t, append([]string{"server", "--master", master, "--etcd_endpoints", etcd.Endpoint, "--hostname",
				"127.0.0.1", "--http_address", "127.0.0.1", "--http_port", port}, provider.Flags(t, permissions)...)...),
			"http://127.0.0.1:" + port
	}
	leader, _ := start()
	lb := startBalancer(t, leader.Ready())
	_, standbyURL := start()
	b, api := lb.newBrowser(t), lb.newBrowser(t)
	api.expect(401, "", "GET /v2/apps")
	if page := b.expect(200, `href="start?next=%2fui%2fjobs"`, "GET /ui/jobs", html); strings.Contains(page.text, "password") {
		t.Errorf("the login page = %s, want no password login on a server without passwords", page.text)
	}
	provider.Queue("ann@example.com", "shop")
	callback := b.callbackURL("/ui/jobs")

	lb.target.Store(standbyURL)
	api.await(403, "rejected the login", `POST /auth/session {"code": "a", "codeVerifier": "b", "port": 1}`)
	done := b.withoutRedirects().expect(303, "", "GET "+callback)
	wantCookie := regexp.MustCompile(sessionCookie + `=\S+; Path=/; Max-Age=28800; HttpOnly; Secure; SameSite=Lax`)
	if !wantCookie.MatchString(fmt.Sprint(done.Header["Set-Cookie"])) || done.Header.Get("Location") != "./../ui/jobs" {
		t.Errorf("the callback's headers = %v, want %s and a redirect to ./../ui/jobs", done.Header, wantCookie)
	}
	b.expect(201, "", createApp("/shop/web"), "Origin: "+lb.URL)
	b.expect(403, "", createApp("/blog/web"), ownPage)
	b.expect(401, "", "GET /metrics?local=true", ownPage)

	provider.Queue("ann@example.com", "shop")
	second := lb.newBrowser(t)
	callback = second.callbackURL("/ui/")
	leader.Stop()
	b.await(200, "/shop/web", "GET /v2/apps", ownPage)
	second.expect(200, "ann@example.com", "GET "+callback, html)

	session := b.session()
	b.expect(200, "You have logged out", "POST /auth/logout", ownPage)
	api.expect(401, "", "GET /v2/apps", bearer(session))
	second.expect(200, "", "GET /v2/apps", ownPage)
	if got := b.session(); got != "" {
		t.Errorf("the session cookie after the logout = %q, want none", got)
	}
}

func TestAttacksOnBrowserLogin(t *testing.T) {
	t.Parallel()
	provider := harness.StartIdentityProvider(t)
	s, lb := startDev(t, provider, "--access_control_allow_origin", "*")
	victim, attacker := lb.newBrowser(t), lb.newBrowser(t)

	// An attacker cannot log a victim in to the attacker's account, and a stolen code is useless.
	provider.Queue("eve@example.com", "shop")
	attackerCallback := attacker.callbackURL("/ui/")
	victim.expect(400, "started elsewhere", "GET "+attackerCallback)
	provider.Queue("ann@example.com", "shop")
	victimCallback := victim.callbackURL("/ui/")
	victim.expect(400, "started elsewhere", "GET "+attackerCallback)
	code := regexp.MustCompile(`code=[^&]+`)
	withStolenCode := code.ReplaceAllLiteralString(attackerCallback, code.FindString(victimCallback))
	attacker.expect(403, "invalid_grant", "GET "+withStolenCode)
	victim.expect(200, "Log in to Stadion", "GET /auth/start", "Sec-Fetch-Site: same-site")
	victim.expect(400, "requires HTTPS", "GET "+s.URL+"/auth/start")

	provider.Queue("ann@example.com", "shop")
	if got := victim.expect(200, "", "GET /auth/start?next=//evil.test/ui/").Request.URL.String(); got != lb.URL+"/ui/apps/shop" {
		t.Errorf("the page after a login with a foreign target = %s, want the start page", got)
	}
	// The cookie is not accepted for other pages, not even for origins that may use the API.
	for _, from := range []string{"Sec-Fetch-Site: same-site", "Origin: https://task.example", "Accept: */*"} {
		victim.expect(401, "", "GET /v2/apps", from)
		victim.expect(401, "", createApp("/shop/web"), from)
		victim.expect(403, "", "POST /auth/logout", from)
	}
	victim.expect(405, "", "GET /auth/logout", ownPage)
	victim.expect(200, "", "GET /v2/apps", ownPage)
	victim.expect(403, "Web pages", "POST /auth/device {}", "Origin: https://task.example")
	victim.expect(400, "at most", `POST /auth/session {"deviceCode": "`+strings.Repeat("x", 70_000)+`"}`)

	for _, name := range []string{"root", "bot:deploy", "stadion:autoscale", "*", "@sso:shop"} {
		provider.Queue(name, "shop")
		attacker.expect(403, "The user name", "GET /auth/start")
	}
	if got := attacker.session(); got != "" {
		t.Errorf("the attacker's session = %q, want none", got)
	}
}

func TestSessionsAreTheOnlyCredentialsOfExternalUsers(t *testing.T) {
	t.Parallel()
	provider := harness.StartIdentityProvider(t)
	_, lb := startDev(t, provider)
	api := lb.newBrowser(t)
	api.expect(201, "", createApp("/public/web"), asRoot)
	idToken, err := provider.Keypair.SignJWT(jwt.MapClaims{"iss": provider.Issuer(), "aud": provider.ClientID, "sub": "eve",
		"exp": time.Now().Add(time.Hour).Unix(), "email": "ann@example.com", "email_verified": true, "groups": "shop"})
	harness.NoError(t, err)
	api.expect(401, "", "GET /v2/apps", bearer(idToken))

	provider.Queue("ann@example.com", "shop")
	ann := lb.newBrowser(t)
	ann.expect(200, "", "GET /auth/start")
	token := ann.session()
	api.expect(201, "", createApp("/shop/web"), bearer(token))
	api.expect(200, "", "GET /v2/apps/shop/web", "Authorization: token="+token)
	if apps := api.expect(200, "/shop/web", "GET /v2/apps", bearer(token)).text; strings.Contains(apps, "/public") {
		t.Errorf("GET /v2/apps = %s, want no app that only * may view", apps)
	}

	provider.Queue("bob@example.com")
	bob := lb.newBrowser(t)
	bob.withoutRedirects().expect(303, "", "GET "+bob.callbackURL("/ui/"))
	provider.Queue("joe@example.com")
	lb.newBrowser(t).expect(200, "does not send the claim", "GET /auth/start")
	provider.Queue("eve@example.com", "guests")
	eve := lb.newBrowser(t)
	eve.expect(200, "You have no permissions", "GET /auth/start")
	if page := eve.send("GET /ui/", html).text; !strings.Contains(page, "Log out") {
		t.Errorf("the UI for a user without permissions = %s, want a button to log out", page)
	}
}

func TestProviderOutage(t *testing.T) {
	t.Parallel()
	provider := harness.StartIdentityProvider(t)
	provider.IsDown.Store(true)
	harness.NoError(t, os.WriteFile(provider.SecretFile, []byte("outdated"), 0o600))
	s, lb := startDev(t, provider)
	b := lb.newBrowser(t)
	b.expect(200, "", "GET /v2/apps", asRoot)
	b.expect(503, "maintenance", "GET /auth/start")
	b.expect(200, "Log in with a password", "GET /ui/", html)
	prompt := b.expect(401, "", "GET /?login=password", html)
	if got := prompt.Header.Get("WWW-Authenticate"); !strings.HasPrefix(got, "basic") {
		t.Errorf("the challenges of the password login = %q, want basic", got)
	}

	provider.IsDown.Store(false)
	b.await(403, "invalid_client", "GET /auth/start")
	harness.NoError(t, os.WriteFile(provider.SecretFile, []byte(provider.ClientSecret), 0o600))
	b.await(200, "jane.doe@example.com", "GET /auth/start")

	// An invalid file keeps the previous secret.
	harness.NoError(t, os.WriteFile(provider.SecretFile, nil, 0o600))
	harness.Await(t, timeout, "the empty file is reported", func() (bool, string) {
		return strings.Contains(s.Stderr(), "client-secret is empty"), s.Stderr()
	})
	provider.Queue("ann@example.com", "shop")
	b.expect(200, "ann@example.com", "GET /auth/start")

	provider.IsDown.Store(true)
	lb.newBrowser(t).await(503, "The identity provider is unavailable", "GET /auth/start")
	b.expect(201, "", createApp("/shop/web"), ownPage)
}

func TestLoginsAreAuditedWithoutSecrets(t *testing.T) {
	t.Parallel()
	provider, auditFile := harness.StartIdentityProvider(t), filepath.Join(t.TempDir(), "audit.log")
	s, lb := startDev(t, provider, "--audit_log_file", auditFile, "--logging_level", "debug")
	b := lb.newBrowser(t)
	provider.Queue("root")
	b.expect(403, "", "GET /auth/start")
	provider.Queue("ann@example.com", "shop")
	b.expect(200, "", "GET /auth/start")
	b.expect(201, "", createApp("/shop/web"), ownPage)
	session := b.session()
	search := harness.NewSecretSearch(t, []string{provider.ClientSecret, session[strings.LastIndex(session, "_")+1:]})

	var api struct{ Paths map[string]map[string]any }
	harness.NoError(t, json.Unmarshal([]byte(b.expect(200, "", "GET /v2/openapi.json", asRoot).text), &api))
	paths := []string{"/auth/login", "/auth/methods", "/ui/", "/ui/cluster", "/ui/tokens"}
	for path, methods := range api.Paths {
		if methods["get"] != nil && !strings.Contains(path, "events") {
			paths = append(paths, regexp.MustCompile(`\{[^}]+\}`).ReplaceAllString(path, "shop/web"))
		}
	}
	for _, path := range paths {
		search("GET "+path, []byte(b.send("GET "+path, asRoot).text+b.send("GET "+path, ownPage).text))
	}
	backup, err := gzip.NewReader(strings.NewReader(b.expect(http.StatusOK, "", "POST /v2/backup", asRoot).text))
	harness.NoError(t, err)
	content, err := io.ReadAll(backup)
	harness.NoError(t, err)
	search("the backup", content)
	for _, name := range []string{"logins", "rejected"} {
		metrics := b.expect(200, "", "GET /metrics/prometheus", asRoot).text
		if !regexp.MustCompile(`(?m)^\w*stadion_auth_` + name + `\w* [1-9]`).MatchString(metrics) {
			t.Errorf("the metric stadion.auth.%s is zero or missing, want it to count the login", name)
		}
	}
	b.expect(200, "", "POST /auth/logout", ownPage)

	audit, err := os.ReadFile(auditFile)
	harness.NoError(t, err)
	for _, entry := range []string{
		`"user":"root".*"status":403,"action":"login".*"rejected":"The user name`,
		`"user":"ann@example.com".*"status":200,"action":"login".*"client":"browser".*"groups":\["shop"\]`,
		`"user":"ann@example.com".*"status":200,"action":"logout"`,
	} {
		if !regexp.MustCompile(entry).Match(audit) {
			t.Errorf("the audit log = %s, want an entry that matches %s", audit, entry)
		}
	}
	search("the audit log", audit)
	search("the server's log", []byte(s.Stderr()))
	harness.SearchFiles(t, filepath.Join(s.Dir, "data", "etcd"), search)
	commandLine, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", s.Pid()))
	harness.NoError(t, err)
	search("the command line", commandLine)
}

func TestInvalidFlags(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "empty")
	harness.NoError(t, os.WriteFile(file, nil, 0o600))
	const issuer = "--oidc_issuer https://id.example "
	valid := issuer + "--oidc_client_id a --http_permissions_file " + harness.TempFile(t, permissions)
	const server = "server --master 127.0.0.1:1 --etcd_endpoints 127.0.0.1:1 --http_address 127.0.0.1 --http_port 0 "
	for flags, want := range map[string]string{
		"--oidc_client_id a":                         "requires --oidc_issuer",
		"--oidc_issuer http://id.example":            "must start with https://",
		issuer:                                       "requires --oidc_client_id",
		issuer + "--oidc_client_id a":                "requires --http_permissions_file",
		valid + " --external_url http://a":           "--external_url: expected https://",
		valid + " --external_url https://a?b":        "--external_url: expected a URL",
		valid + " --oidc_client_secret_file " + file: "is empty",
	} {
		p := harness.Start(t, strings.Fields(server+flags)...)
		if code := p.AwaitExit(timeout); code == 0 || !strings.Contains(p.Stderr(), want) {
			t.Errorf("stadion server %s = exit code %d with %q, want an error with %q", flags, code, p.Stderr(), want)
		}
	}
}
