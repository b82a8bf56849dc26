package machine

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"stadion/core"
	"stadion/offers"
)

const (
	strangerUUID = "0ab6b7c1-9a3b-11ea-8d8e-7085c2d6b5a1"
	stranger     = core.TaskID("gone." + strangerUUID)
	twoPorts     = `{"id":"/web","instances":2,"portDefinitions":[{"port":0,"protocol":"udp,tcp"},{"port":0}]}`
)

// takeOver restarts the machine as if its state had been imported, with a master that lists the given tasks.
func (r *rig) takeOver(running ...offers.RunningTask) *Batch {
	r.reload()
	b := r.do(EngineEvent{Event: offers.Subscribed{FrameworkID: "fw", IsUnfamiliar: true, CanListTasks: true, Running: running}})
	r.m.confirmMaster(r.m.connections[0])
	return b
}

// runningTask returns a task on an agent that has allocated and announced the given ports.
func (r *rig) runningTask(id core.TaskID, agent string, ports ...int) offers.RunningTask {
	t := offers.RunningTask{ID: id, Agent: r.agent(agent), Allocated: slices.Sorted(slices.Values(ports))}
	for _, p := range ports {
		t.Announced = append(t.Announced, offers.AnnouncedPort{Number: p})
	}
	return t
}

// reportTask sends a status update for any task on agent a.
func (r *rig) reportTask(id core.TaskID, state string) *Batch {
	return r.do(EngineEvent{Event: offers.StatusUpdate{TaskID: id, AgentID: "S-a", State: core.TaskState(state),
		Timestamp: r.now}})
}

func (r *rig) unknownTasks() (ids []core.TaskID) {
	for t := range r.m.state.UnknownTasks() {
		ids = append(ids, t.ID)
	}
	return ids
}

func TestTaskRelaunchedAfterImportIsAdopted(t *testing.T) {
	for _, version := range []core.CompatVersion{core.Compat1_6, core.Compat1_11} {
		r := newRig(t)
		r.m.state.SetCompatVersion(version)
		ids := r.deployRunning(twoPorts)
		crashed, kept := r.get(ids[0]).Tasks[0].ID, r.get(ids[1]).Tasks[0].ID
		relaunched := ids[0].TaskID(core.AppContainer, 2)
		if version == core.Compat1_6 {
			relaunched = "web." + strangerUUID
		}
		b := r.takeOver(r.runningTask(kept, "a"), r.runningTask(relaunched, "b", 31900, 31900, 31800))
		b.add(r.reportTask(crashed, "TASK_UNKNOWN"))
		b.add(r.reportTask(relaunched, "TASK_RUNNING"))
		b.add(r.wait(time.Minute))
		b.add(r.offer("c"))
		name, _ := core.ParseTaskID(relaunched)
		i := r.get(name.Instance)
		if i.Condition != core.Running || i.Agent.Host != "b" ||
			!slices.Equal(i.Tasks[0].HostPorts, []int{31900, 31800}) {
			t.Errorf("%s: adopted as %+v", version, i)
		}
		if len(kills(b))+len(launches(b))+len(r.unknownTasks()) > 0 || len(r.ids("/web")) != 2 || r.isExpunged(ids[1]) {
			t.Errorf("%s: kills %v, launches %v, unknown %v, instances %v", version, kills(b), launches(b),
				r.unknownTasks(), r.ids("/web"))
		}
	}
}

// newerTask returns a task of an app that runs another configuration than any definition.
func (r *rig) newerTask(app core.PathID, ports ...int) offers.RunningTask {
	r.serial++
	task := r.runningTask(core.NewInstanceID(app, formatUUID(7, uint64(r.serial))).TaskID(core.AppContainer, 1), "a", ports...)
	task.DiffersFrom = func(core.RunSpec) bool { return true }
	return task
}

func TestOnlyAUserReplacesInheritedInstances(t *testing.T) {
	const web = `{"id":"/web","healthChecks":[{"portIndex":0,"maxConsecutiveFailures":1}]`
	r := newRig(t)
	r.deployRunning(web + `}`) // The deployment is unfinished, because no check has passed.
	running := []offers.RunningTask{r.newerTask("/web", 3), r.newerTask("/web", 4), r.newerTask("/web")}
	b := r.takeOver(running...)
	for _, task := range running {
		b.add(r.reportTask(task.ID, "TASK_RUNNING"))
	}
	b.add(r.crash())
	b.add(r.wait(time.Hour))
	inherited := r.ids("/web")
	b.add(r.probe(inherited[0], ProbeFailed))
	_, scaled := r.change(core.Change{Put: []core.RunSpec{testApp(t, web+`,"instances":2}`)}, By: core.Author{User: core.AutoscaleUser}})
	b.add(scaled)
	b.add(r.offer("a"))
	if len(kills(b))+len(launches(b))+r.m.state.DeploymentCount() > 0 || len(inherited) != 3 {
		t.Fatalf("kills %v, launches %v, instances %v, %d deployments", kills(b), launches(b), inherited, r.m.state.DeploymentCount())
	}
	r.put(web + `,"instances":2}`)
	for range 3 {
		for _, id := range r.ids("/web") {
			r.launchAndRun("/web", "a")
			r.probe(id, ProbeHealthy)
		}
		r.converge("a", "/web")
	}
	if slices.ContainsFunc(inherited, func(id core.InstanceID) bool { return !r.isExpunged(id) }) {
		t.Errorf("repeating the definition has left the instances %v", r.ids("/web"))
	}
}

func TestMissingTaskIsReplacedOnlyAfterTheTaskList(t *testing.T) {
	for _, isRolledBack := range []bool{true, false} {
		r := newRig(t)
		id := r.deployRunning(`{"id":"/web"}`)[0]
		r.wait(time.Second)
		r.takeOver()
		gone := EngineEvent{Event: offers.StatusUpdate{TaskID: r.get(id).Tasks[0].ID, State: core.TaskGone, Reason: "RECONCILIATION"}}
		if len(calls[offers.ListTasks](r.do(gone))) != 1 {
			t.Fatal("the list was not requested")
		}
		r.wait(time.Minute)
		r.wantLaunches(0)
		var list offers.TaskList
		if isRolledBack {
			list.Running = append(list.Running, r.newerTask("/web", 3))
		}
		r.do(EngineEvent{Event: list})
		r.do(gone)
		r.wait(time.Minute)
		r.wantLaunches(1 - len(list.Running))
	}
}

func TestRedefinedSingletonReplacesItsUnknownTask(t *testing.T) {
	r := newRig(t)
	task := r.newerTask("/ledger", 3)
	r.takeOver(task)
	r.wait(time.Second)
	r.put(`{"id":"/ledger","upgradeStrategy":{"minimumHealthCapacity":0,"maximumOverCapacity":0}}`)
	r.wantLaunches(0)
	b := r.do(EngineEvent{Event: offers.TaskList{Running: []offers.RunningTask{task}}})
	if !slices.Equal(kills(b), []core.TaskID{task.ID}) {
		t.Fatalf("killed %v, want the unknown task", kills(b))
	}
	r.wantLaunches(0)
	r.reportTask(task.ID, "TASK_KILLED")
	r.wantLaunches(1)
}

func TestKillRecordLastsUntilTheTaskHasTerminated(t *testing.T) {
	r := newRig(t)
	id := r.deployRunning(`{"id":"/web"}`)[0]
	instance := r.get(id)
	task := instance.Tasks[0].ID
	r.change(core.Change{Remove: []core.PathID{"/web"}})
	r.status(id, "TASK_UNREACHABLE")
	r.wait(time.Hour)
	r.crash()
	r.reportTask(task, "TASK_UNKNOWN")
	if !r.isExpunged(id) || len(kills(r.reportTask(task, "TASK_RUNNING"))) != 1 {
		t.Error("the task of the deleted app was not killed")
	}
	r.reportTask(task, "TASK_KILLED")
	if r.m.state.KillRecordCount() != 0 {
		t.Error("the record was not removed")
	}
	for n := range maxKillRecords + 1 {
		r.m.recordKill(instance, core.TaskID(strconv.Itoa(n)), false)
	}
	if n := r.m.state.KillRecordCount(); n != maxKillRecords {
		t.Errorf("there are %d records, want the limit", n)
	}
}

// runResident starts an app with a persistent volume on agent a.
func (r *rig) runResident(instances int) []core.InstanceID {
	r.put(`{"id":"/db","instances":` + strconv.Itoa(instances) + `,` + volume + `}`)
	r.sendOffers(r.dbOffer("a"))
	ids := r.ids("/db")
	r.sendOffers(r.dbOffer("a", ids...))
	for _, id := range ids {
		r.status(id, "TASK_RUNNING")
	}
	return ids
}

func TestStoppedResidentThatMarathonRelaunchedKeepsRunning(t *testing.T) {
	r := newRig(t)
	ids := r.runResident(2)
	for n, goal := range []core.Goal{core.GoalRunning, core.GoalStopped} { // the import guessed wrong
		i := r.get(ids[n]).Clone()
		i.Goal, i.Condition, i.Tasks[0].Condition = goal, core.Killed, core.Killed
		r.m.state.PutInstance(i)
	}
	spec, _ := r.m.state.Spec("/db")
	r.m.state.PutSpec(spec.WithInstances(1))
	relaunched := ids[1].TaskID(core.AppContainer, 2)
	b := r.takeOver(r.runningTask(relaunched, "a"))
	b.add(r.reportTask(relaunched, "TASK_RUNNING"))
	b.add(r.sendOffers(r.dbOffer("a", ids[0])))
	if len(kills(b))+len(launches(b)) > 0 || r.get(ids[0]).Goal != core.GoalStopped ||
		r.get(ids[1]).Condition != core.Running {
		t.Errorf("kills %v, launches %v, instances %+v and %+v", kills(b), launches(b), r.get(ids[0]), r.get(ids[1]))
	}
}

func TestUnknownTaskRunsUntilAnOperatorKillsIt(t *testing.T) {
	r := newRig(t)
	r.takeOver()
	b := r.reportTask(stranger, "TASK_RUNNING")
	r.wait(24 * time.Hour)
	b.add(r.crash())
	b.add(r.reportTask(stranger, "TASK_UNKNOWN")) // from a master that has not heard from the agent yet
	b.add(r.reportTask(stranger, "TASK_RUNNING"))
	if len(kills(b)) > 0 || !slices.Equal(r.unknownTasks(), []core.TaskID{stranger}) {
		t.Fatalf("kills %v, unknown %v", kills(b), r.unknownTasks())
	}
	if _, _, err := r.request(KillUnknownTask{ID: "other"}); err == nil {
		t.Error("killed a task that is not listed")
	}
	if _, b, err := r.request(KillUnknownTask{ID: stranger}); err != nil || len(kills(b)) != 1 {
		t.Errorf("kills %v, error %v", kills(b), err)
	}
	reconciled := calls[offers.Reconcile](r.crash())[0].Tasks
	if len(reconciled) != 1 || len(kills(r.reportTask(reconciled[0].TaskID, "TASK_RUNNING"))) != 1 {
		t.Errorf("the next leader reconciles %v and does not repeat the kill", reconciled)
	}
	if r.reportTask(stranger, "TASK_KILLED"); len(r.unknownTasks()) > 0 {
		t.Errorf("still listed: %v", r.unknownTasks())
	}
}

func TestTasksThatStadionReplacedAreStillKilledAfterATakeover(t *testing.T) {
	r := newRig(t)
	id := r.deployRunning(`{"id":"/web"}`)[0]
	task := r.get(id).Tasks[0].ID
	r.takeOver(r.runningTask(task, "a"))
	r.status(id, "TASK_UNREACHABLE")
	r.offer("b")
	if !r.isExpunged(id) || len(kills(r.reportTask(task, "TASK_RUNNING"))) != 1 {
		t.Error("an expunged task that returns is not killed")
	}
}

func TestUnknownTasksBeyondTheLimitKeepRunning(t *testing.T) {
	r := newRig(t)
	var running []offers.RunningTask
	for n := range maxUnknownTasks + 1 {
		running = append(running, r.runningTask(core.TaskID(fmt.Sprintf("app%d.%s", n, strangerUUID)), "a"))
	}
	r.takeOver(running...)
	for range 4 {
		r.wait(ms(r.cfg.ReconcileIntervalMs))
		if b := r.reportTask(running[maxUnknownTasks].ID, "TASK_RUNNING"); len(kills(b)) > 0 {
			t.Fatal("the task that did not fit into the list is killed")
		}
	}
	if n := r.m.state.UnknownTaskCount(); n != maxUnknownTasks {
		t.Errorf("%d tasks are listed", n)
	}
}

func TestOldCompatVersionLaunchesOldTaskIDs(t *testing.T) {
	r := newRig(t)
	r.m.state.SetCompatVersion(core.Compat1_6)
	first := r.deployRunning(`{"id":"/web"}`)[0]
	if task := r.get(first).Tasks[0].ID; string(task) != "web."+first.UUID() {
		t.Errorf("first task: %s", task)
	}
	r.status(first, "TASK_FAILED")
	r.wait(time.Minute)
	ids := r.launchAndRun("/web", "a")
	if len(ids) != 1 || ids[0] == first || string(r.get(ids[0]).Tasks[0].ID) != "web."+ids[0].UUID() ||
		r.m.state.HasWaiting("/web") || len(launches(r.offer("a"))) > 0 {
		t.Errorf("after a failure: %v", ids)
	}

	db := r.get(r.runResident(1)[0])
	if label := "db." + db.ID.UUID(); db.Reservation.ID != label || string(db.Tasks[0].ID) != label+".1" {
		t.Errorf("resident task %s on reservation %s", db.Tasks[0].ID, db.Reservation.ID)
	}

	r.m.state.SetCompatVersion(core.CompatNewest)
	r.crash()
	r.status(ids[0], "TASK_FAILED")
	r.wait(time.Minute)
	if got := launches(r.offer("a")); len(got) != 1 || string(got[0]) != "web."+ids[0].UUID()+".3" {
		t.Errorf("after raising the version: %v", got)
	}
}

func TestTaskThatADeploymentLaunchedAfterImportIsAdopted(t *testing.T) {
	r := newRig(t)
	ids := r.deployRunning(`{"id":"/web","instances":2,"upgradeStrategy":{"minimumHealthCapacity":1,"maximumOverCapacity":0}}`)
	r.put(`{"id":"/web","cmd":"new","instances":2,"upgradeStrategy":{"minimumHealthCapacity":1,"maximumOverCapacity":0}}`)
	// The upgrade is waiting for one instance, but Marathon has meanwhile launched two.
	launched := core.TaskID("web." + strangerUUID)
	second := core.TaskID("web." + strangerUUID[:len(strangerUUID)-1] + "2")
	r.takeOver(r.runningTask(r.get(ids[0]).Tasks[0].ID, "a"), r.runningTask(r.get(ids[1]).Tasks[0].ID, "a"),
		r.runningTask(launched, "b", 31900), r.runningTask(second, "b", 31901))
	if unknown := r.unknownTasks(); len(unknown) > 0 {
		t.Fatalf("the tasks %v were not adopted", unknown)
	}
	b := &Batch{}
	var old []core.TaskID
	for _, id := range ids {
		old = append(old, r.get(id).Tasks[0].ID)
	}
	for _, task := range append(slices.Clone(old), launched, second) {
		b.add(r.reportTask(task, "TASK_RUNNING"))
	}
	b.add(r.wait(time.Second))
	if got := slices.Compact(slices.Sorted(slices.Values(kills(b)))); !slices.Equal(got, old) {
		t.Errorf("killed %v, want the old tasks %v", got, old)
	}
}

func TestUnfamiliarTasksAreAdoptedOrListed(t *testing.T) {
	r := newRig(t)
	ids := r.deployRunning(twoPorts)
	relaunched := r.runningTask(ids[0].TaskID(core.AppContainer, 2), "a", 3, 4)
	changed := r.runningTask("other."+strangerUUID, "a", 5, 6)
	unreachable := offers.RunningTask{ID: stranger, Agent: r.agent("b"), IsUnreachable: true}
	running := []offers.RunningTask{relaunched, changed, unreachable}
	r.reload()
	b := r.do(EngineEvent{Event: offers.Subscribed{FrameworkID: "fw", IsUnfamiliar: true, Running: running}})
	b.add(r.reportTask(relaunched.ID, "TASK_RUNNING"))
	b.add(r.wait(time.Hour))
	for _, task := range running {
		b.add(r.reportTask(task.ID, "TASK_RUNNING"))
	}
	if len(kills(b)) > 0 || !r.m.hasTask(ids[0], relaunched.ID) || !slices.Equal(r.unknownTasks(), []core.TaskID{stranger, changed.ID}) {
		t.Errorf("kills %v, unknown %v, instance %+v", kills(b), r.unknownTasks(), r.get(ids[0]))
	}
	if len(kills(r.reportTask("late."+strangerUUID, "TASK_RUNNING"))) > 0 {
		t.Error("killed the task of an undefined app whose agent returned late")
	}
	if n := r.get(ids[1]).Incarnation; n < 1000 {
		t.Errorf("the instance without a task continues at number %d, which a lost launch may have used", n)
	}
}

func TestAdoptedTaskIsCheckedAtOnce(t *testing.T) {
	r := newRig(t)
	r.put(`{"id":"/web","portDefinitions":[{"port":0}],"healthChecks":[{"protocol":"HTTP","portIndex":0,"intervalSeconds":60}]}`)
	task := r.launchAndRun("/web", "a")[0].TaskID(core.AppContainer, 2)
	r.takeOver(r.runningTask(task, "a", 3))
	probes := r.reportTask(task, "TASK_RUNNING").Probes
	if len(probes) == 0 || probes[len(probes)-1].InitialDelayMs != 0 {
		t.Errorf("probes = %+v, want no delay", probes)
	}
}

func TestWipeSparesVolumesOfUnknownTasks(t *testing.T) {
	r := newRig(t)
	ids := r.runResident(2)
	changed := r.runningTask(ids[0].TaskID(core.AppContainer, 2), "a")
	r.reportTask(changed.ID, "TASK_RUNNING")
	mayWipe := func(id core.InstanceID) bool {
		return KillInstances{IDs: []core.InstanceID{id}, Wipe: true}.Check(&r.m.state.View) == nil
	}
	for _, status := range []string{"TASK_RUNNING", "TASK_GONE"} {
		r.status(ids[0], status)
		if mayWipe(ids[0]) || !mayWipe(ids[1]) {
			t.Errorf("after %s: may wipe the instance %t, and its running sibling %t", status, mayWipe(ids[0]), mayWipe(ids[1]))
		}
	}
	spec, _ := r.m.state.Spec("/db")
	r.m.state.PutSpec(spec.WithInstances(1)) // The app would otherwise reuse the orphan.
	orphan := r.m.volumes.asOrphan(r.get(ids[0]))
	r.m.putInstance(orphan)
	deletion := DeleteVolume{ids[0], orphan.Reservation.Volumes[0].ID}
	_, _, err := r.request(deletion)
	if err == nil {
		t.Error("deleted the orphaned volume of an unknown task")
	}
	for _, command := range []Command{KillUnknownTask{ID: changed.ID}, deletion} {
		_, _, err = r.request(command)
		if err != nil {
			t.Errorf("%T: %v", command, err)
		}
	}
}

func TestBackupDuringACanaryRelease(t *testing.T) {
	r := newRig(t)
	r.deployRunning(`{"id":"/web","cmd":"stable","instances":2}`)
	r.wait(time.Minute)
	r.change(core.Change{Put: []core.RunSpec{testApp(t, `{"id":"/web","cmd":"candidate","instances":3}`)}, Canaries: 1})
	r.converge("a", "/web")
	backup := r.loadRows(r.m.state.DurableRows())

	running := []offers.RunningTask{r.newerTask("/web", 3), r.newerTask("/web", 4), r.newerTask("/web", 5)}
	b := r.takeOver(running...)
	for _, task := range running {
		b.add(r.reportTask(task.ID, "TASK_RUNNING"))
	}
	b.add(r.wait(time.Hour))
	b.add(r.offer("a"))
	if len(kills(b))+len(launches(b))+r.m.state.DeploymentCount() > 0 || r.m.state.Release("/web") != nil {
		t.Fatalf("after the recovery: kills %v, launches %v, release %v", kills(b), launches(b), r.m.state.Release("/web"))
	}

	r.mustRequest(Restore{Backup: &backup.View})
	r.converge("a", "/web")
	if r.m.hasInherited("/web") || *r.currentApp("/web").Cmd != "stable" || len(r.ids("/web")) != 2 {
		t.Errorf("after the restore: command %s, instances %v; want two new stable ones", *r.currentApp("/web").Cmd, r.ids("/web"))
	}
}
