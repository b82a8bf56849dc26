package types

import "stadion/core"

// PodStatus is the response of GET /v2/pods/{id}::status.
type PodStatus struct {
	ID          core.PathID      `json:"id"`
	Spec        *core.Pod        `json:"spec"`
	Status      string           `json:"status"`
	StatusSince core.Timestamp   `json:"statusSince"`
	Instances   []PodInstance    `json:"instances"`
	History     []PodTermination `json:"terminationHistory"`
	LastUpdated core.Timestamp   `json:"lastUpdated"`
	LastChanged core.Timestamp   `json:"lastChanged"`
	Serving     *Serving         `json:"serving,omitempty"`
}

// PodInstance is the state of one instance of a pod. SpecReference is the URL path of the pod version that the instance
// runs.
type PodInstance struct {
	ID            core.InstanceID    `json:"id"`
	Status        string             `json:"status"`
	StatusSince   core.Timestamp     `json:"statusSince"`
	Message       string             `json:"message,omitempty"`
	Conditions    []PodCondition     `json:"conditions"`
	AgentHostname string             `json:"agentHostname,omitempty"`
	AgentID       string             `json:"agentId,omitempty"`
	AgentRegion   string             `json:"agentRegion,omitempty"`
	AgentZone     string             `json:"agentZone,omitempty"`
	Resources     *core.PodResources `json:"resources,omitempty"`
	Networks      []PodNetwork       `json:"networks"`
	Containers    []PodContainer     `json:"containers"`
	SpecReference string             `json:"specReference"`
	LocalVolumes  []LocalVolume      `json:"localVolumes"`
	LastUpdated   core.Timestamp     `json:"lastUpdated"`
	LastChanged   core.Timestamp     `json:"lastChanged"`
	Role          string             `json:"role"`
	// Stopping means that the server has announced that it will kill the instance. It is set only with embed=stopping.
	Stopping bool `json:"stopping,omitempty"`
}

// PodCondition is an observation about an instance or container, such as its health.
type PodCondition struct {
	Name        string         `json:"name"`
	Value       string         `json:"value"`
	Reason      string         `json:"reason,omitempty"`
	LastChanged core.Timestamp `json:"lastChanged"`
	LastUpdated core.Timestamp `json:"lastUpdated"`
}

// PodNetwork holds the IP addresses of a pod instance in one network.
type PodNetwork struct {
	Name      *string  `json:"name,omitempty"`
	Addresses []string `json:"addresses"`
}

// LocalVolume is a persistent volume of a task or pod instance.
type LocalVolume struct {
	RunSpec       core.PathID `json:"runSpecId"`
	ContainerPath string      `json:"containerPath"`
	UUID          string      `json:"uuid"`
	PersistenceID string      `json:"persistenceId"`
}

// PodContainer is the state of one container of a pod instance. Status is a Mesos task state.
type PodContainer struct {
	Name        string             `json:"name"`
	Status      core.TaskState     `json:"status"`
	StatusSince core.Timestamp     `json:"statusSince"`
	Conditions  []PodCondition     `json:"conditions"`
	ContainerID core.TaskID        `json:"containerId,omitempty"`
	Endpoints   []PodEndpoint      `json:"endpoints"`
	Resources   *core.PodResources `json:"resources,omitempty"`
	LastUpdated core.Timestamp     `json:"lastUpdated"`
	LastChanged core.Timestamp     `json:"lastChanged"`
}

// PodEndpoint is the host port and health of one endpoint. A field is nil if its value is unknown or does not apply.
type PodEndpoint struct {
	Name     string `json:"name"`
	HostPort *int   `json:"allocatedHostPort,omitempty"`
	Healthy  *bool  `json:"healthy,omitempty"`
}

// PodTermination describes the last failed instance of a pod. The unusual capitalization of the JSON name instanceID is
// copied from Marathon.
type PodTermination struct {
	InstanceID   core.InstanceID       `json:"instanceID"`
	StartedAt    core.Timestamp        `json:"startedAt"`
	TerminatedAt core.Timestamp        `json:"terminatedAt"`
	Message      string                `json:"message"`
	Containers   []TerminatedContainer `json:"containers"`
}

// TerminatedContainer is the last state of a container in a PodTermination.
type TerminatedContainer struct {
	ContainerID core.TaskID `json:"containerId"`
	LastState   string      `json:"lastKnownState"`
}
