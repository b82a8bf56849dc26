package metrics

import (
	"math"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
)

// entry is one metric. Prometheus reads it through the Collect method, /metrics through the json method, and StatsD and
// DataDog through the report method.
type entry interface {
	prometheus.Collector
	json() map[string]any
	report(name string, each func(name string, v float64))
}

// counter is a monotonically increasing value.
type counter struct{ prometheus.Counter }

func newCounter(name, help string) counter {
	return counter{prometheus.NewCounter(prometheus.CounterOpts{Name: name, Help: help})}
}

func (c counter) value() float64 {
	var m dto.Metric
	if err := c.Write(&m); err != nil {
		return 0
	}
	return m.GetCounter().GetValue()
}

func (c counter) json() map[string]any { return map[string]any{"count": int64(c.value())} }

func (c counter) report(name string, emit func(string, float64)) { emit(name, c.value()) }

// gauge reads its value from a function, which can be set after the gauge has been registered.
type gauge struct {
	prometheus.GaugeFunc
	source atomic.Pointer[func() float64]
}

func newGauge(name, help string) *gauge {
	g := &gauge{}
	g.GaugeFunc = prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, g.value)
	return g
}

// value returns the gauge's value. It returns 0 if no function is set, or if the result is NaN or infinite.
func (g *gauge) value() float64 {
	f := g.source.Load()
	if f == nil {
		return 0
	}
	if v := (*f)(); !math.IsNaN(v) && !math.IsInf(v, 0) {
		return v
	}
	return 0
}

func (g *gauge) json() map[string]any { return map[string]any{"value": g.value()} }

func (g *gauge) report(name string, emit func(string, float64)) { emit(name, g.value()) }

// gauges is a group of series that belong to one metric and are collected together.
type gauges []*prometheus.Desc

func newGauges(help string, names ...string) (out gauges) {
	for _, name := range names {
		out = append(out, prometheus.NewDesc(name, help, nil, nil))
	}
	return out
}

func (g gauges) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range g {
		ch <- d
	}
}

func (g gauges) send(ch chan<- prometheus.Metric, values ...float64) {
	for i, v := range values {
		ch <- prometheus.MustNewConstMetric(g[i], prometheus.GaugeValue, v)
	}
}

// meter measures the rate of an event.
type meter struct {
	rates
	gauges
	age func() time.Duration
}

// newMeter returns a meter. If the name ends in _rate_meter, the meter also exports its one-minute rate under a second
// name. Marathon's example alerts use that second name, although Marathon itself does not export it.
func newMeter(name, help string, age func() time.Duration) *meter {
	names := []string{name + "_count", name + "_m1_rate", name + "_m5_rate", name + "_m15_rate", name + "_mean_rate"}
	if stem, ok := strings.CutSuffix(name, "_rate_meter"); ok {
		names = append(names, stem+"_rate_m1_rate_meter")
	}
	return &meter{gauges: newGauges(help, names...), age: age}
}

func (m *meter) Collect(ch chan<- prometheus.Metric) {
	m1, m5, m15, mean := m.perSecond(m.age())
	m.send(ch, []float64{float64(m.count.Load()), m1, m5, m15, mean, m1}[:len(m.gauges)]...)
}

func (r *rates) json(age time.Duration) map[string]any {
	m1, m5, m15, mean := r.perSecond(age)
	return map[string]any{"m1_rate": m1, "m5_rate": m5, "m15_rate": m15, "mean_rate": mean}
}

func (m *meter) json() map[string]any {
	out := m.rates.json(m.age())
	out["count"] = m.count.Load()
	out["units"] = "events/second"
	return out
}

func (m *meter) report(name string, emit func(string, float64)) {
	m1, _, _, _ := m.perSecond(m.age())
	emit(name+".count", float64(m.count.Load()))
	emit(name+".m1_rate", m1)
}

// histogram measures the distribution of values. Its count and sum are cumulative, while its percentiles come from a
// sample that may be reset periodically.
type histogram struct {
	gauges
	total   prometheus.Histogram // cumulative count and sum, with buckets if the metric has them
	sample  sample
	summary *prometheus.Desc
}

func newHistogram(name, help string, bucketsName string) *histogram {
	h := &histogram{
		gauges:  newGauges(help, name+"_min", name+"_max", name+"_mean", name+"_stddev"),
		summary: prometheus.NewDesc(name, help, nil, nil),
	}

	o := prometheus.HistogramOpts{Name: bucketsName, Help: help, Buckets: buckets}
	if bucketsName == "" {
		o.Name = name
		o.Buckets = []float64{math.Inf(1)}
	}
	h.total = prometheus.NewHistogram(o)
	return h
}

func (h *histogram) add(v float64) {
	h.total.Observe(v)
	h.sample.add(v)
}

// countAndSum returns the number and the sum of all observed values.
func (h *histogram) countAndSum() (n uint64, sum float64) {
	var m dto.Metric
	if err := h.total.Write(&m); err != nil {
		return 0, 0
	}
	return m.GetHistogram().GetSampleCount(), m.GetHistogram().GetSampleSum()
}

func (h *histogram) Describe(ch chan<- *prometheus.Desc) {
	ch <- h.summary
	h.gauges.Describe(ch)
}

func (h *histogram) Collect(ch chan<- prometheus.Metric) {
	n, sum := h.countAndSum()
	s := h.sample.summary()

	q := map[float64]float64{}
	for i := range quantiles {
		q[quantiles[i]] = s.quantiles[i]
	}

	ch <- prometheus.MustNewConstSummary(h.summary, n, sum, q)
	h.send(ch, s.min, s.max, s.mean, s.stddev)
}

func (h *histogram) json() map[string]any {
	n, _ := h.countAndSum()
	s := h.sample.summary()
	out := map[string]any{"count": n, "min": s.min, "mean": s.mean, "max": s.max, "stddev": s.stddev}
	for i, name := range quantileNames {
		out[name] = s.quantiles[i]
	}
	return out
}

func (h *histogram) report(name string, emit func(string, float64)) {
	n, _ := h.countAndSum()
	s := h.sample.summary()
	emit(name+".count", float64(n))
	emit(name+".mean", s.mean)
	emit(name+".p99", s.quantiles[4])
}

// timer is a histogram of durations in seconds, combined with the rate of observations.
type timer struct {
	*histogram
	*meter
}

func newTimer(name, help, bucketsName string, age func() time.Duration) *timer {
	return &timer{
		histogram: newHistogram(name, help, bucketsName),
		meter:     &meter{gauges: newGauges(help, name+"_m1_rate", name+"_m5_rate", name+"_m15_rate", name+"_mean_rate"), age: age},
	}
}

func (t *timer) add(d time.Duration) {
	t.histogram.add(d.Seconds())
	t.count.Add(1)
}

func (t *timer) Describe(ch chan<- *prometheus.Desc) {
	t.histogram.Describe(ch)
	t.meter.gauges.Describe(ch)
}

func (t *timer) Collect(ch chan<- prometheus.Metric) {
	t.histogram.Collect(ch)
	m1, m5, m15, mean := t.perSecond(t.age())
	t.meter.send(ch, m1, m5, m15, mean)
}

func (t *timer) json() map[string]any {
	out := t.rates.json(t.age())
	for k, v := range t.histogram.json() {
		out[k] = v
	}
	out["duration_units"] = "seconds"
	out["rate_units"] = "calls/second"
	return out
}

func (t *timer) report(name string, emit func(string, float64)) { t.histogram.report(name, emit) }
