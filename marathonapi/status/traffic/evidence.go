package traffic

import (
	"maps"
	"sync"
	"time"
	"unsafe"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/types"
)

const (
	// These constants limit the memory of the evidence. They hold about 8,000 apps and 27,000 instances with requests. Further apps get
	// no verdict and say so, and further instances are not compared with their peers.
	maxAppBytes      = 32 << 20
	maxInstanceBytes = 48 << 20
	maxSampleBytes   = 48 << 20

	// entryOverhead covers the slot in a map, the key, a degradation and the rounding of the allocator.
	entryOverhead = 256
	appBytes      = int(unsafe.Sizeof(app{})+appPeriods*unsafe.Sizeof(period{})) + 2*entryOverhead
	instanceBytes = int(unsafe.Sizeof(instance{})+instancePeriods*unsafe.Sizeof(period{})) + entryOverhead

	// sweepInterval is the time between two searches for the apps and instances that no longer exist.
	sweepInterval = time.Minute
	// maxSilence is the time without any sample after which the evidence has a gap.
	maxSilence = time.Minute
)

// Sample holds the requests that a source has seen since its previous sample, for each app and pod that had any.
type Sample = map[core.PathID][]types.VersionTraffic

// Evidence holds what the sources have reported about requests. It is safe for concurrent use, and the zero value is ready to use.
// The methods that only read also accept a nil receiver.
type Evidence struct {
	mu        sync.RWMutex
	apps      map[core.PathID]*app
	instances int // in all apps

	sources     map[string]*source
	sampleBytes int // in all sources

	coverage  coverage
	sampledAt core.Timestamp // the latest sample
	sweptAt   core.Timestamp
	omittedAt core.Timestamp // when an app last did not fit
}

// coverage says how complete the samples have been.
type coverage struct {
	since        core.Timestamp // the first sample after the last time in which no source has reported
	sourceLostAt core.Timestamp // when a source was last found to be silent
}

// Add adds a sample that has arrived at the given time. A source must send one every few seconds, even if it is empty, and must
// count each request only once. Add ignores the apps and instances that the view does not have, and does not keep the sample.
//
// It returns the degradations that differ from those in the view. The caller should store them with machine.UpdateDegradations.
func (e *Evidence) Add(view *state.View, source string, sample Sample, now core.Timestamp) []*core.Degradation {
	return e.add(view, source, sample, true, now)
}

// AddCounters is like Add for a source that is not a gateway, and whose counters are too coarse to decide a release.
func (e *Evidence) AddCounters(view *state.View, source string, sample Sample, now core.Timestamp) []*core.Degradation {
	return e.add(view, source, sample, false, now)
}

func (e *Evidence) add(view *state.View, name string, sample Sample, isGateway bool, now core.Timestamp) (changes []*core.Degradation) {
	e.mu.Lock()
	defer e.mu.Unlock()

	if e.apps == nil {
		e.apps, e.sources = map[core.PathID]*app{}, map[string]*source{}
	}
	if now.Sub(e.sampledAt) > maxSilence {
		e.coverage.since = now
	}
	e.sampledAt = now

	if now.Sub(e.sweptAt).Abs() >= sweepInterval {
		e.sweep(view, now)
	}

	specs := map[core.PathID]core.RunSpec{} // whose degradation may have changed
	for id, versions := range sample {
		spec, exists := view.Spec(id)
		if !exists || len(versions) == 0 {
			continue
		}

		if a := e.admitApp(view, spec, now); a != nil {
			a.followConfiguration(spec)
			versions = a.countSheddingAsErrors(spec, versions, now)
			a.addSample(view, spec, versions, isGateway, e.coverage, now)
			e.addInstances(view, id, a, versions, now)
			specs[id] = spec
		}
	}
	e.keepSample(name, sample, now)

	// A stored degradation can also end without requests, for example when its app is suspended or its instance is replaced.
	for stored := range view.Degradations() {
		if spec, exists := view.Spec(stored.Spec); !exists {
			changes = append(changes, &core.Degradation{Spec: stored.Spec})
		} else if a := e.admitApp(view, spec, now); a != nil {
			a.endObsoleteDegradations(view, spec, now)
			specs[stored.Spec] = spec
		}
	}

	for id, spec := range specs {
		if record := e.apps[id].updateRecord(view, spec, now); record != nil {
			changes = append(changes, record)
		}
	}
	return changes
}

// admitApp returns the evidence about an app, and creates it if necessary. It returns nil if the limit is reached.
func (e *Evidence) admitApp(view *state.View, spec core.RunSpec, now core.Timestamp) *app {
	id := spec.SpecID()
	if a := e.apps[id]; a != nil {
		return a
	}
	if (len(e.apps)+1)*appBytes > maxAppBytes {
		e.omittedAt = now
		return nil
	}

	a := &app{series: series{periods: make([]period, 0, appPeriods)}, calm: Calm{Since: now}}
	a.inherit(view, spec, func(i core.InstanceID) *instance { return e.admitInstance(view, id, a, i, now) }, now)
	e.apps[id] = a
	return a
}

// addInstances adds the requests of single instances to the evidence about their app.
func (e *Evidence) addInstances(view *state.View, id core.PathID, a *app, versions []types.VersionTraffic, now core.Timestamp) {
	for _, v := range versions {
		for _, reported := range v.Instances {
			sample := countsOf(reported.Requests, reported.Maintenance, reported.Slow, reported.MeanLatencyMs)
			a.hasInstanceCounts = true
			if sample.isEmpty() {
				continue
			}

			if i := e.admitInstance(view, id, a, reported.Instance, now); i != nil {
				i.add(sample, now)
				i.judge(sample, &a.usual, !a.version.hasServed, now)
			}
		}
	}
	a.findOutliers()
}

// admitInstance returns the evidence about an instance, and creates it if necessary. It returns nil if the app has no such instance,
// or if the limit is reached.
func (e *Evidence) admitInstance(view *state.View, id core.PathID, a *app, instanceID core.InstanceID, now core.Timestamp) *instance {
	if i := a.instances[instanceID]; i != nil {
		return i
	}

	stored, exists := view.Instance(instanceID)
	if !exists || stored.Spec != id || (e.instances+1)*instanceBytes > maxInstanceBytes {
		return nil
	}

	if a.instances == nil {
		a.instances = map[core.InstanceID]*instance{}
	}
	i := &instance{series: series{periods: make([]period, 0, instancePeriods)}, seenAt: now}
	a.instances[stored.ID] = i // The stored ID shares its memory with the state.
	e.instances++
	return i
}

// sweep removes the evidence about missing apps, and about missing or idle instances. It leaves outliers to endObsoleteDegradations.
func (e *Evidence) sweep(view *state.View, now core.Timestamp) {
	e.sweptAt = now
	e.instances = 0

	for id, a := range e.apps {
		if _, exists := view.Spec(id); !exists {
			delete(e.apps, id)
			continue
		}

		maps.DeleteFunc(a.instances, func(instanceID core.InstanceID, i *instance) bool {
			_, exists := view.Instance(instanceID)
			return !i.isOutlier && (!exists || len(i.from(now.Add(-maxPeriodAge))) == 0)
		})
		e.instances += len(a.instances)
	}
}

// IsObserving reports whether sources have reported throughout the given time until now. Otherwise, the absence of a degradation
// proves no recovery.
func (e *Evidence) IsObserving(length time.Duration, now core.Timestamp) bool {
	if e == nil {
		return false
	}

	e.mu.RLock()
	defer e.mu.RUnlock()
	return now.Sub(e.sampledAt) <= maxSilence && now.Sub(e.coverage.since) >= length
}
