package machine

import (
	"testing"
	"time"

	"stadion/core"
)

func withKillDelay(c *Config) { c.KillDelayMs = 200 }

// TestKillDelay checks T-02: every kill of a running task is announced, and it is delayed only if that can help.
func TestKillDelay(t *testing.T) {
	const web = `{"id":"/web"}`
	outlastStart := func(r *rig, _ core.InstanceID) { r.wait(ms(assumeSubscribersMs)) }
	for _, c := range []struct {
		name, app string
		prepare   func(*rig, core.InstanceID)
		want      time.Duration
	}{
		{name: "start of a term", app: web, want: 200 * time.Millisecond},
		{name: "no subscriber", app: web, prepare: outlastStart},
		{name: "subscriber", app: web, want: 200 * time.Millisecond, prepare: func(r *rig, id core.InstanceID) {
			outlastStart(r, id)
			r.do(StoppingSubscribers{ArePresent: true})
		}},
		{name: "label", app: `{"id":"/web","labels":{"STADION_KILL_DELAY_SECONDS":"7"}}`, want: 7 * time.Second},
		{name: "label of 0", app: `{"id":"/web","labels":{"STADION_KILL_DELAY_SECONDS":"0"}}`},
		{name: "not healthy yet", app: `{"id":"/web","healthChecks":[{"gracePeriodSeconds":300}]}`},
		{name: "no ports", app: `{"id":"/web","portDefinitions":[]}`},
		{name: "unhealthy", app: `{"id":"/web","healthChecks":[{"protocol":"MESOS_HTTP"}]}`, prepare: func(r *rig, id core.InstanceID) {
			r.status(id, "TASK_RUNNING", health(core.Unhealthy))
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(t, withKillDelay)
			id := r.deployRunning(c.app)[0]
			if c.prepare != nil {
				c.prepare(r, id)
			}
			_, b, _ := r.request(KillInstances{IDs: []core.InstanceID{id}})
			if !hasEvent(b, core.EventInstanceStopping) {
				t.Errorf("KillInstances published %v, want instance_stopping_event", eventTypes(b))
			}
			if c.want > 0 {
				_, repeated, _ := r.request(KillInstances{IDs: []core.InstanceID{id}})
				b.add(repeated)
				if b.add(r.wait(c.want - time.Millisecond)); len(kills(b)) > 0 {
					t.Fatalf("kills before %v = %v, want none", c.want, kills(b))
				}
				b = r.wait(time.Millisecond)
			}
			if len(kills(b)) != 1 {
				t.Errorf("kills after %v = %v, want one", c.want, kills(b))
			}
		})
	}
}

// TestEndpointDelay checks T-66: a ready endpoint of a Kubernetes Service is killed only after the longer delay.
func TestEndpointDelay(t *testing.T) {
	for fields, want := range map[string]time.Duration{
		`"labels":{}`: 3 * time.Second,
		`"labels":{"STADION_KILL_DELAY_SECONDS":"1"}`: 3 * time.Second,
		`"labels":{"STADION_KILL_DELAY_SECONDS":"7"}`: 7 * time.Second,
		`"labels":{"STADION_SERVICE":"none"}`:         200 * time.Millisecond,
	} {
		r := newRig(t, withKillDelay, func(c *Config) { c.EndpointDelayMs = 3000 })
		_, b, _ := r.request(KillInstances{IDs: r.deployRunning(`{"id":"/web",` + fields + `}`)})
		if b.add(r.wait(want - time.Millisecond)); len(kills(b)) > 0 {
			t.Errorf("%s: kills before %v = %v, want none", fields, want, kills(b))
		}
		if got := kills(r.wait(time.Millisecond)); len(got) != 1 {
			t.Errorf("%s: kills after %v = %v, want one", fields, want, got)
		}
	}
}

// TestInterruptedKillDelay checks that a delayed kill is sent after a failover and after the instance was unreachable.
func TestInterruptedKillDelay(t *testing.T) {
	for name, interrupt := range map[string]func(*rig, core.InstanceID) *Batch{
		"failover": func(r *rig, _ core.InstanceID) *Batch { return r.crash() },
		"unreachable": func(r *rig, id core.InstanceID) *Batch {
			r.status(id, "TASK_UNREACHABLE")
			r.wait(time.Second)
			return r.status(id, "TASK_RUNNING")
		},
	} {
		r := newRig(t, withKillDelay)
		id := r.deployRunning(`{"id":"/web","unreachableStrategy":{"inactiveAfterSeconds":60,"expungeAfterSeconds":600}}`)[0]
		r.mustRequest(KillInstances{IDs: []core.InstanceID{id}})
		if got := kills(interrupt(r, id)); len(got) != 1 {
			t.Errorf("%s: kills = %v, want one", name, got)
		}
	}
}

// TestDelayedKillsAreNotInFlight checks that a waiting instance does not count toward MaxKillsInFlight.
func TestDelayedKillsAreNotInFlight(t *testing.T) {
	r := newRig(t, withKillDelay, func(c *Config) { c.MaxKillsInFlight = 1 })
	r.mustRequest(KillInstances{IDs: r.deployRunning(`{"id":"/web"}`)})
	_, b, _ := r.request(KillInstances{IDs: r.deployRunning(`{"id":"/worker","portDefinitions":[]}`)})
	if len(kills(b)) != 1 {
		t.Errorf("kills while another instance waits = %v, want one", kills(b))
	}
}

// TestEvictionIsAnnounced checks that TASK_KILLING, which Kubernetes reports for an eviction, announces the stop.
func TestEvictionIsAnnounced(t *testing.T) {
	r := newRig(t, withKillDelay)
	b := r.status(r.deployRunning(`{"id":"/web"}`)[0], "TASK_KILLING", reason("AGENT_DRAINING"))
	if !hasEvent(b, core.EventInstanceStopping) {
		t.Errorf("TASK_KILLING published %v, want instance_stopping_event", eventTypes(b))
	}
}
