package traffic

// This file keeps the traffic of the last seconds, which pages show.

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
	for other, s := range e.sources {
		if s.isSilent(now) {
			e.dropSamples(s, 0)
			delete(e.sources, other)
			e.coverage.sourceLostAt = now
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
				versions = append(versions, s.weigh(v))
			}
		}
	}
	return versions
}

// HasSource reports whether any source still reports. Otherwise, an empty result of Recent does not mean that there were no requests.
func (e *Evidence) HasSource(now core.Timestamp) bool {
	if e == nil {
		return false
	}

	e.mu.RLock()
	defer e.mu.RUnlock()
	return now.Sub(e.sampledAt) < core.GatewayTimeout
}

// weigh reduces the rates of one sample, so that those of all samples of the source add up to their mean.
func (s *source) weigh(v types.VersionTraffic) types.VersionTraffic {
	v.RequestsPerSecond /= float64(len(s.samples))
	v.ErrorsPerSecond /= float64(len(s.samples))
	return v
}
