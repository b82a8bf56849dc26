package metrics

import (
	"fmt"
	"io"

	"github.com/prometheus/common/expfmt"
)

// JSON returns all metrics in the layout of /metrics, which has a version and one map per kind.
func (r *Registry) JSON() map[string]any { return r.JSONAs(r.prefix) }

// JSONAs is like JSON but uses another prefix for the names.
func (r *Registry) JSONAs(prefix string) map[string]any {
	out := map[string]any{"version": "4.0.0"}
	maps := map[Kind]map[string]any{}
	for kind, name := range mapNames {
		maps[kind] = map[string]any{}
		out[name] = maps[kind]
	}
	for i, row := range r.rows {
		maps[row.Kind][prefix+"."+row.Name] = r.entries[i].json()
	}
	return out
}

// mapNames holds the JSON key of the map for each kind.
var mapNames = map[Kind]string{CounterKind: "counters", GaugeKind: "gauges", MeterKind: "meters", TimerKind: "timers",
	HistogramKind: "histograms"}

// TextFormat is the content type of the output of Registry.Prometheus.
const TextFormat = "text/plain"

// Prometheus writes all metrics in the Prometheus text exposition format.
func (r *Registry) Prometheus(w io.Writer) error {
	families, err := r.all.Gather()
	if err != nil {
		return fmt.Errorf("gather metrics: %w", err)
	}
	to := expfmt.NewEncoder(w, expfmt.NewFormat(expfmt.TypeTextPlain))
	for _, f := range families {
		if err := to.Encode(f); err != nil {
			return fmt.Errorf("write metrics: %w", err)
		}
	}
	return nil
}
