package importer

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"stadion/core"
)

// msPerMinute converts a timestamp to minutes since the epoch. podIncarnation uses the result as an incarnation number,
// because it is higher than any number that an instance can actually have reached.
const msPerMinute = 60000

// podStatusJSON is a pod in the response of /v2/pods/::status.
type podStatusJSON struct {
	ID        core.PathID       `json:"id"`
	Instances []podInstanceJSON `json:"instances"`
}

type podInstanceJSON struct {
	ID        core.InstanceID `json:"id"`
	Host      string          `json:"agentHostname"`
	Agent     string          `json:"agentId"`
	Region    string          `json:"agentRegion"`
	Zone      string          `json:"agentZone"`
	Since     core.Timestamp  `json:"statusSince"`
	Reference string          `json:"specReference"`
	Role      string          `json:"role"`
	Volumes   []volumeJSON    `json:"localVolumes"`
	Networks  []struct {
		Addresses []string `json:"addresses"`
	} `json:"networks"`
	Containers []containerJSON `json:"containers"`
}

type containerJSON struct {
	Name       string                                 `json:"name"`
	Status     core.TaskState                         `json:"status"`
	Since      core.Timestamp                         `json:"statusSince"`
	Task       core.TaskID                            `json:"containerId"` // empty unless the task is active
	Endpoints  []endpointJSON                         `json:"endpoints"`
	Conditions []struct{ Name, Value, Reason string } `json:"conditions"`
}

// health returns the result of the container's health check that Mesos last reported to Marathon.
func (c *containerJSON) health() core.Health {
	for _, condition := range c.Conditions {
		if condition.Name != "healthy" || condition.Reason != "health-reported-by-mesos" {
			continue
		}
		if condition.Value == "true" {
			return core.Healthy
		}
		return core.Unhealthy
	}
	return core.HealthUnknown
}

type endpointJSON struct {
	Name string `json:"name"`
	Port int    `json:"allocatedHostPort"`
}

// version returns the version of the pod that the instance runs, or 0 if the response does not name one.
func (t *podInstanceJSON) version() core.Timestamp {
	_, reference, _ := strings.Cut(t.Reference, "::versions/")
	version, _ := core.ParseTimestamp(reference)
	return version
}

// addresses returns the IP addresses of the instance in all of its networks.
func (t *podInstanceJSON) addresses() (ips []core.IPAddress) {
	for _, network := range t.Networks {
		for _, a := range network.Addresses {
			protocol := "IPv4"
			if strings.Contains(a, ":") {
				protocol = "IPv6"
			}
			ips = append(ips, core.IPAddress{Address: a, Protocol: protocol})
		}
	}
	return ips
}

func (b *builder) readPodStatuses() error {
	if len(b.src.PodStatuses) == 0 {
		return nil
	}

	var list []struct {
		ID        core.PathID
		Instances []json.RawMessage
	}
	if err := decode("/v2/pods/::status", b.src.PodStatuses, &list); err != nil {
		return err
	}

	for _, pod := range list {
		for _, data := range pod.Instances {
			var status podInstanceJSON
			if err := json.Unmarshal(data, &status); err != nil {
				b.reportLostPodInstance(pod.ID, &status, err)
				continue
			}
			if err := b.addPodInstance(pod.ID, &status); err != nil {
				b.reportLostPodInstance(pod.ID, &status, err)
			}
		}
	}
	return nil
}

// reportLostPodInstance reports the running tasks and the volumes of a pod's instance that cannot be imported.
func (b *builder) reportLostPodInstance(pod core.PathID, status *podInstanceJSON, reason error) {
	for _, c := range status.Containers {
		if c.Task != "" && !conditionOf(c.Status).IsTerminal() {
			b.reportUnmanaged(c.Task, pod, status.Host, reason)
		}
	}
	b.reportOrphaned(status.Volumes, pod, status.Host, reason)
}

// addPodInstance stores an instance of a pod.
func (b *builder) addPodInstance(id core.PathID, status *podInstanceJSON) error {
	spec, known := b.state.Spec(id)
	if !known || !spec.IsPod() {
		return fmt.Errorf("its pod %s is not imported", id)
	}
	if status.ID.Spec() != id {
		return fmt.Errorf("the instance ID %s does not belong to pod %s", status.ID, id)
	}

	incarnation, isKnown, err := b.podIncarnation(status)
	if err != nil {
		return err
	}
	launchedSpec, ok := b.state.SpecAt(id, status.version())
	if !ok {
		launchedSpec = spec
	}

	var tasks []core.Task
	for _, c := range status.Containers {
		if c.Task == "" {
			c.Task = status.ID.TaskID(c.Name, incarnation)
			// Up to 1.7, Marathon shows a reservation without a task as staging.
			if !conditionOf(c.Status).IsTerminal() {
				c.Status = core.TaskKilled
			}
		}

		task := b.newTask(c.Task, c.Name, c.Status, c.Since)
		task.StagedAt = c.Since
		task.IPs = status.addresses()
		task.HostPorts = c.hostPorts(launchedSpec.(*core.Pod))
		task.Status.Healthy = c.health()
		if !task.Condition.IsLaunching() {
			task.StartedAt = c.Since
		}
		tasks = append(tasks, task)
	}

	i := b.newInstance(status.ID, spec, status.version(), status.Role, tasks)
	i.Since = max(i.Since, status.Since)
	i.Incarnation = incarnation
	i.IsRelaunched = isKnown && incarnation > 1
	i.Healthy = core.AggregateHealth(tasks)
	i.Agent = b.agent(status.Agent, status.Host, status.Region, status.Zone)
	i.Reservation = b.reservation(string(status.ID), status.Volumes)
	if len(tasks) == 0 {
		i.Condition = core.Scheduled
	}

	_, err = b.addInstance(i)
	return err
}

// podIncarnation returns the incarnation number of the instance's tasks. If Marathon shows no task ID, isKnown is false,
// and the number is so high that new task IDs cannot collide with earlier ones.
func (b *builder) podIncarnation(status *podInstanceJSON) (incarnation int, isKnown bool, err error) {
	for _, c := range status.Containers {
		if c.Task == "" {
			continue
		}
		name, err := core.ParseTaskID(c.Task)
		if err != nil || name.Instance != status.ID {
			return 0, false, fmt.Errorf("task %s does not belong to instance %s", c.Task, status.ID)
		}
		incarnation = max(incarnation, name.Incarnation, 1)
	}
	if incarnation == 0 {
		return int(b.newestVersion / msPerMinute), false, nil
	}
	return incarnation, true, nil
}

// hostPorts returns the container's host ports in the order in which the pod defines the endpoints. Marathon lists the
// ports in a different order.
func (c *containerJSON) hostPorts(pod *core.Pod) (ports []int) {
	index := slices.IndexFunc(pod.Containers, func(container core.PodContainer) bool { return container.Name == c.Name })
	if index < 0 || len(c.Endpoints) == 0 {
		return nil
	}

	for _, defined := range pod.Containers[index].Endpoints {
		port := 0
		if n := slices.IndexFunc(c.Endpoints, func(e endpointJSON) bool { return e.Name == defined.Name }); n >= 0 {
			port = c.Endpoints[n].Port
		}
		ports = append(ports, port)
	}
	return ports
}
