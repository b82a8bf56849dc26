package marathonlb

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"stadion/core"
	"stadion/marathonapi/types"
)

const (
	// maxSampleTime is the longest time that one sample covers. Older requests are omitted, because they would count as recent.
	maxSampleTime = 30 * time.Second
	// uptimeTolerance allows for the rounding of the uptime, and for HAProxy's cached clock.
	uptimeTolerance = 1500 * time.Millisecond
)

// reading is a response of HAProxy, with the time at which it was requested and received.
type reading struct {
	*statistics
	requestedAt, receivedAt time.Time
}

// isFromOlderProcess reports whether the process of r has started before that of other. The CSV has no process ID.
//
// HAProxy's uptime does not advance while its machine is paused, so such a pause looks like a reload. If the process is younger than
// maxSampleTime, its requests are then counted again.
func (r *reading) isFromOlderProcess(other *reading) bool {
	latestStart := r.receivedAt.Add(-r.uptime)
	return latestStart.Add(uptimeTolerance).Before(other.requestedAt.Add(-other.uptime))
}

// counter turns the successive responses from one address into samples. The zero value is ready to use.
type counter struct {
	last   *reading
	owners map[string]map[string]owner // by backend and server, as of last
	apps   map[core.PathID]bool        // the apps that have a backend in last; it is replaced, but never modified
}

// isOutdated reports whether a response comes from a process that a reload has replaced. Such a response must be ignored, because the
// counters of its process have already been dropped.
func (c *counter) isOutdated(next *reading) bool {
	return c.last != nil && next.isFromOlderProcess(c.last) && next.receivedAt.Sub(c.last.receivedAt) <= maxSampleTime
}

// baseline returns the backends with the counters from which the requests in next are counted, and the time of those counters. The map is
// nil if next can only serve as the baseline of its successor.
func (c *counter) baseline(next *reading) (map[string]*backend, time.Time) {
	if c.last == nil || next.receivedAt.Sub(c.last.receivedAt) > maxSampleTime {
		return nil, time.Time{}
	}

	// If two processes have started within the tolerance, the first one has had hardly any requests. They can count as one process.
	if !c.last.isFromOlderProcess(next) {
		return c.last.backends, c.last.receivedAt
	}
	if !next.isUptimeExact || next.uptime > maxSampleTime {
		return nil, time.Time{}
	}

	empty := make(map[string]*backend, len(next.backends))
	for name, b := range next.backends {
		empty[name] = b.withoutRequests()
	}
	return empty, next.receivedAt.Add(-max(next.uptime, time.Second))
}

// count returns the requests since the previous response. The result is nil if there is no baseline.
func (c *counter) count(d directory, next *reading) map[core.PathID][]types.VersionTraffic {
	baseline, since := c.baseline(next)
	isReloaded := c.last != nil && c.last.isFromOlderProcess(next)

	s := sample{}
	allOwners := map[string]map[string]owner{}
	c.apps = map[core.PathID]bool{}
	for name, b := range next.backends {
		apps := d.appsOf(name)
		if len(apps) == 0 {
			continue
		}

		owners := c.findOwners(d, name, b)
		allOwners[name] = owners
		for _, app := range apps {
			c.apps[app.SpecID()] = true
		}

		if earlier := baseline[name]; earlier != nil {
			s.addBackend(earlier, b, next.hasWarmAverage, func(server string) owner {
				o, isKnown := owners[server]
				if !isKnown {
					return owner{app: mainApp(apps, owners)}
				}

				// If another instance has taken over the port, either of them may have received these requests.
				if before, wasKnown := c.owners[name][server]; wasKnown && before != o && !isReloaded {
					return owner{app: before.app, version: before.version}
				}
				return o
			})
		}
	}

	c.last, c.owners = next, allOwners
	if baseline == nil {
		return nil
	}
	return s.traffic(next.receivedAt.Sub(since))
}

// findOwners returns the instances behind the servers of a backend. A server keeps an instance that has terminated, because HAProxy
// still sends requests to it until marathon-lb reloads.
func (c *counter) findOwners(d directory, name string, b *backend) map[string]owner {
	instances := d.endpointsOf(d.appsOf(name))
	owners := make(map[string]owner, len(b.servers))
	for server := range b.servers {
		if o, isFound := findOwner(instances, server); isFound {
			owners[server] = o
		} else if o, wasKnown := c.owners[name][server]; wasKnown {
			owners[server] = o
		}
	}
	return owners
}

// sample holds the sums of the requests of each owner, over all of its ports.
type sample map[owner]ownerSum

type ownerSum struct {
	requests  core.Requests
	slow      types.SlowRequests
	responses uint64  // the number of latencies in latencyMs
	latencyMs float64 // a sum
}

func (o ownerSum) plus(other ownerSum) ownerSum {
	return ownerSum{
		requests:  o.requests.Plus(other.requests),
		slow:      o.slow.Plus(other.slow),
		responses: o.responses + other.responses,
		latencyMs: o.latencyMs + other.latencyMs,
	}
}

func (o ownerSum) meanLatencyMs() float64 { return o.latencyMs / float64(max(o.responses, 1)) }

// addBackend adds the requests between two states of a backend. The function ownerOf gets "" for the requests without a server.
func (s sample) addBackend(earlier, later *backend, hasWarmAverage bool, ownerOf func(server string) owner) {
	add := func(server string, sum ownerSum) {
		if o := ownerOf(server); o.app != "" {
			s[o] = s[o].plus(sum)
		}
	}

	byServer, unserved := later.requestsSince(earlier)
	if unserved > 0 {
		add("", ownerSum{requests: core.Requests{Sent: unserved, Responses: core.Responses{Failed: unserved}}})
	}

	for server, requests := range byServer {
		from, to := earlier.servers[server], later.servers[server]
		responses := min(to.responses()-from.responses(), requests.Total())
		meanMs := estimateLatencyMs(from, to, hasWarmAverage)
		add(server, ownerSum{
			requests: requests, slow: countSlow(responses, meanMs), responses: responses, latencyMs: meanMs * float64(responses),
		})
	}
}

// traffic returns the sample in the form of a gateway's report, sorted by version and instance.
func (s sample) traffic(duration time.Duration) map[core.PathID][]types.VersionTraffic {
	versions := sample{}
	instances := map[owner][]types.InstanceTraffic{}
	for _, o := range s.sortedOwners() {
		version := owner{app: o.app, version: o.version}
		versions[version] = versions[version].plus(s[o])
		if o.instance != "" {
			instances[version] = append(instances[version],
				types.InstanceTraffic{Instance: o.instance, Requests: s[o].requests, MeanLatencyMs: s[o].meanLatencyMs(), Slow: s[o].slow})
		}
	}

	seconds := max(duration, time.Second).Seconds()
	traffic := map[core.PathID][]types.VersionTraffic{}
	for _, o := range versions.sortedOwners() {
		sum := versions[o]
		traffic[o.app] = append(traffic[o.app], types.VersionTraffic{
			Version:           o.version,
			Requests:          sum.requests,
			RequestsPerSecond: float64(sum.requests.Count()) / seconds,
			ErrorsPerSecond:   float64(sum.requests.Failed) / seconds,
			MeanLatencyMs:     sum.meanLatencyMs(),
			Slow:              sum.slow,
			Instances:         instances[o],
		})
	}
	return traffic
}

func (s sample) sortedOwners() []owner {
	return slices.SortedFunc(maps.Keys(s), func(a, b owner) int {
		return cmp.Or(cmp.Compare(a.version, b.version), cmp.Compare(a.instance, b.instance))
	})
}
