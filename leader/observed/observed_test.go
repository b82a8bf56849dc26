package observed

import (
	"slices"
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
)

// A dry run decides with SpecView alone. Like the scheduler, it must keep an instance that is getting ready instead of one that has
// exited, but only if its version is stable.
func TestKillOrderOfDryRun(t *testing.T) {
	const (
		unready core.InstanceID = "web.instance-11111111-2222-3333-4444-000000000001"
		exited  core.InstanceID = "web.instance-11111111-2222-3333-4444-000000000002"
	)

	for isStable, want := range map[bool]core.InstanceID{false: unready, true: exited} {
		st := state.New()
		app := &core.App{ID: "/web", Version: 1, Instances: 2}
		st.PutSpec(app)
		if isStable {
			st.PutStable(app.ID, core.StableVersions{Stable: 1})
		}
		st.PutInstance(&core.Instance{ID: unready, Spec: app.ID, Version: 1, Goal: core.GoalRunning, Condition: core.Running,
			AwaitsPorts: true, Agent: &core.AgentInfo{}, Tasks: []core.Task{{Condition: core.Running}}})
		st.PutInstance(&core.Instance{ID: exited, Spec: app.ID, Version: 1, Goal: core.GoalRunning, Condition: core.Scheduled,
			WasAvailable: true})

		view := SpecView(&st.View, app.ID, app.WithInstances(1), nil)
		got := deployments.Next(core.Action{Kind: core.ActionScale, Spec: app.ID}, view).Stop
		if !slices.Equal(got, []core.InstanceID{want}) {
			t.Errorf("with isStable = %t, Stop = %v, want %s", isStable, got, want)
		}
	}
}
