package traffic

// This file distinguishes a maintenance page from load shedding and circuit breakers. All have the status 503 and a long Retry-After,
// but a maintenance begins with a change of the app, whose new configuration then responds to all its requests in that way.

import (
	"slices"

	"stadion/core"
	"stadion/marathonapi/types"
)

// pagesPerBypass allows for a few requests that bypass a maintenance page, such as those of a monitor.
const pagesPerBypass = 10

// maintenancePages tracks whether the pages of a configuration are a maintenance.
type maintenancePages struct {
	surplus     uint64         // the good responses that no bypass explains, times pagesPerBypass
	plannedAt   core.Timestamp // the latest sample with pages but without a high surplus, or 0
	isUnplanned bool           // the configuration has served, or its pages have continued a problem
}

// add records the responses in a sample, and reports whether its pages are errors.
func (m *maintenancePages) add(pages, served uint64, continuesProblem bool, now core.Timestamp) bool {
	m.surplus += pagesPerBypass * served
	m.surplus = min(m.surplus-min(m.surplus, pages), 2*pagesPerBypass*provingRequests)
	hasServed := m.surplus >= pagesPerBypass*provingRequests

	switch {
	case pages > 0 && m.plannedAt == 0 && continuesProblem:
		m.isUnplanned = true
	case hasServed: // The reports mix both kinds of responses while a maintenance ends.
		m.isUnplanned = m.isUnplanned || now.Sub(m.plannedAt) > maxSampleDelay
	case pages > 0:
		m.plannedAt = now
	}
	return m.isUnplanned && pages > 0
}

// countSheddingAsErrors returns the traffic of a sample, in which only the intended maintenance pages are still marked as such.
func (a *app) countSheddingAsErrors(spec core.RunSpec, versions []types.VersionTraffic, now core.Timestamp) []types.VersionTraffic {
	v := &a.version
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

	// Neither a restart nor a failover turns the pages of a circuit breaker into a maintenance.
	continuesProblem := now.Sub(a.sheddingAt) < maxMemory || (a.degradation != nil && v.changedAt < a.degradation.countedFrom)
	isCurrentShedding := v.pages.add(current.Maintenance, countServed(current.Requests), continuesProblem, now)
	isOutdatedShedding := v.outdatedPages.add(outdated.Maintenance, countServed(outdated.Requests), continuesProblem, now)
	if !isCurrentShedding && !isOutdatedShedding {
		return versions
	}

	a.sheddingAt = now
	versions = slices.Clone(versions) // The sample belongs to the caller of Evidence.Add.
	for n, t := range versions {
		if (isCurrent(t) && isCurrentShedding) || (!isCurrent(t) && isOutdatedShedding) {
			versions[n].Maintenance, versions[n].Instances = 0, slices.Clone(t.Instances)
			for k := range t.Instances {
				versions[n].Instances[k].Maintenance = 0
			}
		}
	}
	return versions
}

func countServed(r core.Requests) uint64 { return r.Succeeded - min(r.Rejected, r.Succeeded) }
