package deployments

import (
	"cmp"
	"fmt"

	"stadion/core"
)

// canaryFor returns the canary that the release of a new version s needs, or nil if the version needs no promotion. While canaries
// wait, any further change needs a promotion too, so that scaling or a small edit cannot roll out the candidate by accident. The
// exception is a return to the stable version or to another released one.
func (p *preparer) canaryFor(s core.RunSpec) *core.Canary {
	id := s.SpecID()
	old, exists := p.current.Spec(id)
	if !exists {
		return nil
	}

	isNewDefinition := !HasSameConfig(old, s)
	restoresReleased := isNewDefinition && p.change.Kind.GoesBack() && p.current.AbandonedCanary(s) == nil
	if p.returning[id] || restoresReleased {
		return nil
	}

	release := p.current.Release(id)
	if !release.NeedsPromotion() {
		if isNewDefinition || p.restart[id] {
			return p.newCanary(old, s)
		}
		return nil
	}

	c := *release.Canary
	if isNewDefinition {
		c.Count = cmp.Or(p.change.Canaries, labeledCanaries(s), c.Count)
	}

	weight := labeledWeight(s)
	if weight == nil {
		return &c
	}

	// If the label says 5% and a user has raised the previous candidate to 50%, a new candidate starts at 5% again.
	isUnearned := isNewDefinition && c.Weight != nil && *weight < *c.Weight
	isLabelChanged := old.SpecLabels()[core.LabelCanaryWeight] != s.SpecLabels()[core.LabelCanaryWeight]
	if isLabelChanged || c.Weight == nil || isUnearned {
		c = core.Canary{Count: c.Count, Weight: weight}
	}
	return &c
}

// canaryAfter returns the canary that the release of a spec has after the change, or nil if the spec needs no promotion.
func (p *preparer) canaryAfter(id core.PathID) *core.Canary {
	if _, isChanged := p.target.specs[id]; isChanged {
		return p.canaries[id]
	}
	if release := p.current.Release(id); release != nil {
		return release.Canary
	}
	return nil
}

// newCanary returns the canary with which a release from the version old to s begins. It returns nil if no
// canaries are requested, or if the spec is suspended before or after the change.
func (p *preparer) newCanary(old, s core.RunSpec) *core.Canary {
	c := &core.Canary{Count: cmp.Or(p.change.Canaries, labeledCanaries(s)), Weight: labeledWeight(s)}
	if abandoned := p.current.AbandonedCanary(s); abandoned != nil { // The change brings that candidate back.
		c.Count = cmp.Or(c.Count, abandoned.Count)
	}

	// Canaries run beside a stable version. Without instances of both versions, there is nothing to compare.
	isSuspended := old.InstanceCount() == 0 || s.InstanceCount() == 0
	if c.Count == 0 || p.baselineOf(old).Fallback == 0 || isSuspended {
		return nil
	}
	return c
}

// promotedAfter is like core.PromotedVersion for a new version s, whose canary must be in p.canaries.
func (p *preparer) promotedAfter(s core.RunSpec) core.RunSpec {
	if p.canaries[s.SpecID()] == nil {
		return s
	}

	old, _ := p.current.Spec(s.SpecID())
	stable, _ := p.current.SpecAt(s.SpecID(), p.baselineOf(old).Fallback)
	return cmp.Or(stable, s)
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
		id := s.SpecID()

		// A rollback must not fail, even if it brings back a version that was never promoted.
		if p.canaries[id] == nil || p.change.Kind == core.ChangeRevert {
			continue
		}

		old, _ := p.current.Spec(id)
		switch {
		case p.change.Move != nil:
			return core.Errorf(core.Conflict, "%s cannot move while its canaries are waiting; promote them or roll back first", id)
		case s.IsResident() || old.IsResident():
			return core.NewValidationError("/", fmt.Sprintf("%s: %s", id, ResidentCanaryMessage))
		}
	}
	return nil
}
