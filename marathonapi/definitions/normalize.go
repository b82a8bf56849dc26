package definitions

import (
	"slices"

	"stadion/core"
)

// normalize converts an app to its canonical form. Like Marathon, it checks requestRules partway through, before the
// default network and container are filled in.
//
// The hasPortDefs argument is true if the definition had portDefinitions. Health checks get a default port index only
// if hasPortDefs is true or the app has port mappings.
//
// normalize does not modify values that the app shares with a stored version.
func (c *Config) normalize(a appUnderCheck, hasPortDefs bool) error {
	a.roles = c.rolesOf(a.App, a.roles)
	normalizeBeforeRules(a, hasPortDefs)
	if err := c.checkApp(a, limitRules, requestRules).Err(core.ValidationFailedMessage); err != nil {
		return err
	}
	c.normalizeAfterRules(a)
	return nil
}

func normalizeBeforeRules(a appUnderCheck, hasPortDefs bool) {
	normalizePorts(a.App)
	hasPortMappings := a.Container != nil && a.Container.PortMappings != nil
	if hasPortDefs || hasPortMappings {
		a.HealthChecks = core.WithDefaultPortIndex(a.HealthChecks)
	}

	a.HealthChecks = uniqueByJSON(a.HealthChecks)
	a.Constraints = nilIfEmpty(unique(a.Constraints))
	a.Dependencies = nilIfEmpty(unique(a.Dependencies))

	if a.Role == "" {
		a.Role = a.roles.defaultRole
	}
}

func (c *Config) normalizeAfterRules(a appUnderCheck) {
	c.normalizeNetworks(a.App)
	trimContainer(a.App)

	a.HealthChecks = slices.Clone(a.HealthChecks)
	for i := range a.HealthChecks {
		trimHealthCheck(&a.HealthChecks[i])
	}

	a.Residency = nil
	if a.IsResident() {
		a.Residency = &core.Residency{RelaunchEscalationTimeoutSeconds: 3600, TaskLostBehavior: "WAIT_FOREVER"}
	}

	a.Args = nilIfEmpty(a.Args)
	a.Fetch = nilIfEmpty(a.Fetch)
	a.ReadinessChecks = nilIfEmpty(a.ReadinessChecks)
	a.HealthChecks = nilIfEmpty(uniqueByJSON(a.HealthChecks))
	a.Env = nilIfEmptyMap(a.Env)
	a.Secrets = nilIfEmptyMap(a.Secrets)
	a.Labels = emptyIfNil(a.Labels)
}

func countNetworks(networks []core.Network, mode string) (n int) {
	for _, network := range networks {
		if network.Mode == mode {
			n++
		}
	}
	return n
}

// hasContainerNetwork reports whether a list has a bridge or container network.
func hasContainerNetwork(networks []core.Network) bool {
	return countNetworks(networks, core.NetworkHost) < len(networks)
}

// normalizePorts removes the ports that do not match an app's network. An app on the host network keeps only its port
// definitions, and any other app keeps only its port mappings. An app that specifies no ports gets one dynamic port. If
// an app outside the host network had more port definitions than mappings, mappings are added until the numbers match.
func normalizePorts(a *core.App) {
	portDefCount := len(a.PortDefinitions)
	switch {
	case hasContainerNetwork(a.Networks):
		a.PortDefinitions = nil
	case a.PortDefinitions == nil:
		a.PortDefinitions = []core.PortDefinition{{Name: new(defaultPortName), Protocol: "tcp"}}
	}

	if a.Container == nil {
		return
	}
	container := *a.Container
	a.Container = &container

	switch {
	case len(a.Networks) == 0 || countNetworks(a.Networks, core.NetworkHost) > 0:
		container.PortMappings = nil
	case container.PortMappings == nil:
		container.PortMappings = defaultPortMappings()
	default:
		container.PortMappings = slices.Clone(container.PortMappings)
	}

	for hasContainerNetwork(a.Networks) && len(container.PortMappings) < portDefCount {
		container.PortMappings = append(container.PortMappings, core.PortMapping{Protocol: "tcp", Labels: map[string]string{}})
	}
}

func defaultPortMappings() []core.PortMapping {
	return []core.PortMapping{{Name: new(defaultPortName), Protocol: "tcp", Labels: map[string]string{}}}
}

// normalizeNetworks fills in the default network. An app on a bridge or container network gets a container if it has
// none. On a bridge network, a port mapping without a host port also gets a dynamic host port.
func (c *Config) normalizeNetworks(a *core.App) {
	if len(a.Networks) == 0 {
		a.Networks = []core.Network{{Mode: core.NetworkHost}}
	}
	a.Networks = c.withDefaultNetworkName(a.Networks)
	if a.HostNetworking() {
		return
	}

	a.RequirePorts = false
	if a.Container == nil {
		a.Container = emptyContainer()
		a.Container.PortMappings = defaultPortMappings()
	}

	for i := range a.Container.PortMappings {
		if m := &a.Container.PortMappings[i]; m.HostPort == nil && a.Networks[0].Mode == core.NetworkBridge {
			m.HostPort = new(0)
		}
	}
}

// withDefaultNetworkName returns the networks with --default_network_name as the name of each unnamed container
// network.
func (c *Config) withDefaultNetworkName(in []core.Network) []core.Network {
	if c.DefaultNetworkName == "" {
		return in
	}

	out := slices.Clone(in)
	for i := range out {
		if out[i].Mode == core.NetworkContainer && out[i].Name == nil {
			out[i].Name = new(c.DefaultNetworkName)
		}
	}
	return out
}

// trimContainer drops the settings that the containerizer (Docker or Mesos) does not use, as Marathon does.
func trimContainer(a *core.App) {
	container := a.Container
	if container == nil {
		return
	}

	switch {
	case container.Type == "DOCKER":
		container.LinuxInfo = nil
	case container.Docker != nil:
		docker := *container.Docker
		docker.Privileged = false
		container.Docker = &docker
	}
}

// setDefaultStrategies fills in the strategies that a new app with volumes omits. Persistent and external volumes
// change the default upgrade strategy. Persistent volumes also change the default unreachable strategy.
func setDefaultStrategies(a appUnderCheck) {
	if a.omitsUpgrade && (a.IsResident() || len(a.ExternalVolumes()) > 0) {
		a.UpgradeStrategy = core.UpgradeStrategy{MaximumOverCapacity: 0, MinimumHealthCapacity: 0.5}
	}
	if a.omitsUnreachable && a.IsResident() {
		a.UnreachableStrategy = core.UnreachableStrategy{Disabled: true}
	}
}
