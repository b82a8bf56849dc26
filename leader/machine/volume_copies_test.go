package machine

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/offers"
)

// move is a finished move of the second of two instances of /db from agent a to agent b.
type move struct {
	define           func(count int) string
	staying          *core.Instance
	original, copied *core.Instance           // as they ran before and after the move
	backups          map[string][]state.Write // by the time at which they were taken
}

var movedApps = map[string]func(count int) string{
	"members": func(count int) string { return members("/db", count, "") },
	"plain":   func(count int) string { return fmt.Sprintf(`{"id":"/db","instances":%d,%s}`, count, volume) },
}

// runWaiting launches the waiting instances of an app, and reserves volumes on an agent for those that have none.
func (r *rig) runWaiting(app core.PathID, agent string) {
	r.wait(5 * time.Second)
	for range r.ids(app) {
		r.sendOffers(r.dbOffer(agent))
	}
	for _, i := range slices.Collect(r.m.state.WaitingOf(app)) {
		r.offerVolumesOf(i)
		r.status(i.ID, "TASK_RUNNING")
	}
}

func (r *rig) suspend(app core.PathID, definition string) {
	r.force(definition)
	for _, id := range r.ids(app) {
		if r.get(id).IsLaunched() {
			r.status(id, "TASK_KILLED")
		}
	}
}

// moveVolume sends the requests of "stadion volume move", and resumes /db.
func (r *rig) moveVolume(define func(int) string) *move {
	r.put(define(2))
	r.runWaiting("/db", "a")
	ids := r.ids("/db")
	mv := &move{define: define, original: r.get(ids[1])}
	mv.backups = map[string][]state.Write{"before": r.m.state.DurableRows()}
	r.suspend("/db", define(0))

	copyApp := func(count int) string {
		return fmt.Sprintf(`{"id":"/db.copy","instances":%d,"labels":{%q:%q},%s}`, count, core.LabelCopySources, mv.original.ID, volume)
	}
	r.put(copyApp(1))
	r.runWaiting("/db.copy", "b")
	mv.backups["during"] = r.m.state.DurableRows()
	r.suspend("/db.copy", copyApp(0))

	r.mustRequest(SwitchVolumes{Spec: "/db", Copies: []VolumeCopy{{mv.original.ID, r.ids("/db.copy")[0], mv.original.Incarnation}}})
	r.change(deletion("/db.copy"))
	r.force(define(2))
	r.runWaiting("/db", "c")

	mv.staying = r.get(ids[0])
	for _, id := range r.ids("/db") {
		if !slices.Contains(ids, id) {
			mv.copied = r.get(id)
		}
	}
	return mv
}

// recoverFrom continues with a backup beside the running instances, and resumes /db. The engine reports all other tasks with a state.
func (r *rig) recoverFrom(mv *move, backup, stateOfOthers string, running ...*core.Instance) {
	tasks := []offers.RunningTask{}
	for _, i := range running {
		tasks = append(tasks, offers.RunningTask{ID: i.Tasks[0].ID, Agent: i.Agent})
	}
	r.continueFrom(mv.backups[backup], state.New())
	r.takeOver(tasks...)

	for _, i := range slices.Collect(r.m.state.Instances()) {
		if isJustListed := i.Condition == core.Staging; isJustListed {
			r.status(i.ID, "TASK_RUNNING")
		} else if i.IsLaunched() {
			r.status(i.ID, stateOfOthers)
		}
	}
	r.force(mv.define(2))
}

// offerAndLaunch offers room for empty volumes, and then the volumes of instances. It returns the volumes on which /db has tasks.
func (r *rig) offerAndLaunch(instances ...*core.Instance) (volumes []string) {
	for range 3 {
		r.sendOffers(r.dbOffer("c"))
		r.offerVolumesOf(instances...)
		r.wait(time.Minute)
	}

	for i := range r.m.state.InstancesOf("/db") {
		if i.Goal == core.GoalRunning && i.HoldsData() && i.IsLaunched() && !i.Condition.IsUnreachable() {
			volumes = append(volumes, i.Reservation.Volumes[0].ID)
		}
		if i.Reservation != nil && !i.HoldsData() {
			volumes = append(volumes, "an empty volume")
		}
	}
	return slices.Sorted(slices.Values(volumes))
}

func (r *rig) wantVolumes(got []string, want ...*core.Instance) {
	r.t.Helper()
	var volumes []string
	for _, i := range want {
		volumes = append(volumes, i.Reservation.Volumes[0].ID)
	}
	if slices.Sort(volumes); !slices.Equal(got, volumes) {
		r.t.Fatalf("/db runs on %q, want %q", got, volumes)
	}
}

func (r *rig) wantAdvice(commands ...string) {
	r.t.Helper()
	sentence := r.explain("/db").Diagnosis.Sentence
	for _, command := range commands {
		if !strings.Contains(sentence, command) {
			r.t.Errorf("the diagnosis is %q, want %q", sentence, command)
		}
	}
}

// forEachRecovery runs a test for each kind of app and each backup that predates the end of its move.
func forEachRecovery(t *testing.T, test func(r *rig, mv *move, backup string)) {
	for name, define := range movedApps {
		for _, backup := range []string{"before", "during"} {
			for _, version := range []core.CompatVersion{core.Compat1_6, core.Compat1_11} {
				t.Run(fmt.Sprint(name, "/", backup, "/", version), func(t *testing.T) {
					r := newRig(t)
					r.m.state.SetCompatVersion(version)
					test(r, r.moveVolume(define), backup)
				})
			}
		}
	}
}

// K-45: the running task proves that the move has finished. The original's agent may have been retired since.
func TestRecoveryAfterMoveContinuesWithDataOfRunningTask(t *testing.T) {
	for _, stateOfOriginal := range []string{"TASK_GONE", "TASK_UNREACHABLE"} {
		forEachRecovery(t, func(r *rig, mv *move, backup string) {
			r.recoverFrom(mv, backup, stateOfOriginal, mv.staying, mv.copied)
			r.wantVolumes(r.offerAndLaunch(mv.original), mv.staying)

			task := mv.copied.Tasks[0].ID
			r.wantAdvice("kill-unknown")
			r.mustRequest(KillUnknownTask{ID: task})
			r.reportTask(task, "TASK_KILLED")

			// The copy's agent is slow to offer it, and the leader changes meanwhile.
			r.wantVolumes(r.offerAndLaunch(mv.original), mv.staying)
			r.crash()
			r.m.confirmMaster(r.m.connections[0])
			r.reportTask(task, "TASK_GONE")
			r.wantVolumes(r.offerAndLaunch(mv.original, mv.copied), mv.staying, mv.copied)

			if original := r.get(mv.original.ID); !original.IsRetained() || !original.HoldsData() || len(r.unknownTasks()) > 0 {
				r.t.Errorf("the original is %+v beside the unknown tasks %v, want it retained", original, r.unknownTasks())
			}
		})
	}
}

// K-45: without a task, the copy may be unfinished or current, so a user chooses. The original is offered first.
func TestRecoveryAfterMoveWaitsForChoiceOfVolume(t *testing.T) {
	for _, hasFinished := range []bool{true, false} {
		forEachRecovery(t, func(r *rig, mv *move, backup string) {
			r.recoverFrom(mv, backup, "TASK_KILLED")
			r.wait(2 * time.Second)
			r.wantVolumes(r.offerAndLaunch(mv.original, mv.copied, mv.staying), mv.staying)

			copied := mv.copied.Reservation.Volumes[0].ID
			r.status(mv.staying.ID, "TASK_RUNNING")
			r.wantAdvice(`original with "`+state.WipeCommand(mv.original), `copy with "stadion volume delete `+copied)

			chosen := mv.original
			if hasFinished {
				chosen = mv.copied
				r.do(Request{Command: KillInstances{IDs: []core.InstanceID{mv.original.ID}, Wipe: true}})
			} else {
				r.mustRequest(DeleteVolume{Instance: mv.copied.ID, Volume: copied})
			}
			r.wantVolumes(r.offerAndLaunch(chosen), mv.staying, chosen)
		})
	}
}

// A backup or another move of the original would spread outdated data.
func TestVolumesWithRivalAreNeitherReadNorMoved(t *testing.T) {
	r := newRig(t)
	mv := r.moveVolume(movedApps["plain"])
	r.recoverFrom(mv, "during", "TASK_KILLED")
	r.suspend("/db", mv.define(0))

	_, _, switchErr := r.request(SwitchVolumes{Spec: "/db", Engine: otherEngine})
	for _, err := range []error{r.m.state.CheckVolumesAvailable(mv.original.ID, ""), switchErr} {
		if err == nil || !strings.Contains(err.Error(), "whether that move has finished") {
			t.Errorf("got %v, want a conflict with the copy", err)
		}
	}
}

// The backup has the app on its copy, but it has been switched back since.
func TestRecoveryAfterReturnToOriginalContinuesWithDataOfRunningTask(t *testing.T) {
	r := newRig(t)
	mv := r.moveVolume(movedApps["plain"])
	mv.backups["after"] = r.m.state.DurableRows()

	returned := mv.original.Clone()
	returned.Tasks[0].ID = returned.ID.TaskID(core.AppContainer, 2)
	r.recoverFrom(mv, "after", "TASK_GONE", returned)
	r.wantVolumes(r.offerAndLaunch(mv.copied, mv.staying), mv.staying)

	r.mustRequest(KillUnknownTask{ID: returned.Tasks[0].ID})
	r.reportTask(returned.Tasks[0].ID, "TASK_KILLED")
	r.wantVolumes(r.offerAndLaunch(mv.copied, mv.original), mv.staying, mv.original)
}
