package translate

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/go-connections/nat"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"stadion/core"
	"stadion/core/discovery"
	"stadion/offers"
)

const (
	maxPublishedPorts = 100 // per container; a range counts as its number of ports
	maxNameServers    = 3   // limit of Kubernetes
	hostNetworkName   = "host"
)

// ParameterValues returns the values of one option among the parameters of an app's Docker container.
func ParameterValues(a *core.App, option string) (values []string) {
	if a.Container == nil || a.Container.Type != "DOCKER" || a.Container.Docker == nil {
		return nil
	}

	for _, p := range a.Container.Docker.Parameters {
		if p := discovery.ParseParameter(p); p.Key == option {
			values = append(values, p.Value)
		}
	}
	return values
}

// networkName returns the name of the network that a network parameter selects.
func networkName(value string) string { return strings.TrimPrefix(keyword(value), "name=") }

// usesHostNetwork reports whether an app runs on the network of its node. As on Mesos, the first Docker parameter that
// selects a network overrides the networks of the definition.
func usesHostNetwork(a *core.App) bool {
	if values := ParameterValues(a, "network"); len(values) > 0 {
		return networkName(values[0]) == hostNetworkName
	}
	return a.HostNetworking()
}

// ExtraHostPorts returns the fixed host ports that an instance occupies because of its Docker parameters. Offers must
// contain them in addition to the ports that the definition requests.
func ExtraHostPorts(spec core.RunSpec) (ports []int) {
	a, ok := spec.(*core.App)
	if !ok {
		return nil
	}

	if usesHostNetwork(a) {
		if !a.HostNetworking() { // see withoutPortMapping
			for _, m := range a.Container.PortMappings {
				if m.HostPort == nil {
					ports = append(ports, m.ContainerPort)
				}
			}
		}
	} else {
		var published []corev1.ContainerPort
		for _, value := range ParameterValues(a, "publish") {
			var err error
			published, err = appendPublished(published, value)
			if err != nil {
				return nil // Options.Unsupported reports the error
			}
		}
		for _, p := range published {
			ports = append(ports, int(p.HostPort))
		}
	}

	slices.Sort(ports)
	return slices.DeleteFunc(slices.Compact(ports), func(port int) bool { return port == 0 })
}

// withoutPortMapping returns a copy of a task for the host network, where Docker ignores port mappings. Mesos sends
// all traffic to the host ports, so the program has to listen on them. Only a port without a host port is still reached
// at its container port.
func withoutPortMapping(task *offers.TaskInfo) *offers.TaskInfo {
	unmapped := *task
	unmapped.Ports = slices.Clone(task.Ports)
	for n, port := range task.Ports {
		unmapped.Ports[n].Container = cmp.Or(port.Host, port.Container)
		unmapped.Ports[n].Host = unmapped.Ports[n].Container
	}
	return &unmapped
}

// checkNetwork validates the value of a network parameter. It does not set the pod's network. That has already been
// done with usesHostNetwork, because the translation of ports and probes depends on the network.
func (d *dockerRun) checkNetwork(value string) error {
	name := networkName(value)
	switch {
	case name == "none":
		return errNoEquivalent("remove the parameter and isolate the app with a NetworkPolicy")
	case strings.HasPrefix(name, "container:"):
		return errSharedNamespace
	case strings.ContainsAny(name, ",="):
		return errNoEquivalent("give only the name of the network")
	case d.network != "" && (name == hostNetworkName) != (d.network == hostNetworkName):
		return rejectionf("the host network cannot be combined with another network").
			withRemedy("remove one of the parameters")
	case !slices.Contains([]string{"", hostNetworkName, "bridge", "default"}, name):
		d.warnOfChange("the container joins the cluster's pod network instead of %s", name)
	}

	d.network = cmp.Or(name, "default")
	return nil
}

func (d *dockerRun) publish(value string) error {
	if d.pod.Spec.HostNetwork {
		d.ignoreAs(offers.IgnoredByDockerToo, d.currentField(), "ports are not mapped on the host network, as in Docker")
		return nil
	}
	if len(d.published) > maxPublishedPorts {
		return nil // an earlier parameter was rejected for exceeding the limit
	}

	var err error
	d.published, err = appendPublished(d.published, value)
	if slices.ContainsFunc(d.published, func(p corev1.ContainerPort) bool { return p.HostPort == 0 }) {
		d.warnOfChange("a port without a host port is reachable only at the pod's address; list it in container.portMappings")
	}
	return err
}

// appendPublished parses a value of the form [[IP:]HOST_PORT:]PORT[/PROTOCOL] and appends its ports to a list.
func appendPublished(list []corev1.ContainerPort, value string) ([]corev1.ContainerPort, error) {
	mappings, err := nat.ParsePortSpec(keyword(value))
	if err != nil {
		return list, rejectionf("%v", err).withRemedy("use [[IP:]HOST_PORT:]PORT[/PROTOCOL]")
	}

	for _, m := range mappings {
		host, err := strconv.ParseUint(cmp.Or(m.Binding.HostPort, "0"), 10, 16)
		if err != nil || m.Port.Int() == 0 {
			return list, errNoEquivalent("map one host port to one container port, or use container.portMappings")
		}

		p := corev1.ContainerPort{ContainerPort: int32(m.Port.Int()), Protocol: ProtocolOf(m.Port.Proto())}
		if host != 0 {
			p.HostPort = int32(host)
			p.HostIP = strings.TrimPrefix(m.Binding.HostIP, "0.0.0.0")
		}
		list = append(list, p)
		if len(list) > maxPublishedPorts {
			return list, rejectionf("at most %d ports can be published", maxPublishedPorts).withRemedy("use the host network")
		}
	}
	return list, nil
}

// declarePorts adjusts the container's ports to the network that the parameters selected, and adds the published ports.
func (d *dockerRun) declarePorts(info *offers.DockerInfo) {
	if !d.pod.Spec.HostNetwork && info.Network == "HOST" {
		// The definition uses the host network, but a parameter selects another network. Docker then maps only the
		// published ports. If a port of the definition is published as a host port, it takes that mapping's container
		// port. Otherwise, it gets no host port.
		for i := range d.Ports {
			p := &d.Ports[i]
			if at := indexOfHostPort(d.published, *p); at >= 0 {
				p.ContainerPort, p.HostIP = d.published[at].ContainerPort, d.published[at].HostIP
			} else {
				p.HostPort = 0
			}
		}
	}

	for _, p := range d.published {
		at := indexOfHostPort(d.Ports, p)
		switch {
		case at < 0 || d.Ports[at].HostIP != p.HostIP:
			d.Ports = append(d.Ports, p)
		case d.Ports[at].ContainerPort != p.ContainerPort:
			d.reject(parametersField, rejectionf("publish: host port %d is mapped to two container ports", p.HostPort).
				withRemedy("remove one mapping"))
		}
	}
}

// indexOfHostPort returns the index of the entry that has the same host port and protocol as p, or -1 if there is none.
func indexOfHostPort(list []corev1.ContainerPort, p corev1.ContainerPort) int {
	return slices.IndexFunc(list, func(other corev1.ContainerPort) bool {
		return p.HostPort != 0 && other.HostPort == p.HostPort && other.Protocol == p.Protocol
	})
}

// setHostname sets the pod's hostname, which must be a single DNS label.
func (d *dockerRun) setHostname(value string) error {
	if d.pod.Spec.HostNetwork {
		d.drop("a pod on the host network has the hostname of its node")
		return nil
	}

	first, _, _ := strings.Cut(value, ".")
	name := core.DNSLabel(first)
	if value != "" && len(validation.IsDNS1123Label(name)) > 0 {
		return errors.New("the hostname must start with a DNS label of at most 63 characters")
	}

	d.pod.Spec.Hostname = name
	if name != value {
		d.warnOfChange("the hostname is %s instead of %s, because it must be one lowercase DNS label", name, value)
	}
	return nil
}

// addHost translates an add-host value of the form NAME:ADDRESS or NAME=ADDRESS.
func (d *dockerRun) addHost(value string) error {
	name, address, ok := strings.Cut(keyword(value), "=")
	if !ok {
		name, address, _ = strings.Cut(name, ":")
	}

	address = strings.Trim(address, "[] ")
	if address == "host-gateway" {
		return errNoEquivalent("connect to the node at $HOST")
	}
	if _, err := netip.ParseAddr(address); err != nil {
		return fmt.Errorf("%q is not a valid IP address", address)
	}

	aliases := &d.pod.Spec.HostAliases
	at := slices.IndexFunc(*aliases, func(a corev1.HostAlias) bool { return a.IP == address })
	if at < 0 {
		at = len(*aliases)
		*aliases = append(*aliases, corev1.HostAlias{IP: address})
	}
	for name := range strings.FieldsSeq(name) { // Docker copies the names to a line of /etc/hosts
		if len(validation.IsDNS1123Subdomain(name)) > 0 {
			return rejectionf("%q is not a valid DNS name", name).withRemedy("use only letters, digits, hyphens and dots")
		}
		(*aliases)[at].Hostnames = append((*aliases)[at].Hostnames, name)
	}
	return nil
}

func (d *dockerRun) dnsConfig() *corev1.PodDNSConfig {
	if d.pod.Spec.DNSConfig == nil {
		d.pod.Spec.DNSConfig = &corev1.PodDNSConfig{}
	}
	return d.pod.Spec.DNSConfig
}

// addNameServer adds a name server. As in Docker, the added name servers replace the default name servers.
func (d *dockerRun) addNameServer(value string) error {
	address := keyword(value)
	dns := d.dnsConfig()
	if _, err := netip.ParseAddr(address); err != nil {
		return fmt.Errorf("%q is not a valid IP address", address)
	}
	if len(dns.Nameservers) == maxNameServers {
		d.drop("only the first three name servers are used")
		return nil
	}

	d.pod.Spec.DNSPolicy = corev1.DNSNone
	dns.Nameservers = append(dns.Nameservers, address)
	return nil
}

func (d *dockerRun) addSearchDomain(value string) error {
	domain := strings.TrimSuffix(keyword(value), ".")
	if domain == "" {
		d.drop("the cluster's search domains still apply")
		return nil
	}
	if len(validation.IsDNS1123Subdomain(domain)) > 0 {
		return errors.New("the value must be one DNS domain")
	}
	d.dnsConfig().Searches = append(d.dnsConfig().Searches, domain)
	return nil
}

// addDNSOption translates resolver options of the form NAME[:VALUE].
func (d *dockerRun) addDNSOption(value string) error {
	for field := range strings.FieldsSeq(keyword(value)) {
		name, value, hasValue := strings.Cut(field, ":")
		option := corev1.PodDNSConfigOption{Name: name}
		if hasValue {
			option.Value = &value
		}
		d.dnsConfig().Options = append(d.dnsConfig().Options, option)
	}
	return nil
}
