package machine

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"stadion/core"
	"stadion/deployments"
	"stadion/leader/observed"
)

// TestDryRunPredictsTheChange checks that a dry run predicts the steps of any change and the instances that it first starts
// and stops. The cases include unhealthy instances (D-01, D-08), instances left by an abandoned rollout (D-58),
// GROUP_BY, and requested kills.
func TestDryRunPredictsTheChange(t *testing.T) {
	kinds := map[string]int{}
	rapid.Check(t, func(rt *rapid.T) {
		r := newRig(t)
		text := func(n int, cmd string) string {
			return fmt.Sprintf(`{"id":"/web","cmd":"%s","instances":%d,"upgradeStrategy":{"minimumHealthCapacity":%v,"maximumOverCapacity":%v}%s%s}`, cmd, n,
				rapid.SampledFrom([]float64{0, 0.5, 1}).Draw(rt, "minimum"),
				rapid.SampledFrom([]float64{0, 0.5, 1}).Draw(rt, "over"),
				rapid.SampledFrom([]string{"", `,"killSelection":"OLDEST_FIRST"`}).Draw(rt, "selection"),
				rapid.SampledFrom([]string{"", `,"healthChecks":[{"gracePeriodSeconds":0,"maxConsecutiveFailures":9}]`,
					`,"constraints":[["hostname","GROUP_BY"]]`}).Draw(rt, "more"))
		}
		r.put(text(rapid.IntRange(0, 6).Draw(rt, "n"), "one"))
		for _, agent := range []string{"a", "b"} {
			r.offer(agent, ampleResources()...)
			for _, id := range r.ids("/web") {
				if r.get(id).Condition != core.Provisioned {
					continue
				}
				r.now++
				if r.status(id, "TASK_RUNNING"); rapid.IntRange(0, 3).Draw(rt, "sick") > 0 {
					r.probe(id, ProbeHealthy)
				}
			}
		}
		// A canceled deployment's surplus instances stay until the next scale check, which abandon runs at once.
		abandon := func(deployment string) {
			r.mustRequest(CancelDeployment{ID: deployment, Force: true})
			clear(r.m.specs.surplusKeptUntil)
			r.m.markDirty("/web")
			r.do(Tick{})
		}
		if d, ok := r.m.state.DeploymentOf("/web"); ok {
			abandon(d.ID)
		}
		if rapid.Bool().Draw(rt, "half done") {
			res, _ := r.force(text(3, "two"))
			abandon(res.Deployment)
		}
		var ch core.Change
		ch.Force = true
		switch kind := rapid.SampledFrom([]string{"scale", "change", "restart", "remove", "kill and scale"}).Draw(rt,
			"change"); kind {
		case "scale", "kill and scale":
			s, _ := r.m.state.Spec("/web")
			ch.Put = []core.RunSpec{s.WithInstances(rapid.IntRange(0, 7).Draw(rt, "to"))}
			for _, id := range r.ids("/web") {
				if kind != "scale" && rapid.Bool().Draw(rt, "named") {
					ch.KillRequested = append(ch.KillRequested, id)
				}
			}
		case "change":
			ch.Put = []core.RunSpec{testApp(t, text(rapid.IntRange(0, 7).Draw(rt, "to"), "three"))}
		case "restart":
			ch.Restart = []core.PathID{"/web"}
		case "remove":
			ch.Remove = []core.PathID{"/web"}
		}
		u, err := deployments.Prepare(&r.m.state.View, ch, r.m.state.TreeVersion()+1, r.cfg.Plan)
		if err != nil {
			rt.Fatal(err)
		}
		p, err := deployments.DryRun(&r.m.state.View, u, func(id core.PathID, target core.RunSpec) *deployments.SpecView {
			return observed.SpecView(&r.m.state.View, id, target, ch.KillRequested)
		})
		if err != nil {
			rt.Fatal(err)
		}
		before := map[core.InstanceID]bool{}
		for i := range r.m.state.InstancesOf("/web") {
			before[i.ID] = i.Goal == core.GoalRunning
		}
		_, b := r.change(ch)
		var said, done []string
		for _, s := range p.Specs {
			for _, id := range s.FirstDecision.Stop {
				said = append(said, string(id))
			}
		}
		started := 0
		for i := range r.m.state.InstancesOf("/web") {
			if _, was := before[i.ID]; !was {
				started++
			}
		}
		for id, ran := range before {
			if i, there := r.m.state.Instance(id); ran && (!there || i.Goal != core.GoalRunning) {
				done = append(done, string(id))
			}
		}
		slices.Sort(said)
		slices.Sort(done)
		start := 0
		for _, s := range p.Specs {
			start += s.FirstDecision.Start
			kinds[string(s.Action)]++
		}
		if !slices.Equal(said, done) || start != started {
			rt.Fatalf("dry run: start %d, stop %v\nactual: start %d, stop %v", start, said, started, done)
		}
		if len(p.Steps) > 0 {
			if want, got := fmt.Sprint(core.WireSteps(p.Steps)[0]), firstStep(b); !strings.HasSuffix(got, want) {
				rt.Fatalf("the dry run planned %s, but the deployment ran %s", want, got)
			}
		}
	})
	for _, k := range []core.ActionKind{core.ActionScale, core.ActionRestart, core.ActionStop} {
		if kinds[string(k)] == 0 {
			t.Errorf("no %s among %v", k, kinds)
		}
	}
}

func firstStep(b *Batch) string {
	for _, n := range b.Events {
		if x, ok := n.Body.(core.DeploymentStep); ok {
			return fmt.Sprint(x.CurrentStep)
		}
	}
	return ""
}
