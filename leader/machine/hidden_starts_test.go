package machine

import (
	"slices"
	"testing"
	"time"

	"stadion/core"
)

// upgradeCheckedApp upgrades a routed app with a health check. It returns the old instance, and the new one, which is not healthy yet.
func (r *rig) upgradeCheckedApp() (old, started core.InstanceID) {
	const check = `"healthChecks":[{"protocol":"MESOS_HTTP","gracePeriodSeconds":300}]`
	old = r.deployRunning(routedApp("v1", 1, check))[0]
	if r.get(old).IsStartHidden {
		r.t.Error("the first instance of an app is hidden")
	}
	r.status(old, "TASK_RUNNING", health(core.Healthy))

	r.put(routedApp("v2", 1, check))
	r.launchAndRun("/web", "b")
	return old, r.launchedOnAgent("b")[0]
}

func TestHiddenStartEnds(t *testing.T) {
	for name, end := range map[string]func(r *rig, old, started core.InstanceID) *Batch{
		"healthy": func(r *rig, _, started core.InstanceID) *Batch {
			return r.status(started, "TASK_RUNNING", health(core.Healthy))
		},
		"no other serves": func(r *rig, old, _ core.InstanceID) *Batch { return r.status(old, "TASK_FAILED") },
		"time limit":      func(r *rig, _, _ core.InstanceID) *Batch { return r.wait(maxHiddenStart / 2) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, withDefaultKillDelay)
			old, started := r.upgradeCheckedApp()
			r.wait(maxHiddenStart / 2)
			r.crash()
			if !r.get(started).IsStartHidden {
				t.Fatal("a new instance that is not healthy is shown to load balancers")
			}

			published := publishedStates(end(r, old, started))
			if r.get(started).IsStartHidden || !slices.Contains(published, core.TaskRunning) {
				t.Errorf("hidden = %t after the states %v, want a published TASK_RUNNING", r.get(started).IsStartHidden, published)
			}
		})
	}
}

func TestStartIsNotHiddenWithoutKillDelay(t *testing.T) {
	r := newRig(t, func(c *Config) { c.KillDelayMs, c.IsKillDelaySet = 0, true })
	_, started := r.upgradeCheckedApp()
	r.wait(time.Second)
	if r.get(started).IsStartHidden {
		t.Error("a new instance is hidden although the kill delay is off")
	}
}

func TestCanaryIsHiddenWhileItsWeightIsZero(t *testing.T) {
	r := newRig(t)
	old := r.deployRunning(`{"id":"/web","cmd":"old"}`)
	res, _ := r.put(`{"id":"/web","cmd":"new","labels":{"STADION_CANARY":"1","STADION_CANARY_WEIGHT":"0"}}`)
	r.converge("b", "/web")
	r.wait(2 * maxHiddenStart)
	canary := r.otherInstances("/web", old)[0]
	if !r.get(canary).IsStartHidden || r.get(old[0]).IsStartHidden {
		t.Fatalf("hidden = %t for the canary and %t for the old instance", r.get(canary).IsStartHidden, r.get(old[0]).IsStartHidden)
	}

	for _, step := range []struct {
		command  Command
		isHidden bool
	}{
		{SetCanaryWeight{ID: res.Deployment, Percent: 100}, false},
		{SetCanaryWeight{ID: res.Deployment, Percent: 0}, true},
		{Promote{ID: res.Deployment}, false},
	} {
		_, b, err := r.request(step.command)
		isPublished := slices.Contains(publishedStates(b), core.TaskRunning)
		if got := r.get(canary).IsStartHidden; err != nil || got != step.isHidden || !isPublished {
			t.Errorf("after %+v: hidden = %t, published = %t, error %v", step.command, got, isPublished, err)
		}
	}
}
