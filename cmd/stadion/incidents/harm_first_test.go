package incidents

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"stadion/core"
	"stadion/marathonapi/types"
)

// visitedShop is an app with one instance on each of two agents, in a simulation.
type visitedShop struct {
	*simulation
	id string
}

func newVisitedShop(t *testing.T) visitedShop {
	row := &Row{Name: "shop"}
	s := visitedShop{newSimulation(t, row), row.Group() + "/web"}
	s.deploy("1")
	s.visitFor(15 * time.Minute)
	return s
}

func (s visitedShop) deploy(release string, flags ...string) {
	definition := fmt.Sprintf(`{"id": %q, "cmd": "exec shop", "instances": 2, "env": {%q: %q}, "constraints": [["hostname", "UNIQUE"]],
		"labels": {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": %q}}`, s.id, ReleaseVariable, release, Host(s.id))
	s.must(definition, append([]string{"deploy", "-", "--yes"}, flags...)...)
}

func (s visitedShop) must(stdin string, args ...string) string {
	output, code := s.Run(stdin, args...)
	if code != 0 {
		s.t.Fatalf("stadion %s exits with %d: %s", args, code, output)
	}
	return output
}

func (s visitedShop) visitFor(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(time.Second) {
		s.Send(s.id, Request{Path: "/", Patience: time.Minute}, func() {})
	}
}

func TestHarmPrecedesAWaitingInstanceAndACanary(t *testing.T) {
	harms := map[types.ProblemKind]func(visitedShop){
		types.ProblemGatewayOutage: func(s visitedShop) { s.Cause(CertificateExpires, "") },
		types.ProblemRequests:      func(s visitedShop) { s.SetScript(s.id, Script{Fault: Behavior{FailPercent: 100}, Since: time.Now()}) },
	}
	others := map[core.Status]func(visitedShop){
		core.StatusWaiting: func(s visitedShop) { s.must("", "scale", s.id, "4", "--yes", "--wait=false") },
		core.StatusCanary:  func(s visitedShop) { s.deploy("2", "--canary", "1", "--rollback=false") },
	}

	for kind, harm := range harms {
		for status, addOther := range others {
			t.Run(string(kind)+"/"+string(status), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := newVisitedShop(t)
					addOther(s)
					s.visitFor(time.Minute)
					harm(s)
					s.visitFor(2 * time.Minute)
					s.requireHarmFirst(kind, status)
				})
			})
		}
	}
}

func (s visitedShop) requireHarmFirst(kind types.ProblemKind, other core.Status) {
	var d types.StatusDetail
	if err := json.Unmarshal([]byte(s.Get("/v2/status/apps"+s.id)), &d); err != nil {
		s.t.Fatal(err)
	}
	if len(d.Problems) != 2 || d.Problems[0].Kind != kind || d.Problems[1].Status != other {
		s.t.Fatalf("the problems are %+v, want the kind %s and then the status %s", d.Problems, kind, other)
	}

	harm, wait := d.Problems[0].Message, d.Problems[1].Message
	if d.Status != core.StatusUnhealthy || d.Diagnosis.Sentence != harm || d.DisplacedDiagnosis.Sentence != wait {
		s.t.Errorf("the status is %s, and the diagnoses are %+v and %+v", d.Status, d.Diagnosis, d.DisplacedDiagnosis)
	}

	list, why := s.must("", "list", "is:unhealthy"), s.must("", "why", s.id)
	if !strings.Contains(list, s.id) || !strings.Contains(why, wait) {
		s.t.Errorf("a view omits a problem:\n%s\n%s", list, why)
	}
	for _, output := range []string{list, why} {
		if other == core.StatusCanary && !strings.Contains(output, "promote "+s.id) {
			s.t.Errorf("the promotion is not offered:\n%s", output)
		}
	}
}

func TestWhyBeginsWithTheHarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newVisitedShop(t)
		s.must(`{"id": "/archive", "cmd": "sleep", "mem": 99000}`, "deploy", "-", "--yes", "--wait=false", "--rollback=false")
		s.SetScript(s.id, Script{Fault: Behavior{FailPercent: 100}, Since: time.Now()})
		s.visitFor(time.Minute)

		why := s.must("", "why")
		if harm, wait := strings.Index(why, s.id), strings.Index(why, "/archive"); harm < 0 || wait < harm {
			t.Errorf("stadion why does not begin with the app that fails its requests:\n%s", why)
		}
	})
}

func TestAlertNamesTheReleaseAndTheRollback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newVisitedShop(t)
		s.SetScript(s.id, Script{Fault: Behavior{FailPercent: 100}, Since: time.Now(), Only: Task{Release: "2"}})
		s.deploy("2", "--rollback=false", "--wait=false")
		s.visitFor(8 * time.Minute)

		messages := fmt.Sprint(s.Messages(""))
		for _, text := range []string{"Just before: " + s.id + " was ", "Roll back to v1: stadion rollback " + s.id + " v1"} {
			if !strings.Contains(messages, text) {
				t.Errorf("the messages lack %q: %s", text, messages)
			}
		}
	})
}

func TestTypoInAHostIsMentioned(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newVisitedShop(t)
		s.visitFor(time.Minute)

		const note = "has visitors, but replaces its route"
		for hosts, isWanted := range map[string]bool{"shpo.example": true, Host(s.id) + ",new.example": false} {
			output := s.must("", "set", s.id, "labels.HAPROXY_0_VHOST="+hosts, "--dry-run")
			if strings.Contains(output, note) != isWanted {
				t.Errorf("with the hosts %s, want the note %t:\n%s", hosts, isWanted, output)
			}
		}
	})
}

func TestAgentShowsTheStatusOfItsInstances(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newVisitedShop(t)
		s.must("", "scale", s.id, "3", "--yes")
		s.SetScript(s.id, Script{Fault: Behavior{FailPercent: 100}, Since: time.Now(), Only: Task{Host: "10.0.0.1"}})
		s.visitFor(3 * time.Minute)

		for host, want := range map[string]string{"10.0.0.1": "1 Unhealthy", "10.0.0.2": "1 Running"} {
			if output := s.must("", "agent", "show", host); !strings.Contains(output, want) {
				t.Errorf("the agent %s lacks %q:\n%s", host, want, output)
			}
		}
		if page := plainText(s.Get("/ui/agents")); strings.Count(page, "unhealthy instance") != 1 {
			t.Errorf("the list of agents does not show the one with an unhealthy instance:\n%s", page)
		}
	})
}

func TestDrainSuggestsNoKillIfTheReplacementCrashes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := visitedShop{newSimulation(t, &Row{}), "/shop/web"}
		s.must("", "agent", "drain", "10.0.0.2", "--yes")
		s.must(`{"id": "/shop/web", "cmd": "exec shop", "constraints": [["hostname", "LIKE", "10.0.0.[12]"]],
			"env": {"RELEASE": "1"}, "healthChecks": [{"protocol": "HTTP", "path": "/health", "intervalSeconds": 5}]}`, "deploy", "-", "--yes")
		s.must("", "agent", "drain", "10.0.0.2", "--end")
		s.SetScript(s.id, Script{Fault: Behavior{CrashAfter: time.Millisecond}, Since: time.Now(), Only: Task{Host: "10.0.0.2"}})

		output, code := s.Run("", "agent", "drain", "10.0.0.1", "--yes", "--timeout", "1m")
		if code == 0 || strings.Contains(output, "task kill") {
			t.Errorf("the drain exits with %d, want a timeout without advice to kill the only instance that works:\n%s", code, output)
		}
	})
}

func TestFailingRequestsAreNotCalledAvailable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const available = "The old version is still available."
		s := newVisitedShop(t)
		s.must("", "set", s.id, "mem=99000", "--yes", "--wait=false", "--rollback=false")
		s.visitFor(time.Minute)
		if why := s.must("", "why", s.id); !strings.Contains(why, available) {
			t.Fatalf("stadion why does not say that the old version serves its requests:\n%s", why)
		}

		s.SetScript(s.id, Script{Fault: Behavior{FailPercent: 100}, Since: time.Now()})
		s.visitFor(2 * time.Minute)
		for _, view := range []string{s.must("", "why", s.id), s.Get("/v2/status/apps" + s.id)} {
			if strings.Contains(view, available) || !strings.Contains(view, "The new version is not ready yet.") {
				t.Errorf("want the state of the new version, and no claim about the old one:\n%s", view)
			}
		}
	})
}

// Each launch of v2 leaks from its start, so only the time for which v1 has run says whether a rollback can help.
func TestLeakPointsToTheReleaseOnlyIfTheEarlierVersionHasLasted(t *testing.T) {
	for firstRun, isBlamed := range map[time.Duration]bool{0: false, 10 * time.Minute: true} {
		synctest.Test(t, func(t *testing.T) {
			row := &Row{Name: "shop"}
			s := visitedShop{newSimulation(t, row), row.Group() + "/web"}
			s.deploy("1")
			time.Sleep(firstRun)

			s.SetScript(s.id, Script{Fault: Behavior{CrashAfter: 4 * time.Minute, IsOutOfMemory: true}, Since: time.Now()})
			s.deploy("2")
			time.Sleep(15 * time.Minute)

			if why := s.must("", "why", s.id); !strings.Contains(why, "memory limit") || strings.Contains(why, "Roll back") != isBlamed {
				t.Errorf("after %v of v1, want the memory limit, and a rollback %t:\n%s", firstRun, isBlamed, why)
			}
		})
	}
}
