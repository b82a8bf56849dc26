package handlers

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/leader/machine"
	"stadion/marathonapi/dryrun"
	"stadion/marathonapi/restoration"
	"stadion/marathonapi/status/volumes"
)

// orphaned returns an instance that holds orphaned volumes. The first volume has the given ID.
func orphaned(spec core.PathID, volume string) *core.Instance {
	return &core.Instance{ID: core.NewInstanceID(spec, "0ab6b7c1-9a3b-11ea-8d8e-000000000007"), Spec: spec, Role: "*",
		Goal: core.GoalStopped, Condition: core.Killed,
		Since: start, Agent: &core.AgentInfo{Host: "agent1.example.com", ID: "4f1f-S0"},
		Reservation: &core.Reservation{ID: "r", OrphanedAt: start,
			Volumes: []core.Volume{{ID: spec.SafePath() + "#data#" + volume, ContainerPath: "data", Size: 16},
				{ID: spec.SafePath() + "#log#0ab6b7c1-9a3b-11ea-8d8e-000000000008", ContainerPath: "log", Size: 8}}}}
}

// The volume list shows each volume's owner, location and retention deadline. Only orphaned volumes can be released,
// and a dry run releases none.
func TestVolumes(t *testing.T) {
	st := populatedState(1, 2)
	st.PutInstance(orphaned("/old/db", "u-1"))
	wiped := orphaned("/wiped", "u-2")
	wiped.Goal = core.GoalDecommissioned
	st.PutInstance(wiped)
	used := orphaned("/group-0/app-0", "u-3")
	used.Reservation.OrphanedAt, used.Reservation.Volumes = 0, used.Reservation.Volumes[:1]
	st.PutInstance(used)
	s, l := staticServer(st)
	s.cfg.OrphanRetention = time.Hour
	ask := func(status int, method, path string, into any) string {
		t.Helper()
		w := send(s, method, path, "")
		checkOpenAPI(t, method, path, "", reply{w.Result(), w.Body.String()})
		if w.Code != status {
			t.Fatalf("%s %s: response = %d %s, which has the wrong status", method, path, w.Code, w.Body)
		}
		if into != nil {
			if err := json.Unmarshal(w.Body.Bytes(), into); err != nil {
				t.Fatal(err)
			}
		}
		return w.Body.String()
	}
	var list struct{ Volumes []volumes.Info }
	ask(http.StatusOK, "GET", "/v2/volumes", &list)
	states := map[string]string{}
	for _, v := range list.Volumes {
		states[v.PersistenceID] = v.State
		if v.Agent != "4f1f-S0" || v.Host == "" || (v.FreedAt != 0) != (v.State == volumes.Orphaned) {
			t.Errorf("volume = %+v, want agent 4f1f-S0, a host, and FreedAt only if it is orphaned", v)
		}
		if v.ID == "u-1" && (v.FreedAt != start.Add(time.Hour) || v.Since != start || v.Size != 16 ||
			v.RunSpec != "/old/db" || v.ContainerPath != "data") {
			t.Errorf("volume = %+v, want size 16 at data of /old/db, freed one hour after the start", v)
		}
	}
	if len(states) != 5 || states["old_db#data#u-1"] != volumes.Orphaned || states["wiped#data#u-2"] != volumes.Freeing ||
		states["group-0_app-0#data#u-3"] != volumes.Used {
		t.Errorf("volume states = %v, want 5, with u-1 orphaned, u-2 being freed and u-3 in use", states)
	}

	var one struct{ Volume volumes.Info }
	if ask(http.StatusOK, "DELETE", "/v2/volumes/u-1?dryRun=true", &one); one.Volume.State != volumes.Freeing ||
		len(l.commands) > 0 {
		t.Errorf("dry run = %+v, commands = %v; want no commands", one, l.commands)
	}
	if text := ask(http.StatusConflict, "DELETE", "/v2/volumes/u-3", nil); !strings.Contains(text, "wipe=true") {
		t.Errorf("a used one: %s", text)
	}
	ask(http.StatusNotFound, "DELETE", "/v2/volumes/u-9", nil)
	ask(http.StatusOK, "DELETE", "/v2/volumes/u-2", nil)
	if len(l.commands) > 0 {
		t.Errorf("the loop received the commands %v, want none", l.commands)
	}
	ask(http.StatusOK, "DELETE", "/v2/volumes/old_db%23data%23u-1", nil)
	if len(l.commands) != 1 || l.commands[0] != (machine.DeleteVolume{Instance: orphaned("/old/db", "").ID,
		Volume: "old_db#data#u-1"}) {
		t.Errorf("the loop received the commands %v, want one DeleteVolume", l.commands)
	}
}

// A wipe of all tasks neither lists nor destroys an orphan. A wipe that names its task does both.
func TestWipeReportsOnlyDestroyedVolumes(t *testing.T) {
	const tasks = "/v2/apps/group-0/app-0/tasks"
	db := populatedState(1, 0)
	i := orphaned("/group-0/app-0", "u-0")
	i.ID = core.NewInstanceID(i.Spec, "0ab6b7c1-9a3b-11ea-8d8e-000000000000")
	i.Tasks = []core.Task{{ID: i.ID.TaskID("_app", 1), Condition: core.Killed}}
	db.PutInstance(i)
	s, _ := staticServer(db)
	if w := send(s, "DELETE", tasks+"?wipe=true", ""); w.Body.String() != `{"tasks":[]}` {
		t.Errorf("wipe of all tasks = %d %s, want no tasks", w.Code, w.Body)
	}
	var p dryrun.Response
	w := send(s, "DELETE", tasks+"/"+string(i.Tasks[0].ID)+"?wipe=true&dryRun=true", "")
	if err := json.Unmarshal(w.Body.Bytes(), &p); err != nil || len(p.Changes) != 1 || len(p.Changes[0].Destroyed) == 0 {
		t.Errorf("preview of a wipe by name = %d %s, want destroyed volumes", w.Code, w.Body)
	}
}

// A dry run lists the volumes that a change would destroy, including those of instances that were stopped by scaling
// down. Orphaned volumes survive the removal of their app and a wipe of its instances.
func TestDryRunNamesDestroyedVolumes(t *testing.T) {
	const app, all, used = core.PathID("/group-0/app-0"), 4, 3
	db := populatedState(1, 0)
	for n := range all {
		i := orphaned(app, fmt.Sprint("u-", n))
		i.ID = core.NewInstanceID(app, fmt.Sprintf("0ab6b7c1-9a3b-11ea-8d8e-00000000000%d", n))
		i.Reservation.Volumes = i.Reservation.Volumes[:1]
		if n < used {
			i.Reservation.OrphanedAt = 0
		}
		if n == 0 {
			i.Goal, i.Condition = core.GoalRunning, core.Running
			i.Tasks = []core.Task{{ID: i.ID.TaskID("_app", 1), Condition: core.Running}}
		}
		db.PutInstance(i)
	}
	gone := orphaned(app, "u-9") // already being removed
	gone.Goal = core.GoalDecommissioned
	db.PutInstance(gone)
	for _, c := range []struct {
		method, path, body string
		destroyed          int
	}{
		{"DELETE", "/v2/apps/group-0/app-0?dryRun=true", "", used},
		{"DELETE", "/v2/groups/group-0?dryRun=true", "", used},
		{"DELETE", "/v2/groups?dryRun=true", "", used},
		{"PUT", "/v2/groups/group-0?dryRun=true&embed=changes", `{"apps":[]}`, 0}, // An omission orphans the volumes.
		{"PUT", "/v2/groups/group-0?dryRun=true", `{"apps":[]}`, 0},               // Marathon's response format
		{"DELETE", "/v2/apps/group-0/app-0/tasks?wipe=true&dryRun=true", "", used},
		{"DELETE", "/v2/apps/group-0/app-0/tasks?dryRun=true", "", 0},
		{"PUT", "/v2/apps/group-0/app-0?dryRun=true", `{"instances":0}`, 0},
		{"POST", "/v2/apps/group-0/app-0/restart?dryRun=true", "", 0},
	} {
		s, _ := staticServer(db)
		s.cfg.Plan = deployments.Flags{PortMin: 10000, PortMax: 20000}
		w := send(s, c.method, c.path, c.body)
		checkOpenAPI(t, c.method, c.path, c.body, reply{w.Result(), w.Body.String()})
		var p dryrun.Response
		if err := json.Unmarshal(w.Body.Bytes(), &p); err != nil || w.Code != http.StatusOK {
			t.Fatalf("%s %s: response = %d %s, want 200 with JSON", c.method, c.path, w.Code, w.Body)
		}
		ids := map[string]bool{}
		for _, change := range p.Changes {
			for _, v := range change.Destroyed {
				ids[v.PersistenceID] = v.Host == "agent1.example.com" && v.RunSpec == app
			}
		}
		for n := range c.destroyed {
			if !ids[fmt.Sprintf("group-0_app-0#data#u-%d", n)] {
				t.Errorf("%s %s does not name volume %d: %s", c.method, c.path, n, w.Body)
			}
		}
		if len(ids) != c.destroyed || strings.Contains(w.Body.String(), "destroyedVolumes") != (c.destroyed > 0) {
			t.Errorf("%s %s: body = %s, want as many destroyed volumes as the case has", c.method, c.path, w.Body)
		}
	}
}

// For a deleted app or pod whose volumes are retained, explain mentions the volumes.
func TestExplainMissing(t *testing.T) {
	st := populatedState(1, 1)
	st.PutInstance(orphaned("/old/db", "u-1"))
	st.SetGauges(state.Gauges{OrphanedVolumes: 2})
	s, _ := staticServer(st)
	for _, path := range []string{"/v2/apps/old/db/explain", "/v2/pods/old/db::explain"} {
		if w := send(s, "GET", path, ""); w.Code != http.StatusNotFound ||
			!strings.Contains(w.Body.String(), "2 of its persistent volumes") {
			t.Errorf("GET %s = %d %s, want 404 that mentions 2 persistent volumes", path, w.Code, w.Body)
		}
	}
	if w := send(s, "GET", "/v2/apps/older/explain", ""); strings.Contains(w.Body.String(), "volumes") {
		t.Errorf("response = %d %s, want no mention of volumes", w.Code, w.Body)
	}
}

func TestExplainWhatIsBeingRemoved(t *testing.T) {
	st := waitingApp(state.New())
	st.RemoveSpec("/w")
	s, _ := staticServer(st)
	if w := send(s, "GET", "/v2/apps/w/explain", ""); w.Code != http.StatusNotFound ||
		!strings.Contains(w.Body.String(), "is being removed") {
		t.Errorf("response = %d %s, want 404 with \"is being removed\"", w.Code, w.Body)
	}
}

// I6: the rollback of a group to a version without an app keeps the app's volumes, and its preview says so.
func TestGroupRollbackOrphansVolumes(t *testing.T) {
	st := state.New()
	st.PutGroup(&core.Group{ID: "/group-0"})
	st.SetRoot(&core.RootVersion{Version: start})
	spec, _ := populatedState(1, 0).Spec("/group-0/app-0")
	app := *spec.(*core.App)
	app.Version = start + 1
	st.PutSpec(&app)
	st.SetRoot(&core.RootVersion{Version: app.Version, Specs: []core.SpecChange{{ID: app.ID, To: app.Version}}})
	used := orphaned(app.ID, "u-1")
	used.Reservation.OrphanedAt = 0
	st.PutInstance(used)
	s, _ := staticServer(st)
	body := send(s, "PUT", "/v2/groups?dryRun=true&embed=plan", `{"version":"`+start.String()+`"}`).Body.String()
	if strings.Contains(body, "destroyedVolumes") || !strings.Contains(body, "orphanedVolumes") ||
		!strings.Contains(body, "Keeps the data of 2 persistent volumes as orphaned.") {
		t.Errorf("preview = %s, want 2 orphaned volumes and none destroyed", body)
	}
}

// The preview of a restore names the apps whose volumes it takes away.
func TestRestorePreviewNamesVolumesAtRisk(t *testing.T) {
	inUse := populatedState(1, 0)
	used := orphaned("/group-0/app-0", "u-1")
	used.Reservation.OrphanedAt = 0
	inUse.PutInstance(used)
	withOrphan := state.New()
	withOrphan.PutInstance(orphaned("/group-0/app-0", "u-1"))
	const orphans = "The restore orphans 2 persistent volumes that are in use by /group-0/app-0."
	for name, c := range map[string]struct {
		current, backup *state.State
		want            string
	}{
		"unchanged":              {inUse, inUse, ""},
		"created since":          {inUse, state.New(), orphans},
		"reused since":           {inUse, withOrphan, orphans},
		"orphaned by a rollback": {withOrphan, inUse, ""},
	} {
		plan, err := restoration.Plan(&c.current.View, &restoration.VerifiedBackup{State: &c.backup.View}, false, start)
		got := strings.Join(plan.Warnings, " ")
		if err != nil || !strings.HasPrefix(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: warnings = %q, want %q", name, got, c.want)
		}
	}
}

func TestAdvisedWipeSparesSiblingsAndUnknownTasks(t *testing.T) {
	db := populatedState(1, 0)
	var i *core.Instance
	for n := range 2 {
		i = orphaned("/group-0/app-0", fmt.Sprint("u-", n))
		i.ID = core.NewInstanceID(i.Spec, fmt.Sprint("0ab6b7c1-9a3b-11ea-8d8e-00000000000", n))
		i.Reservation.OrphanedAt = 0
		db.PutInstance(i)
	}
	method, path, _ := strings.Cut(state.WipeRequest(i), " ")
	s, _ := staticServer(db)
	body := send(s, method, path+"&dryRun=true", "").Body.String()
	if !strings.Contains(body, "u-1") || strings.Contains(body, "u-0") {
		t.Errorf("preview = %s, want the volume u-1 without u-0", body)
	}
	db.PutUnknownTask(core.UnknownTask{ID: i.ID.TaskID(core.AppContainer, 1), Spec: i.Spec})
	s, _ = staticServer(db)
	w := send(s, method, path, "")
	if w.Code != http.StatusConflict {
		t.Errorf("wipe beside an unknown task = %d %s, want 409", w.Code, w.Body)
	}
}
