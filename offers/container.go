package offers

import (
	"slices"
	"strconv"
	"strings"

	"stadion/core"
)

// appContainer returns the ContainerInfo of an app's task, or nil if the task needs none.
func appContainer(cfg *Config, a *core.App, taskID string, ports []TaskPort) *ContainerInfo {
	if a.Container == nil && a.HostNetworking() {
		return nil
	}

	c := &ContainerInfo{TTY: a.TTY != nil && *a.TTY}
	if a.Container == nil {
		c.Networks = appNetworks(cfg, a.Networks, ports)
		return c
	}

	c.Volumes = appVolumes(a.Container.Volumes)

	if a.Container.Type == "DOCKER" && a.Container.Docker != nil {
		setDockerInfo(c, a, taskID, ports)
		if cfg.Compat.Before(core.Compat1_5) && hasOnlyImplicitMappings(a) {
			c.DockerInfo.PortMappings = nil
		}
		return c
	}

	c.Networks = appNetworks(cfg, a.Networks, ports)
	c.LinuxInfo = linuxInfo(a.Container.LinuxInfo)

	if d := a.Container.Docker; d != nil {
		c.Image = &Image{Name: d.Image, Cached: !d.ForcePullImage}
		if d.PullConfig != nil {
			c.Image.PullConfigSecret = d.PullConfig.Secret
		}
		if d.Credential != nil {
			c.Image.Principal = d.Credential.Principal
			c.Image.PrincipalSecret = stringValue(d.Credential.Secret)
		}
	}
	return c
}

// hasOnlyImplicitMappings reports whether the app's port mappings were generated from its port definitions, which
// happens when the user defines no mappings. Marathon 1.4 allocates host ports for such an app, but does not map them
// to container ports.
func hasOnlyImplicitMappings(a *core.App) bool {
	mappings := a.Container.PortMappings
	return len(mappings) > 0 && stringValue(mappings[0].Name) == "default" &&
		!slices.ContainsFunc(mappings, func(m core.PortMapping) bool { return m.ContainerPort != 0 })
}

// setDockerInfo fills in the settings for the Docker containerizer.
func setDockerInfo(c *ContainerInfo, a *core.App, taskID string, ports []TaskPort) {
	d := a.Container.Docker
	c.Docker = true
	c.DockerInfo = &DockerInfo{Image: d.Image, Privileged: d.Privileged, ForcePullImage: d.ForcePullImage, Network: "HOST"}

	for _, p := range d.Parameters {
		c.DockerInfo.Parameters = append(c.DockerInfo.Parameters, Label(p))
	}
	c.DockerInfo.Parameters = append(c.DockerInfo.Parameters, Label{"label", "MESOS_TASK_ID=" + taskID})

	if a.HostNetworking() {
		return
	}

	c.DockerInfo.PortMappings = portMappings(ports, "")
	if a.Networks[0].Mode == core.NetworkBridge {
		c.DockerInfo.Network = "BRIDGE"
		return
	}

	c.DockerInfo.Network = "USER"
	c.Networks = []NetworkInfo{{Name: stringValue(a.Networks[0].Name)}}
}

// portMappings returns one mapping per protocol for each port that has a host port. If network is not empty, it omits
// the ports that are restricted to other networks.
func portMappings(ports []TaskPort, network string) []PortMapping {
	var out []PortMapping
	for i := range ports {
		p := &ports[i]
		if p.Host == 0 {
			continue
		}
		isInOtherNetworks := network != "" && len(p.Networks) > 0 && !slices.Contains(p.Networks, network)
		if isInOtherNetworks {
			continue
		}

		if p.Unannounced {
			out = append(out, PortMapping{HostPort: p.Host, ContainerPort: p.Container})
			continue
		}
		for _, proto := range p.Protocols {
			out = append(out, PortMapping{p.Host, p.Container, proto})
		}
	}
	return out
}

// appNetworks returns the networks of an app's MESOS container. Unlike a pod, an app requests an IPv4 address in each
// network.
func appNetworks(cfg *Config, nets []core.Network, ports []TaskPort) []NetworkInfo {
	out := mesosNetworks(cfg, nets, ports)
	for i := range out {
		out[i].IPProtocols = []string{"IPv4"}
	}
	return out
}

// mesosNetworks returns the container and bridge networks of a MESOS container.
func mesosNetworks(cfg *Config, nets []core.Network, ports []TaskPort) []NetworkInfo {
	var out []NetworkInfo
	for i := range nets {
		n := &nets[i]
		info := NetworkInfo{Labels: sortedLabels(n.Labels)}
		switch n.Mode {
		case core.NetworkBridge:
			info.Name = cfg.BridgeName
			info.PortMappings = portMappings(ports, "")
		case core.NetworkContainer:
			info.Name = stringValue(n.Name)
			info.PortMappings = portMappings(ports, info.Name)
		default:
			continue
		}
		out = append(out, info)
	}
	return out
}

// appVolumes returns the host volumes, external volumes and configuration files of an app. Persistent volumes are passed
// as resources, and secret volumes are added by the engine's driver.
func appVolumes(list []core.AppVolume) []VolumeInfo {
	var out []VolumeInfo
	for i := range list {
		v := &list[i]
		info := VolumeInfo{ContainerPath: v.ContainerPath, Mode: v.Mode}
		switch {
		case v.HostPath != nil:
			info.HostPath = v.HostPath
		case v.External != nil:
			setExternalSource(&info, v.External)
		case v.Content != nil:
			info.Content = v.Content
			info.Mode = "RO"
		default:
			continue
		}
		out = append(out, info)
	}
	return out
}

// The keys of Docker volume driver (DVDI) options start with optionPrefix, which is removed before the options are
// passed to the driver. The optionDriver option selects the driver itself.
const (
	optionPrefix = "dvdi/"
	optionDriver = optionPrefix + "driver"
)

// setExternalSource sets the CSI or DVDI source of a volume.
func setExternalSource(info *VolumeInfo, e *core.ExternalVolume) {
	if csi := e.Options.CSI; csi != nil {
		info.CSI = &CSIVolume{
			Plugin:             csi.PluginName,
			VolumeID:           e.Name,
			AccessType:         csi.Capability.AccessType,
			AccessMode:         csi.Capability.AccessMode,
			FSType:             stringValue(csi.Capability.FSType),
			MountFlags:         csi.Capability.MountFlags,
			NodeStageSecrets:   sortedLabels(csi.NodeStageSecret),
			NodePublishSecrets: sortedLabels(csi.NodePublishSecret),
			Context:            sortedLabels(csi.VolumeContext),
		}
		return
	}

	info.DockerName = e.Name
	info.DockerDriver = e.Options.DVDI[optionDriver]
	info.DockerOptions = driverOptions(e)
}

// driverOptions returns the options for the driver of a DVDI volume, without their prefix and with trimmed values. The
// volume's size field overrides the dvdi/size option.
func driverOptions(e *core.ExternalVolume) []Label {
	options := make(map[string]string, len(e.Options.DVDI)+1)
	for key, value := range e.Options.DVDI {
		if name, ok := strings.CutPrefix(key, optionPrefix); ok && !strings.EqualFold(key, optionDriver) {
			options[name] = strings.TrimSpace(value)
		}
	}

	if e.Size != nil {
		options["size"] = strconv.Itoa(*e.Size)
	}
	return sortedLabels(options)
}

func linuxInfo(l *core.LinuxInfo) *LinuxInfo {
	hasSettings := l != nil && (l.Seccomp != nil || l.IPCInfo != nil)
	if !hasSettings {
		return nil
	}

	out := &LinuxInfo{}
	if s := l.Seccomp; s != nil {
		out.SeccompProfile = stringValue(s.ProfileName)
		out.SeccompUnconfined = s.Unconfined
	}
	if i := l.IPCInfo; i != nil {
		out.IPCMode = i.Mode
		if i.ShmSize != nil {
			out.ShmSize = *i.ShmSize
		}
	}
	return out
}
