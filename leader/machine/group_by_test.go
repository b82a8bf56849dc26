package machine

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"stadion/core"
	"stadion/offers"
)

// rackOffers returns an offer of each agent. The first letter of an agent's name is its rack.
func (r *rig) rackOffers(agents ...string) (list []offers.Offer) {
	for _, name := range agents {
		r.agent(name).Attributes = []core.Attribute{{Name: "rack", Value: name[:1]}}
		list = append(list, r.offerOf(name))
	}
	return list
}

func (r *rig) wantRacks(id core.PathID, want map[string]int) {
	r.t.Helper()
	got := map[string]int{}
	for host, n := range r.byHost(id) {
		got[host[:1]] += n
	}
	if !maps.Equal(got, want) {
		r.t.Fatalf("instances by rack: %v, want %v", got, want)
	}
}

const groupedApp = `{"id":"/web","instances":%d,"constraints":[["rack","GROUP_BY"]]}`

func TestGroupByPrefersUnusedValues(t *testing.T) {
	specs := map[string]core.RunSpec{
		"app": testApp(t, fmt.Sprintf(groupedApp, 6)),
		"pod": testPod(t, `{"id":"/web","scaling":{"kind":"fixed","instances":6},
			"containers":[{"name":"c","resources":{"cpus":0.1,"mem":1}}],
			"scheduling":{"placement":{"constraints":[{"fieldName":"rack","operator":"GROUP_BY"}]}}}`),
	}
	for kind, spec := range specs {
		for _, strategy := range offers.Strategies {
			t.Run(kind+"/"+strategy, func(t *testing.T) {
				r := newRig(t, func(c *Config) { c.Offers.Placement = strategy })
				r.change(core.Change{Put: []core.RunSpec{spec}})
				r.sendOffers(r.rackOffers("a1", "a2", "a3", "a4", "b1", "b2", "c1")...)
				r.wantRacks("/web", map[string]int{"a": 2, "b": 2, "c": 2})
			})
		}
	}
}

func TestGroupByWaitsForKnownAgents(t *testing.T) {
	r := newRig(t)
	r.sendOffers(r.rackOffers("a1", "b1", "c1")...)
	r.wait(time.Second)
	r.put(fmt.Sprintf(groupedApp, 4))
	r.sendOffers(r.rackOffers("a1")...)
	r.sendOffers(r.rackOffers("a2")...)
	r.sendOffers(r.rackOffers("b1")...)
	r.wantRacks("/web", map[string]int{"a": 1, "b": 1})

	// Rack c does not offer, so the remaining instances take the other racks after the wait.
	r.wait(2 * time.Second)
	if b := r.wait(time.Second); len(calls[offers.Revive](b)) == 0 {
		t.Error("the declined offers were not requested again")
	}
	r.sendOffers(r.rackOffers("a1", "b1")...)
	r.wantRacks("/web", map[string]int{"a": 2, "b": 2})
}

func TestGroupByDoesNotWaitForUnsuitableAgents(t *testing.T) {
	r := newRig(t)
	r.sendOffers(r.rackOffers("a1", "a2", "b1")...)
	r.wait(time.Second)
	r.put(`{"id":"/web","instances":3,"constraints":[["rack","GROUP_BY"],["rack","UNLIKE","b"]]}`)
	r.sendOffers(r.rackOffers("a1")...)
	r.wantRacks("/web", map[string]int{"a": 3})
}
