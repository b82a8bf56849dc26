package deployments

import (
	"cmp"
	"fmt"
	"slices"

	"stadion/core"
)

// canaryFor returns the canary state of a new version s whose other metadata is info, or nil if the version needs no
// promotion. Every new version passes through this function. A version that follows an unpromoted version is therefore
// unpromoted too, unless it returns to a configuration that was released before.
func (p *preparer) canaryFor(s core.RunSpec, info core.VersionInfo) *core.Canary {
	old, exists := p.current.Spec(s.SpecID())
	if !exists {
		return nil
	}
	waiting := core.UnpromotedCanary(old)
	isNewConfig := info.LastConfigChangeAt == p.version
	isNewDefinition := !HasSameConfig(old, s)
	isRestart := p.restart[s.SpecID()]
	isRecovery := p.change.Rollback || p.change.Restores
	switch {
	case isNewConfig && isRecovery && p.wasReleased(s):
		return nil
	case isNewDefinition && p.returnsToRunningRelease(s, info, waiting):
		return nil
	case waiting == nil && (isNewDefinition || isRestart):
		return p.newCanary(old, s)
	case waiting == nil:
		return nil
	}

	c := *waiting
	if isNewDefinition {
		c.Count = cmp.Or(p.change.Canaries, labeledCanaries(s), c.Count)
	}
	if isRestart {
		c.RestartedAt = p.version
	}
	// A new candidate has not earned a weight that its predecessor was raised to.
	weight := labeledWeight(s)
	isLabelChanged := old.SpecLabels()[core.LabelCanaryWeight] != s.SpecLabels()[core.LabelCanaryWeight]
	if weight != nil && (isLabelChanged || c.Weight == nil || isNewDefinition && *weight < *c.Weight) {
		c.Weight = weight
		c.WeightSetBy = core.Author{}
		c.WeightSetAt = 0
	}
	return &c
}

// newCanary returns the canary state with which a release from the version old to s begins. It returns nil if no
// canaries are requested, or if the spec is suspended before or after the change.
func (p *preparer) newCanary(old, s core.RunSpec) *core.Canary {
	c := &core.Canary{Count: cmp.Or(p.change.Canaries, labeledCanaries(s)), Weight: labeledWeight(s)}
	if !p.wasReleased(s) { // the change brings back a candidate that was never promoted
		c.Count = cmp.Or(c.Count, core.UnpromotedCanary(s).Count)
	}
	if c.Count == 0 || old.InstanceCount() == 0 || s.InstanceCount() == 0 {
		return nil
	}
	c.Stable = p.stableVersion(old)
	return c
}

// stableVersion returns the version to maintain beside the canaries of a release that follows the version old. That is
// old itself, unless its own upgrade has not replaced all instances. It may then be the fault that the release fixes, so
// the result is the oldest released version that is still running.
func (p *preparer) stableVersion(old core.RunSpec) core.Timestamp {
	stable := old.SpecVersion()
	info := old.SpecVersionInfo()
	for i := range p.current.InstancesOf(old.SpecID()) {
		if i.Goal != core.GoalRunning || i.Condition != core.Running || i.Version >= stable || info.IsUpToDate(i.Version) {
			continue
		}
		version, ok := p.current.SpecAt(i.Spec, i.Version)
		if ok && core.UnpromotedCanary(version) == nil && core.IsDaemon(version) == core.IsDaemon(old) &&
			version.IsPod() == old.IsPod() {
			stable = i.Version
		}
	}
	return stable
}

// wasReleased reports whether s is not a copy of an unpromoted version, or whether a released version has the same
// configuration.
func (p *preparer) wasReleased(s core.RunSpec) bool {
	if core.UnpromotedCanary(s) == nil {
		return true
	}
	return slices.ContainsFunc(p.current.SpecVersions(s.SpecID()), func(version core.RunSpec) bool {
		return core.UnpromotedCanary(version) == nil && HasSameConfig(version, s)
	})
}

// returnsToRunningRelease reports whether s has the configuration of the stable version, or of another released version
// that still has instances. The waiting argument may be nil.
func (p *preparer) returnsToRunningRelease(s core.RunSpec, info core.VersionInfo, waiting *core.Canary) bool {
	versions := slices.Clone(info.SameConfigAs)
	if waiting != nil {
		versions = append(versions, waiting.Stable)
	}
	return slices.ContainsFunc(versions, func(v core.Timestamp) bool {
		version, ok := p.current.SpecAt(s.SpecID(), v)
		return ok && core.UnpromotedCanary(version) == nil && HasSameConfig(version, s)
	})
}

func labeledCanaries(spec core.RunSpec) int {
	n, _ := ParseRolloutLabel(spec.SpecLabels()[LabelCanary])
	return n
}

func labeledWeight(spec core.RunSpec) *int {
	percent, isSet := core.ParsePercent(spec.SpecLabels()[core.LabelCanaryWeight])
	if !isSet {
		return nil
	}
	return &percent
}

// joinsRelease reports whether a new version of a spec with waiting canaries needs no action of its own, because the
// deployment that holds the spec carries it out. That deployment scales and restarts both versions as required, unless it
// is paused. The kind argument is the action that the version would otherwise need, or "" if it needs none.
func (p *preparer) joinsRelease(kind core.ActionKind, s core.RunSpec) bool {
	d, isHeld := p.current.DeploymentOf(s.SpecID())
	if !isHeld || p.change.Rollback || slices.Contains(p.change.Replaces, d.ID) {
		return false
	}
	old, _ := p.current.Spec(s.SpecID())
	isSameCandidate := core.UnpromotedCanary(old) != nil && HasSameConfig(old, s)
	return isSameCandidate && (kind == "" || !d.Paused())
}

// ResidentCanaryMessage explains why an app or pod with persistent volumes cannot have canaries.
const ResidentCanaryMessage = "canaries cannot be combined with persistent volumes, because a canary would change the data " +
	"of the stable version; release it without canaries"

// checkCanaries rejects the changes that cannot be combined with canaries.
func (p *preparer) checkCanaries(changed []core.RunSpec) error {
	for _, s := range changed {
		err := p.checkHeldRelease(s)
		if err != nil {
			return err
		}
		if core.UnpromotedCanary(s) == nil || p.change.Rollback {
			continue
		}
		id := s.SpecID()
		old, _ := p.current.Spec(id)
		switch {
		case p.change.Move != nil:
			return core.Errorf(core.Conflict, "%s cannot move while its canaries are waiting; promote them or roll back first", id)
		case s.IsResident() || old.IsResident():
			return core.NewValidationError("/", fmt.Sprintf("%s: %s", id, ResidentCanaryMessage))
		case core.IsDaemon(old) != core.IsDaemon(s):
			return core.NewValidationError("/labels/"+core.LabelDaemon, fmt.Sprintf("cannot be added to or removed from %s "+
				"in a release with canaries; change it in a release without canaries", id))
		}
	}
	return nil
}

// checkHeldRelease rejects a change that only scales or restarts s while a new version of s is held back. Such a change would
// take s out of its deployment and upgrade it at once.
func (p *preparer) checkHeldRelease(s core.RunSpec) error {
	id := s.SpecID()
	d, isHeld := p.current.DeploymentOf(id)
	old, exists := p.current.Spec(id)
	if !isHeld || !exists || !p.change.Force && !d.YieldsTo(p.change.By) || p.change.Rollback || core.UnpromotedCanary(s) != nil {
		return nil
	}
	isScalingOrRestart := actionFor(old, s) == core.ActionScale || p.restart[id]
	if s.InstanceCount() == 0 || !isScalingOrRestart || CountOutdated(old, p.current.InstancesOf(id)) == 0 {
		return nil
	}
	if isPausedRemainder(d) {
		return core.Errorf(core.Conflict, "a new version of %[1]s waits in a paused deployment, and this change would "+
			"release it; resume the deployment or roll back %[1]s first", id)
	}
	if _, hasBegun := d.CurrentActionOn(id); hasBegun {
		return nil
	}
	for _, a := range d.CurrentActions() {
		before, _ := p.current.Spec(a.Spec)
		after, _ := p.target.Spec(a.Spec)
		if core.UnpromotedCanary(before) != nil && core.UnpromotedCanary(after) != nil && HasSameConfig(before, after) {
			return core.Errorf(core.Conflict, "a new version of %[1]s waits for the promotion of %[2]s, and this change would "+
				"release it; promote %[2]s or roll back %[1]s first", id, a.Spec)
		}
	}
	return nil
}
