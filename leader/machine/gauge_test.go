package machine

import (
	"slices"
	"testing"
	"time"

	"stadion/core/state"
)

// TestGauges checks that the gauges show kills in flight, kill attempts and overdue launches, and return to zero afterward.
func TestGauges(t *testing.T) {
	t.Run("kills that are sent again after a reconnection", func(t *testing.T) {
		r := newRig(t)
		ids := r.deployRunning(`{"id":"/web"}`)
		r.mustRequest(KillInstances{IDs: ids})
		r.subscribe()
		r.status(ids[0], "TASK_KILLED")
		if got := r.m.state.Gauges().KillAttempts; got != 0 {
			t.Errorf("kill attempts after the task terminated = %d, want 0", got)
		}
	})
	t.Run("kills", func(t *testing.T) {
		r := newRig(t)
		ids := r.deployRunning(`{"id":"/web","cpus":1,"instances":2}`)
		r.mustRequest(KillInstances{IDs: ids})
		if got := r.m.state.Gauges(); got.Kills != 2 || got.KillAttempts != 2 {
			t.Errorf("gauges = %+v, want 2 kills and 2 kill attempts", got)
		}
		r.wait(31 * time.Second) // no status update arrives
		if got := r.m.state.Gauges(); got.Kills != 2 || got.KillAttempts != 4 {
			t.Errorf("after a retry: %+v", got)
		}
		r.status(ids[0], "TASK_KILLED")
		if got := r.m.state.Gauges(); got.Kills != 1 || got.KillAttempts != 2 {
			t.Errorf("gauges after one task terminated = %+v, want 1 kill and 2 attempts", got)
		}
		r.status(ids[1], "TASK_KILLED")
		got := r.m.state.Snapshot(1, 1, r.now).Gauges()
		if got != (state.Gauges{Ready: 1, WatchedSince: rigStart, TermStartedAt: rigStart, LastStop: got.LastStop}) {
			t.Errorf("gauges after all tasks terminated = %+v, want only Ready: 1", got)
		}
	})
	t.Run("overdue launches", func(t *testing.T) {
		r := newRig(t)
		r.put(`{"id":"/web"}`)
		r.offer("a")
		r.wait(306 * time.Second)
		if got := r.m.state.Gauges(); got.Overdue != 1 || got.Kills != 1 {
			t.Errorf("gauges = %+v, want 1 overdue instance and 1 kill", got)
		}
		r.status(r.ids("/web")[0], "TASK_KILLED")
		r.wait(10 * time.Second)
		if got := r.m.state.Gauges(); got.Overdue != 0 || got.Kills != 0 {
			t.Errorf("afterwards: %+v", got)
		}
	})
	t.Run("tokens", func(t *testing.T) {
		r := newRig(t, func(c *Config) { c.LaunchTokens = 10 })
		r.put(`{"id":"/web","instances":3}`)
		if got := r.m.state.Gauges(); got.Ready != 1 || r.m.state.WaitingCount() != 3 {
			t.Errorf("while all wait: %+v, %d instances", got, r.m.state.WaitingCount())
		}
		r.offer("a")
		if got := r.m.state.Gauges(); got.Tokens != 7 || got.Ready != 0 || r.m.state.WaitingCount() != 0 {
			t.Errorf("gauges = %+v, want 7 tokens and nothing ready or waiting", got)
		}
	})
}

// TestLaunchStagesAreMeasuredOnce checks that each stage of a launch is measured once, when it completes.
func TestLaunchStagesAreMeasuredOnce(t *testing.T) {
	r := newRig(t)
	r.put(`{"id":"/web","cmd":"x","healthChecks":[{"protocol":"TCP","port":80}]}`)
	r.wait(2 * time.Second)
	if got := r.offer("a").Measurements; !slices.Equal(got, []Measurement{{OfferMatched, 2000}}) {
		t.Errorf("an offer: %v", got)
	}
	r.wait(3 * time.Second)
	id := r.ids("/web")[0]
	if got := r.status(id, "TASK_RUNNING").Measurements; !slices.Equal(got, []Measurement{{TaskRunning, 3000}}) {
		t.Errorf("running: %v", got)
	}
	r.wait(4 * time.Second)
	if got := r.probe(id, ProbeHealthy).Measurements; !slices.Equal(got, []Measurement{{TaskHealthy, 4000}}) {
		t.Errorf("healthy: %v", got)
	}
	r.probe(id, ProbeFailed)
	if got := r.probe(id, ProbeHealthy).Measurements; len(got) > 0 {
		t.Errorf("measurements after a repeated healthy result = %v, want none", got)
	}
	task := r.get(id).Tasks[0].ID
	r.m.expunge(r.get(id))
	stray := r.reportTask(task, "TASK_RUNNING")
	if got := stray.Measurements; !slices.Equal(got, []Measurement{{UnknownTaskKilled, 0}}) {
		t.Errorf("a task of no instance: %v", got)
	}
}
