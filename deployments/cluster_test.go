package deployments

import (
	"fmt"
	"slices"
	"strings"

	"stadion/core"
)

// stableVersion is the version of the old instances in these tests.
const stableVersion core.Timestamp = 1

// cluster simulates the machine and the agents for one spec. It applies the decisions of Next, and starts, fails and
// terminates instances.
type cluster struct {
	target        core.RunSpec
	insts         []*core.Instance
	unhealthy     map[core.InstanceID]bool // runs, but a health check fails
	unready       map[core.InstanceID]bool
	killRequested map[core.InstanceID]bool
	hold          int
	seq           int
	now           core.Timestamp
	timed         bool // pass the time to Next, so that instances must run for a while to count
	// startUnhealthy and startUnready set the initial state of new instances once they run.
	startUnhealthy, startUnready bool
}

func newCluster(target core.RunSpec) *cluster {
	return &cluster{target: target, unhealthy: map[core.InstanceID]bool{}, unready: map[core.InstanceID]bool{},
		killRequested: map[core.InstanceID]bool{}, now: 1000}
}

// upgrade returns an app with n instances whose configuration changed in version 2.
func upgrade(n int, minimum, over float64) *core.App {
	a := app("/a", "2", n)
	a.Version = 2
	a.UpgradeStrategy = core.UpgradeStrategy{MinimumHealthCapacity: core.Num(minimum),
		MaximumOverCapacity: core.Num(over)}
	return a
}

func persistent(a *core.App) *core.App {
	a.Container = &core.Container{Volumes: []core.AppVolume{{ContainerPath: "d",
		Persistent: &core.PersistentVolume{Size: 1}}}}
	return a
}

func (c *cluster) add(version core.Timestamp, cond core.Condition) *core.Instance {
	c.seq++
	c.now++
	i := &core.Instance{ID: core.InstanceID(fmt.Sprintf("a.instance-%05d", c.seq)), Spec: "/a", Version: version,
		Condition: cond, Since: c.now, QueuedAt: c.now}
	if cond == core.Running || cond == core.Killing || cond == core.Unreachable || cond == core.UnreachableInactive {
		i.ActiveSince = c.now
	}
	if cond != core.Scheduled {
		i.Incarnation = 1
		i.Tasks = []core.Task{{StagedAt: c.now}}
		if c.target.IsResident() {
			i.Reservation = &core.Reservation{ID: string(i.ID)}
		}
	}
	c.insts = append(c.insts, i)
	return i
}

func (c *cluster) addMany(n int, version core.Timestamp, cond core.Condition) {
	for range n {
		c.add(version, cond)
	}
}

func (c *cluster) view() *SpecView {
	v := &SpecView{Target: c.target, Instances: slices.Clone(c.insts),
		Healthy: func(i *core.Instance) bool { return i.Condition == core.Running && !c.unhealthy[i.ID] },
		Ready:   func(i *core.Instance) bool { return !c.unready[i.ID] }}
	if c.hold > 0 {
		v.Stable = c.target
		v.Release = &core.Release{State: core.ReleaseCanary}
		v.Canary = &CanaryView{Canary: core.Canary{Count: c.hold},
			IsReleased: func(i *core.Instance) bool { return i.Version == stableVersion },
			IsDrained:  func(*core.Instance) bool { return false }}
	}
	if c.timed {
		v.Now = c.now
	}
	if len(c.killRequested) > 0 {
		v.KillRequested = func(id core.InstanceID) bool { return c.killRequested[id] }
	}
	return v
}

// apply applies a decision as the contract of Next requires.
func (c *cluster) apply(kind core.ActionKind, d Decision) {
	for _, id := range d.Stop {
		i := c.byID(id)
		i.Goal = core.GoalDecommissioned
		if kind != core.ActionStop && i.Reservation != nil {
			i.Goal = core.GoalStopped
		}
	}
	c.insts = slices.DeleteFunc(c.insts, isExpungeable)
	for range d.Start {
		c.start(c.target.SpecVersion())
	}
	for range d.StartStable {
		c.start(stableVersion)
	}
}

// isExpungeable reports whether an instance can be expunged.
func isExpungeable(i *core.Instance) bool {
	return i.Goal == core.GoalDecommissioned && (i.Condition == core.Scheduled || i.Condition.IsTerminal())
}

func (c *cluster) start(version core.Timestamp) {
	for _, i := range c.insts {
		if i.Goal == core.GoalStopped && (i.Condition == core.Scheduled || i.Condition.IsTerminal()) {
			i.Goal, i.Condition, i.Version = core.GoalRunning, core.Scheduled, version
			return
		}
	}
	c.add(version, core.Scheduled)
}

func (c *cluster) byID(id core.InstanceID) *core.Instance {
	for _, i := range c.insts {
		if i.ID == id {
			return i
		}
	}
	panic("unknown instance " + id)
}

// setCondition sets the condition of an instance, and removes the instances that can be expunged.
func (c *cluster) setCondition(i *core.Instance, to core.Condition) {
	c.now++
	i.Condition, i.Since = to, c.now
	switch to {
	case core.Provisioned:
		i.IsRelaunched = i.Incarnation > 0
		i.Incarnation++
		i.Tasks = []core.Task{{StagedAt: c.now}}
		if c.target.IsResident() {
			i.Reservation = &core.Reservation{ID: string(i.ID)}
		}
		delete(c.unhealthy, i.ID)
		delete(c.unready, i.ID)
	case core.Running:
		i.ActiveSince = c.now
		if c.startUnhealthy {
			c.unhealthy[i.ID] = true
		}
		if c.startUnready {
			c.unready[i.ID] = true
		}
	}
	c.insts = slices.DeleteFunc(c.insts, isExpungeable)
}

// settle applies the decisions of Next until it requests nothing more. Kills take effect only when die is called.
func (c *cluster) settle(kind core.ActionKind) Decision {
	for range 1000 {
		d := Next(core.Action{Kind: kind, Spec: "/a", Version: c.target.SpecVersion()}, c.view())
		if d.Start == 0 && len(d.Stop) == 0 {
			return d
		}
		c.apply(kind, d)
	}
	panic("Next never rests")
}

// launch moves all waiting instances to Running.
func (c *cluster) launch() {
	for _, i := range slices.Clone(c.insts) {
		if i.IsScheduled() {
			c.setCondition(i, core.Provisioned)
		}
	}
	for _, i := range slices.Clone(c.insts) {
		if i.Goal == core.GoalRunning && (i.Condition == core.Provisioned || i.Condition == core.Staging ||
			i.Condition == core.Starting) {
			c.setCondition(i, core.Running)
		}
	}
}

// completeKills completes all kills in flight.
func (c *cluster) completeKills() {
	for _, i := range slices.Clone(c.insts) {
		if isStopping(i) {
			c.setCondition(i, core.Killed)
		}
	}
}

// summary summarizes a rolling upgrade. For example, "old 3+1x new 2" means 3 old instances, 1 more being killed, and 2
// new instances.
func (c *cluster) summary() string {
	var old, stopping, fresh, waiting int
	for _, i := range c.insts {
		switch {
		case i.Goal != core.GoalRunning:
			if isStopping(i) {
				stopping++
			}
		case i.Version < c.target.SpecVersionInfo().LastConfigChangeAt:
			old++
		case i.IsScheduled():
			waiting++
		default:
			fresh++
		}
	}
	var b strings.Builder
	fmt.Fprintf(&b, "old %d", old)
	if stopping > 0 {
		fmt.Fprintf(&b, "+%dx", stopping)
	}
	fmt.Fprintf(&b, " new %d", fresh)
	if waiting > 0 {
		fmt.Fprintf(&b, "+%dq", waiting)
	}
	return b.String()
}
