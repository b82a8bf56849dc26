package routing

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"sort"
	"strings"

	"stadion/core"
	"stadion/marathonapi/types"
)

// AppState holds all the data about an app or pod that is needed to build the table. The gateway can safely save it to
// disk, because it contains no environment variables. It must not be modified after it has been passed to a Builder.
// Its JSON form is also part of the agents' feed, so fields must keep their names.
//
// Version, ConfigChangedAt, Labels and Definition describe the version that governs the routes.
type AppState struct {
	ID              core.PathID
	IsPod           bool `json:",omitempty"`
	Version         core.Timestamp
	ConfigChangedAt core.Timestamp // the first version with the current configuration
	ScaledAt        core.Timestamp `json:",omitempty"`
	Instances       int
	Labels          map[string]string `json:",omitempty"`
	Definition      *Definition
	// OldDefinitions holds the definitions of the tasks that run other configurations, by version.
	OldDefinitions map[core.Timestamp]*Definition `json:",omitempty"`
	Tasks          []TaskState                    // sorted by ID
	HasDeployment  bool                           `json:",omitempty"`
	Canary         *Canary                        `json:",omitempty"` // set while a weighted canary is waiting for promotion
	ClusterIPs     []netip.Addr                   `json:",omitempty"`
	// HasVerdicts is set if the server decides which tasks may serve. Marathon does not.
	HasVerdicts bool `json:",omitempty"`
	// IsNew, MayBeNewUntil and Predecessor are the fields of types.Serving.
	IsNew         bool           `json:",omitempty"`
	MayBeNewUntil core.Timestamp `json:",omitzero"`
	Predecessor   core.PathID    `json:",omitempty"`
	// HasPendingRoutes is set if the app has a newer definition that does not govern its routes yet.
	HasPendingRoutes bool `json:",omitempty"`
}

// Definition holds the ports and checks of one version of an app or pod.
type Definition struct {
	HasContainerNetwork bool `json:",omitempty"`
	Ports               []PortDefinition
	HealthChecks        int  `json:",omitempty"`
	HasReadinessChecks  bool `json:",omitempty"`
	HasMembers          bool `json:",omitempty"` // see core.HasMembers
}

// PortDefinition is a port definition, port mapping or pod endpoint.
type PortDefinition struct {
	Name          string
	TCP, UDP      bool
	ServicePort   uint16 `json:",omitempty"` // 0 if none is assigned
	ContainerPort uint16 `json:",omitempty"` // 0 if it equals the host port
	HasHostPort   bool
	CheckProtocol string            `json:",omitempty"` // protocol of the first health check that applies to the port; "" if there is none
	HasHTTPCheck  bool              `json:",omitempty"` // the port's health check makes HTTP the default mode
	Labels        map[string]string `json:",omitempty"`
	Route         string            `json:",omitempty"` // the hosts and paths in the port's marathon-lb labels
}

// Health summarizes the health check results of a task.
type Health int8

// The health of a task.
const (
	NoResults Health = iota
	Passing
	Failing // at least one check fails
)

// TaskState is the last known state of a task or pod instance.
type TaskState struct {
	ID         string
	InstanceID core.InstanceID
	AgentID    string
	Host       string
	State      core.TaskState
	Version    core.Timestamp
	StartedAt  core.Timestamp `json:",omitempty"` // 0 if the task has never run
	IPs        []netip.Addr   `json:",omitempty"`
	HostPorts  []int          // one for each port that has a host port
	// EndpointPorts holds the host ports of a pod instance by endpoint name.
	EndpointPorts map[string]int `json:",omitempty"`
	// Launch distinguishes the launches of a pod instance, which all have the same ID.
	Launch core.TaskID `json:",omitempty"`

	// Availability, IsCanary and IsWithheld are the server's verdict. See AppState.HasVerdicts.
	Availability core.Availability `json:",omitempty"`
	IsCanary     bool              `json:",omitempty"`
	IsWithheld   bool              `json:",omitempty"`

	Health     Health `json:",omitempty"` // used only without a verdict, like WasHealthy
	WasHealthy bool   `json:",omitempty"` // the task has passed its health checks at some time
	IsReady    bool   // the task waits neither for a readiness check of Marathon nor for a read of its verdict
	IsStopping bool   `json:",omitempty"` // the server has announced that it will kill the task
	// IsRetained marks a task that was missing from the last app list, but is kept because that list was implausibly
	// incomplete. Such a task is used only while it accepts connections.
	IsRetained bool `json:",omitempty"`
}

// SetHealth records the latest health check results.
func (t *TaskState) SetHealth(health Health) {
	t.Health = health
	t.WasHealthy = t.WasHealthy || health == Passing
}

// IsUnreachable reports whether the task is unreachable, lost or retained. Such a task may or may not still be running.
func (t *TaskState) IsUnreachable() bool {
	return t.IsRetained || t.State == core.TaskUnreachable || t.State == core.TaskLost
}

// IsRunning reports whether the task has started and is not known to have terminated.
func (t *TaskState) IsRunning() bool {
	if t.State == core.TaskRunning {
		return true
	}
	mayStillRun := t.State == core.TaskKilling || t.IsUnreachable()
	return mayStillRun && t.StartedAt != 0
}

// IsUnready reports whether the task is running and will receive traffic only after the app has been read again.
func (t *TaskState) IsUnready() bool {
	isActive := t.State == core.TaskRunning && !t.IsStopping && !t.IsRetained
	return isActive && !t.IsReady
}

// Clone returns a copy whose tasks can be modified.
func (s *AppState) Clone() *AppState {
	clone := *s
	clone.Tasks = slices.Clone(s.Tasks)
	return &clone
}

// FindTask returns the index of a task, or the index at which it would be inserted.
func (s *AppState) FindTask(id string) (index int, found bool) {
	// slices.BinarySearchFunc would copy each task that it compares.
	return sort.Find(len(s.Tasks), func(n int) int { return strings.Compare(id, s.Tasks[n].ID) })
}

// DefinitionAt returns the definition of the given version. If that version is unknown, it returns the current
// definition and false.
func (s *AppState) DefinitionAt(version core.Timestamp) (definition *Definition, isKnown bool) {
	if old := s.OldDefinitions[version]; old != nil {
		return old, true
	}
	return s.Definition, s.IsRouteVersion(version)
}

// NewAppState converts an app, including its embedded tasks and readiness results, to an AppState. The caller must fill
// in OldDefinitions.
func NewAppState(app *types.App, deployments []types.Deployment) *AppState {
	s := &AppState{
		ID:              app.ID,
		Version:         app.Version,
		ConfigChangedAt: app.Version,
		ScaledAt:        app.Version,
		Instances:       app.Instances,
		Labels:          compactLabels(app.Labels),
		Definition:      NewAppDefinition(&app.App),
		HasDeployment:   len(app.Deployments) > 0,
		Canary:          findCanary(app.ID, deployments),
	}
	if info := app.VersionInfo; info != nil {
		s.ConfigChangedAt = min(info.LastConfigChangeAt, app.Version)
		s.ScaledAt = info.LastScalingAt
	}

	readiness := make(map[core.TaskID]bool)
	for _, result := range app.Readiness {
		isReady, hasResult := readiness[result.TaskID]
		readiness[result.TaskID] = result.Ready && (isReady || !hasResult)
	}

	isChecking := s.Definition.HasReadinessChecks && isDeploying(app, deployments)
	s.Tasks = slices.Grow(s.Tasks, len(app.Tasks))
	for _, task := range app.Tasks {
		instance, _ := task.ID.Instance()
		t := TaskState{
			ID:         string(task.ID),
			InstanceID: instance,
			AgentID:    task.SlaveID,
			Host:       task.Host,
			State:      core.TaskState(task.State),
			Version:    task.Version,
			StartedAt:  task.StartedAt,
			IPs:        ParseIPAddresses(task.IPAddresses),
			HostPorts:  task.Ports,
			IsStopping: task.Stopping,
		}
		t.Health, t.WasHealthy = summarizeHealth(task.Health)

		if isReady, hasResult := readiness[task.ID]; hasResult {
			t.IsReady = isReady
		} else {
			awaitsResult := isChecking && task.Version == app.Version
			t.IsReady = !awaitsResult
		}
		s.Tasks = append(s.Tasks, t)
	}

	s.sortTasks()
	s.applyVerdicts(app.Serving)
	return s
}

// compactLabels returns a copy of labels without spare capacity, or nil if there are none. The client's decoder reserves 5 KiB for
// each map, which maps.Clone would keep.
func compactLabels(labels map[string]string) map[string]string {
	if len(labels) == 0 {
		return nil
	}
	return maps.Collect(maps.All(labels))
}

func (s *AppState) sortTasks() {
	slices.SortFunc(s.Tasks, func(a, b TaskState) int { return strings.Compare(a.ID, b.ID) })
}

// isDeploying reports whether a deployment may be starting tasks of the app. A deployment whose current step affects
// only other apps is ignored, because the API no longer reports this app's readiness results during that step.
//
// An app lists only the deployment that locks it, so the autoscaler's deployment may be missing from that list.
func isDeploying(app *types.App, deployments []types.Deployment) bool {
	if len(app.Deployments) == 0 {
		return false
	}

	isUnknown := func(ref types.DeploymentRef) bool {
		return !slices.ContainsFunc(deployments, func(d types.Deployment) bool { return d.ID == ref.ID })
	}
	actsOnApp := func(d types.Deployment) bool {
		return slices.ContainsFunc(d.CurrentActions, func(a types.CurrentAction) bool { return a.App == app.ID })
	}
	return slices.ContainsFunc(app.Deployments, isUnknown) || slices.ContainsFunc(deployments, actsOnApp)
}

func findCanary(id core.PathID, deployments []types.Deployment) *Canary {
	for _, d := range deployments {
		if percent, ok := d.Weights[id]; ok {
			return &Canary{Percent: min(max(percent, 0), 100)}
		}
	}
	return nil
}

func summarizeHealth(results []types.HealthResult) (health Health, wasHealthy bool) {
	if len(results) == 0 {
		return NoResults, false
	}

	health, wasHealthy = Passing, true
	for _, result := range results {
		if !result.Alive {
			health = Failing
			wasHealthy = wasHealthy && result.FirstSuccess != nil
		}
	}
	return health, wasHealthy
}

// ParseIPAddresses returns the valid addresses in a list.
func ParseIPAddresses(addresses []core.IPAddress) []netip.Addr {
	var ips []netip.Addr
	for _, address := range addresses {
		if ip, err := netip.ParseAddr(address.Address); err == nil {
			ips = append(ips, ip.Unmap())
		}
	}
	return ips
}

// NewAppDefinition extracts the ports and checks of a normalized app.
func NewAppDefinition(app *core.App) *Definition {
	d := &Definition{
		HasContainerNetwork: hasContainerNetwork(app.Networks),
		HealthChecks:        len(app.HealthChecks),
		HasReadinessChecks:  len(app.ReadinessChecks) > 0,
		HasMembers:          core.HasMembers(app),
	}

	if app.Container != nil && len(app.Container.PortMappings) > 0 && !app.HostNetworking() {
		for _, m := range app.Container.PortMappings {
			port := newPortDefinition(valueOf(m.Name), splitList(m.Protocol), m.Labels)
			port.ServicePort, port.ContainerPort = toPort(m.ServicePort), toPort(m.ContainerPort)
			port.HasHostPort = m.HostPort != nil || !d.HasContainerNetwork
			d.Ports = append(d.Ports, port)
		}
	} else {
		for _, p := range app.PortDefinitions {
			port := newPortDefinition(valueOf(p.Name), splitList(p.Protocol), p.Labels)
			port.ServicePort = toPort(p.Port)
			port.HasHostPort = true
			d.Ports = append(d.Ports, port)
		}
	}

	d.setRoutes(app.Labels)

	for _, check := range app.HealthChecks {
		for n := range d.Ports {
			isForPort := check.Protocol != "COMMAND" && (valueOf(check.Port) != 0 || valueOf(check.PortIndex) == n)
			if port := &d.Ports[n]; isForPort && port.CheckProtocol == "" {
				port.CheckProtocol = string(cmp.Or(check.Protocol, "HTTP"))
				port.HasHTTPCheck = port.CheckProtocol == "HTTP"
			}
		}
	}
	return d
}

func newPortDefinition(name string, protocols []string, labels map[string]string) PortDefinition {
	isUDP := slices.Contains(protocols, string(UDP))
	isTCP := !isUDP || slices.Contains(protocols, string(TCP))
	return PortDefinition{Name: name, TCP: isTCP, UDP: isUDP, Labels: compactLabels(labels)}
}

func hasContainerNetwork(networks []core.Network) bool {
	return slices.ContainsFunc(networks, func(n core.Network) bool { return n.Mode == core.NetworkContainer })
}

// toPort converts a port number, and returns 0 if it is out of range.
func toPort(n int) uint16 {
	if n != int(uint16(n)) {
		return 0
	}
	return uint16(n)
}

func valueOf[T any](pointer *T) (value T) {
	if pointer != nil {
		value = *pointer
	}
	return value
}
