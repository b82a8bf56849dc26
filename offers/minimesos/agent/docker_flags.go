package agent

import (
	"bufio"
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/docker/go-connections/nat"
	"github.com/docker/go-units"
	mesos "github.com/mesos/mesos-go/api/v1/lib"
	"github.com/moby/moby/api/types/blkiodev"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/api/types/network"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// flagSetter parses and stores the value of a "docker run" flag.
type flagSetter func(value string) error

// applyParameters applies a Docker container's parameters, which are "docker run" flags. Error messages follow the Docker CLI.
// Relative file names are resolved against the sandbox.
func (s *containerSpec) applyParameters(parameters []mesos.Parameter, sandbox string) error {
	var env, labels []string
	flags := s.flags()
	flags["env-file"] = fileFlag(&env, sandbox)
	flags["label-file"] = fileFlag(&labels, sandbox)

	for _, p := range parameters {
		set := flags[p.Key]
		if set == nil {
			return fmt.Errorf("unknown flag: --%s (minimesos does not support every docker run flag)", p.Key)
		}
		if err := set(p.Value); err != nil {
			return fmt.Errorf("invalid argument %q for \"--%s\" flag: %w", p.Value, p.Key, err)
		}
	}

	// Values from --env-file and --label-file have the lowest precedence, regardless of the order of the flags.
	s.config.Env = append(env, s.config.Env...)
	for _, label := range slices.Backward(labels) {
		key, value, _ := strings.Cut(label, "=")
		if _, set := s.config.Labels[key]; !set {
			s.config.Labels[key] = value
		}
	}
	return nil
}

// flags returns the supported "docker run" flags by name.
func (s *containerSpec) flags() map[string]flagSetter {
	c, h := &s.config, &s.host
	c.Healthcheck = &container.HealthConfig{} // empty fields are inherited from the image
	flags := map[string]flagSetter{
		"add-host":           listFlag(&h.ExtraHosts),
		"blkio-weight":       numberFlag(&h.BlkioWeight),
		"cap-add":            listFlag(&h.CapAdd),
		"cap-drop":           listFlag(&h.CapDrop),
		"cgroup-parent":      stringFlag(&h.CgroupParent),
		"cgroupns":           stringFlag(&h.CgroupnsMode),
		"cpu-period":         numberFlag(&h.CPUPeriod),
		"cpu-quota":          numberFlag(&h.CPUQuota),
		"cpu-shares":         numberFlag(&h.CPUShares),
		"cpus":               s.setCPUs,
		"cpuset-cpus":        stringFlag(&h.CpusetCpus),
		"cpuset-mems":        stringFlag(&h.CpusetMems),
		"device":             s.addDevice,
		"dns":                s.addDNSServer,
		"dns-option":         listFlag(&h.DNSOptions),
		"dns-search":         listFlag(&h.DNSSearch),
		"domainname":         stringFlag(&c.Domainname),
		"entrypoint":         s.setEntrypoint,
		"env":                listFlag(&c.Env),
		"expose":             func(v string) error { return s.publish(v, false) },
		"group-add":          listFlag(&h.GroupAdd),
		"hostname":           stringFlag(&c.Hostname),
		"init":               optionalFlag(&h.Init, strconv.ParseBool),
		"interactive":        boolFlag(&c.OpenStdin),
		"ip":                 addressFlag(&s.ip),
		"ipc":                stringFlag(&h.IpcMode),
		"label":              pairFlag(&c.Labels),
		"link":               listFlag(&h.Links),
		"log-driver":         stringFlag(&h.LogConfig.Type),
		"log-opt":            pairFlag(&h.LogConfig.Config),
		"memory":             sizeFlag(&h.Memory),
		"memory-reservation": sizeFlag(&h.MemoryReservation),
		"memory-swap":        sizeFlag(&h.MemorySwap),
		"memory-swappiness":  optionalFlag(&h.MemorySwappiness, parseInt),
		"network":            stringFlag(&h.NetworkMode),
		"network-alias":      listFlag(&s.aliases),
		"oom-kill-disable":   optionalFlag(&h.OomKillDisable, strconv.ParseBool),
		"oom-score-adj":      numberFlag(&h.OomScoreAdj),
		"pid":                stringFlag(&h.PidMode),
		"pids-limit":         optionalFlag(&h.PidsLimit, parseInt),
		"privileged":         boolFlag(&h.Privileged),
		"publish":            func(v string) error { return s.publish(v, true) },
		"publish-all":        boolFlag(&h.PublishAllPorts),
		"read-only":          boolFlag(&h.ReadonlyRootfs),
		"rm":                 boolFlag(new(bool)), // the agent removes every container
		"runtime":            stringFlag(&h.Runtime),
		"security-opt":       listFlag(&h.SecurityOpt),
		"shm-size":           sizeFlag(&h.ShmSize),
		"stop-signal":        stringFlag(&c.StopSignal),
		"storage-opt":        pairFlag(&h.StorageOpt),
		"sysctl":             pairFlag(&h.Sysctls),
		"tmpfs":              s.addTmpfs,
		"tty":                boolFlag(&c.Tty),
		"ulimit":             s.addUlimit,
		"user":               stringFlag(&c.User),
		"userns":             stringFlag(&h.UsernsMode),
		"uts":                stringFlag(&h.UTSMode),
		"volume":             s.addVolume,
		"volume-driver":      stringFlag(&h.VolumeDriver),
		"volumes-from":       listFlag(&h.VolumesFrom),
		"workdir":            stringFlag(&c.WorkingDir),
		"stop-timeout":       optionalFlag(&c.StopTimeout, strconv.Atoi),
		"device-cgroup-rule": listFlag(&h.DeviceCgroupRules),
		"device-read-bps":    throttleFlag(&h.BlkioDeviceReadBps, units.RAMInBytes),
		"device-write-bps":   throttleFlag(&h.BlkioDeviceWriteBps, units.RAMInBytes),
		"device-read-iops":   throttleFlag(&h.BlkioDeviceReadIOps, parseInt),
		"device-write-iops":  throttleFlag(&h.BlkioDeviceWriteIOps, parseInt),

		"health-cmd":            s.setHealthCommand,
		"health-interval":       durationFlag(&c.Healthcheck.Interval),
		"health-retries":        numberFlag(&c.Healthcheck.Retries),
		"health-timeout":        durationFlag(&c.Healthcheck.Timeout),
		"health-start-interval": durationFlag(&c.Healthcheck.StartInterval),
		"no-healthcheck":        s.disableHealthcheck,
		"health-start-period":   durationFlag(&c.Healthcheck.StartPeriod),
		"ip6":                   addressFlag(&s.ip6),
		"mac-address":           s.setMACAddress,
		"mount":                 s.addMount,
		"platform":              s.setPlatform,
		"restart":               checkRestartPolicy,
	}

	// Add the aliases. Single-letter aliases such as -e are omitted. Mesos prefixes every key with two dashes, so a
	// task cannot use them.
	flags["net"] = flags["network"]
	flags["net-alias"] = flags["network-alias"]
	flags["dns-opt"] = flags["dns-option"]
	return flags
}

func stringFlag[T ~string](p *T) flagSetter {
	return func(v string) error {
		*p = T(v)
		return nil
	}
}

func listFlag[T ~[]string](p *T) flagSetter {
	return func(v string) error {
		*p = append(*p, v)
		return nil
	}
}

// pairFlag returns a setter that parses key=value.
func pairFlag(p *map[string]string) flagSetter {
	return func(v string) error {
		if *p == nil {
			*p = make(map[string]string)
		}
		key, value, _ := strings.Cut(v, "=")
		(*p)[key] = value
		return nil
	}
}

func boolFlag(p *bool) flagSetter {
	return func(v string) (err error) {
		*p, err = strconv.ParseBool(v)
		return err
	}
}

func numberFlag[T ~int | ~int64 | ~uint16](p *T) flagSetter {
	return func(v string) error {
		n, err := parseInt(v)
		*p = T(n)
		return err
	}
}

func parseInt(v string) (int64, error) { return strconv.ParseInt(v, 0, 64) }

// optionalFlag returns a setter for a field that is nil when unset.
func optionalFlag[T any](p **T, parse func(string) (T, error)) flagSetter {
	return func(v string) error {
		value, err := parse(v)
		*p = &value
		return err
	}
}

// sizeFlag returns a setter that parses a byte size such as 64m. The value -1 means unlimited.
func sizeFlag(p *int64) flagSetter {
	return func(v string) (err error) {
		if v == "-1" {
			*p = -1
			return nil
		}
		*p, err = units.RAMInBytes(v)
		return err
	}
}

func durationFlag(p *time.Duration) flagSetter {
	return func(v string) (err error) {
		*p, err = time.ParseDuration(v)
		return err
	}
}

func addressFlag(p *netip.Addr) flagSetter {
	return func(v string) (err error) {
		*p = netip.Addr{}
		if v != "" {
			*p, err = netip.ParseAddr(v)
		}
		return err
	}
}

// throttleFlag returns a setter that parses device:rate.
func throttleFlag(p *[]*blkiodev.ThrottleDevice, parse func(string) (int64, error)) flagSetter {
	return func(v string) error {
		device, text, _ := strings.Cut(v, ":")
		rate, err := parse(text)
		if err != nil || rate < 0 {
			return errors.New("expected <device>:<rate>")
		}
		*p = append(*p, &blkiodev.ThrottleDevice{Path: device, Rate: uint64(rate)})
		return nil
	}
}

// fileFlag returns a setter that reads the named file and appends its lines to *p, skipping blank lines and comments. A
// relative name is resolved against dir.
func fileFlag(p *[]string, dir string) flagSetter {
	return func(v string) error {
		if !filepath.IsAbs(v) {
			v = filepath.Join(dir, v)
		}
		path, err := filepath.EvalSymlinks(v)
		if err != nil {
			return err
		}
		f, err := openRegular(path, os.O_RDONLY)
		if err != nil {
			return err
		}
		defer func() { _ = f.Close() }()

		lines := bufio.NewScanner(f)
		for lines.Scan() {
			if line := strings.TrimLeft(lines.Text(), "\ufeff \t"); line != "" && line[0] != '#' {
				*p = append(*p, line)
			}
		}
		return lines.Err()
	}
}

// checkRestartPolicy validates a value of the form policy[:count]. The policy is not applied, because a task terminates
// as soon as its container exits for the first time.
func checkRestartPolicy(v string) error {
	name, count, _ := strings.Cut(v, ":")
	retries, err := strconv.Atoi(cmp.Or(count, "0"))
	if err != nil {
		return err
	}
	return container.ValidateRestartPolicy(
		container.RestartPolicy{Name: container.RestartPolicyMode(name), MaximumRetryCount: retries})
}

func (s *containerSpec) setHealthCommand(v string) error {
	s.config.Healthcheck.Test = []string{"CMD-SHELL", v}
	return nil
}

func (s *containerSpec) disableHealthcheck(v string) error {
	disable, err := strconv.ParseBool(v)
	if disable {
		s.config.Healthcheck.Test = noHealthcheck.Test
	}
	return err
}

func (s *containerSpec) setMACAddress(v string) error {
	address, err := net.ParseMAC(v)
	s.mac = network.HardwareAddr(address)
	return err
}

func (s *containerSpec) addDNSServer(v string) error {
	address, err := netip.ParseAddr(v)
	s.host.DNS = append(s.host.DNS, address)
	return err
}

func (s *containerSpec) setPlatform(v string) error {
	s.platform = new(parsePlatform(v))
	return nil
}

// parsePlatform parses os[/architecture[/variant]], or an architecture alone, which implies Linux.
func parsePlatform(v string) ocispec.Platform {
	system, rest, found := strings.Cut(v, "/")
	if !found && v != "linux" {
		system, rest = "linux", v
	}
	architecture, variant, _ := strings.Cut(rest, "/")
	return ocispec.Platform{OS: system, Architecture: architecture, Variant: variant}
}

// addMount parses a comma-separated list of key[=value] options.
func (s *containerSpec) addMount(v string) error {
	fields, err := csv.NewReader(strings.NewReader(v)).Read()
	if err != nil {
		return err
	}

	m := mount.Mount{Type: mount.TypeVolume}
	for _, field := range fields {
		key, value, found := strings.Cut(field, "=")
		if !found {
			value = "true"
		}
		set := mountOption(&m, strings.ToLower(key))
		if set == nil {
			return fmt.Errorf("unexpected key '%s' in '%s'", key, field)
		}
		if err := set(value); err != nil {
			return err
		}
	}
	s.host.Mounts = append(s.host.Mounts, m)
	return nil
}

// mountOption returns the setter for an option of the --mount flag, or nil if the option is unknown.
func mountOption(m *mount.Mount, key string) flagSetter {
	switch key {
	case "type":
		return stringFlag(&m.Type)
	case "source", "src":
		return stringFlag(&m.Source)
	case "target", "destination", "dst":
		return stringFlag(&m.Target)
	case "readonly", "ro":
		return boolFlag(&m.ReadOnly)
	case "consistency":
		return stringFlag(&m.Consistency)

	case "bind-propagation":
		return stringFlag(&ensure(&m.BindOptions).Propagation)

	case "volume-nocopy":
		return boolFlag(&ensure(&m.VolumeOptions).NoCopy)
	case "volume-label":
		return pairFlag(&ensure(&m.VolumeOptions).Labels)
	case "volume-driver":
		return stringFlag(&ensure(&ensure(&m.VolumeOptions).DriverConfig).Name)
	case "volume-opt":
		return pairFlag(&ensure(&ensure(&m.VolumeOptions).DriverConfig).Options)

	case "tmpfs-size":
		return sizeFlag(&ensure(&m.TmpfsOptions).SizeBytes)
	case "tmpfs-mode":
		return func(v string) error {
			mode, err := strconv.ParseUint(v, 8, 32)
			ensure(&m.TmpfsOptions).Mode = os.FileMode(mode)
			return err
		}
	}
	return nil
}

// ensure returns *p, allocating it first if it is nil.
func ensure[T any](p **T) *T {
	if *p == nil {
		*p = new(T)
	}
	return *p
}

func (s *containerSpec) setCPUs(v string) error {
	cpus, err := strconv.ParseFloat(v, 64)
	s.host.NanoCPUs = int64(cpus * 1e9)
	return err
}

func (s *containerSpec) setEntrypoint(v string) error {
	s.config.Entrypoint = []string{v}
	return nil
}

// addVolume parses source:path[:mode], or a path alone for an anonymous volume.
func (s *containerSpec) addVolume(v string) error {
	if strings.Contains(v, ":") {
		s.host.Binds = append(s.host.Binds, v)
		return nil
	}
	if s.config.Volumes == nil {
		s.config.Volumes = make(map[string]struct{})
	}
	s.config.Volumes[v] = struct{}{}
	return nil
}

func (s *containerSpec) addTmpfs(v string) error {
	if s.host.Tmpfs == nil {
		s.host.Tmpfs = make(map[string]string)
	}
	path, options, _ := strings.Cut(v, ":")
	s.host.Tmpfs[path] = options
	return nil
}

func (s *containerSpec) addUlimit(v string) error {
	limit, err := units.ParseUlimit(v)
	s.host.Ulimits = append(s.host.Ulimits, limit)
	return err
}

// addDevice parses source[:path[:permissions]].
func (s *containerSpec) addDevice(v string) error {
	parts := strings.SplitN(v, ":", 3)
	d := container.DeviceMapping{PathOnHost: parts[0], PathInContainer: parts[0], CgroupPermissions: "rwm"}
	if len(parts) > 1 {
		d.PathInContainer = parts[1]
	}
	if len(parts) > 2 {
		d.CgroupPermissions = parts[2]
	}
	s.host.Devices = append(s.host.Devices, d)
	return nil
}

// publish exposes a container port. If bindToHost is true, it also maps the port to the host.
func (s *containerSpec) publish(v string, bindToHost bool) error {
	mappings, err := nat.ParsePortSpec(v)
	if err != nil {
		return err
	}

	for _, m := range mappings {
		port, err := network.ParsePort(string(m.Port))
		if err != nil {
			return err
		}
		s.expose(port)
		if !bindToHost {
			continue
		}

		binding := network.PortBinding{HostPort: m.Binding.HostPort}
		if err := addressFlag(&binding.HostIP)(m.Binding.HostIP); err != nil {
			return err
		}
		s.host.PortBindings[port] = append(s.host.PortBindings[port], binding)
	}
	return nil
}
