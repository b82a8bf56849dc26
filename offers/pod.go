package offers

import (
	"path"
	"slices"
	"strconv"
	"strings"

	"stadion/core"
)

// minExecutorCPUs is the minimum CPU amount that the master requires for an executor, in thousandths of a CPU.
// Stadion's API accepts smaller values. They are raised to this minimum, because the master would otherwise reject the
// task group.
const minExecutorCPUs = 10

// podExecutorScalars returns the resources with which the executor of a pod is launched.
func podExecutorScalars(w core.Workload) scalars {
	executor := scalarsOf(w.Executor)
	executor.cpus = max(executor.cpus, minExecutorCPUs)
	return executor
}

// compilePod adds up the resources of the executor and the containers. Offers are matched against the sum, which is
// split up again at launch.
func (c *Compiled) compilePod(p *core.Pod, w core.Workload) {
	c.pod = p
	c.executor = podExecutorScalars(w)

	c.total = c.executor
	for _, task := range w.Tasks {
		want := scalarsOf(task)
		c.containers = append(c.containers, want)
		c.total = c.total.plus(want)
	}
}

// podLaunch holds the state for building one launch of a pod.
type podLaunch struct {
	*attempt
	pod        *core.Pod
	executorID string
	ports      [][]TaskPort // per container, per endpoint
}

// launchPod builds the task group of a pod. All host ports and volumes belong to the executor.
func (t *attempt) launchPod(m *Match, taken consumedScalars, ports, volumes []Resource, host []int) {
	copied := *t // Copy t, so that it does not escape to the heap. Rejecting an offer must not allocate.
	number := t.inst.NextTaskNumber(t.cfg.Compat)
	l := podLaunch{attempt: &copied, pod: t.c.pod, executorID: executorID(t.inst.ID, min(number, m.Incarnation))}
	m.Incarnation = max(m.Incarnation, number)

	m.HostPorts = make(map[string][]int, len(l.pod.Containers))
	for i := range l.pod.Containers {
		container := &l.pod.Containers[i]
		assigned := host[:len(container.Endpoints):len(container.Endpoints)]
		host = host[len(container.Endpoints):]
		m.HostPorts[container.Name] = assigned
		l.ports = append(l.ports, endpointPorts(container.Endpoints, assigned))
	}

	group := &TaskGroup{Executor: ExecutorInfo{
		Default:   true,
		ID:        l.executorID,
		Labels:    l.c.labels,
		Container: l.executorContainer(),
	}}
	group.Executor.Resources = slices.Concat(taken.split(t.c.executor), ports, volumes)

	for i := range l.pod.Containers {
		id := t.inst.NextTaskID(l.pod.Containers[i].Name, t.cfg.Compat)
		m.TaskIDs = append(m.TaskIDs, id)
		group.Tasks = append(group.Tasks, l.task(i, id, taken.split(t.c.containers[i])))
	}

	m.Operations = []Operation{{LaunchGroup: group, Spec: l.pod}}
}

// executorID returns the ID of the executor for one launch of a pod. For the first launch of the instance
// "<safePath>.instance-<uuid>", the ID is "instance-<safePath>.<uuid>". Later launches append ".2", ".3" and so on.
//
// Each launch needs its own ID, because the agent could otherwise pass the new task group to the old executor. That
// executor is about to exit, so the task group would fail with "Executor terminated".
func executorID(id core.InstanceID, incarnation int) string {
	out := "instance-" + string(id)
	dot := strings.LastIndexByte(string(id), '.')
	path, rest := string(id)[:max(dot, 0)], string(id)[dot+1:]
	if prefix, uuid, ok := strings.Cut(rest, "-"); ok {
		out = prefix + "-" + path + "." + uuid
	}

	if incarnation > 1 {
		out += "." + strconv.Itoa(incarnation)
	}
	return out
}

func endpointPorts(list []core.Endpoint, host []int) []TaskPort {
	out := make([]TaskPort, len(list))
	for i := range list {
		e := &list[i]
		out[i] = TaskPort{Name: e.Name, Host: host[i], Protocols: e.Protocol, Labels: e.Labels, Networks: e.NetworkNames}
		if len(e.Protocol) == 0 {
			out[i].Protocols = []string{"tcp"}
			out[i].Unannounced = true
		}

		if e.ContainerPort != nil {
			out[i].Container = *e.ContainerPort
		}
		if out[i].Container == 0 {
			out[i].Container = host[i]
		}
	}
	return out
}

// executorContainer returns the outer container, which holds the pod's networks and shared settings.
func (l *podLaunch) executorContainer() *ContainerInfo {
	c := &ContainerInfo{Networks: mesosNetworks(l.cfg, l.pod.Networks, slices.Concat(l.ports...))}
	c.LinuxInfo = l.linuxInfo(l.pod.LinuxInfo)
	return c
}

// linuxInfo converts the Linux settings of a pod or container. It always sets ShareCgroups, which determines whether
// the containers share the executor's cgroups.
func (l *podLaunch) linuxInfo(own *core.LinuxInfo) *LinuxInfo {
	info := linuxInfo(own)
	if info == nil {
		info = &LinuxInfo{}
	}
	shared := l.pod.LegacySharedCgroups
	info.ShareCgroups = &shared
	return info
}

func (l *podLaunch) task(i int, id core.TaskID, resources []Resource) TaskInfo {
	ctr := &l.pod.Containers[i]
	task := TaskInfo{
		Name:        ctr.Name,
		TaskID:      string(id),
		AgentID:     l.offer.Agent.ID,
		Resources:   resources,
		Limits:      resourceLimits(ctr.ResourceLimits, l.c.containers[i]),
		Command:     l.command(ctr, id),
		Container:   l.container(ctr),
		Labels:      sortedLabels(ctr.Labels),
		Discovery:   discoveryInfo(l.c.hostname, l.pod.HostNetworking(), l.pod.Networks, l.ports[i]),
		HealthCheck: l.healthCheck(ctr, l.ports[i]),
		Ports:       l.ports[i],
	}

	if ctr.Lifecycle != nil && ctr.Lifecycle.KillGracePeriodSeconds != nil {
		ms := toMilli(float64(*ctr.Lifecycle.KillGracePeriodSeconds))
		task.KillGraceMillis = &ms
	}
	return task
}

func (l *podLaunch) command(ctr *core.PodContainer, id core.TaskID) *CommandInfo {
	c := &CommandInfo{}
	if exec := ctr.Exec; exec != nil {
		c = shellOrArgv(exec.Command)

		// An image keeps its entrypoint unless overrideEntrypoint is set. Without an image, Value must stay set.
		// Marathon clears Value in that case too, and the task then fails with "Executable path is not specified".
		overridesEntrypoint := exec.OverrideEntrypoint != nil && *exec.OverrideEntrypoint
		if !c.Shell && ctr.Image != nil && !overridesEntrypoint {
			c.Value = nil
		}
	}

	c.User = l.pod.User
	if ctr.User != nil {
		c.User = ctr.User
	}

	c.URIs = fetchURIs(ctr.Artifacts)
	c.Env = l.env(ctr, id)
	return c
}

func (l *podLaunch) container(ctr *core.PodContainer) *ContainerInfo {
	c := &ContainerInfo{TTY: ctr.TTY != nil && *ctr.TTY, LinuxInfo: l.linuxInfo(ctr.LinuxInfo), Volumes: l.volumes(ctr)}
	if i := ctr.Image; i != nil {
		c.Image = &Image{Name: i.ID, Cached: i.ForcePull == nil || !*i.ForcePull}
		if i.PullConfig != nil {
			c.Image.PullConfigSecret = i.PullConfig.Secret
		}
	}
	return c
}

// volumes returns the mounts of a container. Secret volumes are added by the engine's driver.
func (l *podLaunch) volumes(ctr *core.PodContainer) []VolumeInfo {
	var out []VolumeInfo
	for _, m := range ctr.VolumeMounts {
		at := slices.IndexFunc(l.pod.Volumes, func(v core.PodVolume) bool { return v.Name == m.Name })
		if at < 0 {
			continue
		}
		v := &l.pod.Volumes[at]

		info := VolumeInfo{ContainerPath: m.MountPath, Mode: "RW"}
		if m.ReadOnly {
			info.Mode = "RO"
		}

		switch {
		case v.Host != nil:
			info.HostPath = v.Host
		case v.Secret != nil:
			continue
		case v.Content != nil:
			info.Content = v.Content
			info.Mode = "RO"
		case v.Persistent != nil:
			info.SandboxParent = v.Name
		default:
			info.SandboxParent = ephemeralVolumesDir + v.Name
		}
		out = append(out, info)
	}
	return out
}

// ephemeralVolumesDir is the directory in the executor's sandbox that holds the ephemeral volumes of a pod.
const ephemeralVolumesDir = "volumes/"

// SharedVolumes returns the directory in the executor's sandbox for each ephemeral volume that a container of a pod
// mounts in its own sandbox. The keys are the mount paths with a leading slash. The result is nil for an app.
func SharedVolumes(spec core.RunSpec, container string) map[string]string {
	pod, isPod := spec.(*core.Pod)
	if !isPod {
		return nil
	}

	dirs := map[string]string{}
	for n := range pod.Containers {
		if pod.Containers[n].Name != container {
			continue
		}
		for _, v := range (&podLaunch{pod: pod}).volumes(&pod.Containers[n]) {
			if path.Dir(v.SandboxParent)+"/" == ephemeralVolumesDir && !path.IsAbs(v.ContainerPath) {
				dirs[path.Join("/", v.ContainerPath)] = v.SandboxParent
			}
		}
	}
	return dirs
}

// env returns the environment of a container. As in Marathon, generated variables override the user's variables. For
// apps, the precedence is the opposite.
func (l *podLaunch) env(ctr *core.PodContainer, id core.TaskID) []EnvVar {
	env := make(map[string]string, 16+len(l.pod.Environment)+len(ctr.Environment))
	addUserEnv(env, l.pod.Environment)
	addUserEnv(env, ctr.Environment)

	env["HOST"] = l.hostVariable()
	env["MESOS_TASK_ID"] = string(id)
	env["MESOS_EXECUTOR_ID"] = l.executorID
	env["MARATHON_APP_ID"] = string(l.pod.ID)
	env["MARATHON_APP_VERSION"] = l.pod.Version.String()
	env["MARATHON_CONTAINER_ID"] = ctr.Name
	env["MARATHON_CONTAINER_RESOURCE_CPUS"] = formatJavaDouble(float64(ctr.Resources.CPUs))
	env["MARATHON_CONTAINER_RESOURCE_MEM"] = formatJavaDouble(float64(ctr.Resources.Mem))
	env["MARATHON_CONTAINER_RESOURCE_DISK"] = formatJavaDouble(float64(ctr.Resources.Disk))
	env["MARATHON_CONTAINER_RESOURCE_GPUS"] = strconv.Itoa(ctr.Resources.GPUs)
	env["MARATHON_APP_ENFORCE_GROUP_ROLE"] = upperBool(l.need.EnforceRole)

	addLabelEnv(env, l.pod.Labels, ctr.Labels)
	l.addEndpointEnv(env)
	return sortedEnv(env)
}

// addEndpointEnv adds the ports of all endpoints of the pod to the environment of a container.
func (l *podLaunch) addEndpointEnv(env map[string]string) {
	prefix := strings.ToUpper(l.cfg.EnvPrefix) // Marathon upper-cases the prefix for pods, but not for apps.
	for c, ports := range l.ports {
		for i := range ports {
			p := &ports[i]
			name := EscapeLabel(p.Name)
			effective := p.Container
			if l.pod.HostNetworking() {
				effective = p.Host
			}

			env[prefix+"ENDPOINT_"+name] = strconv.Itoa(effective)
			if p.Host != 0 {
				env[prefix+"EP_HOST_"+name] = strconv.Itoa(p.Host)
			}
			if l.pod.Containers[c].Endpoints[i].ContainerPort != nil {
				env[prefix+"EP_CONTAINER_"+name] = strconv.Itoa(p.Container)
			}
		}
	}
}

// healthCheck returns the health check of a container, or nil if it has none or if the check's endpoint has no port.
func (l *podLaunch) healthCheck(ctr *core.PodContainer, ports []TaskPort) *HealthCheck {
	h := ctr.HealthCheck
	if h == nil {
		return nil
	}

	out := &HealthCheck{
		Delay:               float64(h.DelaySeconds),
		Interval:            float64(h.IntervalSeconds),
		Timeout:             float64(h.TimeoutSeconds),
		Grace:               float64(h.GracePeriodSeconds),
		ConsecutiveFailures: h.MaxConsecutiveFailures,
	}

	endpoint := ""
	switch {
	case h.Exec != nil:
		out.Type = "COMMAND"
		out.Command = shellOrArgv(h.Exec.Command)
		return out
	case h.HTTP != nil:
		endpoint = h.HTTP.Endpoint
		out.Type = "HTTP"
		out.Scheme = "http"
		if strings.EqualFold(stringValue(h.HTTP.Scheme), "https") {
			out.Scheme = "https"
		}
		out.Path, out.HasPath = withLeadingSlash(h.HTTP.Path)
	case h.TCP != nil:
		endpoint = h.TCP.Endpoint
		out.Type = "TCP"
	}

	at := slices.IndexFunc(ports, func(p TaskPort) bool { return p.Name == endpoint })
	if at < 0 {
		return nil
	}

	out.Port = ports[at].Host
	if !l.pod.HostNetworking() {
		out.Port = ports[at].Container
	}
	if out.Port == 0 {
		return nil
	}
	return out
}
