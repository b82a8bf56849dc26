package translate

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"stadion/offers"
)

const sharedMemoryDir = "/dev/shm"

// setHostNamespaces makes the pod share the node's network and IPC namespaces where the Mesos container would.
func (t *translation) setHostNamespaces(hostNetwork bool, c *offers.ContainerInfo) {
	if hostNetwork {
		t.pod.Spec.HostNetwork = true
		t.pod.Spec.DNSPolicy = corev1.DNSClusterFirstWithHostNet
	}
	t.pod.Spec.HostIPC = c != nil && c.LinuxInfo != nil && c.LinuxInfo.IPCMode == "SHARE_PARENT"
}

// setLinux applies the container's seccomp and shared memory settings. If the container does not specify a setting, it
// uses the setting of its Marathon pod.
func (c *containerBuilder) setLinux(own *offers.LinuxInfo) {
	owner := c.Name
	l := offers.LinuxInfo{}
	if own != nil {
		l = *own
	}
	if c.executor != nil {
		pod := c.executor.Container.LinuxInfo
		if l.SeccompProfile == "" && !l.SeccompUnconfined {
			l.SeccompProfile, l.SeccompUnconfined = pod.SeccompProfile, pod.SeccompUnconfined
		}
		if l.ShmSize == 0 {
			l.ShmSize = pod.ShmSize
			owner = ""
		}
	}

	switch {
	case l.SeccompUnconfined:
		ensureSecurity(c).SeccompProfile = &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeUnconfined}
	case l.SeccompProfile != "":
		ensureSecurity(c).SeccompProfile = &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeLocalhost,
			LocalhostProfile: &l.SeccompProfile}
	}

	// Mesos does not limit /dev/shm by default, whereas container runtimes allow only 64 MiB. Mount a memory volume
	// there even if no size is set.
	hasSharedMemory := c.pod.Spec.HostIPC || c.isMountPoint(sharedMemoryDir) || c.isMountPoint("/dev")
	if l.ShmSize > 0 || !hasSharedMemory {
		c.mountMemoryVolume(owner, sharedMemoryDir, int64(l.ShmSize)*mebibyte)
	}
}

// mountMemoryVolume mounts an in-memory emptyDir volume. Calls with the same owner and target share one volume. The
// size is in bytes, and 0 means no limit.
func (c *containerBuilder) mountMemoryVolume(owner, target string, size int64) {
	dir := &corev1.EmptyDirVolumeSource{Medium: corev1.StorageMediumMemory}
	if size > 0 {
		dir.SizeLimit = resource.NewQuantity(size, resource.BinarySI)
	}
	c.mount(c.addVolume("memory", owner+target, corev1.VolumeSource{EmptyDir: dir}), target, "", false)
}

func ensureSecurity(c *containerBuilder) *corev1.SecurityContext {
	if c.SecurityContext == nil {
		c.SecurityContext = &corev1.SecurityContext{}
	}
	return c.SecurityContext
}

func ensurePodSecurity(c *containerBuilder) *corev1.PodSecurityContext {
	if c.pod.Spec.SecurityContext == nil {
		c.pod.Spec.SecurityContext = &corev1.PodSecurityContext{}
	}
	return c.pod.Spec.SecurityContext
}

func ensureCapabilities(c *containerBuilder) *corev1.Capabilities {
	s := ensureSecurity(c)
	if s.Capabilities == nil {
		s.Capabilities = &corev1.Capabilities{}
	}
	return s.Capabilities
}
