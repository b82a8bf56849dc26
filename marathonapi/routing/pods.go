package routing

import (
	"net/netip"
	"slices"
	"strings"

	"stadion/core"
	"stadion/marathonapi/types"
)

// NewPodState converts the status of a Marathon pod to an AppState with one task per instance. pod.Spec must not be
// nil. The caller must fill in OldDefinitions.
func NewPodState(pod *types.PodStatus, deployments []types.Deployment) *AppState {
	spec := pod.Spec
	s := &AppState{
		ID:              pod.ID,
		IsPod:           true,
		Version:         spec.Version,
		ConfigChangedAt: spec.Version,
		ScaledAt:        spec.Version,
		Instances:       spec.InstanceCount(),
		Labels:          spec.Labels,
		Definition:      NewPodDefinition(spec),
		Canary:          findCanary(pod.ID, deployments),
	}
	s.HasDeployment = slices.ContainsFunc(deployments, func(d types.Deployment) bool {
		return slices.Contains(d.AffectedPods, pod.ID)
	})

	for n := range pod.Instances {
		s.Tasks = append(s.Tasks, newPodTask(&pod.Instances[n], spec))
	}

	s.sortTasks()
	s.applyVerdicts(pod.Serving)
	return s
}

// NewPodDefinition extracts the endpoints and checks of a pod.
func NewPodDefinition(pod *core.Pod) *Definition {
	d := &Definition{HasContainerNetwork: hasContainerNetwork(pod.Networks)}
	for _, container := range pod.Containers {
		check := container.HealthCheck
		if check != nil {
			d.HealthChecks++
		}
		for _, endpoint := range container.Endpoints {
			port := newPortDefinition(endpoint.Name, endpoint.Protocol, endpoint.Labels)
			port.ContainerPort = toPort(valueOf(endpoint.ContainerPort))
			port.HasHostPort = endpoint.HostPort != nil
			if check != nil && check.HTTP != nil {
				port.HasHTTPCheck = check.HTTP.Endpoint == endpoint.Name && valueOf(check.HTTP.Scheme) != "HTTPS"
			}
			d.Ports = append(d.Ports, port)
		}
	}

	d.setRoutes(pod.Labels)
	return d
}

func newPodTask(instance *types.PodInstance, spec *core.Pod) TaskState {
	t := TaskState{
		ID:         string(instance.ID),
		InstanceID: instance.ID,
		AgentID:    instance.AgentID,
		Host:       instance.AgentHostname,
		State:      podInstanceState(instance),
		Version:    spec.Version,
		IsReady:    true,
		IsStopping: instance.Stopping,
	}

	_, version, _ := strings.Cut(instance.SpecReference, "::versions/")
	if parsed, err := core.ParseTimestamp(version); err == nil {
		t.Version = parsed
	}
	if t.State != core.TaskStaging {
		t.StartedAt = instance.StatusSince
	}

	for _, network := range instance.Networks {
		for _, address := range network.Addresses {
			if ip, err := netip.ParseAddr(address); err == nil {
				t.IPs = append(t.IPs, ip.Unmap())
			}
		}
	}

	t.EndpointPorts = make(map[string]int)
	for _, container := range instance.Containers {
		t.Launch = max(t.Launch, container.ContainerID)
		for _, endpoint := range container.Endpoints {
			if endpoint.HostPort != nil {
				t.EndpointPorts[endpoint.Name] = *endpoint.HostPort
				t.HostPorts = append(t.HostPorts, *endpoint.HostPort)
			}
		}
	}

	t.SetHealth(podHealth(instance))
	return t
}

// podInstanceState combines the container states of a pod instance. The result is TASK_RUNNING if every unfinished
// container is running.
func podInstanceState(instance *types.PodInstance) core.TaskState {
	state := core.TaskStaging
	for _, container := range instance.Containers {
		switch container.Status {
		case core.TaskFinished:
			continue
		case core.TaskRunning:
			state = core.TaskRunning
		case core.TaskKilling, core.TaskUnreachable, core.TaskLost:
			return container.Status
		default:
			return core.TaskStaging
		}
	}
	return state
}

func podHealth(instance *types.PodInstance) Health {
	health := NoResults
	for _, container := range instance.Containers {
		for _, condition := range container.Conditions {
			if condition.Name != "healthy" || container.Status != core.TaskRunning {
				continue
			}
			if condition.Value != "true" {
				return Failing
			}
			health = Passing
		}
	}
	return health
}
