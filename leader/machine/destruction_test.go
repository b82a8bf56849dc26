package machine

import (
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

// deletion returns the change with which a user deletes specs together with their volumes.
func deletion(ids ...core.PathID) core.Change {
	return core.Change{Remove: ids, DestroyRequest: core.SpecDeleted}
}

// restore simulates a new leader that loads the rows of a backup.
func (r *rig) restore(backup []state.Write) {
	r.t.Helper()
	st := state.New()
	for _, w := range backup {
		w, isKept := state.WithoutDestructions(w)
		if !isKept {
			continue
		}
		if err := st.Load(w); err != nil {
			r.t.Fatal(err)
		}
	}
	st.FinishLoad()
	r.m = New(r.cfg, st)
	r.do(Begin{Seed: 4})
	r.subscribe()
}

// wantDestroyed sends an offer with one volume, and checks whether the volume is destroyed or kept as an orphan.
func (r *rig) wantDestroyed(offer offers.Offer, want bool) {
	r.t.Helper()
	destroyed, _ := countReleased(r.sendOffers(offer))
	orphaned := r.m.state.Gauges().OrphanedVolumes
	if (destroyed == 1) != want || (orphaned == 1) == want {
		r.t.Errorf("%d volumes are destroyed and %d are orphaned, want destroyed = %v", destroyed, orphaned, want)
	}
}

// I6: only a user's request destroys a volume. The request survives a failover, but not a restore.
func TestOnlyRequestDestroysVolume(t *testing.T) {
	deleteApp := func(r *rig, _ core.InstanceID) { r.change(deletion("/db")) }
	wipe := func(r *rig, id core.InstanceID) { r.mustRequest(KillInstances{IDs: []core.InstanceID{id}, Wipe: true}) }
	for name, c := range map[string]struct {
		remove   func(*rig, core.InstanceID)
		destroys bool
	}{
		"deletion": {deleteApp, true},
		"wipe":     {wipe, true},
		"removal without a request": {func(r *rig, _ core.InstanceID) {
			r.change(core.Change{Remove: []core.PathID{"/db"}})
		}, false},
		"restore of a backup without the app": {func(r *rig, _ core.InstanceID) {
			r.mustRequest(Restore{Backup: &state.New().View})
		}, false},
		"deletion that is canceled by force": {func(r *rig, _ core.InstanceID) {
			res, _ := r.change(deletion("/db"))
			r.mustRequest(CancelDeployment{ID: res.Deployment, Force: true})
		}, false},
		"decommissioning by the scheduler": {func(r *rig, id core.InstanceID) {
			r.m.setGoal(r.get(id), core.GoalDecommissioned, "Returned")
			r.change(core.Change{Remove: []core.PathID{"/db"}})
		}, false},
		"decommissioning without a recorded request": {func(r *rig, id core.InstanceID) {
			r.change(core.Change{Remove: []core.PathID{"/db"}})
			r.m.storeGoal(r.get(id), core.GoalDecommissioned, "DeletingApp")
		}, false},
	} {
		for _, then := range []string{"nothing", "failover", "restore"} {
			t.Run(name+", "+then, func(t *testing.T) {
				r := newRig(t)
				id := r.resident(db)
				offer := r.dbOffer("a", id)
				task := r.tasksOf([]core.InstanceID{id})
				c.remove(r, id)
				switch then {
				case "failover":
					r.crash()
				case "restore":
					r.restore(r.m.state.DurableRows())
				}
				r.report(task, "TASK_KILLED")
				if _, exists := r.m.state.Spec("/db"); exists {
					r.force(`{"id":"/db","instances":0,` + volume + `}`) // a replacement would adopt the orphan
				}
				r.wantDestroyed(offer, c.destroys && then != "restore")
			})
		}
	}
}

// I6: a volume that was empty at the time of a backup may hold data by the time of the restore.
func TestRestoreForgetsThatVolumeWasEmpty(t *testing.T) {
	r := newRig(t)
	r.put(db)
	id := r.ids("/db")[0]
	r.sendOffers(r.dbOffer("a"))
	offer := r.dbOffer("a", id)
	r.restore(r.m.state.DurableRows())
	r.wait(time.Minute)
	b := r.sendOffers(offer)
	if destroyed, _ := countReleased(b); destroyed > 0 || len(launches(b)) != 1 {
		t.Errorf("%d volumes are destroyed and %v are launched, want a launch on the volume", destroyed, launches(b))
	}
}

// I6: an instance that has run before must not take a reservation that never took effect for one with data.
func TestUnusedSecondReservationIsNotOrphaned(t *testing.T) {
	r := newRig(t)
	id := r.resident(db)
	r.reportGone(id)
	id = r.ids("/db")[0]
	r.wait(2 * time.Second)
	r.sendOffers(r.dbOffer("b"))
	offer := r.dbOffer("b", id)
	r.wait(21 * time.Second)
	r.wantDestroyed(offer, true)
}

// I6: by default, an orphaned volume is kept and raises an alert until a user destroys it.
func TestOrphanIsKeptUntilDeleted(t *testing.T) {
	r := newRig(t)
	id := r.resident(strings.Replace(db, `{`, `{"labels":{"STADION_ALERT":"#db"},`, 1))
	offer := r.dbOffer("a", id)
	r.wantCondition(core.AlertVolumeOrphaned, "")
	r.change(core.Change{Remove: []core.PathID{"/db"}})
	r.status(id, "TASK_KILLED")
	alert := r.wantCondition(core.AlertVolumeOrphaned, "warning: 1 persistent volume is orphaned.")
	if alert.Path != "/db" || len(alert.Receivers) != 1 {
		t.Errorf("alert = %+v, want it for /db and its receiver", alert)
	}
	r.wait(week + time.Hour)
	if _, _, err := r.request(KillInstances{IDs: []core.InstanceID{id}, Wipe: true}); err == nil {
		t.Error("a wipe that keeps the orphan succeeded, want an error")
	}
	r.wantDestroyed(offer, false)
	r.mustRequest(DeleteVolume{id, r.get(id).Reservation.Volumes[0].ID})
	r.wantDestroyed(offer, true)
	r.wantCondition(core.AlertVolumeOrphaned, "")
}

// I6, F4: a deadline or a retention expires only after this leader has watched all of it.
func TestCountdownsCountWatchedTime(t *testing.T) {
	const period = 100 * time.Second
	const before = 60 * time.Second
	starts := map[string]func(*rig) (hasExpired func() bool){
		"deadline": func(r *rig) func() bool {
			r.deployRunning(`{"id":"/late"}`)
			r.put(`{"id":"/late","instances":1,"cmd":"new","labels":{"STADION_ROLLBACK":"failures=0 timeout=100s"}}`)
			return func() bool { return *r.currentApp("/late").Cmd != "new" }
		},
		"retention": func(r *rig) func() bool {
			id := r.resident(db)
			r.change(core.Change{Remove: []core.PathID{"/db"}})
			r.status(id, "TASK_KILLED")
			return func() bool { return r.get(id).IsDestructionDue() }
		},
	}
	afterJump := func(d time.Duration, then func(*rig)) func(*rig) {
		return func(r *rig) {
			r.now = r.now.Add(d)
			then(r)
		}
	}
	tick := func(r *rig) { r.do(Tick{}) }
	crash := func(r *rig) { r.crash() }
	for name, c := range map[string]struct {
		disturb   func(*rig)
		remaining time.Duration
	}{
		"undisturbed":              {tick, period - before},
		"failover":                 {crash, period},
		"new leader is ahead":      {afterJump(week, crash), period},
		"new leader is behind":     {afterJump(-week, crash), period},
		"restore of an old backup": {afterJump(week, func(r *rig) { r.restore(r.m.state.DurableRows()) }), period},
		"clock jumps forward":      {afterJump(time.Minute, tick), period},
		"clock jumps back":         {afterJump(-time.Minute, tick), period},
		"engine is disconnected": {func(r *rig) {
			r.do(EngineEvent{Event: offers.Disconnected{}})
			r.wait(2 * period)
			r.subscribe()
		}, period - before},
		"safe mode": {func(r *rig) {
			r.makeUnreachable(r.ids("/web"))
			r.wait(2 * period)
			r.wantSafeModes("mesos mass-loss")
			r.mustRequest(LeaveSafeMode{})
		}, period - before},
	} {
		for kind, start := range starts {
			t.Run(kind+", "+name, func(t *testing.T) {
				r := newRig(t, func(c *Config) { c.OrphanRetentionMs = period.Milliseconds() })
				r.deployOnTwoAgents(`{"id":"/web","instances":30}`)
				hasExpired := start(r)
				r.wait(before)
				c.disturb(r)
				r.wait(c.remaining - time.Second)
				if hasExpired() {
					t.Fatal("expired too early")
				}
				r.wait(2 * time.Second)
				if !hasExpired() || len(r.m.countdowns.byTimer) > 0 {
					t.Errorf("expired = %v with %d countdowns left, want true and none", hasExpired(), len(r.m.countdowns.byTimer))
				}
			})
		}
	}
}

// F4: a jump of the clock does not use up the timeout of a move.
func TestClockJumpRestartsMoveTimeout(t *testing.T) {
	r := newMoveRig(t)
	r.deployRunning(`{"id":"/web"}`)
	move, _ := r.change(moveChange("/web", "kubernetes"))
	r.now = r.now.Add(time.Hour)
	r.wait(10 * time.Minute)
	r.expect("/web", "kubernetes", 1, 0)
	r.wait(2 * time.Minute)
	r.expectRollbackReason(move.Deployment, "deadline")
}

// A database that is omitted and deployed again waits for its data, even if its task has not terminated yet.
func TestRedeployedAppWaitsForOrphanWithTask(t *testing.T) {
	for _, state := range []string{"TASK_RUNNING", "TASK_UNREACHABLE"} {
		r := newRig(t)
		id := r.resident(db)
		r.status(id, state)
		r.change(core.Change{Remove: []core.PathID{"/db"}})
		r.change(core.Change{Put: []core.RunSpec{testApp(t, db)}, Force: true})
		r.wait(time.Minute)
		if got := r.ids("/db"); len(got) != 1 {
			t.Fatalf("task is %s: instances = %v, want only %s", state, got, id)
		}

		r.status(id, "TASK_KILLED")
		if i := r.get(id); !i.IsScheduled() || i.IsOrphaned() {
			t.Errorf("task was %s: instance = %+v, want it to start on its volume", state, i)
		}
	}
}
