package manual

import (
	"bytes"
	"crypto/sha256"
	"embed"
	"fmt"
	"html/template"
	"io/fs"
	"net/http"
	"strings"
	"sync"
	"time"

	"stadion/marathonapi/ui"
)

const (
	urlPrefix = "/docs"
	typeHTML  = "text/html; charset=utf-8"
)

//go:embed layout.html static
var assets embed.FS

var layout = sync.OnceValue(func() *template.Template {
	return template.Must(template.ParseFS(assets, "layout.html"))
})

// Handler serves the manual.
type Handler struct {
	files   fs.FS
	version string
	site    func() (*site, error)
}

// New returns a Handler that serves the manual from files, which must contain the directories "docs" and "packaging".
// Each page displays the given server version. The pages are rendered on the first request.
func New(files fs.FS, version string) *Handler {
	return &Handler{
		files:   files,
		version: version,
		site:    sync.OnceValues(func() (*site, error) { return loadSite(files) }),
	}
}

// Wrap returns a handler that serves /docs and the paths below it, and passes all other requests to next.
func (h *Handler) Wrap(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if rest, ok := strings.CutPrefix(r.URL.Path, urlPrefix); ok && (rest == "" || rest[0] == '/') {
			h.serve(w, r, rest)
		} else {
			next.ServeHTTP(w, r)
		}
	})
}

// view holds the data that is passed to the template layout.html.
type view struct {
	Root           string // relative URL of /docs/
	Title, Version string
	Navigation     []navigationGroup
	Page           *page // nil for search results and for a missing page
	Previous, Next navigationEntry
	IsMissing      bool
	Query          string
	Results        []searchResult
	Matches        int
}

// serve responds to a request under /docs. The subpath argument is the part of the path after that prefix.
func (h *Handler) serve(w http.ResponseWriter, r *http.Request, subpath string) {
	ui.SetSecurityHeaders(w.Header())
	w.Header().Set("Cache-Control", "private, no-cache") // An upgrade changes the pages without changing their URLs.

	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		w.Header().Set("Allow", "GET, HEAD")
		http.Error(w, "The manual is read-only.", http.StatusMethodNotAllowed)
		return
	}
	if subpath == "" {
		redirect(w, r, "."+urlPrefix+"/")
		return
	}

	s, err := h.site()
	if err != nil {
		http.Error(w, "Cannot load the manual: "+err.Error(), http.StatusInternalServerError)
		return
	}

	name := subpath[1:]
	depth := max(0, strings.Count(r.URL.EscapedPath(), "/")-2)
	v := view{
		Root:       "./" + strings.Repeat("../", depth),
		Version:    h.version,
		Navigation: s.navigation,
		Query:      strings.TrimSpace(r.URL.Query().Get("q")),
	}

	target := s.pages[strings.TrimSuffix(strings.TrimSuffix(name, "/"), ".md")]
	switch {
	case name == "" && v.Query != "":
		v.Title = "Search"
		v.Results, v.Matches = s.search(v.Query)
	case name == "":
		v.Page = s.pages[indexPage]
	case target != nil && name == target.URL():
		v.Page = target
		v.Previous, v.Next = s.neighbors(target)
	case target != nil:
		redirect(w, r, v.Root+target.URL())
		return
	default:
		if h.serveFile(w, r, name) {
			return
		}
		v.Title = "Page not found"
		v.IsMissing = true
	}
	render(w, r, v)
}

func render(w http.ResponseWriter, r *http.Request, v view) {
	if v.Page != nil {
		v.Title = v.Page.Title
	}

	var body bytes.Buffer
	if err := layout().Execute(&body, v); err != nil {
		http.Error(w, "Cannot render the page: "+err.Error(), http.StatusInternalServerError)
		return
	}

	w.Header().Set("Content-Type", typeHTML)
	if v.IsMissing {
		w.WriteHeader(http.StatusNotFound)
		_, _ = body.WriteTo(w) // The write fails only if the browser has disconnected.
		return
	}
	serveContent(w, r, "", body.Bytes())
}

// serveFile serves a style sheet, a script, a packaging file or an image. It returns false if there is no such file.
func (h *Handler) serveFile(w http.ResponseWriter, r *http.Request, name string) bool {
	var content []byte
	var err error
	directory, file, _ := strings.Cut(name, "/")
	switch directory {
	case "static":
		if content, err = assets.ReadFile(name); err != nil {
			// Serve the UI's static files here too, because their URLs under /ui work only while there is a leader.
			content, err = ui.ReadStaticFile(file)
		}
	case "packaging":
		if content, err = fs.ReadFile(h.files, name); err == nil {
			w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		}
	default:
		content, err = fs.ReadFile(h.files, "docs/"+name)
	}
	if err != nil {
		return false
	}

	serveContent(w, r, name, content)
	return true
}

// serveContent writes content with an ETag. If no content type is set, it is derived from name.
func serveContent(w http.ResponseWriter, r *http.Request, name string, content []byte) {
	w.Header().Set("ETag", fmt.Sprintf(`"%.12x"`, sha256.Sum256(content)))
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(content))
}

// redirect sends the browser to a relative URL. It avoids http.Redirect, which would make the URL absolute and drop the
// path prefix of a reverse proxy.
func redirect(w http.ResponseWriter, r *http.Request, location string) {
	if r.URL.RawQuery != "" {
		location += "?" + r.URL.RawQuery
	}
	w.Header().Set("Location", location)
	w.WriteHeader(http.StatusFound)
}
