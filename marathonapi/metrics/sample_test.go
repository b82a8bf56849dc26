package metrics

import (
	"math"
	"testing"
	"time"
)

func near(a, b float64) bool { return math.Abs(a-b) <= 1e-9*math.Max(1, math.Abs(b)) }

// TestPercentiles checks that percentiles are interpolated as in Marathon's metrics library.
func TestPercentiles(t *testing.T) {
	var s sample
	if got := s.summary(); got != (summary{}) {
		t.Errorf("summary() without samples = %v, want the zero value", got)
	}
	s.add(7)
	if got, want := s.summary(), (summary{min: 7, max: 7, mean: 7, quantiles: [6]float64{7, 7, 7, 7, 7, 7}}); got != want {
		t.Errorf("one value: %v", got)
	}
	s.clear()
	for n := 100; n >= 1; n-- {
		s.add(float64(n))
	}
	got := s.summary()
	if got.min != 1 || got.max != 100 || !near(got.mean, 50.5) || !near(got.stddev, math.Sqrt(833.25)) {
		t.Errorf("1 to 100: %v", got)
	}
	for i, want := range [6]float64{50.5, 75.75, 95.95, 98.98, 99.99, 100} {
		if !near(got.quantiles[i], want) {
			t.Errorf("%s is %v, wanted %v", quantileNames[i], got.quantiles[i], want)
		}
	}
}

// TestReservoir checks that the sample has a fixed size and favors neither early nor late values.
func TestReservoir(t *testing.T) {
	var s sample
	for n := range 100 * reservoirSize {
		s.add(float64(n))
	}
	if len(s.values) != reservoirSize {
		t.Errorf("%d values are kept", len(s.values))
	}
	if got := s.summary().quantiles[0] / (100 * reservoirSize); got < 0.4 || got > 0.6 { // six standard deviations
		t.Errorf("the median is at %v of all values", got)
	}
}

// The first moving average is the rate over the first 5 s. Older rates then decay exponentially, for example by
// e^(-t/1min).
func TestRates(t *testing.T) {
	var r rates
	r.count.Add(50)
	r.tick()
	if m1, m5, m15, mean := r.perSecond(10 * time.Second); m1 != 10 || m5 != 10 || m15 != 10 || mean != 5 {
		t.Errorf("50 events: %v %v %v, mean %v", m1, m5, m15, mean)
	}
	for range 12 {
		r.tick()
	}
	m1, m5, m15, _ := r.perSecond(0)
	for i, got := range []float64{m1, m5, m15} {
		if want := 10 * math.Exp(-1/[]float64{1, 5, 15}[i]); !near(got, want) {
			t.Errorf("after a minute of silence: %v, wanted %v", got, want)
		}
	}
}

// Recording the metrics of a launch or a request must not allocate.
func TestNothingIsAllocated(t *testing.T) {
	r := New("marathon")
	one := func() {
		r.Count("tasks.launched.counter", 1)
		r.CountTaskUpdate("mesos", "TASK_RUNNING")
		r.Time("stadion.launch.queued-to-offer.timer.seconds", time.Second)
		r.Observe("stadion.batch.rows.histogram", 7)
		r.Mark("http.responses.2xx.rate.meter")
	}
	for range reservoirSize { // fill the reservoirs first
		one()
	}
	if n := testing.AllocsPerRun(1000, one); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
