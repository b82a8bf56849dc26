package machine

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
)

var (
	ben  = core.Author{User: "ben", Address: "10.0.0.1", Client: core.ClientCommand}
	olga = core.Author{User: "olga", Address: "10.0.0.2", Client: core.ClientBrowser}
)

func (r *rig) putBy(by core.Author, text string) string {
	res, _ := r.change(core.Change{Put: []core.RunSpec{testApp(r.t, text)}, Force: true, By: by})
	return res.Deployment
}

func (r *rig) command(c Command) {
	r.t.Helper()
	if _, _, err := r.request(c); err != nil {
		r.t.Fatal(err)
	}
}

// Every outcome of a deployment is recorded with the users who started and ended it, and survives a failover (U-24).
func TestDeploymentOutcomesAreRecorded(t *testing.T) {
	r := newRig(t)
	r.putBy(ben, `{"id":"/web"}`)
	r.launchAndRun("/web", "a")
	r.putBy(olga, `{"id":"/web"}`) // changes nothing
	r.putBy(olga, `{"id":"/web-2","instances":0}`)
	r.command(CancelDeployment{ID: r.putBy(ben, `{"id":"/web","cmd":"v2"}`), By: olga})
	replaced := r.putBy(ben, `{"id":"/web","cmd":"v3"}`)
	stopped := r.putBy(olga, `{"id":"/web","cmd":"v4"}`)
	r.command(CancelDeployment{ID: stopped, Force: true, By: ben})
	r.crash()
	var got []string
	for d := range r.m.state.EndedDeploymentsOf("/web") {
		got = append(got, fmt.Sprintf("%s,%s,%s,%v", d.By.Name(), d.Result, d.EndedBy.Name(), d.IsRollback))
		c, _ := d.ChangeOf("/web")
		if version, _ := r.m.state.SpecAt("/web", c.To); version.SpecVersionInfo().By != d.By {
			t.Errorf("the version of %+v is by %+v", d, version.SpecVersionInfo().By)
		}
	}
	if want := []string{"olga,Stopped,ben,false", "ben,Replaced,olga,false", "olga,Done,,true",
		"ben,Rolled back,olga,false", "ben,Done,,false"}; !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
	if d, _ := r.m.state.EndedDeployment(replaced); d.Successor != stopped {
		t.Errorf("replaced deployment = %+v, want the stopped deployment as its successor", d)
	}
}

// An automatic rollback is attributed to the server (U-24).
func TestWhoRolledBack(t *testing.T) {
	r := newRig(t)
	r.deployRunning(`{"id":"/web"}`)
	id := r.putBy(ben, `{"id":"/web","labels":{"STADION_ROLLBACK":"timeout=30s"}}`)
	r.wait(time.Minute)
	if d, _ := r.m.state.EndedDeployment(id); d.EndedBy.Name() != "Stadion" || d.Reason != "its deadline has passed" {
		t.Errorf("deployment = %+v, want it stopped by Stadion because its deadline has passed", d)
	}
}

// A deleted app stays readable until its deployment drops out of the history, and is then removed completely (U-24).
func TestDeletedSpecIsKeptWhileInHistory(t *testing.T) {
	r := newRig(t, func(c *Config) { c.MaxVersions = 3 })
	r.status(r.deployRunning(`{"id":"/old","cmd":"last words"}`)[0], "TASK_FAILED")
	r.change(core.Change{Remove: []core.PathID{"/old"}, By: ben})
	for n := range state.MaxEndedDeployments - 1 {
		r.put(fmt.Sprintf(`{"id":"/busy","instances":0,"cmd":"v%d"}`, n))
	}
	r.crash()
	r.wait(6 * time.Minute)
	if last, d, ok := r.m.state.DeletedSpec("/old"); !ok || d.By != ben || last.SpecID() != "/old" {
		t.Fatalf("last spec = %+v, deletion = %+v; want /old deleted by ben", last, d)
	}
	r.put(`{"id":"/busy","instances":0}`)
	r.wait(6 * time.Minute)
	for _, w := range r.m.state.DurableRows() {
		if strings.Contains(w.Key, "old") {
			t.Errorf("left: %+v", w)
		}
	}
	if n := len(slices.Collect(r.m.state.EndedDeployments())); n != state.MaxEndedDeployments {
		t.Errorf("the history has %d finished deployments, want MaxEndedDeployments", n)
	}
}

// The failure count can exceed the number of retained instances, survives a failover, and restarts after a period
// without failures (U-24).
func TestFailuresInARow(t *testing.T) {
	r := newRig(t)
	id := r.deployRunning(`{"id":"/web"}`)[0]
	first := r.now
	end := func(taskState string) *core.EndedInstance {
		r.status(id, taskState, message("begin"+strings.Repeat("ä", maxHistoryMessageBytes)+"end"))
		r.wait(time.Minute)
		r.launchAndRun("/web", "a")
		return r.m.state.EndedInstances("/web")[0]
	}
	for range 24 {
		end("TASK_FAILED")
	}
	r.crash()
	r.command(KillInstances{IDs: []core.InstanceID{id}})
	if e := end("TASK_KILLED"); e.Failed() || !e.WasKillRequested() {
		t.Errorf("killed on request: %+v", e)
	}
	e := end("TASK_FAILED")
	if e.Failures != 25 || e.FailingSince != first || e.WasKillRequested() || e.Host == "" || e.StartedAt == 0 ||
		len(e.Message) > maxHistoryMessageBytes || !strings.HasSuffix(e.Message, "äend") {
		t.Errorf("terminated instance = %+v, want 25 failures since the first, a host, a start time and a truncated "+
			"message", e)
	}
	for launch, kept := range map[int]bool{26: true, 27 - state.MaxEndedInstances: true, 6: false, 27: false} {
		if _, ok := r.m.state.EndedTask(id.TaskID(core.AppContainer, launch)); ok != kept {
			t.Errorf("launch %d is in the history = %v, want the opposite", launch, ok)
		}
	}
	if e := end("TASK_GONE"); e.Failed() {
		t.Errorf("gone with its agent: %+v", e)
	}
	r.wait(2 * time.Hour)
	if e := end("TASK_FAILED"); e.Failures != 1 {
		t.Errorf("after two hours: %+v", e)
	}
}

// A pod's termination is recorded once, with the container that failed. An expunged instance is recorded without a
// status (U-24).
func TestPodAndLostInstanceTerminations(t *testing.T) {
	r := newRig(t)
	id := r.pod(twoContainers)
	r.podStatus(id, "two", "TASK_FAILED", message("code 3"))
	r.podStatus(id, "one", "TASK_KILLED")
	if list := r.m.state.EndedInstances("/pod"); len(list) != 1 || list[0].Message != "code 3" ||
		!slices.Equal(list[0].Tasks, []core.TaskID{id.TaskID("two", 1), id.TaskID("one", 1)}) {
		t.Errorf("terminated instances = %+v, want one with message \"code 3\" and tasks two and one", list)
	}
	id = r.deployRunning(`{"id":"/web","unreachableStrategy":{"inactiveAfterSeconds":1,"expungeAfterSeconds":2}}`)[0]
	r.status(id, "TASK_UNREACHABLE")
	r.wait(time.Minute)
	if list := r.m.state.EndedInstances("/web"); len(list) != 1 || list[0].Condition != core.UnreachableInactive {
		t.Errorf("terminated instances = %+v, want one that is UnreachableInactive", list)
	}
}
