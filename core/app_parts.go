package core

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Container is the container of an app.
type Container struct {
	Type         string        `json:"type" default:"DOCKER" enum:"DOCKER|MESOS"`
	Docker       *Docker       `json:"docker,omitempty"`
	LinuxInfo    *LinuxInfo    `json:"linuxInfo,omitempty"`
	Volumes      []AppVolume   `json:"volumes" validate:"dive"`
	PortMappings []PortMapping `json:"portMappings,omitzero" validate:"dive"` // nil with host networking
}

// Docker specifies an image and the options for running it.
type Docker struct {
	Credential     *Credential `json:"credential,omitempty"`
	PullConfig     *PullConfig `json:"pullConfig,omitempty"`
	ForcePullImage bool        `json:"forcePullImage"`
	Image          string      `json:"image" need:"value" validate:"min=1"`
	Parameters     []Parameter `json:"parameters" validate:"dive"`
	Privileged     bool        `json:"privileged"`
}

// Credential is the legacy registry credential.
type Credential struct {
	Principal string  `json:"principal" need:"value"`
	Secret    *string `json:"secret,omitempty"`
}

// PullConfig names the secret that holds a registry's configuration.
type PullConfig struct {
	Secret string `json:"secret" need:"value" validate:"min=1"`
}

// Parameter is a docker command line parameter.
type Parameter struct {
	Key   string `json:"key" need:"value" validate:"min=1"`
	Value string `json:"value" need:"value"`
}

// LinuxInfo holds kernel-level settings of MESOS containers.
type LinuxInfo struct {
	Seccomp *Seccomp `json:"seccomp,omitempty"`
	IPCInfo *IPCInfo `json:"ipcInfo,omitempty"`
}

// Seccomp selects a system call filter.
type Seccomp struct {
	ProfileName *string `json:"profileName,omitempty"`
	Unconfined  bool    `json:"unconfined"`
}

// IPCInfo selects the IPC namespace of a container. ShmSize is in MiB.
type IPCInfo struct {
	Mode    string `json:"mode" need:"value" enum:"PRIVATE|SHARE_PARENT"`
	ShmSize *int   `json:"shmSize,omitempty" validate:"omitnil,min=0"`
}

// PortMapping is a port of a container that does not use host networking.
type PortMapping struct {
	ContainerPort int               `json:"containerPort" validate:"min=0,max=65535"`
	HostPort      *int              `json:"hostPort,omitempty" validate:"omitnil,min=0,max=65535"`
	Labels        map[string]string `json:"labels"`
	Name          *string           `json:"name,omitempty" validate:"omitnil,legacyname"`
	Protocol      string            `json:"protocol" default:"tcp" enum:"tcp|udp|udp,tcp"`
	ServicePort   int               `json:"servicePort" validate:"min=0,max=65535"`
	NetworkNames  []string          `json:"networkNames,omitempty"`
}

// PortDefinition is a port of a task that uses host networking.
type PortDefinition struct {
	Port     int               `json:"port" validate:"min=0,max=65535"`
	Labels   map[string]string `json:"labels,omitempty"`
	Name     *string           `json:"name,omitempty" validate:"omitnil,legacyname"`
	Protocol string            `json:"protocol" default:"tcp" enum:"tcp|udp|udp,tcp"`
}

// The network modes.
const (
	NetworkHost      = "host"
	NetworkBridge    = "container/bridge"
	NetworkContainer = "container"
)

// Network is a network that the instances of a spec join.
type Network struct {
	Name   *string           `json:"name,omitempty" validate:"omitnil,networkname"`
	Mode   string            `json:"mode" default:"container" enum:"host|container/bridge|container"`
	Labels map[string]string `json:"labels,omitempty"`
}

// AppVolume is a volume of an app. Exactly one of HostPath, Persistent, External, Secret and Content is set.
type AppVolume struct {
	ContainerPath string            `json:"containerPath" validate:"min=1"`
	HostPath      *string           `json:"hostPath,omitempty" validate:"omitnil,min=1"`
	Persistent    *PersistentVolume `json:"persistent,omitempty"`
	External      *ExternalVolume   `json:"external,omitempty"`
	Secret        *string           `json:"secret,omitempty" validate:"omitnil,min=1"`
	Content       *string           `json:"content,omitempty"` // text of a configuration file
	Mode          string            `json:"mode,omitempty"`    // RO or RW; empty for secrets and configuration files
}

// PersistentVolume is a request for reserved disk space. Sizes are in MiB.
type PersistentVolume struct {
	Type        string       `json:"type"` // root, path or mount
	Size        int64        `json:"size" validate:"min=0"`
	MaxSize     *int64       `json:"maxSize,omitempty" validate:"omitnil,min=0"`
	ProfileName *string      `json:"profileName,omitempty"`
	Constraints []Constraint `json:"constraints"`
}

// ExternalVolume is a volume that an external storage system provides through DVDI or CSI.
type ExternalVolume struct {
	Size     *int           `json:"size,omitempty" validate:"omitnil,min=0"` // MiB
	Name     string         `json:"name"`
	Provider string         `json:"provider"`
	Options  ExternalOption `json:"options,omitzero"`
	Shared   *bool          `json:"shared,omitempty"`
}

// IsShared reports whether several apps may mount a DVDI volume.
func (e *ExternalVolume) IsShared() bool { return e.Shared != nil && *e.Shared }

// IsExclusive reports whether v is an external volume that only one app may use. This depends on the shared flag of a
// DVDI volume and on the access mode of a CSI volume.
func (v AppVolume) IsExclusive() bool {
	e := v.External
	if e == nil {
		return false
	}
	if e.Options.CSI == nil {
		return !e.IsShared()
	}

	mode := e.Options.CSI.Capability.AccessMode
	isSingleWriter := mode == CSISingleWriter && v.Mode != "RO"
	return strings.HasPrefix(mode, "SINGLE_NODE_") || isSingleWriter
}

// CSISingleWriter is the CSI access mode that allows one writer and any number of readers.
const CSISingleWriter = "MULTI_NODE_SINGLE_WRITER"

// ExternalVolumes returns the DVDI and CSI volumes of an app.
func (a *App) ExternalVolumes() (volumes []AppVolume) {
	if a.Container == nil {
		return nil
	}
	for _, v := range a.Container.Volumes {
		if v.External != nil {
			volumes = append(volumes, v)
		}
	}
	return volumes
}

// SingleWriterVolumes returns the external volumes that a spec mounts for writing and cannot share, as "<provider>/<name>". Two
// instances must never mount such a volume at the same time.
func SingleWriterVolumes(spec RunSpec) (volumes []string) {
	app, isApp := spec.(*App)
	if !isApp {
		return nil
	}

	for _, v := range app.ExternalVolumes() {
		if v.IsExclusive() && v.Mode != "RO" {
			volumes = append(volumes, v.External.Provider+"/"+v.External.Name)
		}
	}
	return volumes
}

// ReplacesUnreachable reports whether the unreachable instances of a spec are ever replaced. The default strategy does that at once,
// although they may still be running. It therefore does not apply to the writer of an unshared external volume.
func ReplacesUnreachable(spec RunSpec) bool {
	strategy := spec.UnreachablePolicy()
	if strategy == (UnreachableStrategy{}) {
		return len(SingleWriterVolumes(spec)) == 0
	}
	return !strategy.Disabled
}

// The providers of external volumes: the Docker Volume Driver Interface and the Container Storage Interface.
const (
	ProviderDVDI = "dvdi"
	ProviderCSI  = "csi"
)

// ExternalOption holds the options of an external volume. They are a map of strings for DVDI and an object for CSI.
type ExternalOption struct {
	DVDI map[string]string
	CSI  *CSIOptions
}

// IsZero reports whether there are no options, in which case the field is omitted from the JSON.
func (o ExternalOption) IsZero() bool { return o.CSI == nil && len(o.DVDI) == 0 }

// MarshalJSON encodes the CSI options if they are set, and the DVDI options otherwise.
func (o ExternalOption) MarshalJSON() ([]byte, error) {
	if o.CSI != nil {
		return EncodeJSON(o.CSI)
	}
	return EncodeJSON(o.DVDI)
}

// UnmarshalJSON decodes a map of strings as DVDI options and anything else as CSI options. This is unambiguous because
// CSI options always contain a nested object.
func (o *ExternalOption) UnmarshalJSON(b []byte) error {
	*o = ExternalOption{}
	if json.Unmarshal(b, &o.DVDI) == nil {
		return nil
	}

	o.DVDI = nil
	if err := json.Unmarshal(b, &o.CSI); err != nil {
		return fmt.Errorf("options of an external volume: %w", err)
	}
	return nil
}

// CSIOptions configures a CSI volume.
type CSIOptions struct {
	PluginName        string            `json:"pluginName" need:"value" validate:"min=1"`
	Capability        CSICapability     `json:"capability"`
	NodeStageSecret   map[string]string `json:"nodeStageSecret,omitempty"`
	NodePublishSecret map[string]string `json:"nodePublishSecret,omitempty"`
	VolumeContext     map[string]string `json:"volumeContext,omitempty"`
}

// CSICapability describes how a CSI volume is accessed.
type CSICapability struct {
	AccessMode string   `json:"accessMode"`
	AccessType string   `json:"accessType"`
	FSType     *string  `json:"fsType,omitempty"`
	MountFlags []string `json:"mountFlags,omitempty"`
}

// HealthCheck is a health check of an app. Durations are in seconds.
type HealthCheck struct {
	Command                *CommandValue `json:"command,omitempty"`
	GracePeriodSeconds     int           `json:"gracePeriodSeconds" default:"300" validate:"min=0"`
	IgnoreHTTP1xx          *bool         `json:"ignoreHttp1xx,omitempty"`
	IntervalSeconds        int           `json:"intervalSeconds" default:"60" validate:"min=0"`
	MaxConsecutiveFailures int           `json:"maxConsecutiveFailures" default:"3" validate:"min=0"`
	Path                   *string       `json:"path,omitempty"`
	Port                   *int          `json:"port,omitempty" validate:"omitnil,min=0,max=65535"`
	PortIndex              *int          `json:"portIndex,omitempty" validate:"omitnil,min=0,max=65535"`
	Protocol               string        `json:"protocol" default:"HTTP" enum:"HTTP|HTTPS|TCP|COMMAND|MESOS_HTTP|MESOS_HTTPS|MESOS_TCP"`
	IPProtocol             string        `json:"ipProtocol,omitempty" default:"IPv4" enum:"IPv4|IPv6"`
	TimeoutSeconds         int           `json:"timeoutSeconds" default:"20" validate:"min=0"`
	DelaySeconds           int           `json:"delaySeconds" default:"15" validate:"min=0"`
}

// IsRunByServer reports whether the leader runs the check itself, which it does for HTTP, HTTPS and TCP. The Mesos
// executor runs all other checks.
func (h HealthCheck) IsRunByServer() bool {
	return h.Protocol == "HTTP" || h.Protocol == "HTTPS" || h.Protocol == "TCP"
}

// CommandValue is a shell command.
type CommandValue struct {
	Value string `json:"value" need:"value"`
}

// Check is a Mesos general check of an app; exactly one of Exec, HTTP and TCP is set.
type Check struct {
	HTTP            *CheckHTTP `json:"http,omitempty"`
	TCP             *CheckTCP  `json:"tcp,omitempty"`
	Exec            *CheckExec `json:"exec,omitempty"`
	IntervalSeconds int        `json:"intervalSeconds" default:"60" validate:"min=0"`
	TimeoutSeconds  int        `json:"timeoutSeconds" default:"20" validate:"min=0"`
	DelaySeconds    int        `json:"delaySeconds" default:"15" validate:"min=0"`
}

// CheckExec is a check that runs a command.
type CheckExec struct {
	Command ShellOrArgv `json:"command"`
}

// ShellOrArgv is a command, given either as a shell command line or as an argument list.
type ShellOrArgv struct {
	Shell *string  `json:"shell,omitempty"`
	Argv  []string `json:"argv,omitempty"`
}

// CheckHTTP is a check in which the executor sends an HTTP request.
type CheckHTTP struct {
	PortIndex *int   `json:"portIndex,omitempty" validate:"omitnil,min=0,max=65535"`
	Port      *int   `json:"port,omitempty" validate:"omitnil,min=0,max=65535"`
	Path      string `json:"path,omitempty"`
	Scheme    string `json:"scheme" default:"HTTP" enum:"HTTP|HTTPS"`
}

// CheckTCP is a check in which the executor opens a TCP connection.
type CheckTCP struct {
	PortIndex *int `json:"portIndex,omitempty" validate:"omitnil,min=0,max=65535"`
	Port      *int `json:"port,omitempty" validate:"omitnil,min=0,max=65535"`
}

// ReadinessCheck is a check that a new instance must pass before its deployment continues. Durations are in seconds.
type ReadinessCheck struct {
	Name                    string `json:"name" default:"readinessCheck" validate:"min=1"`
	Protocol                string `json:"protocol" default:"HTTP" enum:"HTTP|HTTPS"`
	Path                    string `json:"path" default:"/" validate:"min=1,max=1024"`
	PortName                string `json:"portName" default:"http-api" validate:"legacyname"`
	IntervalSeconds         int    `json:"intervalSeconds" default:"30" validate:"min=0"`
	TimeoutSeconds          int    `json:"timeoutSeconds" default:"10" validate:"min=1"`
	HTTPStatusCodesForReady []int  `json:"httpStatusCodesForReady" default:"200" validate:"min=1"`
	PreserveLastResponse    bool   `json:"preserveLastResponse"`
}

func sortedConstraints(in []Constraint) []Constraint {
	if len(in) == 0 {
		return nil
	}
	out := slices.Clone(in)
	slices.SortFunc(out, func(a, b Constraint) int {
		return cmp.Or(cmp.Compare(a.Field, b.Field), cmp.Compare(a.Operator, b.Operator), cmp.Compare(a.Value, b.Value))
	})
	return slices.Compact(out)
}

// sortedChecks sorts health checks by their JSON encoding and removes duplicates, because they are compared as a set.
func sortedChecks(in []HealthCheck) []HealthCheck {
	if len(in) < 2 {
		return nilIfEmpty(in)
	}

	keys := make([][]byte, len(in))
	order := make([]int, len(in))
	for i, h := range in {
		// A health check holds only strings and numbers, so encoding cannot fail.
		keys[i], _ = EncodeJSON(h)
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int { return bytes.Compare(keys[a], keys[b]) })

	out := make([]HealthCheck, len(in))
	for i, o := range order {
		out[i] = in[o]
	}
	return slices.CompactFunc(out, func(a, b HealthCheck) bool { return reflect.DeepEqual(a, b) })
}

// sortedSet returns a sorted copy of a list without duplicates. It returns nil if the list is empty.
func sortedSet[T cmp.Ordered](in []T) []T {
	if len(in) == 0 {
		return nil
	}
	out := slices.Clone(in)
	slices.Sort(out)
	return slices.Compact(out)
}

// canonicalPersistent returns the volume with its constraints sorted and deduplicated, so that their order does not
// affect comparisons.
func canonicalPersistent(p *PersistentVolume) *PersistentVolume {
	if p == nil || len(p.Constraints) < 2 {
		return p
	}
	c := *p
	c.Constraints = sortedConstraints(c.Constraints)
	return &c
}

// WithDefaultPortIndex returns a copy of the health checks. In the copy, each HTTP or TCP check that specifies no port
// has port index 0.
func WithDefaultPortIndex(checks []HealthCheck) []HealthCheck {
	checks = slices.Clone(checks)
	for i := range checks {
		if h := &checks[i]; h.Protocol != "COMMAND" && h.Port == nil && h.PortIndex == nil {
			h.PortIndex = new(0)
		}
	}
	return checks
}

// HostNetworking reports whether the app's tasks use the agent's network.
func (a *App) HostNetworking() bool {
	return len(a.Networks) == 0 || a.Networks[0].Mode == NetworkHost
}

// ServicePorts returns the service ports in the order of the port definitions or port mappings.
func (a *App) ServicePorts() []int {
	var out []int
	if a.HostNetworking() {
		for _, p := range a.PortDefinitions {
			out = append(out, p.Port)
		}
	} else if a.Container != nil {
		for _, p := range a.Container.PortMappings {
			out = append(out, p.ServicePort)
		}
	}
	return out
}

// PortIndex returns the index of the named port among the port definitions or port mappings, or -1 if there is no such
// port.
func (a *App) PortIndex(name string) int {
	hasName := func(p *string) bool { return p != nil && *p == name }
	switch {
	case a.HostNetworking():
		return slices.IndexFunc(a.PortDefinitions, func(p PortDefinition) bool { return hasName(p.Name) })
	case a.Container != nil:
		return slices.IndexFunc(a.Container.PortMappings, func(p PortMapping) bool { return hasName(p.Name) })
	}
	return -1
}

// WithServicePorts returns a copy of the app in which each service port is replaced with the result of f. The arguments
// of f are the port's index and its current value.
func (a *App) WithServicePorts(f func(n, port int) int) *App {
	c := *a
	if a.HostNetworking() {
		c.PortDefinitions = slices.Clone(a.PortDefinitions)
		for n := range c.PortDefinitions {
			c.PortDefinitions[n].Port = f(n, c.PortDefinitions[n].Port)
		}
	} else if a.Container != nil {
		container := *a.Container
		container.PortMappings = slices.Clone(container.PortMappings)
		for n := range container.PortMappings {
			container.PortMappings[n].ServicePort = f(n, container.PortMappings[n].ServicePort)
		}
		c.Container = &container
	}
	return &c
}
