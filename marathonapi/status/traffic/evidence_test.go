package traffic

import (
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/types"
)

func steadyLoad(int, time.Duration) load { return load{perSecond: 10, failed: 0.5} }

func heapBytes() int {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

// report reports requests of one version of a site, without those of single instances.
func (r *rig) report(s *site, v types.VersionTraffic) {
	r.evidence.Add(r.currentView(), "edge", Sample{s.app.ID: {v}}, r.now)
}

func requestsOf(succeeded, failed uint64) core.Requests {
	return core.Requests{Sent: succeeded + failed, Responses: core.Responses{Succeeded: succeeded, Failed: failed}}
}

func TestEvidenceIsLimited(t *testing.T) {
	r := newRig(1)
	for range 5000 {
		r.addSite(8, steadyLoad)
	}
	r.run(4 * time.Second)
	last := r.sites[len(r.sites)-1]
	if verdict := r.verdict(last); verdict.Summary.Requests == 0 || verdict.IsOmitted {
		t.Errorf("with 5,000 apps, Verdict() = %+v, want requests", verdict)
	}

	// Further apps and sources fill the other limits.
	for range 5000 {
		r.addSite(1, steadyLoad)
	}
	r.now = r.now.Add(sampleInterval)
	sample := Sample{}
	for _, s := range r.sites {
		sample[s.app.ID] = r.sampleSite(s)
	}
	for n := range 30 {
		r.evidence.Add(r.currentView(), fmt.Sprint("gateway", n), sample, r.now)
	}

	e := &r.evidence
	if len(e.apps) != maxAppBytes/appBytes || e.instances != maxInstanceBytes/instanceBytes || e.sampleBytes < maxSampleBytes-1024 {
		t.Errorf("the evidence has %d apps, %d instances and %d bytes of samples, want it full", len(e.apps), e.instances, e.sampleBytes)
	}
	if !slices.ContainsFunc(r.sites, func(s *site) bool { return r.verdict(s).IsOmitted }) {
		t.Error("no verdict says that its app was omitted")
	}

	full := heapBytes()
	e.apps, e.sources = nil, nil
	const limit = maxAppBytes + maxInstanceBytes + maxSampleBytes
	if used := full - heapBytes(); used > limit || used < limit/2 {
		t.Errorf("the full evidence takes %d MiB, want nearly %d MiB", used>>20, limit>>20)
	}
	runtime.KeepAlive(r)
	runtime.KeepAlive(sample)
}

func TestEvidenceForgetsDeletedAppsAndInstances(t *testing.T) {
	r := newRig(1)
	kept, deleted := r.addSite(2, steadyLoad), r.addSite(2, steadyLoad)
	r.step()

	r.state.RemoveSpec(deleted.app.ID)
	r.state.RemoveInstance(kept.instances[0].ID)
	r.view = nil
	r.run(sweepInterval)

	if e := &r.evidence; len(e.apps) != 1 || e.instances != 1 {
		t.Errorf("the evidence has %d apps and %d instances, want one of each", len(e.apps), e.instances)
	}
}

func TestErrorsOfTheProxyCountOnlyWhileAnInstanceIsAvailable(t *testing.T) {
	for _, condition := range []core.Condition{core.Running, core.Staging} {
		r := newRig(1)
		s := r.addSite(1, nil)
		s.instances[0].Condition = condition
		r.release(s)

		for range 10 {
			r.now = r.now.Add(sampleInterval)
			r.report(s, types.VersionTraffic{Requests: requestsOf(500, 10)}) // The successes are redirects.
		}

		verdict := r.verdict(s)
		if (verdict.Degradation != nil) != (condition == core.Running) || verdict.Summary.DescribeErrors() != "100%" {
			t.Errorf("with an instance that is %v, Verdict() = %+v", condition, verdict)
		}
	}
}

func TestMaintenancePageIsNeitherServedNorADegradation(t *testing.T) {
	r := newRig(1)
	s := r.addSite(1, nil)
	play := func(v types.VersionTraffic) Verdict {
		v.Version = s.app.Version
		for range 10 {
			r.now = r.now.Add(sampleInterval)
			r.report(s, v)
		}
		return r.verdict(s)
	}

	pages := types.VersionTraffic{Requests: requestsOf(1, 20), Maintenance: 20}
	if verdict := play(pages); !verdict.IsInMaintenance || verdict.Degradation != nil {
		t.Errorf("during the maintenance, Verdict() = %+v", verdict)
	}
	if verdict := play(types.VersionTraffic{Requests: requestsOf(20, 0)}); verdict.IsInMaintenance || verdict.Degradation != nil {
		t.Errorf("after the maintenance, Verdict() = %+v", verdict)
	}
}

func TestRecentTrafficIsKnownOnlyWhileASourceReports(t *testing.T) {
	r := newRig(1)
	s := r.addSite(1, nil)
	if r.evidence.HasSource(r.now) {
		t.Error("there is a source before any report")
	}

	r.report(s, types.VersionTraffic{RequestsPerSecond: 10, MeanLatencyMs: 10})
	r.now = r.now.Add(5 * time.Second)
	r.report(s, types.VersionTraffic{RequestsPerSecond: 30, ErrorsPerSecond: 10, MeanLatencyMs: 30})

	var got types.VersionTraffic
	for _, v := range r.evidence.Recent(s.app.ID, r.now) {
		got.Add(v)
	}
	if !r.evidence.HasSource(r.now) || got.RequestsPerSecond != 20 || got.ErrorsPerSecond != 5 || got.MeanLatencyMs != 25 {
		t.Errorf("Recent() adds up to %+v, want a source and the means of both samples", got)
	}

	later := r.now.Add(core.GatewayTimeout)
	if versions := r.evidence.Recent(s.app.ID, later); len(versions) > 0 || r.evidence.HasSource(later) {
		t.Errorf("Recent() = %+v after the source has become silent, want no traffic and no source", versions)
	}
}
