package machine

import (
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/core"
)

// wantDiagnosis checks that the diagnosis of /web contains each text, or lacks it if the text starts with "!".
func (r *rig) wantDiagnosis(texts ...string) {
	r.t.Helper()
	d := r.explain("/web").Diagnosis
	if d == nil {
		r.t.Fatalf("explain(/web) has no diagnosis, want one with %q", texts)
		return
	}
	got := d.Sentence + " " + d.Outlook
	for _, a := range d.Advice {
		got += " [" + a.Label + "]"
	}
	for _, agent := range d.Nearest {
		got += " {" + agent.Host + " " + agent.Text + "}"
	}
	for _, want := range texts {
		if text, isAbsent := strings.CutPrefix(want, "!"); strings.Contains(got, text) == isAbsent {
			r.t.Errorf("diagnosis of /web = %q, want %q", got, want)
		}
	}
}

func TestDiagnosisPrefersFailureOfCurrentVersion(t *testing.T) {
	for seed := range 8 { // The order of the instances depends on their IDs, so the versions start at different times.
		r := newRig(t)
		r.wait(time.Duration(seed) * time.Hour)
		r.put(named("1"))
		for range 2 {
			r.failOnce(exit1)
			r.wait(21 * time.Second)
		}
		r.launchAndRun("/web", "a")
		r.force(named("2"))
		r.wantDiagnosis("The task of the old version v1 (1) exited with code 1 after 2 s.")

		id := slices.Collect(r.m.state.WaitingOf("/web"))[0].ID
		r.offer("a")
		r.status(id, "TASK_FAILED", message("Command exited with status 7"))
		r.wantDiagnosis("The task exited with code 7 after 0 s.")
	}
}

func TestNoRollbackIsAdvisedForTheFailureOfAnOldInstance(t *testing.T) {
	r, old := newReleaseRig(t, 1)
	r.put(`{"id":"/web","cmd":"new","labels":{"STADION_ROLLBACK":"true"}}`)
	r.launchAndRun("/web", "b")
	r.status(old[0], "TASK_FAILED", message("Command exited with status 1"))
	r.wantDiagnosis("The task of the old version v1 exited", "!Roll back to")
}

func TestDiagnosisOfRefusedConnection(t *testing.T) {
	const tcpCause = "ConnectException: Connection refused (Connection refused)"
	for _, c := range []struct{ name, check, cause, address, hint string }{
		{"HTTP", `"protocol":"HTTP"`, `Get "http://a:31099/": dial tcp 10.0.0.1:31099: connect: connection refused`,
			"10.0.0.1:31099", "$HOST:$PORT0."},
		{"TCP with a port index", `"protocol":"TCP","portIndex":1`, tcpCause, "a:31", "$HOST:$PORT1."},
		{"port that is only a service port", `"protocol":"TCP","portIndex":2`, tcpCause, "a:31",
			"$HOST:$PORT2. To listen on port 8080 instead, set requirePorts."},
		{"TCP with a fixed port", `"protocol":"TCP","port":8080`, tcpCause, "a:8080", "$HOST:8080."},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t)
			id := r.deployRunning(`{"id":"/web","portDefinitions":[{"port":0},{"port":0},{"port":8080}],` +
				`"healthChecks":[{"gracePeriodSeconds":300,"maxConsecutiveFailures":3,` + c.check + `}]}`)[0]
			r.probe(id, ProbeFailed, c.cause)
			r.wantDiagnosis("connection refused at "+c.address, "must listen on "+c.hint,
				"first 5 min (gracePeriodSeconds)")

			if !strings.Contains(c.hint, "requirePorts") {
				r.wantDiagnosis("!requirePorts")
			}

			r.probe(id, ProbeHealthy)
			r.probe(id, ProbeFailed, c.cause)
			r.wantDiagnosis("connection refused at "+c.address, "!must listen", "!gracePeriodSeconds")
		})
	}
}

// Docker's proxy accepts a connection to a wrong container port, and then closes it.
func TestDiagnosisOfWrongContainerPort(t *testing.T) {
	r := newRig(t)
	id := r.deployRunning(`{"id":"/web","networks":[{"mode":"container/bridge"}],
		"container":{"type":"DOCKER","docker":{"image":"web"},"portMappings":[{"containerPort":80,"hostPort":0}]},
		"healthChecks":[{"protocol":"HTTP","gracePeriodSeconds":300,"maxConsecutiveFailures":3}]}`)[0]

	for _, cause := range []string{"read tcp 10.0.0.9:54321->10.0.0.1:31000: read: connection reset by peer", "unexpected EOF"} {
		r.probe(id, ProbeFailed, cause)
		r.wantDiagnosis("connection closed without a response at a:31", "container port 80.", "!54321")
	}
}

func TestDiagnosisSuggestsRollbackOfStoppedRelease(t *testing.T) {
	r := newRig(t)
	const check = `"instances":2,"upgradeStrategy":{"minimumHealthCapacity":0.5,"maximumOverCapacity":0},` +
		`"healthChecks":[{"gracePeriodSeconds":300}]}`
	old := r.deployRunning(`{"id":"/web",` + check)
	for _, id := range old {
		r.probe(id, ProbeHealthy)
	}
	release, _ := r.put(`{"id":"/web","cmd":"bad",` + check)
	for _, id := range old {
		if r.get(id).KillReason != "" {
			r.status(id, "TASK_KILLED")
		}
	}
	r.launchAndRun("/web", "b")
	r.probe(r.otherInstances("/web", old)[0], ProbeFailed, "connection refused")
	r.mustRequest(CancelDeployment{ID: release.Deployment, Force: true})
	r.wait(2 * time.Second)
	r.wantDiagnosis("connection refused", "[Roll back to v1]")
}

func TestDiagnosisOfOversizedApp(t *testing.T) {
	r := newRig(t)
	r.put(`{"id":"/web","cpus":64.5,"mem":536936448}`)
	r.offer("a")
	r.wait(2 * time.Second)
	r.wantDiagnosis("{a is short by 0.5 CPUs and 512 TiB of memory}", "add a larger agent", "!start automatically")
}

func TestDiagnosisNamesOnlyMissingAttributes(t *testing.T) {
	for constraints, want := range map[string]string{
		`["rack","IS","r2"]`:                         "!attribute named",
		`["rack","IS","r1"],["row","IS","1"]`:        "No agent has an attribute named row.",
		`["row","UNLIKE","1"],["hostname","IS","b"]`: "!attribute named",
	} {
		r := newRig(t)
		r.agent("a").Attributes = []core.Attribute{{Name: "rack", Value: "r1"}}
		r.put(`{"id":"/web","constraints":[` + constraints + `]}`)
		r.offer("a")
		r.wait(2 * time.Second)
		r.wantDiagnosis(want, "[Edit placement]")
	}
}

func TestDiagnosisOfCommandThatExits(t *testing.T) {
	for command, want := range map[string]string{
		"sleep 100 &":             "Remove the &",
		"nohup serve & echo done": "Remove the &",
		"one & two & wait":        "Use a job",
		"one && two 2>&1":         "Use a job",
		"curl 'http://h/?a&b'":    "Use a job",
	} {
		r := newRig(t)
		r.put(`{"id":"/web","backoffSeconds":20,"cmd":"` + command + `"}`)
		r.status(r.launchAndRun("/web", "a")[0], "TASK_FINISHED")
		r.wantDiagnosis(want)
	}
}

func TestRollbackIsAdvisedOnlyAfterEvidenceOfAFailure(t *testing.T) {
	for cause, isFailure := range map[string]bool{"connection refused": false, "503 Service Unavailable": false, "404 Not Found": true} {
		r := newRig(t)
		r.deployRunning(`{"id":"/web"}`)
		r.wait(time.Minute)
		r.put(`{"id":"/web","healthChecks":[{"protocol":"HTTP","port":80,"gracePeriodSeconds":300,"maxConsecutiveFailures":3}]}`)
		id := slices.Collect(r.m.state.WaitingOf("/web"))[0].ID
		r.launchAndRun("/web", "b")
		r.wait(20 * time.Second)
		r.probe(id, ProbeFailed, cause)
		d := r.explain("/web").Diagnosis
		if d.HasProblem != isFailure || (d.FindAdvice(core.AdviceRollback) != nil) != isFailure {
			t.Errorf("diagnosis after %q = %+v, want a problem and a rollback: %t", cause, d, isFailure)
		}
	}
}

func TestNoRollbackIsAdvisedWhileReturningToTheStableVersion(t *testing.T) {
	r, _ := newReleaseRig(t, 1)
	r.put(`{"id":"/web","cmd":"stable"}`)
	r.converge("a", "/web")
	r.wait(time.Minute)
	res, _ := r.force(`{"id":"/web","cmd":"sick","healthChecks":[{}],
		"upgradeStrategy":{"minimumHealthCapacity":0,"maximumOverCapacity":0}}`)
	r.converge("a", "/web")
	r.mustRequest(CancelDeployment{ID: res.Deployment})
	r.wantDefinition("/web", "stable x1")
	id := slices.Collect(r.m.state.WaitingOf("/web"))[0].ID
	r.launchAndRun("/web", "b")
	r.status(id, "TASK_FAILED")
	r.wantDiagnosis("!Roll back to")
}
