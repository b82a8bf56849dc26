package machine

import (
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/ordered"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/offers"
)

// volume holds the JSON fields that make an app resident. Resident apps cannot use the role *.
const volume = `"role":"db","unreachableStrategy":"disabled","portDefinitions":[],"upgradeStrategy":{"minimumHealthCapacity":0.5,"maximumOverCapacity":0},
"container":{"type":"MESOS","volumes":[{"containerPath":"data","mode":"RW","persistent":{"type":"root","size":100}}]}`

// dbOffer returns an offer for role db with an agent's free resources and the reservations of the given instances.
func (r *rig) dbOffer(agent string, reserved ...core.InstanceID) offers.Offer {
	o := r.offerOf(agent)
	o.Role = "db"
	for k := range o.Resources {
		o.Resources[k].AllocationRole = "db"
	}
	for _, id := range reserved {
		i := r.get(id)
		o.Resources = append(o.Resources, reservedFor(i)...)
	}
	return o
}

// reservedFor returns the resources that are reserved for an instance with the test volume.
func reservedFor(i *core.Instance) []offers.Resource {
	by := []offers.ReservationInfo{{Dynamic: true, Role: i.Role, Principal: "p", Labels: []offers.Label{
		{Key: "marathon_framework_id", Value: "fw"}, {Key: "marathon_task_id", Value: i.Reservation.ID}}}}
	return []offers.Resource{
		{Name: "cpus", Value: 1, Reservations: by, AllocationRole: i.Role},
		{Name: "mem", Value: 128, Reservations: by, AllocationRole: i.Role},
		{Name: "disk", Value: 100, Reservations: by, AllocationRole: i.Role,
			Disk: &offers.DiskInfo{PersistenceID: i.Reservation.Volumes[0].ID, ContainerPath: "data", Mode: "RW"}},
	}
}

func (r *rig) sendOffers(o ...offers.Offer) *Batch {
	return r.do(EngineEvent{Event: offers.ResourceOffers{Offers: o}})
}

// resident deploys an app with one instance on a reservation of agent a and lets it run.
func (r *rig) resident(text string) core.InstanceID {
	r.t.Helper()
	r.put(text)
	id := r.ids(testApp(r.t, text).ID)[0]
	r.sendOffers(r.dbOffer("a"))
	if r.get(id).Reservation == nil {
		r.t.Fatal("the instance has no reservation")
	}
	r.sendOffers(r.dbOffer("a", id))
	r.status(id, "TASK_RUNNING")
	return id
}

// The scale check waits for an instance that an upgrade has stopped, and recognizes it by its kill reason.
func TestUpgradeClaimsAnUnhealthyResidentInstance(t *testing.T) {
	r := newRig(t)
	id := r.resident(db)
	unhealthy := r.get(id).Clone()
	unhealthy.KillReason = core.KilledUnhealthy

	r.m.stopInstance(unhealthy, deployments.KilledForUpgrade, false)
	if reason := r.get(id).KillReason; reason != deployments.KilledForUpgrade {
		t.Errorf("the kill reason is %q, want that of the upgrade", reason)
	}
}

// TestRollbackDuringKillKeepsVolumes checks that an instance keeps its volumes if its deletion or scale-down is reverted before
// its task terminates.
func TestRollbackDuringKillKeepsVolumes(t *testing.T) {
	for name, end := range map[string]func(*rig) string{
		"deleted": func(r *rig) string {
			res, _ := r.change(deletion("/db"))
			return res.Deployment
		},
		"suspended": func(r *rig) string {
			res, _ := r.put(strings.Replace(db, `"/db",`, `"/db","instances":0,`, 1))
			return res.Deployment
		},
	} {
		for how, back := range map[string]func(*rig, string){
			"put again": func(r *rig, _ string) { r.force(db) },
			"reverted":  func(r *rig, deployment string) { r.mustRequest(CancelDeployment{ID: deployment}) },
		} {
			t.Run(name+", "+how, func(t *testing.T) {
				r := newRig(t)
				id := r.resident(db)
				deployment := end(r)
				r.wait(time.Second)
				back(r, deployment)
				b := r.sendOffers(r.dbOffer("a"))
				b.add(r.wait(2 * time.Second))
				b.add(r.status(id, "TASK_KILLED"))
				b.add(r.sendOffers(r.dbOffer("a", id)))
				if d, u := countReleased(b); d+u > 0 {
					t.Errorf("%d volumes destroyed, %d reservations freed", d, u)
				}
				if got := r.ids("/db"); !slices.Equal(got, []core.InstanceID{id}) || r.get(id).Incarnation != 2 {
					t.Errorf("%v run, %s in incarnation %d", got, id, r.get(id).Incarnation)
				}
			})
		}
	}
}

// TestRollbackAfterTerminationKeepsVolumes checks that the volumes of a removed app are kept until all removed apps have stopped,
// including those of instances that were scaled down earlier.
func TestRollbackAfterTerminationKeepsVolumes(t *testing.T) {
	none := strings.Replace(db, `"/db",`, `"/db","instances":0,`, 1)
	for name, scaledAway := range map[string]bool{"running": false, "scaled away": true} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			id := r.resident(db)
			if scaledAway {
				r.put(none)
				r.status(id, "TASK_KILLED")
			}
			r.deployRunning(`{"id":"/web"}`)
			res, _ := r.change(deletion("/db", "/web"))
			if !scaledAway {
				r.status(id, "TASK_KILLED")
			}
			b := r.sendOffers(r.dbOffer("a", id))
			if _, open := r.m.state.Deployment(res.Deployment); !open {
				t.Fatal("the deployment finished without waiting for /web")
			}
			r.mustRequest(CancelDeployment{ID: res.Deployment})
			b.add(r.wait(2 * time.Second))
			b.add(r.sendOffers(r.dbOffer("a", id)))
			if scaledAway {
				r.force(db)
				b.add(r.sendOffers(r.dbOffer("a", id)))
			}
			if d, u := countReleased(b); d+u > 0 || !slices.Equal(r.ids("/db"), []core.InstanceID{id}) ||
				!r.get(id).IsLaunched() {
				t.Errorf("%d volumes destroyed, %d reservations freed, %v run", d, u, r.ids("/db"))
			}
		})
	}
}

// TestReplacedAppFreesItsReservation checks that a deployment releases the reservation of a deleted app before it waits for
// the app's successor, which may need the resources.
func TestReplacedAppFreesItsReservation(t *testing.T) {
	r := newRig(t)
	id := r.resident(db)
	replacement := deletion("/db")
	replacement.Put = []core.RunSpec{testApp(t, `{"id":"/successor"}`)}
	r.change(replacement)
	r.status(id, "TASK_KILLED")
	destroyed, freed := countReleased(r.sendOffers(r.dbOffer("a", id)))
	if destroyed == 0 || freed == 0 {
		t.Errorf("%d volumes destroyed and %d reservations freed, want both released", destroyed, freed)
	}
}

// TestDeletionDestroysVolumes checks that the volumes of a deleted app are destroyed once its task has terminated.
func TestDeletionDestroysVolumes(t *testing.T) {
	r := newRig(t)
	id := r.resident(db)
	r.change(deletion("/db"))
	r.status(id, "TASK_KILLED")
	r.expectRelease(id, r.dbOffer("a", id))
}

const db = `{"id":"/db",` + volume + `}`

// countReleased counts the resources that a batch destroys and unreserves.
func countReleased(b *Batch) (destroyed, unreserved int) {
	for _, a := range calls[offers.Accept](b) {
		for _, op := range a.Operations {
			destroyed += len(op.Destroy)
			unreserved += len(op.Unreserve)
		}
	}
	return destroyed, unreserved
}

// expectRelease checks that the offer releases the test reservation, and that the instance is expunged once a later offer
// confirms it.
func (r *rig) expectRelease(id core.InstanceID, offer offers.Offer) {
	r.t.Helper()
	if d, u := countReleased(r.sendOffers(offer)); d != 1 || u != 3 {
		r.t.Errorf("%d destroyed, %d unreserved", d, u)
	}
	r.wait(2 * time.Second)
	if r.sendOffers(r.dbOffer(offer.Agent.Host)); !r.isExpunged(id) {
		r.t.Errorf("%s is kept without its reservation", id)
	}
}

// TestResidentLifecycle checks that a resident instance reserves resources, launches on them, keeps them while stopped, and
// restarts on them with the same ID.
func TestResidentLifecycle(t *testing.T) {
	r := newRig(t)
	r.put(db)
	id := r.ids("/db")[0]
	b := r.sendOffers(r.dbOffer("a"))
	i := r.get(id)
	if i.Condition != core.Scheduled || i.Reservation == nil || !i.Reservation.IsUnused || i.Agent.Host != "a" ||
		len(launches(b)) > 0 {
		t.Fatalf("reserved: %+v", i)
	}
	if acc := calls[offers.Accept](b); len(acc) != 1 || acc[0].Operations[0].Reserve == nil ||
		acc[0].Operations[1].Create == nil {
		t.Errorf("Accept calls = %+v, want one with Reserve, then Create", acc)
	}
	if b = r.sendOffers(r.dbOffer("b")); len(calls[offers.Accept](b)) > 0 {
		t.Error("the instance accepted an offer without its reservation")
	}
	if s := r.m.state.Stats("/db"); s == nil || s.Funnel[offers.NoCorrespondingReservationFound] != 1 {
		r.wait(2 * time.Second)
		if s = r.m.state.Stats("/db"); s == nil || s.Funnel[offers.NoCorrespondingReservationFound] != 1 {
			t.Errorf("offer statistics = %+v, want 1 offer declined with NoCorrespondingReservationFound", s)
		}
	}
	if b = r.sendOffers(r.dbOffer("a", id)); !slices.Equal(launches(b), []core.TaskID{id.TaskID("_app", 1)}) {
		t.Fatalf("launched %v", launches(b))
	}
	r.status(id, "TASK_RUNNING")
	r.force(`{"id":"/db","instances":0,` + volume + `}`)
	r.status(id, "TASK_KILLED")
	if d, u := countReleased(r.sendOffers(r.dbOffer("a", id))); d+u > 0 {
		t.Fatal("a stopped one lost its volume")
	}
	r.wait(time.Hour)
	r.crash()
	r.force(db)
	if ids := r.ids("/db"); !slices.Equal(ids, []core.InstanceID{id}) || !r.get(id).IsScheduled() {
		t.Fatalf("not woken: %v", ids)
	}
	if b = r.sendOffers(r.dbOffer("a", id)); !slices.Equal(launches(b), []core.TaskID{id.TaskID("_app", 2)}) {
		t.Errorf("launched %v", launches(b))
	}
}

// TestResidentsFindTheirAgents checks that each instance returns to its own volume, regardless of queue order.
// Instances with a reservation are matched first (D-40).
func TestResidentsFindTheirAgents(t *testing.T) {
	r := newRig(t, func(c *Config) { c.Offers.MaxInstancesPerOffer = 1 })
	two := `{"id":"/db","instances":2,"backoffSeconds":0,` + volume + `}`
	r.put(two)
	for _, a := range []string{"a", "b"} {
		r.sendOffers(r.dbOffer(a))
	}
	ids := r.ids("/db")
	on := map[string]core.InstanceID{}
	for _, id := range ids {
		on[r.get(id).Agent.Host] = id
	}
	if len(on) != 2 {
		t.Fatalf("instances by host = %v, want 2 hosts", on)
	}
	r.put(`{"id":"/aaa","role":"db","instances":3}`)
	for _, a := range []string{"b", "a"} {
		if got := launches(r.sendOffers(r.dbOffer(a, on[a]))); !slices.Equal(got, []core.TaskID{on[a].TaskID("_app", 1)}) {
			t.Errorf("%s: launched %v", a, got)
		}
	}
}

// TestReservationTimeout checks that a reservation that is not used in time is abandoned and replaced, and then
// released with the next offer. This also holds after a failover.
func TestReservationTimeout(t *testing.T) {
	for _, crash := range []bool{false, true} {
		r := newRig(t)
		r.put(db)
		id := r.ids("/db")[0]
		r.sendOffers(r.dbOffer("a"))
		offer := r.dbOffer("a", id)
		r.wait(19 * time.Second)
		if r.isExpunged(id) {
			t.Fatal("too early")
		}
		if crash {
			r.crash()
			r.wait(19 * time.Second)
			if r.get(id).Goal != core.GoalRunning {
				t.Fatal("the new leader did not restart the timeout")
			}
		}
		r.wait(2 * time.Second)
		if r.get(id).Goal != core.GoalDecommissioned || len(r.ids("/db")) != 2 {
			t.Fatalf("crash %v: kept", crash)
		}
		r.expectRelease(id, offer)
	}
	r := newRig(t) // a running instance keeps its reservation, even while it is being wiped
	id := r.resident(db)
	r.mustRequest(KillInstances{IDs: []core.InstanceID{id}, Wipe: true})
	if r.wait(30 * time.Second); r.isExpunged(id) {
		t.Error("a live task lost its record")
	}
}

// TestResidentWipe checks that a wiped instance is decommissioned and killed, that the response waits for its
// termination, and that an offer releases its reservation.
func TestResidentWipe(t *testing.T) {
	r := newRig(t)
	id := r.resident(db)
	offer := r.dbOffer("a", id)
	if _, b, _ := r.request(KillInstances{IDs: []core.InstanceID{id}, Wipe: true}); len(kills(b)) != 1 ||
		len(b.Replies) > 0 {
		t.Fatalf("batch after the wipe = %+v, want 1 kill and no reply yet", b)
	}
	b := r.status(id, "TASK_KILLED")
	// Offers are revived to release the reservation.
	if len(b.Replies) != 1 || r.get(id).Goal != core.GoalDecommissioned || len(calls[offers.Revive](b)) == 0 {
		t.Errorf("batch = %+v, want 1 reply, a Revive call and a decommissioned instance", b)
	}
	r.crash()
	r.expectRelease(id, offer)
}

// TestUnreachableResidentWaitsForAgent checks that an unreachable resident instance waits for its agent and is reconciled
// repeatedly. The agent may return without the task, which Mesos reports only on request.
func TestUnreachableResidentWaitsForAgent(t *testing.T) {
	r := newRig(t)
	id := r.resident(db)
	task := id.TaskID("_app", 1)
	asked := func(d time.Duration) (n int) {
		for c := range r.wait(d).AllCalls() {
			if q, ok := c.(offers.Reconcile); ok && slices.Contains(q.Tasks,
				offers.TaskRef{TaskID: task, AgentID: r.get(id).Agent.ID}) {
				n++
			}
		}
		return n
	}
	if n := asked(time.Minute); n != 0 {
		t.Fatalf("a running task was reconciled %d times, want 0", n)
	}
	r.status(id, "TASK_UNREACHABLE")
	for range 3 {
		if asked(time.Minute) == 0 {
			t.Fatal("the task was not reconciled within a minute")
		}
		r.status(id, "TASK_UNREACHABLE", reason("RECONCILIATION"))
	}
	r.status(id, "TASK_GONE")
	if i := r.get(id); i.IsLaunched() || i.Reservation == nil {
		t.Fatalf("instance = %+v, want it reserved but not launched", i)
	}
	if asked(time.Minute) == 0 {
		t.Error("the task was not reconciled within a minute, although only that would reveal a gone agent")
	}
	r.status(id, "TASK_GONE", reason("RECONCILIATION"))
	if got := launches(r.sendOffers(r.dbOffer("a", id))); !slices.Equal(got, []core.TaskID{id.TaskID("_app", 2)}) {
		t.Errorf("launched %v", got)
	}
	r.status(id, "TASK_RUNNING")
	if n := asked(5 * time.Minute); n != 0 {
		t.Errorf("the earlier task was reconciled %d times after the relaunch, want 0", n)
	}
}

// TestRemovedResident checks that deleting a resident app does not wait for the release of its reservations, and that
// they cause no warning.
func TestRemovedResident(t *testing.T) {
	r := newRig(t)
	id := r.resident(db)
	offer := r.dbOffer("a", id)
	r.change(deletion("/db"))
	b := r.status(id, "TASK_KILLED")
	if !hasEvent(b, "deployment_success") {
		t.Errorf("events = %v, want deployment_success", eventTypes(b))
	}
	if b.add(r.wait(time.Second)); len(b.Logs) > 0 {
		t.Errorf("logs = %+v, want none", b.Logs)
	}
	r.expectRelease(id, offer)
}

// reportGone reports that the agent of a resident instance is gone, and waits until the search for its volumes has finished.
func (r *rig) reportGone(id core.InstanceID) {
	r.status(id, "TASK_GONE_BY_OPERATOR")
	r.wait(ms(r.cfg.MinReviveMs + volumeSearchMs))
}

// TestGoneByOperator checks that when an agent is gone permanently, the reservation is abandoned and the instance may
// run anywhere (D-48).
func TestGoneByOperator(t *testing.T) {
	r := newRig(t)
	id := r.resident(db)
	r.status(id, "TASK_UNREACHABLE")
	r.reportGone(id)
	if !r.isExpunged(id) {
		t.Fatal("the instance kept its ID, so its next reservation would have the ID of the abandoned one")
	}
	id = r.ids("/db")[0]
	if i := r.get(id); i.Reservation != nil || i.Agent != nil || !i.IsScheduled() {
		t.Fatalf("instance = %+v, want it scheduled without a reservation or an agent", i)
	}
	r.wait(2 * time.Second)
	r.sendOffers(r.dbOffer("b"))
	if i := r.get(id); i.Reservation == nil || i.Agent.Host != "b" {
		t.Errorf("instance = %+v, want a reservation on host b", i)
	}
	if got := launches(r.sendOffers(r.dbOffer("b", id))); !slices.Equal(got, []core.TaskID{id.TaskID("_app", 1)}) {
		t.Errorf("launched %v", got)
	}
}

// TestResidentUpgrade checks that the old task stops first and that the same instance then runs the new version on its
// volume (D-62).
func TestResidentUpgrade(t *testing.T) {
	r := newRig(t)
	id := r.resident(db)
	res, b := r.put(`{"id":"/db","cmd":"new",` + volume + `}`)
	if len(kills(b)) != 1 {
		t.Fatalf("kills %v", kills(b))
	}
	r.status(id, "TASK_KILLED")
	if ids := r.ids("/db"); !slices.Equal(ids, []core.InstanceID{id}) {
		t.Fatalf("instances = %v, want only the original instance", ids)
	}
	r.sendOffers(r.dbOffer("a", id))
	if i := r.get(id); i.Version != res.Version || i.Incarnation != 2 {
		t.Fatalf("instance = %+v, want the new version and incarnation 2", i)
	}
	if _, _, err := r.request(CancelDeployment{ID: res.Deployment}); err != nil { // roll back
		t.Fatal(err)
	}
	r.status(id, "TASK_KILLED")
	r.sendOffers(r.dbOffer("a", id))
	if b := r.status(id, "TASK_RUNNING"); !hasEvent(b, "deployment_success") || len(r.ids("/db")) != 1 ||
		r.get(id).Reservation == nil {
		t.Errorf("events = %v, instances = %v; want deployment_success and one reserved instance",
			eventTypes(b), r.ids("/db"))
	}
}

// TestReservedInstanceCountsForConstraints checks that an instance that only holds a reservation counts for constraints (D-34).
func TestReservedInstanceCountsForConstraints(t *testing.T) {
	r := newRig(t)
	r.put(`{"id":"/db","instances":2,"constraints":[["hostname","UNIQUE"]],` + volume + `}`)
	r.sendOffers(r.dbOffer("a"))
	r.sendOffers(r.dbOffer("a"))
	n := 0
	for _, id := range r.ids("/db") {
		if r.get(id).Reservation != nil {
			n++
		}
	}
	if n != 1 {
		t.Errorf("%d reservations on one agent", n)
	}
}

// TestInstanceKeepsItsRole checks that an instance keeps its role when the app's role changes, and that offers are requested for
// both roles.
func TestInstanceKeepsItsRole(t *testing.T) {
	r := newRig(t)
	id := r.resident(db)
	r.status(id, "TASK_KILLED")
	other := testApp(t, `{"id":"/db","instances":2,`+volume+`}`)
	other.Role = "new"
	_, b := r.change(core.Change{Put: []core.RunSpec{other}, Force: true})
	if r.get(id).Role != "db" {
		t.Errorf("role %s", r.get(id).Role)
	}
	for _, role := range []string{"db", "new"} {
		if !r.m.needsOffers(role) {
			t.Errorf("offers of %s are not wanted: %+v", role, b.Calls)
		}
	}
}

// TestOldReservation checks that a reservation is not treated as orphaned when its ID differs from that of its instance.
func TestOldReservation(t *testing.T) {
	r := newRig(t)
	id := r.resident(db)
	c := r.get(id).Clone()
	old := *c.Reservation
	old.ID = "db.00000000-0000-1000-8000-000000000000"
	c.Reservation = &old
	r.m.state.PutInstance(c)
	r.status(id, "TASK_KILLED")
	b := r.sendOffers(r.dbOffer("a", id))
	if d, u := countReleased(b); d+u > 0 || !slices.Equal(launches(b), []core.TaskID{id.TaskID("_app", 2)}) {
		t.Errorf("%d destroyed, launched %v", d, launches(b))
	}
}

// offersWanted reports whether offers for the role are currently requested from the master.
func (r *rig) offersWanted(role string) bool {
	s, ok := ordered.Get(&r.m.connections[0].roles, role)
	return ok && s.revived
}

// TestReleaseIsRetried checks that an instance record owns a reservation until it is released (I6). Lost
// release operations are retried with new offers, including by a new leader if the previous one crashed between the
// commit and the call.
func TestReleaseIsRetried(t *testing.T) {
	for name, end := range map[string]func(*rig, core.InstanceID){
		"wiped": func(r *rig, id core.InstanceID) {
			r.mustRequest(KillInstances{IDs: []core.InstanceID{id}, Wipe: true})
		},
		"deleted": func(r *rig, _ core.InstanceID) { r.change(deletion("/db")) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			id := r.resident(db)
			offer := func() offers.Offer { return r.dbOffer("a", id) }
			end(r, id)
			r.status(id, "TASK_KILLED")
			for n, lost := range []func(){
				func() {}, func() { r.wait(5 * time.Second) }, func() { r.crash() },
				func() { r.wait(5 * time.Minute) }} {
				o := offer()
				if d, u := countReleased(r.sendOffers(o)); d != 1 || u != 3 {
					t.Fatalf("%d: %d destroyed, %d unreserved", n, d, u)
				}
				lost()
				if r.isExpunged(id) || !r.offersWanted("db") {
					t.Fatalf("%d: expunged = %v, want it kept and offers requested until it is known to be gone",
						n, r.isExpunged(id))
				}
			}
			r.sendOffers(offer())
			r.sendOffers(r.dbOffer("a")) // an offer that was already in flight
			if r.isExpunged(id) {
				t.Fatal("the instance was expunged because of a simultaneous offer")
			}
			r.sendOffers(r.dbOffer("b"))
			r.wait(2 * time.Second)
			if r.sendOffers(r.dbOffer("b")); r.isExpunged(id) {
				t.Fatal("the instance was expunged because of another agent's offer")
			}
			if r.sendOffers(r.dbOffer("a")); !r.isExpunged(id) {
				t.Error("kept although its agent offers all but it")
			}
			if name == "deleted" && r.offersWanted("db") {
				t.Error("offers are wanted for nothing")
			}
		})
	}
}

// TestUnofferedReservationCountsAsReleased checks that a reservation counts as released once its agent has not offered
// it for long enough. A new leader does not know which reservations its predecessor released.
func TestUnofferedReservationCountsAsReleased(t *testing.T) {
	r := newRig(t)
	id := r.resident(db)
	r.change(deletion("/db"))
	r.status(id, "TASK_KILLED")
	r.crash()
	r.sendOffers(r.dbOffer("a"))
	r.wait(5 * time.Second)
	r.sendOffers(r.dbOffer("a"))
	if b := r.wait(24 * time.Second); r.isExpunged(id) || len(calls[offers.Revive](b)) > 1 {
		t.Fatal("expunged or revived again while a terminating executor may still hold the reservation")
	}
	if b := r.wait(2 * time.Second); len(calls[offers.Revive](b)) != 1 {
		t.Errorf("calls = %+v, want one Revive to check that the reservation still exists", b.Calls)
	}
	if r.sendOffers(r.dbOffer("a")); !r.isExpunged(id) {
		t.Error("kept")
	}
	r = newRig(t) // after the release, the agent makes no offer because all of its resources are in use
	id = r.resident(db)
	r.change(deletion("/db"))
	r.status(id, "TASK_KILLED")
	r.sendOffers(r.dbOffer("a", id))
	if r.wait(9 * time.Minute); r.isExpunged(id) {
		t.Fatal("too early")
	}
	if r.wait(2 * time.Minute); !r.isExpunged(id) {
		t.Error("wanted for ever")
	}
}

// TestReleaseInParts checks that a partial release does not end a reservation. A pod's executor holds the volumes and
// terminates last, so the other resources can be offered first.
func TestReleaseInParts(t *testing.T) {
	r := newRig(t)
	id := r.resident(db)
	r.change(deletion("/db"))
	r.status(id, "TASK_KILLED")
	part := r.dbOffer("a", id)
	part.Resources = part.Resources[:len(part.Resources)-1]
	if d, u := countReleased(r.sendOffers(part)); d != 0 || u != 2 {
		t.Fatalf("%d destroyed, %d unreserved", d, u)
	}
	r.wait(5 * time.Second)
	if r.sendOffers(r.dbOffer("a")); r.isExpunged(id) {
		t.Fatal("the instance was expunged although its volume was not seen")
	}
	last := r.dbOffer("a", id)
	last.Resources = append(ampleResources(), last.Resources[len(last.Resources)-1])
	if d, u := countReleased(r.sendOffers(last)); d != 1 || u != 1 {
		t.Errorf("%d destroyed, %d unreserved", d, u)
	}
	r.wait(2 * time.Second)
	if r.sendOffers(r.dbOffer("a")); !r.isExpunged(id) {
		t.Error("kept")
	}
}

// TestAgentGoneLater checks that an instance without a running task learns through reconciliation that the operator
// marked its agent as gone (D-48). The same holds for an instance whose reservation is to be released.
func TestAgentGoneLater(t *testing.T) {
	r := newRig(t)
	id := r.resident(db)
	r.status(id, "TASK_FAILED")
	r.wait(11 * time.Minute)
	asked := func(b *Batch) (n int) {
		for _, c := range calls[offers.Reconcile](b) {
			n += len(c.Tasks)
		}
		return n
	}
	if b := r.crash(); asked(b) != 1 {
		t.Fatalf("calls after the crash = %+v, want 1 reconciled task", b.Calls)
	}
	tasks := r.tasksOf([]core.InstanceID{id})
	r.status(id, "TASK_GONE") // the agent still exists
	if i := r.get(id); i.Reservation == nil || i.Agent == nil {
		t.Fatalf("instance = %+v, want it to keep its reservation and agent", i)
	}
	r.reportGone(id)
	id = r.ids("/db")[0]
	if i := r.get(id); i.Reservation != nil || i.Agent != nil || !i.IsScheduled() {
		t.Errorf("instance = %+v, want it scheduled without a reservation or an agent", i)
	}
	r.wait(2 * time.Second)
	r.sendOffers(r.dbOffer("b"))
	r.report(tasks, "TASK_GONE_BY_OPERATOR")
	if i := r.get(id); i.Reservation == nil || i.Agent.Host != "b" {
		t.Errorf("instance = %+v, want it to keep its new reservation after losing its old agent", i)
	}

	r = newRig(t)
	id = r.resident(db)
	r.change(deletion("/db"))
	r.status(id, "TASK_KILLED")
	if b := r.wait(11 * time.Minute); asked(b) == 0 {
		t.Fatal("the task was not reconciled within 11 minutes")
	}
	if r.reportGone(id); !r.isExpunged(id) {
		t.Error("kept")
	}
}

// TestUnreadableDefinitionIsNotDeleted checks that an app with an unreadable definition is not treated as deleted (F14). Its tasks and
// volumes are not treated as orphaned while it waits to be defined again.
func TestUnreadableDefinitionIsNotDeleted(t *testing.T) {
	r := newRig(t, func(c *Config) { c.UnreadableSpecs = map[core.PathID]bool{"/db": true} })
	id := r.resident(db)
	st := state.New()
	for _, w := range r.m.state.DurableRows() {
		if w.Table == state.TableSpec || w.Table == state.TableVersion {
			continue
		}
		if err := st.Load(w); err != nil {
			t.Fatal(err)
		}
	}
	st.FinishLoad()
	r.m = New(r.cfg, st)
	r.do(Begin{Seed: 2})
	r.subscribe()
	if b := r.status(id, "TASK_RUNNING"); len(kills(b)) > 0 || r.get(id).Goal != core.GoalRunning {
		t.Fatalf("its task is killed: %+v", r.get(id))
	}
	r.status(id, "TASK_FAILED")
	if d, u := countReleased(r.sendOffers(r.dbOffer("a", id))); d+u > 0 || r.get(id).Goal != core.GoalRunning {
		t.Fatalf("%d destroyed, %d unreserved", d, u)
	}
	r.put(db)
	r.wait(2 * time.Second)
	if got := launches(r.sendOffers(r.dbOffer("a", id))); len(got) != 1 || r.get(id).Incarnation != 2 {
		t.Errorf("launched %v", got)
	}
}

// When the master removes the framework and the server registers as a new one, the reservations keep the old framework
// ID. Resident instances are relaunched on them, and deleting the app releases them (F22).
func TestResidentOfARemovedFramework(t *testing.T) {
	r := newRig(t)
	id := r.resident(db)
	r.reload()
	r.do(EngineEvent{Event: offers.Subscribed{FrameworkID: "fw2", MasterURL: "http://m:5050"}})
	r.status(id, "TASK_GONE", reason("RECONCILIATION"))
	r.wait(time.Minute) // wait for the backoff
	if got := launches(r.sendOffers(r.dbOffer("a", id))); len(got) != 1 {
		t.Fatalf("launches on the old reservation: %v", got)
	}
	r.status(id, "TASK_RUNNING")
	offer := r.dbOffer("a", id)
	r.change(deletion("/db"))
	r.status(id, "TASK_KILLED")
	if d, u := countReleased(r.sendOffers(offer)); d == 0 || u == 0 {
		t.Errorf("with the app %d volumes are destroyed, %d reservations are freed", d, u)
	}
}

// TestStepCompletesOnceAcrossBatches checks that a deployment step completes only once when its volumes are released over
// several batches.
func TestStepCompletesOnceAcrossBatches(t *testing.T) {
	r := newRig(t)
	one, other := r.resident(db), r.resident(strings.Replace(db, "/db", "/db2", 1))
	r.change(deletion("/db", "/db2"))
	r.m.batchLimit.MaxRows = 1
	b := r.status(one, "TASK_KILLED")
	b.add(r.status(other, "TASK_KILLED"))
	b.add(r.wait(2 * time.Second))
	ends := map[string]int{}
	for _, e := range b.Events {
		ends[e.Type]++
	}
	if ends["deployment_step_success"] != 1 || ends["deployment_success"] != 1 {
		t.Errorf("events %v", ends)
	}
}

// settleResidents confirms the kills of /db and runs its waiting instances, each on an agent of its own, a few times over.
func (r *rig) settleResidents() {
	for range 6 {
		for _, id := range r.ids("/db") {
			r.wait(5 * time.Second)
			i := r.get(id)
			switch {
			case i.IsLaunched() && i.Goal != core.GoalRunning:
				r.status(id, "TASK_KILLED")
			case i.IsScheduled() && i.Reservation == nil:
				r.sendOffers(r.dbOffer("b"))
			case i.IsScheduled():
				r.sendOffers(r.dbOffer(strings.TrimPrefix(i.Agent.ID, "S-"), id))
				r.status(id, "TASK_RUNNING")
			}
		}
	}
}

func TestAppReturnsToItsOriginalVolume(t *testing.T) {
	for _, steps := range []string{"2b 1a", "2a 2b 1b", "2a 1a 1b", "2a 0a 1a"} { // counts and commands
		for skipped := range 4 {
			r := newRig(t)
			for range skipped { // The order of the instance IDs must not matter.
				r.m.newUUID()
			}
			define := func(step string) string {
				return `{"id":"/db","instances":` + step[:1] + `,"cmd":"` + step[1:] + `",` + volume + `}`
			}
			original := r.resident(define("1a"))
			for step := range strings.FieldsSeq(steps) {
				r.wait(time.Minute)
				r.put(define(step))
				r.settleResidents()
			}
			if i := r.get(original); i.Condition != core.Running || len(r.ids("/db")) != 2 {
				t.Errorf("after %s, the original of %d instances is %v, want Running", steps, len(r.ids("/db")), i.Condition)
			}
		}
	}
}
