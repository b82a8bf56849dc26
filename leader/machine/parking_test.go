package machine

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"stadion/core"
	"stadion/offers"
)

// offerRacks offers the agents a0, b1, a2, b3 and so on, each with the given CPUs, for a role.
func (r *rig) offerRacks(agents int, role string, cpuCount float64) *Batch {
	var list []offers.Offer
	for n := range agents {
		o := r.rackOffers(fmt.Sprintf("%c%d", 'a'+n%2, n))[0]
		o.Role, o.Resources[0].Value = role, cpuCount
		for k := range o.Resources {
			o.Resources[k].AllocationRole = role
		}
		list = append(list, o)
	}
	return r.sendOffers(list...)
}

// wantLastReasons checks the first reject reason of the last offer of each agent from offerRacks.
func (r *rig) wantLastReasons(id core.PathID, agents int, want func(agent string) offers.Reason) {
	r.t.Helper()
	last := lastOf(r.m.state.Stats(id))
	if len(last) != agents {
		r.t.Fatalf("%s has rejected the offers of %d agents, want %d", id, len(last), agents)
	}

	for _, o := range last {
		host := o.Offer.(*offers.Offer).Agent.Host
		if got := offers.Reason(o.Reasons[0]); got != want(host) {
			r.t.Errorf("%s has rejected %s for the reason %v, want %v", id, host, got, want(host))
		}
	}
}

// Specs without a class share their rejections too. Each keeps exact statistics, and launches as soon as an offer fits.
func TestParkedSpecsShareRejections(t *testing.T) {
	const apps, agents, rounds = 4, 8, 3
	for name, c := range map[string]struct {
		fields     string
		isExcluded func(agent, used string) bool
	}{
		"UNIQUE":           {`"constraints":[["hostname","UNIQUE"]]`, func(agent, used string) bool { return agent == used }},
		"CLUSTER":          {`"constraints":[["hostname","CLUSTER"]]`, func(agent, used string) bool { return agent != used }},
		"GROUP_BY":         {`"constraints":[["rack","GROUP_BY","2"]]`, func(agent, used string) bool { return agent[0] == used[0] }},
		"scored placement": {`"constraints":[["rack","GROUP_BY"]]`, func(string, string) bool { return false }},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			used := map[core.PathID]string{}
			for n := range apps {
				id, host := core.PathID(fmt.Sprint("/app", n)), fmt.Sprintf("%c%d", 'a'+n%2, n)
				r.put(fmt.Sprintf(`{"id":%q,"cpus":2,"instances":1,%s}`, id, c.fields))
				r.sendOffers(r.rackOffers(host)...)
				r.runLaunched(id)
				used[id] = host
			}
			for id := range apps {
				r.put(fmt.Sprintf(`{"id":"/app%d","cpus":2,"instances":2,%s}`, id, c.fields))
			}

			r.wait(4 * time.Second) // The instances no longer wait for unused values.
			for range rounds {
				r.offerRacks(agents, "*", 1)
				r.wait(2 * time.Second)
			}
			if size := r.m.queue.Size(); size.Parked != apps {
				t.Fatalf("Size = %+v, want %d parked specs", size, apps)
			}

			for id, host := range used {
				excluded := 0
				r.wantLastReasons(id, agents, func(agent string) offers.Reason {
					if c.isExcluded(agent, host) {
						return offers.UnfulfilledConstraint
					}
					return offers.InsufficientCpus
				})
				for n := range agents {
					if c.isExcluded(fmt.Sprintf("%c%d", 'a'+n%2, n), host) {
						excluded += rounds
					}
				}

				const total = agents * rounds
				s := r.m.state.Stats(id)
				isCounted := s.Funnel[offers.UnfulfilledConstraint] == excluded && s.Funnel[offers.InsufficientCpus] == total-excluded
				if !isCounted || s.Processed != total {
					t.Errorf("%s has %+v, want %d offers, of which %d violate a constraint", id, s.OfferTally, total, excluded)
				}
			}

			if n := len(launches(r.offerRacks(agents, "*", 64))); n != apps || r.m.queue.Size().Parked != 0 {
				t.Errorf("%d launches and %+v, want %d launches and no parked spec", n, r.m.queue.Size(), apps)
			}
		})
	}
}

// A resident spec is parked both before it has a reservation and while it waits for the offer of that reservation.
func TestParkedResidentSpecsLaunch(t *testing.T) {
	const agents = 4
	r := newRig(t)
	ids := []core.PathID{"/db0", "/db1"}
	for _, id := range ids {
		r.put(fmt.Sprintf(`{"id":%q,%s}`, id, volume))
	}

	wantParked := func(cpuCount float64, reason offers.Reason) {
		t.Helper()
		for range 2 {
			r.offerRacks(agents, "db", cpuCount)
			r.now += 2000
		}
		r.offerRacks(agents, "db", cpuCount)
		if size := r.m.queue.Size(); size.Parked != len(ids) {
			t.Fatalf("Size = %+v, want %d parked specs", size, len(ids))
		}
		for _, id := range ids {
			r.wantLastReasons(id, agents, func(string) offers.Reason { return reason })
		}
	}

	wantParked(0.01, offers.InsufficientCpus)
	r.sendOffers(r.dbOffer("a0"))
	wantParked(64, offers.NoCorrespondingReservationFound)

	if n := len(launches(r.sendOffers(r.dbOffer("a0", slices.Concat(r.ids(ids[0]), r.ids(ids[1]))...)))); n != len(ids) {
		t.Errorf("%d launches on the reservations, want %d", n, len(ids))
	}
}

// A constraint allows an agent again when the instance there has gone, or when a higher instance count raises its quota.
func TestParkedSpecSeesRelaxedConstraint(t *testing.T) {
	const app = `{"id":"/web","instances":%d,"backoffSeconds":0,"constraints":[["rack","GROUP_BY","2"]]}`
	for name, relax := range map[string]func(r *rig, running core.InstanceID){
		"failure":  func(r *rig, running core.InstanceID) { r.status(running, "TASK_FAILED") },
		"scale-up": func(r *rig, _ core.InstanceID) { r.force(fmt.Sprintf(app, 4)) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.put(fmt.Sprintf(app, 2))
			r.sendOffers(r.rackOffers("a0")...)
			r.runLaunched("/web")
			for range 4 {
				r.sendOffers(r.rackOffers("a1")...)
			}
			if size := r.m.queue.Size(); size.Parked != 1 {
				t.Fatalf("Size = %+v, want a parked spec", size)
			}

			ids := r.ids("/web")
			relax(r, ids[slices.IndexFunc(ids, func(id core.InstanceID) bool { return r.get(id).IsLaunched() })])
			r.wait(4 * time.Second)
			if n := len(launches(r.sendOffers(r.rackOffers("a1")...))); n != 1 {
				t.Errorf("%d launches, want 1", n)
			}
		})
	}
}

// BenchmarkParkedSpecs measures the cost of an offer that fits none of many waiting specs without a class.
func BenchmarkParkedSpecs(b *testing.B) {
	const agents = 500
	for _, kind := range []struct{ name, role, fields string }{
		{"volumes", "db", volume},
		{"unique", "*", `"constraints":[["hostname","UNIQUE"]]`},
		{"group-by", "*", `"constraints":[["rack","GROUP_BY"]]`},
	} {
		for _, apps := range []int{50, 500} {
			b.Run(fmt.Sprintf("%s/%d", kind.name, apps), func(b *testing.B) {
				r := newRig(b, func(c *Config) { c.MaxRunningDeployments = 1 << 30 })
				for n := range apps {
					r.put(fmt.Sprintf(`{"id":"/app%d","cpus":2,%s}`, n, kind.fields))
					if kind.role == "*" {
						r.sendOffers(r.rackOffers(fmt.Sprintf("%c%d", 'a'+n%2, n))...)
						r.runLaunched(core.PathID(fmt.Sprint("/app", n)))
					}
				}
				for n := range apps {
					r.force(fmt.Sprintf(`{"id":"/app%d","cpus":2,"instances":2,%s}`, n, kind.fields))
				}
				r.wait(4 * time.Second)
				r.offerRacks(agents, kind.role, 1)

				for b.Loop() {
					r.now += 1000
					r.offerRacks(agents, kind.role, 1)
				}
				b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N)/agents, "µs/offer")
			})
		}
	}
}
