package machine

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/offers"
)

// failOnce launches the waiting instance of /web and makes it fail after 2 s.
func (r *rig) failOnce(more ...func(*offers.StatusUpdate)) {
	r.offer("a")

	// Before compatibility version 1.8, a relaunch has a new instance ID.
	ids := r.ids("/web")
	id := ids[slices.IndexFunc(ids, func(id core.InstanceID) bool { return r.get(id).Condition == core.Provisioned })]

	r.status(id, "TASK_RUNNING")
	r.wait(2 * time.Second)
	r.status(id, "TASK_FAILED", more...)
}

var exit1 = message("Command exited with status 1")

func named(version string) string {
	return `{"id":"/web","backoffSeconds":20,"backoffFactor":1,"labels":{"STADION_VERSION":"` + version + `"}}`
}

func situationNamed(name string) func(*rig) {
	all := slices.Concat(inConnection, inDeployments, inLaunching, inRunning)
	return all[slices.IndexFunc(all, func(c situationCase) bool { return c.name == name })].prepare
}

// TestDiagnoses checks the status, sentence and buttons of each diagnosis in U-15 (U-09, U-19), two seconds after the
// situation begins (U-23).
func TestDiagnoses(t *testing.T) {
	for _, c := range []struct {
		name    string
		prepare func(*rig)
		want    string
	}{
		{"a new version fails", func(r *rig) {
			r.deployRunning(named("1"))
			r.put(named("2"))
			r.failOnce(exit1)
			r.wait(21 * time.Second)
			r.failOnce(exit1)
		}, "Failing: The new version fails to start. The old version is still available. " +
			"The task exited with code 1 after 2 s. It has failed 2 times in 25 s. " +
			"Retrying in 18 s. [Roll back to v1 (1)] [Edit] [Retry now]"},
		{"the version before failed too", func(r *rig) {
			r.deployRunning(named("1"))
			r.put(named("2"))
			r.failOnce(exit1)
			r.force(named("3"))
			r.failOnce(exit1)
		}, "[Roll back to v1 (1)]"},
		{"no version was ever well, though the deployment of the first was done", func(r *rig) {
			r.put(named("1"))
			r.failOnce(exit1)
			r.force(named("2"))
			r.failOnce(exit1)
		}, "Failing: No instances are available. The task exited with code 1 after 2 s. " +
			"Retrying in 18 s. [Edit] [Retry now]"},
		{"the failures of the version before are forgotten", func(r *rig) {
			r.put(named("1"))
			r.failOnce(exit1)
			r.force(named("2"))
			for range 25 {
				r.wait(40 * time.Second)
				r.failOnce(exit1)
			}
		}, "Retrying in 18 s. [Edit] [Retry now]"},
		{"memory", func(r *rig) {
			r.put(`{"id":"/web","mem":512}`)
			r.failOnce(reason("CONTAINER_LIMITATION_MEMORY"))
		}, "The task was killed for exceeding its memory limit of 512 MiB. [Set memory to 1 GiB]"},
		{"memory of a Docker container", func(r *rig) {
			r.put(`{"id":"/web","mem":64,"container":{"type":"DOCKER","docker":{"image":"shop/web:9"}}}`)
			r.failOnce(message("Container exited with status 137"))
		}, "was killed with exit code 137 after 2 s. " +
			"Mesos does not say whether it exceeded its memory limit of 64 MiB or was killed for another reason. [Edit]"},
		{"drained agent", func(r *rig) {
			r.status(r.deployRunning(`{"id":"/web","constraints":[["hostname","IS","a"]]}`)[0], "TASK_KILLED", reason("AGENT_DRAINING"))
			r.offer("b")
		}, "It ran on agent a until that agent was drained."},
		{"image", func(r *rig) {
			r.put(`{"id":"/web","container":{"type":"DOCKER","docker":{"image":"shop/web:9"}}}`)
			r.offer("a")
			r.status(r.ids("/web")[0], "TASK_FAILED", message("Failed to launch container: manifest unknown"))
		}, "The image shop/web:9 cannot be pulled: manifest unknown. [Edit image]"},
		{"password", func(r *rig) {
			r.put(`{"id":"/web","container":{"type":"DOCKER","docker":{"image":"shop/web:9"}}}`)
			r.offer("a")
			r.status(r.ids("/web")[0], "TASK_FAILED", message("Failed to pull image 'shop/web:9': unauthorized"))
		}, "The image shop/web:9 cannot be pulled: unauthorized. [Edit image]"},
		{"no room", situationNamed("too little memory"), "Waiting: No instances are available. " +
			"No agent has 512 MiB of free memory (waiting for 2 s). " +
			"The closest match is medium, which is short by 128 MiB. " +
			"[Set memory to 384 MiB] [Show instances on medium] " +
			"[{all agents 2} {with 512 MiB of free memory 0}] [{medium is short by 128 MiB} {small is short by 448 MiB}]"},
		{"constraint", func(r *rig) {
			r.put(`{"id":"/web","constraints":[["rack","IS","r1"]]}`)
			for _, agent := range []string{"a", "b", "c", "d"} {
				r.offer(agent)
			}
		}, "None of the 4 agents has rack r1 (waiting for 2 s). No agent has an attribute named rack. " +
			"[Edit placement] [{all agents 4} {with rack r1 0}] " +
			"[{a does not meet rack IS r1} {b does not meet rack IS r1} {c does not meet rack IS r1}]"},
		{"port", situationNamed("a port that no agent has"),
			"No agent offers the required ports (waiting for 2 s). The closest match is a: port 80 is outside the"},
		{"health", situationNamed("health after a success"),
			"Unhealthy: No instances are available. The task is running, but GET /"},
		{"grace", situationNamed("health within the grace period"), "Deploying: No instances are available yet."},
		{"readiness", situationNamed("readiness that says why"),
			"its readiness check returns 503 (for the last 2 s). [Show log]"},
		{"canary", situationNamed("a canary"), "1 canary instance is ready to promote. [Promote]"},
		{"another one", situationNamed("an earlier step"), "Waiting for /db: No offers have been received"},
		{"will not die", situationNamed("a task that does not end, upgraded"),
			"asked to stop but is still running. [Show log]"},
		{"agent lost", func(r *rig) { r.status(r.deployRunning(`{"id":"/web",` + waitLong + `}`)[0], "TASK_UNREACHABLE") },
			"Unhealthy: No instances are available. Agent a has been unreachable for 2 s. " +
				"Its instances will be replaced in 9 min. [Replace now]"},
		{"engine lost", func(r *rig) {
			r.deployRunning(`{"id":"/web"}`)
			r.do(EngineEvent{Event: offers.Disconnected{}})
		}, "Unknown: The state of its instances is unknown. There is no connection to mesos. [Show cluster]"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t)
			c.prepare(r)
			r.wait(2 * time.Second)
			e := r.explain("/web")
			got := fmt.Sprintf("%s: %s %s", e.Status, e.Diagnosis.Headline, e.Diagnosis.Sentence)
			for _, a := range e.Diagnosis.Advice {
				got += " [" + a.Label + "]"
			}
			if got += fmt.Sprint(" ", e.Diagnosis.Funnel, e.Diagnosis.Nearest); !strings.Contains(got, c.want) {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
		})
	}
}

// TestStatusNamesTheCause checks that each reason for not making progress has its own status (U-19).
func TestStatusNamesTheCause(t *testing.T) {
	for _, c := range []struct {
		situation string
		after     time.Duration
		want      core.Status
	}{
		{"too little memory", 2 * time.Second, core.StatusWaiting},
		{"too little memory", 6 * time.Minute, core.StatusWaiting},
		{"a canary", 6 * time.Minute, core.StatusCanary},
		{"an earlier step", 0, core.StatusDeploying},
		{"an earlier step", 2 * time.Second, core.StatusBlocked},
		{"secret", 2 * time.Second, core.StatusBlocked},
		{"target", 2 * time.Second, core.StatusBlocked},
		{"a rollout that was stopped", 2 * time.Second, core.StatusOutdated},
		{"readiness that says why", 6 * time.Minute, core.StatusStalled},
	} {
		r := newRig(t)
		situationNamed(c.situation)(r)
		r.wait(c.after)
		if got := r.explain("/web").Status; got != c.want {
			t.Errorf("status %v after %q = %s, want %s", c.after, c.situation, got, c.want)
		}
	}
}

// TestStatusInACrashLoop checks that the status stays Failing until the next attempt has run longer than the previous
// one (U-19).
func TestStatusInACrashLoop(t *testing.T) {
	// Before 1.8, each relaunch is a new instance.
	for _, version := range []core.CompatVersion{core.Compat1_4, core.Compat1_11} {
		t.Run(version.String(), func(t *testing.T) { testStatusInACrashLoop(t, version) })
	}
}

func testStatusInACrashLoop(t *testing.T, version core.CompatVersion) {
	r := newRig(t)
	r.mustRequest(SetCompatVersion{Version: version, Force: true})
	is := func(want core.Status) {
		t.Helper()
		if e := r.explain(core.PathID("/web")); e.Status != want || (e.Diagnosis == nil) != (want == core.StatusRunning) {
			t.Fatalf("%s with %+v, want %s", e.Status, e.Diagnosis, want)
		}
	}
	r.put(named("1"))
	is(core.StatusDeploying)
	for range 2 {
		r.failOnce(exit1)
		r.wait(21 * time.Second)
		is(core.StatusFailing)
	}
	r.launchAndRun("/web", "a")
	r.wait(3 * time.Second)
	is(core.StatusFailing)
	r.wait(5 * time.Second)
	is(core.StatusRunning)
}
