package ui

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
	"stadion/marathonapi/types"
)

// serveHome redirects to the list of apps. A user with permissions on only one group is sent to that group.
func (p *page) serveHome(string) error {
	home := p.actor.VisibleRoot()
	if home == core.Root {
		return p.redirect("apps")
	}

	var d types.StatusDetail
	if err := p.get("/v2/status/apps"+string(home), &d); err != nil {
		return err
	}

	// A new team has no group until it deploys an app, and its first page must not be an error.
	if d.Kind == types.KindNone {
		return p.redirect("apps")
	}
	return p.redirect("apps" + string(home))
}

// serveApps shows the app, pod or group with the given ID. If nothing has that ID, it shows a "not found" page.
func (p *page) serveApps(rest string) error {
	if rest == "" {
		return p.serveGroup(types.Row{ID: core.Root})
	}
	var d types.StatusDetail
	if err := p.get("/v2/status/apps/"+rest, &d, "version", p.Query.Get("version")); err != nil {
		return err
	}

	switch d.Kind {
	case types.KindGroup:
		return p.serveGroup(d.Row)
	case types.KindNone:
		p.statusCode = http.StatusNotFound
		return p.render("nothing", string(d.ID), d)
	}
	return p.serveApp(d)
}

// listPage is the template data for a group, whose first tab lists its apps.
type listPage struct {
	types.StatusList // only Sum is set on the other tabs
	Group            core.PathID
	Tab              string // "", "logs" or "history"
	Search           string
	Jobs             types.JobList // the first jobs of the group that match the search
	Graph            *graph        // nil if the group has no dependencies
	Charts           *chartPanel   // nil during a search, and for the root group

	SearchError string // the reason why the search is invalid

	Problems *attention // nil during a search, and if nothing needs attention

	Logs    *mergedLog
	History types.History
}

// serveGroup shows the selected tab of a group's page.
func (p *page) serveGroup(group types.Row) (err error) {
	l := &listPage{StatusList: types.StatusList{Sum: group}, Group: group.ID, Tab: p.Query.Get("tab")}
	switch l.Tab {
	case "logs":
		l.Logs, err = p.loadMergedLog(group.ID, true)
	case "history":
		err = p.loadHistory(group.ID, &l.History)
	default:
		return p.serveList(group.ID)
	}
	if err != nil {
		return err
	}
	return p.render("list", cmp.Or(group.ID.Name(), "Apps"), l)
}

func (p *page) serveList(group core.PathID) error {
	l := &listPage{Group: group, Search: strings.TrimSpace(p.Query.Get("q"))}
	query := url.Values{"embed": {"usage", "urls"}}
	if l.Search == "" {
		query.Add("embed", "dependencies")
		query.Add("embed", "members")
	}
	params := []string{"group", string(group), "q", l.Search, "sort", p.Query.Get("sort"), "offset", strconv.Itoa(p.offset())}
	err := p.api.Get(p.r.Context(), "/v2/status/apps"+encodeQuery(query, params), &l.StatusList)

	// The page must remain a list, because only a list follows the search field while the user corrects the search.
	if rejection, ok := errors.AsType[*core.Error](err); ok && rejection.Kind == core.BadRequest && l.Search != "" {
		l.SearchError = rejection.Message
		p.RefreshQuery = p.URLWith("go", "") // A corrected search must not be taken for a submitted one.
		return p.render("list", cmp.Or(group.Name(), "Apps"), l)
	}
	if err != nil {
		return err
	}

	l.Graph = dependencyGraph(group, l.Dependencies)
	if err := p.addJobsAndProblems(l); err != nil {
		return err
	}

	if p.Query.Has("go") {
		return p.redirectToResult(l)
	}

	// The root group is the start page, which must not make Prometheus add up every app of the cluster.
	if group != core.Root && l.Search == "" && l.Sum.Apps > 0 {
		l.Charts = p.loadCharts(group)
	}
	return p.render("list", cmp.Or(group.Name(), "Apps"), l)
}

// redirectToResult redirects a submitted search to its result. If a search term matches exactly one app or job by its ID, that
// is its page. A search with a filter, such as is:failing, always shows a list, so that its URL can be bookmarked. So does a
// match of a route, image or secret, because the list explains it.
func (p *page) redirectToResult(l *listPage) error {
	isPlainTerm := l.Search != "" && !strings.Contains(l.Search, ":")
	hasReason := slices.ContainsFunc(l.Rows, func(r types.Row) bool { return r.Match != "" }) ||
		slices.ContainsFunc(l.Jobs.Jobs, func(j types.JobSummary) bool { return j.Match != "" })
	isSingleMatch := isPlainTerm && !hasReason && len(l.Rows)+l.Jobs.Total == 1

	switch {
	case !isSingleMatch:
		return p.redirect("apps" + strings.TrimSuffix(string(l.Group), "/") + p.URLWith("go", ""))
	case l.Jobs.Total == 1:
		return p.redirect(escapePath("jobs/" + string(l.Jobs.Jobs[0].Key())))
	}
	return p.redirect("apps" + string(l.Rows[0].ID))
}

// Scope returns the group to which the search field is restricted, or "" for the root group.
func (p *page) Scope() string {
	if l, ok := p.Data.(*listPage); ok && l.Group != core.Root {
		return string(l.Group)
	}
	return ""
}

// HasUsage reports whether any app has been measured. Otherwise, the list shows the requested resources.
func (l *listPage) HasUsage() bool { return l.Sum.Usage != nil && l.Sum.Usage.Used != nil }

// HasSuspended reports whether the list counts a suspended app or pod.
func (l *listPage) HasSuspended() bool { return l.Counts[core.StatusSuspended] > 0 }

// ToneOf returns the color of the filter for a status, which is that of its worst row.
func (l *listPage) ToneOf(s core.Status) core.Tone { return s.ToneWithHarm(l.Harmful[s] > 0) }

// SearchWithStatus returns the current search with its "is:" filters replaced by status s. An empty s removes the
// filters.
func (l *listPage) SearchWithStatus(s core.Status) string {
	kept := slices.DeleteFunc(strings.Fields(l.Search), func(word string) bool { return strings.HasPrefix(word, "is:") })
	if s != "" {
		kept = append(kept, s.Filter())
	}
	return strings.Join(kept, " ")
}

// namedRow is a row together with the name under which the list shows it.
type namedRow struct {
	types.Row
	Name     string
	IsNested bool // the row is listed below its group
}

// NamedRows returns the rows with their display names. The name is the full ID if a search is active. Otherwise, it is the last segment
// of the ID, or the path within the group under which the row is listed.
func (l *listPage) NamedRows() (out []namedRow) {
	for _, row := range l.Rows {
		name := string(row.ID)
		isNested := false
		if l.Search == "" {
			relative := strings.TrimPrefix(strings.TrimPrefix(name, string(l.Group)), "/")
			_, name, isNested = strings.Cut(relative, "/")
			name = cmp.Or(name, relative)

			// The card of problems has these sentences.
			if row.Kind == types.KindGroup || slices.ContainsFunc(l.Attention, func(other types.Row) bool { return other.ID == row.ID }) {
				row.Sentence = ""
			}
		}
		out = append(out, namedRow{row, name, isNested})
	}
	return out
}

// SortBy returns the URL of the list sorted by a column. If the list is already sorted that way, the URL reverses the
// order.
func (p *page) SortBy(column string) string {
	if cmp.Or(p.Query.Get("sort"), "name") == column {
		column = "-" + column
	}
	return p.URLWith("sort", column, "offset", "")
}

// IsSortedBy reports whether the list is sorted by a column, in either direction.
func (p *page) IsSortedBy(column string) bool {
	return strings.TrimPrefix(cmp.Or(p.Query.Get("sort"), "name"), "-") == column
}

// indentJSON formats JSON for display. It returns invalid JSON unchanged.
func indentJSON(text []byte) string {
	var out bytes.Buffer
	if json.Indent(&out, bytes.TrimSpace(text), "", "  ") != nil {
		return string(text)
	}
	return out.String() + "\n"
}

// serveDiff shows the comparison page. When the user selects two rows in a list, the request has their IDs in "id"
// parameters. serveDiff then redirects to the same page with the parameters "a" and "b".
func (p *page) serveDiff(string) error {
	p.Section = "apps"
	ids := slices.Compact(slices.Sorted(slices.Values(p.Query["id"])))
	if len(ids) > 2 {
		return core.Errorf(core.BadRequest, "You have selected %d items. Go back and select the two to compare.", len(ids))
	}
	if len(ids) > 0 {
		return p.redirect("diff" + encodeQuery(map[string][]string{}, []string{"a", ids[0], "b", append(ids, "")[1]}))
	}

	data := struct {
		*types.Diff
		A, B    string
		Problem *problem
	}{A: p.Query.Get("a"), B: p.Query.Get("b")}
	if data.A != "" && data.B != "" {
		if err := p.getPage("/v2/status/diff", &data.Diff, "a", data.A, "b", data.B); err != nil {
			data.Problem = p.newProblem(err)
		}
	}
	return p.render("diff", "Compare", data)
}
