package ui

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"embed"
	"fmt"
	"html/template"
	"io/fs"
	"net/http"
	"path"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"

	"stadion/core"
	"stadion/core/format"
	"stadion/marathonapi/types"
)

//go:embed templates static
var assets embed.FS

// templates parses the templates on first use. The CLI is part of the same binary and should not spend startup time
// parsing them.
var templates = sync.OnceValue(func() map[string]*template.Template {
	base := template.Must(template.New("layout.html").Funcs(templateFuncs).
		ParseFS(assets, "templates/layout.html", "templates/parts.html", "templates/charts.html",
			"templates/icons.html", "templates/dialog.html", "templates/form.html"))

	all := map[string]*template.Template{}
	names, _ := fs.Glob(assets, "templates/*.html")
	for _, name := range names {
		all[strings.TrimSuffix(path.Base(name), ".html")] = template.Must(template.Must(base.Clone()).ParseFS(assets, name))
	}
	return all
})

// staticVersion returns a hash of the static files. It is part of their URLs, so browsers can cache them indefinitely.
var staticVersion = sync.OnceValue(func() string {
	sum := sha256.New()
	names, _ := fs.Glob(assets, "static/*")
	for _, name := range names {
		text, _ := assets.ReadFile(name)
		sum.Write(text)
	}
	return fmt.Sprintf("%.6x", sum.Sum(nil))
})

func serveStatic(w http.ResponseWriter, r *http.Request, name string) {
	text, err := assets.ReadFile("static/" + name)
	if err != nil {
		http.NotFound(w, r)
		return
	}

	if r.URL.RawQuery == staticVersion() {
		w.Header().Set("Cache-Control", "private, max-age=31536000, immutable")
		w.Header().Del("Pragma")
	}
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(text))
}

// render writes the response from the named template, with all links made relative.
func (p *page) render(name, title string, data any) error {
	p.Title = title
	p.Data = data

	var html strings.Builder
	if err := templates()[name].Execute(&html, p); err != nil {
		return err
	}

	p.w.Header().Set("Content-Type", "text/html; charset=utf-8")
	p.w.WriteHeader(p.statusCode)

	// Plain string replacement cannot alter user-supplied text. Each pattern contains a quote, and the templates escape
	// all quotes in such text.
	var links []string
	for _, attribute := range []string{` href="`, ` src="`, `action="`, ` data-url="`} {
		links = append(links, attribute+"/ui/", attribute+p.relativeRoot(), attribute+"/v2/", attribute+p.relativeRoot()+"../v2/",
			attribute+"/docs/", attribute+p.relativeRoot()+"../docs/")
	}
	// The write fails only if the browser has disconnected.
	_, _ = p.w.Write([]byte(strings.NewReplacer(links...).Replace(html.String())))
	return nil
}

var unitPattern = regexp.MustCompile(`(\d) (s|min|h|days|[MGT]iB|[CG]PUs?)\b`)

var templateFuncs = template.FuncMap{
	"static":      staticVersion,
	"icon":        icon,
	"statuses":    func() []core.Status { return core.Statuses },
	"statusClass": statusClass,
	"number":      format.Number,
	"integer":     func(n int) string { return format.Number(float64(n)) },
	"count":       format.Count[int],
	"size":        format.Size,
	"duration":    format.Duration,
	"short":       func(id any) string { return format.ShortID(fmt.Sprint(id)) },
	"escape":      func(id any) string { return escapePath(fmt.Sprint(id)) },
	// Keep each number on the same line as its unit.
	"nowrap":           func(s string) string { return unitPattern.ReplaceAllString(s, "$1\u00a0$2") },
	"exactTime":        exactTime,
	"clockTime":        clockTime,
	"cells":            tallyCells,
	"share":            ratioCells,
	"load":             loadCells,
	"meters":           usageMeters,
	"workload":         workloadIcon,
	"version":          versionNumber,
	"versionName":      versionName,
	"describeFailures": describeFailures,
	"stepState":        stepState,
	"stepRemark":       stepRemark,
	"jobState":         jobState,
	"runMark":          runMark,
	"sentences":        splitSentences,
	"inlineFields":     inlineFields,
	"bareURL":          bareURL,
	"isWebURL":         isWebURL,
	"breakable":        breakable,
	"parents":          parentGroups,
	"list":             format.List,
	"truncate":         format.Truncate,
	"sentence":         format.Sentence,
	"runLabel":         runLabel,
	"runClass":         runClass,
	"runs":             runCells,
	"stepClass":        stepClass,
	"stepSpan":         stepSpan,
	"resourceBars":     resourceBars,
	"diffLine":         diffLine,
	"markChanges":      markChanges,
	"lastTask":         lastTaskID,
}

// otherTones holds the tones of the words that are shown like a status but are not a core.Status.
var otherTones = map[string]core.Tone{
	"Failed": core.ToneBroken, "critical": core.ToneBroken,
	"Rolled back": core.ToneHeld, "Drained": core.ToneHeld, "Deactivated": core.ToneHeld,
	"Maintenance": core.ToneHeld, "warning": core.ToneHeld,
	"Now": core.ToneProgress, "Draining": core.ToneProgress,
	"Done": core.ToneGood, "Ready": core.ToneGood, "Succeeded": core.ToneGood,
}

// statusClass returns the CSS class that sets the color and shape of a status, or "" for a neutral status.
func statusClass(status any) string {
	// The maintenance of an app is neutral, unlike that of an agent.
	if status == core.StatusMaintenance {
		return ""
	}

	word := fmt.Sprint(status)
	return string(cmp.Or(core.Status(word).Tone(), otherTones[word]))
}

// icon renders a symbol of the template "icons". The label is for screen readers. Without a label, the icon is a decoration.
func icon(name string, label ...string) template.HTML {
	role := `aria-hidden="true"`
	if len(label) > 0 {
		role = `role="img" aria-label="` + template.HTMLEscapeString(label[0]) + `"`
	}
	return template.HTML(`<svg class="icon" ` + role + `><use href="#i-` + template.HTMLEscapeString(name) + `"/></svg>`)
}

var workloadLabels = map[types.Workload]string{
	types.WorkloadDatabase: "Database", types.WorkloadWeb: "Web service", types.WorkloadWorker: "Worker",
}

// workloadIcon renders the icon of an app, a pod or a group.
func workloadIcon(row types.Row) template.HTML {
	if row.Kind == types.KindGroup {
		return icon("group", "Group")
	}
	return icon(string(row.Workload), workloadLabels[row.Workload])
}

// versionNumber returns "v3" for the display name "v3 (2.7.4)". It returns a name without a number unchanged.
func versionNumber(name string) string {
	number, _, _ := strings.Cut(name, " (")
	return number
}

var sentenceEnd = regexp.MustCompile(`\. [A-Z0-9/]`)

// sentences is a text whose first sentence is shown more prominently than the others.
type sentences struct{ First, Others string }

func splitSentences(text string) sentences {
	end := sentenceEnd.FindStringIndex(text)
	if end == nil {
		return sentences{First: text}
	}
	return sentences{text[:end[0]+1], text[end[0]+2:]}
}

// versionName returns "2.7.4" for the display name "v3 (2.7.4)", or "" if the version has no name.
func versionName(name string) string {
	_, name, _ = strings.Cut(name, " (")
	return strings.TrimSuffix(name, ")")
}

// describeFailures returns a phrase such as "5% errors, 40% slow", or "" if the requests are unremarkable.
func describeFailures(s types.RequestSummary) string {
	var parts []string
	if s.Failed > 0 {
		parts = append(parts, s.DescribeErrors()+" errors")
	}
	if share := s.DescribeUnanswered(); share != "" {
		parts = append(parts, share+" unanswered")
	}
	for _, f := range s.Figures() {
		parts = append(parts, f.Share+" "+f.Name)
	}
	return strings.Join(parts, ", ")
}

// bareURL returns a URL as the address bar of a browser shows it, without the scheme and a final slash.
func bareURL(url string) string {
	return strings.TrimSuffix(strings.TrimPrefix(strings.TrimPrefix(url, "https://"), "http://"), "/")
}

var separatorPattern = regexp.MustCompile(`([./_])(\pL)`)

// breakable escapes a host name, an image or a similar name, and allows line breaks after its separators. Browsers would
// otherwise have to break a long name in the middle of a word.
func breakable(name any) template.HTML {
	return template.HTML(separatorPattern.ReplaceAllString(template.HTMLEscapeString(fmt.Sprint(name)), "$1<wbr>$2"))
}

// isWebURL reports whether a browser can open a URL that a gateway has reported. The URL of a TCP port or of a wildcard
// host is shown as plain text.
func isWebURL(url string) bool {
	return (strings.HasPrefix(url, "http://") || strings.HasPrefix(url, "https://")) && !strings.Contains(url, "*")
}

// exactTime renders an absolute time, which the script converts to the user's time zone.
func exactTime(t core.Timestamp) template.HTML {
	return template.HTML(`<time class="exact" datetime="` + t.String() + `">` + format.Time(t) + ` UTC</time>`)
}

// Ago renders a relative time such as "8 min ago". Hovering over it shows the exact time.
func (p *page) Ago(t core.Timestamp) template.HTML {
	if t == 0 {
		return ""
	}
	return template.HTML(`<time datetime="` + t.String() + `">` + format.Ago(t, p.Cluster.Now) + `</time>`)
}

// parentGroups returns the groups that contain id, outermost first and without the root group.
func parentGroups(id core.PathID) []core.PathID {
	if id.Parent() == core.Root {
		return nil
	}
	return append(parentGroups(id.Parent()), id.Parent())
}

// partialData is the data for a nested template. It holds the page and the item to render.
type partialData struct {
	*page
	Item any
}

// WithItem returns template data that combines the page with an item.
func (p *page) WithItem(item any) partialData { return partialData{p, item} }

// pageOf returns the items on the page that the URL selects, for a list that the API does not paginate.
func pageOf[T any](p *page, items []T) []T {
	rest := items[min(p.offset(), len(items)):]
	return rest[:min(types.DefaultLimit, len(rest))]
}

type pager struct {
	Text, Previous, Next string
}

// Pager returns the pagination footer of a list, or nil if all rows fit on one page.
func (p *page) Pager(total int) *pager {
	from := min(p.offset(), total)
	to := min(from+types.DefaultLimit, total)
	if to-from == total {
		return nil
	}

	out := &pager{Text: fmt.Sprintf("%d to %d of %s", min(from+1, to), to, format.Number(float64(total)))}
	if from == total {
		out.Text = "This page is beyond the end of the list."
	}
	if from > 0 {
		out.Previous = p.URLWith("offset", strconv.Itoa(max(0, from-types.DefaultLimit)))
	}
	if to < total {
		out.Next = p.URLWith("offset", strconv.Itoa(to))
	}
	return out
}
