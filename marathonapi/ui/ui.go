package ui

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"time"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/client"
	"stadion/marathonapi/types"
)

// contentSecurityPolicy allows pages to load resources only from this server.
const contentSecurityPolicy = "default-src 'none'; style-src 'self'; script-src 'self'; img-src 'self'; connect-src 'self'; " +
	"form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// Handler serves everything below /ui/.
type Handler struct {
	// API is the API handler without the compression and request limit middleware. The browser's request has already
	// passed through that middleware.
	API    http.Handler
	Secret *regexp.Regexp // matches variables and labels to mask; the JSON view and the editor show them unmasked
	Exec   bool           // whether commands may be run in tasks
	// LogError logs an error. It returns the HTTP status for the error and the ID that identifies it in the log.
	LogError func(*http.Request, error) (code int, id string)

	submissions submissionLog
}

// pages maps the first segment of the path to its handler, which receives the rest of the path.
var pages = map[string]func(p *page, rest string) error{
	"":            (*page).serveHome,
	"index.html":  (*page).serveHome,
	"apps":        (*page).serveApps,
	"instances":   (*page).serveInstance,
	"alerts":      (*page).serveAlerts,
	"history":     (*page).serveHistory,
	"new":         (*page).serveCreate,
	"edit":        (*page).serveEdit,
	"diff":        (*page).serveDiff,
	"deployments": (*page).serveDeployments,
	"agents":      (*page).serveAgents,
	"cluster":     (*page).serveCluster,
	"jobs":        (*page).serveJobs,
	"tokens":      (*page).serveTokens,
	"new-token":   (*page).serveCreateToken,
	"secrets":     (*page).serveSecrets,
	"set-secret":  (*page).serveSetSecret,
	"new-job":     (*page).serveCreateJob,
	"edit-job":    (*page).serveEditJob,
}

// page holds the state of one request. It is passed to the templates, with the page-specific values in Data.
type page struct {
	*Handler
	w          http.ResponseWriter
	r          *http.Request
	api        *client.Client
	actor      *auth.Actor
	statusCode int

	saveAttempts int // the writes of an editor that have failed in this request

	// The arguments of repeatWith.
	repeat          func(*page) error
	repeatRetention time.Duration

	Query        url.Values
	Cluster      types.Cluster
	Section      string // active item in the main navigation
	Title        string
	RefreshQuery string // query string with which the script refreshes the page
	AsOf         core.Timestamp
	Dialog       *dialog
	Data         any
}

func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	SetSecurityHeaders(w.Header())
	section, rest, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/ui/"), "/")
	if section == "static" {
		serveStatic(w, r, rest)
		return
	}

	p := &page{
		Handler:    h,
		w:          w,
		r:          r,
		api:        h.newClient(w, r),
		actor:      auth.ActorFromContext(r.Context()),
		statusCode: http.StatusOK,
		Query:      r.URL.Query(),
		Section:    section,
	}
	p.RefreshQuery = p.URLWith()
	if err := p.serve(strings.Trim(rest, "/")); err != nil {
		p.renderError(err)
	}
}

func (p *page) serve(rest string) error {
	if err := p.get("/v2/status", &p.Cluster); err != nil {
		return err
	}
	// The Age header is set while the store is unavailable and responses come from an old snapshot.
	if age, err := strconv.Atoi(p.w.Header().Get("Age")); err == nil {
		p.AsOf = p.Cluster.Now.Add(-time.Duration(age) * time.Second)
	}

	handler := pages[p.Section]
	if handler == nil {
		return &core.Error{Kind: core.NotFound, Message: "Page not found."}
	}

	if err := p.r.ParseForm(); err != nil {
		// The parser's error can quote a part of a secret.
		return &core.Error{Kind: core.BadRequest, Message: "Cannot parse the form, because it is malformed or too large."}
	}
	return p.serveOnce(func() error {
		if p.Query.Has("ask") {
			if done, err := p.handleDialog(); done || err != nil {
				return err
			}
		}
		return handler(p, rest)
	})
}

// get reads a resource from the API. The params are alternating names and values, and empty values are omitted.
func (p *page) get(path string, into any, params ...string) error {
	return p.api.Get(p.r.Context(), escapePath(path)+encodeQuery(url.Values{}, params), into)
}

// getPage is like get, but requests the page of a list that the URL's offset parameter selects.
func (p *page) getPage(path string, into any, params ...string) error {
	return p.get(path, into, append(params, "offset", strconv.Itoa(p.offset()))...)
}

func (p *page) offset() int {
	n, _ := strconv.Atoi(p.Query.Get("offset"))
	return max(0, n)
}

func escapePath(path string) string { return (&url.URL{Path: path}).EscapedPath() }

func encodeQuery(q url.Values, params []string) string {
	for n := 0; n+1 < len(params); n += 2 {
		name, value := params[n], params[n+1]
		if value == "" {
			q.Del(name)
		} else {
			q.Set(name, value)
		}
	}
	return "?" + strings.NewReplacer("%2F", "/", "%40", "@").Replace(q.Encode())
}

// ViewParams returns the URL's query parameters, except those that belong to a confirmation dialog.
func (p *page) ViewParams() url.Values {
	q := p.r.URL.Query()
	for _, name := range []string{"ask", "id", "value"} {
		q.Del(name)
	}
	return q
}

// URLWith returns the URL of this page with changed parameters, given as alternating names and values. An empty value
// removes its parameter.
func (p *page) URLWith(params ...string) string { return encodeQuery(p.ViewParams(), params) }

// May reports whether the user has a permission on id, or on the server if id is empty. Templates use it to decide
// which buttons to show.
func (p *page) May(permission string, id core.PathID) bool {
	if id == "" {
		return p.actor.AllowedOnServer(auth.ParsePermission(permission))
	}
	return p.actor.AllowedOnJob(auth.ParsePermission(permission), id) // The API rejects the request if id is not a job after all.
}

// MayBelow reports whether the user has a permission on anything in a group.
func (p *page) MayBelow(permission string, id core.PathID) bool {
	return p.actor.AllowedBelow(auth.ParsePermission(permission), id)
}

// MayCreateApp reports whether to offer a new app in a group. A permission on jobs alone is not meant for apps.
func (p *page) MayCreateApp(group core.PathID) bool {
	return p.actor.AllowedBelowExcept(auth.Create, group, core.JobsRoot)
}

// HasSession reports whether the user logged in with single sign-on and can therefore log out.
func (p *page) HasSession() bool {
	return p.actor != nil && p.actor.Identity.Method == auth.MethodSession
}

// InCluster returns a suffix that names the cluster, such as " in production". Templates append it to the labels of
// buttons that stop instances.
func (p *page) InCluster() string {
	if p.Cluster.Name == "" {
		return ""
	}
	return " in " + p.Cluster.Name
}

// relativeRoot returns the relative path from this page to /ui/.
func (p *page) relativeRoot() string {
	return cmp.Or(strings.Repeat("../", max(0, strings.Count(p.r.URL.EscapedPath(), "/")-2)), "./")
}

// redirect sends the browser to a URL relative to /ui/.
func (p *page) redirect(to string) error {
	p.repeatWith(redirectRetention, func(again *page) error { return again.redirect(to) })
	p.w.Header().Set("Location", p.relativeRoot()+strings.TrimSuffix(to, "?"))
	p.w.WriteHeader(http.StatusSeeOther)
	return nil
}

// problem is an error prepared for display to the user.
type problem struct {
	Text    string
	Details []core.Detail
	Advice  string
	Link    *button // leads to the remedy; may be nil
	Request string

	lacksPermission bool
}

func (p *page) newProblem(err error) *problem {
	e, known := errors.AsType[*core.Error](err)
	if !known {
		e = &core.Error{Message: err.Error()}
	}

	out := &problem{Text: strings.TrimSuffix(e.Message+": "+e.DetailText, ": "), Details: e.Details, lacksPermission: e.LacksPermission}
	if out.Text == core.ValidationFailedMessage {
		out.Text = "The input is not valid."
	}
	for _, d := range out.Details {
		for n, text := range d.Errors {
			d.Errors[n] = format.Violation(text)
		}
	}

	p.statusCode, out.Request = p.LogError(p.r, err)

	posted := p.r.Method == http.MethodPost
	outcomeUnknown := e.Kind == core.Unavailable || e.Kind == core.Internal
	switch {
	case outcomeUnknown && posted:
		out.Advice = "The change may have been applied. Check Deployments before you try again."
	case outcomeUnknown:
		out.Advice = "Nothing was changed. Try again in a moment."
	case e.Kind == core.Forbidden:
		out.Advice = "Nothing was changed. Ask an administrator for access."
	case posted:
		out.Advice = "Nothing was changed."
	}

	// Some messages of the API end with the same assurance, and others end without a period.
	if out.Advice != "" {
		out.Text = strings.TrimSuffix(out.Text, " Nothing was changed.")
		if len(out.Details) == 0 && !e.LacksPermission {
			out.Text = strings.TrimRight(out.Text, ". ") + "."
		}
	}
	return out
}

func (p *page) renderError(err error) {
	problem := p.newProblem(err)
	if err := p.render("error", http.StatusText(p.statusCode), problem); err != nil {
		http.Error(p.w, problem.Text, p.statusCode)
	}
}
