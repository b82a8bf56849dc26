package manual

import (
	"html"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// repositoryManual serves the real pages.
var repositoryManual = New(os.DirFS(".."), "1.2.3")

func repositorySite(t *testing.T) *site {
	t.Helper()
	s, err := repositoryManual.site()
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// get requests target from h. Requests outside the manual get the status 418.
func get(h *Handler, target string) *httptest.ResponseRecorder {
	return send(h, httptest.NewRequest(http.MethodGet, target, nil))
}

func send(h *Handler, r *http.Request) *httptest.ResponseRecorder {
	response := httptest.NewRecorder()
	h.Wrap(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) })).
		ServeHTTP(response, r)
	return response
}

var linkAttribute = regexp.MustCompile(` (href|src|srcset)="([^"]*)"`)

// linkChecker follows links as a browser would.
type linkChecker struct {
	handler   *Handler
	responses map[string]*httptest.ResponseRecorder // by path
}

func newLinkChecker(h *Handler) linkChecker {
	return linkChecker{h, map[string]*httptest.ResponseRecorder{}}
}

// check returns the reason why a link on the page with the given URL does not work in the binary, or "".
func (c linkChecker) check(pageURL, link string) string {
	target, err := url.Parse(link)
	if err != nil || target.IsAbs() || strings.HasPrefix(link, "/") {
		return "it is not a relative URL"
	}
	target = (&url.URL{Path: urlPrefix + "/" + pageURL}).ResolveReference(target)
	if c.responses[target.Path] == nil {
		c.responses[target.Path] = get(c.handler, target.EscapedPath())
	}
	switch response := c.responses[target.Path]; {
	case response.Code == http.StatusTeapot:
		return "the binary contains only docs and packaging; name the file without linking to it"
	case response.Code != http.StatusOK:
		return "there is no such page or file"
	case target.Fragment != "" && !strings.Contains(response.Body.String(), ` id="`+target.Fragment+`"`):
		return "there is no such heading"
	}
	return ""
}

// brokenLinks describes the links and images of a page that do not work in the binary or without a network.
func (c linkChecker) brokenLinks(p *page) (problems []string) {
	for _, match := range linkAttribute.FindAllStringSubmatch(string(p.Body), -1) {
		link := html.UnescapeString(match[2])
		if match[1] == "href" && (strings.HasPrefix(link, "http://") || strings.HasPrefix(link, "https://")) {
			continue
		}
		if problem := c.check(p.URL(), link); problem != "" {
			problems = append(problems, link+": "+problem)
		}
	}
	return problems
}

func TestLinksWorkInTheBinary(t *testing.T) {
	checker := newLinkChecker(repositoryManual)
	for name, p := range repositorySite(t).pages {
		for _, problem := range checker.brokenLinks(p) {
			t.Errorf("%s.md links to %s", name, problem)
		}
	}
}

// The manual shares the style sheet of the web UI, whose rule for an element must not move a heading with the same ID.
func TestHeadingsAreNotStyledByID(t *testing.T) {
	styles := get(repositoryManual, urlPrefix+"/static/stadion.css")
	if styles.Code != http.StatusOK {
		t.Fatalf("the style sheet has the status %d", styles.Code)
	}

	for _, rule := range regexp.MustCompile(`(?m)^#([\w-]+) \{`).FindAllStringSubmatch(styles.Body.String(), -1) {
		for name, p := range repositorySite(t).pages {
			if strings.Contains(string(p.Body), ` id="`+rule[1]+`"`) {
				t.Errorf("the rule for #%s applies to a heading in %s.md; add the element's name to the selector", rule[1], name)
			}
		}
	}
}

func TestBrokenLinksAreFound(t *testing.T) {
	links := []string{"missing.md", "ports.md#missing", "#missing", "../../../README.md", "/v2/apps", "../packaging"}
	markdown := "![image](https://example.com/a.png) [good](ports.md#host-ports) [good](https://example.com)"
	for _, link := range links {
		markdown += " [bad](" + link + ")"
	}
	h := New(sampleFiles(markdown), "")
	s, err := h.site()
	if err != nil {
		t.Fatal(err)
	}
	if got := newLinkChecker(h).brokenLinks(s.pages["guide"]); len(got) != len(links)+1 {
		t.Errorf("brokenLinks() = %q, want %d problems", got, len(links)+1)
	}
}

func TestIndexListsEveryPageOnce(t *testing.T) {
	s := repositorySite(t)
	listed := map[string]int{indexPage: 1}
	for _, entry := range s.entries() {
		listed[entry.Page.Name]++
	}
	for _, name := range slices.Sorted(maps.Keys(s.pages)) {
		if listed[name] != 1 {
			t.Errorf("README.md lists %s.md %d times, want once", name, listed[name])
		}
	}
}

func TestNavigationOpensWithAtMostTenPages(t *testing.T) {
	s := repositorySite(t)
	foldedGroup := regexp.MustCompile(`(?s)<details class="group">.*?</details>`)
	visiblePages := func(name string) []string {
		visible := map[string]bool{}
		navigation, _, _ := strings.Cut(get(repositoryManual, "/docs/"+name).Body.String(), "<main")
		body := foldedGroup.ReplaceAllString(navigation, "")
		for _, match := range linkAttribute.FindAllStringSubmatch(body, -1) {
			if target, _, _ := strings.Cut(strings.TrimPrefix(match[2], "./"), "#"); s.pages[target] != nil {
				visible[target] = true
			}
		}
		return slices.Sorted(maps.Keys(visible))
	}

	if got := visiblePages(""); len(got) > 10 || !slices.Contains(got, "tutorial") {
		t.Errorf("the navigation shows %q, want at most ten pages, including the tutorial", got)
	}
	if got := visiblePages("reference-flags"); !slices.Contains(got, "reference-flags") {
		t.Errorf("the page reference-flags shows %q, want its own group to be open", got)
	}
}

func TestOnlyOnePageStatesMaturity(t *testing.T) {
	claim := regexp.MustCompile(`(?i)\bexperimental\b|\b(is|are)\s+stable[.:]`)
	for name, p := range repositorySite(t).pages {
		if found := claim.Find(p.source); found != nil && name != "maturity" {
			t.Errorf("%s.md says %q; link to maturity.md instead", name, found)
		}
	}
}

// A placeholder such as <name> outside of code is parsed as HTML and disappears, also on GitHub.
func TestPagesHaveOnlyKnownHTMLElements(t *testing.T) {
	known := strings.Fields("a b blockquote br code del details em figcaption figure h1 h2 h3 h4 h5 hr img kbd li ol " +
		"p picture pre source span strong summary table tbody td th thead tr ul")
	comment, element := regexp.MustCompile(`(?s)<!--.*?-->`), regexp.MustCompile(`<(\w[\w-]*)`)
	for name, p := range repositorySite(t).pages {
		for _, match := range element.FindAllStringSubmatch(comment.ReplaceAllString(string(p.Body), ""), -1) {
			if !slices.Contains(known, match[1]) {
				t.Errorf("%s.md contains <%s>, which browsers hide; put it in backticks", name, match[1])
			}
		}
	}
}
