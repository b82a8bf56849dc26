package definitions

import (
	"cmp"
	"slices"

	"stadion/core"
)

// DefaultMaxDefinitionBytes is the default limit for the stored JSON of one app or pod.
const DefaultMaxDefinitionBytes = 512 << 10

// The values of --enable_features that validation rules depend on.
const (
	FeatureSecrets         = "secrets"
	FeatureExternalVolumes = "external_volumes"
	FeatureGPUs            = "gpu_resources"
)

// Config holds the settings that affect definitions. The zero value is valid: it uses the role "*" and enables no
// features.
type Config struct {
	MesosRole           string          // --mesos_role; empty means "*"
	DefaultNetworkName  string          // --default_network_name; if empty, container networks must have a name
	MesosBridgeName     string          // --mesos_bridge_name; empty means "mesos-bridge"
	Features            map[string]bool // --enable_features
	NewGroupEnforceRole bool            // --new_group_enforce_role=top
	Engines             []string        // engines that a definition may select; empty disables the check
	DefaultEngine       core.Engine     // engine of the definitions that select none
	MaxDefinitionBytes  int             // limit for the JSON of one definition; 0 selects DefaultMaxDefinitionBytes

	// These fields are set by ForVersion.
	version core.CompatVersion
	stored  core.Tree
}

func (c *Config) mesosRole() string {
	return cmp.Or(c.MesosRole, "*")
}

func (c *Config) mesosBridge() string {
	return cmp.Or(c.MesosBridgeName, "mesos-bridge")
}

func (c *Config) maxBytes() int {
	if c.MaxDefinitionBytes <= 0 {
		return DefaultMaxDefinitionBytes
	}
	return c.MaxDefinitionBytes
}

// featureMessage returns the violation message for a feature that is not enabled. The unbalanced parenthesis in the
// message is copied from Marathon.
func featureMessage(f string) string {
	return "Feature " + f + " is not enabled. Enable with --enable_features " + f + ")"
}

// roleSet holds the default role of a spec and the roles that it may have.
type roleSet struct {
	defaultRole string
	allowed     []string
	listed      []string // the roles that Marathon's error message lists, if they differ from allowed
}

// rolesFor returns the default and allowed roles for a spec. If enforce is non-nil, it overrides the stored enforceRole
// setting of the spec's top-level group. The override is needed when the same request creates or changes that group.
func (c *Config) rolesFor(id core.PathID, tree core.Tree, enforce *bool) roleSet {
	r := roleSet{defaultRole: c.mesosRole(), allowed: []string{c.mesosRole()}}

	top := id.TopLevel()
	if id != top {
		name := top.Name()
		if c.isRoleEnforced(top, tree, enforce) {
			r = roleSet{defaultRole: name, allowed: []string{name}}
		} else {
			r.allow(name)
		}
	}

	if s, ok := tree.Spec(id); ok {
		r.allow(s.SpecRole())
	}
	return r
}

// residentRole replaces the default role "*" for a spec with persistent volumes on Kubernetes. Reservations need a named
// role, but a user of Kubernetes has no reason to choose one.
const residentRole = "marathon"

// rolesOf adapts the roles of a spec's ID to its definition.
func (c *Config) rolesOf(spec core.RunSpec, r roleSet) roleSet {
	if r.defaultRole == "*" && spec.IsResident() && !c.selectsMesos(spec.SpecLabels()) {
		r.defaultRole = residentRole
		r.allowed = slices.Clone(r.allowed)
		r.allow(residentRole)
	}
	return r
}

// selectsMesos reports whether a definition's label, or else the default engine, selects Mesos.
func (c *Config) selectsMesos(labels map[string]string) bool {
	if name, hasLabel := labels[core.LabelEngine]; hasLabel && len(c.Engines) > 0 {
		return core.ParseEngine(name) == core.Mesos
	}
	return c.DefaultEngine == core.Mesos
}

func (r *roleSet) allow(role string) {
	if !slices.Contains(r.allowed, role) {
		r.allowed = append(r.allowed, role)
	}
}

// isRoleEnforced reports whether a top-level group requires all specs below it to use the group's name as their role.
func (c *Config) isRoleEnforced(top core.PathID, tree core.Tree, override *bool) bool {
	if override != nil {
		return *override
	}
	if g, ok := tree.Group(top); ok {
		return g.EnforceRole != nil && *g.EnforceRole
	}
	return c.NewGroupEnforceRole
}
