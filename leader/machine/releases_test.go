package machine

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/deployments"
)

func (r *rig) versionNumbers(id core.PathID) (numbers []int) {
	for _, s := range r.m.state.SpecVersions(id) {
		numbers = append(numbers, s.SpecVersionInfo().Number)
	}
	return numbers
}

func (r *rig) currentApp(id core.PathID) *core.App {
	app, _ := core.Lookup[*core.App](&r.m.state.View, id)
	return app
}

// withCmd returns a copy of an app's current definition with another command.
func (r *rig) withCmd(id core.PathID, cmd string) core.RunSpec {
	app := *r.currentApp(id)
	app.Cmd = &cmd
	return &app
}

func TestVersionNumbersCountConfigurations(t *testing.T) {
	r := newRig(t)
	r.put(`{"id":"/web","cmd":"one"}`)
	first := r.currentApp("/web")
	r.force(`{"id":"/web","cmd":"one","instances":3}`)
	r.force(`{"id":"/web","cmd":"two","instances":3}`)
	r.change(core.Change{Restart: []core.PathID{"/web"}, Force: true})
	r.crash()
	r.change(core.Change{Put: []core.RunSpec{first}, Kind: core.ChangeRollback, Force: true})
	if got := r.currentApp("/web").SpecVersionInfo().RestoredFrom; got != 1 {
		t.Errorf("RestoredFrom after a rollback = %d, want 1", got)
	}
	r.change(core.Change{Remove: []core.PathID{"/web"}, Force: true})
	r.force(`{"id":"/web","cmd":"three"}`)
	if got, want := r.versionNumbers("/web"), []int{1, 1, 2, 3, 4, 5}; !slices.Equal(got, want) {
		t.Errorf("version numbers = %v, want %v", got, want)
	}
}

// Requested canaries run beside all old instances, even if the app has only one. Scaling the app does not promote them.
func TestRequestedCanariesAreAdditional(t *testing.T) {
	for _, c := range []struct{ instances, canaries, want int }{{4, 1, 1}, {1, 1, 1}, {2, 5, 2}} {
		r := newRig(t)
		r.deployRunning(fmt.Sprintf(`{"id":"/web","instances":%d}`, c.instances))
		r.change(core.Change{Put: []core.RunSpec{r.withCmd("/web", "new")}, Canaries: c.canaries})
		check := func(when string, wantOld, want int) {
			t.Helper()
			r.launchAndRun("/web", "b")
			r.wait(time.Minute)
			kept := deployments.CountOutdated(r.currentApp("/web"), r.m.state.InstancesOf("/web"))
			canaries, waiting := len(r.ids("/web"))-kept, r.explain("/web").WaitingFor
			if kept != wantOld || canaries != want || waiting != "promotion" {
				t.Errorf("%+v %s: %d old instances, %d canaries, waiting for %q; want %d, %d, promotion", c, when, kept,
					canaries, waiting, wantOld, want)
			}
		}
		check("at first", c.instances, c.want)
		r.change(core.Change{Put: []core.RunSpec{r.currentApp("/web").WithInstances(9)}, Force: true})
		check("after scaling", 9, c.canaries)
	}
}

func TestCanariesLeaveAnOldInstance(t *testing.T) {
	for _, isLabel := range []bool{false, true} {
		r := newRig(t)
		old := r.deployRunning(`{"id":"/web","upgradeStrategy":{"minimumHealthCapacity":0,"maximumOverCapacity":0}}`)
		ch := core.Change{Put: []core.RunSpec{r.withCmd("/web", "new")}, Canaries: 1}
		if isLabel {
			ch = core.Change{Put: []core.RunSpec{core.WithLabel(ch.Put[0], "STADION_CANARY", "1")}}
		}
		res, _ := r.change(ch)
		r.wait(time.Minute)
		_, isWaiting := r.m.state.Deployment(res.Deployment)
		if !isWaiting || r.get(old[0]).Goal != core.GoalRunning || len(r.otherInstances("/web", old)) > 0 {
			t.Errorf("label %t: want only the old instance, and a deployment that waits for the promotion", isLabel)
		}
	}
}

// The labels of a restored version neither hold its rollback at a canary nor bring back the version that failed.
func TestRestoredVersionIgnoresRolloutLabels(t *testing.T) {
	r := newRig(t)
	r.deployRunning(`{"id":"/web","cmd":"good","instances":3,
		"labels":{"STADION_CANARY":"1","STADION_ROLLBACK":"failures=0 timeout=10s"}}`)
	good := r.currentApp("/web")
	r.change(core.Change{Remove: []core.PathID{"/web"}})
	bad, _ := r.force(`{"id":"/web","cmd":"bad","instances":3}`)
	r.change(core.Change{Put: []core.RunSpec{good}, Kind: core.ChangeRollback, Replaces: []string{bad.Deployment}})
	if c := r.m.state.Release("/web"); c != nil {
		t.Errorf("release of the rollback = %+v, want none", c)
	}
	if r.wait(time.Minute); *r.currentApp("/web").Cmd != "good" {
		t.Errorf("cmd after the deadline = %q, want good", *r.currentApp("/web").Cmd)
	}
}

// An agent reports no failures during the grace period, so a check whose first result is overdue counts as failed.
func TestOverdueAgentCheckIsShown(t *testing.T) {
	r := newRig(t)
	r.deployRunning(`{"id":"/web"}`)
	r.put(`{"id":"/web","healthChecks":[{"protocol":"MESOS_HTTP","path":"/health","port":80,"delaySeconds":15}]}`)
	r.launchAndRun("/web", "b")
	if r.wait(10 * time.Second); r.explain("/web").Diagnosis.HasProblem {
		t.Errorf("diagnosis before the first check = %+v, want no problem", r.explain("/web").Diagnosis)
	}
	r.wait(time.Minute)
	a := r.explain("/web").Diagnosis
	if !a.HasProblem || !strings.Contains(a.Sentence, "GET /health has not passed") ||
		a.FindAdvice(core.AdviceRollback) != nil {
		t.Errorf("diagnosis after a minute = %+v, want the check and no rollback", a)
	}
}
