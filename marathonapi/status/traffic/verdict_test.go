package traffic

import (
	"math"
	"slices"
	"testing"
	"time"
)

const (
	seeds = 10
	// onsetTime is the time for which a site is healthy before its situation begins.
	onsetTime = 12 * time.Minute
	day       = 24 * time.Hour
)

// skipIfShort leaves a simulation out of the run with the race detector, which finds nothing in a single goroutine.
func skipIfShort(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates hours of requests; run it without -short")
	}
}

// situation returns the load of one of three instances, given its usual load and the time since the situation has begun.
type situation func(usual load, instance int, since time.Duration) load

func failShare(share float64) situation {
	return func(l load, _ int, _ time.Duration) load { l.failed = share; return l }
}

// onFirstInstance limits a situation to one instance.
func onFirstInstance(s situation) situation {
	return func(l load, instance int, since time.Duration) load {
		if instance > 0 {
			return l
		}
		return s(l, instance, since)
	}
}

// inWaves repeats a situation for ten seconds at the given interval.
func inWaves(interval time.Duration, s situation) situation {
	return func(l load, instance int, since time.Duration) load {
		if since%interval >= 10*time.Second {
			return l
		}
		return s(l, instance, since)
	}
}

func becomeSlow(l load, _ int, _ time.Duration) load { l.slow = 1 - l.failed; return l }

// newSituationRig returns a rig at the beginning of a situation, which ends after the given time. Its site usually fails 0.5%.
func newSituationRig(seed uint64, perSecond float64, s situation, length time.Duration) (*rig, *site) {
	r := newRig(seed)
	site := r.addSite(3, func(instance int, at time.Duration) load {
		usual := load{perSecond: perSecond / 3, failed: 0.005}
		if at < onsetTime || at >= onsetTime+length {
			return usual
		}
		return s(usual, instance, at-onsetTime)
	})
	r.run(onsetTime)
	return r, site
}

func TestIncidentsAreFoundAndEnd(t *testing.T) {
	skipIfShort(t)

	hang := func(l load, _ int, _ time.Duration) load { return load{perSecond: l.perSecond / 5, hanging: 1} }
	hangPartly := func(l load, _ int, _ time.Duration) load { l.hanging = 0.4; return l }
	reject := func(l load, _ int, _ time.Duration) load { return load{perSecond: l.perSecond, rejected: 1} }

	for name, c := range map[string]struct {
		perSecond float64
		situation situation
		symptom   Symptom
		within    time.Duration // in the median; a single run may take four times as long
		isNamed   bool          // the first instance is an outlier
	}{
		"outage, busy":         {100, failShare(1), Failing, 30 * time.Second, false},
		"outage, quiet":        {1.0 / 60, failShare(1), Failing, 5 * time.Minute, false},
		"20%, few requests":    {3, failShare(0.2), Failing, 55 * time.Second, false},
		"20%, quiet":           {0.2, failShare(0.2), Failing, 7 * time.Minute, false},
		"5%, busy":             {100, failShare(0.05), Failing, time.Minute, false},
		"5%, few requests":     {5, failShare(0.05), Failing, 3 * time.Minute, false},
		"a burst every minute": {100, inWaves(time.Minute, failShare(1)), Failing, 90 * time.Second, false},
		"a burst every 2 min":  {100, inWaves(2*time.Minute, failShare(1)), Failing, 150 * time.Second, false},
		"one fails all":        {3, onFirstInstance(failShare(1)), Failing, 40 * time.Second, true},
		"one fails 20%":        {9, onFirstInstance(failShare(0.2)), Failing, 90 * time.Second, true},
		"one is slow":          {3, onFirstInstance(becomeSlow), Slow, 75 * time.Second, true},
		"one hangs":            {9, onFirstInstance(hang), Slow, 90 * time.Second, true},
		"one rejects":          {3, onFirstInstance(reject), Rejecting, 75 * time.Second, true},
		"all are slow":         {3, becomeSlow, Slow, time.Minute, false},
		"all hang":             {3, hang, Hanging, time.Minute, false},
		"40% hang":             {4, hangPartly, Hanging, 90 * time.Second, false},
		"all reject":           {3, reject, Rejecting, time.Minute, false},
	} {
		const length = 20 * time.Minute
		var delays []time.Duration
		lapses := 0
		for seed := range uint64(seeds) {
			r, s := newSituationRig(seed, c.perSecond, c.situation, length)
			isFound := func() bool {
				degradation := r.verdict(s).Degradation
				return degradation != nil && degradation.Symptom == c.symptom && (len(degradation.Outliers) > 0) == c.isNamed
			}
			if !r.runUntil(4*c.within, isFound) {
				t.Errorf("%s, seed %d: Degradation = %+v after %v", name, seed, r.verdict(s).Degradation, 4*c.within)
				continue
			}
			delays = append(delays, r.elapsed()-onsetTime)

			hasAlerted, hasLapsed := false, false
			r.runUntil(onsetTime+length-r.elapsed(), func() bool {
				degradation := r.verdict(s).Degradation
				hasAlerted = hasAlerted || r.isAlerting(degradation)
				hasLapsed = hasLapsed || degradation == nil
				if degradation == nil {
					return false
				}

				isWrongInstance := func(o Outlier) bool { return !c.isNamed || o.Instance.ID != s.instances[0].ID }
				if slices.ContainsFunc(degradation.Outliers, isWrongInstance) || degradation.HasBegunWithVersion {
					t.Errorf("%s, seed %d: wrong cause after %v: %+v", name, seed, r.elapsed(), degradation)
					return true
				}
				return false
			})
			if hasLapsed {
				lapses++
			}
			if !hasAlerted {
				t.Errorf("%s, seed %d: no alert", name, seed)
			}

			recovery := max(5*time.Minute, time.Duration(100/c.perSecond)*time.Second)
			if !r.runUntil(recovery, func() bool { return r.verdict(s).Degradation == nil }) {
				t.Errorf("%s, seed %d: no recovery after %v: %+v", name, seed, recovery, r.verdict(s).Degradation)
			}
		}

		slices.Sort(delays)
		if len(delays) > 0 {
			t.Logf("%s: found after %v, at most %v; %d of %d runs have a lapse",
				name, delays[len(delays)/2], slices.Max(delays), lapses, seeds)
		}
		if len(delays) > 0 && delays[len(delays)/2] > c.within {
			t.Errorf("%s: found after %v, want at most %v in the median", name, delays, c.within)
		}
		if lapses > seeds/10 {
			t.Errorf("%s: the degradation has ended too early in %d of %d runs", name, lapses, seeds)
		}
	}
}

func TestHarmlessSituationsAreNotDegraded(t *testing.T) {
	skipIfShort(t)

	// The additional requests come on top of the usual ones.
	add := func(factor float64, share func(*load) *float64) situation {
		return func(l load, _ int, _ time.Duration) load {
			l.perSecond *= 1 + factor
			l.failed /= 1 + factor
			*share(&l) = factor / (1 + factor)
			return l
		}
	}

	for name, s := range map[string]situation{
		"1% of errors":               failShare(0.01),
		"one burst":                  inWaves(day, failShare(1)),
		"one burst on one instance":  onFirstInstance(inWaves(day, failShare(1))),
		"one pause of one instance":  onFirstInstance(inWaves(day, becomeSlow)),
		"a scanner":                  add(20, func(l *load) *float64 { return &l.rejected }),
		"a scanner on one instance":  onFirstInstance(add(20, func(l *load) *float64 { return &l.rejected })),
		"long polls":                 add(5, func(l *load) *float64 { return &l.slow }),
		"visitors who leave":         add(5, func(l *load) *float64 { return &l.hanging }),
		"all visitors go to sleep":   func(load, int, time.Duration) load { return load{} },
		"one instance gets the most": onFirstInstance(func(l load, _ int, _ time.Duration) load { l.perSecond *= 20; return l }),
	} {
		for _, perSecond := range []float64{0.05, 3, 100} {
			for seed := range uint64(seeds) {
				r, site := newSituationRig(seed, perSecond, s, day)
				if r.runUntil(10*time.Minute, func() bool { return r.verdict(site).Degradation != nil }) {
					t.Errorf("%s, %v/s, seed %d: Degradation = %+v after %v",
						name, perSecond, seed, r.verdict(site).Degradation, r.elapsed())
				}
			}
		}
	}
}

func TestDegradationBeginsWithAVersionOnlyIfTheTimesSaySo(t *testing.T) {
	for name, c := range map[string]struct {
		share         float64
		beforeRelease time.Duration // the time from the first error to the release
		want          bool
	}{
		"outage from the release on": {1, 0, true},
		"20% from the release on":    {0.2, 0, true},
		"outage a little later":      {1, -20 * time.Second, false},
		"20% a minute later":         {0.2, -time.Minute, false},
		"outage a little earlier":    {1, 20 * time.Second, false},
		"20% a minute earlier":       {0.2, time.Minute, false},
	} {
		for seed := range uint64(seeds) {
			r := newRig(seed)
			s := r.addSite(3, func(_ int, at time.Duration) load {
				if at < onsetTime {
					return load{perSecond: 3}
				}
				return load{perSecond: 3, failed: c.share}
			})

			r.run(onsetTime + c.beforeRelease)
			r.release(s)
			r.run(3 * time.Minute)

			degradation := r.verdict(s).Degradation
			if degradation == nil || degradation.HasBegunWithVersion != c.want {
				t.Errorf("%s, seed %d: Degradation = %+v, want HasBegunWithVersion %t", name, seed, degradation, c.want)
			} else if c.want && degradation.Earliest <= s.app.Version {
				t.Errorf("%s, seed %d: Earliest = %s, want a time after the release at %s", name, seed, degradation.Earliest, s.app.Version)
			}
		}
	}
}

func TestUsualErrorsAlertOnlyAtFirst(t *testing.T) {
	skipIfShort(t)

	visitors := func(at time.Duration) float64 { return max(0, math.Sin(2*math.Pi*at.Hours()/24)) }
	for name, usual := range map[string]func(at time.Duration) load{
		"a share by day and night": func(time.Duration) load { return load{perSecond: 1, failed: 0.3} },
		"a share during the day":   func(at time.Duration) load { return load{perSecond: 3 * visitors(at), failed: 0.08} },
		"a broken robot": func(at time.Duration) load {
			all := 3*visitors(at) + 0.1 + 0.05
			return load{perSecond: all, failed: 0.05 / all}
		},
	} {
		isDown := false
		r := newRig(1)
		s := r.addSite(2, func(_ int, at time.Duration) load {
			if isDown {
				return load{perSecond: usual(at).perSecond, failed: 1}
			}
			return usual(at)
		})

		isAlerting := func() bool { return r.isAlerting(r.verdict(s).Degradation) }
		if !r.runUntil(day, isAlerting) {
			t.Errorf("%s: no alert on the first day, when the errors could be an incident", name)
		}
		r.run(day + 9*time.Hour - r.elapsed())
		if r.runUntil(day+21*time.Hour, isAlerting) {
			t.Errorf("%s: an alert after %v: %+v", name, r.elapsed(), r.verdict(s).Degradation)
		}
		if summary := r.verdict(s).Summary; summary.Failed == 0 {
			t.Errorf("%s: Summary = %+v, want the usual errors", name, summary)
		}

		isDown = true
		if !r.runUntil(6*time.Minute, isAlerting) {
			t.Errorf("%s: an outage raises no alert", name)
		}
	}
}

func TestUsualErrorsContinueAProblemButBeginNone(t *testing.T) {
	skipIfShort(t)

	share := 0.3
	r := newRig(1)
	s := r.addSite(2, func(int, time.Duration) load { return load{perSecond: 1, failed: share} })
	isReported := func() bool { v := r.verdict(s); return v.Degradation != nil || v.HasUsualErrors }

	r.run(10 * time.Minute)
	if r.runUntil(day+time.Hour, func() bool { return !isReported() }) || r.verdict(s).Degradation != nil {
		t.Fatalf("Verdict = %+v after %v, want a degradation and then usual errors", r.verdict(s), r.elapsed())
	}

	share = 0.01
	r.run(10 * time.Minute)
	share = 0.2
	if r.runUntil(time.Hour, isReported) {
		t.Errorf("Verdict = %+v, want no problem after a recovery", r.verdict(s))
	}
}

func TestOutageNeverBecomesUsual(t *testing.T) {
	skipIfShort(t)

	r, s := newSituationRig(1, 1, failShare(0.6), 2*day)
	r.run(10 * time.Minute)
	if r.runUntil(day+12*time.Hour, func() bool { return r.verdict(s).Degradation == nil }) {
		t.Errorf("the degradation has ended after %v", r.elapsed())
	}
}

// disturb causes one of the harmless events of a cluster. A scale-up that must wait has no effect on requests.
func (r *rig) disturb(s *site) {
	switch r.random.IntN(6) {
	case 0:
		r.failOver()
	case 1: // A reload of marathon-lb loses a sample.
		r.silentUntil = r.now.Add(sampleInterval)
	case 2:
		r.silentUntil = r.now.Add(3 * time.Minute)
	case 3: // a kill or a drain
		r.replace(s, r.random.IntN(len(s.instances)))
	case 4:
		r.releaseTo(s, 1)
	default:
		r.release(s)
	}
}

func TestHealthyAppsRaiseNoAlert(t *testing.T) { playHealthyDays(t, 10) }

func TestHealthyAppsRaiseNoAlert_Slow(t *testing.T) { playHealthyDays(t, 1000) }

// playHealthyDays plays each day with another app and a new leader, which knows no usual errors. The apps get between one request in
// ten minutes and 300 per second, and have one release and about three disturbances a day. Every second app fails exactly 1% of its
// requests, and the others less.
func playHealthyDays(t *testing.T, days uint64) {
	skipIfShort(t)

	var alerts, degradations int
	for seed := range days {
		r := newRig(seed)
		peak := math.Pow(10, -2.8+5.3*r.random.Float64())
		usual := load{failed: min(0.01, 0.02*r.random.Float64()), rejected: 0.3 * r.random.Float64(), hanging: 0.05 * r.random.Float64(),
			slow: 0.3 * r.random.Float64()}
		instances := 1 + r.random.IntN(5)

		// The traffic follows the day, and jumps by a random factor every few minutes.
		surge := 1.0
		s := r.addSite(instances, func(int, time.Duration) load {
			l := usual
			l.perSecond = surge * peak / float64(instances)
			return l
		})

		releaseAt := time.Duration(r.random.Float64() * float64(day))
		var hadDegradation, wasAlerting bool
		r.runUntil(day, func() bool {
			if r.random.IntN(100) == 0 {
				surge = math.Exp(r.random.NormFloat64()/2) * (0.55 + 0.45*math.Sin(2*math.Pi*r.elapsed().Hours()/24))
			}
			if r.random.IntN(int(day/3/(sampleInterval/gateways))) == 0 {
				r.disturb(s)
			}
			if r.elapsed() >= releaseAt {
				r.release(s)
				releaseAt = 2 * day
			}

			degradation := r.verdict(s).Degradation
			if degradation != nil && !hadDegradation {
				degradations++
				t.Logf("day %d, %.3g/s: needs attention after %v: %+v", seed, peak, r.elapsed(), degradation)
			}
			if r.isAlerting(degradation) && !wasAlerting {
				alerts++
			}
			hadDegradation, wasAlerting = degradation != nil, r.isAlerting(degradation)
			return false
		})
	}

	t.Logf("%d days: %d false alerts, and %d times an app needed attention", days, alerts, degradations)
	if alerts > int(days/1000) || degradations > int(days/100) {
		t.Errorf("%d false alerts and %d degradations in %d days, want at most 1 and 10 in 1,000 days", alerts, degradations, days)
	}
}
