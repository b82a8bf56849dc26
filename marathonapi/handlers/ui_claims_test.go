package handlers

import (
	"net/http"
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/machine"
)

// serveTerminatingClaim serves an app whose claim is terminating. It returns a function that sends a request to one page.
func serveTerminatingClaim(path string, running ...*core.Deployment) (func(method, body string) reply, *staticLoop) {
	app := testApp("/database", 1)
	volume := core.AppVolume{ContainerPath: "data", Mode: "RW", Persistent: &core.PersistentVolume{Type: "root", Size: 16}}
	app.Container = &core.Container{Type: "MESOS", Volumes: []core.AppVolume{volume}}
	app.Role, app.HealthChecks, app.UnreachableStrategy = "database", nil, core.UnreachableStrategy{Disabled: true}
	app.UpgradeStrategy = core.UpgradeStrategy{}
	i := runningInstance(app, 0)
	i.Reservation = &core.Reservation{ID: "r", Volumes: []core.Volume{{ID: "database#data#1", ContainerPath: "data", Size: 16}}}

	st := state.New()
	st.PutSpec(app)
	st.PutInstance(i)
	st.SetClaims(i.Agent.Engine, map[string]core.Claim{"database#data#1": {Name: "db-claim", State: core.ClaimTerminating}})
	for _, d := range running {
		st.PutDeployment(d)
	}
	s, l := staticServer(st)

	return func(method, body string) reply {
		w := send(s, method, path, body, "Content-Type", "application/x-www-form-urlencoded")
		res := w.Result()
		res.Request, _ = http.NewRequest(method, path, nil)
		return reply{res, w.Body.String()}
	}, l
}

// K-54: a dialog forces a change past a terminating claim only after the user has typed the name.
func TestDialogForcesChangePastTerminatingClaim(t *testing.T) {
	request, l := serveTerminatingClaim("/ui/apps/database?ask=restart&id=/database")
	dialog := request("GET", "").expectText(t, " restart /database --force")
	dialog.unfolded().expectText(t, "destroys the data in the terminating PersistentVolumeClaim db-claim", "Copy the data",
		"Type <strong>database</strong>")
	if request("POST", dialog.form().Encode()); len(l.commands) > 0 {
		t.Fatalf("commands without the typed name = %v, want none", l.commands)
	}

	got := request("POST", dialog.form("typed", "database").Encode())
	if len(l.commands) != 1 || !l.commands[0].(machine.UpdateTree).Change.Force {
		t.Errorf("commands = %v after status %d, want one forced change", l.commands, got.StatusCode)
	}
}

func TestEditorForcesChangePastTerminatingClaim(t *testing.T) {
	request, l := serveTerminatingClaim("/ui/edit/database")
	form := request("GET", "").editorForm()
	form.Set("mem", "77")
	form.Set("deploy", "")

	request("POST", form.Encode()).expectText(t, "destroys the data in the terminating PersistentVolumeClaim db-claim",
		"type <strong>database</strong>")
	if len(l.commands) > 0 {
		t.Fatalf("commands without the typed name = %v, want none", l.commands)
	}

	form.Set("typed", "database")
	got := request("POST", form.Encode())
	if len(l.commands) != 1 || !l.commands[0].(machine.UpdateTree).Change.Force {
		t.Errorf("commands = %v after status %d, want one forced change", l.commands, got.StatusCode)
	}
}

// The editor forces a change in order to cancel a deployment. That must not replace the confirmation of a data loss.
func TestEditorNeedsNameAlthoughItCancelsDeployment(t *testing.T) {
	request, l := serveTerminatingClaim("/ui/edit/database", &core.Deployment{ID: "d1", Version: start, CurrentStep: 1,
		Specs: []core.SpecChange{{ID: "/database", To: start}},
		Steps: []core.Step{
			{Actions: []core.Action{{Kind: core.ActionScale, Spec: "/database"}}},
			{Actions: []core.Action{{Kind: core.ActionStop, Spec: "/old"}}},
		}})
	form := request("GET", "").editorForm()
	form.Set("mem", "77")
	form.Set("deploy", "")
	form.Set("ends", "d1")

	for _, typed := range []string{"", "other"} {
		form.Set("typed", typed)
		request("POST", form.Encode()).expectText(t, "Type database to confirm", `name="ends" value="d1"`)
		if len(l.commands) > 0 {
			t.Fatalf("commands after typing %q = %v, want none", typed, l.commands)
		}
	}
}
