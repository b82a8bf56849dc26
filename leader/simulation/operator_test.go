package simulation

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"stadion/core"
	"stadion/deployments"
	"stadion/leader/machine"
)

// The first word of a command determines how its tasks behave during the fault period. Afterwards, all tasks are sound.
const (
	soundCommand = "run"
	crashCommand = "crash" // the task fails when it starts
	sickCommand  = "sick"  // the task never passes a health check
)

// newCommand returns a command that no other definition has. The command therefore identifies a release on the agents.
func (c *client) newCommand(kind string) *string {
	c.commands++
	return new(fmt.Sprint(kind, " ", c.commands))
}

// operate performs one random operation with the features that the world enables.
func (c *client) operate() {
	l := c.leader()
	if l == nil {
		return
	}

	opt := c.w.opt
	var choices []func(*server)
	for _, operation := range []struct {
		isEnabled bool
		weight    int
		do        func(*server)
	}{
		{true, 3, c.create},
		{true, 4, c.release},
		{true, 4, c.disturb},
		{true, 1, c.releaseDirectory},
		{opt.Canaries, 1, c.promote},
		{opt.Canaries, 1, c.setWeight},
		{opt.Rollbacks, 1, c.cancel},
		{opt.Rollbacks, 1, c.rollBack},
		{opt.Databases, 2, c.releaseWithDatabase},
		{opt.Databases, 1, c.deleteOrphan},
		{opt.Compat, 1, c.setCompatVersion},
	} {
		for n := 0; operation.isEnabled && n < operation.weight; n++ {
			choices = append(choices, operation.do)
		}
	}

	choices[c.w.rnd.IntN(len(choices))](l)
}

// pickSpec returns a random spec that the filter accepts, or nil if there is none.
func (c *client) pickSpec(l *server, accepts func(core.RunSpec) bool) core.RunSpec {
	var all []core.RunSpec
	for s := range l.snap.SpecsBelow(core.Root) {
		if accepts(s) {
			all = append(all, s)
		}
	}
	if len(all) == 0 {
		return nil
	}
	return all[c.w.rnd.IntN(len(all))]
}

func anySpec(core.RunSpec) bool { return true }

// pickDeployment returns a random running deployment, or nil if there is none.
func (c *client) pickDeployment(l *server) *core.Deployment {
	all := slices.Collect(l.snap.Deployments())
	if len(all) == 0 {
		return nil
	}
	return all[c.w.rnd.IntN(len(all))]
}

// copyOf returns a copy of a definition whose labels and commands may be changed.
func copyOf(spec core.RunSpec) core.RunSpec {
	labels := map[string]string{}
	maps.Copy(labels, spec.SpecLabels())
	if pod, isPod := spec.(*core.Pod); isPod {
		p := *pod
		p.Labels = labels
		p.Containers = slices.Clone(p.Containers)
		return &p
	}
	a := *spec.(*core.App)
	a.Labels = labels
	return &a
}

// withCommand returns a copy of a definition with another command. For a pod, it changes the first container.
func withCommand(spec core.RunSpec, command *string) core.RunSpec {
	spec = copyOf(spec)
	switch s := spec.(type) {
	case *core.Pod:
		s.Containers[0].Exec = &core.PodExec{Command: core.ShellOrArgv{Shell: command}}
	case *core.App:
		s.Cmd = command
	}
	return spec
}

func commandOf(spec core.RunSpec) string { return readSpec(spec, true).cmd }

// create deploys an app or the pod, unless it exists.
func (c *client) create(l *server) {
	r := c.w.rnd
	if r.IntN(8) == 0 {
		c.pod(l, false)
		return
	}

	id := appID(r.IntN(maxGroups), r.IntN(maxApps))
	if _, exists := l.snap.Spec(id); !exists {
		c.put(l, c.app(id, 1+r.IntN(4)), false)
	}
}

// release deploys a new version of a random spec.
func (c *client) release(l *server) {
	if spec := c.pickSpec(l, anySpec); spec != nil {
		c.releaseSpec(l, spec)
	}
}

// releaseSpec deploys a new version of a spec. The version may be faulty and may start with canaries.
func (c *client) releaseSpec(l *server, current core.RunSpec) {
	r := c.w.rnd
	spec := c.nextVersion(current)
	ch := core.Change{Put: []core.RunSpec{spec}, Force: r.IntN(3) > 0, GroupID: spec.SpecID().Parent()}
	if c.w.opt.Canaries && r.IntN(4) > 0 && !spec.IsResident() {
		canaries := 1 + r.IntN(2)
		if r.IntN(4) == 0 {
			canaries = max(1, spec.InstanceCount()) // a blue/green release
		}
		if r.IntN(2) == 0 {
			ch.Canaries = canaries
		} else {
			spec.SpecLabels()[deployments.LabelCanary] = strconv.Itoa(canaries)
		}
	}

	// The policy that the spec's labels state may instead be given with the request. The choice uses
	// no random number, so that it leaves the course of the other operations unchanged.
	policy, _ := deployments.ParseRollbackPolicy(spec.SpecLabels()[deployments.LabelRollback])
	if policy != (core.RollbackPolicy{}) && ch.Force && spec.InstanceCount()%2 == 0 {
		delete(spec.SpecLabels(), deployments.LabelRollback)
		ch.RollbackPolicy = &policy
	}

	c.change(l, ch, map[core.PathID]expectedSpec{spec.SpecID(): readSpec(spec, true)})
}

// releaseDirectory deploys new versions of several apps of one group, as "stadion deploy DIR" does.
func (c *client) releaseDirectory(l *server) {
	r := c.w.rnd
	ch := core.Change{Separately: true, Force: r.IntN(2) == 0, GroupID: core.Root}
	for spec := range l.snap.SpecsBelow(groupID(r.IntN(maxGroups))) {
		if r.IntN(2) == 0 {
			ch.Put = append(ch.Put, c.nextVersion(spec))
		}
	}
	if len(ch.Put) > 0 {
		c.change(l, ch, nil)
	}
}

// nextVersion returns a definition with a new command and new labels for automatic rollbacks.
func (c *client) nextVersion(current core.RunSpec) core.RunSpec {
	r := c.w.rnd
	kind := soundCommand
	if c.w.opt.BadReleases && r.IntN(2) == 0 {
		kind = []string{crashCommand, sickCommand}[r.IntN(2)]
	}

	spec := withCommand(current, c.newCommand(kind))
	if app, isApp := spec.(*core.App); isApp && kind != soundCommand && len(app.HealthChecks) == 0 {
		app.HealthChecks = c.healthChecks()
	}
	c.setRollbackLabels(spec.SpecLabels())
	return spec
}

// setRollbackLabels replaces the labels that cause automatic rollbacks with random ones.
func (c *client) setRollbackLabels(labels map[string]string) {
	r := c.w.rnd
	delete(labels, deployments.LabelRollback)
	if c.w.opt.Deadlines && r.IntN(2) == 0 {
		labels[deployments.LabelRollback] = "failures=0 timeout=" + strconv.Itoa(30+r.IntN(90)) + "s"
	}
	if c.w.opt.Rollbacks && r.IntN(3) == 0 {
		labels[deployments.LabelRollback] += " failures=" + strconv.Itoa(1+r.IntN(3))
	}
}

// disturb performs an everyday operation on a spec that is being deployed, for example while its canaries wait.
func (c *client) disturb(l *server) {
	spec := c.pickSpec(l, func(s core.RunSpec) bool {
		_, isDeploying := l.snap.DeploymentOf(s.SpecID())
		return isDeploying
	})
	if spec == nil {
		c.release(l)
		return
	}

	r := c.w.rnd
	id := spec.SpecID()
	force := r.IntN(3) > 0
	switch r.IntN(7) {
	case 0:
		c.change(l, core.Change{Restart: []core.PathID{id}, Force: force, GroupID: id.Parent()}, nil)
	case 1:
		c.scale(l, id, r.IntN(6), force)
	case 2:
		c.releaseSpec(l, spec)
	case 3:
		c.put(l, spec, force)
	case 4:
		if c.w.opt.Canaries {
			spec = copyOf(spec)
			spec.SpecLabels()[core.LabelCanaryWeight] = strconv.Itoa(r.IntN(101))
			c.put(l, spec, force)
		}
	case 5:
		if c.w.opt.Moves && !spec.IsResident() {
			c.move(l, id, force)
			return
		}
		fallthrough
	default:
		c.kill(l, id)
	}
}

func (c *client) promote(l *server) {
	if d := c.pickDeployment(l); d != nil {
		c.submit(l, machine.Promote{ID: d.ID}, nil, nil)
	}
}

func (c *client) setWeight(l *server) {
	if d := c.pickDeployment(l); d != nil {
		c.submit(l, machine.SetCanaryWeight{ID: d.ID, Percent: c.w.rnd.IntN(101)}, nil, nil)
	}
}

// rollBack restores an earlier version of a spec, with the change that "stadion rollback" causes.
func (c *client) rollBack(l *server) {
	current := c.pickSpec(l, anySpec)
	if current == nil {
		return
	}

	id := current.SpecID()
	versions := l.snap.SpecVersions(id)
	old := versions[c.w.rnd.IntN(len(versions))]
	if commandOf(old) == commandOf(current) {
		return
	}

	ch := core.Change{Put: []core.RunSpec{old}, Kind: core.ChangeRollback, GroupID: core.Root}
	if d, isLocked := l.snap.DeploymentOf(id); isLocked {
		ch.Replaces = []string{d.ID}
	}
	c.change(l, ch, map[core.PathID]expectedSpec{id: readSpec(old, true)})
}

func databaseID(group int) core.PathID { return groupID(group) + "/db" }

// releaseWithDatabase deploys a team's database together with an app that depends on it. If the team has a database
// already, it sometimes deletes that database instead.
func (c *client) releaseWithDatabase(l *server) {
	r := c.w.rnd
	group := r.IntN(maxGroups)
	id := databaseID(group)
	if _, exists := l.snap.Spec(id); exists && r.IntN(3) == 0 {
		c.change(l, core.Change{Remove: []core.PathID{id}, Force: r.IntN(2) == 0, GroupID: id.Parent()}, nil)
		return
	}

	web := c.nextVersion(c.app(appID(group, maxApps-1), 1+r.IntN(3))).(*core.App)
	web.Dependencies = []core.PathID{id}
	c.change(l, core.Change{Put: []core.RunSpec{c.database(id), web}, Force: r.IntN(2) == 0, GroupID: id.Parent()}, nil)
}

// deleteOrphan deletes the volumes of a random orphan.
func (c *client) deleteOrphan(l *server) {
	for i := range l.snap.Instances() {
		if i.IsOrphaned() && c.w.rnd.IntN(3) == 0 {
			c.deleteVolumes(l, i)
			return
		}
	}
}

func (c *client) deleteVolumes(l *server, orphan *core.Instance) {
	for _, v := range orphan.Reservation.Volumes {
		c.submit(l, machine.DeleteVolume{Instance: orphan.ID, Volume: v.ID}, nil, nil)
	}
}

func (c *client) setCompatVersion(l *server) {
	all := core.CompatVersions()
	c.submit(l, machine.SetCompatVersion{Version: all[c.w.rnd.IntN(len(all))], Force: true}, nil, nil)
}

// promoteAll keeps promoting the canaries that wait, so that every deployment can finish. It uses force, because some of them
// fail their requests.
func (c *client) promoteAll() {
	c.w.clock.after(10_000, c.promoteAll)
	l := c.w.leader
	if !l.isServing() {
		return
	}

	for d := range l.snap.Deployments() {
		c.submit(l, machine.Promote{ID: d.ID, Force: true}, nil, nil)
	}
}

// scaleToFit keeps scaling down the apps that need more agents than the world has. The clients choose a count that suits the
// newest version, but the count also applies to the stable version beside canaries, and a rollback keeps it.
func (c *client) scaleToFit() {
	c.w.clock.after(10_000, c.scaleToFit)
	l := c.w.leader
	if !l.isServing() {
		return
	}

	c.shrinkToFit(l)
	for spec := range l.snap.SpecsBelow(core.Root) {
		if spec.InstanceCount() <= 2 {
			continue
		}
		for i := range l.snap.InstancesOf(spec.SpecID()) {
			version, _ := l.snap.SpecOf(i)
			if i.Goal == core.GoalRunning && !i.Condition.IsActive() && isLimitedToTwo(version) {
				c.scale(l, spec.SpecID(), 2, true)

				// The forced request may override an upgrade, which only the next submission completes (D-58).
				c.w.clock.after(5000, func() {
					c.repeats = nil
					c.resubmitAll()
				})
				break
			}
		}
	}
}
