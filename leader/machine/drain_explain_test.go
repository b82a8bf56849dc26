package machine

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/status/explain"
	"stadion/offers"
)

// The matcher counts drains and maintenance as unmet constraints, but the diagnosis must name the real cause.
func TestDiagnosisNamesAgentsOutOfService(t *testing.T) {
	const onRackA, onRackZ = `,"constraints":[["rack","IS","a"]]`, `,"constraints":[["rack","IS","z"]]`
	for _, c := range []struct {
		name, fields           string
		drained, inMaintenance string // one letter for each of the agents a, b and c
		sentence, details      string
	}{
		{"only matching agent is drained", onRackA, "a", "",
			"Agent a is drained, and no other agent has rack a (waiting for 2 s).",
			"[{all agents 3} {with rack a 1} {not drained or in maintenance 0}]"},
		{"other agent is drained too", onRackA, "ab", "",
			"Agent a is drained, and no other agent has rack a (waiting for 2 s).", "{a is drained}"},
		{"only matching agent is in maintenance", onRackA, "", "a",
			"Agent a is in maintenance, and no other agent has rack a (waiting for 2 s).", "{a is in maintenance}"},
		{"no agent matches", onRackZ, "a", "",
			"None of the 3 agents has rack z (waiting for 2 s).", "[{all agents 3} {with rack z 0}]"},
		{"all agents are drained", "", "abc", "",
			"Agents a, b, c are drained (waiting for 2 s).", "[{all agents 3} {not drained or in maintenance 0}]"},
		{"drains and maintenance", "", "ab", "c",
			"Agents a, b, c are drained or in maintenance (waiting for 2 s).", "{c is in maintenance}"},
		{"other agents are too small", `,"cpus":100`, "a", "",
			"No otherwise suitable agent has 100 free CPUs (waiting for 2 s). Agent a is drained.",
			"[{all agents 3} {not drained or in maintenance 2} {with 100 free CPUs 0}]"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t)
			r.put(`{"id":"/web"` + c.fields + `}`)
			for _, name := range []string{"a", "b", "c"} {
				r.agent(name).Attributes = []core.Attribute{{Name: "rack", Value: name}}
				if strings.Contains(c.drained, name) {
					r.mustRequest(BeginDrain{Drain: core.Drain{AgentID: r.agent(name).ID}})
				}
				o := r.offerOf(name)
				if strings.Contains(c.inMaintenance, name) {
					o.Unavailability = &offers.Unavailability{Start: r.now - 1000}
				}
				r.sendOffers(o)
			}
			r.wait(2 * time.Second)
			d := r.explain("/web").Diagnosis
			details := fmt.Sprint(d.Funnel, d.Nearest)
			if !strings.HasPrefix(d.Sentence, c.sentence) || !strings.Contains(details, c.details) {
				t.Errorf("Explain() = %q with %s, want %q with %s", d.Sentence, details, c.sentence, c.details)
			}
			spec, _ := r.m.state.Spec("/web")
			if got := explain.Summarize(&r.m.state.View, r.cfg.Offers, spec, r.now, nil).Diagnosis.Sentence; got != c.sentence {
				t.Errorf("Summarize() = %q, want %q", got, c.sentence)
			}
		})
	}
}

// An agent that was drained in Mesos sends no offers, but its volumes are intact and must not be wiped.
func TestExplainVolumesOnAgentDrainedInMesos(t *testing.T) {
	r := newRig(t)
	r.status(r.resident(db), "TASK_KILLED", reason("AGENT_DRAINING"))
	r.crash()
	r.m.confirmMaster(r.m.connections[0])
	r.wait(20 * time.Second)
	e := r.explain("/db")
	if !strings.Contains(e.Diagnosis.Sentence, "agent a, which was drained") || strings.Contains(e.Text, "wipe") ||
		len(e.Diagnosis.Advice) != 1 || e.Diagnosis.Advice[0].Label != "Show a" {
		t.Errorf("text = %q, diagnosis = %+v, want the drain and no advice to wipe", e.Text, e.Diagnosis)
	}
}

// The survey of the agents may lag behind a drain, or the master may forbid it. The task's last status still shows the drain.
func TestExplainResizeOnAgentDrainedInMesos(t *testing.T) {
	r := newResizeRig(t, 1024)
	r.put(dbWithMem(256))
	r.status(r.id, "TASK_KILLED", reason("AGENT_DRAINING"))
	r.wait(time.Minute)

	if text := r.explain("/db").Text; !strings.Contains(text, "drained") || strings.Contains(text, "smaller size") {
		t.Errorf("text = %q, want the drain and no advice to choose a smaller size", text)
	}
}
