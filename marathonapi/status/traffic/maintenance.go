package traffic

// This file distinguishes a maintenance page from load shedding. Both have the status 503 and a long Retry-After, but a version in
// maintenance responds to all its requests in that way.

import (
	"slices"
	"time"

	"stadion/core"
	"stadion/marathonapi/types"
)

const (
	// pagesPerBypass allows for a few requests that bypass a maintenance page, such as those of a monitor.
	pagesPerBypass = 10
	// maxSheddingPause is the longest time between two signs of the same load shedding.
	maxSheddingPause = 5 * time.Minute
)

// maintenancePages tracks whether the maintenance pages of a configuration alternate with good responses.
type maintenancePages struct {
	served              uint64         // the good responses since the last sample with pages
	unmixed             uint64         // the pages since mixedAt
	mixedSince, mixedAt core.Timestamp // the first and the latest sample of the alternation
}

// add records the responses in a sample, and reports whether its pages are load shedding. While the app is degraded, any mix is,
// because a new version or a new leader would otherwise mistake the first pages for a recovery.
func (m *maintenancePages) add(pages, served uint64, isDegraded bool, now core.Timestamp) (isShedding bool) {
	m.served += served
	if pages == 0 {
		return false
	}

	isMixed := pagesPerBypass*m.served >= pages
	m.served = 0
	if !isMixed {
		// A sample of a quiet site has few requests, so a lasting alternation continues through a few pages in a row.
		m.unmixed += pages
		return m.unmixed < pagesPerBypass && m.mixedAt.Sub(m.mixedSince) > 2*maxSampleDelay && now.Sub(m.mixedAt) <= maxSheddingPause
	}

	if now.Sub(m.mixedAt) > maxSheddingPause {
		m.mixedSince = now
	}
	m.mixedAt, m.unmixed = now, 0

	// The reports also mix both kinds of responses while a maintenance begins or ends.
	return isDegraded || now.Sub(m.mixedSince) > maxSampleDelay
}

// countSheddingAsErrors returns the traffic of a sample, in which only the intended maintenance pages are still marked as such.
func (a *app) countSheddingAsErrors(spec core.RunSpec, versions []types.VersionTraffic, now core.Timestamp) []types.VersionTraffic {
	v, isDegraded := &a.version, a.degradation != nil
	isCurrent := func(t types.VersionTraffic) bool { return spec.SpecVersionInfo().IsUpToDate(t.Version) }

	// The configurations are judged separately, because a release can switch the page on or off.
	var current, outdated types.VersionTraffic
	for _, t := range versions {
		if isCurrent(t) {
			current.Add(t)
		} else if t.Version != 0 {
			outdated.Add(t)
		}
	}

	isCurrentShedding := v.pages.add(current.Maintenance, countServed(current.Requests), isDegraded, now)
	isOutdatedShedding := v.outdatedPages.add(outdated.Maintenance, countServed(outdated.Requests), isDegraded, now)
	if !isCurrentShedding && !isOutdatedShedding {
		return versions
	}

	// The sample belongs to the caller of Evidence.Add.
	versions = slices.Clone(versions)
	for n, t := range versions {
		if (isCurrent(t) && isCurrentShedding) || (!isCurrent(t) && isOutdatedShedding) {
			versions[n] = withoutMaintenance(t)
		}
	}
	return versions
}

func countServed(r core.Requests) uint64 { return r.Succeeded - min(r.Rejected, r.Succeeded) }

// withoutMaintenance returns a copy of the traffic in which the maintenance pages are plain errors.
func withoutMaintenance(t types.VersionTraffic) types.VersionTraffic {
	t.Maintenance = 0
	t.Instances = slices.Clone(t.Instances)
	for n := range t.Instances {
		t.Instances[n].Maintenance = 0
	}
	return t
}
