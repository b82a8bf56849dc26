package offers

import (
	"reflect"
	"testing"

	"stadion/core"
)

// An inherited reservation can have another principal and framework ID, and can refine a static reservation.
func TestResizeInheritedReservation(t *testing.T) {
	cfg := &Config{FrameworkID: "new", Principal: "stadion"}
	labels := []Label{{labelFramework, "old"}, {labelReservation, "db.1"}}
	i := &core.Instance{Role: "shop/db", Reservation: &core.Reservation{ID: "db.1", Framework: "old"}}

	static := Resource{Name: "mem", Value: 500, Reservations: []ReservationInfo{{Role: "shop/db"}}}
	inherited := Resource{Name: "mem", Value: 100, Reservations: []ReservationInfo{{Role: "shop"}, {true, "shop/db", "marathon", labels}}}
	added := Resource{Name: "mem", Value: 50, Reservations: []ReservationInfo{{true, "shop/db", "stadion", labels}}}

	o := &Offer{Resources: []Resource{static, inherited, {Name: "mem", Value: 50}}}
	if ops, _ := GrowReservation(cfg, o, o.Resources, i, core.Size{MilliMem: 51_000}); ops != nil {
		t.Errorf("growing beyond the unreserved memory = %+v", ops)
	}

	ops, _ := GrowReservation(cfg, o, o.Resources, i, core.Size{MilliMem: 50_000})
	if want := []Operation{{Reserve: []Resource{added}}}; !reflect.DeepEqual(ops, want) {
		t.Errorf("growing = %+v, want %+v", ops, want)
	}

	o.Resources = []Resource{static, inherited, added}
	ops = ShrinkReservation(cfg, o, i, core.Size{MilliMem: 60_000})
	inherited.Value = 10
	if want := []Operation{{Unreserve: []Resource{added}}, {Unreserve: []Resource{inherited}}}; !reflect.DeepEqual(ops, want) {
		t.Errorf("shrinking = %+v, want %+v", ops, want)
	}
}

func TestFinishedContainerIsNoSurplus(t *testing.T) {
	pod := &core.Pod{Containers: []core.PodContainer{
		{Name: "init", Resources: core.PodResources{Mem: 32}}, {Name: "db", Resources: core.PodResources{Mem: 64}}}}
	i := &core.Instance{Role: "db", Condition: core.Running, Agent: &core.AgentInfo{ID: "a"},
		Reservation: &core.Reservation{ID: "db.1", Volumes: []core.Volume{{ID: "v"}}},
		Tasks:       []core.Task{{Container: "init", Condition: core.Finished}, {Container: "db", Condition: core.Running}}}
	by := []ReservationInfo{{true, "db", "p", []Label{{labelFramework, "fw"}, {labelReservation, "db.1"}}}}
	o := &Offer{Agent: i.Agent, Resources: []Resource{{Name: "mem", Value: 32, Reservations: by}}}

	if size, isShown := MeasureReservation(&Config{FrameworkID: "fw"}, o, i, pod); !isShown || size.MilliMem != 96_000 {
		t.Errorf("size = %+v, %v, want 96 MiB", size, isShown)
	}
}
