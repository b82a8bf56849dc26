package machine

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/explain"
	"stadion/offers"
)

const shipper core.PathID = "/shipper"

// daemonApp returns the definition of the daemon /shipper. The fields override its defaults.
func daemonApp(fields string) string {
	return `{"id":"/shipper","cmd":"v1","instances":1,"cpus":1,"mem":128,"backoffSeconds":0,` +
		`"labels":{"STADION_DAEMON":"true"}` + fields + `}`
}

// daemonCluster is a small model of a master with agents. It allocates offers once per second, honors filters and
// suppression, and starts and kills a task within one second.
type daemonCluster struct {
	*rig
	hosts         []string
	memory        map[string]float64
	filteredUntil map[string]core.Timestamp
	hostOfOffer   map[string]string
	isSuppressed  bool
	holdsLaunches bool // launched tasks do not start
	offersSent    int
}

func newDaemonCluster(t *testing.T, agents int, settings ...func(*Config)) *daemonCluster {
	c := &daemonCluster{rig: newRig(t, settings...), memory: map[string]float64{}, isSuppressed: true,
		filteredUntil: map[string]core.Timestamp{}, hostOfOffer: map[string]string{}}
	for range agents {
		c.join(1024)
	}
	return c
}

// join adds an agent with the given memory and returns its name: a1, a2 and so on.
func (c *daemonCluster) join(memory float64) string {
	host := fmt.Sprintf("a%d", len(c.memory)+1)
	c.hosts, c.memory[host] = append(c.hosts, host), memory
	return host
}

func (c *daemonCluster) leave(host string) {
	c.hosts = slices.DeleteFunc(c.hosts, func(h string) bool { return h == host })
}

func (c *daemonCluster) handleCalls(b *Batch) {
	for call := range b.AllCalls() {
		switch call := call.(type) {
		case offers.Revive:
			c.isSuppressed = false
			clear(c.filteredUntil)
		case offers.Suppress:
			c.isSuppressed = true
		case offers.Decline:
			for _, id := range call.OfferIDs {
				c.filteredUntil[c.hostOfOffer[id]] = c.now + core.Timestamp(1000**call.RefuseSeconds)
			}
		}
	}
}

func (c *daemonCluster) deploy(text string) {
	_, b := c.force(text)
	c.handleCalls(b)
}

func (c *daemonCluster) report(id core.InstanceID, state string) { c.handleCalls(c.status(id, state)) }

// run advances the cluster by the given number of seconds, and checks after each that no agent has two daemon tasks.
func (c *daemonCluster) run(seconds int) {
	c.t.Helper()
	for range seconds {
		c.handleCalls(c.wait(time.Second))
		var allocated []offers.Offer
		if !c.isSuppressed {
			allocated = c.allocate() // Mesos allocates before it learns of this second's updates, which is the slower order.
		}
		for _, i := range slices.Collect(c.m.state.Instances()) {
			if i.IsTerminating() {
				c.report(i.ID, "TASK_KILLED")
			} else if i.Condition == core.Provisioned && !c.holdsLaunches {
				c.report(i.ID, "TASK_RUNNING")
			}
		}
		c.handleCalls(c.do(EngineEvent{Event: offers.ResourceOffers{Offers: allocated}}))
		if hosts := c.hostsWith(shipper, (*core.Instance).IsLaunched); c.m.queue.IsDaemon(shipper) &&
			len(slices.Compact(slices.Clone(hosts))) != len(hosts) && c.m.state.DeploymentCount() == 0 {
			c.t.Fatalf("the daemon has tasks on %v, want at most one per agent", hosts)
		}
	}
}

func (c *daemonCluster) allocate() (list []offers.Offer) {
	used := map[string]float64{}
	for i := range c.m.state.Instances() {
		if spec, _ := c.m.state.SpecOf(i); i.IsLaunched() {
			used[i.Agent.Host] += core.RequestedResources(spec).Mem
		}
	}
	for _, host := range c.hosts {
		if c.now >= c.filteredUntil[host] {
			resources := ampleResources()
			resources[1].Value = c.memory[host] - used[host]
			o := c.offerOf(host, resources...)
			list, c.hostOfOffer[o.ID] = append(list, o), host
		}
	}
	c.offersSent += len(list)
	return list
}

// hostsWith returns the sorted host of each instance of a spec that satisfies the predicate.
func (r *rig) hostsWith(id core.PathID, matches func(*core.Instance) bool) (hosts []string) {
	for i := range r.m.state.InstancesOf(id) {
		if i.Agent != nil && matches(i) {
			hosts = append(hosts, i.Agent.Host)
		}
	}
	slices.Sort(hosts)
	return hosts
}

// runningHosts returns the hosts that run the version of the daemon with the given command.
func (c *daemonCluster) runningHosts(cmd string) []string {
	return c.hostsWith(shipper, func(i *core.Instance) bool {
		spec, _ := c.m.state.SpecOf(i)
		return i.Condition == core.Running && i.Goal == core.GoalRunning && *spec.(*core.App).Cmd == cmd
	})
}

func (c *daemonCluster) checkRunning(cmd string, want ...string) {
	c.t.Helper()
	if got := c.runningHosts(cmd); !slices.Equal(got, want) {
		c.t.Fatalf("hosts that run %s = %v, want %v", cmd, got, want)
	}
}

func (c *daemonCluster) checkDeployments(want int) {
	c.t.Helper()
	if got := c.m.state.DeploymentCount(); got != want {
		c.t.Fatalf("DeploymentCount() = %d, want %d: %s", got, want, c.explainDaemon().Text)
	}
}

func (c *daemonCluster) explainDaemon() *explain.Explanation {
	spec, _ := c.m.state.Spec(shipper)
	return explain.Explain(&c.m.state.View, c.cfg.Offers, spec, c.now, nil)
}

func (c *daemonCluster) instanceOn(host string) *core.Instance {
	c.t.Helper()
	for i := range c.m.state.InstancesOf(shipper) {
		if i.Agent.Host == host {
			return i
		}
	}
	c.t.Fatalf("the daemon has no instance on %s", host)
	return nil
}

// withRunningDaemon returns a cluster in which the daemon runs on all agents.
func withRunningDaemon(t *testing.T, agents int, fields string, settings ...func(*Config)) *daemonCluster {
	t.Helper()
	c := newDaemonCluster(t, agents, settings...)
	c.deploy(daemonApp(fields))
	c.run(10)
	c.checkDeployments(0)
	return c
}

func TestDaemonRunsOnPresentAndFutureAgents(t *testing.T) {
	c := withRunningDaemon(t, 3, `,"constraints":[["hostname","UNLIKE","a2"],["hostname","UNIQUE"]]`)
	c.checkRunning("v1", "a1", "a3")
	c.join(1024)
	c.run(2)
	c.checkRunning("v1", "a1", "a3", "a4")
	if e := c.explainDaemon(); e.Instances != 3 || e.Status != core.StatusRunning || e.WaitingFor != "" {
		t.Errorf("Explain() = %d instances, %s, %q; want 3 instances and Running", e.Instances, e.Status, e.Text)
	}
	c.report(c.instanceOn("a3").ID, "TASK_FAILED")
	c.run(3)
	c.checkRunning("v1", "a1", "a3", "a4")

	c.deploy(daemonApp(`,"constraints":[["hostname","UNLIKE","a2"],["hostname","UNIQUE"]],"instances":0`))
	c.run(3)
	if ids, e := c.ids(shipper), c.explainDaemon(); len(ids) > 0 || !c.isSuppressed || e.Status != core.StatusSuspended {
		t.Errorf("after scaling to 0: instances %v, suppressed %t, %s; want none, true, Suspended",
			ids, c.isSuppressed, e.Status)
	}
}

func TestDaemonWithoutAgents(t *testing.T) {
	c := withRunningDaemon(t, 2, `,"constraints":[["rack","IS","none"]]`)
	if e := c.explainDaemon(); e.Status != core.StatusWaiting || !strings.Contains(e.Text, "no agent that its constraints") {
		t.Errorf("Explain() = %s, %q; want Waiting because no agent is allowed", e.Status, e.Text)
	}
}

// The deployment finishes without a full agent, and a new leader still knows that agent.
func TestDaemonOnFullAgent(t *testing.T) {
	c := newDaemonCluster(t, 2)
	small := c.join(64)
	c.deploy(daemonApp(""))
	c.run(10)
	c.checkDeployments(0)
	const want = "Running on 2 of 3 agents. Agent a3 lacks 64 MiB."
	if e := c.explainDaemon(); e.Text != want || e.Daemon.Missing[0].Host != small || c.m.state.MissingDaemons() != 1 {
		t.Errorf("Explain() = %q, %+v; want %q", e.Text, e.Daemon, want)
	}
	c.handleCalls(c.crash())
	if e := c.explainDaemon(); e.Instances != 3 {
		t.Errorf("Explain().Instances = %d after a failover, want 3", e.Instances)
	}
	c.run(600)
	if e := c.explainDaemon(); e.Text != want {
		t.Errorf("Explain() = %q ten minutes after a failover, want %q", e.Text, want)
	}
	c.memory[small] = 128
	c.run(125)
	c.checkRunning("v1", "a1", "a2", "a3")
	if n := c.m.state.MissingDaemons(); n != 0 {
		t.Errorf("MissingDaemons() = %d, want 0", n)
	}
}

// An agent that has no task and sends no offers is forgotten.
func TestDaemonForgetsAgentsThatLeft(t *testing.T) {
	c := withRunningDaemon(t, 2, "")
	full := c.join(64)
	c.run(5)
	c.leave(full)
	c.leave("a2")
	c.report(c.instanceOn("a2").ID, "TASK_GONE")
	for _, step := range []struct{ seconds, agents int }{{45, 2}, {120, 1}} {
		c.run(step.seconds)
		if e := c.explainDaemon(); e.Instances != step.agents {
			t.Fatalf("Explain().Instances = %d, want %d", e.Instances, step.agents)
		}
	}
}

// A waiting app does not fill a new agent, even while the daemon has to wait or has another role.
func TestDaemonGetsNewAgentFirst(t *testing.T) {
	c := withRunningDaemon(t, 1, "", func(cfg *Config) { cfg.DaemonLaunches = 1 })
	c.deploy(`{"id":"/a","instances":100,"mem":128}`)
	c.run(3)
	c.join(256)
	c.join(256)
	c.run(6)
	c.checkRunning("v1", "a1", "a2", "a3")
	if got := c.m.state.Counts("/a").Running; got != 9 {
		t.Errorf("running instances of the other app = %d, want 9", got)
	}

	r := newRig(t)
	r.put(daemonApp(`,"role":"ops"`))
	r.put(`{"id":"/a","instances":100,"mem":128}`)
	resources := ampleResources()
	resources[1].Value = 256
	if got := launches(r.offer("new", resources...)); len(got) != 1 {
		t.Errorf("launches for another role = %v, want one, which leaves room for the daemon", got)
	}
}

func TestIdleDaemonDeclinesForAnHour(t *testing.T) {
	c := withRunningDaemon(t, 3, `,"constraints":[["hostname","UNLIKE","a2"]]`)
	c.offersSent = 0
	c.run(3500)
	if c.offersSent != 0 || c.isSuppressed {
		t.Errorf("idle cluster: %d offers, suppressed %t; want no offers and no suppression", c.offersSent, c.isSuppressed)
	}
	c.deploy(`{"id":"/a"}`)
	c.run(2)
	if got := c.m.state.Counts("/a").Running; got != 1 {
		t.Errorf("running instances of a new app = %d, want 1", got)
	}
}

// The limit on launches in progress survives a failover.
func TestDaemonLaunchLimit(t *testing.T) {
	c := newDaemonCluster(t, 5, func(cfg *Config) { cfg.DaemonLaunches = 2 })
	c.holdsLaunches = true
	c.deploy(daemonApp(""))
	c.run(5)
	c.handleCalls(c.crash())
	c.run(5)
	if counts := c.m.state.Counts(shipper); counts.Provisioned != 2 || counts.Waiting != 3 {
		t.Fatalf("Counts() = %+v, want 2 launches and 3 waiting instances", counts)
	}
	c.checkDeployments(1)
	c.holdsLaunches = false
	c.run(10)
	c.checkRunning("v1", "a1", "a2", "a3", "a4", "a5")
	c.checkDeployments(0)
}

// Failures on one agent do not delay the first launch on another.
func TestDaemonBackoffSparesNewAgents(t *testing.T) {
	c := withRunningDaemon(t, 1, `,"backoffSeconds":60`)
	c.report(c.instanceOn("a1").ID, "TASK_FAILED")
	c.join(1024)
	c.run(5)
	c.checkRunning("v1", "a2")
	if e := c.explainDaemon(); e.WaitingFor != "delay" {
		t.Errorf("Explain().WaitingFor = %q, want delay", e.WaitingFor)
	}
	c.run(60)
	c.checkRunning("v1", "a1", "a2")
}

// 5,000 agents have their daemon within 2 minutes, and another app takes at most twice its usual time.
func TestDaemonOnFiveThousandAgents(t *testing.T) {
	const agents = 5000
	for _, joinSeconds := range []int{60, 1} {
		c := withRunningDaemon(t, 3, "")
		secondsToStart := func(id core.PathID, eachSecond func()) (seconds int) {
			c.deploy(fmt.Sprintf(`{"id":%q,"instances":3}`, id))
			for ; c.m.state.Counts(id).Running < 3 && seconds < 100; seconds++ {
				eachSecond()
			}
			return seconds
		}
		usual, elapsed := secondsToStart("/before", func() { c.run(1) }), 0
		step := func() {
			for elapsed++; len(c.hosts) < min(agents, elapsed*agents/joinSeconds); {
				c.join(1024)
			}
			c.run(1)
			if n := c.m.state.Counts(shipper).Provisioned; n > c.cfg.DaemonLaunches {
				t.Fatalf("launches in progress = %d, want at most %d", n, c.cfg.DaemonLaunches)
			}
		}
		for elapsed < 20 {
			step()
		}
		busy := secondsToStart("/during", step)
		for c.m.state.Counts(shipper).Running < agents && elapsed < 300 {
			step()
		}
		t.Logf("joined in %d s: covered after %d s; the other app took %d s, usually %d s", joinSeconds, elapsed, busy, usual)
		if elapsed > 120 || busy > 2*usual {
			t.Errorf("the daemon took %d s and the other app %d s, want at most 120 s and %d s", elapsed, busy, 2*usual)
		}
	}
}

func TestDaemonUpgradePace(t *testing.T) {
	for _, tc := range []struct {
		agents   int
		capacity string
		want     int
	}{{3, "1", 1}, {20, "1", 2}, {20, "0.75", 5}, {4, "0", 4}} {
		strategy := `,"upgradeStrategy":{"maximumOverCapacity":1,"minimumHealthCapacity":` + tc.capacity + `}`
		c := withRunningDaemon(t, tc.agents, strategy)
		c.deploy(daemonApp(strategy + `,"cmd":"v2"`))
		unavailable := 0
		for n := 0; n < 200 && c.m.state.DeploymentCount() > 0; n++ {
			unavailable = max(unavailable, tc.agents-len(c.runningHosts("v1"))-len(c.runningHosts("v2")))
			if n == 2 {
				c.handleCalls(c.crash())
			}
			c.run(1)
			hosts := c.hostsWith(shipper, (*core.Instance).IsLaunched)
			if len(slices.Compact(slices.Clone(hosts))) < len(hosts) {
				t.Fatalf("%+v: tasks on %v, want the old task to stop first", tc, hosts)
			}
		}
		if got := len(c.runningHosts("v2")); unavailable != tc.want || got != tc.agents {
			t.Errorf("%+v: %d agents were upgraded, %d at once; want all, %d at once", tc, got, unavailable, tc.want)
		}
	}
}

// A version that fits nowhere costs only one agent its daemon, and a rollback restores that agent.
func TestDaemonUpgradeThatDoesNotFit(t *testing.T) {
	c := withRunningDaemon(t, 3, "")
	c.deploy(daemonApp(`,"cmd":"v2","mem":2048`))
	c.run(200)
	c.handleCalls(c.crash())
	c.run(400)
	if hosts, e := c.runningHosts("v1"), c.explainDaemon(); len(hosts) != 2 || !strings.Contains(e.Text, "lacks 1 GiB") {
		t.Fatalf("the old version runs on %v, and Explain() = %q; want two agents and the missing memory", hosts, e.Text)
	}
	d, _ := c.m.state.DeploymentOf(shipper)
	_, b, _ := c.request(CancelDeployment{ID: d.ID})
	c.handleCalls(b)
	c.run(10)
	c.checkRunning("v1", "a1", "a2", "a3")
	c.checkDeployments(0)
}

// Old instances on excluded agents stop last, and only if the new version runs somewhere.
func TestDaemonUpgradeChangesAgents(t *testing.T) {
	c := withRunningDaemon(t, 3, `,"constraints":[["hostname","LIKE","a[12]"]]`)
	c.deploy(daemonApp(`,"cmd":"v2","constraints":[["hostname","LIKE","typo"]]`))
	c.run(30)
	c.checkRunning("v1", "a1", "a2")
	c.checkDeployments(1)
	c.deploy(daemonApp(`,"cmd":"v3","constraints":[["hostname","LIKE","a[23]"]]`))
	c.run(20)
	c.checkRunning("v1")
	c.checkRunning("v3", "a2", "a3")
	c.checkDeployments(0)
}

// Until the canaries are promoted, new agents get the old version.
func TestDaemonCanary(t *testing.T) {
	c := withRunningDaemon(t, 3, "")
	c.deploy(daemonApp(`,"cmd":"v2","labels":{"STADION_CANARY":"1"}`))
	c.run(10)
	c.join(1024)
	c.run(10)
	if old, e := c.runningHosts("v1"), c.explainDaemon(); len(old) != 3 || e.WaitingFor != "promotion" {
		t.Fatalf("the old version runs on %v, and Explain() = %q; want three agents and a promotion", old, e.Text)
	}
	d, _ := c.m.state.DeploymentOf(shipper)
	_, b, _ := c.request(Promote{ID: d.ID})
	c.handleCalls(b)
	c.run(30)
	c.checkRunning("v2", "a1", "a2", "a3", "a4")
}

func TestDaemonOnUnreachableAgent(t *testing.T) {
	c := withRunningDaemon(t, 2, `,"unreachableStrategy":{"inactiveAfterSeconds":10,"expungeAfterSeconds":100}`)
	lost := c.instanceOn("a2")
	c.leave("a2")
	c.report(lost.ID, "TASK_UNREACHABLE")
	c.run(50)
	if ids := c.ids(shipper); len(ids) != 2 || c.get(lost.ID).Condition != core.UnreachableInactive {
		t.Fatalf("instances = %v, want the inactive instance and no replacement", ids)
	}
	c.run(200)
	if ids := c.ids(shipper); len(ids) != 1 {
		t.Fatalf("instances = %v, want the lost instance to be expunged", ids)
	}

	// The agent returns with its task, which must terminate before the next one starts.
	update := offers.StatusUpdate{TaskID: lost.Tasks[0].ID, AgentID: lost.Agent.ID, State: core.TaskRunning}
	c.hosts = append(c.hosts, "a2")
	if got := kills(c.do(EngineEvent{Event: update})); len(got) != 1 {
		t.Fatalf("kills = %v, want the task that returned", got)
	}
	c.run(20)
	c.checkRunning("v1", "a1")
	c.subscribe()
	isForStray := func(r offers.Reconcile) bool {
		return slices.Contains(r.Tasks, offers.TaskRef{TaskID: update.TaskID, AgentID: update.AgentID})
	}
	if got := calls[offers.Reconcile](c.wait(15 * time.Second)); !slices.ContainsFunc(got, isForStray) {
		t.Errorf("reconciliations after a new subscription = %v, want one for the task that returned", got)
	}
	update.State = core.TaskKilled
	c.handleCalls(c.do(EngineEvent{Event: update}))
	c.run(8)
	c.checkRunning("v1", "a1", "a2")
}

// An agent that registers late with a new master reports no tasks by itself, so the scheduler has to ask.
func TestDaemonChecksLateAgentForUnknownTasks(t *testing.T) {
	c := withRunningDaemon(t, 1, "")
	c.handleCalls(c.crash())
	c.run(30)
	b := c.offer(c.join(1024))
	b.add(c.wait(time.Second))
	isImplicit := func(r offers.Reconcile) bool { return len(r.Tasks) == 0 }
	if len(launches(b)) > 0 || !slices.ContainsFunc(calls[offers.Reconcile](b), isImplicit) {
		t.Fatalf("calls = %v, want an implicit reconciliation and no launch", b.Calls)
	}
	c.run(4)
	c.checkRunning("v1", "a1", "a2")
}

// A task that returns soon after its instance was expunged keeps running.
func TestDaemonReturnsAfterBriefPartition(t *testing.T) {
	c := withRunningDaemon(t, 2, `,"unreachableStrategy":{"inactiveAfterSeconds":0,"expungeAfterSeconds":0}`)
	lost := c.instanceOn("a2")
	c.report(lost.ID, "TASK_UNREACHABLE")
	b := c.do(EngineEvent{Event: offers.StatusUpdate{TaskID: lost.Tasks[0].ID, AgentID: lost.Agent.ID, State: core.TaskRunning}})
	if got := kills(b); len(got) > 0 || c.get(lost.ID).Condition != core.Running {
		t.Errorf("kills = %v, want the instance to be restored", got)
	}
}

func TestDrainIgnoresDaemons(t *testing.T) {
	c := withRunningDaemon(t, 2, "")
	before := c.instanceOn("a1")
	c.mustRequest(BeginDrain{Drain: core.Drain{AgentID: before.Agent.ID}})
	c.run(10)
	if got := c.instanceOn("a1"); got != before || c.m.state.IsMovable(got) {
		t.Fatalf("instance on the drained agent = %+v, want it to be unchanged and not movable", got)
	}
	c.report(before.ID, "TASK_FAILED")
	c.run(3)
	c.checkRunning("v1", "a1", "a2")
}

// The label can be added to a running app and removed again.
func TestDaemonLabelOnRunningApp(t *testing.T) {
	const ordinary = `{"id":"/shipper","cmd":"plain","instances":3,"mem":128,"backoffSeconds":0}`
	c := newDaemonCluster(t, 4)
	c.deploy(ordinary)
	c.run(3)
	c.deploy(daemonApp(""))
	c.run(15)
	c.checkRunning("v1", "a1", "a2", "a3", "a4")
	c.deploy(ordinary)
	c.run(15)
	c.checkDeployments(0)
	if ids := c.ids(shipper); len(ids) != 3 || len(c.runningHosts("plain")) != 3 || !c.isSuppressed {
		t.Errorf("instances = %v, suppressed %t; want three ordinary instances and suppression", ids, c.isSuppressed)
	}
}

// A daemon can be bound to another app.
func TestBoundDaemon(t *testing.T) {
	c := newDaemonCluster(t, 2)
	c.deploy(daemonApp(`,"labels":{"STADION_BOUND_TO":"/server"}`))
	c.run(10)
	if e := c.explainDaemon(); e.Running != 0 || e.WaitingFor != "target" {
		t.Fatalf("Explain() = %d running, %q; want no instance before the target runs", e.Running, e.Text)
	}
	c.deploy(`{"id":"/server"}`)
	c.run(10)
	server := c.ids("/server")[0]
	c.report(server, "TASK_FAILED")
	c.run(15)
	c.checkRunning("v1", "a1", "a2")
	if got, want := c.instanceOn("a2").BoundTo, c.get(server).Tasks[0].ID; got != want {
		t.Errorf("BoundTo = %s, want the target's new task %s", got, want)
	}
}

// A daemon does not start before its dependencies.
func TestDaemonWaitsForDependencies(t *testing.T) {
	c := newDaemonCluster(t, 2)
	c.holdsLaunches = true
	dependent := testApp(t, daemonApp(`,"dependencies":["/a"]`))
	_, b := c.change(core.Change{Put: []core.RunSpec{testApp(t, `{"id":"/a"}`), dependent}})
	c.handleCalls(b)
	c.run(10)
	if ids := c.ids(shipper); len(ids) > 0 {
		t.Fatalf("instances = %v, want none before the dependency runs", ids)
	}
	c.holdsLaunches = false
	c.run(10)
	c.checkRunning("v1", "a1", "a2")
}

func TestNumberOfDaemonsIsLimited(t *testing.T) {
	r := newRig(t)
	put := func(n int) error {
		app := testApp(t, daemonApp(fmt.Sprintf(`,"id":"/d%d","instances":0`, n)))
		_, _, err := r.request(UpdateTree{Base: r.m.state.TreeVersion(), Change: core.Change{Put: []core.RunSpec{app}}})
		return err
	}
	for n := range maxDaemons {
		if err := put(n); err != nil {
			t.Fatalf("creating daemon %d: %v, want no error", n, err)
		}
	}
	if added, kept := put(maxDaemons), put(0); added == nil || kept != nil {
		t.Errorf("adding a daemon: %v, resubmitting one: %v; want only the first to fail", added, kept)
	}
}
