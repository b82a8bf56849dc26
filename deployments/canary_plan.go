package deployments

import (
	"cmp"
	"fmt"

	"stadion/core"
)

// canaryFor returns the canary state of a new version s, or nil if the version needs no
// promotion. Every new version passes through this function. A version that follows an unpromoted version is therefore
// unpromoted too, unless it returns to the stable version or restores a released one.
func (p *preparer) canaryFor(s core.RunSpec) *core.Canary {
	old, exists := p.current.Spec(s.SpecID())
	if !exists {
		return nil
	}

	waiting := core.UnpromotedCanary(old)
	isNewDefinition := !HasSameConfig(old, s)
	isRestart := p.restart[s.SpecID()]
	isRecovery := p.change.Rollback || p.change.Restores
	restoresReleased := isNewDefinition && isRecovery && core.UnpromotedCanary(s) == nil
	if p.returning[s.SpecID()] || restoresReleased {
		return nil
	}

	if waiting == nil {
		if isNewDefinition || isRestart {
			return p.newCanary(old, s)
		}
		return nil
	}

	c := *waiting
	if isNewDefinition {
		c.Count = cmp.Or(p.change.Canaries, labeledCanaries(s), c.Count)
	}

	weight := labeledWeight(s)
	if weight == nil {
		return &c
	}

	// A new candidate has not earned a weight that its predecessor was raised to.
	isUnearned := isNewDefinition && c.Weight != nil && *weight < *c.Weight
	isLabelChanged := old.SpecLabels()[core.LabelCanaryWeight] != s.SpecLabels()[core.LabelCanaryWeight]
	if isLabelChanged || c.Weight == nil || isUnearned {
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
	if core.UnpromotedCanary(s) != nil { // the change brings back a candidate that was never promoted
		c.Count = cmp.Or(c.Count, core.UnpromotedCanary(s).Count)
	}

	c.Stable = p.baselineOf(old).Fallback
	isSuspended := old.InstanceCount() == 0 || s.InstanceCount() == 0
	if c.Count == 0 || c.Stable == 0 || isSuspended {
		return nil
	}
	return c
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

// ResidentCanaryMessage explains why an app or pod with persistent volumes cannot have canaries.
const ResidentCanaryMessage = "canaries cannot be combined with persistent volumes, because a canary would change the data " +
	"of the stable version; release it without canaries"

// checkCanaries rejects the changes that cannot be combined with canaries.
func (p *preparer) checkCanaries(changed []core.RunSpec) error {
	for _, s := range changed {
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
		case core.IsDaemon(old) != core.IsDaemon(s), core.IsDaemon(core.StableOf(p.current, s)) != core.IsDaemon(s):
			return core.NewValidationError("/labels/"+core.LabelDaemon, fmt.Sprintf("cannot be added to or removed from %s "+
				"in a release with canaries; change it in a release without canaries", id))
		}
	}
	return nil
}
