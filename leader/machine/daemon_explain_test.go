package machine

import (
	"strings"
	"testing"
)

// The diagnosis of a daemon counts its agents, not the field instances.
func TestDaemonDiagnosisCountsAgents(t *testing.T) {
	c := withRunningDaemon(t, 3, "")
	c.deploy(daemonApp(`,"cmd":"v2","mem":2048`))
	c.run(20)
	if e, want := c.explainDaemon(), "Running on 2 of 3 agents."; e.Instances != 3 || e.Diagnosis.Headline != want {
		t.Errorf("Explain() = %d instances and %q, want 3 and %q", e.Instances, e.Diagnosis.Headline, want)
	}
}

// An inactive instance of a daemon gets no replacement, so the explanation must not announce a launch.
func TestExplainDaemonWithInactiveInstance(t *testing.T) {
	c := withRunningDaemon(t, 2, `,"unreachableStrategy":{"inactiveAfterSeconds":10,"expungeAfterSeconds":100}`)
	c.leave("a2")
	c.report(c.instanceOn("a2").ID, "TASK_UNREACHABLE")
	c.run(50)
	const want = "1 of 2 instances are on unreachable agents"
	if e := c.explainDaemon(); e.WaitingFor != "agent" || !strings.Contains(e.Text, want) {
		t.Errorf("Explain() = %s: %q, want agent: %q", e.WaitingFor, e.Text, want)
	}
}

// An agent without room has no canary.
func TestDaemonCanaryCountOmitsFullAgents(t *testing.T) {
	c := newDaemonCluster(t, 2)
	c.deploy(daemonApp(""))
	c.run(10)
	c.join(64)
	c.deploy(daemonApp(`,"cmd":"v2","labels":{"STADION_CANARY":"1"}`))
	c.run(20)
	if got, want := c.explainDaemon().Diagnosis.Sentence, "1 canary instance is ready to promote."; got != want {
		t.Errorf("Diagnosis.Sentence = %q, want %q", got, want)
	}
}
