package export

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/validation"
	applycorev1 "k8s.io/client-go/applyconfigurations/core/v1"

	"stadion/core"
	"stadion/offers/kubernetes/translate"
)

// Route is an HTTP route from a load balancer to an app. It has no access restrictions, so every client of the load
// balancer may use it.
type Route struct {
	Host       string // a name, a wildcard such as "*.shop.example", or "" for any host
	Path       string // a path prefix, or "" for any path
	ExactPath  bool
	PortIndex  int      // index of the app's port, unless TargetPort is set
	TargetPort uint16   // a port number that is the same for all instances; 0 if unset
	Groups     []string // the load balancer groups that serve the route; empty selects the default ingress class
	NeedsTLS   bool
}

// invalidIngressPath matches the paths that the API server rejects in an Ingress.
var invalidIngressPath = regexp.MustCompile(`//|/\.\.?(/|$)|%2[fF]`)

// servicePortList is the list of ports of a Service.
type servicePortList = []*applycorev1.ServicePortApplyConfiguration

// ingresses returns one Ingress for each ingress class that serves a route of the spec. It adds the ports that the
// routes need to *ports.
func (m *manifest) ingresses(pod *corev1.PodSpec, ports *servicePortList) (out []any) {
	byClass := make(map[string]*networkingv1.Ingress)
	for _, r := range m.routes {
		name := cmp.Or(r.Host, "*") + r.Path
		target, hasTarget := m.routeTarget(pod, &r)
		switch {
		case r.Host != "" && !isIngressHost(r.Host), invalidIngressPath.MatchString(r.Path):
			m.reportNotExported("route %s: an Ingress does not allow this host or path", name)
			continue
		case !hasTarget:
			m.reportNotExported("route %s: its port is not a TCP port of the container", name)
			continue
		case strings.HasPrefix(r.Host, "*"):
			m.reportNotExported("nested subdomains of the route %s: a wildcard in an Ingress matches one level", name)
		}

		port := ensureServicePort(ports, target)
		for _, class := range m.ingressClassesOf(&r) {
			if byClass[class] == nil {
				byClass[class] = m.newIngress(class)
			}
			m.addIngressRule(&byClass[class].Spec, &r, port)
		}
	}

	for _, class := range slices.Sorted(maps.Keys(byClass)) {
		if len(byClass) > 1 && class != "" {
			// App names contain no dots, so this name cannot collide with the Ingress of another app.
			byClass[class].Name += "." + class
		}
		out = append(out, byClass[class])
	}
	return out
}

func isIngressHost(host string) bool {
	_, err := netip.ParseAddr(host)
	return err != nil && len(validation.IsDNS1123Subdomain(strings.TrimPrefix(host, "*."))) == 0
}

// ingressClassesOf returns the ingress classes of a route, where "" is the cluster's default class. If no class is
// configured for a load balancer group, the group's name is used as the class. The default class is not a safe
// fallback, because it could expose an internal app to the public.
func (m *manifest) ingressClassesOf(r *Route) (classes []string) {
	if len(r.Groups) == 0 {
		return []string{""}
	}

	for _, group := range r.Groups {
		class := cmp.Or(m.IngressClasses[group], strings.ReplaceAll(strings.ToLower(group), "_", "-"))
		if len(validation.IsDNS1123Subdomain(class)) > 0 {
			m.reportNotExported("routes of the group %q: it is not a valid ingress class; map it with --ingress_classes", group)
		} else if !slices.Contains(classes, class) {
			classes = append(classes, class)
		}
	}
	return classes
}

func (m *manifest) newIngress(class string) *networkingv1.Ingress {
	out := &networkingv1.Ingress{
		TypeMeta:   metav1.TypeMeta{APIVersion: "networking.k8s.io/v1", Kind: "Ingress"},
		ObjectMeta: m.metadata(m.name),
	}
	if class != "" {
		out.Spec.IngressClassName = &class
	}
	return out
}

// addIngressRule adds a route that leads to the given port of the spec's Service.
func (m *manifest) addIngressRule(s *networkingv1.IngressSpec, r *Route, port int32) {
	pathType := networkingv1.PathTypePrefix
	if r.ExactPath {
		pathType = networkingv1.PathTypeExact
	}

	n := slices.IndexFunc(s.Rules, func(rule networkingv1.IngressRule) bool { return rule.Host == r.Host })
	if n < 0 {
		n = len(s.Rules)
		s.Rules = append(s.Rules, networkingv1.IngressRule{Host: r.Host})
		s.Rules[n].HTTP = &networkingv1.HTTPIngressRuleValue{}
	}

	service := &networkingv1.IngressServiceBackend{Name: m.serviceName, Port: networkingv1.ServiceBackendPort{Number: port}}
	s.Rules[n].HTTP.Paths = append(s.Rules[n].HTTP.Paths, networkingv1.HTTPIngressPath{
		Path:     cmp.Or(r.Path, "/"),
		PathType: &pathType,
		Backend:  networkingv1.IngressBackend{Service: service},
	})

	hasTLS := slices.ContainsFunc(s.TLS, func(tls networkingv1.IngressTLS) bool { return tls.Hosts[0] == r.Host })
	if r.NeedsTLS && r.Host != "" && !hasTLS {
		s.TLS = append(s.TLS, networkingv1.IngressTLS{Hosts: []string{r.Host}})
	}
}

// routeTarget returns the container port that a route leads to. If Route.TargetPort is one of the definition's host
// ports, the result is the container port to which that host port is mapped.
func (m *manifest) routeTarget(pod *corev1.PodSpec, r *Route) (corev1.ContainerPort, bool) {
	index := r.PortIndex
	if r.TargetPort != 0 {
		index = slices.Index(core.HostPorts(m.spec), int(r.TargetPort))
	}

	for i := range pod.Containers {
		for _, p := range pod.Containers[i].Ports {
			if index >= 0 && p.Name == translate.PortName(index, corev1.ProtocolTCP) {
				return p, true
			}
		}
	}
	return corev1.ContainerPort{ContainerPort: int32(r.TargetPort)}, r.TargetPort != 0
}

// ensureServicePort returns the number of the Service's port that leads to a container port. If there is no such port,
// it adds one.
func ensureServicePort(ports *servicePortList, target corev1.ContainerPort) int32 {
	targetPort := intstr.FromString(target.Name)
	if target.Name == "" {
		targetPort = intstr.FromInt32(target.ContainerPort)
	}

	taken := make(map[int32]bool)
	for _, p := range *ports {
		if *p.TargetPort == targetPort {
			return *p.Port
		}
		taken[*p.Port] = true
	}

	number := target.ContainerPort
	for taken[number] {
		number++
	}
	*ports = append(*ports, applycorev1.ServicePort().WithName(fmt.Sprintf("ingress-%d", number)).
		WithProtocol(corev1.ProtocolTCP).WithPort(number).WithTargetPort(targetPort))
	return number
}
