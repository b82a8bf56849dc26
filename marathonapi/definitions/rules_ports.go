package definitions

import (
	"fmt"
	"slices"
	"strings"

	"stadion/core"
)

const (
	msgPortIndex = "Health check port indices must address an element of the ports array or container port mappings."
	msgPortNames = "Port names must be unique."
)

func ruleNetworks(c *Config, a appUnderCheck, v *violations) { c.checkNetworks(a.Networks, v) }

func isDocker(a *core.App) bool { return a.Container != nil && a.Container.Type == "DOCKER" }

func ruleDockerNetworks(_ *Config, a appUnderCheck, v *violations) {
	if isDocker(a.App) && countNetworks(a.Networks, core.NetworkContainer) > 1 {
		v.Add("/", "may only specify a single container network when using the Docker container engine")
	}
}

// checkNetworks checks the combination of networks of an app or pod, before the default network name is filled in.
func (c *Config) checkNetworks(nets []core.Network, v *violations) {
	var hosts, bridges, containers, unnamed int
	names := map[string]bool{}
	var duplicate, hostNamed, bridgeNamed bool
	for _, n := range nets {
		if n.Name != nil {
			duplicate = duplicate || names[*n.Name]
			names[*n.Name] = true
		}

		switch n.Mode {
		case core.NetworkHost:
			hosts++
			hostNamed = hostNamed || n.Name != nil || len(n.Labels) > 0
		case core.NetworkBridge:
			bridges++
			bridgeNamed = bridgeNamed || n.Name != nil
		default:
			containers++
			if n.Name == nil {
				unnamed++
			}
		}
	}

	if hostNamed {
		v.Add("/networks", "Host networks may not have names or labels")
	}
	if bridgeNamed {
		v.Add("/networks", "Bridge networks may not have names")
	}

	// Every unnamed container network will get the default name.
	repeatsDefaultName := unnamed > 1 || (unnamed > 0 && names[c.DefaultNetworkName])
	if duplicate || repeatsDefaultName {
		v.Add("/networks", "Duplicate networks are not allowed")
	}

	mixesModes := hosts*bridges+hosts*containers+bridges*containers > 0
	if hosts > 1 || bridges > 1 || mixesModes {
		v.Add("/networks", "May specify a single host network, single bridge network, or else 1-to-n container networks")
	}

	if unnamed > 0 && c.DefaultNetworkName == "" {
		v.Add("/networks", "Network name must be specified when container network is selected.")
	}
}

// knownNetworks holds the network names that the ports of a spec may refer to.
type knownNetworks struct {
	names   map[string]bool
	count   int    // number of container networks, including those without a name
	message string // violation for a reference to an unknown network
}

// maxListedNames is the maximum number of network names that a violation lists.
const maxListedNames = 20

func newKnownNetworks(nets []core.Network) knownNetworks {
	k := knownNetworks{names: map[string]bool{}, count: countNetworks(nets, core.NetworkContainer)}
	var list []string
	for _, n := range nets {
		if n.Name != nil && !k.names[*n.Name] {
			k.names[*n.Name] = true
			list = append(list, *n.Name)
		}
	}

	if len(list) > maxListedNames {
		list = append(list[:maxListedNames], "…")
	}
	k.message = "is not one of (" + strings.Join(list, ",") + ")"
	return k
}

// check checks the networkNames field of a port, which is passed as refs.
func (k knownNetworks) check(refs []string, hostPort *int, at string, v *violations) {
	if hostPort != nil && k.count > 1 && len(refs) != 1 {
		v.Add(at,
			"networkNames must be a single item list when hostPort is specified and more than 1 container network is defined")
	}
	for i, n := range refs {
		if !k.names[n] {
			v.Add(fmt.Sprintf("%s/networkNames(%d)", at, i), k.message)
		}
	}
}

func rulePortDefinitions(_ *Config, a appUnderCheck, v *violations) {
	names, ports := map[string]bool{}, map[int]bool{}
	var dupName, dupPort bool
	for _, p := range a.PortDefinitions {
		if p.Name != nil {
			dupName = dupName || names[*p.Name]
			names[*p.Name] = true
		}
		if p.Port != 0 {
			dupPort = dupPort || ports[p.Port]
			ports[p.Port] = true
		}
	}

	if dupName {
		v.Add("/portDefinitions", msgPortNames)
	}
	if dupPort {
		v.Add("/portDefinitions", "Ports must be unique.")
	}
}

func hasDuplicateNames(mappings []core.PortMapping) bool {
	var names []string
	for _, m := range mappings {
		if m.Name != nil {
			names = append(names, *m.Name)
		}
	}
	return hasDuplicates(names)
}

func rulePortMappings(_ *Config, a appUnderCheck, v *violations) {
	if a.Container == nil || len(a.Container.PortMappings) == 0 {
		return
	}
	if hasDuplicateNames(a.Container.PortMappings) {
		v.Add("/container/portMappings", msgPortNames)
	}

	known := newKnownNetworks(a.Networks)
	for i, p := range a.Container.PortMappings {
		known.check(p.NetworkNames, p.HostPort, fmt.Sprintf("/container/portMappings(%d)", i), v)
	}

	if countNetworks(a.Networks, core.NetworkHost) > 0 {
		v.Add("/", "portMappings are not allowed with host-networking")
	}
}

// portNames returns the names of the app's port mappings, or of its port definitions if it has no mappings. The entry
// for an unnamed port is nil.
func portNames(a *core.App) (names []*string) {
	if a.Container != nil && a.Container.PortMappings != nil {
		for _, m := range a.Container.PortMappings {
			names = append(names, m.Name)
		}
		return names
	}
	for _, d := range a.PortDefinitions {
		names = append(names, d.Name)
	}
	return names
}

// hasValidPort reports whether a check's port can be determined. That is the case if the check has a valid port index.
// A check without an index needs a fixed port, unless the app has exactly one port.
func hasValidPort(a *core.App, index, port *int) bool {
	if index != nil {
		return *index < len(portNames(a))
	}
	return port != nil || len(portNames(a)) == 1
}

// ruleServerCheckPorts is like ruleHealthCheckPorts, but covers only the health checks that the server runs. Marathon
// validates those health checks in an earlier stage than the others.
func ruleServerCheckPorts(_ *Config, a appUnderCheck, v *violations) {
	for i, h := range a.HealthChecks {
		if h.IsRunByServer() && h.Command == nil && !hasValidPort(a.App, h.PortIndex, h.Port) {
			v.Add(fmt.Sprintf("/healthChecks(%d)", i), msgPortIndex)
		}
	}
}

func ruleHealthCheckPorts(_ *Config, a appUnderCheck, v *violations) {
	for i, h := range a.HealthChecks {
		if h.Protocol != protocolCommand && !hasValidPort(a.App, h.PortIndex, h.Port) {
			v.Add(fmt.Sprintf("/healthChecks(%d)", i), msgPortIndex)
		}
	}
}

func ruleMesosHealthChecks(_ *Config, a appUnderCheck, v *violations) {
	mesos := 0
	for i, h := range a.HealthChecks {
		if !h.IsRunByServer() && h.Command == nil {
			mesos++
		}

		supportsIPv6 := isDocker(a.App) && strings.HasPrefix(h.Protocol, "MESOS_")
		if h.IPProtocol == "IPv6" && !supportsIPv6 {
			v.Add(fmt.Sprintf("/healthChecks(%d)", i),
				"IPv6 can only be used for container type DOCKER and Mesos http/https/tcp health checks")
		}
	}

	if mesos > 1 {
		v.Add("/", "AppDefinition can contain at most one Mesos health check")
	}
}

func ruleHealthCheckFields(_ *Config, a appUnderCheck, v *violations) {
	for i, h := range a.HealthChecks {
		at := fmt.Sprintf("/healthChecks(%d)", i)
		switch command := h.Protocol == protocolCommand; {
		case command && h.Command == nil:
			v.Add(at, "illegal protocol COMMAND for non-command health check")
		case !command && h.Command != nil:
			v.Add(at, "illegal protocol "+h.Protocol+" specified with command")
		case command && (h.Path != nil || h.Port != nil):
			v.Add(at, "Invalid combination of HealthCheck parameters: a command check must not have a path or a port")
		}
	}
}

func ruleCheck(_ *Config, a appUnderCheck, v *violations) {
	c := a.Check
	if c == nil {
		return
	}

	if isDocker(a.App) {
		v.Add("/", "AppDefinition must not use 'checks' if using docker")
	}

	lacksHTTPPort := c.HTTP != nil && !hasValidPort(a.App, c.HTTP.PortIndex, c.HTTP.Port)
	lacksTCPPort := c.TCP != nil && !hasValidPort(a.App, c.TCP.PortIndex, c.TCP.Port)
	if lacksHTTPPort || lacksTCPPort {
		v.Add("/check/get", "check port index must address an element of the ports array or container port mappings.")
	}
}

func ruleCheckKind(_ *Config, a appUnderCheck, v *violations) {
	c := a.Check
	if c == nil {
		return
	}
	if c.HTTP != nil && c.HTTP.Scheme != "HTTP" {
		v.Add("/check/http/scheme", "a check must use the scheme HTTP")
	}

	kinds := 0
	for _, given := range []bool{c.HTTP != nil, c.TCP != nil, c.Exec != nil} {
		if given {
			kinds++
		}
	}
	if kinds != 1 {
		v.Add("/check", "a check must have exactly one of exec, http and tcp")
	}
}

func ruleReadiness(_ *Config, a appUnderCheck, v *violations) {
	if len(a.ReadinessChecks) == 0 {
		return
	}

	if n := len(a.ReadinessChecks); n > 1 {
		v.Add("/readinessChecks/size", fmt.Sprintf("got %d, expected 1 or less", n))
	}

	names := portNames(a.App)
	for i, r := range a.ReadinessChecks {
		at := fmt.Sprintf("/readinessChecks(%d)", i)
		if !slices.ContainsFunc(names, func(name *string) bool { return name != nil && *name == r.PortName }) {
			v.Add(at+"/portName", "No port definition reference for portName "+r.PortName)
		}
		if r.TimeoutSeconds >= r.IntervalSeconds {
			v.Add(at+"/timeoutSeconds", fmt.Sprintf("got %d, expected less than %d", r.TimeoutSeconds,
				r.IntervalSeconds))
		}
	}
}
