package browser

import (
	"crypto/x509"
	_ "embed" // of the attacking page
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"stadion/compat-tests/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }

//go:embed foreign.html
var foreign string

// site serves a handler under its own host name and returns the URL.
func site(t *testing.T, name string, h http.HandlerFunc) string {
	t.Helper()
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return "http://" + name + s.URL[strings.LastIndex(s.URL, ":"):]
}

func maliciousPage(t *testing.T) string {
	t.Helper()
	return site(t, "evil.test", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		_, _ = fmt.Fprint(w, foreign)
	})
}

// attackFrom opens the malicious page and lets it try all its cross-site requests against target.
func (p *page) attackFrom(page, target string) {
	p.t.Helper()
	p.visit(page)
	if n := p.evaluate(fmt.Sprintf("attack(%q)", target)); n == "0" {
		p.t.Fatal("the attack page sent no requests")
	}
	// Submit a form with each content type. Only text/plain allows a JSON body.
	for kind, path := range map[string]string{"text/plain": "/v2/groups?force=true",
		"application/x-www-form-urlencoded": "/v2/apps/victim/restart?force=true",
		"multipart/form-data":               "/v2/apps/victim/restart?force=true"} {
		p.visit(page)
		p.evaluate(fmt.Sprintf("leave(%q, %q, %q)", target, path, kind))
		p.await(target + path)
	}

	p.visit(page)
	p.evaluate(fmt.Sprintf(`document.body.innerHTML = '<form method="post" action="%s/ui/set-secret/stolen"><input name="value" value="x">';
		document.forms[0].submit(); 0`, target))
	p.await(target + "/ui/set-secret/stolen")
}

// TestAttackSucceedsWithoutProtection is the control experiment. It checks that the cross-site requests do reach an unprotected site,
// including with the password that the browser has cached.
func TestAttackSucceedsWithoutProtection(t *testing.T) {
	var mu sync.Mutex
	arrived := map[string]int{}
	target := site(t, "target.test", func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		_, _, known := r.BasicAuth()
		if r.Method == http.MethodPost {
			kind, _, _ := strings.Cut(r.Header.Get("Content-Type"), ";")
			arrived[fmt.Sprintf("%q, with a password: %v", kind, known)]++
		} else if !known {
			w.Header().Set("WWW-Authenticate", `Basic realm="x"`)
			w.WriteHeader(http.StatusUnauthorized)
		}
	})
	p := open(t)
	p.visit(strings.Replace(target, "//", "//u:secret@", 1) + "/")
	p.attackFrom(maliciousPage(t), target)
	mu.Lock()
	defer mu.Unlock()
	for _, want := range []string{`"", with a password: false`, `"text/plain", with a password: true`,
		`"application/x-www-form-urlencoded", with a password: true`, `"multipart/form-data", with a password: true`} {
		if arrived[want] == 0 {
			t.Errorf("no request of type %s arrived: %v", want, arrived)
		}
	}
}

// servers holds a leader, which listens with and without TLS, and a standby.
type servers struct {
	api     *harness.API
	targets map[string]string // URLs for the browser, by name
}

// start runs two servers. user is either "user:password@" or empty.
func start(t *testing.T, user string) *servers {
	t.Helper()
	ports := harness.NewPorts(t)
	_, master := harness.Minimesos(t, t.TempDir(), "--simulated")
	etcd := harness.StartEtcd(t, ports)
	plain, secure, standby := ports.Next(t), ports.Next(t), ports.Next(t)
	args := []string{"server", "--master", master, "--etcd_endpoints", etcd.Endpoint,
		"--http_address", "127.0.0.1", "--hostname", "127.0.0.1"}
	if user != "" {
		args = append(args, "--http_credentials", strings.TrimSuffix(user, "@"))
	}
	lead := harness.Start(t, append(args, "--http_port", fmt.Sprint(plain),
		"--https_address", "127.0.0.1", "--https_port", fmt.Sprint(secure), "--ssl_cert_file", certificate(t))...)
	lead.Ready()
	harness.Start(t, append(args, "--http_port", fmt.Sprint(standby))...)
	follower := harness.NewAPI(t, fmt.Sprintf("http://%s127.0.0.1:%d", user, standby))
	harness.Await(t, limit, "the standby passes requests on", func() (bool, string) {
		res, err := follower.Try("GET", "/v2/info", nil)
		return err == nil && res.Status == http.StatusOK, fmt.Sprint(res.Status, err)
	})
	s := &servers{harness.NewAPI(t, fmt.Sprintf("http://%s127.0.0.1:%d", user, plain)), map[string]string{
		"plain HTTP":  fmt.Sprintf("http://%sstadion.test:%d", user, plain),
		"HTTPS":       fmt.Sprintf("https://%sstadion.test:%d", user, secure),
		"the standby": fmt.Sprintf("http://%sstadion.test:%d", user, standby),
		"an address":  fmt.Sprintf("http://%s127.0.0.1:%d", user, plain)}}
	s.api.Must("POST", "/v2/apps", `{"id":"/victim","cmd":"sleep 1000","cpus":0.01,"mem":16}`)
	harness.Await(t, limit, "the app runs", func() (bool, string) {
		res := s.api.Must("GET", "/v2/apps/victim", nil)
		return strings.Contains(string(res.Body), `"tasksRunning":1`) &&
			strings.Contains(string(res.Body), `"deployments":[]`), string(res.Body)
	})
	return s
}

// certificate writes the certificate and key of Go's test servers to a file and returns its path.
func certificate(t *testing.T) string {
	t.Helper()
	s := httptest.NewTLSServer(nil)
	defer s.Close()
	own := s.TLS.Certificates[0]
	key, err := x509.MarshalPKCS8PrivateKey(own.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: own.Certificate[0]}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	file := filepath.Join(t.TempDir(), "cert.pem")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// state returns all the state that a malicious page could change.
func (s *servers) state() string {
	out := ""
	for _, path := range []string{"/v2/groups?embed=group.apps&embed=group.pods&embed=group.groups",
		"/v2/apps?embed=apps.tasks",
		"/v2/pods", "/v2/deployments", "/v2/leader", "/logging"} {
		out += string(s.api.Must("GET", path, nil).Body) + "\n"
	}
	return out
}

// TestCrossSiteRequestsChangeNothing checks that cross-site requests have no effect, with or without a password. It covers
// plain HTTP to a host name (where browsers send fewer headers), HTTPS and a standby. The server's own page must still
// be able to make changes.
func TestCrossSiteRequestsChangeNothing(t *testing.T) { // S10
	chromium(t)
	for name, user := range map[string]string{"open": "", "with a password": "u:secret@"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, page, p := start(t, user), maliciousPage(t), open(t)
			before := s.state()
			for way, target := range s.targets {
				p.resetContext()
				p.visit(target + "/ui/")
				harness.Await(t, limit, "the page of the server over "+way, func() (bool, string) {
					text := p.evaluate("document.body.innerText")
					return strings.Contains(text, "victim"), text
				})
				u, err := url.Parse(target)
				if err != nil {
					t.Fatal(err)
				}
				u.User = nil
				p.attackFrom(page, u.String())
				p.expectText("Cross-origin write requests are not allowed") // The last attack uses the form for secrets.
				if after := s.state(); after != before {
					t.Fatalf("a cross-origin page changed the state through %s:\n%s\nbefore:\n%s", way, after, before)
				}
				p.visit(u.String() + "/ui/") // uses the password that the browser has cached
				const own = `fetch("/v2/apps/victim", {method: "PUT", headers: {"Content-Type": "application/json"}, body: '{"labels":{}}'})
					.then(r => r.status)`
				if status := p.evaluate(own); status != "200" {
					t.Errorf("the server's own page over %s: status %s", way, status)
				}
				s.api.AwaitDeployments(t, limit)
				before = s.state()
			}
		})
	}
}
