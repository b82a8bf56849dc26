package render

import (
	"bytes"
	"cmp"
	"slices"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/types"
)

// The status values of pods and pod instances.
const (
	PodStable   = "STABLE"
	PodDegraded = "DEGRADED"
	PodTerminal = "TERMINAL"
	PodStaging  = "STAGING"
	PodPending  = "PENDING"
)

// PodStatus returns the status of a pod and its instances in Marathon's format.
func PodStatus(snap *state.Snapshot, p *core.Pod) types.PodStatus {
	out := types.PodStatus{ID: p.ID, Spec: p, Instances: []types.PodInstance{}, History: []types.PodTermination{}}
	stable := 0
	for i := range snap.InstancesOf(p.ID) {
		if !isInPodStatus(i) {
			continue
		}

		spec := p
		if old, ok := snap.SpecAt(p.ID, i.Version); ok {
			if oldPod, isPod := old.(*core.Pod); isPod {
				spec = oldPod
			}
		}

		info := PodInstance(i, spec)
		if info.Status == PodStable {
			stable++
		}
		out.Instances = append(out.Instances, info)
	}

	out.StatusSince, _ = podStatusSince(snap, p)
	out.LastUpdated = max(out.StatusSince, snap.At)
	out.LastChanged = out.StatusSince

	out.Status = PodDegraded
	if stable >= p.InstanceCount() {
		out.Status = PodStable
	}

	if f, ok := snap.Failure(p.ID); ok {
		addPodFailure(&out, snap, f)
	}
	return out
}

// isInPodStatus reports whether the status of a pod lists an instance.
func isInPodStatus(i *core.Instance) bool {
	wasPlaced := i.Agent != nil
	isVolumePlaceholder := i.IsOrphaned() && len(i.Tasks) == 0
	return wasPlaced && !i.IsExpunged() && !isVolumePlaceholder
}

// podStatusSince returns the time of the latest change of a listed instance. Without such an instance, it returns the current time.
func podStatusSince(snap *state.Snapshot, p *core.Pod) (since core.Timestamp, hasInstances bool) {
	for i := range snap.InstancesOf(p.ID) {
		if isInPodStatus(i) {
			since, hasInstances = max(since, i.Since), true
		}
	}

	if !hasInstances {
		return max(p.Version, snap.At), false
	}
	return since, true
}

// WritePodStatus writes the status of a pod. The translation may be nil. It uses the cache when possible.
func (c *Cache) WritePodStatus(e *Encoder, snap *state.Snapshot, p *core.Pod, t Translation) {
	// The field lastUpdated changes with every snapshot, so only the fields before it are cached.
	const lastUpdated = `,"lastUpdated":`
	encode := func() {
		if t == nil {
			e.JSON(PodStatus(snap, p))
		} else {
			e.convert(t.PodStatus, func() { e.JSON(PodStatus(snap, p)) })
		}

		if e.err == nil {
			e.buf = e.buf[:bytes.LastIndex(e.buf, []byte(lastUpdated))]
		}
	}

	since, hasInstances := podStatusSince(snap, p)
	if !hasInstances || !c.writeCachedSpec(e, snap, specKey{p, formOf(t)}, encode) {
		encode()
	}

	e.Raw(lastUpdated)
	e.Timestamp(max(since, snap.At))
	e.Raw(`,"lastChanged":`)
	e.Timestamp(since)
	e.Raw("}")
	e.FlushIfFull()
}

// addPodFailure adds the pod's last failed task to the pod's termination history. The task is listed only until its
// instance is launched again or expunged.
func addPodFailure(p *types.PodStatus, snap *state.Snapshot, f *core.TaskFailure) {
	i := InstanceOfTask(snap, f.TaskID)
	if i == nil {
		return
	}

	for _, t := range i.Tasks {
		if t.ID != f.TaskID {
			continue
		}
		container := types.TerminatedContainer{ContainerID: f.TaskID, LastState: cmp.Or(lastKnownStates[f.State], "TaskError")}
		p.History = append(p.History, types.PodTermination{
			InstanceID:   i.ID,
			StartedAt:    cmp.Or(t.StartedAt, t.StagedAt),
			TerminatedAt: f.Timestamp,
			Message:      f.Message,
			Containers:   []types.TerminatedContainer{container},
		})
	}
}

// lastKnownStates holds Marathon's names for the states of a failed task. Any other state is reported as TaskError.
var lastKnownStates = map[core.TaskState]string{
	core.TaskFailed: "TaskFailed",
	core.TaskKilled: "TaskKilled",
	core.TaskLost:   "TaskLost",
}

// PodInstance returns the status of an instance that runs the given version of a pod.
func PodInstance(i *core.Instance, spec *core.Pod) types.PodInstance {
	out := types.PodInstance{
		ID:            i.ID,
		StatusSince:   i.Since,
		Conditions:    []types.PodCondition{},
		Networks:      podNetworks(i, spec),
		Containers:    []types.PodContainer{},
		SpecReference: "/v2/pods" + string(spec.ID) + "::versions/" + i.Version.String(),
		LocalVolumes:  []types.LocalVolume{},
		LastUpdated:   i.Since,
		LastChanged:   i.Since,
		Role:          i.Role,
	}
	if a := i.Agent; a != nil {
		out.AgentHostname = i.Address()
		out.AgentID = a.ID
		out.AgentRegion = a.Region
		out.AgentZone = a.Zone
	}

	unhealthy := false
	executor := spec.ExecutorResources
	total := core.PodResources{CPUs: executor.CPUs, Mem: executor.Mem, Disk: executor.Disk}
	for n := range i.Tasks {
		c, healthy := newPodContainer(&i.Tasks[n], i, spec)
		unhealthy = unhealthy || !healthy
		if r := c.Resources; r != nil {
			total.CPUs += r.CPUs
			total.Mem += r.Mem
			total.Disk += r.Disk
			total.GPUs += r.GPUs
		}
		out.Containers = append(out.Containers, c)
	}
	out.Resources = &total

	if i.Reservation != nil {
		for _, v := range i.Reservation.Volumes {
			out.LocalVolumes = append(out.LocalVolumes, types.LocalVolume{
				RunSpec:       i.Spec,
				ContainerPath: v.ContainerPath,
				UUID:          VolumeID(&v),
				PersistenceID: v.ID,
			})
		}
	}

	out.Status, out.Message = instanceStatus(i, unhealthy)
	return out
}

// instanceStatus returns the status of a pod instance. An instance that has terminated and will be launched again is
// PENDING. The unhealthy flag means that a container's health check is failing or has no result yet.
func instanceStatus(i *core.Instance, unhealthy bool) (status, message string) {
	awaitsLaunch := i.IsQueued() || i.Condition.IsTerminal()
	if i.Goal == core.GoalRunning && awaitsLaunch {
		return PodPending, ""
	}

	switch i.ReportedCondition(i.Condition) {
	case core.Staging, core.Starting:
		return PodStaging, ""
	case core.Running:
		if unhealthy {
			return PodDegraded, "at least one container is not healthy"
		}
		return PodStable, ""
	case core.Unreachable, core.UnreachableInactive:
		return PodDegraded, "pod instance has become unreachable"
	}
	return PodTerminal, ""
}

// newPodContainer returns the status of one container. The healthy result is false if the container's health check is
// failing or has no result yet. All timestamps in the status are set to the task's start time, or to its launch time if
// the task has not started.
func newPodContainer(t *core.Task, i *core.Instance, spec *core.Pod) (c types.PodContainer, healthy bool) {
	since := cmp.Or(t.StartedAt, t.StagedAt)
	c = types.PodContainer{
		Name:        t.Container,
		Status:      TaskState(i, t),
		StatusSince: since,
		Conditions:  []types.PodCondition{},
		Endpoints:   []types.PodEndpoint{},
		LastUpdated: since,
		LastChanged: since,
	}
	active := mayBeRunning(t)
	if active {
		c.ContainerID = t.ID
	}

	index := slices.IndexFunc(spec.Containers, func(container core.PodContainer) bool { return container.Name == t.Container })
	if index < 0 {
		return c, true
	}
	def := &spec.Containers[index]

	health := core.HealthUnknown
	if t.Status != nil && !t.Condition.IsUnreachable() {
		health = t.Status.Healthy
	}
	if active {
		c.Endpoints = podEndpoints(def, t.HostPorts, health)
	} else if def.HealthCheck != nil && def.HealthCheck.Exec == nil {
		// Marathon reads the result of an HTTP or TCP health check from the task's endpoint. An inactive task has no
		// endpoints, so its health is unknown.
		health = core.HealthUnknown
	}

	healthy = true
	if def.HealthCheck != nil && hasHealthCondition(t, i) {
		healthy = health == core.Healthy
		c.Conditions = append(c.Conditions, healthCondition(health, since))
	}

	hasReachedAgent := active && t.Condition != core.Provisioned
	if i.Reservation != nil || hasReachedAgent {
		r := def.Resources
		c.Resources = &r
	}
	return c, healthy
}

// healthCondition returns the condition that shows the result of a container's health check.
func healthCondition(health core.Health, since core.Timestamp) types.PodCondition {
	condition := types.PodCondition{
		Name:        "healthy",
		Value:       "false",
		Reason:      "health-unreported-by-mesos",
		LastChanged: since,
		LastUpdated: since,
	}
	if health != core.HealthUnknown {
		condition.Reason = "health-reported-by-mesos"
	}
	if health == core.Healthy {
		condition.Value = "true"
	}
	return condition
}

// hasHealthCondition reports whether a container's status includes a health condition. The condition is omitted if the
// container has not started yet, or if it has terminated and its instance has a reservation.
func hasHealthCondition(t *core.Task, i *core.Instance) bool {
	switch t.Condition {
	case core.Scheduled, core.Provisioned, core.Staging, core.Starting:
		return false
	}
	return i.Reservation == nil || !t.Condition.IsTerminal()
}

// podEndpoints lists the endpoints of an active container in Marathon's order. Endpoints with a host port come first,
// followed by endpoints without a host port. The endpoint that the health check uses comes last, and is the only
// endpoint that reports a health status.
func podEndpoints(def *core.PodContainer, ports []int, health core.Health) []types.PodEndpoint {
	checkedEndpoint := ""
	if h := def.HealthCheck; h != nil && h.HTTP != nil {
		checkedEndpoint = h.HTTP.Endpoint
	} else if h != nil && h.TCP != nil {
		checkedEndpoint = h.TCP.Endpoint
	}

	rank := func(n int) int {
		switch e := &def.Endpoints[n]; {
		case e.Name == checkedEndpoint:
			return 2
		case e.HostPort == nil:
			return 1
		}
		return 0
	}

	order := make([]int, len(def.Endpoints))
	for n := range order {
		order[n] = n
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(rank(a), rank(b)) })

	out := make([]types.PodEndpoint, 0, len(order))
	for _, n := range order {
		info := types.PodEndpoint{Name: def.Endpoints[n].Name}
		if n < len(ports) && ports[n] != 0 {
			info.HostPort = &ports[n]
		}
		if info.Name == checkedEndpoint {
			info.Healthy = health.Ptr()
		}
		out = append(out, info)
	}
	return out
}

// podNetworks lists the IP addresses of a pod instance by network. All containers of the instance share these
// addresses. A lost instance has no addresses.
func podNetworks(i *core.Instance, spec *core.Pod) []types.PodNetwork {
	addresses := []string{}
	if len(i.Tasks) > 0 && !i.Tasks[0].Condition.IsLost() {
		for _, a := range i.Tasks[0].Addresses() {
			addresses = append(addresses, a.Address)
		}
	}

	if len(addresses) == 0 {
		return []types.PodNetwork{}
	}
	if len(spec.Networks) == 0 {
		return []types.PodNetwork{{Addresses: addresses}}
	}

	out := make([]types.PodNetwork, len(spec.Networks))
	for n, network := range spec.Networks {
		out[n] = types.PodNetwork{Name: network.Name, Addresses: []string{}}
		switch {
		case len(spec.Networks) == 1:
			out[n].Addresses = addresses
		case n < len(addresses):
			out[n].Addresses = addresses[n : n+1]
		}
	}
	return out
}
