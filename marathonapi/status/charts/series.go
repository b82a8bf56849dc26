package charts

import (
	"math"
	"slices"
	"time"

	"stadion/core"
)

// Figure identifies a recorded value.
type Figure int

// The figures of an app or pod come first, and those of the cluster follow.
const (
	Requests   Figure = iota // per second
	Errors                   // per second
	LatencySum               // milliseconds that the requests of one second have waited; unlike a mean, it can be added up
	CPUs
	CPUsRequested
	Memory // MiB
	MemoryRequested

	Running
	Waiting
	Deployments

	figureCount
	specFigures = Running
)

// resolution is the length and the number of the steps in which a period is shown.
type resolution struct {
	step  time.Duration
	steps int
}

func (r resolution) length() time.Duration { return time.Duration(r.steps) * r.step }

// numberOf returns the number of the step that contains a time, counted from the Unix epoch.
func (r resolution) numberOf(at core.Timestamp) int64 { return int64(at) / r.step.Milliseconds() }

// The Store keeps the first storedResolutions. Each step is a multiple of the last stored one, or is stored itself.
var resolutions = [...]resolution{
	{time.Minute, 60},
	{5 * time.Minute, 72},
	{10 * time.Minute, 144},
	{time.Hour, 168},
	{4 * time.Hour, 180},
}

const storedResolutions = 3

// The periods that the Store keeps for instances and for everything else, and the longest period of an Archive.
const (
	InstancePeriod = time.Hour
	StoredPeriod   = 24 * time.Hour
	MaxPeriod      = 30 * 24 * time.Hour
)

// Axis is a series of equal steps. The last one contains the current time.
type Axis struct {
	Start core.Timestamp // a multiple of Step
	Step  time.Duration
	Steps int

	level int // index in resolutions
}

// NewAxis returns the finest axis for a period, which must be positive and at most MaxPeriod.
func NewAxis(period time.Duration, now core.Timestamp) Axis {
	level := slices.IndexFunc(resolutions[:], func(r resolution) bool { return r.length() >= period })
	r := resolutions[level]

	steps := int((period + r.step - 1) / r.step)
	first := r.numberOf(now) - int64(steps-1)
	return Axis{Start: core.Timestamp(first * r.step.Milliseconds()), Step: r.step, Steps: steps, level: level}
}

// TimeOf returns the start of a step.
func (a Axis) TimeOf(step int) core.Timestamp { return a.Start.Add(time.Duration(step) * a.Step) }

// Series holds one value for each step of an axis. NaN stands for an unknown value.
type Series []float64

func newSeries(steps int) Series { return slices.Repeat(Series{math.NaN()}, steps) }

// IsKnown reports whether a step has a value.
func (s Series) IsKnown(step int) bool { return !math.IsNaN(s[step]) }

// HasPositive reports whether any value is above 0.
func (s Series) HasPositive() bool {
	return slices.ContainsFunc(s, func(v float64) bool { return v > 0 })
}

// ring holds the latest steps of one resolution. The zero value is empty.
//
// Many figures never change, such as the requested resources or the errors of a healthy app. A ring therefore allocates its values
// only after a different sample or a gap.
type ring struct {
	values []float32 // indexed by the number of a step modulo the length; NaN if the step has no sample
	newest int64     // number of the step that has the latest sample
	count  int       // samples in that step

	// While values is nil, the latest constantSteps steps have the value constant, and all others are unknown.
	constant      float32
	constantSteps int32
}

// add includes a sample in the mean of its step, or in its maximum if keepsPeak is set. If the clock has gone back, the newer
// steps are discarded.
func (g *ring) add(r resolution, at core.Timestamp, sample float64, keepsPeak bool) {
	number, length := r.numberOf(at), int64(r.steps)
	if g.values == nil {
		if g.extendConstant(number, length, float32(sample)) {
			return
		}
		g.allocateValues(length)
	}

	if number != g.newest {
		from, to := min(g.newest, number), max(g.newest, number)
		for n := max(from, to-length) + 1; n <= to; n++ {
			g.values[n%length] = float32(math.NaN())
		}
		g.newest, g.count = number, 0
	}

	g.count++
	value := &g.values[number%length]
	switch {
	case g.count == 1:
		*value = float32(sample)
	case keepsPeak:
		*value = max(*value, float32(sample))
	default:
		*value += (float32(sample) - *value) / float32(g.count)
	}
}

// extendConstant includes a sample in a ring without values. It returns false if the ring needs values for that sample.
func (g *ring) extendConstant(number, length int64, sample float32) bool {
	switch {
	case g.constantSteps == 0:
		*g = ring{newest: number, count: 1, constant: sample, constantSteps: 1}
	case sample == g.constant && number == g.newest:
		g.count++
	case sample == g.constant && number == g.newest+1:
		g.newest, g.count = number, 1
		g.constantSteps = min(g.constantSteps+1, int32(length))
	default:
		return false
	}
	return true
}

// allocateValues converts the constant steps to values.
func (g *ring) allocateValues(length int64) {
	g.values = slices.Repeat([]float32{float32(math.NaN())}, int(length))
	for age := range int64(g.constantSteps) {
		g.values[(g.newest-age)%length] = g.constant
	}
}

// addTo adds the ring's values to a series whose first step has the given number.
func (g *ring) addTo(sums Series, first int64) {
	if g.values == nil {
		from, to := max(first, g.newest-int64(g.constantSteps)+1), min(g.newest+1, first+int64(len(sums)))
		for number := from; number < to; number++ {
			sums.addAt(int(number-first), g.constant)
		}
		return
	}

	length := int64(len(g.values))
	from, to := max(first, g.newest-length+1, 0), min(g.newest+1, first+int64(len(sums)))
	if from >= to {
		return
	}

	// The steps lie in up to two runs of slots. A division for each step would take most of the time of a large group's page.
	sums = sums[from-first : to-first]
	older := g.values[from%length:]
	sums.add(older)
	if len(older) < len(sums) {
		sums[len(older):].add(g.values)
	}
}

// add adds values to the steps with the same index, and ignores the rest of them.
func (s Series) add(values []float32) {
	for step, value := range values[:min(len(values), len(s))] {
		s.addAt(step, value)
	}
}

// addAt adds a value to one step. A sum is known if any of its terms is.
func (s Series) addAt(step int, value float32) {
	if sum := s[step] + float64(value); !math.IsNaN(sum) {
		s[step] = sum
	} else if !s.IsKnown(step) {
		s[step] = float64(value)
	}
}

// coarsen combines each run of the given number of steps into the mean of its known values, or into their maximum.
func (s Series) coarsen(factor int, keepsPeak bool) Series {
	coarse := newSeries(len(s) / factor)
	for step := range coarse {
		var sum, peak, known float64
		for _, value := range s[step*factor : (step+1)*factor] {
			if !math.IsNaN(value) {
				sum, peak, known = sum+value, max(peak, value), known+1
			}
		}

		switch {
		case known == 0:
		case keepsPeak:
			coarse[step] = peak
		default:
			coarse[step] = sum / known
		}
	}
	return coarse
}

// keepsPeak reports whether a step holds the highest sample instead of the mean. A short peak of a count must stay visible.
func (f Figure) keepsPeak() bool { return f >= specFigures }
