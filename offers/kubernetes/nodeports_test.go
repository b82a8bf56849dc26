package kubernetes

import (
	"fmt"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes/spectest"
	"stadion/offers/kubernetes/translate"
)

// K-35: a port that a parameter occupies is taken from the offer, so a second instance does not fit on the same node.
func TestParameterPortsDoNotCollide(t *testing.T) {
	s := newFakeCluster(t, "web")
	s.onNodeUpdate(aNode("n1", "4"))
	s.markConnected("")
	spec := spectest.DockerApp(t, spectest.Bridge, core.Parameter{Key: "publish", Value: "8000:80"})
	offer := s.newOffers()[0]
	cfg := &offers.Config{AcceptedRolesDefault: "any",
		ExtraHostPorts: map[core.Engine]func(core.RunSpec) []int{translate.EngineName: translate.ExtraHostPorts}}
	match := func(remaining []offers.Resource) offers.Match {
		id := core.NewInstanceID(spec.SpecID(), "00000000-0000-0000-0000-000000000000")
		return offers.TryMatch(cfg, 0, nil, &offer, remaining,
			&offers.Need{Spec: spec, Instance: &core.Instance{ID: id, Spec: spec.SpecID(), Role: "web"}})
	}
	first := match(offer.Resources)
	if got := first.HostPorts[core.AppContainer]; len(got) != 1 {
		t.Fatalf("TryMatch() assigned the host ports %v, want one", got)
	}
	sameOffer := offers.Subtract(slices.Clone(offer.Resources), first.Consumed)
	s.accept(s.now, offers.Accept{OfferIDs: []string{offer.ID}, AgentID: "n1", Operations: first.Operations})
	for name, remaining := range map[string][]offers.Resource{"same": sameOffer, "next": s.newOffers()[0].Resources} {
		if got := match(remaining).Reasons; !slices.Equal(got, []offers.Reason{offers.InsufficientPorts}) {
			t.Errorf("TryMatch() on the %s offer has the reasons %v, want InsufficientPorts", name, got)
		}
	}
}

// K-35: a host port from 30000 up is offered once the Services are known, and only while no Service uses it.
func TestNodePortsAreNotOffered(t *testing.T) {
	s := newFakeCluster(t, "web")
	s.onNodeUpdate(aNode("n1", "4"))
	s.markConnected("")
	service := &corev1.Service{Spec: corev1.ServiceSpec{Ports: []corev1.ServicePort{{NodePort: 31000}, {}},
		HealthCheckNodePort: 31002}}
	for _, step := range []struct {
		change func()
		want   string
	}{
		{func() {}, "[{1 20999}]"},
		{s.markNodePortsKnown, "[{1 20999} {30000 65535}]"},
		{func() { s.setNodePorts(service, nodePortsOf(trimService(service))) },
			"[{1 20999} {30000 30999} {31001 31001} {31003 65535}]"},
		{func() { s.setNodePorts(service, nil) }, "[{1 20999} {30000 65535}]"},
	} {
		step.change()
		all := s.newOffers()[0].Resources
		if got := fmt.Sprint(all[len(all)-1].Ranges); got != step.want {
			t.Errorf("the ports offered by number are %s, want %s", got, step.want)
		}
	}
}
