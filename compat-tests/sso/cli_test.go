package sso

import (
	"net/http"
	"net/http/cookiejar"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

// terminal runs commands with a context file of its own.
type terminal struct {
	t      *testing.T
	config string
}

func newTerminal(t *testing.T) terminal {
	return terminal{t, filepath.Join(t.TempDir(), "config.yaml")}
}

func (c terminal) start(args ...string) *harness.Process {
	return harness.StartEnv(c.t, []string{"STADION_CONFIG=" + c.config, "STADION_URL=", "MARATHON_URL="}, args...)
}

// expectExit waits for a command and checks its exit code and a part of its messages.
func (c terminal) expectExit(p *harness.Process, code int, text string) {
	c.t.Helper()
	if got := p.AwaitExit(timeout); got != code || !strings.Contains(p.Stderr(), text) {
		c.t.Fatalf("the command = exit code %d with %q, want %d with %q", got, p.Stderr(), code, text)
	}
}

// startLogin starts "stadion login" and returns the page that it asks the user to open.
func (c terminal) startLogin(server string) (p *harness.Process, page string) {
	p = c.start("login", server)
	harness.Await(c.t, timeout, "stadion login prints a page", func() (bool, string) {
		page = strings.TrimSpace(regexp.MustCompile(`\n  http\S+\n`).FindString(p.Stderr()))
		return page != "", p.Stderr()
	})
	return p, page
}

// savedToken returns the token in the context file, or "".
func (c terminal) savedToken() string {
	content, err := os.ReadFile(c.config)
	harness.NoError(c.t, err)
	return regexp.MustCompile(`stadion_\S+`).FindString(string(content))
}

func plainBrowser(t *testing.T, base string) *browser {
	jar, err := cookiejar.New(nil)
	harness.NoError(t, err)
	return &browser{&http.Client{Jar: jar, Timeout: timeout}, t, base}
}

func TestLoopbackLoginAndLogout(t *testing.T) {
	t.Parallel()
	provider := harness.StartIdentityProvider(t)
	s, _ := startDev(t, provider)
	c, b := newTerminal(t), plainBrowser(t, s.URL)

	provider.Queue("root")
	login, page := c.startLogin(s.URL)
	b.expect(200, "You can close this page", "GET "+page)
	c.expectExit(login, 4, "belongs to a local user")

	provider.Queue("bob@example.com")
	earliest := time.Now().Truncate(time.Second)
	login, page = c.startLogin(s.URL)
	callback := b.withoutRedirects().expect(302, "", "GET "+page).Header.Get("Location")
	b.expect(404, "", "GET "+strings.Replace(callback, "state=", "state=forged", 1))
	b.expect(200, "", "GET "+callback)
	c.expectExit(login, 0, "Logged in as bob@example.com")
	token := c.savedToken()
	if info, err := os.Stat(c.config); err != nil || info.Mode().Perm() != 0o600 || strings.Contains(login.Stderr(), token) {
		t.Errorf("the context file = %v, %v, want mode 0600 and a token that is not printed", info, err)
	}
	var has12Hours bool
	for start := earliest; start.Before(time.Now()); start = start.Add(time.Second) {
		has12Hours = has12Hours || strings.Contains(login.Stderr(), start.UTC().Add(12*time.Hour).Format("until 2 Jan 15:04:05"))
	}
	if !has12Hours {
		t.Errorf("stadion login printed %q, want a session of 12 hours", login.Stderr())
	}
	c.expectExit(c.start("list"), 0, "")

	c.expectExit(c.start("context", "delete", "default"), 0, "Logged out")
	b.expect(401, "", "GET /v2/apps", bearer(token))
	if got := c.savedToken(); got != "" {
		t.Errorf("the saved token after the logout = %q, want none", got)
	}
	c.expectExit(c.start("list", "--server", s.URL), 4, "Log in: ")

	provider.IsDown.Store(true)
	b.await(503, "", "POST /auth/device {}")
	c.expectExit(c.start("login", s.URL), 6, "maintenance")
}

func TestDeviceLoginWithGlewlwyd(t *testing.T) {
	t.Parallel()
	provider := startGlewlwyd(t)
	dir := t.TempDir()
	harness.NoError(t, os.WriteFile(filepath.Join(dir, "secret"), []byte(glewlwydSecret), 0o600))
	harness.NoError(t, os.WriteFile(filepath.Join(dir, "permissions"), []byte(permissions), 0o600))
	s := harness.Dev(t, "--oidc_issuer", provider+"/oidc", "--oidc_client_id", "stadion",
		"--oidc_client_secret_file", filepath.Join(dir, "secret"), "--http_permissions_file", filepath.Join(dir, "permissions"))
	c, api := newTerminal(t), plainBrowser(t, s.URL)
	login, page := c.startLogin(s.URL)
	api.expect(403, "rejected the login", `POST /auth/session {"deviceCode": "verifier.unknown"}`)

	ann := plainBrowser(t, provider).withoutRedirects()
	ann.expect(200, "", `POST /auth/ {"username": "ann", "password": "ann-password"}`)
	ann.expect(200, "", `PUT /auth/grant/stadion {"scope": "openid"}`)
	ann.expect(302, "", "GET "+page+"&g_continue")
	c.expectExit(login, 0, "confirm the code")
	c.expectExit(login, 0, "Logged in as ann@example.com")
	api.expect(201, "", createApp("/shop/web"), bearer(c.savedToken()))
	api.expect(403, "", createApp("/blog/web"), bearer(c.savedToken()))
}

func TestRejectedScopeIsRetriedOnce(t *testing.T) {
	t.Parallel()
	provider := harness.StartIdentityProvider(t)
	s, lb := startDev(t, provider)
	for scope, want := range map[string]struct {
		status, exitCode int
		text             string
	}{"groups": {200, 0, "jane.doe@example.com"}, "profile": {403, 4, "invalid_scope"}} {
		provider.RejectedScope.Store(scope)
		lb.newBrowser(t).expect(want.status, want.text, "GET /auth/start")
		c := newTerminal(t)
		login, page := c.startLogin(s.URL)
		plainBrowser(t, s.URL).expect(200, "You can close this page", "GET "+page)
		c.expectExit(login, want.exitCode, want.text)
	}
}
