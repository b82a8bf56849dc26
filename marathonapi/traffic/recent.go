package traffic

// This file keeps the figures that pages show: the traffic of the last seconds by version, and that of the last hour by minute.

import (
	"slices"
	"time"
	"unsafe"

	"stadion/core"
	"stadion/marathonapi/types"
)

const (
	// maxPairGap is the longest time between two samples that together cover about 10 seconds.
	maxPairGap = 8 * time.Second

	// HistoryLength is how far back History reaches.
	HistoryLength  = time.Hour
	historyMinutes = int(HistoryLength / time.Minute)
	// historyInterval is the shortest time between two of the measurements whose mean is the traffic of a minute.
	historyInterval = 5 * time.Second

	versionBytes = int(unsafe.Sizeof(types.VersionTraffic{}))
)

// source holds the samples of one source that cover about the last 10 seconds, without the traffic of single instances.
type source struct {
	samples   []keptSample // oldest first; at most two
	sampledAt core.Timestamp
}

type keptSample struct {
	traffic Sample
	bytes   int
}

// keepSample makes a sample the latest one of its source, as far as it fits. It also forgets the sources that have become silent.
func (e *Evidence) keepSample(name string, sample Sample, now core.Timestamp) {
	if e.sources == nil {
		e.sources = map[string]*source{}
	}
	for other, s := range e.sources {
		if s.isSilent(now) {
			e.dropSamples(s, 0)
			delete(e.sources, other)
		}
	}

	s := e.sources[name]
	if s == nil {
		s = &source{}
		e.sources[name] = s
	}
	if now.Sub(s.sampledAt) > maxPairGap {
		e.dropSamples(s, 0)
	}
	e.dropSamples(s, 1)

	kept := keptSample{traffic: Sample{}}
	for id, versions := range sample {
		bytes := len(id) + entryOverhead/2 + len(versions)*versionBytes
		if e.apps[id] == nil || e.sampleBytes+bytes > maxSampleBytes {
			continue
		}

		versions = slices.Clone(versions)
		for n := range versions {
			versions[n].Name, versions[n].Instances = "", nil
		}
		kept.traffic[id] = versions
		kept.bytes += bytes
		e.sampleBytes += bytes
	}

	s.samples = append(s.samples, kept)
	s.sampledAt = now
}

func (s *source) isSilent(now core.Timestamp) bool {
	return now.Sub(s.sampledAt) >= core.GatewayTimeout
}

// dropSamples drops the oldest samples of a source, until at most the given number remains.
func (e *Evidence) dropSamples(s *source, keep int) {
	for len(s.samples) > keep {
		e.sampleBytes -= s.samples[0].bytes
		s.samples = slices.Delete(s.samples, 0, 1)
	}
}

// Recent returns the traffic of an app or pod in about the last 10 seconds. A version can have several entries, whose counts and
// rates add up.
func (e *Evidence) Recent(id core.PathID, now core.Timestamp) (versions []types.VersionTraffic) {
	if e == nil {
		return nil
	}

	e.mu.RLock()
	defer e.mu.RUnlock()
	for _, s := range e.sources {
		if s.isSilent(now) {
			continue
		}

		for _, sample := range s.samples {
			for _, v := range sample.traffic[id] {
				v.RequestsPerSecond /= float64(len(s.samples))
				v.ErrorsPerSecond /= float64(len(s.samples))
				versions = append(versions, v)
			}
		}
	}
	return versions
}

// history describes the minutes of the last hour. It is a ring, as minuteRates is.
type history struct {
	minutes [historyMinutes]struct {
		startedAt    core.Timestamp
		measurements int
	}
	measuredAt core.Timestamp
}

// minuteRates holds the sums of the measurements of one app, in amounts per second.
type minuteRates struct {
	sums       [historyMinutes]rates
	knownSince core.Timestamp // the app may have had requests before, which did not fit into the evidence
}

type rates struct{ requests, errors, latencyMs float32 }

// minuteOf returns the start of the minute that contains a time, and its index in the rings.
func minuteOf(at core.Timestamp) (startedAt core.Timestamp, index int) {
	start := at.Time().Truncate(time.Minute)
	return core.NewTimestamp(start), int(uint64(start.Unix()/60) % uint64(historyMinutes))
}

// recordHistory adds the current rates to those of their minute, unless it has just done so.
func (e *Evidence) recordHistory(now core.Timestamp) {
	if now.Sub(e.history.measuredAt).Abs() < historyInterval {
		return
	}
	e.history.measuredAt = now

	startedAt, index := minuteOf(now)
	minute := &e.history.minutes[index]
	if minute.startedAt != startedAt {
		minute.startedAt, minute.measurements = startedAt, 0
		for _, a := range e.apps {
			a.minutes.sums[index] = rates{}
		}
	}
	minute.measurements++

	for _, s := range e.sources {
		for _, sample := range s.samples {
			e.addRates(sample.traffic, 1/float64(len(s.samples)), index)
		}
	}
}

// addRates adds the weighted rates in a sample to one minute of their apps.
func (e *Evidence) addRates(sample Sample, weight float64, index int) {
	for id, versions := range sample {
		a := e.apps[id]
		if a == nil {
			continue
		}

		sum := &a.minutes.sums[index]
		for _, v := range versions {
			sum.requests += float32(weight * v.RequestsPerSecond)
			sum.errors += float32(weight * v.ErrorsPerSecond)
			sum.latencyMs += float32(weight * v.RequestsPerSecond * v.MeanLatencyMs)
		}
	}
}

// History returns the averages of an app or pod for each minute of the last hour, oldest first. It omits the minutes in which no
// source has reported, and returns nil if there were no requests.
func (e *Evidence) History(id core.PathID, now core.Timestamp) (samples []types.TrafficSample) {
	if e == nil {
		return nil
	}

	e.mu.RLock()
	defer e.mu.RUnlock()
	a := e.apps[id]
	if a == nil {
		return nil
	}

	hasRequests := false
	for ago := historyMinutes - 1; ago >= 0; ago-- {
		startedAt, index := minuteOf(now.Add(-time.Duration(ago) * time.Minute))
		minute, sum := e.history.minutes[index], a.minutes.sums[index]
		if minute.startedAt != startedAt || startedAt < a.minutes.knownSince {
			continue
		}

		sample := types.TrafficSample{
			At:                startedAt,
			RequestsPerSecond: float64(sum.requests) / float64(minute.measurements),
			ErrorsPerSecond:   float64(sum.errors) / float64(minute.measurements),
		}
		if sum.requests > 0 {
			sample.MeanLatencyMs = float64(sum.latencyMs / sum.requests)
			hasRequests = true
		}
		samples = append(samples, sample)
	}

	if !hasRequests {
		return nil
	}
	return samples
}
