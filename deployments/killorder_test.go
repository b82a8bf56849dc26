package deployments

import (
	"slices"
	"testing"

	"stadion/core"
)

func TestUnhealthyInstancesDoNotUseTheKillBudget(t *testing.T) {
	k := newCluster(upgrade(2, 1, 1))
	k.addMany(2, 1, core.Running)
	sick := k.add(1, core.Running)
	k.unhealthy[sick.ID] = true
	k.add(2, core.Scheduled)

	d := Next(core.Action{Kind: core.ActionRestart}, k.view())
	if !slices.Equal(d.Stop, []core.InstanceID{sick.ID}) {
		t.Errorf("stops = %v, want only %s", d.Stop, sick.ID)
	}
}

func TestInstanceThatNeverServedYieldsItsRoom(t *testing.T) {
	for name, c := range map[string]struct {
		waitedMs  core.Timestamp
		hasServed bool
		new       core.Condition
		wantStops int
	}{
		"no room":                  {roomTimeoutMs, false, core.Scheduled, 1},
		"an offer may still come":  {roomTimeoutMs - 1, false, core.Scheduled, 0},
		"the instance has served":  {roomTimeoutMs, true, core.Scheduled, 0},
		"the new instance crashed": {roomTimeoutMs, false, core.Failed, 0},
	} {
		k := newCluster(upgrade(1, 1, 1))
		k.timed = true
		sick := k.add(1, core.Running)
		sick.WasAvailable = c.hasServed
		k.unhealthy[sick.ID] = true
		k.add(2, c.new)
		k.now += c.waitedMs
		d := Next(core.Action{Kind: core.ActionRestart}, k.view())
		if len(d.Stop) != c.wantStops {
			t.Errorf("%s: stops = %v, want %d", name, d.Stop, c.wantStops)
		}
	}
}

func TestScaleCheckKeepsAnExitedInstanceThatHasServed(t *testing.T) {
	k := newCluster(upgrade(1, 1, 1))
	k.add(1, core.Failed).WasAvailable = true
	sick := k.add(2, core.Running)
	k.unhealthy[sick.ID] = true
	d := ScaleCheck(1, k.view())
	if !slices.Equal(d.Stop, []core.InstanceID{sick.ID}) {
		t.Errorf("stops = %v, want only %s", d.Stop, sick.ID)
	}
}

func TestScaleCheckKeepsAStableInstanceThatIsGettingReady(t *testing.T) {
	for _, isStable := range []bool{true, false} {
		k := newCluster(upgrade(1, 1, 1))
		exited := k.add(1, core.Failed)
		exited.WasAvailable = true
		unready := k.add(2, core.Running)
		k.unready[unready.ID] = true
		v := k.view()
		v.Stable = k.target
		v.IsStable = func(i *core.Instance) bool { return i == exited || isStable }

		want := unready.ID
		if isStable {
			want = exited.ID
		}
		if d := ScaleCheck(1, v); !slices.Equal(d.Stop, []core.InstanceID{want}) {
			t.Errorf("stable %t: stops = %v, want only %s", isStable, d.Stop, want)
		}
	}
}
