package translate

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"stadion/core"
	"stadion/offers"
)

const (
	restrictedUser = 65534 // the ID of the user "nobody", for containers that name no user
	// unprivilegedPortsSysctl lets a user other than root listen on ports below 1024. Every Pod Security level allows it.
	unprivilegedPortsSysctl = "net.ipv4.ip_unprivileged_port_start"
)

// usePodNetwork moves the pod from the node's network to the pod network and removes its host ports. The port
// variables, such as PORT0, need no change. They already hold the container ports, because the offer came from an agent
// with private ports.
func (t *translation) usePodNetwork() {
	s := &t.pod.Spec
	s.HostNetwork = false
	if s.DNSPolicy == corev1.DNSClusterFirstWithHostNet {
		s.DNSPolicy = corev1.DNSClusterFirst
	}

	for _, c := range allContainers(t.pod) {
		for n, p := range c.Ports {
			if p.HostPort != 0 && p.HostPort != p.ContainerPort { // only a Docker parameter can still map a port
				t.reject(parametersField, rejectionf(
					"publish: host port %d is not opened under the Pod Security levels baseline and restricted", p.HostPort).
					withRemedy("use container.portMappings instead"))
			}
			c.Ports[n].HostPort, c.Ports[n].HostIP = 0, ""
		}

		for n, v := range c.Env {
			if v.Value == offers.OwnAddress {
				podIP := &corev1.ObjectFieldSelector{FieldPath: "status.podIP"}
				c.Env[n] = corev1.EnvVar{Name: v.Name, ValueFrom: &corev1.EnvVarSource{FieldRef: podIP}}
			}
		}

		// A probe without a host connects to the IP address of the pod.
		for _, probe := range []*corev1.Probe{c.StartupProbe, c.ReadinessProbe, c.LivenessProbe} {
			if probe != nil && probe.HTTPGet != nil {
				probe.HTTPGet.Host = ""
			}
			if probe != nil && probe.TCPSocket != nil {
				probe.TCPSocket.Host = ""
			}
		}
	}
}

// setRestrictedDefaults sets the pod's security context for the Pod Security level "restricted". It runs before the
// operator's patch, which may change these defaults.
func (t *translation) setRestrictedDefaults() {
	s := cmp.Or(t.pod.Spec.SecurityContext, &corev1.PodSecurityContext{})
	t.pod.Spec.SecurityContext = s

	s.RunAsNonRoot = new(true)
	s.RunAsUser = cmp.Or(s.RunAsUser, new(int64(restrictedUser)))
	s.RunAsGroup = cmp.Or(s.RunAsGroup, new(int64(restrictedUser)))
	s.SeccompProfile = cmp.Or(s.SeccompProfile, &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault})

	if len(ClaimsOf(t.pod)) > 0 && s.FSGroup == nil { // without an FSGroup, only root could write to a new volume
		s.FSGroup = new(int64(restrictedUser))
		s.FSGroupChangePolicy = new(corev1.FSGroupChangeOnRootMismatch)
	}
	if !slices.ContainsFunc(s.Sysctls, func(x corev1.Sysctl) bool { return x.Name == unprivilegedPortsSysctl }) {
		s.Sysctls = append(s.Sysctls, corev1.Sysctl{Name: unprivilegedPortsSysctl, Value: "0"})
	}
}

// enforceRestricted drops the privileges of all containers, including those of the operator's patch, and rejects the
// settings that the Pod Security level "restricted" forbids.
func (t *translation) enforceRestricted() {
	s := &t.pod.Spec
	for _, v := range s.Volumes {
		if v.HostPath != nil {
			t.reject("volumes", errRestricted("the host path "+v.HostPath.Path))
		}
	}
	if s.HostPID || s.HostIPC {
		t.reject("container", errRestricted("sharing the node's process or IPC namespace"))
	}

	for _, c := range allContainers(t.pod) {
		dropPrivileges(c)
		for _, setting := range forbiddenSettings(c.SecurityContext, s.SecurityContext) {
			t.reject("container", errRestricted(setting))
		}
	}
}

// dropPrivileges drops all capabilities of a container, and forbids privilege escalation unless it is requested.
func dropPrivileges(c *corev1.Container) {
	s := cmp.Or(c.SecurityContext, &corev1.SecurityContext{})
	c.SecurityContext = s
	s.AllowPrivilegeEscalation = cmp.Or(s.AllowPrivilegeEscalation, new(false))
	s.Capabilities = cmp.Or(s.Capabilities, &corev1.Capabilities{})
	s.Capabilities.Drop = []corev1.Capability{"ALL"}
}

// forbiddenSettings describes the settings of a container that the level "restricted" forbids. The container must have
// passed through dropPrivileges.
func forbiddenSettings(s *corev1.SecurityContext, pod *corev1.PodSecurityContext) (settings []string) {
	if user := cmp.Or(s.RunAsUser, pod.RunAsUser); user != nil && *user == 0 {
		settings = append(settings, "the user root")
	}
	isPrivileged := s.Privileged != nil && *s.Privileged
	if isPrivileged || *s.AllowPrivilegeEscalation {
		settings = append(settings, "privileged mode or privilege escalation")
	}
	for _, capability := range s.Capabilities.Add {
		if capability != "NET_BIND_SERVICE" {
			settings = append(settings, "the capability "+string(capability))
		}
	}

	if p := s.SeccompProfile; p != nil && p.Type == corev1.SeccompProfileTypeUnconfined {
		settings = append(settings, "disabling seccomp")
	}
	if p := s.AppArmorProfile; p != nil && p.Type == corev1.AppArmorProfileTypeUnconfined {
		settings = append(settings, "disabling AppArmor")
	}
	return settings
}

// PlaceholderSpec returns a pod that needs the same resources as the sample pod of a spec, and tolerates the same taints.
// It never runs, so it complies with the Pod Security level "restricted" whatever the sample needs.
func PlaceholderSpec(spec core.RunSpec, sample *corev1.Pod) corev1.PodSpec {
	reduce := func(containers []corev1.Container) (reduced []corev1.Container) {
		for _, c := range containers {
			// The limits are kept, because a GPU request is invalid without a limit.
			reduced = append(reduced, corev1.Container{Name: c.Name, Image: "none", RestartPolicy: c.RestartPolicy, Resources: c.Resources})
			dropPrivileges(&reduced[len(reduced)-1])
		}
		return reduced
	}

	// The scheduler also needs room for the executor of a Marathon pod, although Kubernetes runs none.
	containers := sample.Spec.Containers
	if p, isPod := spec.(*core.Pod); isPod {
		requests := corev1.ResourceList{
			corev1.ResourceCPU:    cpuQuantity(float64(p.ExecutorResources.CPUs)),
			corev1.ResourceMemory: MebibyteQuantity(float64(p.ExecutorResources.Mem)),
		}
		executor := corev1.Container{Name: "stadion-executor", Resources: corev1.ResourceRequirements{Requests: requests}}
		containers = append(slices.Clip(containers), executor)
	}

	return corev1.PodSpec{
		InitContainers:                reduce(sample.Spec.InitContainers),
		Containers:                    reduce(containers),
		Tolerations:                   slices.Clone(sample.Spec.Tolerations),
		PriorityClassName:             sample.Spec.PriorityClassName,
		RuntimeClassName:              sample.Spec.RuntimeClassName,
		AutomountServiceAccountToken:  new(false),
		TerminationGracePeriodSeconds: new(int64(0)),
		SecurityContext: &corev1.PodSecurityContext{
			RunAsNonRoot:   new(true),
			SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
		},
	}
}

// HasPrivatePorts reports whether pods use neither the node's network nor its ports.
func (c *Options) HasPrivatePorts() bool { return c.Restricted || c.IsBaseline }

// errRestricted returns the error for a setting that the restricted mode forbids.
func errRestricted(setting string) error {
	return rejectionf("%s is not allowed with --kubernetes_restricted", setting).withRemedy("remove it or run the app on Mesos")
}
