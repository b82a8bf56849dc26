package machine

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"stadion/core"
	"stadion/offers"
)

// offersOfAgents returns one ample offer for each of n agents. All agents are in the same rack.
func (r *rig) offersOfAgents(n int) (list []offers.Offer) {
	for k := range n {
		resources := ampleResources()
		resources[0].Value = 1000
		o := r.offerOf(fmt.Sprintf("h%04d", k), resources...)
		o.Agent.Attributes = []core.Attribute{{Name: "rack", Value: "r1"}}
		list = append(list, o)
	}
	return list
}

func (r *rig) checkEvenlySpread(id core.PathID, agents, each int) {
	r.t.Helper()
	got := r.byHost(id)
	if len(got) != agents || slices.ContainsFunc(slices.Collect(maps.Values(got)), func(n int) bool { return n != each }) {
		r.t.Fatalf("instances of %s by host = %v, want %d on each of %d agents", id, got, each, agents)
	}
}

func (r *rig) runLaunched(id core.PathID) {
	for _, i := range slices.Collect(r.m.state.InstancesOf(id)) {
		if i.IsTerminating() {
			r.status(i.ID, "TASK_KILLED")
		} else if i.Condition == core.Provisioned {
			r.status(i.ID, "TASK_RUNNING")
		}
	}
}

// An app stays spread if its instances are launched one at a time: in scale-ups, replacements and upgrades.
func TestDefaultPlacementOfSingleLaunches(t *testing.T) {
	const app = `{"id":"/web","cmd":%q,"instances":%d,"backoffSeconds":0,` +
		`"upgradeStrategy":{"maximumOverCapacity":0,"minimumHealthCapacity":1}}`
	r := newRig(t)
	launch := func() {
		r.sendOffers(r.offersOfAgents(3)...)
		r.runLaunched("/web")
	}
	for n := 1; n <= 6; n++ {
		r.force(fmt.Sprintf(app, "v1", n))
		launch()
	}
	r.checkEvenlySpread("/web", 3, 2)
	r.now += provenRunMs
	r.crash()
	for _, id := range r.ids("/web") {
		r.status(id, "TASK_FAILED")
		launch()
		r.checkEvenlySpread("/web", 3, 2)
	}
	r.force(fmt.Sprintf(app, "v2", 6))
	for n := 0; n < 30 && r.m.state.DeploymentCount() > 0; n++ {
		launch()
	}
	r.checkEvenlySpread("/web", 3, 2)
}

func TestDefaultPlacementOfPodsAndGroups(t *testing.T) {
	r := newRig(t)
	r.change(core.Change{Put: []core.RunSpec{testPod(t, twoContainers).WithInstances(6)}})
	r.put(`{"id":"/grouped","instances":6,"constraints":[["rack","GROUP_BY"]]}`)
	r.sendOffers(r.offersOfAgents(3)...)
	r.checkEvenlySpread("/pod", 3, 2)
	r.checkEvenlySpread("/grouped", 3, 2)
}

// A launch that takes many batches needs only one offer per agent. The counts of a large app outlive its launch.
func TestDefaultPlacementOfLargeLaunch(t *testing.T) {
	r := newRig(t, func(c *Config) { c.MaxRows = 100 })
	r.put(`{"id":"/web","cpus":0.01,"mem":1,"instances":2000,"backoffSeconds":0}`)
	r.sendOffers(r.offersOfAgents(200)...)
	counts := slices.Collect(maps.Values(r.byHost("/web")))
	if r.m.state.HasWaiting("/web") || slices.Max(counts) > 11 { // The end of a batch can cut an offer short.
		t.Fatalf("instances per agent = %v, want all 2000 and at most 11 on each", counts)
	}
	for _, id := range r.ids("/web") {
		if r.get(id).Agent.Host == "h0100" {
			r.status(id, "TASK_RUNNING")
			r.status(id, "TASK_KILLED")
		}
	}
	r.sendOffers(r.offersOfAgents(200)...)
	if got := r.byHost("/web")["h0100"]; got < 8 {
		t.Errorf("relaunches on the agent that lost all of its instances = %d, want at least 8", got)
	}
}

// A bulk launch does not send an ACCEPT call for every agent of a large cluster.
func TestDefaultPlacementOfBulkLaunch(t *testing.T) {
	r := newRig(t)
	r.put(`{"id":"/web","cpus":0.01,"mem":1,"instances":5000}`)
	r.sendOffers(r.offersOfAgents(2500)...)
	counts := slices.Collect(maps.Values(r.byHost("/web")))
	if r.m.state.HasWaiting("/web") || len(counts) > 1100 || slices.Max(counts) > 10 {
		t.Errorf("the launch used %d agents with up to %d instances, want all instances on at most 1100 agents with up to 10",
			len(counts), slices.Max(counts))
	}
}

// On random clusters, spreading places as many instances as fit, and never prefers an agent that has two more instances
// than an agent with room. The instances have already waited for the agents that send no offer.
func TestDefaultPlacementUsesTheOffersAtHand(t *testing.T) {
	for seed := range uint64(200) {
		rnd := rand.New(rand.NewPCG(seed, 11))
		r := newRig(t)
		instances := 0
		for range 3 {
			instances += 1 + rnd.IntN(12)
			r.force(fmt.Sprintf(`{"id":"/web","cpus":1,"mem":1,"instances":%d}`, instances))
			r.wait(3 * time.Second)
			free := map[string]float64{}
			for k := range 1 + rnd.IntN(6) {
				free[fmt.Sprint("h", k)] = float64(rnd.IntN(8))
			}
			before := r.byHost("/web")
			if n := countAnsweredOffers(r.sendOffers(r.offersWithCPUs(free)...)); n != len(free) {
				t.Fatalf("seed %d: %d of %d offers were accepted or declined, want all", seed, n, len(free))
			}
			after := r.byHost("/web")
			for host, cpus := range free {
				if after[host]-before[host] == int(cpus) {
					continue
				}
				isWorse := func(other string) bool { return after[other] > before[other] && after[other] > after[host]+1 }
				if r.m.state.HasWaiting("/web") || slices.ContainsFunc(slices.Collect(maps.Keys(free)), isWorse) {
					t.Fatalf("seed %d: offers %v changed the counts from %v to %v, want more on %s", seed, free, before, after, host)
				}
			}
		}
	}
}

// The apps with the label "first" fill one offer, although the other apps of the same size are dealt among all offers.
func TestFirstIsNotDealt(t *testing.T) {
	r := newRig(t)
	r.put(`{"id":"/dealt","instances":6}`)
	r.put(`{"id":"/first","instances":6,"labels":{"STADION_PLACEMENT":"first"}}`)
	r.sendOffers(r.offersOfAgents(3)...)
	r.checkEvenlySpread("/dealt", 3, 2)
	r.checkEvenlySpread("/first", 1, 6)
}

// Each offer counts once in the statistics of an app that it does not fit, however often it is used for other apps.
func TestDealingRejectsAnOfferOnce(t *testing.T) {
	r := newRig(t)
	r.put(`{"id":"/huge","cpus":5000}`)
	r.put(`{"id":"/pinned","instances":4,"constraints":[["hostname","UNIQUE"]]}`)
	r.put(`{"id":"/small","instances":30}`)
	r.sendOffers(r.offersOfAgents(3)...)
	r.wait(time.Minute)

	r.checkEvenlySpread("/pinned", 3, 1)
	r.checkEvenlySpread("/small", 3, 10)
	if got := r.m.state.Stats("/huge").Unused; got != 3 {
		t.Errorf("unused offers of /huge = %d, want 3", got)
	}
}

// Many small apps that take several batches need only one offer per agent.
func TestDefaultPlacementOfManyApps(t *testing.T) {
	r := newRig(t)
	var apps []core.RunSpec
	for n := range 400 {
		apps = append(apps, testApp(t, fmt.Sprintf(`{"id":"/a%d","mem":%d}`, n, 1+n%7)))
	}
	r.change(core.Change{Put: apps})

	accepts := calls[offers.Accept](r.sendOffers(r.offersOfAgents(8)...))
	if len(accepts) != 8 || slices.ContainsFunc(accepts, func(a offers.Accept) bool { return len(a.Operations) != 50 }) {
		t.Errorf("%d offers were accepted and %d instances wait, want 50 launches on each of 8 offers", len(accepts), r.m.state.WaitingCount())
	}
}

// BenchmarkPlacement compares the cost of the default strategy with that of taking the first offer.
func BenchmarkPlacement(b *testing.B) {
	for _, shape := range []struct{ apps, instances, agents int }{{1, 10_000, 200}, {1, 10_000, 1000}, {1000, 10, 1000}, {20, 500, 1000}} {
		for name, strategy := range map[string]string{"first": offers.PlaceFirst, "default": offers.PlaceDefault} {
			b.Run(fmt.Sprintf("%dx%d/%d/%s", shape.apps, shape.instances, shape.agents, name), func(b *testing.B) {
				b.ReportAllocs()
				for range b.N {
					b.StopTimer()
					r := newRig(b, func(c *Config) { c.Offers.Placement = strategy })
					var apps []core.RunSpec
					for n := range shape.apps {
						apps = append(apps, testApp(b, fmt.Sprintf(`{"id":"/a%d","cpus":0.01,"mem":1,"instances":%d}`, n, shape.instances)))
					}
					r.change(core.Change{Put: apps})
					list := r.offersOfAgents(shape.agents)
					b.StartTimer()
					if n := len(launches(r.sendOffers(list...))); n != shape.apps*shape.instances {
						b.Fatalf("one round of offers launched %d instances, want all", n)
					}
				}
			})
		}
	}
}
