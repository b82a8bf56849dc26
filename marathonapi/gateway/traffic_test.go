package gateway

import (
	"fmt"
	"net/netip"
	"reflect"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/gateway/proxy"
	"stadion/marathonapi/routing"
	"stadion/marathonapi/types"
)

const sampledVersion = core.Timestamp(1_798_761_600_000)

// backendWith returns the statistics of a backend that has one target for each of the counts.
func backendWith(app core.PathID, counts ...proxy.Counts) proxy.BackendStats {
	b := proxy.BackendStats{Backend: &routing.Backend{Name: string(app), App: app}}
	b.Versions = []proxy.VersionStats{{App: app, Version: sampledVersion.String()}}
	for n, c := range counts {
		target := routing.Target{App: app, Version: sampledVersion.String(), Instance: core.InstanceID(fmt.Sprint("i", n))}
		target.Addr = netip.AddrPortFrom(netip.IPv6Loopback(), uint16(n+1))
		b.Targets = append(b.Targets, proxy.TargetStats{Target: target, Counts: c})
		b.Versions[0].Add(c)
	}
	return b
}

func TestSampleHasTheRequestsSinceThePreviousOne(t *testing.T) {
	now := time.Now()
	s := trafficSampler{sampledAt: now}
	earlier := proxy.Counts{ByClass: [6]uint64{2: 10}, Successes: 10, LatencyBuckets: [10]uint64{10}}
	s.sample([]proxy.BackendStats{backendWith("/web", earlier, earlier)}, now.Add(5*time.Second))

	later := earlier
	later.Add(proxy.Counts{ByClass: [6]uint64{4: 2, 5: 3}, Successes: 1, Rejections: 1, Errors: 3, MaintenancePages: 2,
		Pinned: 2, PinnedErrors: 1, LatencySum: 5 * time.Second, LatencyBuckets: [10]uint64{3: 3, 4: 1, 6: 1}})
	got := s.sample([]proxy.BackendStats{backendWith("/web", earlier, later)}, now.Add(10*time.Second))

	requests := core.Requests{Sent: 5, Responses: core.Responses{Succeeded: 1, Failed: 3}, Rejected: 1}
	slow := types.SlowRequests{2, 1, 1}
	want := []types.VersionTraffic{{
		Version: sampledVersion, Requests: requests, RequestsPerSecond: 1, ErrorsPerSecond: 0.6, MeanLatencyMs: 1000,
		Slow: slow, Maintenance: 2, Pinned: 2, PinnedErrors: 1,
		Instances: []types.InstanceTraffic{{Instance: "i1", Requests: requests, MeanLatencyMs: 1000, Slow: slow, Maintenance: 2}},
	}}
	if !reflect.DeepEqual(got["/web"], want) {
		t.Errorf("sample() = %+v, want %+v", got["/web"], want)
	}
}

func TestSampleRemembersIdleBackendsUntilTheyAreRemoved(t *testing.T) {
	var s trafficSampler
	sent := func(total uint64) uint64 {
		counts := proxy.Counts{ByClass: [6]uint64{2: total}}
		return s.sample([]proxy.BackendStats{backendWith("/web", counts)}, time.Now())["/web"][0].Instances[0].Requests.Sent
	}
	sent(10)

	// The leader takes a missing sample for a silent gateway.
	if got := s.sample(nil, time.Now()); got == nil || len(got) != 0 {
		t.Errorf("sample() without traffic = %#v, want an empty map", got)
	}

	s.keepOnly(func(string) bool { return true })
	if got := sent(11); got != 1 {
		t.Errorf("requests after an idle sample = %d, want 1", got)
	}

	s.keepOnly(func(string) bool { return false })
	if len(s.totals) != 0 {
		t.Errorf("totals after the removal of the backend = %v, want none", s.totals)
	}
}

func TestSampleOmitsTheCallsBetweenMembers(t *testing.T) {
	b := backendWith("/db", proxy.Counts{ByClass: [6]uint64{5: 3}, Errors: 3})
	b.Backend.IsOfMember = true

	var s trafficSampler
	if got := s.sample([]proxy.BackendStats{b}, time.Now()); len(got) != 0 {
		t.Errorf("sample() = %+v, want no traffic", got)
	}
}

func TestSampledInstancesAreLimited(t *testing.T) {
	counts := make([]proxy.Counts, maxSampledInstances/2+1)
	for n := range counts {
		counts[n].ByClass[2] = 1
	}

	var s trafficSampler
	got := s.sample([]proxy.BackendStats{backendWith("/a", counts...), backendWith("/b", counts...)}, time.Now())
	if len(got) != 2 || len(got["/a"][0].Instances)+len(got["/b"][0].Instances) != len(counts) {
		t.Errorf("sample() has %d apps, want both, and the instances of only one", len(got))
	}
}
