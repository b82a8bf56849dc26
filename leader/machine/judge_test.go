package machine

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/leader/observed"
	"stadion/offers"
)

// offerCPUs offers an agent with the given free CPUs every second.
func (r *rig) offerCPUs(agent string, cpus float64, seconds int) {
	for range seconds {
		resources := ampleResources()
		resources[slices.IndexFunc(resources, func(r offers.Resource) bool { return r.Name == "cpus" })].Value = cpus
		r.sendOffers(r.offerOf(agent, resources...))
		r.wait(time.Second)
	}
}

// failureOf returns the reason for which the last release of a spec has failed, or "".
func (r *rig) failureOf(id core.PathID) string {
	if d, hasFailed := r.m.state.FailedDeploymentOf(id); hasFailed {
		return d.Failure
	}
	return ""
}

func (r *rig) obstacleOf(id core.PathID) string {
	return observed.FindObstacle(&r.m.state.View, &r.m.cfg.Offers, r.currentApp(id), r.m.now)
}

// The app has two instances with one CPU each on an agent with half a free CPU.
func TestReleaseFailsOnlyIfItCannotFit(t *testing.T) {
	const misfit = "no agent can take "
	for name, c := range map[string]struct {
		fields, policy string
		prepare        func(*rig)
		want           string
	}{
		"too large":                {fields: `"cpus":3`, want: misfit + "2 new instances"},
		"too little is freed":      {fields: `"cpus":1.5`, want: misfit + "1 new instance"},
		"too many":                 {fields: `"cpus":1,"instances":3`, want: misfit + "1 new instance"},
		"constraint":               {fields: `"cpus":1,"constraints":[["hostname","IS","x"]]`, want: misfit + "2 new instances"},
		"fits after the old stop":  {fields: `"cpus":1`},
		"timeout awaits new agent": {fields: `"cpus":3`, policy: "timeout=10m"},
		"an agent sends no offer": {fields: `"cpus":3`, prepare: func(r *rig) {
			r.put(`{"id":"/other"}`)
			r.launchAndRun("/other", "b")
		}},
		"another app is stopping": {fields: `"cpus":1.5`, prepare: func(r *rig) {
			r.deployRunning(`{"id":"/other","cpus":1}`)
			r.change(core.Change{Remove: []core.PathID{"/other"}})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.deployRunning(`{"id":"/web","cmd":"old","cpus":1,"instances":2}`)
			r.wait(time.Minute)
			if c.prepare != nil {
				c.prepare(r)
			}

			r.put(fmt.Sprintf(`{"id":"/web","cmd":"new","instances":2,%s,
				"labels":{"STADION_ROLLBACK":"failures=1 %s"}}`, c.fields, c.policy))
			r.offerCPUs("a", 0.5, 9)
			r.wantDefinition("/web", fmt.Sprint("new x", r.currentApp("/web").Instances))
			r.offerCPUs("a", 0.5, 2)
			if got := r.failureOf("/web"); got != c.want {
				t.Errorf("failure = %q, want %q", got, c.want)
			}
		})
	}
}

func TestChangeWaitsForAnAutoscalerUntilTheDeadline(t *testing.T) {
	for _, policy := range []string{"true", "false"} {
		r := newRig(t, func(c *Config) { c.Offers.Engines[0].HasAutoscaler = true })
		r.deployRunning(`{"id":"/web","cmd":"old","cpus":1}`)
		r.wait(time.Minute)

		r.put(`{"id":"/web","cmd":"new","cpus":3,"labels":{"STADION_ROLLBACK":"` + policy + `"}}`)
		r.offerCPUs("a", 0.5, 290)
		if verdict := r.failureOf("/web") + r.obstacleOf("/web"); verdict != "" {
			t.Errorf("policy %s: verdict before the deadline = %q, want none", policy, verdict)
		}

		r.offerCPUs("a", 0.5, 30)
		if verdict := r.failureOf("/web") + r.obstacleOf("/web"); verdict != observed.ReasonNoProgress {
			t.Errorf("policy %s: verdict after the deadline = %q, want %q", policy, verdict, observed.ReasonNoProgress)
		}
	}
}

func TestUnhealthyCandidateFailsAfterItsGracePeriod(t *testing.T) {
	const check = `"healthChecks":[{"gracePeriodSeconds":20,"intervalSeconds":10,"maxConsecutiveFailures":0}]`
	for _, policy := range []string{"true", "false"} {
		r, old := newReleaseRig(t, 1)
		r.put(`{"id":"/web","cmd":"new",` + check + `,"labels":{"STADION_ROLLBACK":"` + policy + `"}}`)
		r.launchAndRun("/web", "a")
		r.wait(45 * time.Second)
		r.probe(r.otherInstances("/web", old)[0], ProbeFailed)
		if verdict := r.failureOf("/web") + r.obstacleOf("/web"); verdict != "" {
			t.Errorf("policy %s: verdict after two intervals = %q, want none", policy, verdict)
		}

		r.wait(6 * time.Second)
		if verdict := r.failureOf("/web") + r.obstacleOf("/web"); verdict != observed.ReasonUnhealthy {
			t.Errorf("policy %s: verdict after three intervals = %q, want %q", policy, verdict, observed.ReasonUnhealthy)
		}
		r.wantDefinition("/web", map[string]string{"true": "old x1", "false": "new x1"}[policy])
	}
}

func TestOnlyAChangeWithoutProgressHasAnObstacle(t *testing.T) {
	r := newRig(t)
	r.put(`{"id":"/web","instances":2,"healthChecks":[{"gracePeriodSeconds":400}]}`)
	r.launchAndRun("/web", "a")
	if r.wait(6 * time.Minute); r.obstacleOf("/web") != "" {
		t.Errorf("obstacle during the grace period = %q, want none", r.obstacleOf("/web"))
	}
	if r.wait(time.Minute); r.obstacleOf("/web") != observed.ReasonNoProgress {
		t.Errorf("obstacle after the grace period = %q, want %q", r.obstacleOf("/web"), observed.ReasonNoProgress)
	}
}

func TestHistorySuspectsOnlyOneAgent(t *testing.T) {
	r := newRig(t)
	r.put(`{"id":"/web"}`)
	for _, agent := range []string{"a", "b"} {
		r.offerAgents("a", "b")
		r.failAllOn(agent)
		if got := r.m.state.EndedInstances("/web")[0].IsAgentSuspected; got != (agent == "a") {
			t.Errorf("IsAgentSuspected after the failure on %s = %t", agent, got)
		}
	}
}

// A client that waits for a new app gives up at the first failure that is not excused.
func TestHistoryExcusesFailedDownloadsBriefly(t *testing.T) {
	r := newRig(t)
	r.put(`{"id":"/web"}`)
	for _, want := range []bool{true, true, false} {
		r.offerAgents("a")
		r.status(r.ids("/web")[0], "TASK_DROPPED", reason(offers.ReasonFilesNotDownloaded))
		if got := r.m.state.EndedInstances("/web")[0]; got.IsAgentSuspected != want {
			t.Errorf("IsAgentSuspected after %d failures = %t, want %t", got.Failures, got.IsAgentSuspected, want)
		}
		r.wait(20 * time.Second)
	}
}

func TestCanariesDoNotChangeStoredVersions(t *testing.T) {
	r, _ := newCanaryRig(t)
	r.scale("/web", 4, core.Author{})
	before := r.m.state.SpecVersions("/web")
	id := r.deploymentOf("/web").ID
	r.mustRequest(SetCanaryWeight{ID: id, Percent: 30})
	r.mustRequest(Promote{ID: id, By: core.Author{User: "ben"}})
	if !slices.Equal(r.m.state.SpecVersions("/web"), before) {
		t.Error("the weight or the promotion has replaced a stored version")
	}

	r.crash()
	ended := r.m.state.EndedCanaries("/web")
	if len(ended) != 1 || ended[0].PromotedBy.User != "ben" || *ended[0].Weight != 30 {
		t.Errorf("ended canaries = %+v, want the promotion by ben with the weight 30", ended)
	}
}

func TestEndedCanariesAreCollectedWithTheirVersions(t *testing.T) {
	r, _ := newCanaryRig(t)
	for n := range 20 {
		r.change(core.Change{Put: []core.RunSpec{r.withCmd("/web", strings.Repeat("x", n+1))}, Force: true})
	}
	r.converge("c", "/web")
	if got := len(r.m.state.EndedCanaries("/web")); got != 20 {
		t.Fatalf("%d ended canaries, want 20", got)
	}

	r.cfg.MaxVersions = 2
	r.crash()
	r.wait(time.Hour)
	if got, versions := len(r.m.state.EndedCanaries("/web")), len(r.m.state.SpecVersions("/web")); got >= versions || got > 3 {
		t.Errorf("%d ended canaries for %d versions, want only those of the stored candidates", got, versions)
	}
}

// A step without work must not make the release of the next step return to its stable version.
func TestIdleStepKeepsTheInstancesOfTheNextStep(t *testing.T) {
	r, old := newReleaseRig(t, 1)
	const web = `{"id":"/web","cmd":"new","healthChecks":[{}],"dependencies":["/db"]}`
	db := testApp(t, `{"id":"/db","instances":0}`)
	r.put(web)
	r.launchAndRun("/web", "a")
	started := r.otherInstances("/web", old)[0]

	r.change(core.Change{Put: []core.RunSpec{db, testApp(t, web).WithInstances(2)}, Force: true,
		RollbackPolicy: &core.RollbackPolicy{Failures: 1}})
	r.wait(time.Second)
	r.wantKept("after the steps of /db", started, true)
}
