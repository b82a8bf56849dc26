package machine

import (
	"slices"
	"testing"
	"time"

	"stadion/core"
)

// storeWithoutNumbers leaves /db as version 0.1.0 or Marathon has stored it: it mentions the variable, and its instance has no number.
func (r *rig) storeWithoutNumbers() core.InstanceID {
	id := r.resident(`{"id":"/db",` + volume + `}`)
	stored, _ := r.m.state.Spec("/db")
	r.m.state.PutSpec(testApp(r.t, members("/db", 1, "")).WithVersion(stored.SpecVersion(), stored.SpecVersionInfo()))

	r.continueFromOwnState()
	return id
}

// continueFromOwnState starts a leader that has only the stored rows.
func (r *rig) continueFromOwnState() {
	r.m = New(r.cfg, r.loadRows(r.m.state.DurableRows()))
	r.do(Begin{Seed: 3})
	r.subscribe()
}

func TestStoredAppWithoutNumbersKeepsItsVolumes(t *testing.T) {
	for name, interrupt := range map[string]func(*rig, core.InstanceID){
		"upgrade": func(r *rig, id core.InstanceID) {
			r.put(members("/db", 1, `"labels":{"a":"b"},`))
			r.status(id, "TASK_KILLED")
		},
		"removal of the variable": func(r *rig, id core.InstanceID) {
			r.put(`{"id":"/db",` + volume + `}`)
			r.status(id, "TASK_KILLED")
		},
		"suspension": func(r *rig, id core.InstanceID) {
			r.put(members("/db", 0, ""))
			r.status(id, "TASK_KILLED")
			r.continueFromOwnState()
			r.put(members("/db", 1, ""))
		},
		"undone deletion": func(r *rig, id core.InstanceID) {
			r.change(core.Change{Remove: []core.PathID{"/db"}})
			r.status(id, "TASK_KILLED")
			r.continueFromOwnState()
			r.change(core.Change{Kind: core.ChangeRevert, Put: r.m.state.SpecVersions("/db")[:1]})
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			id := r.storeWithoutNumbers()
			r.status(id, "TASK_RUNNING")

			interrupt(r, id)
			r.wait(time.Minute)
			if ids := r.ids("/db"); !slices.Equal(ids, []core.InstanceID{id}) || !r.get(id).IsScheduled() {
				t.Errorf("the instances are %v, want only %s in the launch queue", ids, id)
			}
		})
	}
}

func TestNewMembersBesideOrphansWithoutNumbersSurviveAFailover(t *testing.T) {
	r := newRig(t)
	id := r.storeWithoutNumbers()
	r.change(core.Change{Remove: []core.PathID{"/db"}})
	r.status(id, "TASK_KILLED")
	r.put(members("/db", 0, ""))

	r.continueFromOwnState()
	if spec, _ := r.m.state.Spec("/db"); !core.HasMembers(spec) {
		t.Error("the app has lost its members")
	}
}

func TestWaitForTheVolumeOfAnUnknownMemberSurvivesAFailover(t *testing.T) {
	r := newRig(t)
	before := r.runMembers(1)[0]
	task := before.Tasks[0].ID
	r.loseState()
	r.reportTask(task, "TASK_RUNNING")
	r.put(members("/db", 1, ""))
	r.reportTask(task, "TASK_KILLED")

	r.continueFromOwnState()
	r.reportTask(task, "TASK_KILLED")
	r.wait(10 * time.Second)
	if i := r.member(1); i != nil {
		t.Fatalf("member 1 is scheduled as %s before its volume has been offered", i.ID)
	}

	r.offerVolumesOf(before)
	if got := r.volumesOfMembers()[1]; got != before.Reservation.Volumes[0].ID || len(r.unknownTasks()) > 0 {
		t.Errorf("member 1 has the volume %q, and the unknown tasks are %v", got, r.unknownTasks())
	}
}
