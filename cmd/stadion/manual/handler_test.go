package manual

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// sampleFiles returns a small manual whose page guide.md has the given content.
func sampleFiles(guide string) fstest.MapFS {
	return fstest.MapFS{
		"docs/README.md": {Data: []byte("# Index\n## Start\n- [First](guide.md): text\n## More\n- [Second](ports.md)\n")},
		"docs/guide.md":  {Data: []byte(guide)},
		"docs/ports.md": {Data: []byte("# Ports\nCanaries use a port.\n## Host ports\nSet `<b>` and the HTTP port.\n\n" +
			"| Flag | Description |\n|---|--:|\n| `--http_port` | Listens |\n")},
		"docs/shot.png":         {Data: []byte("\x89PNG")},
		"docs/diagram.svg":      {Data: []byte("<svg/>")},
		"packaging/alerts.yaml": {Data: []byte("groups: []")},
	}
}

func TestPaths(t *testing.T) {
	h := New(sampleFiles("# Guide"), "1.2.3")
	for _, c := range []struct {
		target        string
		code          int
		header, value string
	}{
		{"/docs", 302, "Location", "./docs/"},
		{"/docs?q=a", 302, "Location", "./docs/?q=a"},
		{"/docs/guide.md", 302, "Location", "./guide"},
		{"/docs/guide/", 302, "Location", "./../guide"},
		{"/docs/README.md", 302, "Location", "././"},
		{"/docs/", 200, "Content-Type", typeHTML},
		{"/docs/guide", 200, "X-Content-Type-Options", "nosniff"},
		{"/docs/shot.png", 200, "Content-Type", "image/png"},
		{"/docs/diagram.svg", 200, "Content-Type", "image/svg+xml"},
		{"/docs/static/manual.css", 200, "Content-Type", "text/css; charset=utf-8"},
		{"/docs/static/stadion.css", 200, "Content-Type", "text/css; charset=utf-8"},
		{"/docs/packaging/alerts.yaml", 200, "Content-Type", "text/plain; charset=utf-8"},
		{"/docs/packaging", 404, "Content-Type", typeHTML},
		{"/docs/missing", 404, "Content-Type", typeHTML},
		{"/docs/static/../layout.html", 404, "Content-Type", typeHTML},
		{"/docs/static/../templates/layout.html", 404, "Content-Type", typeHTML},
		{"/docs/../packaging/alerts.yaml", 404, "Content-Type", typeHTML},
		{"/docsx", http.StatusTeapot, "Content-Security-Policy", ""},
	} {
		if got := get(h, c.target); got.Code != c.code || got.Header().Get(c.header) != c.value {
			t.Errorf("GET %s = %d with %s %q, want %d with %q", c.target, got.Code, c.header,
				got.Header().Get(c.header), c.code, c.value)
		}
	}
	if got := send(h, httptest.NewRequest(http.MethodPost, "/docs/", nil)); got.Code != http.StatusMethodNotAllowed {
		t.Errorf("POST /docs/ = %d, want 405", got.Code)
	}
}

func TestUnchangedPageIsNotSentAgain(t *testing.T) {
	h, upgraded := New(sampleFiles("# Guide"), "1"), New(sampleFiles("# Guide"), "2")
	r := httptest.NewRequest(http.MethodGet, "/docs/guide", nil)
	r.Header.Set("If-None-Match", get(h, "/docs/guide").Header().Get("ETag"))
	if same, other := send(h, r).Code, send(upgraded, r).Code; same != 304 || other != 200 {
		t.Errorf("conditional GET = %d, and %d after an upgrade, want 304 and 200", same, other)
	}
}

// A proxy may add a path prefix, which an absolute path would lose.
func TestAllURLsAreRelative(t *testing.T) {
	h := New(sampleFiles("# Guide"), "")
	for target, root := range map[string]string{"/docs/guide": "./", "/docs/?q=port": "./", "/docs/a/b": "./../"} {
		body := get(h, target).Body.String()
		if strings.Contains(body, `="/`) || !strings.Contains(body, `href="`+root+`static/manual.css"`) {
			t.Errorf("GET %s = %s, want only URLs that are relative to %s", target, body, root)
		}
	}
}

func TestRenderedPage(t *testing.T) {
	body := get(New(sampleFiles(strings.ReplaceAll(`# The guide
## What's ~--http_port~ (v1.4)?
## Twice
### Twice
[a](ports.md#host-ports) [b](README.md) [c](../packaging/alerts.yaml) [d](https://example.com/a.md)
~~~text title="web.json"
{"link": " href="ports.md#"}
~~~
~~~console
$ echo <a>
~~~
`, "~", "`")), "1.2.3"), "/docs/guide").Body.String()
	for _, want := range []string{"<title>The guide · Stadion</title>", "Stadion 1.2.3",
		`<h2 id="whats---http_port-v14">`, `<h2 id="twice">`, `<h3 id="twice-1">`,
		`<li class="level3"><a href="#twice-1">`, `<a href="./guide" aria-current="page">First</a>`,
		`<a rel="next" href="ports">`, `href="ports#host-ports">a`, `href="./">b`, `href="packaging/alerts.yaml">c`,
		`href="https://example.com/a.md">d`, "<figcaption>web.json</figcaption>", "href=&quot;ports.md#&quot;",
		`<span class="prompt">$ </span><b><span class="command">echo</span> &lt;a&gt;`} {
		if !strings.Contains(body, want) {
			t.Errorf("GET /docs/guide lacks %s", want)
		}
	}
}

func TestSearch(t *testing.T) {
	s, err := loadSite(sampleFiles("# Guide\n<!-- search: bird -->\nA canary.\n## Roll back\nUndo it.\n## Roll back\nUndo it."))
	if err != nil {
		t.Fatal(err)
	}
	for query, want := range map[string][]string{
		"--http_port":                {"ports#row---http_port", "ports#host-ports", "ports"},
		"HOST PORTS":                 {"ports#host-ports", "ports", "ports#row---http_port"},
		"canary":                     {"guide", "ports"},
		"birds":                      {"guide"},
		"cana":                       {"guide", "ports"},
		"rollback":                   {"guide#roll-back"},
		"How do I revert a mistake?": {"guide#roll-back"},
		"how do I":                   nil,
		"(*":                         nil,
	} {
		results, _ := s.search(query)
		var got []string
		for _, result := range results {
			got = append(got, result.URL)
		}
		if !slices.Equal(got, want) {
			t.Errorf("search(%q) = %q, want %q", query, got, want)
		}
	}
}

func TestSearchEscapesQueryAndExcerpt(t *testing.T) {
	body := get(New(sampleFiles(""), ""), "/docs/?q=%22%3E%3Cb%3E").Body.String()
	if strings.Contains(body, "<b>") || !strings.Contains(body, "<mark>&lt;b&gt;</mark>") {
		t.Errorf("search for markup = %s, want it escaped and highlighted", body)
	}
}

func TestSearchIsLimited(t *testing.T) {
	if results, total := repositorySite(t).search("e"); len(results) != maxResults || total <= maxResults {
		t.Errorf("search(e) = %d of %d results, want %d of more", len(results), total, maxResults)
	}
	terms := searchTerms(strings.Repeat(strings.Repeat("x", 1000)+" ", 100))
	if len(terms) != maxTerms || len(terms[0]) != maxTermLength {
		t.Errorf("searchTerms() = %d terms of length %d, want %d of %d", len(terms), len(terms[0]), maxTerms,
			maxTermLength)
	}
}
