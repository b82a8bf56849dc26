package machine

import (
	"slices"
	"strings"
	"testing"

	"stadion/core"
)

const (
	expungeAtOnce = `,"unreachableStrategy":{"inactiveAfterSeconds":0,"expungeAfterSeconds":0}`
	withCanary    = `,"labels":{"STADION_CANARY":"1"}`
)

// runLosing advances the cluster and takes down each agent that runs the version with the given command. The agent's
// task is reported with the given state. It returns the lost hosts.
func (c *daemonCluster) runLosing(seconds int, cmd, state string) (lost []string) {
	for range seconds {
		c.run(1)
		for _, host := range c.runningHosts(cmd) {
			lost = append(lost, host)
			c.leave(host)
			c.report(c.instanceOn(host).ID, state)
		}
	}
	return lost
}

func (c *daemonCluster) command(cmd Command) {
	c.t.Helper()
	_, b, err := c.request(cmd)
	if err != nil {
		c.t.Fatalf("request(%+v) = %v, want no error", cmd, err)
	}
	c.handleCalls(b)
}

func (c *daemonCluster) deploymentID() string {
	c.t.Helper()
	c.checkDeployments(1)
	d, _ := c.m.state.DeploymentOf(shipper)
	return d.ID
}

func (c *daemonCluster) checkCount(cmd string, want int) {
	c.t.Helper()
	if got := c.runningHosts(cmd); len(got) != want {
		c.t.Fatalf("hosts that run %s = %v, want %d: %s", cmd, got, want, c.explainDaemon().Text)
	}
}

// A version that takes down its agent halts the upgrade, however the loss is reported. Each way out works.
func TestDaemonUpgradeHaltsAfterLoss(t *testing.T) {
	waysOut := map[string]func(c *daemonCluster, lost string){
		"rollback": func(c *daemonCluster, _ string) {
			c.command(CancelDeployment{ID: c.deploymentID()})
			c.run(60)
			c.checkCount("v1", len(c.hosts))
		},
		"fix": func(c *daemonCluster, _ string) {
			c.deploy(daemonApp(expungeAtOnce + `,"cmd":"v3"`))
			c.run(60)
			c.checkCount("v3", len(c.hosts))
		},
		"wipe": func(c *daemonCluster, lost string) {
			c.command(KillInstances{IDs: []core.InstanceID{c.instanceOn(lost).ID}, Wipe: true})
			c.run(60)
			c.checkCount("v2", len(c.hosts))
		},
	}
	for _, state := range []string{"TASK_UNREACHABLE", "TASK_GONE", "TASK_GONE_BY_OPERATOR", "TASK_FAILED"} {
		for name, wayOut := range waysOut {
			t.Run(state+"/"+name, func(t *testing.T) {
				c := withRunningDaemon(t, 5, expungeAtOnce)
				c.deploy(daemonApp(expungeAtOnce + `,"cmd":"v2","backoffSeconds":2`))
				lost := c.runLosing(400, "v2", state)
				c.handleCalls(c.crash())
				c.join(1024)
				lost = append(lost, c.runLosing(400, "v2", state)...)
				if len(lost) != 1 {
					t.Fatalf("lost agents = %v, want one", lost)
				}
				c.checkCount("v1", 5)
				e := c.explainDaemon()
				offersWipe := slices.ContainsFunc(e.Diagnosis.Advice, func(a core.Advice) bool { return a.Verb == core.AdviceWipe })
				if e.WaitingFor != "agent" || !strings.Contains(e.Diagnosis.Sentence, "halted") || !offersWipe {
					t.Errorf("Explain() = %q, %+v; want the halted upgrade and the advice to wipe", e.Text, e.Diagnosis)
				}
				wayOut(c, lost[0])
				c.checkDeployments(0)
				c.run(200)
				if ids := c.ids(shipper); len(ids) != len(c.hosts) {
					t.Errorf("instances after the deployment = %v, want none on the lost agent", ids)
				}
			})
		}
	}
}

// The losses of an earlier release leave a forced release only one agent at a time.
func TestForcedDaemonReleaseInheritsLosses(t *testing.T) {
	const half = expungeAtOnce + `,"backoffSeconds":2,"upgradeStrategy":{"maximumOverCapacity":0,"minimumHealthCapacity":0.7}`
	for _, state := range []string{"TASK_UNREACHABLE", "TASK_GONE"} {
		c := withRunningDaemon(t, 10, half)
		for _, step := range []struct {
			cmd  string
			want int
		}{{"v2", 3}, {"v2", 0}, {"v3", 1}} {
			c.deploy(daemonApp(half + `,"cmd":"` + step.cmd + `"`))
			if lost := c.runLosing(400, step.cmd, state); len(lost) != step.want {
				t.Fatalf("%s: release %s lost %v, want %d agents", state, step.cmd, lost, step.want)
			}
		}
	}
}

// An instance counts as lost even if it was ready before, and the upgrade continues when its agent returns.
func TestDaemonUpgradeLosesReadyInstance(t *testing.T) {
	c := withRunningDaemon(t, 5, expungeAtOnce)
	c.deploy(daemonApp(expungeAtOnce + `,"cmd":"v2"`))
	for len(c.runningHosts("v2")) == 0 {
		c.run(1)
	}
	first := c.instanceOn(c.runningHosts("v2")[0]).ID
	c.report(first, "TASK_UNREACHABLE")
	c.run(100)
	c.checkCount("v1", 3)
	c.report(first, "TASK_RUNNING")
	c.run(30)
	c.checkCount("v2", 5)
	c.checkDeployments(0)
}

// Neither an agent that was lost with the old version nor a drained agent halts an upgrade.
func TestDaemonUpgradeContinuesAfterUnrelatedLoss(t *testing.T) {
	c := withRunningDaemon(t, 5, `,"unreachableStrategy":"disabled"`)
	c.leave("a1")
	c.report(c.instanceOn("a1").ID, "TASK_UNREACHABLE")
	c.deploy(daemonApp(expungeAtOnce + `,"cmd":"v2"`))
	for len(c.runningHosts("v2")) == 0 {
		c.run(1)
	}
	drained := c.instanceOn(c.runningHosts("v2")[0])
	c.command(BeginDrain{Drain: core.Drain{AgentID: drained.Agent.ID}})
	c.leave(drained.Agent.Host)
	c.report(drained.ID, "TASK_UNREACHABLE")
	c.run(30)
	c.checkCount("v2", 3)
	c.checkDeployments(0)
}

// A version that has not been promoted reaches no further agent.
func TestDaemonCanaryDoesNotSpread(t *testing.T) {
	c := withRunningDaemon(t, 2, expungeAtOnce)
	c.deploy(daemonApp(withCanary + `,"cmd":"v2"`))
	c.run(10)
	c.deploy(daemonApp(withCanary + `,"cmd":"v3"`))
	c.join(1024)
	c.run(20)
	c.checkCount("v1", 2)
	c.checkCount("v3", 1)

	c.report(c.instanceOn(c.runningHosts("v1")[0]).ID, "TASK_FAILED")
	c.handleCalls(c.crash())
	c.run(20)
	c.checkCount("v1", 2)

	if lost := c.runLosing(100, "v3", "TASK_UNREACHABLE"); len(lost) != 1 {
		t.Fatalf("lost agents = %v, want only the canary's agent", lost)
	}
	c.checkCount("v1", 2)
}

func TestStableDaemonStaysOnAgentsThatCandidateExcludes(t *testing.T) {
	c := withRunningDaemon(t, 3, "")
	c.deploy(daemonApp(withCanary + `,"cmd":"v2","constraints":[["hostname","LIKE","a1"]]`))
	c.run(20)
	c.report(c.instanceOn("a2").ID, "TASK_FAILED")
	c.run(20)
	c.checkRunning("v1", "a2", "a3")
}

func TestNewerDaemonCandidateReplacesEarlierCanaries(t *testing.T) {
	c := withRunningDaemon(t, 4, "")
	c.deploy(daemonApp(`,"cmd":"v2","labels":{"STADION_CANARY":"2"}`))
	c.run(20)
	c.checkCount("v2", 2)
	c.deploy(daemonApp(withCanary + `,"cmd":"v3"`))
	c.run(30)
	c.checkCount("v1", 3)
	c.checkCount("v3", 1)
}

// Canaries wait for their promotion even if no old instance is left.
func TestDaemonCanaryOutlivesOldInstances(t *testing.T) {
	c := withRunningDaemon(t, 2, expungeAtOnce)
	c.deploy(daemonApp(withCanary + `,"cmd":"v2"`))
	c.run(10)
	c.runLosing(20, "v1", "TASK_UNREACHABLE")
	c.join(1024)
	c.run(20)
	c.checkRunning("v1", "a3")
	c.checkDeployments(1)
}

// withOrdinaryApp returns a cluster in which /shipper is an ordinary app with the command "plain".
func withOrdinaryApp(t *testing.T, agents int, fields string) *daemonCluster {
	c := newDaemonCluster(t, agents)
	c.deploy(`{"id":"/shipper","cmd":"plain","mem":128,"backoffSeconds":0` + fields + `}`)
	c.run(5)
	c.checkDeployments(0)
	return c
}

// Adding the label stops no instance while the new version is not available.
func TestDaemonLabelKeepsOldInstances(t *testing.T) {
	for name, fields := range map[string]string{
		"excluded":  `,"constraints":[["hostname","LIKE","typo"]]`,
		"too large": `,"mem":2048`,
		"unhealthy": `,"healthChecks":[{"protocol":"COMMAND","command":{"value":"false"}}]`,
	} {
		t.Run(name, func(t *testing.T) {
			c := withOrdinaryApp(t, 2, `,"instances":6`)
			before := c.ids(shipper)
			c.deploy(daemonApp(fields))
			c.run(30)
			c.handleCalls(c.crash())
			c.run(30)
			c.checkCount("plain", 6)
			c.command(CancelDeployment{ID: c.deploymentID()})
			c.run(15)
			if got := c.ids(shipper); !slices.Equal(got, before) {
				t.Errorf("instances after the rollback = %v, want the original ones %v", got, before)
			}
		})
	}
}

// If the old instances are in the way, they stop on one agent at a time, after the daemon has run elsewhere.
func TestDaemonLabelReplacesInPlace(t *testing.T) {
	for name, fields := range map[string]string{
		"full":   `,"instances":2,"mem":1000`,
		"unique": `,"instances":2,"constraints":[["hostname","UNIQUE"]]`,
	} {
		t.Run(name, func(t *testing.T) {
			c := withOrdinaryApp(t, 3, fields)
			c.holdsLaunches = true
			c.deploy(daemonApp(""))
			c.run(20)
			c.checkCount("plain", 2)
			c.holdsLaunches = false
			for range 30 {
				c.run(1)
				if n := len(c.runningHosts("plain")) + len(c.runningHosts("v1")); n < 2 {
					t.Fatalf("running instances = %d, want at least 2", n)
				}
			}
			c.checkRunning("v1", "a1", "a2", "a3")
			c.checkDeployments(0)
		})
	}
}

// I16: a daemon's instances belong to agents, so the scheduler could not replace a lost ordinary instance beside the
// canaries of a daemon.
func TestDaemonLabelWithCanaryIsRejected(t *testing.T) {
	c := withOrdinaryApp(t, 3, `,"instances":2`)
	_, _, err := c.request(UpdateTree{Change: core.Change{Put: []core.RunSpec{testApp(t, daemonApp(withCanary))}}})
	if err == nil || !strings.Contains(err.Error(), "in a release without canaries") {
		t.Errorf("adding the daemon label with canaries returned %v, want a validation error", err)
	}
}

// I16: a daemon has more canaries than requested if a lost canary returns after it was replaced.
func TestSurplusDaemonCanaryIsReplaced(t *testing.T) {
	c := withRunningDaemon(t, 5, "")
	c.deploy(daemonApp(`,"cmd":"v2","labels":{"STADION_CANARY":"2"}`))
	c.run(30)
	c.checkCount("v2", 2)

	fewer := *c.m.state.Release(shipper)
	fewer.Canary = &core.Canary{Count: 1}
	c.m.state.PutRelease(shipper, &fewer)
	c.m.markDirty(shipper)
	c.run(30)
	c.checkCount("v2", 1)
	c.checkCount("v1", 4)
}

// Removing the label stops no instance until the new instances are available.
func TestRemovingDaemonLabelKeepsOldInstances(t *testing.T) {
	c := withRunningDaemon(t, 5, "")
	c.holdsLaunches = true
	c.deploy(`{"id":"/shipper","cmd":"plain","instances":2,"mem":128,"backoffSeconds":0}`)
	c.run(20)
	c.checkCount("v1", 5)
	c.holdsLaunches = false
	c.run(10)
	c.checkCount("plain", 2)
	c.checkDeployments(0)
}

// An unknown task of a daemon occupies its agent, even if its ID has the form of Marathon 1.4.
func TestStrayTaskWithLegacyID(t *testing.T) {
	c := withRunningDaemon(t, 1, "")
	c.reportTask("shipper.9750d65a-833b-11ee-97c0-6743af6f3647", "TASK_RUNNING")
	if strays := c.m.queue.StrayTasks(); len(strays) != 1 {
		t.Errorf("stray tasks = %v, want the reported task", strays)
	}
}
