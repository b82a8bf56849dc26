package deployments

import (
	"cmp"
	"fmt"
	"slices"

	"stadion/core"
)

// Prepare turns a change into an Update. It applies the change to the current tree, assigns service ports and versions,
// validates the result and computes the steps. The given version must be later than the tree's current version. The
// cost depends on the size of the change, not on the size of the tree.
//
// Prepare also considers the existing instances. An instance that already runs the requested configuration is up to
// date regardless of its version. See resumesUpgrade for outdated instances that no deployment is replacing.
//
// Errors are of type *core.Error. The kind is NotFound for a restart of an unknown spec, and Invalid if validation
// fails or the service ports are exhausted. All validation failures are reported in one error.
func Prepare(current Cluster, ch core.Change, version core.Timestamp, f Flags) (*Update, error) {
	p := &preparer{
		current:   current,
		change:    ch,
		version:   version,
		flags:     f,
		target:    newOverlay(current, version),
		restart:   make(map[core.PathID]bool),
		unchanged: make(map[core.PathID]core.RunSpec),
		returning: make(map[core.PathID]bool),
		unlocked:  make(map[core.PathID]bool),
		canaries:  make(map[core.PathID]*core.Canary),

		hasDefinitions: len(ch.Put)+len(ch.Unchanged) > 0,
	}
	for _, id := range ch.Restart {
		p.restart[id] = true
	}

	if err := p.applyGroups(); err != nil {
		return nil, err
	}
	if err := p.applySpecs(); err != nil {
		return nil, err
	}
	p.removeReplacedGroups()

	deps := newLayerResolver(p.target)
	if err := p.validate(deps); err != nil {
		return nil, err
	}

	u := p.buildUpdate()
	if err := p.checkCanaries(u.Specs); err != nil {
		return nil, err
	}
	if ch.NoPlan {
		return u, nil
	}

	p.replaced = p.findReplacedSpecs(u)
	u.Steps = p.planSteps(deps)
	p.addUnchangedSpecs(u)
	p.planReleases(u)
	p.planCohorts(u)
	p.planRemovals(u)
	if err := p.checkVolumesSurvive(u); err != nil {
		return nil, err
	}

	size := len(u.Steps) * len(u.Changes)
	isLimited := len(ch.Put) > 0 && ch.Kind != core.ChangeRevert
	if isLimited && size > MaxPlanSize {
		return nil, core.NewValidationError("/", fmt.Sprintf(planTooLargeMessage, len(u.Steps), len(u.Changes), size, MaxPlanSize))
	}
	return u, nil
}

// MaxPlanSize limits the size of a plan, which is its number of steps multiplied by its number of specs. The limit
// exists because the whole plan is stored and published at every step. It does not apply to deletions and rollbacks.
const MaxPlanSize = 1000000

const planTooLargeMessage = "the deployment is too large: its dependencies require %d steps for %d apps and pods, and the " +
	"product %d exceeds the limit of %d; split the change into several requests or depend on groups instead"

// addUnchangedSpecs adds an entry to u.Changes for each unchanged spec that a step acts on, so that the spec appears as
// part of the deployment.
func (p *preparer) addUnchangedSpecs(u *Update) {
	for _, step := range u.Steps {
		for _, a := range step.Actions {
			if _, changed := p.target.specs[a.Spec]; !changed {
				u.Changes = append(u.Changes, core.SpecChange{ID: a.Spec, Pod: a.Pod, From: a.Version, To: a.Version})
			}
		}
	}

	slices.SortFunc(u.Changes, func(a, b core.SpecChange) int { return cmp.Compare(a.ID, b.ID) })
}

// preparer holds the inputs and intermediate results of one call of Prepare.
type preparer struct {
	current Cluster
	change  core.Change
	version core.Timestamp
	flags   Flags
	target  *overlay
	restart map[core.PathID]bool
	puts    []core.RunSpec // the change's definitions, with service ports assigned
	// unchanged holds the specs that the change repeats without modification. See planSteps.
	unchanged map[core.PathID]core.RunSpec
	returning map[core.PathID]bool         // specs that return to their baseline, which ends their release
	unlocked  map[core.PathID]bool         // see Update.Unlocked
	canaries  map[core.PathID]*core.Canary // of the new versions; see canaryFor

	hasDefinitions bool                   // the request itself has definitions, not only the withdrawals that follow from it
	replaced       []core.RunSpec         // see findReplacedSpecs
	routeOwners    map[string]core.PathID // the replaced specs by their routes; nil until it is needed
}

// applyGroups removes the deleted groups and their subgroups from the overlay, and adds the new and changed groups.
func (p *preparer) applyGroups() error {
	for _, id := range p.change.RemoveGroups {
		if id == core.Root {
			return core.NewValidationError("/", "must not be root")
		}
		if _, ok := p.current.Group(id); !ok {
			continue
		}

		p.target.groups[id] = nil
		for g := range p.current.GroupsBelow(id) {
			p.target.groups[g.ID] = nil
		}
	}

	for _, g := range p.change.PutGroups {
		p.putGroup(g)
		p.ensureParents(g.ID)
	}
	p.putEngineGroups()
	return nil
}

// putGroup adds a group to the overlay, unless it differs from the stored group only in its version. The group keeps
// its stored engine unless the change sets a different engine.
func (p *preparer) putGroup(g core.Group) {
	old, ok := p.current.Group(g.ID)
	g.Engine = p.engineAfter(g.ID, old.Engine)
	if ok && sameGroup(old, g) {
		delete(p.target.groups, g.ID)
		return
	}

	g.Version = p.version
	p.target.groups[g.ID] = &g
}

func sameGroup(a, b core.Group) bool {
	x := slices.Compact(slices.Sorted(slices.Values(a.Dependencies)))
	y := slices.Compact(slices.Sorted(slices.Values(b.Dependencies)))
	return slices.Equal(x, y) && samePtr(a.EnforceRole, b.EnforceRole) && a.Engine == b.Engine
}

// ensureParents creates the missing ancestor groups of an ID. A new top-level group gets the configured enforceRole.
func (p *preparer) ensureParents(id core.PathID) {
	for id != core.Root {
		id = id.Parent()
		if _, ok := p.target.Group(id); ok {
			return
		}

		old, _ := p.current.Group(id) // The change may remove a group and create it again.
		g := &core.Group{ID: id, Dependencies: []core.PathID{}, Version: p.version, Engine: p.engineAfter(id, old.Engine)}
		if id.Parent() == core.Root {
			g.EnforceRole = new(p.flags.NewGroupEnforceRole)
		}
		p.target.groups[id] = g
	}
}

// applySpecs removes the deleted specs from the overlay, and adds new versions for the changed and restarted specs.
func (p *preparer) applySpecs() error {
	for _, id := range p.change.Remove {
		if _, ok := p.current.Spec(id); ok {
			p.target.specs[id] = nil
		}
	}

	// Ports are assigned before definitions are compared, so that a repeated port 0 does not count as a change.
	puts, err := p.assignPorts(p.change.Put)
	if err != nil {
		return err
	}
	puts = p.addWithdrawals(puts)
	p.puts = puts

	isPod := make(map[core.PathID]bool, len(puts))
	for _, s := range puts {
		id := s.SpecID()
		if pod, duplicate := isPod[id]; duplicate && pod != s.IsPod() {
			return core.NewValidationError("/", appOrPodMessage)
		}
		isPod[id] = s.IsPod()
		if err := p.putSpec(s); err != nil {
			return err
		}
	}
	if err := p.putEngineSpecs(); err != nil {
		return err
	}

	for _, id := range p.change.Restart {
		s, ok := p.target.Spec(id)
		if !ok {
			return core.Errorf(core.NotFound, "App '%s' does not exist", id)
		}
		if s.SpecVersion() == p.version {
			// The change also has a definition for this spec, and versionInfoFor has recorded the restart in it.
			continue
		}

		p.target.specs[id] = p.withNewVersion(s, core.VersionInfo{
			LastScalingAt:      s.SpecVersionInfo().LastScalingAt,
			LastConfigChangeAt: p.version,
			RestartedAt:        p.version,
			Engine:             s.SpecVersionInfo().Engine,
		})
	}

	for _, id := range p.change.Unchanged {
		if s, ok := p.current.Spec(id); ok {
			p.unchanged[id] = s
		}
	}

	p.target.sortIDs()
	return nil
}

// putSpec adds a new version of one definition to the overlay, unless the definition and its stored engine are
// unchanged. If the change does not set the spec's engine, an existing spec keeps its stored engine, and a new spec
// inherits the engine from its groups.
func (p *preparer) putSpec(s core.RunSpec) error {
	id := s.SpecID()
	if id == core.Root || id == "" {
		return core.NewValidationError("/id", "must not be root")
	}

	old, had := p.current.Spec(id)
	if !had {
		p.ensureParents(id)
		engine := p.engineAfter(id, core.InheritedEngine(p.target, s))
		info := core.VersionInfo{
			LastScalingAt:      p.version,
			LastConfigChangeAt: p.version,
			SameConfigAs:       p.sameConfigVersions(core.WithEngine(s, engine), 0),
			Engine:             engine,
		}
		p.target.specs[id] = p.withNewVersion(s, info)
		return nil
	}

	if old.IsPod() != s.IsPod() {
		return core.NewValidationError("/", appOrPodMessage)
	}

	p.ensureParents(id)
	if engine := p.engineAfter(id, old.SpecVersionInfo().Engine); engine != s.SpecVersionInfo().Engine {
		s = core.WithEngine(s, engine)
	}

	info, changed := p.versionInfoFor(old, s)
	if !changed {
		delete(p.target.specs, id) // undoes a removal by the same change
		p.unchanged[id] = old
		return nil
	}

	p.target.specs[id] = p.withNewVersion(s, info)
	return nil
}

// withNewVersion returns a copy of s with the version and author of this change. If the version has a new
// configuration, it also gets the next version number.
func (p *preparer) withNewVersion(s core.RunSpec, info core.VersionInfo) core.RunSpec {
	info.By = p.change.By
	info.RestoredFrom = 0
	info.RecreatedAt = p.recreationTime(s)
	info.Owner = p.ownerAfter(s)
	info.IsUnnumbered = p.staysUnnumbered(s)
	if info.LastConfigChangeAt == p.version {
		info.Number = p.nextNumber(s.SpecID())
		if p.change.Kind.RejectsCurrent() {
			info.RestoredFrom = s.SpecVersionInfo().Number
		}
	}

	// The canary is recorded first, because it determines whose autoscaling policy withScalingInfo applies.
	p.canaries[s.SpecID()] = p.canaryFor(s)
	return p.withScalingInfo(s.WithVersion(p.version, info))
}

// recreationTime returns the RecreatedAt of a new version. A rollback continues the history of the spec that it restores.
func (p *preparer) recreationTime(s core.RunSpec) core.Timestamp {
	current, exists := p.current.Spec(s.SpecID())
	switch {
	case exists:
		return current.SpecVersionInfo().RecreatedAt
	case p.change.Kind.GoesBack():
		return s.SpecVersionInfo().RecreatedAt
	case len(p.current.SpecVersions(s.SpecID())) > 0:
		return p.version
	}
	return 0
}

// ownerAfter returns the owner that a spec has after the change. A deleted spec that is restored keeps its last owner.
func (p *preparer) ownerAfter(s core.RunSpec) core.Owner {
	current, exists := p.current.Spec(s.SpecID())
	if !exists {
		current = s
	}
	return cmp.Or(p.change.Owner, current.SpecVersionInfo().Owner)
}

// nextNumber returns the number of a spec's next configuration. A spec that is deleted and created again continues its
// numbering as long as any of its versions is stored.
func (p *preparer) nextNumber(id core.PathID) int {
	highest := 0
	for _, s := range p.current.SpecVersions(id) {
		highest = max(highest, s.SpecVersionInfo().Number)
	}
	return highest + 1
}

// versionInfoFor returns the VersionInfo that s gets when it replaces the old definition, and reports whether a new
// version is needed. A change that requires no restart keeps lastConfigChangeAt. A requested restart and a move to
// another engine count as configuration changes. A rollback restores the earlier RestartedAt, which cancels any restart
// requested by the reverted deployment.
func (p *preparer) versionInfoFor(old, s core.RunSpec) (info core.VersionInfo, changed bool) {
	info = old.SpecVersionInfo()
	restartedAt := info.RestartedAt
	switch {
	case p.restart[old.SpecID()]:
		restartedAt = p.version
	case p.change.Kind == core.ChangeRevert:
		restartedAt = s.SpecVersionInfo().RestartedAt
	case p.returning[old.SpecID()] && p.hasCandidate(old.SpecID()):
		// The change returns to the stable version, so it takes that version's RestartedAt. A later time would make the stable
		// instances look outdated, and they would be replaced.
		stable, _ := p.current.SpecAt(old.SpecID(), p.baselineOf(old).Fallback)
		restartedAt = stable.SpecVersionInfo().RestartedAt
	}

	// As in Marathon, a new configuration also counts as scaling.
	configChanged := !HasSameConfig(old, s)
	if configChanged || old.InstanceCount() != s.InstanceCount() {
		info.LastScalingAt = p.version
	}
	info.Engine = s.SpecVersionInfo().Engine

	keepsInstances := !configChanged && restartedAt == info.RestartedAt && !p.needsMove(old, s)
	if keepsInstances {
		return info, !old.SameDefinition(s) || info.Engine != old.SpecVersionInfo().Engine
	}

	info.LastConfigChangeAt = p.version
	info.RestartedAt = restartedAt
	info.SameConfigAs = p.sameConfigVersions(s, restartedAt)
	return info, true
}

// buildUpdate returns the differences between the current tree and the target tree, sorted by ID.
func (p *preparer) buildUpdate() *Update {
	u := &Update{Version: p.version, Target: p.target, Halted: p.change.Halt, Unlocked: p.unlocked}
	for _, id := range p.target.specIDs {
		s := p.target.specs[id]
		old, had := p.current.Spec(id)
		c := core.SpecChange{ID: id}
		if had {
			c.From = old.SpecVersion()
			c.Pod = old.IsPod()
		}
		if s == nil {
			u.Removed = append(u.Removed, id)
		} else {
			u.Specs = append(u.Specs, s)
			c.To = s.SpecVersion()
			c.Pod = s.IsPod()
		}
		u.Changes = append(u.Changes, c)
	}

	for _, id := range p.target.groupIDs {
		g := p.target.groups[id]
		c := core.GroupChange{ID: id, To: g}
		if old, had := p.current.Group(id); had {
			c.From = &old
		}
		if g == nil {
			u.RemovedGroups = append(u.RemovedGroups, id)
		} else {
			u.Groups = append(u.Groups, *g)
		}
		u.GroupChanges = append(u.GroupChanges, c)
	}

	// A change with NoPlan keeps the tree's version if it has no effect. Any other request gets a new version even if it has no
	// effect. A client can tell that its PUT changed nothing, because the version in the response differs from the version of its
	// app.
	if p.change.NoPlan && len(u.Changes)+len(u.GroupChanges) == 0 && p.current.TreeVersion() != 0 {
		u.Version = p.current.TreeVersion()
	}
	return u
}
