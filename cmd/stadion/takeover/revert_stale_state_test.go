package takeover

import (
	"fmt"
	"strings"
	"testing"

	"stadion/core"
	"stadion/core/state"
)

// stateWithTasks returns a state with the app /a in a version. Each character of launches describes one instance of
// version 1: a digit is the incarnation of its running task, and "-" is a stopped instance.
func stateWithTasks(t *testing.T, isResident bool, version core.Timestamp, launches string) *state.State {
	t.Helper()
	fields := fmt.Sprintf(`"cmd":"v%d","instances":%d`, int(version), len(launches)-strings.Count(launches, "-"))
	if isResident {
		fields += `,"container":{"type":"MESOS","volumes":[{"containerPath":"d","mode":"RW","persistent":{"size":1}}]}`
	}
	app, err := (&record{}).parseDefinition(item{kindApp, "/a"}, []byte(`{"id":"/a",`+fields+`}`))
	if err != nil {
		t.Fatal(err)
	}
	s := state.New()
	s.PutSpec(app.Spec.WithVersion(version, core.VersionInfo{LastConfigChangeAt: version}))
	for n, launch := range launches {
		i := &core.Instance{ID: core.InstanceID(fmt.Sprint("a.instance-", n)), Spec: "/a", Version: 1, Goal: core.GoalStopped,
			Condition: core.Killed, Agent: &core.AgentInfo{}}
		if launch != '-' {
			i.Goal = core.GoalRunning
			i.Condition = core.Running
			i.Tasks = []core.Task{{ID: i.ID.TaskID(core.AppContainer, int(launch-'0')), Condition: core.Running}}
		}
		if isResident {
			i.Reservation = &core.Reservation{Volumes: []core.Volume{{ID: fmt.Sprint("volume-", n)}}}
		}
		s.PutInstance(i)
	}
	return s
}

func TestRevertRejectsAnUncertainChoiceOfVolumes(t *testing.T) {
	const rejected = "current and outdated volumes"
	for _, test := range []struct{ before, after, want string }{
		{"1-", "-2", rejected}, {"--", "2-", rejected}, {"11", "2-", rejected},
		{"1-", "1-", ""}, {"11", "-1", ""}, {"1-", "22", ""}, {"1-", "--", ""}, {"-", "2", ""},
	} {
		before := stateWithTasks(t, true, 1, test.before)
		p := planRevert(baselineOf(&before.View), &stateWithTasks(t, true, 1, test.after).View, &record{Version: core.CompatNewest})
		expectError(t, test.before+" to "+test.after, p.check(), test.want)
		warnings := listRevertWarnings(&before.View)
		if hasSpare := test.before[1:] == "-"; hasSpare != (len(warnings) > 0) {
			t.Errorf("the takeover of %s has the warnings %q", test.before, warnings)
		}
	}
}

func TestRevertRejectsAnOldVersionOnNewerData(t *testing.T) {
	const externalVolume = `{"containerPath":"d","mode":"RW","external":{"name":"db","provider":"dvdi"}}`
	resident, external := withVolumes(dataVolume), withVolumes(externalVolume)

	for name, test := range map[string]struct {
		before, after string
		isRejected    bool
	}{
		"persistent volume": {oldRelease + resident, newRelease + resident, true},
		"external volume":   {oldRelease + external, newRelease + external, true},
		"stateless":         {oldRelease, newRelease, false},
		"unchanged":         {oldRelease + resident, oldRelease + resident, false},
		"resized":           {oldRelease + resident, oldRelease + resident + `,"mem":256`, false},
		"relabeled":         {oldRelease + resident, oldRelease + resident + `,"labels":{"a":"b"}`, false},
		"suspended before":  {`"cmd":"v1","instances":0` + resident, newRelease + resident, false},
	} {
		r := &record{Version: core.CompatNewest}
		known := planForApp(t, r, test.before, "").known
		clear(known.Unsettled) // All instances were running at the takeover.

		after := state.New()
		after.PutSpec(planForApp(t, r, "", test.after).wanted[item{kindApp, "/a"}])
		p := planRevert(known, &after.View, r)

		want := ""
		if test.isRejected {
			want = "old version on newer data"
		}
		expectError(t, name, p.check(), want)
	}
}

func TestRevertRejectsAShrunkReservation(t *testing.T) {
	for mem, want := range map[int64]string{64: "reservations that have shrunk", 128: "", 256: ""} {
		before, after := stateWithTasks(t, true, 1, "1"), stateWithTasks(t, true, 2, "-")
		stopped, _ := after.Instance("a.instance-0")
		resized := stopped.Clone()
		size := &core.Size{MilliCPUs: 1000, MilliMem: mem * 1000}
		resized.Reservation = &core.Reservation{Volumes: stopped.Reservation.Volumes, Size: size}
		after.PutInstance(resized)

		p := planRevert(baselineOf(&before.View), &after.View, &record{Version: core.CompatNewest})
		p.upgraded = nil // The release has its own rejection.
		expectError(t, fmt.Sprint(mem, " MiB"), p.check(), want)
	}
}

func TestRevertPlanForAResumedDeployment(t *testing.T) {
	for name, test := range map[string]struct {
		isResident, isRejected bool
		version                core.Timestamp
		after, want            string
	}{
		"still running":             {false, true, 2, "1", "may kill the serving instances"},
		"rolled back":               {false, true, 1, "1", "stadion restart /a"},
		"rolled back and restarted": {false, false, 1, "2", "may briefly start"},
		"resident, finished":        {true, false, 2, "2", "cannot run twice (1)"},
		"resident, rolled back":     {true, true, 1, "1", "cannot run twice (1)"},
		"resident, suspended":       {true, true, 2, "-", "on the current data"},
	} {
		before := stateWithTasks(t, test.isResident, 2, "1")
		before.PutDeployment(&core.Deployment{ID: "d", CurrentStep: 1,
			Steps: []core.Step{{Actions: []core.Action{{Kind: core.ActionRestart, Spec: "/a", Version: 2}}}}})
		after := stateWithTasks(t, test.isResident, test.version, test.after)
		p := planRevert(baselineOf(&before.View), &after.View, &record{Version: core.CompatNewest})
		var got strings.Builder
		p.print(&got)
		if (p.check() != nil) != test.isRejected || !strings.Contains(got.String(), test.want) {
			t.Errorf("%s: check() = %v, want rejection %t and %q in the plan:\n%s", name, p.check(), test.isRejected, test.want, &got)
		}
	}
}

func TestRevertVerifiesVolumes(t *testing.T) {
	for volume, want := range map[string]int{"current": 0, "stale": 1} {
		m := &fakeMarathon{version: 3, app: newRelease + fmt.Sprintf(
			`,"tasks":[{"id":"t","state":"TASK_RUNNING","version":"%s","localVolumes":[{"persistenceId":%q}]}]`, core.Timestamp(3), volume)}
		rv := newTestReverter(t, m, oldRelease, newRelease)
		rv.plan.usedVolumes[item{kindApp, "/a"}] = []string{"current"}
		waiting, _ := runRounds(t, rv, 2)
		if len(waiting) != want {
			t.Errorf("on the %s volume, the revert waits for %q", volume, waiting)
		}
	}
}

func TestRevertKillsAnOldInstanceThatBlocksItsDeployment(t *testing.T) {
	const single = `,"labels":{"MARATHON_SINGLE_INSTANCE_APP":"true"}`
	for version, want := range map[core.Timestamp]string{1: "POST /v2/tasks/delete { 0 [t]}", 3: ""} {
		m := &fakeMarathon{version: 3, deployments: `{"id":"new","affectedApps":["/a"]}`,
			app: newRelease + single + fmt.Sprintf(`,"tasks":[{"id":"t","state":"TASK_STARTING","version":"%s"}]`, version)}
		_, _ = runRounds(t, newTestReverter(t, m, oldRelease+single, newRelease+single), stalledRounds+2)
		if got := strings.Join(m.writes, "\n"); got != want {
			t.Errorf("for a task of version %s, the revert sent %q, want %q", version, got, want)
		}
	}
}

// A real Marathon abandons launches and deployments when it is short of CPU time.
func TestRevertRepairsWhatASlowMarathonAbandons(t *testing.T) {
	const (
		single = `,"labels":{"MARATHON_SINGLE_INSTANCE_APP":"true"}`
		own    = `{"id":"new","affectedApps":["/a"]}`
	)
	for name, test := range map[string]struct {
		release, tasks, deployments string
		version                     core.Timestamp
		want                        string
	}{
		"recovered old instance": {newRelease, runningTask("t", 1), own, 3, "POST /v2/tasks/delete"},
		"lost launch":            {newRelease, "", own, 3, "POST /v2/apps/a/restart?force=true"},
		"shared deployment":      {newRelease, "", `{"id":"new","affectedApps":["/a","/b"]}`, 3, ""},
		"lost relaunch":          {oldRelease + withVolumes(fileVolume), "", "", 1, "POST /v2/apps/a/restart "},
	} {
		m := &fakeMarathon{app: test.release + single + `,"tasks":[` + test.tasks + "]", version: test.version, deployments: test.deployments}
		rv := newTestReverter(t, m, oldRelease+single, test.release+single)

		_, _ = runRounds(t, rv, lostLaunchRounds+2)
		if got := strings.Join(m.writes, "\n"); !strings.HasPrefix(got, test.want) || (got == "") != (test.want == "") {
			t.Errorf("%s: the revert sent %q, want %q", name, got, test.want)
		}
	}
}

func TestRevertKillsOneHealthyInstanceAtATime(t *testing.T) {
	const single = `,"labels":{"MARATHON_SINGLE_INSTANCE_APP":"true"}`
	tasks := `,"tasks":[` + runningTask("node1", 1) + "," + runningTask("node2", 1) + "]"
	m := &fakeMarathon{app: newRelease + single + tasks, version: 3, deployments: `{"id":"new","affectedApps":["/a"]}`}

	_, _ = runRounds(t, newTestReverter(t, m, oldRelease+single, newRelease+single), stalledRounds+2)
	if len(m.writes) == 0 || strings.Count(m.writes[0], "node") != 1 {
		t.Errorf("the revert sent %q, want the kill of one instance", m.writes)
	}
}
