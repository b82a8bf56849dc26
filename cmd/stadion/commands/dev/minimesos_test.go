package dev

import (
	"testing"
	"time"

	"stadion/cmd/stadion/flags"
	"stadion/offers/minimesos"
)

// --simulation sets how the tasks of simulated agents behave.
func TestParseSimulation(t *testing.T) {
	got, err := parseSimulation("start=10ms,run=1s,health=2s,kill=3s,duration=5m,launch_failures=0.01,task_failures=0.5,seed=7")
	want := minimesos.Simulation{StartDelay: 10 * time.Millisecond, RunDelay: time.Second,
		HealthDelay: 2 * time.Second, KillDelay: 3 * time.Second,
		TaskDuration: 5 * time.Minute, LaunchFailures: 0.01, TaskFailures: 0.5, Seed: 7}
	if err != nil || *got != want {
		t.Errorf("options = %+v, %v; want the values of the flags", got, err)
	}
	if got, err := parseSimulation(""); err != nil || *got != (minimesos.Simulation{}) {
		t.Errorf("parseSimulation of an empty string = %+v, %v; want the zero value", got, err)
	}
	for _, bad := range []string{"start", "start=x", "seed=-1", "speed=1", "task_failures=most"} {
		if _, err := parseSimulation(bad); err == nil {
			t.Errorf("%q was accepted, want an error", bad)
		}
	}
}

// Thousands of agents still get ports. Ranges are reused when there are not enough.
func TestManyAgents(t *testing.T) {
	const many = 5000
	list, err := agentConfigs(MinimesosOptions{Emulator: flags.Emulator{Agents: many}}, t.TempDir())
	if err != nil || len(list) != many {
		t.Errorf("%d agents: %v", len(list), err)
	}
}
