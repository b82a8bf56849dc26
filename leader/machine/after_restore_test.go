package machine

import (
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/jobrunner"
	"stadion/marathonapi/status/explain"
	"stadion/offers"
)

// loadRows returns the state that a leader would load from the rows.
func (r *rig) loadRows(rows []state.Write) *state.State {
	st := state.New()
	for _, w := range rows {
		if err := st.Load(w); err != nil {
			r.t.Fatal(err)
		}
	}
	st.FinishLoad()
	return st
}

// continueFrom restores a backup over the given state and connects the new term to the master.
func (r *rig) continueFrom(backup []state.Write, current *state.State) {
	st := r.loadRows(backup)
	st.ContinueAfterRestore(&current.View, r.now)
	r.m = New(r.cfg, st)
	r.crash()
	r.m.confirmMaster(r.m.connections[0])
}

// relaunchTasks fails the tasks of an instance and returns the IDs of the tasks that replace them.
func (r *rig) relaunchTasks(id core.InstanceID) (ids []core.TaskID) {
	for _, t := range r.get(id).Tasks {
		r.reportTask(t.ID, "TASK_FAILED")
	}
	r.wait(time.Minute)
	for _, running := range r.launchAndRun(id.Spec(), "a") {
		for _, t := range r.get(running).Tasks {
			ids = append(ids, t.ID)
		}
	}
	return ids
}

// Behaviour 1.11: no task ID is repeated, even if the same backup is restored again and nothing else is known.
func TestRestoreSkipsTaskNumbers(t *testing.T) {
	r := newRig(t)
	id := r.deployRunning(`{"id":"/web"}`)[0]
	backup := r.m.state.DurableRows()
	used := r.relaunchTasks(id)
	if want := id.TaskID(core.AppContainer, 2); !slices.Equal(used, []core.TaskID{want}) {
		t.Fatalf("an ordinary relaunch has the IDs %v, want %s", used, want)
	}
	for _, clockChange := range []core.Timestamp{0, 0, -60 * minuteMs} {
		current := state.New()
		if clockChange != 0 {
			r.now += clockChange
			r.force(`{"id":"/web","cmd":"changed"}`)
			current = r.m.state
		}
		r.continueFrom(backup, current)
		for range 2 {
			launched := r.relaunchTasks(id)
			if len(launched) != 1 || slices.Contains(used, launched[0]) {
				t.Fatalf("launched %v after %v, want one new ID", launched, used)
			}
			used = append(used, launched...)
		}
	}
}

// Behaviour 1.11: after an etcd snapshot was restored, the numbers continue after those that the engine reports.
func TestTaskNumbersContinueAfterReportedTask(t *testing.T) {
	for _, reported := range []string{"TASK_RUNNING", "TASK_KILLED"} {
		r := newRig(t)
		id := r.deployRunning(`{"id":"/web"}`)[0]
		r.reportTask(id.TaskID(core.AppContainer, 7), reported)
		r.reportTask(id.TaskID(core.AppContainer, 4), reported)
		r.reload()
		r.subscribe()
		if got, want := r.relaunchTasks(id), id.TaskID(core.AppContainer, 8); !slices.Equal(got, []core.TaskID{want}) {
			t.Errorf("after %s: launched %v, want %s", reported, got, want)
		}
	}
}

func TestOrphanOfAnOutdatedStateNeverExpires(t *testing.T) {
	for name, goBack := range map[string]func(*rig){
		"restore":       func(r *rig) { r.do(EngineEvent{Event: offers.Subscribed{FrameworkID: "fw", IsUnfamiliar: true}}) },
		"new framework": func(r *rig) { r.do(EngineEvent{Event: offers.Subscribed{FrameworkID: "other"}}) },
		"takeover":      func(r *rig) { r.takeOver() },
	} {
		r := newRig(t, func(c *Config) { c.OrphanRetentionMs = minuteMs })
		id := r.resident(db)
		r.change(core.Change{Remove: []core.PathID{"/db"}})
		r.status(id, "TASK_KILLED")
		r.reload()
		goBack(r)
		r.m.confirmMaster(r.m.connections[0])
		r.wait(5 * time.Minute)
		if r.get(id).IsDestructionDue() {
			t.Errorf("the volume has expired after a %s", name)
		}
	}
}

func newRigWithMinutelyJob(t *testing.T, forbidConcurrent bool) *rig {
	r := newRig(t)
	job := &core.Job{Key: core.Metronome.Key("invoice"), Task: &core.JobTask{Cmd: new("work"), CPUs: 1, Mem: 32},
		Schedule: &core.Schedule{Timing: core.Timing{Cron: "* * * * *", Zone: "UTC"}}, ForbidConcurrent: forbidConcurrent}
	err := job.Schedule.Compile()
	if err != nil {
		t.Fatal(err)
	}
	edit := jobrunner.EditJobs(func(*state.View, core.Timestamp) (jobrunner.JobChange, error) {
		return jobrunner.JobChange{Put: []*core.Job{job}}, nil
	})
	r.mustRequest(JobCommand{Command: edit})
	return r
}

func TestUnknownTaskBlocksItsExclusiveJob(t *testing.T) {
	for name, c := range map[string]struct {
		spec                         core.PathID
		forbids, isBlocked, isKilled bool
	}{
		"run":              {"/invoice/20260101000000Abcde", true, true, false},
		"element":          {"/invoice/20260101000000Abcde/step/20260101000000Fghij", true, true, false},
		"lost agent":       {"/invoice/20260101000000Abcde", true, true, true},
		"overlaps allowed": {"/invoice/20260101000000Abcde", false, false, false},
		"other job":        {"/invoice/eu/20260101000000Abcde", true, false, false},
		"app":              {"/invoice/web", true, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRigWithMinutelyJob(t, c.forbids)
			r.wait(time.Minute) // The run starts before the engine lists its tasks.
			task := core.NewInstanceID(c.spec, r.m.newUUID()).TaskID(core.AppContainer, 1)
			r.takeOver(r.runningTask(task, "a"))
			if c.isBlocked {
				r.wantLaunches(0)
				r.crash()
				r.wait(2 * time.Minute)
				r.wantLaunches(0)
			}
			if c.isKilled {
				r.mustRequest(KillUnknownTask{ID: task})
				r.reportTask(task, "TASK_KILLING")
				r.wantLaunches(0)
				r.reportTask(task, "TASK_UNREACHABLE")
			} else if c.isBlocked {
				r.reportTask(task, "TASK_FINISHED")
			}
			r.wantLaunches(1)
		})
	}
}

func TestRestoreRepeatsNoScheduledRun(t *testing.T) {
	r := newRigWithMinutelyJob(t, false)
	backup := r.m.state.DurableRows()
	r.wait(time.Minute)
	r.wantLaunches(1)
	r.continueFrom(backup, r.m.state)
	r.wait(time.Second)
	r.wantLaunches(0)
	r.wait(time.Minute)
	r.wantLaunches(1)
}

// The restored state cannot distinguish a destroyed volume from an absent one, so it must not switch to other data by itself.
func TestAppWaitsForARestoredOrphanThatWasDestroyed(t *testing.T) {
	r := newRig(t)
	destroyed := r.resident(db)
	r.change(core.Change{Remove: []core.PathID{"/db"}})
	r.status(destroyed, "TASK_KILLED")
	r.takeOver()
	if note, _ := explain.DescribeOrphan(testApp(t, db), r.get(destroyed)); !strings.Contains(note, "if it still exists") {
		t.Errorf("the note %q claims that the volume exists", note)
	}
	r.put(db)
	r.wait(time.Minute)
	r.sendOffers(r.dbOffer("a"))
	if e := r.explain("/db"); len(r.ids("/db")) != 1 || !strings.Contains(e.Text, "no longer has its reservation") {
		t.Errorf("the app has the instances %v and the diagnosis %q, want it to wait for its volume", r.ids("/db"), e.Text)
	}
}
