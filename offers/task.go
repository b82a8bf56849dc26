package offers

// TaskInfo is a task to launch. It mirrors the TaskInfo of Mesos in plain values.
type TaskInfo struct {
	Name            string
	TaskID          string
	AgentID         string
	Resources       []Resource
	Limits          map[string]float64 // cpus, mem; +Inf is "unlimited"
	Command         *CommandInfo       // nil with a custom executor
	Executor        *ExecutorInfo
	Container       *ContainerInfo
	Labels          []Label // sorted by key
	Discovery       *DiscoveryInfo
	HealthCheck     *HealthCheck
	Check           *CheckInfo
	KillGraceMillis *int64 // kill_policy.grace_period
	MaxCompletionMs *int64
	Data            []byte `json:",omitempty"` // for a custom executor

	// Ports lists the requested ports and their allocations, in the order of the definition. This field is not sent to
	// Mesos, which gets the ports from Resources, Discovery and Container.
	Ports []TaskPort `json:"-"`
}

// TaskPort is a requested port of a task and its allocation.
type TaskPort struct {
	Name      string
	Requested int // containerPort of a port mapping, or port of a port definition
	Container int // port inside the container; equals Host with host networking
	Host      int // 0 if there is no host port
	Protocols []string
	Labels    map[string]string
	Networks  []string // networkNames of a mapping
	// Unannounced is true for a pod endpoint that names no protocol. Such an endpoint uses TCP, but is omitted from the
	// discovery info.
	Unannounced bool
}

// CommandInfo is the command that a task or executor runs.
type CommandInfo struct {
	Shell     bool
	Value     *string
	Arguments []string
	User      *string
	URIs      []URI
	Env       []EnvVar // sorted by name
}

// URI is an artifact to fetch into the sandbox.
type URI struct {
	Value      string
	Executable bool
	Extract    bool
	Cache      bool
	OutputFile string
}

// EnvVar is an environment variable: a value or a reference to a secret.
type EnvVar struct {
	Name   string
	Value  string
	Secret string
}

// ExecutorInfo is an executor. Pods use the type DEFAULT, and apps with their own executor use CUSTOM.
type ExecutorInfo struct {
	Default   bool
	ID        string
	Command   *CommandInfo
	Resources []Resource
	Labels    []Label
	Container *ContainerInfo
}

// ContainerInfo mirrors the ContainerInfo of Mesos.
type ContainerInfo struct {
	Docker     bool // true for the type DOCKER, false for MESOS
	DockerInfo *DockerInfo
	Image      *Image // set if a MESOS container has an image
	Networks   []NetworkInfo
	Volumes    []VolumeInfo
	TTY        bool
	LinuxInfo  *LinuxInfo
}

// DockerInfo mirrors ContainerInfo.DockerInfo.
type DockerInfo struct {
	Image          string
	Network        string // HOST, BRIDGE, NONE or USER
	PortMappings   []PortMapping
	Privileged     bool
	Parameters     []Label
	ForcePullImage bool
}

// PortMapping maps a host port to a container port.
type PortMapping struct {
	HostPort, ContainerPort int
	Protocol                string
}

// Image is a docker image run by the Mesos containerizer.
type Image struct {
	Name             string
	Cached           bool
	PullConfigSecret string
	Principal        string // legacy credential
	PrincipalSecret  string
}

// NetworkInfo is a CNI network.
type NetworkInfo struct {
	Name         string
	Labels       []Label
	PortMappings []PortMapping
	IPProtocols  []string // one address is requested for each protocol
}

// VolumeInfo is a volume of a container. At most one of the SANDBOX_PATH, DOCKER_VOLUME, CSI and SECRET sources may be
// set.
type VolumeInfo struct {
	ContainerPath string
	Mode          string
	HostPath      *string
	SandboxParent string // path in the parent's sandbox, for a SANDBOX_PATH source
	DockerDriver  string // for a DOCKER_VOLUME source
	DockerName    string
	DockerOptions []Label
	CSI           *CSIVolume
	Secret        string  // name of the secret, for a SECRET source
	Content       *string // text of a configuration file, which Mesos receives as the value of a SECRET source
}

// CSIVolume mirrors the CSI_VOLUME source.
type CSIVolume struct {
	Plugin, VolumeID, AccessType, AccessMode, FSType string
	MountFlags                                       []string
	NodeStageSecrets, NodePublishSecrets, Context    []Label
}

// LinuxInfo mirrors the LinuxInfo of Mesos, which holds the kernel-level settings of a container.
type LinuxInfo struct {
	ShareCgroups      *bool
	SeccompProfile    string
	SeccompUnconfined bool
	IPCMode           string // PRIVATE, SHARE_PARENT
	ShmSize           int    // in MiB; 0 if unset
}

// DiscoveryInfo mirrors the DiscoveryInfo of Mesos. The visibility is always FRAMEWORK.
type DiscoveryInfo struct {
	Name  string
	Ports []DiscoveryPort
}

// DiscoveryPort is a port of the discovery info.
type DiscoveryPort struct {
	Number   int
	Name     string
	Protocol string
	Labels   []Label
}

// HealthCheck mirrors the HealthCheck of Mesos. Durations are in seconds.
type HealthCheck struct {
	Type                string // COMMAND, HTTP or TCP
	Command             *CommandInfo
	Scheme, Path        string
	HasPath             bool
	Port                int
	IPv6                bool
	Delay, Interval     float64
	Timeout, Grace      float64
	ConsecutiveFailures int
}

// CheckInfo mirrors the CheckInfo of Mesos, which describes a check that does not affect the task's health. Durations
// are in seconds.
type CheckInfo struct {
	Type                     string // COMMAND, HTTP or TCP
	Command                  *CommandInfo
	Path                     string
	Port                     int
	Delay, Interval, Timeout float64
}
