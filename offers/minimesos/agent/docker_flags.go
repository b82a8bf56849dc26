package agent

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/go-connections/nat"
	"github.com/docker/go-units"
	mesos "github.com/mesos/mesos-go/api/v1/lib"
)

// flagSetter stores the value of a flag of docker run.
type flagSetter func(value string) error

// apply sets the parameters of a Docker container, which are flags of docker run. Errors have its words.
func (s *containerSpec) apply(parameters []mesos.Parameter) error {
	flags := s.flags()
	for _, p := range parameters {
		set := flags[p.Key]
		if set == nil {
			return fmt.Errorf("unknown flag: --%s (minimesos knows most flags of docker run, not all)", p.Key)
		}
		if err := set(p.Value); err != nil {
			return fmt.Errorf("invalid argument %q for \"--%s\" flag: %w", p.Value, p.Key, err)
		}
	}
	return nil
}

// flags are the flags of docker run that containers may have as parameters.
func (s *containerSpec) flags() map[string]flagSetter {
	c, h := &s.config, &s.host
	flags := map[string]flagSetter{
		"add-host": listFlag(&h.ExtraHosts), "blkio-weight": numberFlag(&h.BlkioWeight),
		"cap-add": listFlag(&h.CapAdd), "cap-drop": listFlag(&h.CapDrop), "cgroup-parent": textFlag(&h.CgroupParent),
		"cgroupns": textFlag(&h.CgroupnsMode), "cpu-period": numberFlag(&h.CPUPeriod),
		"cpu-quota": numberFlag(&h.CPUQuota), "cpu-shares": numberFlag(&h.CPUShares), "cpus": s.setCPUs,
		"cpuset-cpus": textFlag(&h.CpusetCpus), "cpuset-mems": textFlag(&h.CpusetMems), "device": s.addDevice,
		"dns": listFlag(&h.DNS), "dns-option": listFlag(&h.DNSOptions), "dns-search": listFlag(&h.DNSSearch),
		"domainname": textFlag(&c.Domainname), "entrypoint": s.setEntrypoint, "env": listFlag(&c.Env),
		"expose": func(v string) error { return s.publish(v, false) }, "group-add": listFlag(&h.GroupAdd),
		"hostname": textFlag(&c.Hostname), "init": optionalFlag(&h.Init, strconv.ParseBool),
		"interactive": boolFlag(&c.OpenStdin), "ip": textFlag(&s.ip), "ipc": textFlag(&h.IpcMode),
		"label": pairFlag(&c.Labels), "link": listFlag(&h.Links), "log-driver": textFlag(&h.LogConfig.Type),
		"log-opt": pairFlag(&h.LogConfig.Config), "memory": sizeFlag(&h.Memory),
		"memory-reservation": sizeFlag(&h.MemoryReservation), "memory-swap": sizeFlag(&h.MemorySwap),
		"memory-swappiness": optionalFlag(&h.MemorySwappiness, parseInt), "network": textFlag(&h.NetworkMode),
		"network-alias": listFlag(&s.aliases), "oom-kill-disable": optionalFlag(&h.OomKillDisable, strconv.ParseBool),
		"oom-score-adj": numberFlag(&h.OomScoreAdj), "pid": textFlag(&h.PidMode),
		"pids-limit": optionalFlag(&h.PidsLimit, parseInt), "privileged": boolFlag(&h.Privileged),
		"publish": func(v string) error { return s.publish(v, true) }, "publish-all": boolFlag(&h.PublishAllPorts),
		"read-only": boolFlag(&h.ReadonlyRootfs), "rm": boolFlag(new(bool)), // the agent removes every container
		"runtime": textFlag(&h.Runtime), "security-opt": listFlag(&h.SecurityOpt), "shm-size": sizeFlag(&h.ShmSize),
		"stop-signal": textFlag(&c.StopSignal), "storage-opt": pairFlag(&h.StorageOpt), "sysctl": pairFlag(&h.Sysctls),
		"tmpfs": s.addTmpfs, "tty": boolFlag(&c.Tty), "ulimit": s.addUlimit, "user": textFlag(&c.User),
		"userns": textFlag(&h.UsernsMode), "uts": textFlag(&h.UTSMode), "volume": s.addVolume,
		"volume-driver": textFlag(&h.VolumeDriver), "volumes-from": listFlag(&h.VolumesFrom),
		"workdir": textFlag(&c.WorkingDir), "stop-timeout": optionalFlag(&c.StopTimeout, strconv.Atoi),
	}
	for short, long := range map[string]string{"net": "network", "net-alias": "network-alias", "dns-opt": "dns-option",
		"c": "cpu-shares", "e": "env", "h": "hostname", "i": "interactive", "l": "label", "m": "memory", "p": "publish",
		"P": "publish-all", "t": "tty", "u": "user", "v": "volume", "w": "workdir"} {
		flags[short] = flags[long]
	}
	return flags
}

func textFlag[T ~string](p *T) flagSetter {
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

// pairFlag takes key=value.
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

// optionalFlag is for a setting that may be absent.
func optionalFlag[T any](p **T, parse func(string) (T, error)) flagSetter {
	return func(v string) error {
		value, err := parse(v)
		*p = &value
		return err
	}
}

// sizeFlag takes bytes with a unit such as 64m; -1 is no limit.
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

func (s *containerSpec) setCPUs(v string) error {
	cpus, err := strconv.ParseFloat(v, 64)
	s.host.NanoCPUs = int64(cpus * 1e9)
	return err
}

func (s *containerSpec) setEntrypoint(v string) error {
	s.config.Entrypoint = []string{v}
	return nil
}

// addVolume takes source:path[:mode], or the path alone for an anonymous volume.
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

// addDevice takes source[:path[:permissions]].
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

// publish exposes a port of the container, and maps it to the host if bound.
func (s *containerSpec) publish(v string, bound bool) error {
	ports, bindings, err := nat.ParsePortSpecs([]string{v})
	if err != nil {
		return err
	}
	for port := range ports {
		s.expose(port)
	}
	for port, list := range bindings {
		if bound {
			s.host.PortBindings[port] = append(s.host.PortBindings[port], list...)
		}
	}
	return nil
}
