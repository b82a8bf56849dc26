package kubernetes

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes/spectest"
)

// K-49: the scheduler charges an instance as much as Kubernetes charges its patched pod.
func TestPodPatchResources(t *testing.T) {
	c := withPatches(t, testConfig(), spectest.Patches)
	for _, cpus := range []string{"0.5", "4"} {
		spec := spectest.Parse(t, []byte(`{"cmd":"x","networks":[{"mode":"host"}],"cpus":`+cpus+`}`))
		own := c.podRequests(podOfSpec(t, testConfig(), spec))
		if got, want := own.withPolicy(c.Patches.PolicyOf(spec.SpecID())), c.podRequests(podOfSpec(t, c, spec)); got != want {
			t.Errorf("resources with the policy for %s CPUs = %+v, want %+v", cpus, got, want)
		}
	}
}

// K-49: a patch reaches the runs of a job in its group and placeholders, but no other group.
func TestPodPatchScope(t *testing.T) {
	c := withPatches(t, testConfig(), spectest.Patches)
	for id, want := range map[core.PathID]string{"/prod/backup/20260101000000Abcde": "prod", "/production/web": "", "/web": ""} {
		app := spectest.Parse(t, []byte(spectest.FetchingApp)).(*core.App)
		app.ID = id
		if got := podOfSpec(t, c, app).Spec.ServiceAccountName; got != want {
			t.Errorf("service account of %s = %q, want %q", id, got, want)
		}
	}
	spec := spectest.Parse(t, []byte(spectest.FetchingApp))
	placeholder, pod := placeholderOf(t, c, spec), podOfSpec(t, c, spec)
	if c.podRequests(placeholder) != c.podRequests(pod) || len(placeholder.Spec.Tolerations) != len(pod.Spec.Tolerations) {
		t.Errorf("placeholder = %v, want the requests and tolerations of %v", placeholder, pod)
	}
}

// K-50: a tainted node is offered with its taints, and a launch is dropped if a reload has removed its toleration.
func TestTaintedNode(t *testing.T) {
	s := newFakeCluster(t, "web")
	withPatches(t, s.cfg, spectest.Patches)
	s.markConnected("")
	s.onNodeUpdate(aNode("n1", "8", func(n *corev1.Node) {
		n.Spec.Taints = []corev1.Taint{{Key: "dedicated", Value: "prod", Effect: corev1.TaintEffectNoSchedule}}
	}))
	s.tick(s.now)
	if s.launchApp(spectest.FetchingApp); s.agents()[0].Closed {
		t.Error("the node is closed, want it open because a group tolerates its taint")
	}
	offer := s.newOffers()[0]
	if len(offer.Taints) != 1 || len(s.cfg.Patches.PolicyOf("/test/shop").Untolerated(offer.Taints)) != 1 {
		t.Errorf("taints of the offer = %v, want one that other groups do not tolerate", offer.Taints)
	}
	s.events = nil
	if err := s.cfg.Patches.Load(spectest.WriteFile(t, "{}")); err != nil {
		t.Fatal(err)
	}
	s.tick(s.now)
	if s.tick(s.now.Add(time.Second)); len(takeEvents[offers.PoliciesChanged](s)) != 1 {
		t.Error("two ticks after a reload did not emit exactly one PoliciesChanged")
	}
	s.accept(s.now, offers.Accept{OfferIDs: []string{offer.ID}, AgentID: "n1",
		Operations: []offers.Operation{*launch(t, s.cfg, spectest.Parse(t, []byte(spectest.FetchingApp)))}})
	if got := takeEvents[offers.StatusUpdate](s); len(got) != 1 || got[0].Reason != "INVALID_OFFERS" {
		t.Errorf("updates after a launch without the toleration = %+v, want INVALID_OFFERS", got)
	}
}
