package core

import (
	"cmp"
	"reflect"
	"slices"
)

// Pod is the normalized definition of a pod. The API returns its JSON encoding, and the fields are in the order in
// which the API writes them. CPUs are in shares, memory and disk in MiB, and durations in seconds.
type Pod struct {
	ID                  PathID              `json:"id"`
	Labels              map[string]string   `json:"labels,omitempty"`
	Version             Timestamp           `json:"version"`
	User                *string             `json:"user,omitempty"`
	Environment         map[string]EnvValue `json:"environment,omitempty"`
	Containers          []PodContainer      `json:"containers" need:"value" validate:"min=1,dive"`
	Secrets             map[string]Secret   `json:"secrets,omitempty"`
	Volumes             []PodVolume         `json:"volumes,omitempty" validate:"dive"`
	Networks            []Network           `json:"networks,omitempty" validate:"dive"` // empty for host networking
	Scaling             PodScaling          `json:"scaling"`
	Scheduling          PodScheduling       `json:"scheduling"`
	ExecutorResources   ExecutorResources   `json:"executorResources"`
	Role                string              `json:"role"`
	LinuxInfo           *LinuxInfo          `json:"linuxInfo,omitempty"`
	LegacySharedCgroups bool                `json:"legacySharedCgroups,omitempty"`

	// VersionInfo is not part of the pod's JSON. The store saves it next to the definition.
	VersionInfo *VersionInfo `json:"-"`
}

// PodContainer is one container of a pod.
type PodContainer struct {
	Name           string              `json:"name" need:"value" validate:"name"`
	Exec           *PodExec            `json:"exec,omitempty"`
	Resources      PodResources        `json:"resources" need:"value"`
	ResourceLimits *ResourceLimits     `json:"resourceLimits,omitempty"`
	Endpoints      []Endpoint          `json:"endpoints,omitempty" validate:"dive"`
	LinuxInfo      *LinuxInfo          `json:"linuxInfo,omitempty"`
	Image          *PodImage           `json:"image,omitempty"`
	Environment    map[string]EnvValue `json:"environment,omitempty"`
	User           *string             `json:"user,omitempty"`
	HealthCheck    *PodHealthCheck     `json:"healthCheck,omitempty"`
	VolumeMounts   []VolumeMount       `json:"volumeMounts,omitempty" validate:"dive"`
	Artifacts      []Artifact          `json:"artifacts,omitempty" validate:"dive"`
	Labels         map[string]string   `json:"labels,omitempty"`
	Lifecycle      *PodLifecycle       `json:"lifecycle,omitempty"`
	TTY            *bool               `json:"tty,omitempty"`
}

// PodExec is the command of a container. A container without one runs the image's entrypoint.
type PodExec struct {
	Command            ShellOrArgv `json:"command"`
	OverrideEntrypoint *bool       `json:"overrideEntrypoint,omitempty"`
}

// PodResources are the resources that one container of a pod requests.
type PodResources struct {
	CPUs Num `json:"cpus" default:"1" validate:"min=0"`
	Mem  Num `json:"mem" default:"128" validate:"min=0"`
	Disk Num `json:"disk" validate:"min=0"`
	GPUs int `json:"gpus" validate:"min=0"`
}

// PodImage names a container image.
type PodImage struct {
	Kind       string            `json:"kind" need:"value" default:"DOCKER" enum:"DOCKER"`
	ID         string            `json:"id" need:"value" validate:"min=1,max=1024"`
	PullConfig *PullConfig       `json:"pullConfig,omitempty"`
	ForcePull  *bool             `json:"forcePull,omitempty"`
	Labels     map[string]string `json:"labels,omitempty"`
}

// Endpoint is a named port of a container of a pod.
type Endpoint struct {
	Name          string `json:"name" need:"value" validate:"name"`
	ContainerPort *int   `json:"containerPort,omitempty" validate:"omitnil,min=1,max=65535"`
	// HostPort is the requested port on the agent. The value 0 requests any port in the offer.
	HostPort *int `json:"hostPort,omitempty" validate:"omitnil,min=0,max=65535"`
	// Protocol lists tcp, udp, or arbitrary names for service discovery.
	Protocol     []string          `json:"protocol,omitempty" validate:"omitnil,min=1"`
	Labels       map[string]string `json:"labels,omitempty"`
	NetworkNames []string          `json:"networkNames,omitempty"`
}

// PodHealthCheck is the health check of one container, which Mesos runs. Exactly one of HTTP, TCP and Exec is set.
type PodHealthCheck struct {
	HTTP                   *PodHTTPCheck `json:"http,omitempty"`
	TCP                    *PodTCPCheck  `json:"tcp,omitempty"`
	Exec                   *CheckExec    `json:"exec,omitempty"`
	GracePeriodSeconds     int           `json:"gracePeriodSeconds" default:"300" validate:"min=0"`
	IntervalSeconds        int           `json:"intervalSeconds" default:"60" validate:"min=0"`
	MaxConsecutiveFailures int           `json:"maxConsecutiveFailures" default:"3" validate:"min=0"`
	TimeoutSeconds         int           `json:"timeoutSeconds" default:"20" validate:"min=0"`
	DelaySeconds           int           `json:"delaySeconds" default:"15" validate:"min=0"`
}

// PodHTTPCheck is a health check that sends an HTTP request to an endpoint.
type PodHTTPCheck struct {
	Endpoint string  `json:"endpoint" need:"value" validate:"name"`
	Path     *string `json:"path,omitempty" validate:"omitnil,min=1,max=1024"`
	Scheme   *string `json:"scheme,omitempty" default:"HTTP" enum:"HTTP|HTTPS"`
}

// PodTCPCheck is a health check that opens a TCP connection to an endpoint.
type PodTCPCheck struct {
	Endpoint string `json:"endpoint" need:"value" validate:"name"`
}

// VolumeMount makes a volume of the pod visible in a container.
type VolumeMount struct {
	Name      string `json:"name" need:"value" validate:"name"`
	MountPath string `json:"mountPath" need:"value" validate:"min=1,max=1024"`
	ReadOnly  bool   `json:"readOnly"`
}

// PodLifecycle sets the grace period between SIGTERM and SIGKILL.
type PodLifecycle struct {
	KillGracePeriodSeconds *Num `json:"killGracePeriodSeconds,omitempty" validate:"omitnil,min=0"`
}

// PodVolume is a volume of a pod. It is ephemeral if none of Host, Secret, Content and Persistent is set.
type PodVolume struct {
	Name       string            `json:"name"`
	Host       *string           `json:"host,omitempty" validate:"omitnil,min=1,max=1024"`
	Secret     *string           `json:"secret,omitempty" validate:"omitnil,min=1"`
	Content    *string           `json:"content,omitempty"` // text of a configuration file
	Persistent *PersistentVolume `json:"persistent,omitempty"`
}

// PodScaling holds the desired number of instances.
type PodScaling struct {
	Kind         string `json:"kind"` // always "fixed"
	Instances    int    `json:"instances"`
	MaxInstances *int   `json:"maxInstances,omitempty" validate:"omitnil,min=0"`
}

// PodScheduling holds the policies for placing, upgrading, relaunching and killing a pod's instances.
type PodScheduling struct {
	Backoff             PodBackoff          `json:"backoff"`
	Upgrade             PodUpgrade          `json:"upgrade"`
	Placement           PodPlacement        `json:"placement"`
	KillSelection       KillSelection       `json:"killSelection" default:"YOUNGEST_FIRST" enum:"YOUNGEST_FIRST|OLDEST_FIRST"`
	UnreachableStrategy UnreachableStrategy `json:"unreachableStrategy"`
}

// PodBackoff is the policy that delays launches after failures. Delays are in seconds.
type PodBackoff struct {
	Backoff        Num `json:"backoff" default:"1" validate:"min=0"`
	BackoffFactor  Num `json:"backoffFactor" default:"1.15" validate:"min=0"`
	MaxLaunchDelay Num `json:"maxLaunchDelay" default:"300" validate:"min=0"`
}

// PodUpgrade is an UpgradeStrategy with its fields in the order that the pods API uses.
type PodUpgrade struct {
	MinimumHealthCapacity Num `json:"minimumHealthCapacity" default:"1" validate:"min=0,max=1"`
	MaximumOverCapacity   Num `json:"maximumOverCapacity" default:"1" validate:"min=0,max=1"`
}

// PodPlacement restricts the agents and resources a pod may use.
type PodPlacement struct {
	Constraints           []PodConstraint `json:"constraints,omitempty"`
	AcceptedResourceRoles []string        `json:"acceptedResourceRoles,omitempty" set:"true"`
}

// PodConstraint is a constraint in the object form of pods.
type PodConstraint struct {
	FieldName string  `json:"fieldName"`
	Operator  string  `json:"operator"`
	Value     *string `json:"value,omitempty"`
}

// SpecID returns the pod's ID. This method and the following ones implement RunSpec.
func (p *Pod) SpecID() PathID { return p.ID }

// IsPod returns true.
func (p *Pod) IsPod() bool { return true }

// SpecVersion returns the pod's version.
func (p *Pod) SpecVersion() Timestamp { return p.Version }

// SpecVersionInfo returns the pod's VersionInfo. If the pod has none, both timestamps are the pod's version.
func (p *Pod) SpecVersionInfo() VersionInfo {
	if p.VersionInfo == nil {
		return VersionInfo{LastScalingAt: p.Version, LastConfigChangeAt: p.Version}
	}
	return *p.VersionInfo
}

// WithVersion returns a copy of the pod with the given version and VersionInfo.
func (p *Pod) WithVersion(v Timestamp, info VersionInfo) RunSpec {
	c := *p
	c.Version = v
	c.VersionInfo = &info
	return &c
}

// EnvVarCount returns the total number of environment variables in all containers of an instance. Every container
// receives variables for all of the pod's labels and for the endpoints of all containers.
func (p *Pod) EnvVarCount() int {
	perContainer, endpoints := 0, 0
	for i := range p.Containers {
		c := &p.Containers[i]
		perContainer += len(c.Environment) + len(c.Labels)
		endpoints += len(c.Endpoints)
	}

	const perEndpoint = 3
	return perContainer + len(p.Containers)*(len(p.Environment)+len(p.Labels)+perEndpoint*endpoints)
}

// InstanceCount returns the desired number of instances.
func (p *Pod) InstanceCount() int { return p.Scaling.Instances }

// WithInstances returns a copy of the pod with the given instance count.
func (p *Pod) WithInstances(n int) RunSpec {
	c := *p
	c.Scaling.Instances = n
	return &c
}

// SpecRole returns the Mesos role.
func (p *Pod) SpecRole() string { return p.Role }

// SpecLabels returns the labels. The caller must not modify the map.
func (p *Pod) SpecLabels() map[string]string { return p.Labels }

// DependsOn returns nil, because pods have no dependencies.
func (p *Pod) DependsOn() []PathID { return nil }

// UpgradePolicy returns the upgrade strategy.
func (p *Pod) UpgradePolicy() UpgradeStrategy {
	u := p.Scheduling.Upgrade
	return UpgradeStrategy{MaximumOverCapacity: u.MaximumOverCapacity, MinimumHealthCapacity: u.MinimumHealthCapacity}
}

// BackoffPolicy returns the policy that delays launches after failures.
func (p *Pod) BackoffPolicy() Backoff {
	b := p.Scheduling.Backoff
	return Backoff{float64(b.Backoff), float64(b.BackoffFactor), float64(b.MaxLaunchDelay)}
}

// KillPolicy returns the kill selection.
func (p *Pod) KillPolicy() KillSelection { return p.Scheduling.KillSelection }

// UnreachablePolicy returns the unreachable strategy.
func (p *Pod) UnreachablePolicy() UnreachableStrategy { return p.Scheduling.UnreachableStrategy }

// PlacementConstraints returns the pod's constraints, converted to the form that apps use.
func (p *Pod) PlacementConstraints() []Constraint {
	if len(p.Scheduling.Placement.Constraints) == 0 {
		return nil
	}

	out := make([]Constraint, len(p.Scheduling.Placement.Constraints))
	for i, c := range p.Scheduling.Placement.Constraints {
		out[i] = Constraint{Field: c.FieldName, Operator: c.Operator}
		if c.Value != nil {
			out[i].Value = *c.Value
			out[i].HasValue = true
		}
	}
	return out
}

// IsResident reports whether the pod has a persistent volume.
func (p *Pod) IsResident() bool {
	return slices.ContainsFunc(p.Volumes, func(v PodVolume) bool { return v.Persistent != nil })
}

// HasHealthChecks reports whether any container has a health check.
func (p *Pod) HasHealthChecks() bool {
	return slices.ContainsFunc(p.Containers, func(c PodContainer) bool { return c.HealthCheck != nil })
}

// HasReadinessChecks returns false, because pods have no readiness checks.
func (p *Pod) HasReadinessChecks() bool { return false }

// HostNetworking reports whether the pod's containers use the agent's network.
func (p *Pod) HostNetworking() bool {
	return len(p.Networks) == 0 || p.Networks[0].Mode == NetworkHost
}

// NeedsHostPorts reports whether every endpoint gets a host port, which is the case with host and bridge networking.
func (p *Pod) NeedsHostPorts() bool { return p.HostNetworking() || p.Networks[0].Mode == NetworkBridge }

// SameConfig reports whether other is a pod with the same configuration, so that changing to it requires no restart. It
// ignores the instance count, the version timestamps, executorResources, unreachableStrategy, killSelection and
// legacySharedCgroups (D-05).
func (p *Pod) SameConfig(other RunSpec) bool {
	otherPod, ok := other.(*Pod)
	if !ok {
		return false
	}

	x, y := *p, *otherPod
	for _, pod := range []*Pod{&x, &y} {
		pod.Scaling.Instances = 0
		pod.ExecutorResources = ExecutorResources{}
		pod.Scheduling.UnreachableStrategy = UnreachableStrategy{}
		pod.Scheduling.KillSelection = ""
		pod.LegacySharedCgroups = false
	}
	return samePod(x, y)
}

// SameDefinition reports whether other is a pod that differs at most in its version timestamps.
func (p *Pod) SameDefinition(other RunSpec) bool {
	otherPod, ok := other.(*Pod)
	return ok && samePod(*p, *otherPod)
}

func samePod(x, y Pod) bool { return reflect.DeepEqual(canonicalPod(x), canonicalPod(y)) }

// canonicalPod returns the form in which pods are compared. It clears the timestamps, sorts the lists whose order is
// irrelevant, and replaces empty collections with nil. The API has already normalized the collections inside
// containers.
func canonicalPod(p Pod) Pod {
	p.Version = 0
	p.VersionInfo = nil

	p.Labels = nilIfEmptyMap(p.Labels)
	p.Environment = nilIfEmptyMap(p.Environment)
	p.Secrets = nilIfEmptyMap(p.Secrets)
	p.Volumes = nilIfEmpty(p.Volumes)
	p.Networks = nilIfEmpty(p.Networks)
	p.Scheduling.Placement.AcceptedResourceRoles = sortedSet(p.Scheduling.Placement.AcceptedResourceRoles)

	p.Volumes = slices.Clone(p.Volumes)
	for i := range p.Volumes {
		p.Volumes[i].Persistent = canonicalPersistent(p.Volumes[i].Persistent)
	}

	constraints := slices.Clone(nilIfEmpty(p.Scheduling.Placement.Constraints))
	slices.SortFunc(constraints, func(a, b PodConstraint) int {
		return cmp.Or(cmp.Compare(a.FieldName, b.FieldName), cmp.Compare(a.Operator, b.Operator),
			comparePtr(a.Value, b.Value))
	})
	p.Scheduling.Placement.Constraints = slices.CompactFunc(constraints, func(a, b PodConstraint) bool {
		return reflect.DeepEqual(a, b)
	})
	return p
}

func comparePtr(a, b *string) int {
	switch {
	case a == nil && b == nil:
		return 0
	case a == nil:
		return -1
	case b == nil:
		return 1
	}
	return cmp.Compare(*a, *b)
}

func nilIfEmptyMap[K comparable, V any](m map[K]V) map[K]V {
	if len(m) == 0 {
		return nil
	}
	return m
}

func nilIfEmpty[T any](s []T) []T {
	if len(s) == 0 {
		return nil
	}
	return s
}
