package ui

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"stadion/core/discovery"
	"stadion/marathonapi/client"
	"stadion/marathonapi/definitions/specdiff"
	"stadion/marathonapi/types"
)

// appPage is the template data for an app or pod.
type appPage struct {
	types.StatusDetail
	Tab string // "", "releases", "history", "logs", "configuration" or "json"
	// Panel is the diagnosis above the tab's content. It is nil if there is none, or if a release shows it.
	Panel *diagnosisPanel

	Releases     []*releaseRow
	ReleaseCount int
	Instances    types.InstanceList
	FailedLog    *logExcerpt // the log of FailedTask; nil if there is no such task
	Charts       *chartPanel

	History  types.History
	Logs     *mergedLog
	Settings []settingsSection
	Labels   []types.Fact
	JSON     string
}

// Fact returns the text of a fact about the definition, or "" if the definition lacks it.
func (a *appPage) Fact(name string) string {
	if n := slices.IndexFunc(a.Facts, func(f types.Fact) bool { return f.Name == name }); n >= 0 {
		return a.Facts[n].Text
	}
	return ""
}

// HasUsage reports whether any listed instance has been measured.
func (a *appPage) HasUsage() bool { return hasUsage(a.Instances) }

// TroubledSecrets returns the first secrets that are unavailable, or of which an instance has an old value.
func (a *appPage) TroubledSecrets() []types.SecretUse {
	return slices.DeleteFunc(slices.Clone(a.ListedSecrets()), func(s types.SecretUse) bool { return s.DescribeState() == "" })
}

// RollbackURL returns the URL of the dialog that restores the version of an event in an app's history. It returns "" if the event
// has no version or the current one, or if the user may not update the app.
func (p *page) RollbackURL(e types.HistoryEvent) string {
	a, isApp := p.Data.(*appPage)
	if !isApp || e.Stamp == 0 {
		return ""
	}
	if e.Version == a.Version || !p.May("update", a.ID) {
		return ""
	}
	return p.URLWith("ask", "rollback", "id", string(a.ID), "value", e.Stamp.String())
}

// MainAddress returns the URL or address to show at the top of the page, or "" if the app has none. It prefers a URL for browsers
// to a VIP, and a VIP to a service port. Without a gateway, as behind marathon-lb, only the host names are known.
func (a *appPage) MainAddress() string {
	return cmp.Or(slices.Concat([]string{a.WebURL()}, a.Wiring.Addresses, a.URLs, a.Wiring.Hosts)...)
}

// OtherAddresses returns the URLs, hosts and VIPs for the details. It lists each route once, and omits that of MainAddress and the
// service ports.
func (a *appPage) OtherAddresses() (addresses []string) {
	routes := slices.DeleteFunc(slices.Clone(a.URLs), a.isServicePort)
	secure := slices.DeleteFunc(slices.Clone(routes), func(u string) bool { return !strings.HasPrefix(u, "https:") })
	isListed := map[string]bool{"": true, routeOf(a.MainAddress()): true}
	for _, address := range slices.Concat(a.Wiring.Addresses, secure, routes, []string{a.HostURL}, a.Wiring.Hosts) {
		if route := routeOf(address); !isListed[route] {
			isListed[route] = true
			addresses = append(addresses, address)
		}
	}
	return addresses[:min(len(addresses), maxAddresses)]
}

// ServicePortURLs returns the URLs at which gateways serve the app's service ports.
func (a *appPage) ServicePortURLs() []string {
	urls := slices.DeleteFunc(slices.Clone(a.URLs), func(u string) bool { return !a.isServicePort(u) })
	return urls[:min(len(urls), maxAddresses)]
}

// isServicePort reports whether the port of a URL is one of the app's service ports.
func (a *appPage) isServicePort(address string) bool {
	u, err := url.Parse(address)
	if err != nil || u.Port() == "" {
		return false
	}

	ports := gjson.GetBytes(a.Definition, "[portDefinitions.#.port,container.portMappings.#.servicePort].@flatten").Array()
	return slices.ContainsFunc(ports, func(port gjson.Result) bool { return port.Raw == u.Port() })
}

// routeOf returns the host and the path of an HTTP URL. It returns any other address unchanged.
func routeOf(address string) string {
	if u, err := url.Parse(address); err == nil && (u.Scheme == "http" || u.Scheme == "https") {
		address = u.Hostname() + u.Path
	}
	return strings.TrimSuffix(address, "/")
}

// ListedSecrets returns the secrets for which the summary has room.
func (a *appPage) ListedSecrets() []types.SecretUse {
	return a.Wiring.Secrets[:min(len(a.Wiring.Secrets), maxSecrets)]
}

// Limits on the settings, labels and secrets that an app's page lists. The JSON tab shows all of them.
const (
	maxSettings  = 50 // per section
	maxLabels    = 10
	maxSecrets   = 5
	maxAddresses = 20
)

func (p *page) serveApp(d types.StatusDetail) (err error) {
	if p.Query.Has("download") {
		p.w.Header().Set("Content-Type", "application/json")
		p.w.Header().Set("Content-Disposition", `attachment; filename="`+d.ID.Name()+`.json"`)
		_, err := p.w.Write([]byte(indentJSON(d.Definition)))
		return err
	}

	a := &appPage{StatusDetail: d, Tab: p.Query.Get("tab")}
	switch a.Tab {
	case "logs":
		a.Logs, err = p.loadMergedLog(d.ID, false)
	case "history":
		err = p.loadHistory(d.ID, &a.History)
	case "releases":
		err = p.loadReleases(a)
	case "configuration", "json":
		a.Settings, a.Labels = p.settings(d.Definition), p.searchableLabels(d.Definition)
		a.JSON = indentJSON(d.Definition)
	default:
		a.Tab = ""
		err = p.loadOverview(a)
	}
	if err != nil {
		return err
	}

	if a.Tab != "" && a.Diagnosis != nil && a.Diagnosis.HasProblem {
		a.Diagnosis.Task = "" // Only the first tab shows the log of a diagnosis.
		a.Panel = p.diagnoseApp(a)
	}
	return p.render("app", string(d.ID), a)
}

// diagnoseApp returns the panel for the diagnosis of an app or pod, or nil if it has none.
func (p *page) diagnoseApp(a *appPage) *diagnosisPanel {
	panel := p.newDiagnosisPanel(a.ID, a.Tone(), a.Diagnosis, a.Cause)
	p.suggestMissingSecret(panel, a.Wiring.Secrets)
	return panel
}

// loadOverview loads the first tab of an app's page.
func (p *page) loadOverview(a *appPage) error {
	if err := p.getPage("/v2/status/instances", &a.Instances, "app", string(a.ID), "embed", "usage"); err != nil {
		return err
	}

	a.Panel = p.diagnoseApp(a)
	if a.FailedTask != "" {
		a.FailedLog = p.readExcerpt(client.TaskRef{ID: string(a.FailedTask)})
	}

	a.Charts = p.loadCharts(a.ID)
	return p.loadReleases(a)
}

// searchableLabels returns the first labels by which users may want to find similar apps.
func (p *page) searchableLabels(definition []byte) (labels []types.Fact) {
	for name, value := range gjson.GetBytes(definition, "labels").ForEach {
		isSecret := specdiff.DisplayValue(p.Secret, name.Str, value.Str) != value.Str
		if len(labels) < maxLabels && !isSecret && !discovery.IsRoutingLabel(name.Str) {
			labels = append(labels, types.Fact{Name: name.Str, Text: value.Str})
		}
	}
	return labels
}
