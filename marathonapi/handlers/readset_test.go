package handlers

import (
	"reflect"
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
)

// submitted returns the tree update that a request submits, or false if the request is rejected.
func submitted(st *state.State, method, path, body string) (machine.UpdateTree, bool) {
	s, l := staticServer(st)
	requestAs(s.Handler(), "", method, path, body)
	if len(l.commands) == 0 {
		return machine.UpdateTree{}, false
	}
	cmd, ok := l.commands[0].(machine.UpdateTree)
	return cmd, ok
}

// A change that loses a race has the same effect as if it had been sent after the winner. Its body is parsed again only
// if the winner changed something that it depends on.
func TestRacingChanges(t *testing.T) {
	const later = start + 1
	put := func(id core.PathID) func(*state.State) {
		return func(st *state.State) {
			app := testApp(id, 7)
			app.Version = later
			st.PutSpec(app)
		}
	}
	others := map[string]func(*state.State){
		"another team":    put("/other/new"),
		"a changed app":   put("/team/web"),
		"the same new id": put("/team/new"),
		"an app below":    put("/team/sub/new"),
		"a removed app":   func(st *state.State) { st.RemoveSpec("/team/web") },
		"a removed pod":   func(st *state.State) { st.RemoveSpec("/team/pod") },
		"a removed group": func(st *state.State) { st.RemoveGroup("/team/sub") },
		"a new group":     func(st *state.State) { st.PutGroup(&core.Group{ID: "/team/sub/new", Version: later}) },
		"an enforced role": func(st *state.State) {
			st.PutGroup(&core.Group{ID: "/team", EnforceRole: new(true), Version: later})
		},
	}
	const containers = `"containers": [{"name": "c", "exec": {"command": {"shell": "run"}}, "resources": {"cpus": 1, "mem": 32}}]`
	for _, c := range []struct {
		method, path, body string
		once               bool // not parsed again after another team's change
	}{
		{"POST", "/v2/apps", `{"id": "/team/new", "cmd": "run"}`, true},
		{"PUT", "/v2/apps/team/web", `{"cmd": "run"}`, true},
		{"PATCH", "/v2/apps/team/web", `{"cmd": "run"}`, true},
		{"PUT", "/v2/apps", `[{"id": "/team/web", "cmd": "run"}, {"id": "/team/new", "cmd": "run"}]`, true},
		{"POST", "/v2/pods", `{"id": "/team/new", ` + containers + `}`, true},
		{"PUT", "/v2/pods/team/pod", `{"id": "/team/pod", ` + containers + `}`, true},
		{"PUT", "/v2/groups/team", `{"apps": [{"id": "web", "cmd": "run"}], "groups": []}`, true},
		{"PUT", "/v2/groups/team", `{"scaleBy": 2}`, true},
		{"PUT", "/v2/groups", `{"scaleBy": 2}`, false},
		{"PUT", "/v2/groups/team", `{"version": "` + start.String() + `"}`, false},
		{"DELETE", "/v2/groups/team", "", false},
		{"DELETE", "/v2/apps/team/web", "", false},
	} {
		for name, other := range others {
			cmd, ok := submitted(twoTeams(), c.method, c.path, c.body)
			if !ok {
				t.Fatalf("%v was rejected", c)
			}
			now := twoTeams()
			other(now)
			now.SetRoot(&core.RootVersion{Version: later})
			got, err := cmd.Rebase(&now.View)
			want, taken := submitted(now, c.method, c.path, c.body)
			if (err == nil) != taken || taken && !reflect.DeepEqual(got, want.Change) {
				t.Errorf("%v after %s: %+v, %v; want %+v", c, name, got, err, want.Change)
			}
			if c.once && name == "another team" && got.Put[0] != cmd.Change.Put[0] {
				t.Errorf("%v is read again after %s", c, name)
			}
		}
	}
}

// Two concurrent kills of the same task with scale=true reduce the instance count by only one.
func TestRacingKillAndScale(t *testing.T) {
	const app = core.PathID("/group-0/app-0")
	victim := runningInstance(testApp(app, 3), 0)
	for name, first := range map[string]func(*state.State){
		"named": func(st *state.State) {
			st.PutDeployment(&core.Deployment{ID: "d", CurrentStep: 1, KillRequested: []core.InstanceID{victim.ID},
				Steps: []core.Step{{Actions: []core.Action{{Kind: core.ActionScale, Spec: app}}}}})
		},
		"told to end": func(st *state.State) {
			c := victim.Clone()
			c.Goal = core.GoalDecommissioned
			st.PutInstance(c)
		},
		"gone": func(st *state.State) { st.RemoveInstance(victim.ID) },
	} {
		now := populatedState(1, 3)
		cmd, _ := submitted(now, "DELETE", "/v2/apps"+string(app)+"/tasks/"+string(victim.Tasks[0].ID)+"?scale=true", "")
		now.PutSpec(testApp(app, 2).WithVersion(start+1, core.VersionInfo{}))
		first(now)
		if got, err := cmd.Rebase(&now.View); err != nil || got.Put[0].InstanceCount() != 2 {
			t.Errorf("%s: %v, %d instances", name, err, got.Put[0].InstanceCount())
		}
	}
}

// If two PUTs race to create an app, only the one that creates it returns 201.
func TestRacingCreation(t *testing.T) {
	s, _ := staticServer(twoTeams()) // the fake loop creates nothing
	if w := requestAs(s.Handler(), "", "PUT", "/v2/apps/new", `{"cmd": "run"}`); w.Code != 200 {
		t.Errorf("response = %d %s, want 200", w.Code, w.Body)
	}
}
