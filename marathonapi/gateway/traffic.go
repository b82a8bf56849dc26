package gateway

import (
	"maps"
	"net/netip"
	"time"

	"stadion/core"
	"stadion/marathonapi/gateway/proxy"
	"stadion/marathonapi/types"
)

// maxSampledInstances limits the instances in one sample, which then takes about 5 MiB of a report.
const maxSampledInstances = 30_000

// trafficSampler turns the proxy's counters into the samples from which the leader judges apps. It is not safe for concurrent use.
type trafficSampler struct {
	sampledAt time.Time
	// totals holds the counters at sampledAt by the name of their backend, except for those without requests.
	totals map[string]map[counterKey]trafficTotals
}

// versionKey identifies the counters of a version in a backend.
type versionKey struct {
	backend string
	app     core.PathID
	version string // empty for the requests that reached no target
}

// counterKey identifies the counters of a target. Without an address, it identifies those of a whole version.
type counterKey struct {
	versionKey
	address netip.AddrPort
}

type trafficTotals struct {
	requests     core.Requests
	maintenance  uint64
	pinned       uint64
	pinnedErrors uint64
	slow         types.SlowRequests
	latency      time.Duration
}

func totalsOf(c *proxy.Counts) trafficTotals {
	totals := trafficTotals{maintenance: c.MaintenancePages, pinned: c.Pinned, pinnedErrors: c.PinnedErrors, latency: c.LatencySum}
	responses := core.Responses{Succeeded: c.Successes, Failed: c.Errors}
	totals.requests = core.Requests{Sent: c.Total(), Responses: responses, Rejected: c.Rejections}
	for n, bound := range types.SlowBounds {
		totals.slow[n] = c.SlowerThan(bound)
	}
	return totals
}

// since returns the increase over earlier totals.
func (t trafficTotals) since(earlier trafficTotals) trafficTotals {
	now, before := t.requests, earlier.requests
	if now.Sent < before.Sent || now.Succeeded < before.Succeeded || now.Failed < before.Failed {
		return t // The target or its backend was removed and added again, which resets the counters.
	}

	// The counters are read one by one, so a part can be ahead of its whole.
	increase := func(now, before, whole uint64) uint64 { return min(now-min(before, now), whole) }

	d := trafficTotals{latency: max(t.latency-earlier.latency, 0)}
	d.requests.Sent = now.Sent - before.Sent
	d.requests.Failed = increase(now.Failed, before.Failed, d.requests.Sent)
	d.requests.Succeeded = increase(now.Succeeded, before.Succeeded, d.requests.Sent-d.requests.Failed)
	d.requests.Rejected = increase(now.Rejected, before.Rejected, d.requests.Succeeded)
	d.maintenance = increase(t.maintenance, earlier.maintenance, d.requests.Failed)
	d.pinned = increase(t.pinned, earlier.pinned, d.requests.Sent)
	d.pinnedErrors = increase(t.pinnedErrors, earlier.pinnedErrors, d.requests.Failed)
	for n := range d.slow {
		d.slow[n] = increase(t.slow[n], earlier.slow[n], d.requests.Sent)
	}
	return d
}

func (t trafficTotals) meanLatencyMs() float64 {
	return 1000 * t.latency.Seconds() / float64(t.requests.Sent)
}

// isDue reports whether the last sample is old enough for meaningful rates.
func (s *trafficSampler) isDue(now time.Time) bool { return now.Sub(s.sampledAt) >= time.Second }

// keepOnly forgets the counters of the backends that no longer exist.
func (s *trafficSampler) keepOnly(exists func(backend string) bool) {
	maps.DeleteFunc(s.totals, func(backend string, _ map[counterKey]trafficTotals) bool { return !exists(backend) })
}

// sample returns the traffic since the last sample. The list may omit the backends that have not changed since then.
func (s *trafficSampler) sample(backends []proxy.BackendStats, now time.Time) map[core.PathID][]types.VersionTraffic {
	seconds := now.Sub(s.sampledAt).Seconds()
	s.sampledAt = now
	if s.totals == nil {
		s.totals = map[string]map[counterKey]trafficTotals{}
	}

	current := map[string]map[counterKey]trafficTotals{}
	increaseOf := func(key counterKey, counts *proxy.Counts) trafficTotals {
		if key.app == "" || counts.Total() == 0 {
			return trafficTotals{}
		}

		if current[key.backend] == nil {
			current[key.backend] = map[counterKey]trafficTotals{}
		}
		totals := totalsOf(counts)
		current[key.backend][key] = totals
		return totals.since(s.totals[key.backend][key])
	}

	versions := map[versionKey]trafficTotals{}
	instances := map[versionKey][]types.InstanceTraffic{}
	addVersion := func(key versionKey, counts *proxy.Counts) {
		if d := increaseOf(counterKey{versionKey: key}, counts); d.requests.Sent > 0 {
			versions[key] = d
		}
	}

	for n := range backends {
		b := &backends[n]
		if b.Backend.IsOfMember {
			continue
		}

		addVersion(versionKey{b.Backend.Name, b.Backend.App, ""}, &b.Local)
		for n := range b.Versions {
			v := &b.Versions[n]
			addVersion(versionKey{b.Backend.Name, v.App, v.Version}, &v.Counts)
		}

		for n := range b.Targets {
			t := &b.Targets[n]
			key := versionKey{b.Backend.Name, t.App, t.Version}
			if d := increaseOf(counterKey{key, t.Addr}, &t.Counts); d.requests.Sent > 0 && t.Instance != "" {
				instances[key] = append(instances[key], types.InstanceTraffic{
					Instance:      t.Instance,
					Requests:      d.requests,
					MeanLatencyMs: d.meanLatencyMs(),
					Slow:          d.slow,
					Maintenance:   d.maintenance,
				})
			}
		}
		delete(s.totals, b.Backend.Name)
	}

	maps.Copy(s.totals, current)
	return listTraffic(versions, instances, seconds)
}

// listTraffic returns the traffic of a sample that has lasted for the given time.
func listTraffic(versions map[versionKey]trafficTotals, instances map[versionKey][]types.InstanceTraffic,
	seconds float64) map[core.PathID][]types.VersionTraffic {
	traffic := map[core.PathID][]types.VersionTraffic{}
	room := maxSampledInstances
	for key, d := range versions {
		version, _ := core.ParseTimestamp(key.version) // The empty version becomes 0.
		v := types.VersionTraffic{
			Version:           version,
			Requests:          d.requests,
			RequestsPerSecond: float64(d.requests.Sent) / seconds,
			ErrorsPerSecond:   float64(d.requests.Failed) / seconds,
			MeanLatencyMs:     d.meanLatencyMs(),
			Slow:              d.slow,
			Maintenance:       d.maintenance,
			Pinned:            d.pinned,
			PinnedErrors:      d.pinnedErrors,
		}

		// The order of the map is random, so the apps take turns if not all instances fit.
		if len(instances[key]) <= room {
			v.Instances = instances[key]
			room -= len(v.Instances)
		}
		traffic[key.app] = append(traffic[key.app], v)
	}
	return traffic
}
