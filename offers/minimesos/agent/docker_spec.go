package agent

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/image"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

const (
	// dockerSandbox is where the sandbox is mounted in a container with an image.
	dockerSandbox = "/mnt/mesos/sandbox"
	// mesosBridge is the network name that Marathon uses to attach Mesos containers to the agent's bridge network.
	mesosBridge = "mesos-bridge"
	// Mesos applies these minimums to a container's CPU shares, memory in bytes and CPU quota in microseconds.
	minDockerShares = 2
	minDockerMemory = 32 << 20
	minCPUQuota     = 1000
	// sharesPerCPU is the cgroup weight of one CPU. cpuPeriod is the period of a CPU quota, in microseconds.
	sharesPerCPU = 1024
	cpuPeriod    = 100_000
)

// noHealthcheck disables the image's own health check, which Mesos does not support.
var noHealthcheck = &container.HealthConfig{Test: []string{"NONE"}}

// launchError is the error message with which Mesos rejects a container.
type launchError string

func (r launchError) Error() string { return string(r) }

// containerSpec holds the parameters for creating a Docker container.
type containerSpec struct {
	config   container.Config
	host     container.HostConfig
	networks []string // in addition to host.NetworkMode
	platform *ocispec.Platform
	// Settings for the first network.
	ip, ip6 netip.Addr
	mac     network.HardwareAddr
	aliases []string
}

// containerSpec translates the task to a container spec. It follows the rules of the containerizer that the task
// requests, which is either Docker or Mesos.
func (t *task) containerSpec(img image.InspectResponse) (*containerSpec, error) {
	s := t.agent.newContainerSpec(t.image())
	if h := t.info.Container.Hostname; h != nil {
		s.config.Hostname = *h
	}
	s.setLimits(&t.info)
	if err := s.setVolumes(t); err != nil {
		return nil, err
	}

	var err error
	if wantsDocker(t.info.Container) {
		err = s.setDocker(t)
	} else {
		err = s.setMesos(t, img)
	}

	// Keep Docker's log enabled even if the task disables logging. Mesos always writes the container's output to the
	// sandbox, and this agent needs Docker's log to do the same.
	log := s.host.LogConfig
	isUnconfigured := log.Type == "" && len(log.Config) == 0
	if log.Type == "none" || isUnconfigured {
		s.host.LogConfig = defaultLogConfig(s.config.Tty)
	}
	return s, err
}

// newContainerSpec returns a spec with the label that the agent uses to find its containers.
func (a *Agent) newContainerSpec(image string) *containerSpec {
	s := &containerSpec{}
	s.config.Image = image
	s.config.Labels = map[string]string{workDirLabel: a.cfg.WorkDir}
	s.config.ExposedPorts = make(network.PortSet)
	s.host.PortBindings = make(network.PortMap)
	return s
}

// setDocker applies the settings that are specific to the Docker containerizer.
func (s *containerSpec) setDocker(t *task) error {
	d := t.info.Container.Docker
	cmd := t.info.Command
	s.host.Privileged = d.Privileged != nil && *d.Privileged

	env, err := withVariables(nil, cmd.GetEnvironment())
	if err != nil {
		return err
	}
	s.config.Env = append(env, "MESOS_SANDBOX="+dockerSandbox, "MESOS_CONTAINER_NAME="+containerName(t.containerID),
		"MESOS_ALLOCATION_ROLE="+t.role())

	if cmd.GetShell() {
		if cmd == nil || cmd.Value == nil {
			return launchError("Shell specified but no command value provided")
		}
		s.config.Entrypoint = []string{"/bin/sh"}
		s.config.Cmd = []string{"-c", *cmd.Value}
	} else {
		if cmd.Value != nil {
			s.config.Cmd = append(s.config.Cmd, *cmd.Value)
		}
		s.config.Cmd = append(s.config.Cmd, cmd.Arguments...)
	}

	if err := s.setDockerNetwork(t.info.Container); err != nil {
		return err
	}
	return s.applyParameters(d.Parameters, t.sandbox)
}

func (s *containerSpec) setDockerNetwork(c *mesos.ContainerInfo) error {
	mode := c.Docker.GetNetwork()
	s.host.NetworkMode = container.NetworkMode(strings.ToLower(mode.String()))
	if mode == mesos.ContainerInfo_DockerInfo_USER {
		if len(c.NetworkInfos) != 1 || c.NetworkInfos[0].Name == nil {
			return errors.New("a Docker USER network requires exactly one named NetworkInfo")
		}
		s.host.NetworkMode = container.NetworkMode(*c.NetworkInfos[0].Name)
	}

	if s.host.NetworkMode.IsHost() && c.Hostname != nil {
		return launchError("Unable to set hostname with host network mode")
	}
	canMapPorts := !s.host.NetworkMode.IsHost() && !s.host.NetworkMode.IsNone()
	if len(c.Docker.PortMappings) > 0 && !canMapPorts {
		return launchError("Port mappings are only supported for bridge and user-defined networks")
	}

	for _, m := range c.Docker.PortMappings {
		if err := s.mapPort(m.HostPort, m.ContainerPort, m.Protocol); err != nil {
			return err
		}
	}
	return nil
}

// setMesos applies the settings that are specific to the Mesos containerizer. The command runs under an init process as
// the task's user. Its working directory is the sandbox unless the image sets one.
func (s *containerSpec) setMesos(t *task, img image.InspectResponse) error {
	s.config.Tty = t.info.Container.TTYInfo != nil
	s.host.Init = new(true)
	s.config.User = t.containerUser()
	s.config.Healthcheck = noHealthcheck
	if img.Config == nil || img.Config.WorkingDir == "" {
		s.config.WorkingDir = dockerSandbox
	}

	base := []string{"TINI_KILL_PROCESS_GROUP=1"} // also forward signals to the children of a shell
	for _, kv := range t.baseEnvironment() {
		name, _, _ := strings.Cut(kv, "=")
		switch name {
		case "PATH", "LIBPROCESS_IP", "LIBPROCESS_PORT", "MESOS_CONTAINER_IP":
		case "MESOS_SANDBOX", "MESOS_DIRECTORY":
			base = append(base, name+"="+dockerSandbox)
		default:
			base = append(base, kv)
		}
	}

	var err error
	s.config.Env, err = withVariables(base, t.info.GetCommand().GetEnvironment())
	if err != nil {
		return err
	}
	if err := s.setMesosCommand(t.info.Command, img); err != nil {
		return err
	}

	if l := t.info.Container.LinuxInfo; l != nil && l.SHMSize != nil {
		s.host.ShmSize = int64(*l.SHMSize) << 20
	}
	if p := t.info.Container.GetLinuxInfo().GetSeccomp(); p != nil && p.Unconfined != nil && *p.Unconfined {
		s.host.SecurityOpt = append(s.host.SecurityOpt, "seccomp=unconfined")
	}

	if t.group == nil {
		return s.setMesosNetworks(t.info.Container)
	}
	return nil
}

// containerUser returns the user of a MESOS container as UID:GID. Docker can switch to the user that the task requests even if
// this process cannot. As in Mesos, the name is resolved on the host.
func (t *task) containerUser() string {
	u, err := user.Lookup(cmp.Or(t.info.Command.GetUser(), t.fw.User))
	if err != nil || !t.agent.cfg.SwitchUser { // initSandbox has already rejected an unknown name.
		return t.user.String()
	}
	return u.Uid + ":" + u.Gid
}

// setMesosCommand merges the task's command with the image's entrypoint and command. It follows the rules of the
// docker/runtime isolator in Mesos.
func (s *containerSpec) setMesosCommand(cmd *mesos.CommandInfo, img image.InspectResponse) error {
	switch {
	case cmd.GetShell() && (cmd == nil || cmd.Value == nil):
		return launchError("Shell specified but no command value provided")
	case cmd.GetShell():
		s.config.Entrypoint = []string{"/bin/sh"}
		s.config.Cmd = []string{"-c", *cmd.Value}
		return nil
	case cmd.Value != nil: // skip the first argument, which is argv[0] and cannot be set in Docker
		s.config.Entrypoint = []string{*cmd.Value}
		if len(cmd.Arguments) > 1 {
			s.config.Cmd = cmd.Arguments[1:]
		}
		return nil
	case img.Config == nil || len(img.Config.Entrypoint)+len(img.Config.Cmd) == 0:
		return launchError("No executable is found")
	}

	s.config.Cmd = cmd.Arguments
	if len(img.Config.Entrypoint) == 0 && len(cmd.Arguments) > 0 {
		s.config.Entrypoint = img.Config.Cmd[:1]
	}
	return nil
}

// setMesosNetworks configures the networks for the Mesos containerizer. A container without networks uses the host
// network.
func (s *containerSpec) setMesosNetworks(c *mesos.ContainerInfo) error {
	s.host.NetworkMode = "host"
	for i, n := range c.GetNetworkInfos() {
		name := dockerNetwork(n)
		if i == 0 {
			s.host.NetworkMode = container.NetworkMode(name)
		} else {
			s.networks = append(s.networks, name)
		}
		for _, m := range n.PortMappings {
			if err := s.mapPort(m.HostPort, m.ContainerPort, m.Protocol); err != nil {
				return err
			}
		}
	}
	return nil
}

// dockerNetwork returns Docker's name for a network.
func dockerNetwork(n mesos.NetworkInfo) string {
	if name := n.GetName(); name != mesosBridge {
		return name
	}
	return network.NetworkBridge
}

// mapPort publishes a container port on the host. The default protocol is TCP.
func (s *containerSpec) mapPort(hostPort, containerPort uint32, protocol *string) error {
	proto := "tcp"
	if protocol != nil && *protocol != "" {
		proto = strings.ToLower(*protocol)
	}
	port, err := network.ParsePort(fmt.Sprintf("%d/%s", containerPort, proto))
	if err != nil {
		return err
	}

	s.expose(port)
	binding := network.PortBinding{HostPort: strconv.FormatUint(uint64(hostPort), 10)}
	if !slices.Contains(s.host.PortBindings[port], binding) {
		s.host.PortBindings[port] = append(s.host.PortBindings[port], binding)
	}
	return nil
}

func (s *containerSpec) expose(port network.Port) { s.config.ExposedPorts[port] = struct{}{} }

// setLimits sets the container's CPU shares, CPU quota and memory limits. A task without explicit limits may use more
// CPU than it requested, but not more memory.
func (s *containerSpec) setLimits(info *mesos.TaskInfo) {
	cpus, mem := sumScalar(info.Resources, "cpus"), sumScalar(info.Resources, "mem")
	if cpus > 0 {
		s.host.CPUShares = max(minDockerShares, int64(cpus*sharesPerCPU))
	}
	if limit, ok := info.Limits["cpus"]; ok && !math.IsInf(limit.Value, 1) {
		s.host.CPUPeriod = cpuPeriod
		s.host.CPUQuota = max(minCPUQuota, int64(limit.Value*cpuPeriod))
	}

	if mem == 0 {
		return
	}
	request := max(minDockerMemory, int64(mem*(1<<20)))
	limit, ok := info.Limits["mem"]
	if !ok {
		s.host.Memory = request
		return
	}
	s.host.MemoryReservation = request
	if !math.IsInf(limit.Value, 1) {
		s.host.Memory = max(minDockerMemory, int64(limit.Value*(1<<20)))
	}
}

// sumScalar returns the total of the scalar resources with the given name.
func sumScalar(list []mesos.Resource, name string) float64 {
	sum := 0.0
	for i := range list {
		if list[i].Name == name && list[i].Scalar != nil {
			sum += list[i].Scalar.Value
		}
	}
	return sum
}

// setVolumes mounts the sandbox, the volumes of the container and the persistent volumes.
func (s *containerSpec) setVolumes(t *task) error {
	s.bind(t.sandbox, dockerSandbox, mesos.RW)
	for _, v := range t.info.Container.Volumes {
		if err := s.setVolume(t, v); err != nil {
			return fmt.Errorf("volume %s: %w", v.ContainerPath, err)
		}
	}

	for _, r := range t.info.Resources {
		if !isPersistentVolume(r) {
			continue
		}
		dir, err := t.agent.existingVolume(r, t.user)
		if err != nil {
			return err
		}
		s.bind(dir, r.Disk.Volume.ContainerPath, r.Disk.Volume.GetMode())
	}
	return nil
}

func (s *containerSpec) setVolume(t *task, v mesos.Volume) error {
	if d := v.GetSource().GetDockerVolume(); d != nil {
		m := mount.Mount{
			Type:     mount.TypeVolume,
			Source:   d.Name,
			Target:   absContainerPath(v.ContainerPath),
			ReadOnly: v.GetMode() == mesos.RO,
		}
		if d.Driver != nil {
			driver := &mount.Driver{Name: *d.Driver, Options: make(map[string]string)}
			for _, o := range d.GetDriverOptions().GetParameter() {
				driver.Options[o.Key] = o.Value
			}
			m.VolumeOptions = &mount.VolumeOptions{DriverConfig: driver}
		}
		s.host.Mounts = append(s.host.Mounts, m)
		return nil
	}

	isDockerHostPath := wantsDocker(t.info.Container) && v.HostPath != nil
	if isDockerHostPath && !filepath.IsAbs(*v.HostPath) && !filepath.IsAbs(v.ContainerPath) {
		return errors.New("in a DOCKER container, the host path or the container path must be absolute")
	}

	if source, err := t.persistentHostPath(v.GetHostPath()); source != "" || err != nil {
		s.bind(source, v.ContainerPath, v.GetMode())
		return err
	}
	if isDockerHostPath { // Docker creates a missing directory
		source := *v.HostPath
		if !filepath.IsAbs(source) {
			source = filepath.Join(t.sandbox, source)
		}
		s.bind(source, v.ContainerPath, v.GetMode())
		return nil
	}

	parent := ""
	if t.group != nil {
		parent = t.group.exec.sandbox
	}
	source, err := volumeTarget(t.sandbox, parent, v, t.user)
	if err != nil {
		return err
	}
	s.bind(source, v.ContainerPath, v.GetMode())
	return nil
}

// persistentHostPath resolves a path that is relative to the sandbox and points into a persistent volume. It returns
// the corresponding path on the host, or "" if the path is not inside such a volume. Mesos needs no such lookup,
// because it mounts persistent volumes into the sandbox on the host. This agent mounts them only inside the container.
func (t *task) persistentHostPath(path string) (string, error) {
	for _, r := range t.info.Resources {
		if !isPersistentVolume(r) || !filepath.IsLocal(path) {
			continue
		}
		below, err := filepath.Rel(r.Disk.Volume.ContainerPath, path)
		if err != nil || !filepath.IsLocal(below) {
			continue
		}

		dir, err := t.agent.existingVolume(r, t.user)
		if err != nil {
			return "", err
		}

		source, err := resolveInVolume(dir, below, t.user)
		if errors.Is(err, os.ErrPermission) { // An image such as Postgres has made the volume private. Docker can still mount it.
			return filepath.Join(dir, below), nil
		}
		return source, err
	}
	return "", nil
}

// resolveInVolume is like sandboxTarget, but rejects a link that leads out of the volume in dir.
func resolveInVolume(dir, path string, acc account) (string, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return "", err
	}
	defer func() { _ = root.Close() }()

	if _, err := root.Stat(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", err
	}
	return sandboxTarget(dir, path, acc)
}

func (s *containerSpec) bind(source, path string, mode mesos.Volume_Mode) {
	path = absContainerPath(path)
	if !filepath.IsAbs(source) || !strings.Contains(source+path, ":") {
		s.host.Binds = append(s.host.Binds, source+":"+path+":"+strings.ToLower(mode.String()))
		return
	}
	// The bind syntax above cannot express a path with a colon, so use a mount instead. Docker does not create the
	// source directory of a mount, so create it here. If that fails, Docker reports the missing directory.
	_ = os.MkdirAll(source, dirMode)
	s.host.Mounts = append(s.host.Mounts,
		mount.Mount{Type: mount.TypeBind, Source: source, Target: path, ReadOnly: mode == mesos.RO})
}

// absContainerPath returns the absolute container path of a volume. A relative path is resolved against the sandbox.
func absContainerPath(path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return dockerSandbox + "/" + path
}

// endpoint returns the settings for the first network, or nil if there are none.
func (s *containerSpec) endpoint() *network.NetworkingConfig {
	hasAddress := s.ip.IsValid() || s.ip6.IsValid()
	if !hasAddress && s.mac == nil && len(s.aliases) == 0 {
		return nil
	}

	e := &network.EndpointSettings{Aliases: s.aliases, MacAddress: s.mac}
	if hasAddress {
		e.IPAMConfig = &network.EndpointIPAMConfig{IPv4Address: s.ip, IPv6Address: s.ip6}
	}
	return &network.NetworkingConfig{EndpointsConfig: map[string]*network.EndpointSettings{
		string(s.host.NetworkMode): e}}
}
