package offers

import (
	"fmt"
	"strings"
)

// Class returns the key of the spec's scheduling class. Specs with the same requirements have the same key. If an offer
// does not fit one spec of a class, it does not fit the other specs either, and the reject reasons are the same. This
// holds until the offer's free resources grow. A caller with many waiting specs therefore needs to try only one spec
// per class.
//
// The key is empty if the spec has persistent volumes or a constraint that counts instances. The match of such a spec
// also depends on its reservations or on where its other instances run.
func (c *Compiled) Class() string {
	if c.dependsOnPlacement {
		return ""
	}
	return c.class
}

// Class is like Compiled.Class, but a spec whose constraints count instances also has a class while none of them is placed.
func (n *Need) Class() string {
	if n.IsOnVolumes {
		return ""
	}
	if n.Counts != nil && n.Counts.Len() == 0 {
		return n.Compiled.class
	}
	return n.Compiled.Class()
}

// DependsOnPlacement reports whether the result of a match depends on where the other instances of the spec run.
func (c *Compiled) DependsOnPlacement() bool { return c.dependsOnPlacement }

// classKey builds the class key from every input of attempt.rejectReasons.
func (c *Compiled) classKey() string {
	if len(c.volumes) > 0 {
		return ""
	}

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
