package handlers

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

func uiRig(t *testing.T) *rig {
	cfg := fixtureConfig(nil)
	cfg.ClusterName, cfg.SecretPattern = "production", regexp.MustCompile("PASS")
	return newRig(t, cfg, nil)
}

func (r *rig) submit(status int, path string, form url.Values) reply {
	r.Helper()
	return r.must(status, "POST", path, "&"+form.Encode(), "Content-Type", "application/x-www-form-urlencoded")
}

func (a reply) expectText(t *testing.T, texts ...string) reply {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(html.UnescapeString(a.body), text) {
			t.Errorf("%s lacks %q:\n%s", a.Request.URL, text, a.body)
		}
	}
	return a
}

var hiddenInput = regexp.MustCompile(`type="hidden" name="(ends|planned|count|stamp|since|base|version|once|opened)" value="([^"]*)"`)

// form returns the values that a browser without JavaScript would submit, plus the given name and value pairs.
func (a reply) form(pairs ...string) url.Values {
	form := url.Values{}
	for _, m := range hiddenInput.FindAllStringSubmatch(a.body, -1) {
		form.Add(m[1], html.UnescapeString(m[2]))
	}
	for n := 0; n < len(pairs); n += 2 {
		form.Set(pairs[n], pairs[n+1])
	}
	return form
}

// TestUIRedirects checks that / and /ui lead to the app list and that unknown pages return 404.
func TestUIRedirects(t *testing.T) {
	r := uiRig(t)
	for _, path := range []string{"/", "/ui", "/ui/", "/ui/index.html"} {
		res, err := http.Get(r.web.URL + path)
		if err != nil {
			t.Fatal(err)
		}
		if _ = res.Body.Close(); res.StatusCode != 200 || res.Request.URL.Path != "/ui/apps" {
			t.Errorf("%s: %d at %s", path, res.StatusCode, res.Request.URL)
		}
	}
	for _, path := range []string{"/ui/x.js", "/ui/static/../templates/app.html", "/api-console/index.html",
		"/public/api/v2/apps.raml"} {
		r.must(404, "GET", path, "")
	}
}

// TestEveryLink follows all links from the start page. Each must be relative (U-07) and change nothing. Every page must
// have the content security policy, escape user markup, and hide secrets except in JSON views (U-01, U-02).
func TestEveryLink(t *testing.T) {
	r := uiRig(t)
	const markup = `\"'></textarea><evil href=\"/ui/`
	for _, version := range []string{"1", "2"} {
		r.do("PUT", "/v2/apps/shop/web?force=true", `{"cmd":"`+markup+version+`","env":{"PASS":"hunter`+version+
			`"},"labels":{"STADION_VERSION":"`+markup+`","x":"`+markup+`"}}`)
	}
	before := r.loop.Snapshot().TreeVersion()
	links, forbidden := regexp.MustCompile(` (?:href|src)="([^"#]+)"`), regexp.MustCompile(`<evil| style=|ZgotmplZ`)
	seen := map[string]bool{}
	for todo := []string{"/ui/apps"}; len(todo) > 0; todo = todo[1:] {
		got := r.do("GET", todo[0], "")
		if !strings.HasPrefix(got.Header.Get("Content-Type"), typeHTML) && got.StatusCode < 400 {
			continue
		}
		raw := regexp.MustCompile(`json|/edit|/new`).MatchString(todo[0])
		if got.StatusCode != 200 && !strings.Contains(got.body, "no earlier healthy") || forbidden.MatchString(got.body) ||
			!raw && strings.Contains(got.body, "hunter") ||
			!strings.HasPrefix(got.Header.Get("Content-Security-Policy"), "default-src 'none'; style-src 'self';") {
			t.Fatalf("GET %s = %d, want a valid page without secrets and with a strict security policy:\n%s",
				todo[0], got.StatusCode, got.body)
		}
		for _, m := range links.FindAllStringSubmatch(got.body, -1) {
			to, err := got.Request.URL.Parse(html.UnescapeString(m[1]))
			if err != nil || m[1][0] == '/' || to.Host != got.Request.URL.Host {
				t.Fatalf("%s links to %s", todo[0], m[1])
			}
			if strings.HasPrefix(to.Path, "/docs/") {
				continue // The manual has its own handler, whose tests check these links.
			}
			if link := to.RequestURI(); !seen[link] && !strings.Contains(todo[0], "sort=") {
				seen[link], todo = true, append(todo, link)
			}
		}
	}
	if len(seen) < 50 || r.loop.Snapshot().TreeVersion() != before {
		t.Errorf("found %d links, tree version %s became %s; want at least 50 and no change",
			len(seen), before, r.loop.Snapshot().TreeVersion())
	}
}

// Without JavaScript, an action does only what its confirmation dialog described (U-08, U-16, U-22).
func TestConfirmationsWithoutJavaScript(t *testing.T) {
	r := uiRig(t)
	r.must(201, "PUT", "/v2/apps/web", `{"cmd":"one","instances":3}`)
	const scale, remove = "/ui/apps/web?ask=scale&id=/web", "/ui/apps/web?ask=delete&id=/web"
	r.submit(422, scale, url.Values{"value": {"many"}}).expectText(t, "such as 30, +5", `value="many"`, "Nothing was changed.")
	asked := r.must(200, "GET", scale+"&value=2", "").expectText(t, "Scales /web from 3 to 2.",
		"Stops 1 unavailable instance", "is deploying /web", "stadion --server http://", " scale /web 2",
		"Scale in production")
	asked = r.submit(200, scale, asked.form("value", "1")).expectText(t, "from 3 to 1")
	r.must(200, "PUT", "/v2/apps/web?force=true", `{"cmd":"two"}`)
	asked = r.submit(200, scale, asked.form("value", "1")).expectText(t, "Another deployment has started", "from 3 to 1")
	r.submit(303, scale, asked.form("value", "1"))
	r.must(200, "GET", "/v2/apps/web", "").expectText(t, `"instances":1`)

	asked = r.submit(200, remove, r.must(200, "GET", remove, "").form("typed", "we")).expectText(t, "Type web to confirm.")
	r.submit(303, remove, asked.form("typed", "web"))
	r.must(404, "GET", "/ui/apps/web", "").expectText(t, "Deleted", "by 127.0.0.1", "Roll back to v2…") // U-11
	const restore = "/ui/apps/web?ask=restore&id=/web"
	r.submit(303, restore, r.must(404, "GET", restore, "").form())
	r.must(200, "GET", "/v2/apps/web", "").expectText(t, `"cmd":"two"`)
}

// Creating an app never replaces an existing one (U-54).
func TestEditorWithoutJavaScript(t *testing.T) {
	r := uiRig(t)
	form := url.Values{"view": {"form"}, "json": {`{"instances":0}`}, "id": {"/web"}, "cmd": {"one"}, "mem": {"-1"}, "deploy": {""}}
	r.submit(422, "/ui/new", form).expectText(t, `id="error-mem">Is too small.`)
	form.Set("mem", "64")
	r.submit(303, "/ui/new", form)
	r.submit(422, "/ui/new", form).expectText(t, "/web already exists")
}

// If a group gains or changes members after a confirmation dialog was shown, the user must confirm again.
func TestStaleConfirmations(t *testing.T) { // U-08
	r := uiRig(t)
	for n, ask := range []string{"scale&value=%2B2", "restart", "delete"} {
		group := "/g" + strconv.Itoa(n)
		question := "/ui/apps?ask=" + ask + "&id=" + group
		r.must(201, "PUT", "/v2/apps"+group+"/a", `{"cmd":"run"}`)
		for _, meanwhile := range []string{"/a", "/b"} {
			r.dropDeployments()
			asked := r.must(200, "GET", question, "")
			r.do("PUT", "/v2/apps"+group+meanwhile, `{"cmd":"other"}`)
			r.dropDeployments()
			r.submit(200, question, asked.form("typed", group[1:])).expectText(t, "The plan has been updated.")
		}
	}
}
