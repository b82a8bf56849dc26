package kubernetes

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"stadion/core"
	"stadion/offers"
	"stadion/offers/kubernetes/translate"
)

const (
	// sliceManager is the value of the managed-by label. It prevents the cluster's EndpointSlice controller from
	// changing Stadion's slices.
	sliceManager = "stadion.io"
	// agentKind is the Kind in the TargetRef of an endpoint that uses a host port. The Name in that reference is the
	// agent's host name.
	agentKind = "MesosAgent"
	// maxEndpointsPerSlice and maxPortsPerSlice are limits of the Kubernetes API.
	maxEndpointsPerSlice, maxPortsPerSlice = 1000, 100
)

// buildSlices returns the EndpointSlices that add Mesos instances to a Service. Slices with a ready endpoint come
// first. All endpoints of a slice share its port numbers, so each distinct set of ports gets its own slice. The
// function resolve returns the addresses of an agent. An instance without a usable address is omitted.
func (d *Driver) buildSlices(s *corev1.Service, instances []offers.Endpoint, resolve func(host string) []netip.Addr) (
	all []*discoveryv1.EndpointSlice) {
	byPorts := make(map[string]*discoveryv1.EndpointSlice)
	for _, instance := range instances {
		for _, isHostPort := range []bool{true, false} {
			ports, key := slicePorts(s, instance, isHostPort)
			if len(ports) == 0 {
				continue
			}
			endpoint, ok := buildEndpoint(s, instance, isHostPort, resolve)
			if !ok {
				continue
			}

			if byPorts[key] == nil {
				byPorts[key] = &discoveryv1.EndpointSlice{Ports: ports}
			}
			byPorts[key].Endpoints = append(byPorts[key].Endpoints, endpoint)
		}
	}

	for _, key := range slices.Sorted(maps.Keys(byPorts)) {
		part := 0
		for endpoints := range slices.Chunk(uniqueEndpoints(byPorts[key].Endpoints), maxEndpointsPerSlice) {
			for ports := range slices.Chunk(byPorts[key].Ports, maxPortsPerSlice) {
				all = append(all, &discoveryv1.EndpointSlice{
					ObjectMeta:  d.sliceMetadata(s, fmt.Sprint(key, part)),
					AddressType: addressTypeOf(s),
					Ports:       ports,
					Endpoints:   endpoints,
				})
				part++
			}
		}
	}

	rank := func(slice *discoveryv1.EndpointSlice) int {
		return rankOf(slices.MinFunc(slice.Endpoints, compareReadiness))
	}
	slices.SortStableFunc(all, func(a, b *discoveryv1.EndpointSlice) int { return rank(a) - rank(b) })
	return all
}

// slicePorts returns the port numbers on which an instance serves the ports of a Service, and a key that identifies
// those numbers. If isHostPort is true, it returns the host ports. Otherwise, it returns the container ports that have
// no host port. The two kinds need separate slices, because host ports use the agent's address and container ports use
// the container's address.
func slicePorts(s *corev1.Service, instance offers.Endpoint, isHostPort bool) (ports []discoveryv1.EndpointPort, key string) {
	for _, wanted := range s.Spec.Ports {
		for index, p := range instance.Ports {
			number := int32(cmp.Or(p.Host, p.Container))
			if number == 0 || (p.Host != 0) != isHostPort {
				continue
			}
			isTarget := translate.PortName(index, wanted.Protocol) == wanted.TargetPort.StrVal &&
				slices.ContainsFunc(p.Protocols, func(name string) bool { return translate.ProtocolOf(name) == wanted.Protocol })
			if !isTarget {
				continue
			}

			ports = append(ports, discoveryv1.EndpointPort{Name: &wanted.Name, Protocol: &wanted.Protocol, Port: &number})
			key += fmt.Sprintf("%s=%d ", wanted.Name, number)
		}
	}
	return ports, key
}

// buildEndpoint returns the endpoint for the agent or the container of an instance. It returns false if there is no
// address that the Service can use. Loopback and link-local addresses are skipped, because Kubernetes rejects them.
func buildEndpoint(s *corev1.Service, instance offers.Endpoint, isHostPort bool, resolve func(string) []netip.Addr) (
	discoveryv1.Endpoint, bool) {
	endpoint := discoveryv1.Endpoint{Conditions: discoveryv1.EndpointConditions{
		Ready:       new(instance.IsEligible && !instance.IsStopping),
		Serving:     &instance.IsEligible,
		Terminating: &instance.IsStopping,
	}}

	var addrs []netip.Addr
	if isHostPort {
		addrs = resolve(instance.Host)
		endpoint.TargetRef = &corev1.ObjectReference{Kind: agentKind, Name: instance.Host}
	} else {
		for _, ip := range instance.IPs {
			if addr, err := netip.ParseAddr(ip.Address); err == nil {
				addrs = append(addrs, addr)
			}
		}
	}

	for _, addr := range addrs {
		addr = addr.Unmap()
		isSameFamily := addr.Is6() == (addressTypeOf(s) == discoveryv1.AddressTypeIPv6)
		if addr.IsGlobalUnicast() && isSameFamily {
			endpoint.Addresses = []string{addr.WithZone("").String()}
			return endpoint, true
		}
	}
	return endpoint, false
}

// uniqueEndpoints sorts endpoints by address and removes duplicates. A duplicate occurs if a new task has reused the
// address of an old task. In that case, the ready endpoint is kept.
func uniqueEndpoints(endpoints []discoveryv1.Endpoint) []discoveryv1.Endpoint {
	slices.SortStableFunc(endpoints, func(a, b discoveryv1.Endpoint) int {
		return cmp.Or(strings.Compare(a.Addresses[0], b.Addresses[0]), compareReadiness(a, b))
	})
	return slices.CompactFunc(endpoints, func(a, b discoveryv1.Endpoint) bool { return a.Addresses[0] == b.Addresses[0] })
}

// compareReadiness orders ready endpoints before the others.
func compareReadiness(a, b discoveryv1.Endpoint) int { return rankOf(a) - rankOf(b) }

func rankOf(e discoveryv1.Endpoint) int {
	if *e.Conditions.Ready {
		return 0
	}
	return 1
}

// addressTypeOf returns the primary IP family of a Service.
func addressTypeOf(s *corev1.Service) discoveryv1.AddressType {
	if len(s.Spec.IPFamilies) > 0 && s.Spec.IPFamilies[0] == corev1.IPv6Protocol {
		return discoveryv1.AddressTypeIPv6
	}
	return discoveryv1.AddressTypeIPv4
}

// sliceMetadata returns the metadata of a slice. Its name is derived from the key, so that a new leader finds the same
// slices. The Service owns the slice, so Kubernetes deletes both together.
func (d *Driver) sliceMetadata(s *corev1.Service, key string) metav1.ObjectMeta {
	labels := map[string]string{
		translate.LabelFramework:     d.framework,
		translate.LabelApp:           s.Labels[translate.LabelApp],
		discoveryv1.LabelServiceName: s.Name,
		discoveryv1.LabelManagedBy:   sliceManager,
	}
	if s.Spec.ClusterIP == corev1.ClusterIPNone {
		labels[corev1.IsHeadlessService] = ""
	}

	return metav1.ObjectMeta{
		Name:            translate.ObjectName(core.PathID(s.Name), fmt.Sprint(s.UID, " ", key)),
		Namespace:       s.Namespace,
		Labels:          labels,
		OwnerReferences: []metav1.OwnerReference{{APIVersion: "v1", Kind: "Service", Name: s.Name, UID: s.UID}},
	}
}
