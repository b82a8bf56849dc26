package deployments

import (
	"cmp"
	"fmt"
	"slices"

	"stadion/core"
)

// Prepare makes a change ready to be stored: it applies it to the present tree, assigns service ports (behaviour.md
// 1.6), stamps versions (1.3, 1.4), checks the result (http-api.md 4.11.1, 4.12, 6.7) and computes the steps (2.1,
// 2.2). stamp must be later than the tree's own (D-20). The cost depends on the change, not on the size of the tree;
// only where now cannot tell whether a service port is taken (see servicePorts) are all apps looked at.
//
// What runs is looked at as well: instances that have the wanted configuration already are up to date whatever their
// version, and a spec that the change names gets a rolling upgrade where others are left of which no deployment takes
// care, also when its definition stays as it is (D-58).
//
// Errors are *core.Error: Invalid for broken rules, all told together, and when the range of service ports is used up;
// NotFound for the restart of an unknown spec.
func Prepare(now Cluster, ch core.Change, stamp core.Timestamp, f Flags) (*Update, error) {
	p := &preparer{now: now, change: ch, stamp: stamp, flags: f, tree: newOverlay(now, stamp),
		restart: make(map[core.PathID]bool), unchanged: make(map[core.PathID]core.RunSpec)}
	for _, id := range ch.Restart {
		p.restart[id] = true
	}
	if err := p.applyGroups(); err != nil {
		return nil, err
	}
	if err := p.applySpecs(); err != nil {
		return nil, err
	}
	p.giveWay()
	w := newLayers(p.tree)
	if err := p.check(w); err != nil {
		return nil, err
	}
	u := p.update()
	if !ch.NoPlan {
		steps, err := p.steps(w)
		if err != nil {
			return nil, err
		}
		u.Steps = steps
		p.listRepeated(u)
		if n := len(steps) * len(u.Changes); n > MaxPlan && len(ch.Put) > 0 && !ch.Rollback {
			return nil, core.NotValid("/", fmt.Sprintf(planText, len(steps), len(u.Changes), n, MaxPlan))
		}
	}
	return u, nil
}

// MaxPlan bounds the steps of a plan times the apps and pods in it: the whole plan is stored and told at each step.
// What goes or goes back is not bounded.
const MaxPlan = 1000000

const planText = "dependencies make this a deployment of %d steps for %d apps and pods, which is %d together, more than the allowed %d: " +
	"make the change in several requests or depend on groups"

// listRepeated adds the specs that have an action though they stay as they are to the changes: the deployment is about
// them, and so is what people are shown of it.
func (p *preparer) listRepeated(u *Update) {
	for _, step := range u.Steps {
		for _, a := range step.Actions {
			if _, changed := p.tree.specs[a.Spec]; !changed {
				u.Changes = append(u.Changes, core.SpecChange{ID: a.Spec, Pod: a.Pod, From: a.Version, To: a.Version})
			}
		}
	}
	slices.SortFunc(u.Changes, func(a, b core.SpecChange) int { return cmp.Compare(a.ID, b.ID) })
}

type preparer struct {
	now     Cluster
	change  core.Change
	stamp   core.Timestamp
	flags   Flags
	tree    *overlay
	restart map[core.PathID]bool
	puts    []core.RunSpec // those of the change, with service ports
	// unchanged are specs that the change names as they are; see steps.
	unchanged map[core.PathID]core.RunSpec
}

// applyGroups takes out removed groups with all groups below them and puts in new and changed ones.
func (p *preparer) applyGroups() error {
	for _, id := range p.change.RemoveGroups {
		if id == core.Root {
			return core.NotValid("/", "must not be root")
		}
		if _, ok := p.now.Group(id); !ok {
			continue
		}
		p.tree.groups[id] = nil
		for g := range p.now.GroupsBelow(id) {
			p.tree.groups[g.ID] = nil
		}
	}
	for _, g := range p.change.PutGroups {
		p.putGroup(g)
		p.ensureParents(g.ID)
	}
	return nil
}

// putGroup keeps the stored group where nothing but the version differs: groups that did not change are not written.
func (p *preparer) putGroup(g core.Group) {
	if old, ok := p.now.Group(g.ID); ok && sameGroup(old, g) {
		delete(p.tree.groups, g.ID)
		return
	}
	g.Version = p.stamp
	p.tree.groups[g.ID] = &g
}

func sameGroup(a, b core.Group) bool {
	x, y := slices.Sorted(slices.Values(a.Dependencies)), slices.Sorted(slices.Values(b.Dependencies))
	return slices.Equal(slices.Compact(x), slices.Compact(y)) && samePtr(a.EnforceRole, b.EnforceRole)
}

// ensureParents makes the groups that enclose an id where they are missing. A new top-level group gets the
// configured enforceRole (http-api.md 6.6).
func (p *preparer) ensureParents(id core.PathID) {
	for id != core.Root {
		id = id.Parent()
		if _, ok := p.tree.Group(id); ok {
			return
		}
		g := &core.Group{ID: id, Dependencies: []core.PathID{}, Version: p.stamp}
		if id.Parent() == core.Root {
			g.EnforceRole = new(p.flags.NewGroupEnforceRole)
		}
		p.tree.groups[id] = g
	}
}

// applySpecs takes out removed specs, puts in stamped new versions and restarts what is to be restarted.
func (p *preparer) applySpecs() error {
	for _, id := range p.change.Remove {
		if _, ok := p.now.Spec(id); ok {
			p.tree.specs[id] = nil
		}
	}
	puts, err := p.assignPorts(p.change.Put)
	if err != nil {
		return err
	}
	p.puts = puts
	kinds := make(map[core.PathID]bool, len(puts))
	for _, s := range puts {
		id := s.SpecID()
		if pod, twice := kinds[id]; twice && pod != s.IsPod() {
			return core.NotValid("/", appOrPodText)
		}
		kinds[id] = s.IsPod()
		if err := p.putSpec(s); err != nil {
			return err
		}
	}
	for _, id := range p.change.Restart {
		s, ok := p.tree.Spec(id)
		if !ok {
			return core.Errorf(core.NotFound, "App '%s' does not exist", id)
		}
		if s.SpecVersion() == p.stamp {
			continue
		}
		p.tree.specs[id] = p.stamped(s,
			core.VersionInfo{LastScalingAt: s.Stamps().LastScalingAt, LastConfigChangeAt: p.stamp,
				RestartedAt: p.stamp})
	}
	for _, id := range p.change.Repeated {
		if s, ok := p.now.Spec(id); ok {
			p.unchanged[id] = s
		}
	}
	p.tree.seal()
	return nil
}

// putSpec stamps one definition by the tables of behaviour.md 1.3 and 1.4.
func (p *preparer) putSpec(s core.RunSpec) error {
	id := s.SpecID()
	if id == core.Root || id == "" {
		return core.NotValid("/id", "must not be root")
	}
	old, had := p.now.Spec(id)
	if !had {
		info := core.VersionInfo{LastScalingAt: p.stamp, LastConfigChangeAt: p.stamp, SameAs: p.sameAs(s, 0)}
		p.tree.specs[id] = p.stamped(s, info)
		p.ensureParents(id)
		return nil
	}
	if old.IsPod() != s.IsPod() {
		return core.NotValid("/", appOrPodText)
	}
	p.ensureParents(id)
	info, changed := p.stampsFor(old, s)
	if !changed {
		delete(p.tree.specs, id) // put back what the same change took out
		p.unchanged[id] = old
		return nil
	}
	p.tree.specs[id] = p.stamped(s, info)
	return nil
}

// stamped is a definition as a version of this change.
func (p *preparer) stamped(s core.RunSpec, info core.VersionInfo) core.RunSpec {
	info.By = p.change.By
	return s.WithVersion(p.stamp, info)
}

// stampsFor decides the stamps of a definition that replaces old (behaviour.md 1.3). A change that restarts nothing
// and is no scaling makes a version of its own that keeps lastConfigChangeAt (D-05). A restart asked for together
// with new content counts as a config change. A rollback takes back the restart that the deployment asked for.
func (p *preparer) stampsFor(old, s core.RunSpec) (info core.VersionInfo, changed bool) {
	info = old.Stamps()
	restartedAt := info.RestartedAt
	switch {
	case p.restart[old.SpecID()]:
		restartedAt = p.stamp
	case p.change.Rollback:
		restartedAt = s.Stamps().RestartedAt
	}
	config := !old.SameConfig(s)
	if config || old.InstanceCount() != s.InstanceCount() {
		info.LastScalingAt = p.stamp
	}
	if !config && restartedAt == info.RestartedAt {
		return info, !old.SameAll(s)
	}
	info.LastConfigChangeAt, info.RestartedAt, info.SameAs = p.stamp, restartedAt, p.sameAs(s, restartedAt)
	return info, true
}

// update lists what differs between the two trees, everything in order of ids.
func (p *preparer) update() *Update {
	u := &Update{Stamp: p.stamp, Target: p.tree}
	for _, id := range p.tree.specIDs {
		s := p.tree.specs[id]
		old, had := p.now.Spec(id)
		c := core.SpecChange{ID: id}
		if had {
			c.From, c.Pod = old.SpecVersion(), old.IsPod()
		}
		if s == nil {
			u.Removed = append(u.Removed, id)
		} else {
			u.Specs = append(u.Specs, s)
			c.To, c.Pod = s.SpecVersion(), s.IsPod()
		}
		u.Changes = append(u.Changes, c)
	}
	for _, id := range p.tree.groupIDs {
		g := p.tree.groups[id]
		c := core.GroupChange{ID: id, To: g}
		if old, had := p.now.Group(id); had {
			c.From = &old
		}
		if g == nil {
			u.RemovedGroups = append(u.RemovedGroups, id)
		} else {
			u.Groups = append(u.Groups, *g)
		}
		u.GroupChanges = append(u.GroupChanges, c)
	}
	if len(u.Changes)+len(u.GroupChanges) == 0 && p.now.RootStamp() != 0 {
		u.Stamp = p.now.RootStamp()
	}
	return u
}
