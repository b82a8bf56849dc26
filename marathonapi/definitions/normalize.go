package definitions

import (
	"slices"

	"stadion/core"
)

// normalize brings an app into its canonical form. Like Marathon, it checks the request rules halfway, before the
// default network and container are filled in. namesPorts says whether the definition had portDefinitions; health
// checks get a default port index only then, or if there are port mappings.
//
// It does not modify values that the app shares with a stored version.
func (c *Config) normalize(a appUnderCheck, namesPorts bool) error {
	normalizeBeforeRules(a, namesPorts)
	if err := c.checkApp(a, limitRules, requestRules).Err(core.NotValidMessage); err != nil {
		return err
	}
	c.normalizeAfterRules(a)
	return nil
}

func normalizeBeforeRules(a appUnderCheck, namesPorts bool) {
	normalizePorts(a.App)
	if namesPorts || a.Container != nil && a.Container.PortMappings != nil {
		a.HealthChecks = core.WithDefaultPortIndex(a.HealthChecks)
	}
	a.HealthChecks = distinct(a.HealthChecks)
	a.Constraints, a.Dependencies = nonEmpty(unique(a.Constraints)), nonEmpty(unique(a.Dependencies))
	if a.Role == "" {
		a.Role = a.roles.fallback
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
	if a.Resident() {
		a.Residency = &core.Residency{RelaunchEscalationTimeoutSeconds: 3600, TaskLostBehavior: "WAIT_FOREVER"}
	}
	a.Args, a.Fetch, a.ReadinessChecks = nonEmpty(a.Args), nonEmpty(a.Fetch), nonEmpty(a.ReadinessChecks)
	a.HealthChecks = nonEmpty(distinct(a.HealthChecks))
	a.Env, a.Secrets, a.Labels = omitEmpty(a.Env), omitEmpty(a.Secrets), orEmpty(a.Labels)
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

// normalizePorts keeps port definitions on the host network and port mappings on other networks. An app that names
// no ports gets one dynamic port. On other networks, port definitions beyond the mappings become further mappings.
func normalizePorts(a *core.App) {
	definitions := len(a.PortDefinitions)
	switch {
	case hasContainerNetwork(a.Networks):
		a.PortDefinitions = nil
	case a.PortDefinitions == nil:
		a.PortDefinitions = []core.PortDefinition{{Name: new(defaultPortName), Protocol: "tcp"}}
	}
	if a.Container == nil {
		return
	}
	k := *a.Container
	a.Container = &k
	switch {
	case len(a.Networks) == 0 || countNetworks(a.Networks, core.NetworkHost) > 0:
		k.PortMappings = nil
	case k.PortMappings == nil:
		k.PortMappings = defaultPortMappings()
	default:
		k.PortMappings = slices.Clone(k.PortMappings)
	}
	for hasContainerNetwork(a.Networks) && len(k.PortMappings) < definitions {
		k.PortMappings = append(k.PortMappings, core.PortMapping{Protocol: "tcp", Labels: map[string]string{}})
	}
}

func defaultPortMappings() []core.PortMapping {
	return []core.PortMapping{{Name: new(defaultPortName), Protocol: "tcp", Labels: map[string]string{}}}
}

// normalizeNetworks fills in the default network, and the container and host ports that other networks need.
func (c *Config) normalizeNetworks(a *core.App) {
	if len(a.Networks) == 0 {
		a.Networks = []core.Network{{Mode: core.NetworkHost}}
	}
	a.Networks = c.nameNetworks(a.Networks)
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

// nameNetworks fills in --default_network_name.
func (c *Config) nameNetworks(in []core.Network) []core.Network {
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

// trimContainer drops the settings that the container's engine does not use, as Marathon's model does.
func trimContainer(a *core.App) {
	switch k := a.Container; {
	case k == nil:
	case k.Type == "DOCKER":
		k.LinuxInfo = nil
	case k.Docker != nil:
		d := *k.Docker
		d.Privileged = false
		k.Docker = &d
	}
}

// defaultStrategies sets the strategies that a new app with persistent or external volumes has omitted.
func defaultStrategies(a appUnderCheck) {
	if a.omitsUpgrade && (a.Resident() || len(a.ExternalVolumes()) > 0) {
		a.UpgradeStrategy = core.UpgradeStrategy{MaximumOverCapacity: 0, MinimumHealthCapacity: 0.5}
	}
	if a.omitsUnreachable && a.Resident() {
		a.UnreachableStrategy = core.UnreachableStrategy{Disabled: true}
	}
}
