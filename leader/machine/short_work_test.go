package machine

import (
	"maps"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/core/state"
	"stadion/leader/jobrunner"
	"stadion/marathonapi/status/explain"
	"stadion/offers"
)

const batchJob core.JobKey = "metronome/report"

func withShortWorkAgents(c *Config) {
	c.Offers.ShortWorkAgents = offers.ShortWorkAgents{Name: "pool", Value: "batch"}
}

// offerTogether sends one event with an offer from each agent. Agents whose names start with "batch" are dedicated.
func (r *rig) offerTogether(agents ...string) *Batch {
	var list []offers.Offer
	for _, name := range agents {
		if strings.HasPrefix(name, "batch") {
			r.agent(name).Attributes = []core.Attribute{{Name: "pool", Value: "batch"}}
		}
		list = append(list, r.offerOf(name))
	}
	return r.do(EngineEvent{Event: offers.ResourceOffers{Offers: list}})
}

// startBatchRuns defines batchJob and starts n runs of it.
func (r *rig) startBatchRuns(n int, labels map[string]string) {
	job := &core.Job{Key: batchJob, Definition: []byte("{}"),
		Task: &core.JobTask{Cmd: new("work"), CPUs: 1, Mem: 128, Labels: labels, Retry: core.Retry{MaxAttempts: 1}}}
	edit := jobrunner.EditJobs(func(*state.View, core.Timestamp) (jobrunner.JobChange, error) {
		return jobrunner.JobChange{Put: []*core.Job{job}}, nil
	})
	r.mustRequest(JobCommand{Command: edit})
	for range n {
		r.mustRequest(JobCommand{Command: jobrunner.StartRun{Job: batchJob}})
	}
}

// checkLaunchedByHost compares the number of launched runs, or of other instances, on each host.
func (r *rig) checkLaunchedByHost(areRuns bool, want map[string]int) {
	r.t.Helper()
	got := map[string]int{}
	for i := range r.m.state.Instances() {
		if i.IsLaunched() && i.Spec.IsRun() == areRuns {
			got[i.Agent.Host]++
		}
	}
	if !maps.Equal(got, want) {
		r.t.Errorf("launched instances by host (runs: %v) = %v, want %v", areRuns, got, want)
	}
}

// Runs use only dedicated agents and apps use only the others, even if both have the same requirements.
func TestShortWorkIsSeparated(t *testing.T) {
	for _, order := range [][]string{{"batch1", "general"}, {"general", "batch1"}} {
		r := newRig(t, withShortWorkAgents)
		r.put(`{"id":"/web","instances":2,"cpus":1,"mem":128,"portDefinitions":[]}`)
		r.change(core.Change{Put: []core.RunSpec{testPod(t, `{"id":"/pod","containers":[{"name":"c"}]}`)}})
		r.startBatchRuns(2, nil)
		for _, agent := range order {
			r.offerTogether(agent)
		}
		r.checkLaunchedByHost(true, map[string]int{"batch1": 2})
		r.checkLaunchedByHost(false, map[string]int{"general": 3})
	}
}

// Without the flag, the attribute has no effect and runs take the first offer.
func TestShortWorkIsOffByDefault(t *testing.T) {
	r := newRig(t)
	r.put(`{"id":"/web"}`)
	r.offerTogether("batch1")
	r.startBatchRuns(1, nil)
	r.offerTogether("second")
	r.startBatchRuns(1, nil)
	r.offerTogether("first", "second")
	r.checkLaunchedByHost(false, map[string]int{"batch1": 1})
	r.checkLaunchedByHost(true, map[string]int{"first": 1, "second": 1})
}

// A run without a strategy joins the other runs, also after a failover. Finished runs attract nothing.
func TestRunsPreferAgentsWithRuns(t *testing.T) {
	r := newRig(t, withShortWorkAgents)
	r.startBatchRuns(1, nil)
	r.offerTogether("batch2")
	r.crash()
	r.startBatchRuns(2, nil)
	r.offerTogether("batch1", "batch2")
	r.checkLaunchedByHost(true, map[string]int{"batch2": 3})

	for i := range r.m.state.Snapshot(0, 0, r.now).Instances() {
		r.status(i.ID, "TASK_FINISHED")
	}
	r.startBatchRuns(1, nil)
	r.offerTogether("batch1", "batch2")
	r.checkLaunchedByHost(true, map[string]int{"batch1": 1})

	r.startBatchRuns(1, map[string]string{offers.LabelPlacement: offers.PlaceFirst})
	r.offerTogether("batch2", "batch1")
	r.checkLaunchedByHost(true, map[string]int{"batch1": 1, "batch2": 1})
}

// The rejection counts as UnfulfilledConstraint in Marathon's summaries, and explain names the real cause.
func TestExplainNamesDedicatedAgents(t *testing.T) {
	for _, c := range []struct{ name, app, agent, text, sentence string }{
		{"app", `{"id":"/web"}`, "batch1", "batch1: it is dedicated to jobs (--short_work_agents pool:batch)",
			"No agent has room for apps (agents with pool:batch are dedicated to jobs)"},
		{"app with a constraint", `{"id":"/web","constraints":[["rack","IS","r1"]]}`, "batch1",
			"pool:batch); also remove the constraint", "rack r1 and room for apps"},
		{"run", "", "general", "general: it is not dedicated to jobs (--short_work_agents pool:batch)",
			"the attribute pool:batch"},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t, withShortWorkAgents)
			if c.app == "" {
				r.startBatchRuns(1, nil)
			} else {
				r.put(c.app)
			}
			r.offerTogether(c.agent)
			r.wait(time.Minute)
			var spec core.RunSpec
			for i := range r.m.state.Instances() {
				spec, _ = r.m.state.SpecOf(i)
			}
			e := explain.Explain(&r.m.state.View, r.cfg.Offers, spec, r.now, nil)
			if !strings.Contains(e.Text, c.text) || !strings.Contains(e.Diagnosis.Sentence, c.sentence) {
				t.Errorf("Explain = %q and %q, want %q and %q", e.Text, e.Diagnosis.Sentence, c.text, c.sentence)
			}
			if len(e.Funnel) != 10 || e.Funnel[offers.UnfulfilledConstraint].Declined != 1 {
				t.Errorf("Funnel = %v, want Marathon's ten rows with one UnfulfilledConstraint", e.Funnel)
			}
		})
	}
}
