package metrics

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
)

const defaultPrefix = "marathon"

// Registry holds all metrics of a process. It is safe for concurrent use.
type Registry struct {
	prefix       string
	rows         []Metric // the table, plus the copies for engines other than Mesos
	entries      []entry  // one per row
	counters     map[string]counter
	updates      map[[2]string]counter // counters of status updates, by engine and state
	gauges       map[string]*gauge
	meters       map[string]*meter
	timers       map[string]*timer
	histograms   map[string]*histogram
	promRegistry *prometheus.Registry
}

// New returns a Registry with every metric of the table. The names start with prefix, which defaults to "marathon".
// Each of the additional engines gets its own copy of the Mesos metrics. Call Run to keep the rates up to date.
func New(prefix string, engines ...string) *Registry {
	r := &Registry{
		prefix:       cmp.Or(prefix, defaultPrefix),
		counters:     map[string]counter{},
		updates:      map[[2]string]counter{},
		gauges:       map[string]*gauge{},
		meters:       map[string]*meter{},
		timers:       map[string]*timer{},
		histograms:   map[string]*histogram{},
		promRegistry: prometheus.NewRegistry(),
	}

	start := time.Now()
	age := func() time.Duration { return time.Since(start) }
	r.rows = rowsFor(engines)
	for _, row := range r.rows {
		e := r.add(row, age)
		r.entries = append(r.entries, e)
		r.promRegistry.MustRegister(e)
	}

	for _, engine := range append([]string{mesosEngine}, engines...) {
		for state, name := range taskUpdateCounters {
			r.updates[[2]string{engine, state}] = r.counters[engine+"."+name]
		}
	}

	r.promRegistry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return r
}

const (
	mesosEngine = "mesos"
	mesosPrefix = mesosEngine + "." // prefix of the metrics that exist once per engine
)

func rowsFor(engines []string) []Metric {
	rows := slices.Clone(table)
	for _, row := range table {
		if name, ok := strings.CutPrefix(row.Name, mesosPrefix); ok {
			for _, e := range engines {
				rows = append(rows, Metric{e + "." + name, row.Kind, row.Help})
			}
		}
	}
	return rows
}

func (r *Registry) add(row Metric, age func() time.Duration) entry {
	name, help := r.prometheusName(row.Name), row.Help
	switch row.Kind {
	case CounterKind:
		r.counters[row.Name] = newCounter(name, help)
		return r.counters[row.Name]
	case GaugeKind:
		r.gauges[row.Name] = newGauge(name, help)
		return r.gauges[row.Name]
	case MeterKind:
		r.meters[row.Name] = newMeter(name, help, age)
		return r.meters[row.Name]
	case HistogramKind:
		r.histograms[row.Name] = newHistogram(name, help, "")
		return r.histograms[row.Name]
	}

	bucketsName := ""
	if bucketedTimers[row.Name] {
		bucketsName = r.prometheusName(strings.Replace(row.Name, ".timer.", ".histogram.", 1))
	}
	t := newTimer(name, help, bucketsName, age)
	if bucketsName != "" {
		r.promRegistry.MustRegister(t.total)
	}
	r.timers[row.Name] = t
	return t
}

func replaceInvalidChar(c rune) rune {
	isValid := c < unicode.MaxASCII && (unicode.IsLetter(c) || unicode.IsDigit(c))
	if isValid {
		return c
	}
	return '_'
}

// prometheusName returns the Prometheus name of a metric. It replaces invalid characters with underscores, and prepends
// an underscore if the name would start with a digit.
func (r *Registry) prometheusName(name string) string { return PrometheusName(r.prefix, name) }

// PrometheusName returns the name under which a registry with the given prefix exports a metric to Prometheus.
func PrometheusName(prefix, name string) string {
	name = strings.Map(replaceInvalidChar, cmp.Or(prefix, defaultPrefix)+"."+name)
	if name[0] >= '0' && name[0] <= '9' {
		return "_" + name
	}
	return name
}

// Run updates the moving averages until ctx is canceled. If resetInterval is not 0, Run also clears the samples of all
// histograms and timers at that interval. Counts, sums and rates are never cleared.
func (r *Registry) Run(ctx context.Context, resetInterval time.Duration) {
	rate := time.NewTicker(rateTick)
	defer rate.Stop()

	var resets <-chan time.Time
	if resetInterval > 0 {
		tick := time.NewTicker(resetInterval)
		defer tick.Stop()
		resets = tick.C
	}

	for {
		select {
		case <-ctx.Done():
			return
		case <-rate.C:
			r.tick()
		case <-resets:
			r.clearSamples()
		}
	}
}

func (r *Registry) tick() {
	for _, m := range r.meters {
		m.tick()
	}
	for _, t := range r.timers {
		t.tick()
	}
}

func (r *Registry) clearSamples() {
	for _, t := range r.timers {
		t.sample.clear()
	}
	for _, h := range r.histograms {
		h.sample.clear()
	}
}

// Count adds n to a counter. It panics if n is not 0 and the name is not in the table.
func (r *Registry) Count(name string, n int) {
	if n != 0 {
		r.counters[name].Add(float64(n))
	}
}

// CountTaskUpdate counts a status update from an engine by its Mesos state. Unknown states are ignored.
func (r *Registry) CountTaskUpdate(engine, state string) {
	if c, ok := r.updates[[2]string{engine, state}]; ok {
		c.Inc()
	}
}

// Mark records one event on a meter.
func (r *Registry) Mark(name string) { r.meters[name].count.Add(1) }

// Time records a duration on a timer.
func (r *Registry) Time(name string, d time.Duration) { r.timers[name].add(d) }

// Observe adds a value to a histogram.
func (r *Registry) Observe(name string, v int64) { r.histograms[name].add(float64(v)) }

// SetGauge sets the function that provides a gauge's value. It panics if the name is not in the table.
func (r *Registry) SetGauge(name string, value func() float64) {
	g, known := r.gauges[name]
	if !known {
		panic("gauge " + name + " is not in the table")
	}
	g.source.Store(&value)
}
