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

func writeAPI(d *document) {
	for _, section := range handlers.Sections {
		d.block("## %s", section.Title)
		d.table("Request", "Permission", "Description")
		for _, r := range handlers.Routes() {
			if r.Tag() == section.Tag {
				writeRoute(d, r)
			}
		}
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
