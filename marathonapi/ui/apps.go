package ui

import (
	"bytes"
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"stadion/core"
	"stadion/core/explain"
	"stadion/core/words"
	"stadion/marathonapi/status"
)

// home is the list of apps; for a user with rights on one group, that group (U-65).
func (p *page) home(string) error {
	return p.redirect("apps" + strings.TrimSuffix(string(p.actor.Home()), "/"))
}

// apps shows whatever an id stands for (U-11).
func (p *page) apps(rest string) error {
	if rest == "" {
		return p.list(core.Root)
	}
	var d status.Detail
	if err := p.get("/v2/status/apps/"+rest, &d, "version", p.Query.Get("version")); err != nil {
		return err
	}
	switch d.Kind {
	case status.Group:
		return p.list(d.ID)
	case status.Nothing:
		p.code = http.StatusNotFound
		return p.render("nothing", string(d.ID), d)
	}
	return p.app(d)
}

// listPage is U-50.
type listPage struct {
	status.List
	Group  core.PathID
	Search string
}

func (p *page) list(group core.PathID) error {
	l := &listPage{Group: group, Search: strings.TrimSpace(p.Query.Get("q"))}
	err := p.getPage("/v2/status/apps", &l.List, "group", string(group), "q", l.Search, "sort", p.Query.Get("sort"))
	if err != nil {
		return err
	}
	// A word that finds one app opens it. A filter stays a list, so that its address can be a bookmark.
	if p.Query.Has("go") && len(l.Rows) == 1 && l.Search != "" && !strings.Contains(l.Search, ":") {
		return p.redirect("apps" + string(l.Rows[0].ID))
	} else if p.Query.Has("go") {
		return p.redirect("apps" + strings.TrimSuffix(string(group), "/") + p.With("go", ""))
	}
	return p.render("list", cmp.Or(group.Name(), "Apps"), l)
}

// Scope is the group in which the search field looks.
func (p *page) Scope() string {
	if l, ok := p.Data.(*listPage); ok && l.Group != core.Root {
		return string(l.Group)
	}
	return ""
}

// Only is the search with one status, or with any.
func (l *listPage) Only(s explain.Status) string {
	kept := slices.DeleteFunc(strings.Fields(l.Search), func(word string) bool { return strings.HasPrefix(word, "is:") })
	if s != "" {
		kept = append(kept, "is:"+strings.ToLower(string(s)))
	}
	return strings.Join(kept, " ")
}

// namedRow is a row with what it is called where it stands.
type namedRow struct {
	status.Row
	Name string
}

// Named gives rows their whole ids, or the names that they have in the group.
func (l *listPage) Named(rows []status.Row, whole bool) (out []namedRow) {
	for _, row := range rows {
		name := string(row.ID)
		if !whole && l.Search == "" {
			name = row.ID.Name()
			if slices.ContainsFunc(l.Attention, func(above status.Row) bool { return above.ID == row.ID }) {
				row.Sentence = ""
			}
		}
		out = append(out, namedRow{row, name})
	}
	return out
}

// SortBy is the address of the list in the order of a column, or the other way round if it is in that order.
func (p *page) SortBy(column string) string {
	if cmp.Or(p.Query.Get("sort"), "name") == column {
		column = "-" + column
	}
	return p.With("sort", column, "offset", "")
}

// appPage is U-51.
type appPage struct {
	status.Detail
	Panel     *answer
	Tab       string
	Instances status.Instances
	History   status.History
	Settings  []status.Fact
	Labels    []status.Fact
	JSON      string
}

// Bounds of what the page of an app lists of its definition. JSON has all.
const (
	maxSettings = 200
	maxLabels   = 10
)

func (p *page) app(d status.Detail) (err error) {
	if p.Query.Has("download") {
		p.w.Header().Set("Content-Type", "application/json")
		p.w.Header().Set("Content-Disposition", `attachment; filename="`+d.ID.Name()+`.json"`)
		_, err := p.w.Write([]byte(indented(d.Definition)))
		return err
	}
	a := &appPage{Detail: d, Panel: p.answerOf(d.ID, d.Status, d.Answer, d.Cause), Tab: p.Query.Get("tab")}
	for name, value := range gjson.GetBytes(d.Definition, "labels").ForEach {
		if text := value.Str; len(a.Labels) < maxLabels && status.Shown(p.Secret, name.Str, text) == text {
			a.Labels = append(a.Labels, status.Fact{Name: name.Str, Text: text})
		}
	}
	switch a.Tab {
	case "configuration", "json", "history":
		a.Settings, a.JSON = p.settings(d.Definition), indented(d.Definition)
		err = p.getPage("/v2/status/history"+string(d.ID), &a.History)
	default:
		a.Tab = ""
		err = p.getPage("/v2/status/instances", &a.Instances, "app", string(d.ID))
	}
	if err != nil {
		return err
	}
	return p.render("app", string(d.ID), a)
}

// settings are the values of a definition that say something, in the order of the form.
func (p *page) settings(definition []byte) []status.Fact {
	all := slices.DeleteFunc(status.Values(definition), func(v status.Fact) bool {
		return !strings.Contains(v.Name, ".") && v.Name != "instances" &&
			slices.Contains([]string{`""`, "0", "0 MiB", "false"}, v.Text)
	})
	order := []string{"image", "cmd", "args", "containers", "instances", "scaling", "cpus", "mem", "disk", "gpus", "port",
		"container.port", "networks", "health", "readiness", "env", "labels", "container.volumes", "constraints",
		"upgrade", ""}
	place := func(v status.Fact) int {
		return slices.IndexFunc(order, func(start string) bool { return strings.HasPrefix(v.Name, start) })
	}
	slices.SortStableFunc(all, func(a, b status.Fact) int { return place(a) - place(b) })
	if more := len(all) - maxSettings; more > 0 {
		all = append(all[:maxSettings], status.Fact{Name: "…", Text: words.Count(more, "more value") + " in the JSON"})
	}
	for n, v := range all {
		all[n].Text = status.Shown(p.Secret, v.Name, v.Text)
	}
	return all
}

// indented is JSON for people; what is no JSON stays as it is.
func indented(text []byte) string {
	var out bytes.Buffer
	if json.Indent(&out, bytes.TrimSpace(text), "", "  ") != nil {
		return string(text)
	}
	return out.String() + "\n"
}

// diff is U-59. Two rows that were chosen arrive as id.
func (p *page) diff(string) error {
	p.Section = "apps"
	if ids := slices.Compact(slices.Sorted(slices.Values(p.Query["id"]))); len(ids) > 0 {
		return p.redirect("diff" + with(map[string][]string{}, []string{"a", ids[0], "b", append(ids, "")[1]}))
	}
	data := struct {
		*status.Diff
		A, B    string
		Problem *problem
	}{A: p.Query.Get("a"), B: p.Query.Get("b")}
	if data.A != "" && data.B != "" {
		if err := p.getPage("/v2/status/diff", &data.Diff, "a", data.A, "b", data.B); err != nil {
			data.Problem = p.problemOf(err)
		}
	}
	return p.render("diff", "Compare", data)
}

// deployments is U-55.
func (p *page) deployments(id string) error {
	if id == "" {
		var list status.Deployments
		if err := p.getPage("/v2/status/deployments", &list); err != nil {
			return err
		}
		return p.render("deployments", "Deployments", list)
	}
	var d status.Deployment
	if err := p.get("/v2/status/deployments/"+id, &d); err != nil {
		return err
	}
	return p.render("deployment", "Deployment of "+string(d.Title), struct {
		status.Deployment
		Panel *answer
	}{d, p.answerOf(d.WaitsOn, d.Status, d.Answer, nil)})
}
