package charts

import (
	"math"
	"sync"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/types"
)

const (
	// maxSampleLength is the longest time between two samples of a working source. The requests of a longer sample are spread over this
	// time only.
	maxSampleLength = 10 * time.Second
	// meterSeconds covers a sample that arrives just before a reading that is a few seconds late.
	meterSeconds = 20
)

// counts holds the requests, the errors and the total latency in milliseconds, in the order of their figures.
type counts [LatencySum - Requests + 1]float32

// Meter converts the samples of gateways to the rates between two readings, and counts each request exactly once. It is safe for
// concurrent use, and the zero value is ready to use.
//
// The samples are not aligned with the readings, so a steady load would seem to come in bursts if a sample counted on its arrival.
// The Meter therefore spreads a sample over as long a time after its arrival as the sample has covered before it.
type Meter struct {
	mu sync.Mutex
	// pending holds the counts of up to maxSpecs apps and pods for each second from since on. Each takes 240 bytes.
	pending   map[core.PathID]*[meterSeconds]counts
	since     core.Timestamp // the last reading, or the first sample after a silence
	sampledAt core.Timestamp // the latest sample
	isPartial bool           // an app did not fit since the last reading
}

// Add adds a sample of one source, which may be empty. It ignores the apps and pods that the view does not have.
func (m *Meter) Add(view *state.View, sample map[core.PathID][]types.VersionTraffic, now core.Timestamp) {
	m.mu.Lock()
	defer m.mu.Unlock()

	if m.pending == nil || now.Sub(m.since).Abs() > maxSilence {
		m.pending, m.since = map[core.PathID]*[meterSeconds]counts{}, now
	}
	m.sampledAt = now

	for id, versions := range sample {
		if _, exists := view.Spec(id); !exists {
			continue
		}
		if m.pending[id] == nil && len(m.pending) >= maxSpecs {
			m.isPartial = true
			continue
		}

		if m.pending[id] == nil {
			m.pending[id] = new([meterSeconds]counts)
		}
		for _, v := range versions {
			spread(m.pending[id], v, now.Sub(m.since))
		}
	}
}

// spread distributes the requests of one version evenly over the seconds that follow the given offset.
func spread(seconds *[meterSeconds]counts, v types.VersionTraffic, offset time.Duration) {
	if v.Requests.Sent == 0 || v.RequestsPerSecond <= 0 {
		return
	}

	requests := float64(v.Requests.Sent)
	length := min(max(requests/v.RequestsPerSecond, 1), maxSampleLength.Seconds())
	from := min(max(offset.Seconds(), 0), meterSeconds-length)
	totals := [...]float64{requests, float64(v.Requests.Failed), requests * v.MeanLatencyMs}

	for second := range seconds {
		overlap := min(from+length, float64(second+1)) - max(from, float64(second))
		if overlap <= 0 {
			continue
		}
		for figure, total := range totals {
			seconds[second][figure] += float32(total * overlap / length)
		}
	}
}

// Read returns the rates since the last reading for the apps and pods that have had requests. If isComplete is set, the others have had
// none. It is not set while no source reports, or while more than maxSpecs apps have requests.
func (m *Meter) Read(now core.Timestamp) (rates map[core.PathID]types.VersionTraffic, isComplete bool) {
	m.mu.Lock()
	defer m.mu.Unlock()

	elapsed := int(math.Round(now.Sub(m.since).Seconds()))
	if m.pending == nil || elapsed <= 0 {
		return nil, false
	}

	rates = make(map[core.PathID]types.VersionTraffic, len(m.pending))
	for id, seconds := range m.pending {
		sum := takeSeconds(seconds, min(elapsed, meterSeconds))
		if *seconds == [meterSeconds]counts{} {
			delete(m.pending, id)
		}

		if sum[Requests] > 0 {
			rates[id] = types.VersionTraffic{
				RequestsPerSecond: float64(sum[Requests]) / float64(elapsed),
				ErrorsPerSecond:   float64(sum[Errors]) / float64(elapsed),
				MeanLatencyMs:     float64(sum[LatencySum] / sum[Requests]),
			}
		}
	}

	isReporting := now.Sub(m.sampledAt) <= maxSampleLength
	if !isReporting && len(m.pending) == 0 {
		m.pending = nil // The next sample starts a new interval, so that the silence before it does not lower its rate.
	}

	isComplete = isReporting && !m.isPartial
	m.since, m.isPartial = now, false
	return rates, isComplete
}

// takeSeconds removes the first n seconds, and returns their sum.
func takeSeconds(seconds *[meterSeconds]counts, n int) (sum counts) {
	for _, second := range seconds[:n] {
		for figure := range sum {
			sum[figure] += second[figure]
		}
	}

	kept := copy(seconds[:], seconds[n:])
	clear(seconds[kept:])
	return sum
}
