package takeover

import (
	"slices"
	"strings"
	"testing"

	"stadion/core"
	"stadion/core/state"
)

func TestRevertPlanForInterruptions(t *testing.T) {
	s := state.New()
	add := func(app *core.App, hosts ...string) {
		app.Version = 1
		app.Instances = 1
		s.PutSpec(app)
		for _, host := range hosts {
			id := string(app.ID[1:]) + ".instance-" + host
			task := core.Task{ID: core.TaskID(id + "._app.2"), Condition: core.Running, StagedAt: 1000, StartedAt: 6000}
			s.PutInstance(&core.Instance{ID: core.InstanceID(id), Spec: app.ID, Version: 1, Goal: core.GoalRunning,
				Condition: core.Running, Agent: &core.AgentInfo{Host: host}, Tasks: []core.Task{task}})
		}
	}
	add(&core.App{ID: "/slow", HealthChecks: []core.HealthCheck{{GracePeriodSeconds: 40}}}, "a", "b")
	add(&core.App{ID: "/untouched"}, "a")
	add(&core.App{ID: "/single", Labels: map[string]string{"MARATHON_SINGLE_INSTANCE_APP": "true"}}, "a")
	add(&core.App{ID: "/external", Container: &core.Container{Volumes: []core.AppVolume{{External: &core.ExternalVolume{}}}}}, "a")
	add(&core.App{ID: "/daemon", Labels: map[string]string{core.LabelDaemon: "true"}}, "a", "b", "c")
	known := baselineOf(&s.View)
	known.Tasks = map[core.TaskID]bool{"slow.instance-a._app.2": true, "slow.instance-b._app.1": true,
		"untouched.instance-a._app.2": true}

	p := planRevert(known, &s.View, core.CompatNewest, "")
	var got strings.Builder
	p.print(&got)
	for _, want := range []string{
		"cannot run twice (2):\n  app /external: 1 of 1 instances\n  app /single: 1 of 1 instances\n",
		"first reconciliation (2):\n  app /daemon: 3 of 3 instances\n  app /slow: 1 of 2 instances\n",
		"--reconciliation_initial_delay 105000 ",
		"app /daemon: instances 3\n",
	} {
		if !strings.Contains(got.String(), want) {
			t.Errorf("the plan lacks %q:\n%s", want, &got)
		}
	}
	if want := []core.TaskID{"external.instance-a._app.2", "single.instance-a._app.2"}; !slices.Equal(p.stoppedFirst, want) {
		t.Errorf("the revert stops %v first, want %v", p.stoppedFirst, want)
	}
	if len(p.terminatedTasks) != 1 || !p.terminatedTasks["slow.instance-b._app.1"] {
		t.Errorf("the terminated tasks are %v, want only the first task of slow.instance-b", p.terminatedTasks)
	}
	daemon := p.changedSpecs[0]
	if len(p.changedSpecs) != 1 || len(daemon.SpecLabels()) > 0 || len(daemon.PlacementConstraints()) != 1 {
		t.Errorf("the revert reapplies %+v, want only the daemon with a constraint instead of its label", p.changedSpecs)
	}
}

func TestMasterOfOmitsCredentials(t *testing.T) {
	for master, want := range map[string]string{
		"zk://user:secret@a:2181,b:2181/mesos": "zk://a:2181,b:2181/mesos",
		"a:5050":                               "a:5050",
		"file:///etc/mesos/zk":                 "http://leader:5050/",
	} {
		got := masterOf([]byte(`{"marathon_config":{"master":"`+master+`"}}`), "http://leader:5050/")
		if got != want {
			t.Errorf("masterOf(%q) = %q, want %q", master, got, want)
		}
	}
}
