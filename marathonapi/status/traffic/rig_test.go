package traffic

import (
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/types"
)

const (
	start = core.Timestamp(1_798_761_600_000)

	gateways       = 3
	sampleInterval = 6 * time.Second
	alertDelay     = 5 * time.Minute
)

// load describes the requests of one instance at one moment. The shares are disjoint.
type load struct {
	perSecond                       float64
	failed, rejected, hanging, slow float64
}

// site is an app whose instances get the load that a function returns for the time since the start of the simulation.
type site struct {
	app       *core.App
	instances []*core.Instance
	loadAt    func(instance int, at time.Duration) load
}

// rig plays sites in simulated time. Each of its gateways gets an equal part of the requests, and reports in a phase of its own.
type rig struct {
	evidence Evidence
	state    *state.State
	view     *state.View
	sites    []*site
	random   *rand.Rand

	startedAt, now core.Timestamp
	reports        int
	writes         int            // of degradations
	silentUntil    core.Timestamp // the reports of the first gateway are lost until then
}

func newRig(seed uint64) *rig {
	r := &rig{state: state.New(), random: rand.New(rand.NewPCG(seed, 1))}
	r.startedAt = start + core.Timestamp(r.random.IntN(60_000))
	r.now = r.startedAt
	return r
}

func (r *rig) addSite(instances int, loadAt func(instance int, at time.Duration) load) *site {
	s := &site{app: &core.App{ID: core.PathID(fmt.Sprint("/app", len(r.sites))), Instances: instances}, loadAt: loadAt}
	for n := range instances {
		id := core.NewInstanceID(s.app.ID, fmt.Sprintf("0ab6b7c1-9a3b-11ea-8d8e-%012d", n))
		s.instances = append(s.instances, &core.Instance{ID: id, Spec: s.app.ID, Condition: core.Running, Agent: &core.AgentInfo{}})
	}

	r.sites = append(r.sites, s)
	r.release(s)
	return s
}

// release replaces the configuration of a site and of all its instances at once.
func (r *rig) release(s *site) { r.releaseTo(s, len(s.instances)) }

// releaseTo is like release, but replaces only the given number of instances, as canaries do.
func (r *rig) releaseTo(s *site, count int) {
	app := *s.app
	app.Version = r.now
	app.VersionInfo = &core.VersionInfo{LastConfigChangeAt: r.now}
	s.app = &app
	r.state.PutSpec(s.app)

	for n, old := range s.instances[:count] {
		i := *old
		i.Version, i.ActiveSince = r.now, r.now
		s.instances[n] = &i
		r.state.PutInstance(&i)
	}
	r.view = nil
}

// failOver leaves only what is stored.
func (r *rig) failOver() { r.evidence = Evidence{} }

// replace replaces an instance of a site with a running one.
func (r *rig) replace(s *site, n int) {
	i := *s.instances[n]
	r.state.RemoveInstance(i.ID)
	i.ID, i.ActiveSince = core.NewInstanceID(i.Spec, fmt.Sprintf("0ab6b7c1-9a3b-11ea-8d8e-%012x", int64(r.now))), r.now
	s.instances[n] = &i
	r.state.PutInstance(&i)
	r.view = nil
}

// store stores the changes that a sample has caused, as the scheduler does.
func (r *rig) store(changes []*core.Degradation) {
	for _, d := range changes {
		if len(d.Symptoms) > 0 {
			r.state.PutDegradation(d)
		} else {
			r.state.RemoveDegradation(d.Spec)
		}
		r.writes++
		r.view = nil
	}
}

func (r *rig) elapsed() time.Duration { return r.now.Sub(r.startedAt) }

func (r *rig) currentView() *state.View {
	if r.view == nil {
		r.view = &r.state.Snapshot(1, 1, r.now).View
	}
	return r.view
}

func (r *rig) verdict(s *site) Verdict { return r.evidence.Verdict(r.currentView(), s.app, r.now) }

// isAlerting reports whether a degradation raises an alert now, unless one is already firing.
func (r *rig) isAlerting(t *Degradation) bool {
	return t != nil && t.MayStartAlert && r.now.Sub(t.Since) >= alertDelay
}

// step advances the time to the next report of a gateway.
func (r *rig) step() {
	r.now = r.now.Add(sampleInterval / gateways)
	r.reports++
	if r.reports%gateways == 0 && r.now < r.silentUntil {
		return
	}

	sample := Sample{}
	for _, s := range r.sites {
		if versions := r.sampleSite(s); len(versions) > 0 {
			sample[s.app.ID] = versions
		}
	}
	r.store(r.evidence.Add(r.currentView(), string(rune('a'+r.reports%gateways)), sample, r.now))
}

// runUntil plays the given time, and returns early with true once a condition holds.
func (r *rig) runUntil(length time.Duration, isDone func() bool) bool {
	for end := r.now.Add(length); r.now < end; {
		r.step()
		if isDone() {
			return true
		}
	}
	return false
}

func (r *rig) run(length time.Duration) { r.runUntil(length, func() bool { return false }) }

func (r *rig) sampleSite(s *site) (versions []types.VersionTraffic) {
	const parts = 3 // The load can change within a sample.
	const part = sampleInterval / parts

	for n, i := range s.instances {
		own := types.InstanceTraffic{Instance: i.ID}
		for p := range parts {
			// The requests from before a release belong to the previous version, and are left out.
			if at := r.now.Add(-time.Duration(p+1) * part); at >= i.Version {
				r.addRequests(&own, s.loadAt(n, at.Sub(r.startedAt)), part.Seconds()/gateways)
			}
		}
		if own.Requests.Sent == 0 {
			continue
		}

		if len(versions) == 0 || versions[len(versions)-1].Version != i.Version {
			versions = append(versions, types.VersionTraffic{Version: i.Version})
		}
		v := &versions[len(versions)-1]

		own.MeanLatencyMs = 30 + 1500*float64(own.Slow[0])/float64(own.Requests.Sent)
		v.Add(types.VersionTraffic{
			Requests:          own.Requests,
			Slow:              own.Slow,
			MeanLatencyMs:     own.MeanLatencyMs,
			RequestsPerSecond: float64(own.Requests.Sent) / sampleInterval.Seconds(),
			ErrorsPerSecond:   float64(own.Requests.Failed) / sampleInterval.Seconds(),
		})
		v.Instances = append(v.Instances, own)
	}
	return versions
}

func (r *rig) addRequests(to *types.InstanceTraffic, l load, seconds float64) {
	requests := l.perSecond * seconds
	failed, rejected := r.poisson(requests*l.failed), r.poisson(requests*l.rejected)
	hanging, slow := r.poisson(requests*l.hanging), r.poisson(requests*l.slow)
	good := r.poisson(requests * (1 - l.failed - l.rejected - l.hanging - l.slow))

	to.Requests = to.Requests.Plus(core.Requests{
		Sent:      good + failed + rejected + hanging + slow,
		Responses: core.Responses{Succeeded: good + rejected + slow, Failed: failed},
		Rejected:  rejected,
	})
	for bound := range oneSecondBound + 1 {
		to.Slow[bound] += hanging + slow
	}
}

// poisson returns a random number of events with the given mean.
func (r *rig) poisson(mean float64) (n uint64) {
	if mean <= 1e-9 {
		return 0
	}
	if mean > 30 {
		return uint64(max(0, math.Round(mean+math.Sqrt(mean)*r.random.NormFloat64())))
	}

	for sum := r.random.ExpFloat64(); sum < mean; sum += r.random.ExpFloat64() {
		n++
	}
	return n
}
