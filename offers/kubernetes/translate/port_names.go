package translate

import (
	"regexp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"stadion/core"
	"stadion/offers"
)

// A Service finds the ports of its pods by their indexed names (see PortName). Pods of all versions have those names, so a release
// can rename a port without taking the running pods out of the Service. The names in the definition are additional.

// generatedPortName matches the names that the driver and the export generate.
var generatedPortName = regexp.MustCompile(`^(port\d.*|(tcp|udp|sctp|ingress)-\d+)$`)

// DefinedPortNames maps the indexed names of a spec's ports to their names in the definition. If a port has TCP and another protocol,
// the name for the other one gets a suffix, as in "dns-udp". A name that is repeated, or invalid in Kubernetes, is left out.
func DefinedPortNames(spec core.RunSpec) map[string]string {
	names := make(map[string]string)
	isTaken := make(map[string]bool)
	for index, port := range offers.DeclaredPorts(spec) {
		for _, protocolName := range port.Protocols {
			protocol, name := ProtocolOf(protocolName), port.Name
			if len(port.Protocols) > 1 {
				name += protocolSuffix(protocol)
			}

			if len(validation.IsValidPortName(name)) == 0 && !generatedPortName.MatchString(name) && !isTaken[name] {
				names[PortName(index, protocol)] = name
				isTaken[name] = true
			}
		}
	}
	return names
}

// AddPortAliases declares each named port a second time, under its name in the definition. That is not possible on the host's network,
// where each declaration claims the port of the node.
func AddPortAliases(pod *corev1.PodSpec, spec core.RunSpec) {
	if pod.HostNetwork {
		return
	}

	names := DefinedPortNames(spec)
	for i := range pod.Containers {
		c := &pod.Containers[i]
		for _, p := range c.Ports {
			if name := names[p.Name]; name != "" && !hasPortNamed(pod, name) { // The operator's sidecar may use the name.
				c.Ports = append(c.Ports, corev1.ContainerPort{Name: name, Protocol: p.Protocol, ContainerPort: p.ContainerPort})
			}
		}
	}
}

func hasPortNamed(pod *corev1.PodSpec, name string) bool {
	return slices.ContainsFunc(slices.Concat(pod.InitContainers, pod.Containers), func(c corev1.Container) bool {
		return slices.ContainsFunc(c.Ports, func(p corev1.ContainerPort) bool { return p.Name == name })
	})
}
