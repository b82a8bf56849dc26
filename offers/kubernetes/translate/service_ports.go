package translate

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	applycorev1 "k8s.io/client-go/applyconfigurations/core/v1"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/offers"
)

// ServicePort is a port of an app's Service.
type ServicePort struct {
	Name     string
	Number   int
	Protocol corev1.Protocol
	index    int // position of the target port in the definition
}

// PortsOfService returns the ports of an app's Service, in the order of the definition.
//
// If a port of the definition has VIP labels, the Service exposes it under the port number of each VIP. Otherwise, the
// Service uses its fixed container port, or its service port if it has no fixed container port. If two ports need the
// same number, a port with a VIP takes precedence. Otherwise, the port that comes first in the definition gets the
// number.
func PortsOfService(spec core.RunSpec) (ports []ServicePort) {
	declared := offers.DeclaredPorts(spec)
	add := func(index, number int) {
		for _, name := range declared[index].Protocols {
			p := ServicePort{Name: PortName(index, ProtocolOf(name)), Number: number, Protocol: ProtocolOf(name), index: index}
			isTaken := slices.ContainsFunc(ports, func(q ServicePort) bool {
				return q.Number == number && q.Protocol == p.Protocol
			})
			if number < 1 || number > math.MaxUint16 || isTaken {
				continue
			}
			if slices.ContainsFunc(ports, func(q ServicePort) bool { return q.Name == p.Name }) {
				p.Name = fmt.Sprintf("%s-%d", p.Name, number)
			}
			ports = append(ports, p)
		}
	}

	var withoutVIP []int
	for index, port := range declared {
		vips := discovery.ParseVIPs(port.Labels)
		for _, vip := range vips {
			add(index, int(vip.Port))
		}
		if len(vips) == 0 {
			withoutVIP = append(withoutVIP, index)
		}
	}

	if app, ok := spec.(*core.App); ok {
		servicePorts := app.ServicePorts()
		for _, index := range withoutVIP {
			add(index, cmp.Or(declared[index].Requested, servicePorts[index]))
		}
	}

	slices.SortStableFunc(ports, func(a, b ServicePort) int { return a.index - b.index })
	return ports
}

// ServicePorts converts the result of PortsOfService to Kubernetes types, with the names of the definition. Target ports are
// referenced by name, because instances may listen on different ports.
func (c *Options) ServicePorts(spec core.RunSpec) (out []*applycorev1.ServicePortApplyConfiguration) {
	defined := DefinedPortNames(spec)
	for _, p := range PortsOfService(spec) {
		out = append(out, applycorev1.ServicePort().WithName(cmp.Or(defined[p.Name], p.Name)).WithProtocol(p.Protocol).
			WithPort(int32(p.Number)).WithTargetPort(intstr.FromString(PortName(p.index, p.Protocol))))
	}
	return out
}

// IsHeadless reports whether the Service of a spec has no cluster IP.
func IsHeadless(spec core.RunSpec) bool {
	return spec.SpecLabels()[core.LabelService] == core.ServiceHeadless
}
