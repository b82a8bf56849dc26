package offers

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"stadion/core"
)

// Class returns the key of the spec's scheduling class. Specs with the same requirements have the same key. If an offer
// does not fit one spec of a class, it does not fit the other specs either, and the reject reasons are the same. This
// holds until the offer's free resources grow. A caller with many waiting specs therefore needs to try only one spec
// per class.
//
// The key is empty if the spec has persistent volumes or a constraint that counts instances. The match of such a spec
// also depends on its reservations or on where its other instances run.
func (c *Compiled) Class() string {
	if c.dependsOnPlacement || len(c.volumes) > 0 {
		return ""
	}
	return c.class
}

// Class is like Compiled.Class, but a spec whose constraints count instances also has a class while none of them is placed.
func (n *Need) Class() string {
	if n.IsOnVolumes || len(n.Compiled.volumes) > 0 {
		return ""
	}
	if n.Counts != nil && n.Counts.Len() == 0 {
		return n.Compiled.class
	}
	return n.Compiled.Class()
}

// Representative returns a Need that represents a waiting instance without a reservation, and a key. Unlike Class, it supports
// volumes and constraints that count instances. It is valid until the placed instances or TargetInstances change.
//
// If an offer does not fit the result, and the match has no Problem, the offer fits no instance with the same key. The reject reasons are
// the same too, unless the spec has an instance on the offer's host. n.Counts must be set if the spec has constraints.
func (n *Need) Representative(inst *core.Instance) (key string, representative *Need) {
	c := n.Compiled
	representative = &Need{Spec: n.Spec, Instance: inst, TargetInstances: n.TargetInstances, Compiled: c}
	if !c.dependsOnPlacement {
		return c.class, representative
	}

	placed := n.Counts.without(inst.ID)
	size := instanceCounts{placed.total, cmp.Or(n.TargetInstances, c.spec.InstanceCount())}
	representative.Counts = emptyCounts(c, 0)
	representative.Counts.total = placed.total

	key = c.class
	for i := range c.constraints {
		k, t := &c.constraints[i], &placed.tallies[i]
		if !k.op.needsTally {
			continue
		}

		// Specs rarely use the same hosts. If a constraint allows the unused ones, the used ones can only add a reason to reject an offer.
		allowsUnused := k.op.match(k, unusedValue, t, size)
		if allowsUnused && (k.field == fieldHost || k.field == fieldHostAt) {
			key += " unused"
			continue
		}

		var exceptions []string
		for value := range t.groups {
			if k.op.match(k, value, t, size) != allowsUnused {
				exceptions = append(exceptions, value)
			}
		}
		slices.Sort(exceptions)
		key += fmt.Sprintf(" %t except %q", allowsUnused, exceptions)
		representative.Counts.tallies[i] = tally{groups: maps.Clone(t.groups), missing: t.missing, sizes: slices.Clone(t.sizes), min: t.min}
	}
	return key, representative
}

// unusedValue represents the values of a constraint's field on which a spec has no instance.
const unusedValue = "\x00"

// DependsOnPlacement reports whether the result of a match depends on where the other instances of the spec run.
func (c *Compiled) DependsOnPlacement() bool { return c.dependsOnPlacement }

// classKey builds the class key from every input of attempt.rejectReasons and attempt.takeVolumes.
func (c *Compiled) classKey() string {
	var b strings.Builder
	executor := ""
	if c.app != nil {
		executor = c.app.Executor
	}

	fmt.Fprintf(&b, "%q %v %v %q %v %v %q %q %v", c.spec.SpecRole(), c.total, c.executor, executor, c.ports,
		c.unsatisfiable, c.roles, c.gpuBehavior, c.hasDomainConstraint)
	for _, l := range c.spec.PlacementConstraints() {
		fmt.Fprintf(&b, " [%q %q %q]", l.Field, l.Operator, l.Value)
	}

	for _, v := range c.volumes {
		fmt.Fprintf(&b, " volume %q %d %d %q", v.kind, v.size, v.maxSize, v.profile)
		for _, k := range v.constraints {
			fmt.Fprintf(&b, " [%q %q %q]", k.field, k.op.name, k.value)
		}
	}

	for i := range c.engines {
		if f := &c.engines[i]; f.selected && len(f.unsupported) == 0 {
			fmt.Fprintf(&b, " %q %v", f.name, c.portsByEngine[f.name])
		}
	}

	if c.policy != nil {
		fmt.Fprintf(&b, " %+v", *c.policy)
	}
	if c.shortWork.agents.IsEnabled() {
		fmt.Fprintf(&b, " run=%v", c.shortWork.isRun)
	}
	if c.needsSecretVolumes {
		b.WriteString(" files")
	}
	if c.nameUse != UsesNoNames {
		fmt.Fprintf(&b, " names=%d", c.nameUse)
	}
	return b.String()
}
