package types

import (
	"encoding/json"

	"stadion/core"
)

// App is an app as the API returns it: its definition and the fields that the embed parameter selects.
type App struct {
	core.App
	TasksStaged     int               `json:"tasksStaged,omitempty"`
	TasksRunning    int               `json:"tasksRunning,omitempty"`
	TasksHealthy    int               `json:"tasksHealthy,omitempty"`
	TasksUnhealthy  int               `json:"tasksUnhealthy,omitempty"`
	Deployments     []DeploymentRef   `json:"deployments,omitempty"`
	Readiness       []ReadinessResult `json:"readinessCheckResults,omitempty"` // only during a deployment
	Tasks           []Task            `json:"tasks,omitempty"`
	LastTaskFailure *core.TaskFailure `json:"lastTaskFailure,omitempty"`
	Serving         *Serving          `json:"serving,omitempty"`
}

// UnmarshalJSON decodes an app from Stadion or from Marathon 1.4 and newer. It converts the network fields of Marathon
// 1.4 to their current form. As a result, Networks is never empty, and port mappings are always in
// Container.PortMappings.
func (a *App) UnmarshalJSON(data []byte) error {
	type withoutMethods App
	if err := json.Unmarshal(data, (*withoutMethods)(a)); err != nil {
		return err
	}
	if len(a.Networks) > 0 {
		return nil
	}

	var legacy legacyNetworking
	if err := json.Unmarshal(data, &legacy); err != nil {
		return err
	}
	legacy.applyTo(&a.App)
	return nil
}

// legacyNetworking holds the fields in which Marathon 1.4 describes an app's network.
type legacyNetworking struct {
	Container struct {
		Docker struct {
			Network      string             `json:"network"` // HOST, BRIDGE or USER
			PortMappings []core.PortMapping `json:"portMappings"`
		} `json:"docker"`
	} `json:"container"`
	IPAddress *struct {
		NetworkName *string           `json:"networkName"`
		Labels      map[string]string `json:"labels"`
		Discovery   struct {
			Ports []struct {
				core.PortMapping
				Number int `json:"number"`
			} `json:"ports"`
		} `json:"discovery"`
	} `json:"ipAddress"`
}

// applyTo sets the app's network and port mappings as Marathon 1.5 and newer would report them.
func (l *legacyNetworking) applyTo(app *core.App) {
	network := core.Network{Mode: core.NetworkContainer}
	mappings := l.Container.Docker.PortMappings
	switch mode := l.Container.Docker.Network; {
	case mode == "BRIDGE":
		network.Mode = core.NetworkBridge
	case l.IPAddress != nil:
		network.Name = l.IPAddress.NetworkName
		network.Labels = l.IPAddress.Labels
		for _, port := range l.IPAddress.Discovery.Ports {
			port.ContainerPort = port.Number
			mappings = append(mappings, port.PortMapping)
		}
	case mode != "USER":
		app.Networks = []core.Network{{Mode: core.NetworkHost}}
		return
	}

	if app.Container == nil {
		app.Container = &core.Container{Type: "MESOS"}
	}

	app.Networks = []core.Network{network}
	app.Container.PortMappings = mappings

	// Drop the port definitions. In bridge mode, Marathon 1.4 uses them only to repeat the service ports of the
	// mappings.
	app.PortDefinitions = nil
}

// Task is a task of an app.
type Task struct {
	AppID core.PathID `json:"appId"`
	// Health has one entry for each health check that has reported a result.
	Health       []HealthResult   `json:"healthCheckResults"`
	CheckResult  map[string]any   `json:"checkResult,omitempty"`
	Host         string           `json:"host,omitempty"`
	ID           core.TaskID      `json:"id"`
	IPAddresses  []core.IPAddress `json:"ipAddresses"`
	Ports        []int            `json:"ports"` // host ports; a mapping without a host port has no entry
	ServicePorts []int            `json:"servicePorts"`
	SlaveID      string           `json:"slaveId,omitempty"`
	State        string           `json:"state"` // a Mesos task state, such as TASK_RUNNING
	StagedAt     core.Timestamp   `json:"stagedAt,omitzero"`
	StartedAt    core.Timestamp   `json:"startedAt,omitzero"`
	Version      core.Timestamp   `json:"version,omitzero"` // app version; 0 for a stopped resident task
	LocalVolumes []LocalVolume    `json:"localVolumes"`
	Region       string           `json:"region,omitempty"`
	Zone         string           `json:"zone,omitempty"`
	Role         string           `json:"role"`
	Stopping     bool             `json:"stopping,omitempty"` // the server has announced that it will kill the task
}

// HealthResult is the state of one health check of a task. Each timestamp is nil until the corresponding success or
// failure has occurred.
type HealthResult struct {
	Alive               bool            `json:"alive"`
	ConsecutiveFailures int             `json:"consecutiveFailures"`
	FirstSuccess        *core.Timestamp `json:"firstSuccess,omitempty"`
	LastSuccess         *core.Timestamp `json:"lastSuccess,omitempty"`
	LastFailure         *core.Timestamp `json:"lastFailure,omitempty"`
	LastFailureCause    string          `json:"lastFailureCause,omitempty"`
	// InstanceID has the form "instance [ID]" in newer Marathon releases, so it is not a plain ID. To find a task's
	// instance, pass the task ID to core.ParseTaskID instead.
	InstanceID string `json:"instanceId"`
}

// ReadinessResult is the latest result of one readiness check of a task.
type ReadinessResult struct {
	Name         string             `json:"name"`
	TaskID       core.TaskID        `json:"taskId"`
	Ready        bool               `json:"ready"`
	LastResponse *ReadinessResponse `json:"lastResponse,omitempty"`
}

// ReadinessResponse is a task's HTTP response to a readiness check.
type ReadinessResponse struct {
	Status      int    `json:"status"`
	ContentType string `json:"contentType"`
	Body        string `json:"body"`
}

// AppPosted is the body of api_post_event as a client decodes it. The service ports of App may not be assigned yet.
type AppPosted struct {
	ClientIP string `json:"clientIp"`
	URI      string `json:"uri"`
	App      App    `json:"appDefinition"`
}
