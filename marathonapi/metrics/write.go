package metrics

import (
	"fmt"
	"io"
	"strings"

	"github.com/prometheus/common/expfmt"
)

// JSON returns all metrics in the layout of /metrics, which has a version and one map per kind.
func (r *Registry) JSON() map[string]any { return r.JSONWithPrefix(r.prefix) }

// JSONWithPrefix is like JSON but uses another prefix for the names.
func (r *Registry) JSONWithPrefix(prefix string) map[string]any {
	out := map[string]any{"version": "4.0.0"}
	maps := map[Kind]map[string]any{}
	for kind, name := range jsonKeyByKind {
		maps[kind] = map[string]any{}
		out[name] = maps[kind]
	}

	for i, row := range r.rows {
		maps[row.Kind][prefix+"."+row.Name] = r.entries[i].json()
	}
	return out
}

// legacyGauges maps gauges to their names in Marathon 1.4 to 1.7, without the prefix service.mesosphere.marathon.
var legacyGauges = map[string]string{
	"apps.active.gauge":                 "app.count",
	"groups.active.gauge":               "group.count",
	"instances.running.gauge":           "task.running.count",
	"instances.staged.gauge":            "task.staged.count",
	"leadership.duration.gauge.seconds": "leaderDuration",
	"uptime.gauge.seconds":              "uptime",
}

// AddLegacyGauges adds the main gauges of Marathon 1.4 to 1.7 to a result of JSON. Their durations are in milliseconds.
// Each has the field "value" of 1.4, and the fields of the histogram that later releases report for a gauge.
func (r *Registry) AddLegacyGauges(all map[string]any) {
	gauges := all[jsonKeyByKind[GaugeKind]].(map[string]any)
	for i, row := range r.rows {
		name, isLegacy := legacyGauges[row.Name]
		if !isLegacy {
			continue
		}

		value := r.entries[i].(*gauge).value()
		if strings.HasSuffix(row.Name, ".seconds") {
			value *= 1000
		}

		fields := map[string]any{"count": 1}
		for _, field := range []string{"value", "min", "max", "mean", "p50", "p75", "p98", "p99", "p999"} {
			fields[field] = int64(value)
		}
		gauges["service.mesosphere.marathon."+name] = fields
	}
}

// jsonKeyByKind holds the JSON key of the map for each kind.
var jsonKeyByKind = map[Kind]string{CounterKind: "counters", GaugeKind: "gauges", MeterKind: "meters", TimerKind: "timers",
	HistogramKind: "histograms"}

// TextFormat is the content type of the output of Registry.WritePrometheus.
const TextFormat = "text/plain"

// WritePrometheus writes all metrics in the Prometheus text exposition format.
func (r *Registry) WritePrometheus(w io.Writer) error {
	families, err := r.promRegistry.Gather()
	if err != nil {
		return fmt.Errorf("gather metrics: %w", err)
	}

	encoder := expfmt.NewEncoder(w, expfmt.NewFormat(expfmt.TypeTextPlain))
	for _, f := range families {
		if err := encoder.Encode(f); err != nil {
			return fmt.Errorf("write metrics: %w", err)
		}
	}
	return nil
}
