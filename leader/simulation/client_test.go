package simulation

import (
	"fmt"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/leader/machine"
	"stadion/offers"
)

const (
	maxApps   = 5 // per group
	maxGroups = 2

	firstFixedPort, lastFixedPort = 31500, 31599 // each app with a fixed port has its own port in this range
)

// client makes random API requests and records the responses.
type client struct {
	w       *World
	request uint64
	last    map[core.PathID]uint64 // latest request that touches a spec
	// known holds the state of each spec that the client read after the response to its latest request. A spec has no entry while
	// the outcome of that request is unknown.
	known map[core.PathID]expectedSpec
	// withdrawn holds further states that a spec may have, by spec and request. For example, a request that rolls back /api also
	// returns /web to its baseline if the release of /web waits for /api.
	withdrawn     map[core.PathID]map[uint64]expectedSpec
	killRequested map[core.InstanceID]bool
	commands      int           // number of commands that newCommand has returned
	repeats       []core.PathID // specs whose definition is sent again at the end, as a deploy script would
	hasTraffic    bool          // a gateway has begun to report responses
}

// expectedSpec is the state of a spec that the client read after the response to its last change (R1, R11).
type expectedSpec struct {
	exists    bool
	instances int
	cmd       string
}

func newClient(w *World) *client {
	return &client{w: w, last: map[core.PathID]uint64{}, known: map[core.PathID]expectedSpec{},
		withdrawn: map[core.PathID]map[uint64]expectedSpec{}, killRequested: map[core.InstanceID]bool{}}
}

func groupID(n int) core.PathID  { return core.PathID(fmt.Sprintf("/g%d", n)) }
func appID(g, n int) core.PathID { return core.PathID(fmt.Sprintf("/g%d/app%d", g, n)) }

// leader returns the server that receives the next request, or nil if there is none. It sometimes returns a stale
// leader.
func (c *client) leader() *server {
	w := c.w
	for _, l := range w.servers {
		if l.isServing() && l != w.leader && w.rnd.IntN(4) == 0 {
			return l
		}
	}

	if l := w.leader; l.isServing() {
		return l
	}
	return nil
}

// sendRandomRequest makes one random request.
func (c *client) sendRandomRequest() {
	l, r := c.leader(), c.w.rnd
	if l == nil {
		return
	}

	g := r.IntN(maxGroups)
	id := appID(g, r.IntN(maxApps))
	now, exists := l.snap.Spec(id)
	force := r.IntN(2) == 0
	if c.w.opt.Moves && exists && r.IntN(3) == 0 {
		c.move(l, id, force)
		return
	}

	switch n := r.IntN(29); {
	case n > 25:
		c.resubmit(l, id, force)
	case n > 23:
		c.pod(l, force)
	case n == 0:
		c.group(l, g, force)
	case n == 1:
		c.deleteGroup(l, g)
	case n == 2, n == 23:
		c.resident(l, force)
	case n == 3:
		c.cancel(l)
	case n == 4:
		c.submit(l, machine.ResetDelay{Spec: id}, nil, nil)
	case !exists || n < 9:
		c.put(l, c.app(id, r.IntN(5)), force)
	case n < 12:
		c.scale(l, id, r.IntN(8), force)
	case n < 15:
		c.change(l, core.Change{Restart: []core.PathID{id}, Force: force, GroupID: id.Parent()}, nil)
	case n == 15:
		c.change(l, core.Change{Remove: []core.PathID{id}, Force: force, GroupID: id.Parent()}, nil)
	case n == 16:
		c.killAndScale(l, now)
	case n < 20:
		c.kill(l, id)
	default:
		c.put(l, withCommand(now, c.newCommand(soundCommand)), force)
	}
}

// app returns a random app definition.
func (c *client) app(id core.PathID, instances int) *core.App {
	r := c.w.rnd
	pick := func(n int) bool { return r.IntN(n) == 0 }
	capacities := []core.UpgradeStrategy{{MaximumOverCapacity: 1, MinimumHealthCapacity: 1},
		{MaximumOverCapacity: 0, MinimumHealthCapacity: 0.5},
		{MaximumOverCapacity: 0.2, MinimumHealthCapacity: 1}, {MaximumOverCapacity: 0.5, MinimumHealthCapacity: 0.7},
		{MaximumOverCapacity: 0, MinimumHealthCapacity: 0}}
	strategies := []core.UnreachableStrategy{{}, {InactiveAfterSeconds: 10, ExpungeAfterSeconds: 40},
		{InactiveAfterSeconds: 30, ExpungeAfterSeconds: 30}, {Disabled: true}}

	name := "http"
	a := &core.App{ID: id, Cmd: c.newCommand(soundCommand), BackoffFactor: 1.15, BackoffSeconds: 1, MaxLaunchDelaySeconds: 60, CPUs: 0.5,
		Mem: 128, Instances: instances, Labels: map[string]string{},
		Networks:        []core.Network{{Mode: core.NetworkHost}},
		PortDefinitions: []core.PortDefinition{{Protocol: "tcp", Name: &name}}, Role: "*",
		KillSelection:       []core.KillSelection{core.YoungestFirst, core.OldestFirst}[r.IntN(2)],
		UpgradeStrategy:     capacities[r.IntN(len(capacities))],
		UnreachableStrategy: strategies[r.IntN(len(strategies))]}

	if c.w.opt.PoolLoss == poolAbandoned { // such an app would wait forever for its lost instances
		a.UnreachableStrategy.Disabled = false
	}
	if c.w.opt.Callers {
		c.addCallee(a)
	}
	if c.w.opt.Engines {
		a.Labels[offers.LabelEngine] = c.w.masters[r.IntN(len(c.w.masters))].engine.String()
	}

	if pick(3) {
		a.HealthChecks = c.healthChecks()
	}
	if pick(6) {
		a.ReadinessChecks = []core.ReadinessCheck{{Name: "ready", Protocol: "HTTP", Path: "/", PortName: name,
			IntervalSeconds: 3, TimeoutSeconds: 2, HTTPStatusCodesForReady: []int{200}}}
	}

	if pick(8) {
		a.Constraints = []core.Constraint{{Field: "hostname", Operator: "UNIQUE"}}
		a.Instances = min(a.Instances, 2) // leaves room for an upgrade on the available agents
	}
	if pick(12) {
		a.RequirePorts = true
		a.PortDefinitions[0].Port = firstFixedPort + int(id[len(id)-1]-'0') + 10*int(id[2]-'0')
		a.Instances = min(a.Instances, 2)
	}

	c.bindRandomly(a)
	if c.w.hasRoutedApps() {
		a.Labels["HAPROXY_GROUP"] = "external"
	}
	c.setRollbackLabels(a.Labels)
	c.addControllerLabels(a)
	return a
}

// healthChecks returns random health checks, which either the server or the agent runs.
func (c *client) healthChecks() []core.HealthCheck {
	r := c.w.rnd
	check := core.HealthCheck{Protocol: []string{"HTTP", "MESOS_HTTP"}[r.IntN(2)], Path: new("/"), PortIndex: new(0),
		IntervalSeconds: 5, TimeoutSeconds: 2, GracePeriodSeconds: 5, MaxConsecutiveFailures: r.IntN(4)}
	checks := []core.HealthCheck{check}
	if c.w.opt.Outbreaks && check.IsRunByServer() && r.IntN(2) == 0 {
		for n := range 4 {
			check.Path = new(fmt.Sprint("/", n))
			checks = append(checks, check)
		}
	}
	return checks
}

// isLimitedToTwo reports whether the spec must be limited to two instances to fit on the agents.
func isLimitedToTwo(s core.RunSpec) bool {
	a, ok := s.(*core.App)
	return ok && (a.RequirePorts || len(a.Constraints) > 0)
}

func (c *client) put(l *server, s core.RunSpec, force bool) {
	id := s.SpecID()
	c.change(l, core.Change{Put: []core.RunSpec{s}, Force: force, GroupID: id.Parent()},
		map[core.PathID]expectedSpec{id: readSpec(s, true)})
}

// podID is the ID of the only pod in a world.
const podID core.PathID = "/pod"

func (w *World) isPod(id core.PathID) bool { return id == podID }

// pod randomly creates, changes, scales, restarts or removes the pod, or kills its instances.
func (c *client) pod(l *server, force bool) {
	id, r := podID, c.w.rnd
	_, exists := l.snap.Spec(id)
	switch n := r.IntN(6); {
	case !exists || n < 2:
		p := &core.Pod{ID: id, Role: "*", Scaling: core.PodScaling{Kind: "fixed", Instances: 1 + r.IntN(3)},
			ExecutorResources: core.ExecutorResources{CPUs: 0.1, Mem: 32},
			Scheduling: core.PodScheduling{Backoff: core.PodBackoff{Backoff: 1, BackoffFactor: 1.15,
				MaxLaunchDelay: 60}, KillSelection: core.YoungestFirst,
				Upgrade: core.PodUpgrade{MaximumOverCapacity: 1, MinimumHealthCapacity: 0.5}}}
		if c.w.opt.Kubernetes {
			p.Labels = map[string]string{offers.LabelEngine: c.w.masters[1].engine.String()}
		}

		for _, name := range []string{"one", "two"} {
			k := core.PodContainer{Name: name, Resources: core.PodResources{CPUs: 0.2, Mem: 64},
				Exec:      &core.PodExec{Command: core.ShellOrArgv{Shell: c.newCommand(soundCommand)}},
				Endpoints: []core.Endpoint{{Name: name}}}
			if r.IntN(3) == 0 {
				k.HealthCheck = &core.PodHealthCheck{Exec: &core.CheckExec{Command: k.Exec.Command},
					IntervalSeconds: 5, TimeoutSeconds: 2, GracePeriodSeconds: 5}
			}
			p.Containers = append(p.Containers, k)
		}
		c.put(l, p, force)

	case n == 2:
		c.scale(l, id, r.IntN(4), force)
	case n == 3:
		c.change(l, core.Change{Restart: []core.PathID{id}, Force: force, GroupID: core.Root}, nil)
	case n == 4 && r.IntN(2) == 0:
		c.change(l, core.Change{Remove: []core.PathID{id}, Force: force, GroupID: core.Root}, nil)
	default:
		c.kill(l, id)
	}
}

// scale changes the instance count of a spec. The change is computed from the leader's tree, and recomputed if the tree
// has changed.
func (c *client) scale(l *server, id core.PathID, n int, force bool) {
	onto := func(t core.Tree) (core.Change, error) {
		s, ok := t.Spec(id)
		if !ok {
			return core.Change{}, &core.Error{Kind: core.NotFound, Message: "gone"}
		}
		if isLimitedToTwo(s) {
			n = min(n, 2)
		}
		return core.Change{Put: []core.RunSpec{s.WithInstances(n)}, Force: force, GroupID: id.Parent()}, nil
	}

	ch, err := onto(l.snap)
	if err != nil {
		return
	}

	// An outdated base forces the machine to compute the change again.
	base := l.snap.TreeVersion()
	if c.w.rnd.IntN(3) == 0 {
		base--
	}
	c.submit(l, machine.UpdateTree{Base: base, Change: ch, Rebase: onto}, []core.PathID{id}, nil)
}

// group changes several apps at once, each depending on the one before.
func (c *client) group(l *server, g int, force bool) {
	ch := core.Change{Force: force, GroupID: core.Root, PutGroups: []core.Group{{ID: groupID(g)}}}
	want := map[core.PathID]expectedSpec{}
	for n := range 2 + c.w.rnd.IntN(maxApps-1) {
		a := c.app(appID(g, n), c.w.rnd.IntN(4))
		if n > 0 {
			a.Dependencies = []core.PathID{appID(g, n-1)}
		}
		ch.Put = append(ch.Put, a)
		want[a.ID] = expectedSpec{true, a.Instances, *a.Cmd}
	}
	c.change(l, ch, want)
}

// deleteGroup removes a group and its contents.
func (c *client) deleteGroup(l *server, g int) {
	if _, ok := l.snap.Group(groupID(g)); !ok {
		return
	}

	onto := func(t core.Tree) (core.Change, error) {
		if _, ok := t.Group(groupID(g)); !ok {
			return core.Change{}, &core.Error{Kind: core.NotFound, Message: "gone"}
		}
		ch := core.Change{RemoveGroups: []core.PathID{groupID(g)}, Force: true, GroupID: core.Root}
		for s := range t.SpecsBelow(groupID(g)) {
			ch.Remove = append(ch.Remove, s.SpecID())
		}
		return ch, nil
	}

	ch, err := onto(l.snap)
	if err != nil {
		return
	}

	all := []core.PathID{databaseID(g)}
	for n := range maxApps {
		all = append(all, appID(g, n))
	}
	c.submit(l, machine.UpdateTree{Base: l.snap.TreeVersion(), Change: ch, Rebase: onto}, all, nil)
}

// resident creates or updates an app with a persistent volume.
func (c *client) resident(l *server, force bool) {
	id := core.PathID("/db")
	if c.w.opt.PoolLoss == poolAbandoned { // only an operator may decide that its data is lost
		return
	}

	if c.w.rnd.IntN(3) == 0 {
		c.kill(l, id)
		return
	}
	if _, exists := l.snap.Spec(id); exists && c.w.rnd.IntN(5) == 0 {
		c.change(l, core.Change{Remove: []core.PathID{id}, Force: force}, nil)
		return
	}
	c.put(l, c.database(id), force)
}

// database returns a random definition of an app with a persistent volume.
func (c *client) database(id core.PathID) *core.App {
	a := c.app("/g9/app9", 1+c.w.rnd.IntN(3))
	delete(a.Labels, core.LabelAutoscale)
	a.ID = id
	a.Role = "db"
	a.RequirePorts = false
	a.Constraints = nil
	a.PortDefinitions[0].Port = 0
	a.UpgradeStrategy = core.UpgradeStrategy{MaximumOverCapacity: 0, MinimumHealthCapacity: 0.5}
	a.UnreachableStrategy = core.UnreachableStrategy{Disabled: true}

	c.bindRandomly(a)
	a.Residency = &core.Residency{RelaunchEscalationTimeoutSeconds: 3600, TaskLostBehavior: "WAIT_FOREVER"}
	a.Container = &core.Container{Type: "MESOS",
		Volumes: []core.AppVolume{{ContainerPath: "data", Mode: "RW",
			Persistent: &core.PersistentVolume{Type: "root", Size: 100}}}}
	return a
}

// change submits a change. want holds the expected state of each spec after the response.
func (c *client) change(l *server, ch core.Change, want map[core.PathID]expectedSpec) {
	touched := slices.Concat(ch.Remove, ch.Restart)
	for _, s := range ch.Put {
		touched = append(touched, s.SpecID())
	}

	for _, id := range ch.Remove {
		if want == nil {
			want = map[core.PathID]expectedSpec{}
		}
		want[id] = expectedSpec{}
	}

	onto := func(core.Tree) (core.Change, error) { return ch, nil }
	c.submit(l, machine.UpdateTree{Base: l.snap.TreeVersion(), Change: ch, Rebase: onto,
		Origin: &machine.RequestOrigin{ClientIP: "c", URI: "/v2/apps", Event: "api_post_event", App: touched[0]}}, touched,
		want)
}

func (c *client) kill(l *server, id core.PathID) {
	var ids []core.InstanceID
	wipe := c.w.rnd.IntN(3) == 0
	for i := range l.snap.InstancesOf(id) {
		if c.w.rnd.IntN(2) == 0 {
			ids = append(ids, i.ID)
			c.killRequested[i.ID] = true
		}
	}
	c.submit(l, machine.KillInstances{IDs: ids, Wipe: wipe}, nil, nil)
}

func (c *client) wipe(l *server, i *core.Instance) {
	c.killRequested[i.ID] = true
	c.submit(l, machine.KillInstances{IDs: []core.InstanceID{i.ID}, Wipe: true}, nil, nil)
}

func (c *client) killAndScale(l *server, s core.RunSpec) {
	ch := core.Change{Force: true, GroupID: s.SpecID().Parent()}
	for i := range l.snap.InstancesOf(s.SpecID()) {
		if c.w.rnd.IntN(3) == 0 {
			ch.KillRequested = append(ch.KillRequested, i.ID)
			c.killRequested[i.ID] = true
		}
	}

	fewer := s.WithInstances(max(0, s.InstanceCount()-len(ch.KillRequested)))
	ch.Put = []core.RunSpec{fewer}
	c.change(l, ch, map[core.PathID]expectedSpec{s.SpecID(): readSpec(fewer, true)})
}

// move moves an app, or its group with all apps that have no volumes, to a random engine.
func (c *client) move(l *server, id core.PathID, force bool) {
	r := c.w.rnd
	engine := c.w.masters[r.IntN(len(c.w.masters))].engine.String()
	ch := core.Change{Engines: map[core.PathID]string{id: engine}, Force: force, GroupID: core.Root,
		Move: &core.Move{}, RollbackPolicy: &core.RollbackPolicy{Failures: 1, HealthySeconds: r.IntN(3) * 10, TimeoutSeconds: 90}}
	if r.IntN(3) == 0 {
		ch.Engines[id.Parent()] = engine
		for s := range l.snap.SpecsBelow(id.Parent()) {
			if !s.IsResident() {
				ch.Engines[s.SpecID()] = engine
			}
		}
	}
	c.submit(l, machine.UpdateTree{Base: l.snap.TreeVersion(), Change: ch}, nil, nil)
}

// cancel cancels a random deployment, with or without a rollback.
func (c *client) cancel(l *server) {
	for d := range l.snap.Deployments() {
		if c.w.rnd.IntN(2) == 0 {
			continue
		}

		var all []core.PathID
		for _, a := range d.AffectedSpecs() {
			all = append(all, a.Spec)
		}
		for _, s := range d.Specs {
			all = append(all, s.ID)
		}
		c.submit(l, machine.CancelDeployment{ID: d.ID, Force: c.w.rnd.IntN(3) == 0}, all, nil)
		return
	}
}

// resubmit submits an earlier definition of a spec, or often the current one.
func (c *client) resubmit(l *server, id core.PathID, force bool) {
	if all := l.snap.SpecVersions(id); len(all) > 0 {
		c.put(l, all[max(0, len(all)-1-c.w.rnd.IntN(3))], force)
	}
}

// cleanUp sends the requests that an operator would send after the faults, so that the cluster can converge. It restores the
// targets of bound apps, or else deploys all definitions again.
func (c *client) cleanUp() {
	c.repeats = nil
	if c.w.opt.Bindings {
		c.restoreTargets()
	} else {
		c.resubmitAll()
	}
}

// resubmitAll resubmits every definition until it is acknowledged. This must complete the work
// that canceled and overridden deployments left unfinished (D-58).
func (c *client) resubmitAll() {
	l := c.w.leader
	if c.repeats == nil && l.isServing() {
		for s := range l.snap.SpecsBelow(core.Root) {
			c.repeats = append(c.repeats, s.SpecID())
			delete(c.known, s.SpecID())
		}
	}

	c.repeats = slices.DeleteFunc(c.repeats, func(id core.PathID) bool {
		_, answered := c.known[id]
		return answered
	})
	for _, id := range c.repeats {
		if s, ok := l.snap.Spec(id); ok && l.isServing() && !isScalingOutdated(l, s) {
			c.submit(l, machine.UpdateTree{Base: l.snap.TreeVersion(),
				Change: core.Change{Unchanged: []core.PathID{id}, GroupID: core.Root}}, []core.PathID{s.SpecID()}, nil)
		}
	}

	if len(c.repeats) > 0 || !l.isServing() {
		c.w.clock.after(5000, c.resubmitAll)
	}
}

// isScalingOutdated reports whether a deployment only scales a spec that has outdated instances. As in Marathon, scaling
// replaces no instance, and repeating the definition has no effect until that deployment has finished.
func isScalingOutdated(l *server, s core.RunSpec) bool {
	id := s.SpecID()
	d, isLocked := l.snap.DeploymentOf(id)
	return isLocked && deployments.ActionsIn(d.Steps)[id] == core.ActionScale && deployments.CountOutdated(s, l.snap.InstancesOf(id)) > 0
}

// submit sends a command to a server. The state of a spec is unknown while its latest request is pending (R2). After the response,
// a read must return the requested state (R11).
func (c *client) submit(l *server, cmd machine.Command, touched []core.PathID, want map[core.PathID]expectedSpec) {
	w := c.w
	c.request++
	id := c.request
	for _, p := range touched {
		c.last[p] = id
		delete(c.known, p)
		delete(c.withdrawn, p)
	}

	var withdraw, forgetDependents func()
	l.waiting[id] = func(r machine.Reply) {
		w.tracef("answer %d %v", id, r.Err)
		if r.Err != nil {
			w.checker.checkRejection(cmd, r.Err)
			want = nil
			withdraw()
			forgetDependents()
		}

		w.checker.checkShares(l, cmd, touched, r)
		if isKind(r.Err, core.LimitReached) { // the request must be repeated
			return
		}
		if l != w.leader { // the change was durable before the failover, but the new leader may have changed the state
			return
		}

		for _, p := range touched {
			if c.last[p] == id { // Otherwise, a later request may already have changed the spec.
				c.checkRead(l, p, want)
			}
		}
	}

	w.tracef("request %d to server %d: %T %s", id, l.number, cmd, describe(cmd))
	authorized := c.authorize(cmd, touched)
	l.run(func() {
		withdraw = w.checker.recordRequest(l, cmd)
		forgetDependents = c.recordDependents(l, id, touched)
		l.step(machine.Request{ID: id, Command: authorized})
	})
}

// checkRead checks that a read after a response returns the wanted state of a spec, if there is one (R11). It records the result.
func (c *client) checkRead(l *server, id core.PathID, want map[core.PathID]expectedSpec) {
	s, exists := l.snap.Spec(id)
	read := readSpec(s, exists)
	asked, isChecked := want[id]

	// If a candidate turns autoscaling off, its count takes effect only at the promotion. Until then, it is in ReleasedInstances.
	dropsAutoscaling := exists && !core.IsAutoscaled(s) && core.IsAutoscaled(core.PromotedVersion(l.snap, s))
	if dropsAutoscaling && s.SpecVersionInfo().ReleasedInstances == asked.instances {
		asked.instances = read.instances
	}

	if isChecked && read != asked {
		c.w.fail("R11: the change of %s was acknowledged, but a read returns %+v, want %+v", id, read, asked)
	}
	c.known[id] = read
}

// recordDependents records the baselines of the waiting releases that depend on the specs of a request. It returns a function that
// forgets them, which must be called if the server rejects the request.
func (c *client) recordDependents(l *server, request uint64, touched []core.PathID) (forget func()) {
	st := l.m.State()
	var dependents []core.PathID
	for id, r := range st.Releases() {
		if !r.Is(core.ReleaseWaiting) || !dependsOnAny(&st.View, id, touched, map[core.PathID]bool{}) {
			continue
		}

		baseline := readSpec(st.SpecAt(id, r.Fallback))
		if baseline.exists {
			baseline.instances = r.Count
		}
		if c.withdrawn[id] == nil {
			c.withdrawn[id] = map[uint64]expectedSpec{}
		}
		c.withdrawn[id][request] = baseline
		dependents = append(dependents, id)
	}

	return func() {
		for _, id := range dependents {
			delete(c.withdrawn[id], request)
		}
	}
}

// dependsOnAny reports whether an app depends on one of the targets, directly or through other apps. It reads all stored versions
// of the app, because a release keeps waiting for the dependencies of the candidates before it.
func dependsOnAny(v *state.View, id core.PathID, targets []core.PathID, isVisited map[core.PathID]bool) bool {
	if isVisited[id] {
		return false
	}
	isVisited[id] = true

	var dependencies []core.PathID
	for _, version := range v.SpecVersions(id) {
		dependencies = append(dependencies, version.DependsOn()...)
		if target, isBound := core.TargetOf(version); isBound {
			dependencies = append(dependencies, target)
		}
	}
	for parent := id.Parent(); parent != core.Root; parent = parent.Parent() {
		group, _ := v.Group(parent)
		dependencies = append(dependencies, group.Dependencies...)
	}

	for other := range v.SpecsBelow(core.Root) {
		isDependency := slices.ContainsFunc(dependencies, other.SpecID().IsWithin)
		if isDependency && (slices.Contains(targets, other.SpecID()) || dependsOnAny(v, other.SpecID(), targets, isVisited)) {
			return true
		}
	}
	return false
}

func readSpec(s core.RunSpec, ok bool) expectedSpec {
	if !ok {
		return expectedSpec{}
	}
	if p, ok := s.(*core.Pod); ok {
		return expectedSpec{true, s.InstanceCount(), *p.Containers[0].Exec.Command.Shell}
	}
	return expectedSpec{true, s.InstanceCount(), *s.(*core.App).Cmd}
}

func describe(cmd machine.Command) string {
	switch c := cmd.(type) {
	case machine.UpdateTree:
		out := fmt.Sprintf("%s force %v canaries %d kind %q unchanged %v engines %v", c.Change.By.User, c.Change.Force,
			c.Change.Canaries, c.Change.Kind, c.Change.Unchanged, c.Change.Engines)
		for _, s := range c.Change.Put {
			out += fmt.Sprintf(" put %s %d×%s %v %v", s.SpecID(), s.InstanceCount(), commandOf(s), s.UpgradePolicy(), s.SpecLabels())
		}
		return out + fmt.Sprintf(" remove %v restart %v kill %d", c.Change.Remove, c.Change.Restart,
			len(c.Change.KillRequested))
	case machine.KillInstances:
		return fmt.Sprintf("%v wipe %v", c.IDs, c.Wipe)
	case machine.CancelDeployment:
		return fmt.Sprintf("%s force %v", c.ID, c.Force)
	case machine.Promote:
		return c.ID
	}
	return ""
}
