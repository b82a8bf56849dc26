package export

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes/translate"
)

// Kubernetes cannot assign host ports, so an exported pod gets its own network and is reached through its Service.

// exportedLaunch returns the launch from which the exported pod is built, or nil if no node can run the definition.
func (m *manifest) exportedLaunch() *offers.Operation {
	// Variables such as PORT0 must name the container ports, because HOST is the pod's address.
	op := m.SampleLaunch(core.WithHostPorts(m.spec, func(host, container *int) *int { return cmp.Or(container, host) }))
	if op == nil {
		return nil
	}

	for _, t := range op.Tasks() {
		for i := range t.Ports {
			t.Ports[i].Host = 0
		}
	}
	return op
}

// leaveNodeNetwork removes the host's network and the host ports from a pod. Docker parameters can request both.
func (m *manifest) leaveNodeNetwork(pod *corev1.PodSpec) {
	for _, port := range translate.ExtraHostPorts(m.spec) {
		m.reportNotExported("the host port %d of the Docker parameters: the port is not opened on the node; use the Service", port)
	}

	if pod.HostNetwork {
		pod.HostNetwork = false
		if pod.DNSPolicy == corev1.DNSClusterFirstWithHostNet {
			pod.DNSPolicy = ""
		}
		m.reportNotExported("host networking: each pod has its own IP address, and localhost is not the node")
	}

	for i := range pod.Containers {
		ctr := &pod.Containers[i]
		for n := range ctr.Ports {
			ctr.Ports[n].HostPort = 0
			ctr.Ports[n].HostIP = ""
		}
		for _, probe := range []*corev1.Probe{ctr.StartupProbe, ctr.ReadinessProbe, ctr.LivenessProbe} {
			if probe != nil && probe.HTTPGet != nil {
				probe.HTTPGet.Host = ""
			}
			if probe != nil && probe.TCPSocket != nil {
				probe.TCPSocket.Host = ""
			}
		}
	}
}
