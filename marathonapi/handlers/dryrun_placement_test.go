package handlers

import (
	"testing"

	"stadion/core"
	"stadion/leader/machine"
	"stadion/offers"
	"stadion/offers/inspect"
)

func TestDryRunIsRejectedLikeTheRequest(t *testing.T) {
	r := newRig(t, Config{Scheduler: &machine.Config{MaxRunningDeployments: 1}}, func(c *machine.Config) { c.MaxRunningDeployments = 1 })
	r.must(201, "POST", "/v2/apps", `{"id":"/a","cmd":"run"}`)

	rejection := r.do("POST", "/v2/apps", `{"id":"/b","cmd":"run"}`)
	if got := r.do("POST", "/v2/apps?dryRun=true", `{"id":"/b","cmd":"run"}`); got.StatusCode < 400 || got.body != rejection.body {
		t.Errorf("dry run = %d %s, want %s", got.StatusCode, got.body, rejection.body)
	}

	// The forced change would take the place of the deployment. Marathon's own dry run knows no limit.
	r.must(200, "PUT", "/v2/apps/a?dryRun=true", `{"cmd":"new"}`).expectField(t, "lockedBy.#", "1")
	r.must(200, "PUT", "/v2/groups/c?dryRun=true", `{"apps":[{"id":"d","cmd":"run"}]}`)
}

func TestIdleReservationIsNotFree(t *testing.T) {
	reserved := []offers.ReservationInfo{offers.InstanceReservation("shop", "stadion", "framework", "db.1")}
	a := inspect.Agent{Free: []offers.Resource{{Name: "cpus", Value: 2}, {Name: "cpus", Value: 6, Reservations: reserved},
		{Name: "mem", Value: 512, Reservations: []offers.ReservationInfo{{Role: "shop"}}}}}
	if got := a.IdleReservations(); got != (core.Resources{CPUs: 6}) {
		t.Errorf("IdleReservations() = %+v, want only the CPUs of the stopped instance", got)
	}
}
