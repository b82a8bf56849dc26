// Package search decides which apps, pods and jobs match the words that a user types. The lists of apps and of jobs both use it,
// so a term means the same in the web UI and on the command line.
//
// A term is a filter such as image:node, a label such as team:shop, or a word. A word matches a part of an ID, image, secret name or
// host name. A word that starts with a slash matches only that ID and everything below it. A word that is a host name or a URL also
// matches the apps that the gateways route it to. No result, note or error depends on the definitions that the client may not view,
// except that they can take precedence for a route.
package search

import (
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/marathonapi/routing"
	"stadion/marathonapi/status/reach"
)

const (
	maxTerms       = 20
	maxQuotedRunes = 100 // of a term in a message
)

// The names of the filters.
const (
	filterIs     = "is"
	filterImage  = "image"
	filterSecret = "secret"
	filterHost   = "host"
	filterBy     = "by"
	filterLabel  = "label"
)

var filters = []string{filterIs, filterImage, filterSecret, filterHost, filterBy, filterLabel}

// The values of the filter "is:" that are not statuses.
const (
	kindApp      = "app"
	kindPod      = "pod"
	kindJob      = "job"
	kindResident = "resident"
	valueProblem = "problem"
)

var kinds = []string{kindApp, kindPod, kindJob, kindResident}

// statusFilters maps the values of the filter "is:" to statuses. It includes the terms of Marathon's UI.
var statusFilters = func() map[string]core.Status {
	filters := map[string]core.Status{"delayed": core.StatusFailing, "healthy": core.StatusRunning}
	for _, s := range core.Statuses {
		filters[strings.ToLower(string(s))] = s
	}
	return filters
}()

// hostPattern matches the words that count as a host without a scheme.
var hostPattern = regexp.MustCompile(`^(localhost|\d+(\.\d+){3}|([\w-]+\.)+[a-z][\w-]*)$`)

var (
	quotedPattern = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)
	termPattern   = regexp.MustCompile(`(?:` + quotedPattern.String() + `|[^\s\pZ])+`)
)

// Scope holds the state that a client searches.
type Scope struct {
	View       *state.View
	CanView    func(core.PathID) bool
	CanViewJob func(core.JobKey) bool

	// These functions are nil in a search for jobs, which have no routes. Resolve is called only for a host name or URL, and also
	// returns the value of reach.Resolver.Caveat.
	// DeclaredRoutes returns the routes that the labels of a current definition request from any gateway.
	Resolve        func(routing.Address) (found []reach.Destination, caveat string)
	DeclaredRoutes func(core.RunSpec) []routing.Match
}

// Query is a parsed search. A match must satisfy all terms, and must have one of the Statuses if there are any. The zero value
// matches everything.
type Query struct {
	Statuses     []core.Status
	OnlyProblems bool // a match must also have a problem
	// Notes says in full sentences why the result may be incomplete.
	Notes []string

	scope Scope
	terms []term
}

// term is one word of a search, in lower case. It matches if any of its meanings does. For example, node:18 can be a label and an image.
type term struct {
	filter string // one of filters, or "" for a word
	text   string // the word, or the value of the filter

	label, labelValue string // an empty value matches every value

	address      *routing.Address // nil unless the word is a host name or URL
	destinations map[core.PathID][]reach.Destination
}

// Parse parses a search whose terms are separated by spaces, except within double quotes. It returns a BadRequest error for too many
// terms, an invalid URL and an unknown filter.
func Parse(text string, scope Scope) (*Query, error) {
	words := splitTerms(text)
	if len(words) > maxTerms {
		return nil, core.Errorf(core.BadRequest, "A search can have at most %d terms.", maxTerms)
	}

	q := &Query{scope: scope}
	for _, word := range words {
		if err := q.add(word); err != nil {
			return nil, err
		}
	}

	if len(q.terms) > 0 && !scope.CanView(core.Root) {
		q.addNote("The search covers only the apps and jobs that you may view.")
	}
	return q, nil
}

// splitTerms splits a search at spaces. A quoted string is a part of its term, and may have the escapes of Go and JSON.
func splitTerms(text string) (terms []string) {
	for _, word := range termPattern.FindAllString(text, maxTerms+1) {
		word = quotedPattern.ReplaceAllStringFunc(word, func(quoted string) string {
			if unquoted, err := strconv.Unquote(quoted); err == nil {
				return unquoted
			}
			return quoted[1 : len(quoted)-1]
		})
		if word != "" {
			terms = append(terms, word)
		}
	}
	return terms
}

// IsEmpty reports whether the search has no terms.
func (q *Query) IsEmpty() bool { return len(q.terms)+len(q.Statuses) == 0 && !q.OnlyProblems }

// FirstWord returns the first term that is neither a filter nor a URL, or "" if there is none.
func (q *Query) FirstWord() string {
	for _, t := range q.terms {
		isURL := t.address != nil && t.address.Path != ""
		if t.filter == "" && t.label == "" && !isURL {
			return t.text
		}
	}
	return ""
}

func (q *Query) addNote(note string) {
	if note != "" && !slices.Contains(q.Notes, note) {
		q.Notes = append(q.Notes, note)
	}
}

func (q *Query) add(word string) error {
	text := strings.ToLower(word)
	key, value, hasKey := cutKey(text)
	if hasKey && slices.Contains(filters, key) {
		return q.addFilter(key, value)
	}

	t := term{text: text, address: parseAddress(word)}
	hasScheme := strings.HasPrefix(text[len(key):], "://")
	switch {
	case hasScheme && t.address == nil:
		return core.Errorf(core.BadRequest, "%q is not a valid URL.", format.Truncate(word, maxQuotedRunes))
	case hasKey && !hasScheme:
		t.label, t.labelValue = key, value
	}

	// Labels are filters too, so only the definitions can distinguish a mistyped filter from a label or from the tag of an image.
	isKnown := func(s subject) bool {
		return s.hasLabel(key, "") || s.findContent(text) != "" || s.findInstance(t) != ""
	}
	if t.label != "" && t.address == nil && !q.hasSubject(isKnown) {
		return unknownFilterError(key, word)
	}

	if t.address != nil && q.scope.Resolve != nil {
		q.resolve(&t, hasScheme)
	}
	q.terms = append(q.terms, t)
	return nil
}

// cutKey splits NAME:VALUE. It also accepts NAME=VALUE, which is how the editor shows labels.
func cutKey(text string) (key, value string, hasKey bool) {
	n := strings.IndexAny(text, ":=")
	if n <= 0 {
		return text, "", false
	}
	return text[:n], text[n+1:], true
}

func unknownFilterError(key, word string) error {
	return core.Errorf(core.BadRequest, "Unknown filter %q. No app or job that you may view has that label, or an image or secret that "+
		"contains %q. The filters are %s: and label:NAME=VALUE.", format.Truncate(key, maxQuotedRunes),
		format.Truncate(word, maxQuotedRunes), strings.Join(filters[:len(filters)-1], ":, "))
}

func (q *Query) addFilter(key, value string) error {
	t := term{filter: key, text: value}
	switch key {
	case filterIs:
		if status, isStatus := statusFilters[value]; isStatus {
			q.Statuses = append(q.Statuses, status)
			return nil
		}
		if value == valueProblem {
			q.OnlyProblems = true
			return nil
		}
		if !slices.Contains(kinds, value) {
			valid := slices.Concat(slices.Sorted(maps.Keys(statusFilters)), kinds, []string{valueProblem})
			return core.Errorf(core.BadRequest, "Unknown filter %q. The values of is: are %s.",
				format.Truncate("is:"+value, maxQuotedRunes), strings.Join(valid, ", "))
		}
	case filterLabel:
		// The name of a label may contain a colon.
		var hasValue bool
		if t.label, t.labelValue, hasValue = strings.Cut(value, "="); !hasValue {
			t.label, t.labelValue, _ = cutKey(value)
		}
	case filterHost:
		isOnAgent := func(s subject) bool { return s.runsOn(value) }
		if parseAddress(value) != nil && !q.hasSubject(isOnAgent) {
			q.addNote("The filter host: selects an agent. To find the app of a site, search for its name without host:.")
		}
	}

	q.terms = append(q.terms, t)
	return nil
}

// parseAddress returns the address in a URL, or in a host name with an optional port and path. It returns nil for any other word.
func parseAddress(word string) *routing.Address {
	scheme, rest, hasScheme := strings.Cut(word, "://")
	if hasScheme = hasScheme && !strings.ContainsAny(scheme, "/?#"); !hasScheme {
		scheme, rest = "", word
	}

	// Neither the query nor the fragment selects a route, and both may be invalid in a pasted URL.
	if end := strings.IndexAny(rest, "?#"); end >= 0 {
		rest = rest[:end]
	}
	u, err := url.Parse("//" + rest)
	if err != nil || u.Host == "" {
		return nil
	}

	a := &routing.Address{Host: routing.NormalizeHost(u.Host), Path: u.EscapedPath()}
	if !hasScheme && (u.User != nil || !hostPattern.MatchString(a.Host)) {
		return nil
	}

	if u.Port() != "" {
		port, err := strconv.ParseUint(u.Port(), 10, 16)
		if err != nil {
			return nil
		}
		a.Port = uint16(port)
	}

	switch strings.ToLower(scheme) {
	case routing.SchemeHTTP, "ws":
		a.Scheme = routing.SchemeHTTP
	case routing.SchemeHTTPS, "wss":
		a.Scheme = routing.SchemeHTTPS
	}
	return a
}

// resolve finds the destinations of a term's address.
func (q *Query) resolve(t *term, hasScheme bool) {
	// Images such as ghcr.io/shop/web look like addresses, and a route for all hosts would match each of them.
	isName := func(s subject) bool {
		return strings.Contains(string(s.id), t.text) || s.findContent(t.text) != "" || s.hasLabel(t.label, "")
	}
	mayBeName := !hasScheme && q.hasSubject(isName)

	found, caveat := q.scope.Resolve(*t.address)
	t.destinations = map[core.PathID][]reach.Destination{}
	for _, d := range found {
		if !d.IsAnyHost || !mayBeName {
			t.destinations[d.App] = append(t.destinations[d.App], d)
		}
	}

	if !mayBeName {
		q.addNote(caveat)
	}
}
