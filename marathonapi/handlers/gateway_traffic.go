package handlers

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"stadion/core"
	"stadion/core/format"
	"stadion/core/state"
	"stadion/leader/machine"
	"stadion/marathonapi/explain"
	"stadion/marathonapi/status"
	"stadion/marathonapi/types"
)

const (
	// trafficSumLifetime is how long the sum of the gateways' traffic is reused if no report arrives.
	trafficSumLifetime = time.Second
	// trafficSampleInterval is the shortest time between two samples of the traffic history.
	trafficSampleInterval = 5 * time.Second
	trafficHistoryLength  = time.Hour
	// maxTrafficHistories limits the apps and pods whose traffic is recorded per minute. The history then takes about 30 MiB.
	maxTrafficHistories = 5000
	// maxReportedRate is far above any real rate or latency, and low enough that sums and products stay finite.
	maxReportedRate = 1e12
	// maxBackendNameRunes limits the names under which the scheduler keeps the evidence of a release.
	maxBackendNameRunes = 300
)

// releasingSpecs returns the apps and pods whose responses the gateways should report. It includes the releases that have yet to
// begin, so that a gateway already reports frequently when the first instance of a candidate responds.
func releasingSpecs(snap *state.Snapshot) (ids []core.PathID) {
	for id, r := range snap.Releases() {
		if len(ids) >= types.MaxReportedInstances {
			break
		}

		ids = append(ids, id)
		if r.Predecessor != "" {
			ids = append(ids, r.Predecessor)
		}
	}
	return ids
}

// checkReportedNumbers rejects rates that could add up to infinity, which no JSON response can contain.
func checkReportedNumbers(report *types.GatewayReport) error {
	for _, versions := range report.Traffic {
		for _, v := range versions {
			numbers := []float64{v.RequestsPerSecond, v.ErrorsPerSecond, v.MeanLatencyMs}
			if slices.Max(numbers) > maxReportedRate || slices.Min(numbers) < -maxReportedRate {
				return core.NewValidationError("/traffic", "must have rates and latencies of at most 1e12")
			}
		}
	}
	return nil
}

// submitResponses passes the responses in a report to the scheduler.
func (s *Server) submitResponses(ctx context.Context, report *types.GatewayReport) error {
	if len(report.Responses) == 0 {
		return nil
	}

	command := machine.ReportResponses{Gateway: report.ID, SampledAt: report.SampledAt}
	room := types.MaxReportedInstances
	for _, id := range slices.Sorted(maps.Keys(report.Responses)) {
		instances := report.Responses[id][:min(len(report.Responses[id]), room)]
		for n := range instances {
			instances[n].Backend = format.Truncate(instances[n].Backend, maxBackendNameRunes)
		}
		if len(instances) > 0 {
			command.Specs = append(command.Specs, machine.SpecResponses{ID: id, Instances: instances})
			room -= len(instances)
		}
	}

	ctx, cancel := context.WithTimeout(ctx, gatewaySubmitTimeout)
	defer cancel()
	_, err := s.loop.Submit(ctx, command)
	return err
}

// trafficBySpec holds the recent traffic of each app and pod that has any, by version. It is never modified once it is built.
type trafficBySpec map[core.PathID][]types.VersionTraffic

// recentTraffic returns the sum of the traffic of all gateways that are reporting.
func (g *gatewayReports) recentTraffic(snap *state.Snapshot, now core.Timestamp) trafficBySpec {
	g.lock(snap)
	defer g.mu.Unlock()
	return g.sumTraffic(now)
}

// sumTraffic implements recentTraffic. The caller must hold g.mu.
func (g *gatewayReports) sumTraffic(now core.Timestamp) trafficBySpec {
	if g.sum != nil && now.Sub(g.summedAt).Abs() < trafficSumLifetime {
		return g.sum
	}

	g.sum = trafficBySpec{}
	g.summedAt = now
	for _, report := range g.byID {
		if now.Sub(report.receivedAt) >= core.GatewayTimeout {
			continue
		}

		for id, versions := range report.traffic {
			for _, v := range versions {
				n := slices.IndexFunc(g.sum[id], func(other types.VersionTraffic) bool { return other.Version == v.Version })
				if n < 0 {
					g.sum[id] = append(g.sum[id], v)
				} else {
					g.sum[id][n].Add(v)
				}
			}
		}
	}
	return g.sum
}

// updateStreaks adds the traffic in one report to the failure streaks, and removes those that are over. The caller must hold g.mu.
func (g *gatewayReports) updateStreaks(snap *state.Snapshot, reported trafficBySpec, now core.Timestamp) {
	for id, versions := range reported {
		spec, exists := snap.Spec(id)
		if !exists {
			continue
		}

		requests := status.CurrentRequests(spec, versions)
		if streak, hasStreak := g.streaks[id]; hasStreak || requests.Failed > 0 {
			g.streaks[id] = streak.Plus(spec, requests, now)
		}
	}

	maps.DeleteFunc(g.streaks, func(id core.PathID, streak explain.FailureStreak) bool {
		_, exists := snap.Spec(id)
		return !exists || streak.IsOver(now)
	})
}

// failureStreaks returns a copy of the failure streaks.
func (g *gatewayReports) failureStreaks(snap *state.Snapshot) map[core.PathID]explain.FailureStreak {
	g.lock(snap)
	defer g.mu.Unlock()
	return maps.Collect(maps.All(g.streaks))
}

// byName returns the traffic of an app or pod by the names of its versions, newest first.
func (t trafficBySpec) byName(snap *state.Snapshot, id core.PathID) []types.VersionTraffic {
	sums := map[string]types.VersionTraffic{}
	for _, v := range t[id] {
		name := ""
		if v.Version != 0 {
			name = status.VersionName(&snap.View, id, v.Version)
		}

		sum := sums[name]
		sum.Name = name
		sum.Version = max(sum.Version, v.Version)
		sum.Add(v)
		sums[name] = sum
	}

	newestFirst := func(a, b types.VersionTraffic) int { return cmp.Compare(b.Version, a.Version) }
	return slices.SortedFunc(maps.Values(sums), newestFirst)
}

// trafficHistory holds the traffic of the last hour. A minute in which no gateway has reported is omitted.
type trafficHistory struct {
	minutes   []*trafficMinute // oldest first
	sampledAt core.Timestamp
}

// trafficMinute holds the sums of the samples that were taken in one minute.
type trafficMinute struct {
	startedAt core.Timestamp
	samples   int
	bySpec    map[core.PathID]trafficRates
	isFull    bool // some specs were omitted, so the absence of a spec does not mean that it had no traffic
}

// trafficRates holds amounts per second.
type trafficRates struct{ requests, errors, latencyMs float64 }

func (h *trafficHistory) isSampleDue(now core.Timestamp) bool {
	return now.Sub(h.sampledAt) >= trafficSampleInterval
}

// addSample adds the current traffic to the history, and removes the minutes that have expired.
func (h *trafficHistory) addSample(traffic trafficBySpec, now core.Timestamp) {
	h.sampledAt = now
	h.minutes = slices.DeleteFunc(h.minutes, func(m *trafficMinute) bool { return now.Sub(m.startedAt) >= trafficHistoryLength })

	startedAt := core.NewTimestamp(now.Time().Truncate(time.Minute))
	if len(h.minutes) == 0 || h.minutes[len(h.minutes)-1].startedAt != startedAt {
		h.minutes = append(h.minutes, &trafficMinute{startedAt: startedAt, bySpec: map[core.PathID]trafficRates{}})
	}

	minute := h.minutes[len(h.minutes)-1]
	minute.samples++
	for id, versions := range traffic {
		rates, isKnown := minute.bySpec[id]
		if !isKnown && len(minute.bySpec) == maxTrafficHistories {
			minute.isFull = true
			continue
		}

		for _, v := range versions {
			rates.requests += v.RequestsPerSecond
			rates.errors += v.ErrorsPerSecond
			rates.latencyMs += v.RequestsPerSecond * v.MeanLatencyMs
		}
		minute.bySpec[id] = rates
	}
}

// samplesOf returns the averages of an app or pod for each minute, oldest first. It returns nil if there were no requests.
func (h *trafficHistory) samplesOf(id core.PathID, now core.Timestamp) (samples []types.TrafficSample) {
	hasRequests := false
	for _, minute := range h.minutes {
		rates, isKnown := minute.bySpec[id]
		wasOmitted := minute.isFull && !isKnown
		if wasOmitted || now.Sub(minute.startedAt) >= trafficHistoryLength {
			continue
		}

		sample := types.TrafficSample{
			At:                minute.startedAt,
			RequestsPerSecond: rates.requests / float64(minute.samples),
			ErrorsPerSecond:   rates.errors / float64(minute.samples),
		}
		if rates.requests > 0 {
			sample.MeanLatencyMs = rates.latencyMs / rates.requests
			hasRequests = true
		}
		samples = append(samples, sample)
	}

	if !hasRequests {
		return nil
	}
	return samples
}

// historyOf returns the traffic and the releases of an app or pod in the last hour, or nil if it has had no requests.
func (g *gatewayReports) historyOf(snap *state.Snapshot, id core.PathID, now core.Timestamp) *types.TrafficHistory {
	g.lock(snap)
	samples := g.history.samplesOf(id, now)
	g.mu.Unlock()
	if samples == nil {
		return nil
	}

	history := &types.TrafficHistory{Samples: samples}
	for _, spec := range snap.SpecVersions(id) {
		isNewConfiguration := spec.SpecVersionInfo().LastConfigChangeAt == spec.SpecVersion()
		if isNewConfiguration && now.Sub(spec.SpecVersion()) < trafficHistoryLength {
			history.Releases = append(history.Releases, types.VersionRef{Version: format.Version(spec), Stamp: spec.SpecVersion()})
		}
	}
	return history
}
