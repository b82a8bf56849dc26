package core

import "slices"

// VersionInfo is the pair of stamps beside a spec's version (behaviour.md 1.3), and what tells which instances run the
// spec's configuration already, and who made the version. Only the stamps are shown.
type VersionInfo struct {
	LastScalingAt      Timestamp `json:"lastScalingAt"`
	LastConfigChangeAt Timestamp `json:"lastConfigChangeAt"`
	// RestartedAt is the last restart that was asked for: instances from before it are not up to date.
	RestartedAt Timestamp `json:"-"`
	// SameAs are the earlier versions that instances ran when this configuration came and that do not differ from it: a
	// rollback, or a definition that was there before.
	SameAs []Timestamp `json:"-"`
	By     Author      `json:"-"`
}

// UpToDate reports whether an instance of some version of the spec runs the present configuration, so that there is no
// need to replace it.
func (v VersionInfo) UpToDate(version Timestamp) bool {
	return version >= v.LastConfigChangeAt || slices.Contains(v.SameAs, version)
}

// Backoff is the delay policy of failing launches, in seconds (behaviour.md 4.3).
type Backoff struct {
	Seconds           float64
	Factor            float64
	MaxLaunchDelaySec float64
}

// UpgradeStrategy bounds a rolling upgrade by fractions of the instance count (behaviour.md 3).
type UpgradeStrategy struct {
	MaximumOverCapacity   Num `json:"maximumOverCapacity" need:"value" validate:"min=0,max=1"`
	MinimumHealthCapacity Num `json:"minimumHealthCapacity" need:"value" validate:"min=0,max=1"`
}

// KillSelection says which of two equal instances dies first (behaviour.md 3.6).
type KillSelection string

// The kill selections.
const (
	YoungestFirst KillSelection = "YOUNGEST_FIRST"
	OldestFirst   KillSelection = "OLDEST_FIRST"
)

// RunSpec is what an app and a pod have in common: all that planning, queueing and matching need to know.
// *App and *Pod implement it. Implementations are immutable once shared.
type RunSpec interface {
	SpecID() PathID
	IsPod() bool
	SpecVersion() Timestamp
	Stamps() VersionInfo // both equal the version where the spec never knew better
	// WithVersion returns a copy that carries the given stamps.
	WithVersion(version Timestamp, info VersionInfo) RunSpec
	InstanceCount() int
	WithInstances(n int) RunSpec
	SpecRole() string
	SpecLabels() map[string]string
	DependsOn() []PathID
	Upgrade() UpgradeStrategy
	BackoffPolicy() Backoff
	Kill() KillSelection
	Unreachable() UnreachableStrategy
	PlacementConstraints() []Constraint
	Resident() bool // has at least one persistent volume (behaviour.md 1.8)
	// SameConfig reports whether other differs in nothing that would restart instances (behaviour.md 1.4).
	SameConfig(other RunSpec) bool
	// SameAll reports whether other differs in nothing but version stamps.
	SameAll(other RunSpec) bool
	// Checks reports which kinds of checks gate "healthy" and "ready" (behaviour.md 3.5).
	HasHealthChecks() bool
	HasReadinessChecks() bool
}

// Canonical is a spec in the form in which SameAll compares it (behaviour.md 1.4).
func Canonical(spec RunSpec) RunSpec {
	switch s := spec.(type) {
	case *App:
		return new(canonical(*s))
	case *Pod:
		return new(canonicalPod(*s))
	}
	return spec
}

// SameTasks reports whether two definitions launch identical tasks. It is SameConfig, except that a health check
// without a port equals one with portIndex 0. Marathon adds that index on some routes and not on others, and the
// difference must not replace running tasks.
func SameTasks(a, b RunSpec) bool {
	indexed := func(s RunSpec) RunSpec {
		app, ok := s.(*App)
		if !ok {
			return s
		}
		c := *app
		c.HealthChecks = WithDefaultPortIndex(c.HealthChecks)
		return &c
	}
	return indexed(a).SameConfig(indexed(b))
}

// ConfigRef names one configuration of a spec: scaling keeps it, a config change makes a new one (behaviour.md 4.3).
type ConfigRef struct {
	Spec         PathID
	ConfigChange Timestamp
}

// RefOf is the configuration reference of a spec.
func RefOf(s RunSpec) ConfigRef { return ConfigRef{s.SpecID(), s.Stamps().LastConfigChangeAt} }
