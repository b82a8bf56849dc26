package metrics

import (
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// reservoirSize is the number of values that a histogram or timer keeps for its percentiles, as in Marathon.
const reservoirSize = 1028

// quantiles lists the quantiles of a summary. quantileNames has their names in JSON.
var quantiles = []float64{0.5, 0.75, 0.95, 0.98, 0.99, 0.999}

var quantileNames = []string{"p50", "p75", "p95", "p98", "p99", "p999"}

// sample keeps a uniform random sample of the values that were added since it was last cleared.
type sample struct {
	mu     sync.Mutex
	seen   int64
	values []float64
}

func (s *sample) add(v float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seen++
	if len(s.values) < reservoirSize {
		s.values = append(s.values, v)
	} else if index := rand.Int64N(s.seen); index < reservoirSize {
		s.values[index] = v
	}
}

func (s *sample) clear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seen = 0
	s.values = s.values[:0]
}

// summary holds the statistics of a sample. All fields are zero for an empty sample.
type summary struct {
	min, max, mean, stddev float64
	quantiles              [6]float64 // in the order of quantiles
}

func (s *sample) summary() (out summary) {
	s.mu.Lock()
	v := slices.Clone(s.values)
	s.mu.Unlock()
	if len(v) == 0 {
		return out
	}

	slices.Sort(v)
	out.min, out.max = v[0], v[len(v)-1]
	for _, x := range v {
		out.mean += x / float64(len(v))
	}

	for _, x := range v {
		out.stddev += (x - out.mean) * (x - out.mean) / float64(len(v))
	}
	out.stddev = math.Sqrt(out.stddev)

	for i, q := range quantiles {
		out.quantiles[i] = percentile(v, q)
	}
	return out
}

// percentile interpolates between the two values around position q*(n+1), as Marathon's library does.
func percentile(sorted []float64, q float64) float64 {
	position := q * float64(len(sorted)+1)
	switch n := int(position); {
	case n < 1:
		return sorted[0]
	case n >= len(sorted):
		return sorted[len(sorted)-1]
	default:
		return sorted[n-1] + (position-float64(n))*(sorted[n]-sorted[n-1])
	}
}

// rateTick is the interval at which moving averages are updated.
const rateTick = 5 * time.Second

// rates counts events and keeps their moving averages over 1, 5 and 15 minutes.
type rates struct {
	count atomic.Int64

	mu        sync.Mutex
	lastCount int64      // the count at the last tick
	ticked    bool       // whether the averages have been initialized
	average   [3]float64 // events per second over 1, 5 and 15 minutes
}

func (r *rates) tick() {
	r.mu.Lock()
	defer r.mu.Unlock()

	count := r.count.Load()
	current := float64(count-r.lastCount) / rateTick.Seconds()
	r.lastCount = count

	for i, minutes := range [3]float64{1, 5, 15} {
		if r.ticked {
			r.average[i] += (1 - math.Exp(-rateTick.Minutes()/minutes)) * (current - r.average[i])
		} else {
			r.average[i] = current
		}
	}
	r.ticked = true
}

// perSecond returns the moving averages over 1, 5 and 15 minutes, and the mean rate. All results are in events per
// second. The age argument is the time since counting began.
func (r *rates) perSecond(age time.Duration) (m1, m5, m15, mean float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if age > 0 {
		mean = float64(r.count.Load()) / age.Seconds()
	}
	return r.average[0], r.average[1], r.average[2], mean
}
