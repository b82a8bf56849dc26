package traffic

import (
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/types"
)

// playInstances reports the same requests for each instance of a site every five seconds.
func (r *rig) playInstances(s *site, length time.Duration, trafficOf func(instance int) types.InstanceTraffic) {
	for end := r.now.Add(length); r.now < end; {
		r.now = r.now.Add(5 * time.Second)

		v := types.VersionTraffic{Version: s.instances[0].Version}
		for n, i := range s.instances {
			own := trafficOf(n)
			own.Instance = i.ID
			v.Add(types.VersionTraffic{Requests: own.Requests, Maintenance: own.Maintenance})
			v.Instances = append(v.Instances, own)
		}
		r.store(r.evidence.Add(r.currentView(), "a", Sample{s.app.ID: {v}}, r.now))
	}
}

var (
	allServed = types.InstanceTraffic{Requests: core.Requests{Sent: 10, Responses: core.Responses{Succeeded: 10}}}
	allFailed = types.InstanceTraffic{Requests: core.Requests{Sent: 10, Responses: core.Responses{Failed: 10}}}
)

func TestDegradationLastsWhileItsFixIsBeingDeployed(t *testing.T) {
	r := newRig(1)
	s := r.addSite(2, nil)
	failing := func(int) types.InstanceTraffic { return allFailed }
	r.playInstances(s, time.Minute, failing)

	// The instances of the fix cannot start.
	fix := *s.app
	fix.Version, fix.VersionInfo = r.now, &core.VersionInfo{LastConfigChangeAt: r.now}
	s.app, r.view = &fix, nil
	r.state.PutSpec(s.app)

	r.playInstances(s, time.Minute, failing)
	if r.verdict(s).Degradation == nil {
		t.Fatal("the degradation has ended, although the old instances still fail all requests")
	}

	canary := *s.instances[0]
	canary.ID, canary.Version = core.NewInstanceID(fix.ID, "0ab6b7c1-9a3b-11ea-8d8e-000000000009"), fix.Version
	s.instances, r.view = append(s.instances, &canary), nil
	r.state.PutInstance(&canary)
	if degradation := r.verdict(s).Degradation; degradation.Affects(canary.ID) || !degradation.Affects(s.instances[0].ID) {
		t.Errorf("degradation = %+v, want it to affect only the old instances", degradation)
	}

	r.release(s)
	if r.verdict(s).Degradation == nil {
		t.Error("the degradation has ended, although the fix has not served a request")
	}

	r.playInstances(s, 5*time.Second, func(int) types.InstanceTraffic { return allServed })
	if degradation := r.verdict(s).Degradation; degradation != nil {
		t.Errorf("degradation = %+v after the fix has served requests", degradation)
	}
}

func TestInstanceThatStaysInMaintenanceIsNamed(t *testing.T) {
	page := allFailed
	page.Maintenance = page.Requests.Failed

	r := newRig(1)
	s := r.addSite(3, nil)
	r.playInstances(s, 3*time.Minute, func(int) types.InstanceTraffic { return allServed })

	r.release(s)
	r.playInstances(s, 3*time.Minute, func(int) types.InstanceTraffic { return page })
	if verdict := r.verdict(s); verdict.Degradation != nil || !verdict.IsInMaintenance {
		t.Fatalf("verdict = %+v while all instances are in maintenance", verdict)
	}

	r.playInstances(s, 3*time.Minute, func(n int) types.InstanceTraffic {
		if n == 0 {
			return page
		}
		return allServed
	})
	if degradation := r.verdict(s).Degradation; degradation.Outlier(s.instances[0].ID) == nil || len(degradation.Outliers) != 1 {
		t.Fatalf("degradation = %+v, want only the first instance", degradation)
	}

	r.playInstances(s, time.Minute, func(int) types.InstanceTraffic { return allServed })
	if degradation := r.verdict(s).Degradation; degradation != nil {
		t.Errorf("degradation = %+v after the maintenance", degradation)
	}
}

func TestCircuitBreakerIsNoMaintenance(t *testing.T) {
	page := allFailed
	page.Maintenance = page.Requests.Failed

	r := newRig(1)
	s := r.addSite(2, nil)
	r.playInstances(s, 3*time.Minute, func(int) types.InstanceTraffic { return allServed })

	// The steps are no change, a release, a failover and another release.
	for n, change := range []func(){func() {}, func() { r.release(s) }, r.failOver, func() { r.release(s) }} {
		change()
		r.playInstances(s, 6*time.Minute, func(int) types.InstanceTraffic { return page })
		if verdict := r.verdict(s); verdict.IsInMaintenance || !r.isAlerting(verdict.Degradation) {
			t.Fatalf("after step %d, verdict = %+v, want an alert", n, verdict)
		}
	}
}

func TestReleaseOfAMaintenancePageIsHarmless(t *testing.T) {
	page := allFailed
	page.Maintenance = page.Requests.Failed

	r := newRig(1)
	s := r.addSite(2, nil)
	r.now = startOfPeriod(r.now).Add(periodLength / 2)
	r.playInstances(s, 65*time.Second, func(int) types.InstanceTraffic { return allServed })

	// The last requests of the old instance share a period with the first ones of its replacement.
	r.release(s)
	s.instances = s.instances[:1]
	for range 20 {
		r.playInstances(s, 5*time.Second, func(int) types.InstanceTraffic { return page })
		if degradation := r.verdict(s).Degradation; degradation != nil {
			t.Fatalf("degradation = %+v", degradation)
		}
	}
}

func TestAimedErrorsDoNotBlameAVersion(t *testing.T) {
	for name, c := range map[string]struct {
		failed, pinnedErrors uint64 // of 100 requests, half of which are pinned
		want                 bool
	}{
		"only pinned requests fail": {25, 25, false},
		"all requests fail alike":   {40, 20, true},
	} {
		r := newRig(1)
		s := r.addSite(1, nil)
		requests := core.Requests{Sent: 100, Responses: core.Responses{Succeeded: 100 - c.failed, Failed: c.failed}}
		for range 10 {
			r.now = r.now.Add(5 * time.Second)
			v := types.VersionTraffic{Version: s.app.Version, Requests: requests, Pinned: 50, PinnedErrors: c.pinnedErrors}
			r.evidence.Add(r.currentView(), "a", Sample{s.app.ID: {v}}, r.now)
		}

		if d := r.verdict(s).Degradation; d == nil || d.HasBegunWithVersion != c.want {
			t.Errorf("%s: Degradation = %+v, want HasBegunWithVersion %t", name, d, c.want)
		}
	}
}

func TestSwitchesToAndFromMaintenanceAreHarmless(t *testing.T) {
	page := allFailed
	page.Maintenance = page.Requests.Failed

	for _, length := range []time.Duration{time.Minute, time.Hour} {
		r := newRig(1)
		s := r.addSite(2, nil)
		play := func(length time.Duration, instances ...types.InstanceTraffic) {
			for range length / (5 * time.Second) {
				r.playInstances(s, 5*time.Second, func(n int) types.InstanceTraffic { return instances[n] })
				if d := r.verdict(s).Degradation; d != nil {
					t.Fatalf("Degradation = %+v after %v", d, r.elapsed())
				}
			}
		}

		play(3*time.Minute, allServed, allServed)
		r.release(s)
		play(length, page, page)
		play(10*time.Second, allServed, page)
		play(time.Minute, allServed, allServed)
	}
}

func TestFivePercentAreFoundOnAQuietSite(t *testing.T) {
	r := newRig(1)
	s := r.addSite(1, nil)
	r.playInstances(s, time.Minute, func(int) types.InstanceTraffic { return allServed })

	// These are the 20 errors in 400 requests that the table of incidents calls convincing.
	requests := 0
	r.playInstances(s, 400*5*time.Second, func(int) types.InstanceTraffic {
		requests++
		if requests%20 == 0 {
			return types.InstanceTraffic{Requests: core.Requests{Sent: 1, Responses: core.Responses{Failed: 1}}}
		}
		return types.InstanceTraffic{Requests: core.Requests{Sent: 1, Responses: core.Responses{Succeeded: 1}}}
	})
	if r.verdict(s).Degradation == nil {
		t.Error("the app is not degraded")
	}
}

// The release comes before the errors of the earlier version have become a degradation, so they seem to begin with it.
func TestVersionIsBlamedOnlyForNewErrors(t *testing.T) {
	const runs = 200
	for name, c := range map[string]struct {
		before, after   float64
		atLeast, atMost int
	}{
		"the same errors":       {before: 0.05, after: 0.05, atMost: runs / 50},
		"new errors":            {before: 0, after: 0.1, atLeast: runs * 9 / 10, atMost: runs},
		"an outage after a few": {before: 0.02, after: 1, atLeast: runs * 9 / 10, atMost: runs},
	} {
		blamed := 0
		for seed := range uint64(runs) {
			r, share := newRig(seed), c.before
			s := r.addSite(2, func(int, time.Duration) load { return load{perSecond: 10, failed: share} })
			r.run(10 * time.Second)

			// A sample reaches back six seconds, so the site has no visitors while the version changes.
			s.loadAt = func(int, time.Duration) load { return load{} }
			r.run(sampleInterval)
			r.release(s)
			s.loadAt = func(int, time.Duration) load { return load{perSecond: 10, failed: c.after} }
			r.run(time.Minute)

			if d := r.verdict(s).Degradation; d != nil && d.HasBegunWithVersion {
				blamed++
			}
		}

		if blamed < c.atLeast || blamed > c.atMost {
			t.Errorf("%s: %d of %d versions were blamed, want %d to %d", name, blamed, runs, c.atLeast, c.atMost)
		}
	}
}

func TestRollbackEndsTheDegradationOfItsRelease(t *testing.T) {
	r := newRig(1)
	s := r.addSite(2, nil)
	r.playInstances(s, 3*time.Minute, func(int) types.InstanceTraffic { return allServed })
	r.now = startOfPeriod(r.now).Add(periodLength)
	r.release(s)
	r.playInstances(s, time.Minute, func(int) types.InstanceTraffic { return allFailed })
	if d := r.verdict(s).Degradation; d == nil || !d.HasBegunWithVersion {
		t.Fatalf("degradation = %+v, want one that has begun with the release", d)
	}

	r.release(s)
	s.app.VersionInfo.RestoredFrom = 1
	if d := r.verdict(s).Degradation; d != nil {
		t.Errorf("degradation = %+v after the rollback", d)
	}

	scaled := *s.app
	scaled.Version, scaled.VersionInfo = r.now+1, &core.VersionInfo{LastConfigChangeAt: s.app.Version}
	s.app, r.view = &scaled, nil
	r.state.PutSpec(s.app)
	if d := r.verdict(s).Degradation; d != nil {
		t.Errorf("degradation = %+v after a scaling that has followed the rollback", d)
	}
}

// The degradation is found as soon as its second period has a few requests, so their share says little.
func TestFewLatestRequestsDoNotDecideTheCause(t *testing.T) {
	requests := func(failed, sent uint64) Counts {
		return Counts{Requests: core.Requests{Sent: sent, Responses: core.Responses{Failed: failed, Succeeded: sent - failed}}}
	}

	for name, c := range map[string]struct {
		before, first, second Counts
		hasBegunWithVersion   bool
	}{
		"errors from the start":   {requests(0, 3), requests(6, 28), requests(2, 4), true},
		"outage after good ones":  {requests(0, 200), requests(10, 10), requests(1, 1), false},
		"outage late in a period": {requests(0, 0), requests(1, 30), requests(10, 10), false},
	} {
		since := startOfPeriod(1_000_000)
		a := &app{version: version{isNew: true, firstAt: since - 1, counts: c.before.plus(c.first).plus(c.second)}}
		a.periods = []period{{startedAt: since, Counts: c.first}, {startedAt: since.Add(periodLength), Counts: c.second}}
		a.degradation = &degradation{measure: failures, since: since}

		if got := a.hasDegradationBegunWithVersion(); got != c.hasBegunWithVersion {
			t.Errorf("%s: hasDegradationBegunWithVersion() = %t, want %t", name, got, c.hasBegunWithVersion)
		}
	}
}
