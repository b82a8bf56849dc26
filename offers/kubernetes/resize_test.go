package kubernetes

import (
	"encoding/json"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes/spectest"
)

func (s *fakeCluster) updateClaimRecord(name string, record claimRecord) {
	data, err := json.Marshal(record)
	if err != nil {
		s.t.Fatal(err)
	}
	s.reservations[record.Reservation].claims[name].Annotations[annotationVolume] = string(data)
}

// A reservation grows while its pod runs. If another owner takes the room, the old size is still offered.
func TestResize(t *testing.T) {
	for foreignCPUs, wantCPUs := range map[string]float64{"1": 3, "2": 1} {
		s := newFakeCluster(t, "web")
		s.onNodeUpdate(aNode("n1", "4"))
		s.markConnected("")
		spec := spectest.Parse(t, []byte(`{"cmd":"x","networks":[{"mode":"host"}],"cpus":1,"mem":64,
			"container":{"type":"MESOS","volumes":[{"containerPath":"data","mode":"RW","persistent":{"type":"root","size":100}}]}}`))
		i := &core.Instance{ID: core.NewInstanceID(spec.SpecID(), "1"), Spec: spec.SpecID(), Role: "web"}
		o, m := s.match(spec, i)
		i.Reservation, i.Agent = m.Reservation, o.Agent
		s.onClaimUpdate(s.claims[0])
		s.match(spec, i)
		i.Condition, i.Incarnation = core.Running, 1

		cfg := &offers.Config{FrameworkID: "fw", Principal: principal}
		o = s.newOffers()[0]
		ops, _ := offers.GrowReservation(cfg, &o, o.Resources, i, core.Size{MilliCPUs: 2000})
		s.accept(s.now, offers.Accept{OfferIDs: []string{o.ID}, AgentID: "n1", Operations: ops})
		s.onForeignPodUpdate(aPod("other", "n1", foreignCPUs))

		o = s.newOffers()[0]
		if size, _ := offers.MeasureReservation(cfg, &o, i, spec); size.Resources().CPUs != wantCPUs {
			t.Fatalf("the reservation has %+v beside %s foreign CPUs, want %v CPUs", size, foreignCPUs, wantCPUs)
		}
		s.decline(s.now, []string{o.ID}, 120)

		pod := s.made[0]
		pod.UID, pod.Spec.NodeName, pod.Status.Phase = "u1", "n1", corev1.PodFailed
		s.onPodUpdate(packPod(pod))
		s.match(core.WithWorkload(spec, func(w *core.Workload) { w.Tasks[0].CPUs = wantCPUs }), i)

		record, err := claimRecordOf(s.claims[0])
		if got := amountOf(offers.Offer{Resources: record.Beside}, "cpus"); err != nil || got != wantCPUs {
			t.Errorf("the claim records %v CPUs, want %v: %v", got, wantCPUs, err)
		}
	}
}
