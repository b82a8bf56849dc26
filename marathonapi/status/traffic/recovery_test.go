package traffic

import (
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/types"
)

var harms = map[Symptom]load{
	Failing:   {perSecond: 2, failed: 1},
	Hanging:   {perSecond: 2, hanging: 1},
	Rejecting: {perSecond: 2, rejected: 1},
	Slow:      {perSecond: 2, slow: 1},
}

// newHarmedRig returns a rig whose site has served for a while, and has then been reported for the given load.
func newHarmedRig(t *testing.T, harm load) (*rig, *site) {
	t.Helper()
	r := newRig(1)
	s := r.addSite(2, nil)
	r.play(s, 4*time.Minute, load{perSecond: 2})
	r.play(s, 3*time.Minute, harm)
	if r.verdict(s).Degradation == nil {
		t.Fatalf("the load %+v is not reported", harm)
	}
	return r, s
}

func (r *rig) play(s *site, length time.Duration, l load) {
	s.loadAt = func(int, time.Duration) load { return l }
	r.run(length)
}

// requireLasting plays a load, during which the site's degradation must last and keep its beginning.
func (r *rig) requireLasting(t *testing.T, s *site, length time.Duration, l load, since core.Timestamp) {
	t.Helper()
	s.loadAt = func(int, time.Duration) load { return l }
	hasChanged := func() bool {
		d := r.verdict(s).Degradation
		return d == nil || d.Since != since
	}
	if hasChanged() || r.runUntil(length, hasChanged) {
		t.Fatalf("with the load %+v, Degradation = %+v after %v, want one since %s", l, r.verdict(s).Degradation, r.elapsed(), since)
	}
}

func TestDegradationOutlastsFailoversAndSymptoms(t *testing.T) {
	for first, firstLoad := range harms {
		for second, secondLoad := range harms {
			t.Run(symptomNames[first]+"-"+symptomNames[second], func(t *testing.T) {
				r, s := newHarmedRig(t, firstLoad)
				since := r.verdict(s).Degradation.Since

				r.requireLasting(t, s, 2*time.Minute, secondLoad, since)
				r.failOver()
				r.requireLasting(t, s, 4*time.Minute, load{}, since)
				r.requireLasting(t, s, 2*time.Minute, firstLoad, since)
				if d := r.verdict(s).Degradation; d.Symptom != first || d.IsSevere != (first == Failing || first == Hanging) {
					t.Errorf("Degradation = %+v, want the first symptom, which is severe only without a response of the app", d)
				}

				r.play(s, time.Minute, load{perSecond: 2})
				if d, stored := r.verdict(s).Degradation, r.currentView().Degradation(s.app.ID); d != nil || stored != nil {
					t.Errorf("after the recovery, Degradation = %+v, and %+v is stored", d, stored)
				}
			})
		}
	}
}

func TestLastingDegradationCausesFewWrites(t *testing.T) {
	r, _ := newHarmedRig(t, load{perSecond: 2, failed: 0.25})
	r.run(time.Hour)
	if r.writes > 30 {
		t.Errorf("%d writes in an hour, want at most 30", r.writes)
	}
}

func TestDegradationWithoutVisitorsEnds(t *testing.T) {
	for name, c := range map[string]struct {
		isOutlier bool
		change    func(*rig, *site)
		lasts     time.Duration
	}{
		"no change":               {false, func(*rig, *site) {}, maxMemory},
		"no change of an outlier": {true, func(*rig, *site) {}, maxMemory},
		"a release":               {false, (*rig).release, maxMemory},
		"a late failover":         {false, func(r *rig, _ *site) { r.run(3 * time.Minute); r.failOver() }, maxMemory},
		"a kill of the outlier":   {true, func(r *rig, s *site) { r.replace(s, 0); r.evidence.sweptAt = 0 }, 0},
		"a kill of a peer":        {true, func(r *rig, s *site) { r.replace(s, 1) }, maxMemory},
		"a suspension":            {false, func(r *rig, s *site) { s.app.Instances = 0; r.step(); s.app.Instances = 2 }, 0},
	} {
		r := newRig(1)
		s := r.addSite(2, nil)
		r.play(s, 4*time.Minute, load{perSecond: 2})
		s.loadAt = func(instance int, _ time.Duration) load {
			if c.isOutlier && instance > 0 {
				return load{perSecond: 2}
			}
			return harms[Failing]
		}
		r.run(3 * time.Minute)
		r.play(s, sampleInterval, load{})

		c.change(r, s)
		from := r.now
		hasEnded := r.runUntil(2*maxMemory, func() bool {
			if d := r.verdict(s).Degradation; r.isAlerting(d) {
				t.Fatalf("after %s, three minutes of errors raise an alert: %+v", name, d)
			}
			return r.verdict(s).Degradation == nil && r.currentView().Degradation(s.app.ID) == nil
		})
		if lasted := r.now.Sub(from); !hasEnded || (lasted-c.lasts).Abs() > maxSampleDelay {
			t.Errorf("after %s, the degradation lasts for %v, want %v", name, lasted, c.lasts)
		}
	}
}

func TestInstanceWithoutRequestsIsNotBlamed(t *testing.T) {
	r, s := newHarmedRig(t, harms[Failing])
	r.play(s, sampleInterval, load{})
	r.replace(s, 0)
	if d := r.verdict(s).Degradation; d.Affects(s.instances[0].ID) || !d.Affects(s.instances[1].ID) {
		t.Errorf("Degradation = %+v, want it to affect only the instance that has had requests", d)
	}
}

func TestPeerThatStartsBetweenWavesBlamesNoInstance(t *testing.T) {
	r := newRig(1)
	s := r.addSite(3, nil)
	for range 3 {
		r.play(s, 80*time.Second, load{perSecond: 2})
		r.play(s, 20*time.Second, harms[Failing])
	}
	r.play(s, 2*sampleInterval, load{perSecond: 2})

	r.replace(s, 0)
	isBlaming := func() bool {
		d := r.verdict(s).Degradation
		return d == nil || len(d.Outliers) > 0
	}
	if r.runUntil(time.Minute, isBlaming) {
		t.Errorf("Degradation = %+v, want one of the whole app", r.verdict(s).Degradation)
	}
}

func TestUnansweredRequestsAreSummarized(t *testing.T) {
	r := newRig(1)
	s := r.addSite(1, nil)

	// HAProxy counts a request when it begins, so the second sample has five results of the first.
	for _, requests := range []core.Requests{{Sent: 60, Responses: core.Responses{Succeeded: 15}},
		{Sent: 35, Responses: core.Responses{Succeeded: 40}}} {
		r.now = r.now.Add(sampleInterval)
		r.report(s, types.VersionTraffic{Version: s.app.Version, Requests: requests})
	}
	if got := r.verdict(s).Summary.DescribeFailures(); got != "0%, 42% unanswered" {
		t.Errorf("DescribeFailures() = %q, want 42%% unanswered, which are 40 of 95 requests", got)
	}
}

func TestRecurringOutagesAlert(t *testing.T) {
	r := newRig(1)
	s := r.addSite(1, nil)
	var hasAlerted bool
	noteAlert := func() bool {
		hasAlerted = hasAlerted || r.isAlerting(r.verdict(s).Degradation)
		return false
	}
	playOutage := func() {
		down := *s.instances[0]
		down.Condition = core.Staging
		r.state.PutInstance(&down)
		r.view = nil
		for range 8 {
			r.now = r.now.Add(sampleInterval)
			r.report(s, types.VersionTraffic{Requests: requestsOf(0, 18)})
			noteAlert()
		}

		r.replace(s, 0)
		r.runUntil(2*time.Minute, noteAlert)
	}

	r.play(s, 3*time.Minute, load{perSecond: 3})
	playOutage()
	if d := r.verdict(s).Degradation; d != nil {
		t.Fatalf("Degradation = %+v after a single outage", d)
	}

	playOutage()
	if d := r.verdict(s).Degradation; d == nil || hasAlerted {
		t.Errorf("Degradation = %+v after two outages within four minutes, want one without an alert", d)
	}

	playOutage()
	if d := r.verdict(s).Degradation; d == nil || !hasAlerted || d.Affects(s.instances[0].ID) {
		t.Errorf("Degradation = %+v after three outages, want an alert that spares the instance", d)
	}
}

func TestLatenciesOfStickyAppsAreNotCompared(t *testing.T) {
	r := newRig(1)
	s := r.addSite(3, func(instance int, _ time.Duration) load {
		return onFirstInstance(becomeSlow)(load{perSecond: 1}, instance, 0)
	})
	s.app.PortDefinitions = []core.PortDefinition{{Port: 10000}}
	s.app.Labels = map[string]string{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "shop.example", "HAPROXY_0_STICKY": "true"}
	if r.runUntil(5*time.Minute, func() bool { return r.verdict(s).Degradation != nil }) {
		t.Errorf("Degradation = %+v", r.verdict(s).Degradation)
	}
}

func TestWarmUpIsHarmless(t *testing.T) {
	r := newRig(1)
	s := r.addSite(2, nil)
	r.play(s, 4*time.Minute, load{perSecond: 2})
	r.release(s)

	s.loadAt = func(int, time.Duration) load { return harms[Slow] }
	isDegraded := func() bool { return r.verdict(s).Degradation != nil }
	if r.runUntil(50*time.Second, isDegraded) {
		t.Fatalf("Degradation = %+v during the warm-up", r.verdict(s).Degradation)
	}
	if !r.runUntil(time.Minute, isDegraded) {
		t.Error("a version that stays slow is not degraded")
	}
}

// Whatever has held an alert back, such as a failover, it must not start once the harm is over.
func TestAlertStartsOnlySoonAfterASign(t *testing.T) {
	for symptom, harm := range harms {
		for _, failsOver := range []bool{false, true} {
			r, s := newHarmedRig(t, harm)
			isAlerting := func() bool { return r.isAlerting(r.verdict(s).Degradation) }
			r.run(3 * time.Minute)
			if failsOver {
				r.failOver()
			}

			r.play(s, 80*time.Second, load{})
			if r.runUntil(2*time.Minute, isAlerting) {
				t.Errorf("%s, failover %t: an alert may start without visitors", symptomNames[symptom], failsOver)
			}

			s.loadAt = func(int, time.Duration) load { return harm }
			if !r.runUntil(20*time.Second, isAlerting) {
				t.Errorf("%s, failover %t: no alert although the harm has returned", symptomNames[symptom], failsOver)
			}
		}
	}
}

// On a quiet site, the errors of one instance degrade the whole app for minutes after they have given way to slow requests.
func TestEarlierErrorsDoNotDelayTheAlertAboutAnOutlier(t *testing.T) {
	for seed := range uint64(10) {
		r := newRig(seed)
		s := r.addSite(3, func(instance int, at time.Duration) load {
			l := load{perSecond: 0.07}
			switch {
			case instance > 0 || at < 5*time.Minute:
			case at < 8*time.Minute:
				l.failed = 1
			default:
				l.hanging = 1
			}
			return l
		})

		if !r.runUntil(11*time.Minute, func() bool { return r.isAlerting(r.verdict(s).Degradation) }) {
			t.Errorf("seed %d: no alert after six minutes of harm: %+v", seed, r.verdict(s).Degradation)
		}
	}
}
