package sso

import (
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"stadion/compat-tests/harness"
)

const (
	timeout       = 2 * time.Minute
	sessionCookie = "__Host-stadion-session"
	permissions   = "root * /\n* view /public\n@sso:shop view,create,update /shop\nbob@example.com view /blog\n"
)

func TestMain(m *testing.M) { harness.Main(m) }

// balancer is a load balancer that terminates TLS and sends all requests to one selected server.
type balancer struct {
	*httptest.Server
	target atomic.Value // URL of the server
}

func startBalancer(t *testing.T, target string) *balancer {
	b := &balancer{}
	b.target.Store(target)
	b.Server = httptest.NewTLSServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		u, _ := url.Parse(b.target.Load().(string))
		r.SetURL(u)
		r.SetXForwarded()
	}})
	t.Cleanup(b.Close)
	return b
}

// browser is an HTTP client with cookies that follows redirects.
type browser struct {
	*http.Client
	t    *testing.T
	base string
}

func (b *balancer) newBrowser(t *testing.T) *browser {
	jar, err := cookiejar.New(nil)
	harness.NoError(t, err)
	return &browser{&http.Client{Transport: b.Client().Transport, Jar: jar, Timeout: timeout}, t, b.URL}
}

// response is an HTTP response with its body.
type response struct {
	*http.Response
	text string
}

// send sends a request of the form "METHOD PATH [BODY]". The headers have the form "Name: value".
func (b *browser) send(request string, headers ...string) response {
	b.t.Helper()
	method, target, _ := strings.Cut(request, " ")
	target, body, _ := strings.Cut(target, " ")
	if strings.HasPrefix(target, "/") {
		target = b.base + target
	}
	r, err := http.NewRequest(method, target, strings.NewReader(body))
	harness.NoError(b.t, err)
	r.Header.Set("Content-Type", "application/json")
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		r.Header.Set(name, value)
	}
	res, err := b.Do(r)
	harness.NoError(b.t, err)
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	harness.NoError(b.t, err)
	return response{res, string(text)}
}

// expect is like send, but checks the status and a part of the body.
func (b *browser) expect(status int, text, request string, headers ...string) response {
	b.t.Helper()
	res := b.send(request, headers...)
	if res.StatusCode != status || !strings.Contains(res.text, text) {
		b.t.Fatalf("%s %.60q = %d %s, want %d with %q", request, headers, res.StatusCode, res.text, status, text)
	}
	return res
}

// await repeats a request until the response has the status and contains text.
func (b *browser) await(status int, text, request string, headers ...string) {
	b.t.Helper()
	harness.Await(b.t, timeout, request+" returns "+text, func() (bool, string) {
		res := b.send(request, headers...)
		return res.StatusCode == status && strings.Contains(res.text, text), res.Status + " " + res.text
	})
}

// withoutRedirects returns a browser with the same cookies that does not follow redirects.
func (b *browser) withoutRedirects() *browser {
	c := *b.Client
	c.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return &browser{&c, b.t, b.base}
}

// callbackURL starts a login and returns the URL to which the provider redirects the browser.
func (b *browser) callbackURL(next string) string {
	b.t.Helper()
	steps := b.withoutRedirects()
	provider := steps.expect(303, "", "GET /auth/start?next="+url.QueryEscape(next)).Header.Get("Location")
	return steps.expect(302, "", "GET "+provider).Header.Get("Location")
}

// session returns the value of the session cookie, or "".
func (b *browser) session() string {
	u, err := url.Parse(b.base)
	harness.NoError(b.t, err)
	for _, cookie := range b.Jar.Cookies(u) {
		if cookie.Name == sessionCookie {
			return cookie.Value
		}
	}
	return ""
}

// These headers mark a request from a page of the UI, a page visit, and the password user root.
const (
	ownPage = "Sec-Fetch-Site: same-origin"
	html    = "Accept: text/html"
	asRoot  = "Authorization: Basic cm9vdDpwdw==" // root:pw
)

func bearer(token string) string { return "Authorization: Bearer " + token }

func createApp(id string) string {
	return `POST /v2/apps {"id": "` + id + `", "cmd": "true", "instances": 0}`
}
