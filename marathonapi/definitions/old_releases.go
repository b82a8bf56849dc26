package definitions

import "stadion/core"

// ForVersion returns a configuration that also accepts the definitions that an older Marathon release accepted. The
// tree argument holds the stored definitions.
//
// The rules of the old releases are not implemented one by one. Instead, a request may keep the violations that the
// stored definition already has. The old Marathon accepted that definition, and users still deploy it.
func (c *Config) ForVersion(version core.CompatVersion, tree core.Tree) *Config {
	if version == core.CompatNewest {
		return c
	}
	old := *c
	old.version, old.stored = version, tree
	return &old
}

// acceptsAnyResourceRole reports whether acceptedResourceRoles may name roles that the app or pod does not have.
func (c *Config) acceptsAnyResourceRole() bool { return c.version.Before(core.Compat1_9) }

// withoutInherited returns found without the inherited violations, which are those that the stored definition of the
// spec also has. It has an effect only if the configuration was returned by ForVersion.
func (c *Config) withoutInherited(spec core.RunSpec, found violations) violations {
	if c.stored == nil || len(found) == 0 {
		return found
	}
	old, exists := c.stored.Spec(spec.SpecID())
	if !exists || old.IsPod() != spec.IsPod() {
		return found
	}

	if spec.InstanceCount() > old.InstanceCount() {
		// Scaling up would worsen a violation that the instance count causes, so such a violation must not count as
		// inherited.
		old = old.WithInstances(0)
	}

	strict := *c
	strict.stored = nil
	for _, inherited := range strict.checkStages(old) {
		found = subtractViolations(found, inherited)
	}
	return found
}
