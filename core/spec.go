package core

import "slices"

// VersionInfo holds the metadata of a spec version, such as its author and the times at which the spec was last scaled
// and reconfigured. The API shows only LastScalingAt and LastConfigChangeAt.
type VersionInfo struct {
	LastScalingAt      Timestamp `json:"lastScalingAt"`
	LastConfigChangeAt Timestamp `json:"lastConfigChangeAt"`
	// RestartedAt is the time of the last requested restart. Instances of earlier versions are not up to date.
	RestartedAt Timestamp `json:"-"`
	// SameConfigAs lists earlier versions that have the same configuration as this version. It includes only versions
	// that still had instances when this configuration was deployed. A configuration can recur after a rollback, or
	// when an earlier definition is submitted again.
	SameConfigAs []Timestamp `json:"-"`
	By           Author      `json:"-"`
	Owner        Owner       `json:"-"`
	// Number is the configuration number shown to users, such as the 3 in "v3". It starts at 1 and increases with each
	// configuration change, but not with scaling. It is 0 in a definition that was read from the API.
	Number int `json:"-"`
	// If a rollback created this version, RestoredFrom is the Number of the restored configuration. Otherwise it is 0.
	RestoredFrom int `json:"-"`
	// RecreatedAt is the time at which the spec took the ID of a deleted one, or 0. Earlier versions belong to that other spec.
	RecreatedAt Timestamp `json:"-"`
	// Engine is the name of the spec's stored engine, or empty if there is none. A stored engine takes precedence over
	// the engine that labels and flags select. It is not part of the definition, so every later version keeps it until
	// a Change sets a different engine.
	Engine string `json:"-"`
	// ReleasedInstances is the instance count that was last submitted with a definition of an autoscaled app. It is 0
	// if that count is unknown.
	ReleasedInstances int `json:"-"`
	// ManuallyScaledAt is the time at which a user last changed the instance count of an autoscaled app, or 0.
	ManuallyScaledAt Timestamp `json:"-"`
	// IsUnnumbered is set if an app mentions MemberVariable but has no members, because Marathon or version 0.1.0 created its volumes.
	IsUnnumbered bool `json:"-"`
}

// IsUpToDate reports whether an instance of the given version runs the current configuration, so that it does not need
// to be replaced.
func (v VersionInfo) IsUpToDate(version Timestamp) bool {
	return version >= v.LastConfigChangeAt || slices.Contains(v.SameConfigAs, version)
}

// Backoff is the policy that delays launches after failures. Delays are in seconds.
type Backoff struct {
	Seconds           float64
	Factor            float64
	MaxLaunchDelaySec float64
}

// UpgradeStrategy limits a rolling upgrade. Both values are fractions of the instance count.
type UpgradeStrategy struct {
	MaximumOverCapacity   Num `json:"maximumOverCapacity" need:"value" validate:"min=0,max=1"`
	MinimumHealthCapacity Num `json:"minimumHealthCapacity" need:"value" validate:"min=0,max=1"`
}

// KillSelection determines which of two otherwise equal instances is killed first.
type KillSelection string

// The values of KillSelection.
const (
	YoungestFirst KillSelection = "YOUNGEST_FIRST"
	OldestFirst   KillSelection = "OLDEST_FIRST"
)

// RunSpec is the interface that *App and *Pod share. It provides everything that deployment planning, the launch queue
// and offer matching need. Implementations are immutable once shared.
type RunSpec interface {
	SpecID() PathID
	IsPod() bool
	SpecVersion() Timestamp
	SpecVersionInfo() VersionInfo // both timestamps equal the version if the spec has no VersionInfo
	// WithVersion returns a copy with the given version and VersionInfo.
	WithVersion(version Timestamp, info VersionInfo) RunSpec
	InstanceCount() int
	WithInstances(n int) RunSpec
	SpecRole() string
	SpecLabels() map[string]string
	DependsOn() []PathID
	UpgradePolicy() UpgradeStrategy
	BackoffPolicy() Backoff
	KillPolicy() KillSelection
	UnreachablePolicy() UnreachableStrategy
	PlacementConstraints() []Constraint
	IsResident() bool // reports whether the spec has a persistent volume
	// SameConfig reports whether other has the same configuration, so that changing to it requires no restart.
	SameConfig(other RunSpec) bool
	// SameDefinition reports whether other differs at most in its version timestamps.
	SameDefinition(other RunSpec) bool
	// HasHealthChecks and HasReadinessChecks report whether an instance must pass checks to count as healthy or ready.
	HasHealthChecks() bool
	HasReadinessChecks() bool
}

// Canonical returns a spec in the form in which SameDefinition compares it.
func Canonical(spec RunSpec) RunSpec {
	switch s := spec.(type) {
	case *App:
		return new(canonicalApp(*s))
	case *Pod:
		return new(canonicalPod(*s))
	}
	return spec
}

// SameTasks reports whether two definitions launch identical tasks. It is like SameConfig, but treats a health check
// without a port as if it had portIndex 0. Marathon adds that index on some routes and not on others, and this
// difference must not cause running tasks to be replaced.
func SameTasks(a, b RunSpec) bool {
	withPortIndex := func(s RunSpec) RunSpec {
		app, ok := s.(*App)
		if !ok {
			return s
		}
		c := *app
		c.HealthChecks = WithDefaultPortIndex(c.HealthChecks)
		return &c
	}

	return withPortIndex(a).SameConfig(withPortIndex(b))
}

// ConfigRef identifies one configuration of a spec. Scaling preserves the ConfigRef, and a configuration change results
// in a new ConfigRef.
type ConfigRef struct {
	Spec         PathID
	ConfigChange Timestamp
}

// ConfigRefOf returns the ConfigRef of a spec.
func ConfigRefOf(s RunSpec) ConfigRef {
	return ConfigRef{s.SpecID(), s.SpecVersionInfo().LastConfigChangeAt}
}

// LongestGraceSeconds returns the longest grace period among the health checks of a spec, or 0 if it has none.
func LongestGraceSeconds(spec RunSpec) (seconds int) {
	switch s := spec.(type) {
	case *App:
		for _, check := range s.HealthChecks {
			seconds = max(seconds, check.GracePeriodSeconds)
		}
	case *Pod:
		for _, c := range s.Containers {
			if c.HealthCheck != nil {
				seconds = max(seconds, c.HealthCheck.GracePeriodSeconds)
			}
		}
	}
	return seconds
}
