package reference

import (
	"slices"
	"strings"

	"stadion/marathonapi/auth"
	"stadion/marathonapi/handlers"
	"stadion/marathonapi/jobs/chronos"
	"stadion/marathonapi/jobs/dialect"
	"stadion/marathonapi/jobs/metronome"
	"stadion/marathonapi/jobs/workflows"
	"stadion/marathonapi/metrics"
)

func writePermissions(d *document) {
	d.table("Permission", "Applies to", "Allows")
	for _, named := range auth.NamedPermissions {
		scope := "An ID"
		if named.Permission&auth.TreePermissions == 0 {
			scope = "The server"
		}
		d.row(code(named.Name), scope, named.Allows)
	}
}

var metricSections = []struct {
	kind  metrics.Kind
	title string
}{
	{metrics.GaugeKind, "Gauges"}, {metrics.CounterKind, "Counters"}, {metrics.TimerKind, "Timers"},
	{metrics.HistogramKind, "Histograms"}, {metrics.MeterKind, "Meters"},
}

func writeMetrics(d *document) {
	registry := metrics.New("")
	d.block("## Apps, jobs, etcd members and backups")
	d.table("Prometheus name", "Labels", "Description")
	for _, family := range registry.Families() {
		d.row(code(family.Name), code(family.Labels...), prose(family.Help))
	}

	all := registry.Describe()
	for _, section := range metricSections {
		d.block("## %s", section.title)
		d.table("Prometheus name", "Name in JSON and StatsD", "Description")
		for _, m := range all {
			if m.Kind != section.kind {
				continue
			}
			description := prose(m.Help)
			if m.HasBuckets {
				description += " Also exported with buckets."
			}
			d.row(code(m.PrometheusName), code("marathon."+m.Name), description)
		}
	}
}

// apiSections assigns routes to sections by the prefix of their path. The first match wins.
var apiSections = []struct {
	title    string
	prefixes []string
}{
	{"Apps", []string{"/v2/apps"}},
	{"Pods", []string{"/v2/pods"}},
	{"Groups", []string{"/v2/groups"}},
	{"Deployments", []string{"/v2/deployments", "/v2/queue"}},
	{"Tasks, volumes and Services", []string{"/v2/tasks", "/v2/unknowntasks", "/v2/volumes", "/v2/services"}},
	{"Agents", []string{"/v2/agents"}},
	{"Views for the web UI and the command line", []string{"/v2/status"}},
	{"Cluster", []string{"/v2/"}},
	{"Server", []string{"/"}},
}

func writeAPI(d *document) {
	remaining := handlers.Routes()
	for _, section := range apiSections {
		d.block("## %s", section.title)
		d.table("Request", "Permission", "Description")
		remaining = slices.DeleteFunc(remaining, func(r handlers.Route) bool {
			isInSection := slices.ContainsFunc(section.prefixes, func(prefix string) bool {
				return strings.HasPrefix(r.Pattern, prefix)
			})
			if isInSection {
				writeRoute(d, r)
			}
			return isInSection
		})
	}

	writeJobRoutes(d, "Jobs (Metronome)", metronome.Routes())
	writeJobRoutes(d, "Workflows", workflows.Routes())
	writeJobRoutes(d, "Jobs (Chronos)", slices.DeleteFunc(chronos.Routes(chronos.Config{}), func(r dialect.Route) bool {
		return !strings.HasPrefix(r.Pattern, chronos.Prefixes[0])
	}))
	d.block("The paths of Chronos are also served below %s.", code(chronos.Prefixes[1:]...))
}

func writeRoute(d *document, r handlers.Route) {
	description := sentence(r.Summary)
	if len(r.Query) > 0 {
		description += " Parameters: " + code(r.Query...) + "."
	}
	if r.Difference != "" {
		description += " Difference from Marathon: " + prose(r.Difference) + "."
	}

	permission := strings.ReplaceAll(code(r.Needs.Permission.Names()...), ", ", " or ")
	if r.Needs.Permission == auth.All {
		permission = code("*")
	}
	d.row(code(r.Method+" "+strings.ReplaceAll(r.Pattern, "+}", "}")), permission, description)
}

// writeJobRoutes writes a section that lists each path of a job API with the HTTP methods that it accepts.
func writeJobRoutes(d *document, title string, routes []dialect.Route) {
	d.block("## %s", title)
	d.table("Path", "Methods")

	var patterns []string
	methods := map[string][]string{}
	for _, r := range routes {
		if methods[r.Pattern] == nil {
			patterns = append(patterns, r.Pattern)
		}
		methods[r.Pattern] = append(methods[r.Pattern], r.Method)
	}

	for _, pattern := range patterns {
		d.row(code(pattern), strings.Join(methods[pattern], ", "))
	}
}
