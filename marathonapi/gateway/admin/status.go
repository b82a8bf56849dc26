package admin

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"fmt"
	"html/template"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"stadion/core/format"
	"stadion/marathonapi/gateway/proxy"
	"stadion/marathonapi/routing"
	"stadion/marathonapi/types"
)

// These limits keep the page small. Users can find the omitted rows by searching.
const (
	maxRows              = 100
	maxTargetsPerBackend = 20
)

// The states of a target on the status page and in the metrics.
const (
	stateUp       = "up"
	stateDown     = "down"
	stateDraining = "draining"
	stateBackoff  = "backoff"
)

var (
	//go:embed status.html
	statusHTML string
	//go:embed status.css
	statusCSS string

	statusTemplate = sync.OnceValue(func() *template.Template {
		return template.Must(template.New("status").Funcs(template.FuncMap{
			"stylesheet":   func() template.CSS { return template.CSS(statusCSS) },
			"join":         strings.Join,
			"isExpiring":   isExpiring,
			"state":        targetState,
			"milliseconds": func(d time.Duration) string { return fmt.Sprintf("%.1f ms", d.Seconds()*1000) },
		}).Parse(statusHTML))
	})
	stylesheetHash = sha256.Sum256([]byte(statusCSS))
	// The stylesheet is inlined so that the page works at any path. The content security policy must therefore allow
	// the stylesheet by its hash.
	contentPolicy = "default-src 'none'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'; " +
		"style-src 'sha256-" + base64.StdEncoding.EncodeToString(stylesheetHash[:]) + "'"
)

func isExpiring(cert proxy.CertificateInfo) bool {
	return types.IsCertificateExpiring(cert.NotBefore, cert.NotAfter, time.Now())
}

func targetState(t *proxy.TargetStats) string {
	switch {
	case t.State == routing.Draining:
		return stateDraining
	case t.State != routing.Up:
		return stateDown
	case t.InBackoff:
		return stateBackoff
	}
	return stateUp
}

// list holds the displayed rows of an HTML table and the number of omitted rows.
type list[T any] struct {
	Rows    []T
	Omitted int
}

func (l *list[T]) add(row T, limit int) {
	if len(l.Rows) < limit {
		l.Rows = append(l.Rows, row)
	} else {
		l.Omitted++
	}
}

// statusPage is the input of the template.
type statusPage struct {
	Query        string
	Warnings     []string
	Summary      string
	Problems     list[routing.Problem]
	Ports        list[proxy.PortStats]
	Routes       list[routeRow]
	Backends     list[backendSection]
	Certificates list[proxy.CertificateInfo]
}

type routeRow struct {
	Match   string
	Backend *routing.Backend
	Notes   []string
}

type backendSection struct {
	*proxy.BackendStats
	Usable int
	Shown  list[*proxy.TargetStats]
}

// ServeStatusPage responds with the status page. The query parameter "q" filters all its tables.
func (s Sources) ServeStatusPage(w http.ResponseWriter, r *http.Request) {
	page := s.buildStatusPage(strings.TrimSpace(r.URL.Query().Get("q")))
	var body bytes.Buffer
	if err := statusTemplate().Execute(&body, page); err != nil {
		http.Error(w, "Cannot render the status page: "+err.Error(), http.StatusInternalServerError)
		return
	}

	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Security-Policy", contentPolicy)
	w.Header().Set("Cache-Control", "no-store")
	_, _ = body.WriteTo(w)
}

func (s Sources) buildStatusPage(query string) *statusPage {
	stats := s.Proxy.Stats()
	table := tableOf(stats)
	page := &statusPage{
		Query:    query,
		Warnings: s.warnings(),
		Summary: fmt.Sprintf("%s, %s and %s.",
			format.Count(len(table.Apps), "app"), format.Count(len(table.Routes), "route"),
			format.Count(stats.Connections, "open connection")),
	}

	problems := s.problems(table)
	slices.SortStableFunc(problems, func(a, b routing.Problem) int {
		return cmp.Or(cmp.Compare(boolValue(a.IsNote), boolValue(b.IsNote)), cmp.Compare(a.App, b.App))
	})
	for _, problem := range problems {
		if page.matches(string(problem.App), problem.Label, problem.Message) {
			page.Problems.add(problem, maxRows)
		}
	}

	for _, port := range slices.Concat(s.dnsPorts(), stats.Ports) {
		if page.matches(port.Address, string(port.App), string(port.Kind)) {
			page.Ports.add(port, maxRows)
		}
	}

	routed := page.addRoutes(table)
	for i := range stats.Backends {
		page.addBackend(&stats.Backends[i], routed[stats.Backends[i].Backend.Name])
	}

	for _, cert := range s.Proxy.Certificates() {
		if page.matches(cert.Source) || page.matches(cert.Names...) {
			page.Certificates.add(cert, maxRows)
		}
	}
	return page
}

// warnings lists the conditions that affect the whole gateway.
func (s Sources) warnings() []string {
	var warnings []string
	if err := s.Proxy.Ready(); err != nil {
		warnings = append(warnings, fmt.Sprintf("The health check fails: %v.", err))
	}

	if api := s.Watcher.Status(); api.Error != "" || !api.IsConnected {
		warnings = append(warnings, fmt.Sprintf("The routes may be out of date: %s.",
			cmp.Or(strings.TrimSuffix(api.Error, "."), "the gateway is not connected to the event stream")))
	} else if api.RetainedTargets > 0 {
		warnings = append(warnings, fmt.Sprintf("The API no longer lists %s that the gateway still uses. "+
			"Check --marathon and the gateway's permissions.", format.Count(api.RetainedTargets, "target")))
	}

	for _, cert := range s.Proxy.Certificates() {
		if isExpiring(cert) {
			warnings = append(warnings, fmt.Sprintf("The certificate %s is valid only until %s. Replace it.",
				cert.Source, cert.NotAfter.UTC().Format(time.DateOnly)))
		}
	}
	return warnings
}

func (s Sources) dnsPorts() []proxy.PortStats {
	if s.DNS == nil {
		return nil
	}
	var ports []proxy.PortStats
	for _, addr := range s.DNS.Addrs() {
		ports = append(ports, proxy.PortStats{Kind: "dns", Protocol: "udp, tcp", Address: addr.String(), Open: true})
	}
	return ports
}

// matches reports whether one of the values contains the query, regardless of case.
func (p *statusPage) matches(values ...string) bool {
	query := strings.ToLower(p.Query)
	return slices.ContainsFunc(values, func(value string) bool {
		return strings.Contains(strings.ToLower(value), query)
	})
}

// addRoutes adds the routes that match the query and returns the names of their backends.
func (p *statusPage) addRoutes(table *routing.Table) map[string]bool {
	routed := map[string]bool{}
	for i, route := range slices.Concat(table.Passthroughs, table.Routes) {
		if !p.matches(route.Match.String(), string(route.Backend.App), route.Backend.Name) {
			continue
		}

		routed[route.Backend.Name] = true
		row := routeRow{Match: route.Match.String(), Backend: route.Backend}
		if i < len(table.Passthroughs) {
			row.Notes = []string{"TLS pass-through"}
		} else if len(p.Routes.Rows) < maxRows {
			row.Notes = describeRoute(table, route)
		}
		p.Routes.add(row, maxRows)
	}
	return routed
}

func describeRoute(table *routing.Table, route *routing.Route) []string {
	var notes []string
	if slices.ContainsFunc(table.Redirects, func(m routing.Match) bool { return m.Covers(route.Match) }) {
		notes = append(notes, "redirect to HTTPS")
	}
	if slices.ContainsFunc(table.Passwords, func(p routing.Password) bool { return p.App == route.App && p.Covers(route.Match) }) {
		notes = append(notes, "password")
	}
	if route.Scheme != "" {
		notes = append(notes, "only "+route.Scheme)
	}
	if route.Backend.DenyAll {
		notes = append(notes, "closed")
	} else if len(route.Backend.AllowedNetworks) > 0 {
		notes = append(notes, "restricted networks")
	}
	if route.StripPrefix != "" {
		notes = append(notes, "strips "+route.StripPrefix)
	}
	return notes
}

// addBackend adds a backend to the page. If the backend or one of its routes matches the query, all targets are shown.
// Otherwise, only the matching targets are shown.
func (p *statusPage) addBackend(b *proxy.BackendStats, isRouted bool) {
	showAll := isRouted || p.matches(string(b.Backend.App), b.Backend.Name)
	section := backendSection{BackendStats: b}

	var usable, others []*proxy.TargetStats
	for i := range b.Targets {
		t := &b.Targets[i]
		isShown := showAll || p.matches(t.Name, t.Addr.String(), t.Version, string(t.App), targetState(t))
		switch {
		case isUsable(t):
			section.Usable++
			if isShown {
				usable = append(usable, t)
			}
		case isShown:
			others = append(others, t)
		}
	}

	for _, t := range slices.Concat(others, usable) {
		section.Shown.add(t, maxTargetsPerBackend)
	}
	if showAll || len(section.Shown.Rows) > 0 {
		p.Backends.add(section, maxRows)
	}
}
