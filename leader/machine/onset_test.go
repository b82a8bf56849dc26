package machine

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/status"
	"stadion/marathonapi/types"
)

// detail returns what "stadion why /web" receives, for a user who may view everything but /hidden.
func (r *rig) detail() *types.StatusDetail {
	r.t.Helper()
	canView := func(id core.PathID) bool { return id != "/hidden" }
	reader := status.Reader{View: &r.m.state.View, Offers: r.cfg.Offers, Now: r.now, CanView: canView}
	d, err := reader.Detail("/web", "")
	if err != nil {
		r.t.Fatal(err)
	}
	return d
}

// replaceWeb runs the waiting instances of /web on agent a, and lets them replace the others.
func (r *rig) replaceWeb() {
	r.launchAndRun("/web", "a")
	r.wait(2 * time.Second)
	for _, id := range r.ids("/web") {
		if r.get(id).IsTerminating() {
			r.status(id, "TASK_KILLED")
		}
	}
}

func webVersion(cmd, fields string) string {
	return `{"id":"/web","cmd":"` + cmd + `","backoffSeconds":1,"backoffFactor":1` + fields + `}`
}

// releaseWeb runs v1 of /web for an hour, and replaces it with v2.
func (r *rig) releaseWeb(fields string) {
	r.deployRunning(webVersion("one", fields))
	r.wait(time.Hour)
	r.put(webVersion("two", fields))
	r.replaceWeb()
}

// crashAfter lets the task of /web crash after each of the given times. It relaunches the task in between, on changing agents.
func (r *rig) crashAfter(runs ...time.Duration) {
	for n, run := range runs {
		if n > 0 {
			r.wait(2 * time.Second)
			r.launchAndRun("/web", fmt.Sprint("agent", n))
		}

		r.wait(run)
		for _, id := range r.ids("/web") {
			if r.get(id).Condition == core.Running {
				r.status(id, "TASK_FAILED", exit1)
			}
		}
	}
}

func repeatRun(n int, run time.Duration) (runs []time.Duration) {
	for range n {
		runs = append(runs, run)
	}
	return runs
}

func TestRollbackIsAdvisedOnlyIfCrashesBeganWithVersion(t *testing.T) {
	const second, minute, days = time.Second, time.Minute, 72 * time.Hour
	for _, c := range []struct {
		name      string
		prepare   func(*rig)
		isAdvised bool
	}{
		{"crashes at once", func(r *rig) { r.crashAfter(second, second) }, true},
		{"first crash after 80 s", func(r *rig) { r.crashAfter(80 * second) }, true},
		{"crashes every 80 s", func(r *rig) { r.crashAfter(repeatRun(3, 80*second)...) }, true},
		{"crashes every few minutes", func(r *rig) { r.crashAfter(5*minute, 3*minute, 4*minute) }, true},
		{"crashes at irregular times", func(r *rig) { r.crashAfter(3*minute, 5*minute, 3*minute) }, true},
		{"leak that begins two minutes after the release", func(r *rig) { r.crashAfter(6*minute, 4*minute, 4*minute) }, false},
		{"crashes more often than the history holds", func(r *rig) { r.crashAfter(repeatRun(30, 3*minute)...) }, true},
		{"first crash after days", func(r *rig) { r.crashAfter(days) }, false},
		{"crash loop after days", func(r *rig) { r.crashAfter(days, second, second) }, false},
		{"crash loop after 80 s", func(r *rig) { r.crashAfter(80*second, second, second) }, false},
		{"slow crash loop after a few minutes", func(r *rig) { r.crashAfter(150*second, 45*second, 45*second) }, false},
		{"crash loop after a bad start and a good run", func(r *rig) { r.crashAfter(second, 9*minute, second, second) }, false},
		{"long crash loop after days", func(r *rig) {
			r.wait(days)
			r.crashAfter(repeatRun(30, second)...)
		}, false},
		{"crash loop after a restart", func(r *rig) {
			r.wait(days)
			r.change(core.Change{Restart: []core.PathID{"/web"}})
			r.replaceWeb()
			r.crashAfter(second, second)
		}, false},
		{"crash loop before the release", func(r *rig) {
			r.crashAfter(days, second, second)
			r.force(webVersion("three", ""))
			r.launchAndRun("/web", "a")
			r.crashAfter(second, second)
		}, false},
		{"alert before the release", func(r *rig) {
			r.wait(days)
			r.fire(core.AlertAppDegraded, core.SeverityCritical)
			r.wait(minute)
			r.put(webVersion("three", ""))
			r.replaceWeb()
			r.crashAfter(second, second)
		}, false},
		{"dependency suspended soon after the release", func(r *rig) {
			r.wait(20 * second)
			r.scale("/db", 0, core.Author{})
			r.crashAfter(second, second)
		}, false},
		{"unrelated app suspended soon after the release", func(r *rig) {
			r.wait(20 * second)
			r.scale("/other", 0, core.Author{})
			r.crashAfter(second, second)
		}, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t)
			r.deployRunning(`{"id":"/db"}`)
			r.deployRunning(`{"id":"/other"}`)
			r.releaseWeb(`,"dependencies":["/db"]`)
			c.prepare(r)

			d := r.detail()
			advice := d.Diagnosis.FindAdvice(core.AdviceRollback)
			if (advice != nil) != c.isAdvised || (d.Rollback != nil) != c.isAdvised || (d.Cause != nil) != c.isAdvised {
				t.Errorf("advice = %v, rollback = %v, last change = %v, want them: %t; onset = %+v", advice, d.Rollback, d.Cause,
					c.isAdvised, d.Diagnosis.Onset)
			}
		})
	}
}

func TestDiagnosisListsPrecedingChanges(t *testing.T) {
	const (
		byDependency = `,"dependencies":["/db"]`
		suspended    = "/db was suspended by ana (4 s earlier)."
	)
	suspend := func(id core.PathID) func(*rig) {
		return func(r *rig) { r.scale(id, 0, core.Author{User: "ana"}) }
	}
	env := func(value string) string { return `,"env":{"DB":"` + value + `"}` }

	for _, c := range []struct {
		name, fields string
		change       func(*rig)
		want         string
	}{
		{"dependency", byDependency, suspend("/db"), suspended},
		{"group", `,"dependencies":["/data"]`, suspend("/data/cache"), "/data/cache was suspended by ana (4 s earlier)."},
		{"name", env("db.marathon.mesos"), suspend("/db"), suspended},
		{"VIP", env("postgres://pg.marathon.l4lb.thisdcos.directory:5432/shop"), suspend("/db"), suspended},
		{"host", env("https://db.example.com/query"), suspend("/db"), suspended},
		{"service port", env("marathon-lb.marathon.mesos:10432"), suspend("/db"), suspended},
		{"same port on another host", env("rds.example.com:10432"), suspend("/db"), ""},
		{"unrelated app", "", suspend("/db"), ""},
		{"invisible app", `,"dependencies":["/hidden"]`, suspend("/hidden"), ""},
		{"old change", byDependency, func(r *rig) {
			suspend("/db")(r)
			r.wait(10 * time.Minute)
		}, ""},
		{"deletion", env("db.marathon.mesos"), func(r *rig) {
			r.change(core.Change{Remove: []core.PathID{"/db"}, By: core.Author{User: "ana"}})
		}, "/db was deleted by ana (4 s earlier)."},
		{"crash", byDependency, func(r *rig) { r.status(r.ids("/db")[0], "TASK_FAILED") }, "An instance of /db failed (4 s earlier)."},
		{"lost agent", byDependency, func(r *rig) { r.status(r.ids("/db")[0], "TASK_UNREACHABLE") },
			"Agent b, which ran /db, became unreachable (4 s earlier)."},
		{"drained agent", "", func(r *rig) { r.mustRequest(BeginDrain{Drain: core.Drain{AgentID: r.agent("a").ID}}) },
			"Agent a, which ran /web, was drained (4 s earlier)."},
		{"secret", `,"secrets":{"pw":{"source":"db@password"}}`, func(r *rig) {
			r.do(SecretReport{Source: dbSecret, Version: 2, Change: SecretChanged})
		}, `The secret "pw" of /web changed (4 s earlier).`},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t)
			r.enableSecrets()
			r.put(`{"id":"/db","labels":{"HAPROXY_GROUP":"external","HAPROXY_0_VHOST":"db.example.com"},
				"portDefinitions":[{"port":10432,"labels":{"VIP_0":"/pg:5432"}}]}`)
			r.launchAndRun("/db", "b")
			r.deployRunning(`{"id":"/hidden"}`)
			r.deployRunning(`{"id":"/data/cache"}`)
			r.wait(time.Hour)
			r.put(webVersion("one", c.fields))
			r.do(SecretReport{Source: dbSecret, Version: 1})
			r.launchAndRun("/web", "a")
			r.wait(3 * time.Minute)

			c.change(r)
			r.crashAfter(4*time.Second, time.Second)

			o := r.detail().Diagnosis.Onset
			if got := strings.Join(o.Changes, " "); got != c.want {
				t.Errorf("changes = %q, want %q", got, c.want)
			}
			if want := `^The problem began 3 s ago, 1?3 min after v1 was deployed\.`; !regexp.MustCompile(want).MatchString(o.Sentence) {
				t.Errorf("sentence = %q, want %q", o.Sentence, want)
			}
		})
	}
}

// Mesos declares an agent unreachable long after its tasks have stopped responding.
func TestDiagnosisListsLossThatWasDetectedLater(t *testing.T) {
	r := newRig(t)
	r.put(`{"id":"/db"}`)
	database := r.launchAndRun("/db", "b")[0]
	r.releaseWeb(`,"dependencies":["/db"]`)
	r.crashAfter(time.Hour, 30*time.Second, 41*time.Second)
	r.status(database, "TASK_UNREACHABLE")

	want := "[Agent b, which ran /db, became unreachable (detected 75 s later).]"
	if got := fmt.Sprint(r.detail().Diagnosis.Onset.Changes); got != want {
		t.Errorf("changes = %s, want %s", got, want)
	}
}

func TestPrecedingChangesAreLimited(t *testing.T) {
	r := newRig(t)
	r.deployRunning(`{"id":"/db"}`)
	r.releaseWeb(`,"dependencies":["/db"]`)
	r.wait(time.Hour)
	for n := range 10 {
		r.wait(time.Second)
		r.force(fmt.Sprintf(`{"id":"/db","instances":%d}`, n+2))
	}
	r.crashAfter(time.Second)

	o := r.detail().Diagnosis.Onset
	if len(o.Changes) != 6 || o.OmittedChanges != 4 || o.Changes[5] != "/db was scaled from 10 to 11 (1 s earlier)." {
		t.Errorf("onset = %+v, want the last 6 of 10 changes", o)
	}
}

func TestFailedCheckOfOldVersionListsChangeAndSuggestsNoEdit(t *testing.T) {
	r := newRig(t)
	r.deployRunning(`{"id":"/db"}`)
	ids := r.deployRunning(webVersion("one", `,"dependencies":["/db"],"healthChecks":[{"intervalSeconds":10,"timeoutSeconds":5}]`))
	r.probeRounds(60, ids, ProbeHealthy)

	// The change comes after the last success of the check.
	r.wait(3 * time.Second)
	r.scale("/db", 0, core.Author{})
	r.wait(7 * time.Second)
	r.probe(ids[0], ProbeFailed, "503 Service Unavailable")
	r.wait(time.Second)

	d := r.detail().Diagnosis
	if got := fmt.Sprint(d.Onset.Changes); got != "[/db was suspended (7 s earlier).]" || d.FindAdvice(core.AdviceEdit) != nil {
		t.Errorf("changes = %s, advice = %v, want the suspension and no edit", got, d.Advice)
	}
}

func TestCrashesOnEveryAgentBlameNoAgent(t *testing.T) {
	r := newRig(t)
	r.releaseWeb("")
	r.crashAfter(80*time.Second, 80*time.Second)
	r.wait(2 * time.Second)
	r.launchAndRun("/web", "third")
	r.wait(65 * time.Second)

	if notes := strings.Join(r.detail().Notes, " "); strings.Contains(notes, "on agent") {
		t.Errorf("notes = %q, want no agent", notes)
	}
}

func TestDetailsNameLogOfFirstCrash(t *testing.T) {
	r := newRig(t)
	r.releaseWeb("")
	crashed := r.get(r.ids("/web")[0]).Tasks[0].ID
	r.crashAfter(time.Hour)
	r.wait(2 * time.Second)
	r.launchAndRun("/web", "a")
	r.wait(time.Minute)

	if d := r.detail(); d.Diagnosis != nil || d.FailedTask != crashed {
		t.Errorf("diagnosis = %+v, failed task = %q, want only the task %s", d.Diagnosis, d.FailedTask, crashed)
	}
}

func TestResizeOnDrainedAgentNamesDrain(t *testing.T) {
	r := newRig(t)
	r.resident(db)
	agent := surveyedAgent("a", 0)
	agent.Outage.State = core.OutageDrained
	r.survey(agent)
	r.put(`{"id":"/db","mem":4096,` + volume + `}`)
	r.wait(2 * time.Second)

	d := r.explain("/db").Diagnosis
	if !strings.Contains(d.Sentence, "the agent is drained") || len(d.Advice) != 1 || d.Advice[0].Label != "Show a" {
		t.Errorf("diagnosis = %+v, want the drain and no other size", d)
	}
}
