package dev

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"go.uber.org/zap"

	"stadion/cmd/stadion/commands/frame"
	"stadion/cmd/stadion/flags"
	"stadion/cmd/stadion/server"
	"stadion/offers/minimesos"
	"stadion/offers/minimesos/agent"
)

// RunMinimesos runs the Mesos emulator until ctx is canceled. As with a real Mesos agent, tasks keep running after the
// emulator exits. The next start with the same --work_dir recovers them.
func RunMinimesos(ctx context.Context, f *flags.Values) error {
	log, err := frame.NewLogger(f.LoggingLevel)
	if err != nil {
		return err
	}
	if f.Emulator.Dir == "" {
		return server.Errorf(server.ExitFlag, "flag --work_dir is required")
	}

	c, err := StartMinimesos(MinimesosOptions{Emulator: f.Emulator, Log: log})
	if err != nil {
		return err
	}

	if f.IsSet("faults_port") {
		addr, stop, err := serveFaults(f.Emulator.FaultsPort, c)
		if err != nil {
			return err
		}
		defer stop()
		fmt.Printf("faults: http://%s\n", addr)
	}

	fmt.Printf("ready: http://%s\n", strings.Join(c.Masters(), ","))
	<-ctx.Done()
	return c.Close(false)
}

// taskUmask is the umask of a real Mesos agent. It allows a task that runs as another user to enter its sandbox
// directories.
const taskUmask = 0o022

// MinimesosOptions holds the settings of the Mesos emulator.
type MinimesosOptions struct {
	flags.Emulator
	Log *zap.Logger

	// These fields are described in minimesos.Config.
	AbortsOnReusedTaskID bool
	KeepsVolumes         bool
	NameServer           agent.NameServerFunc
}

// StartMinimesos starts the Mesos emulator on loopback. It also sets the umask of this process.
func StartMinimesos(o MinimesosOptions) (*minimesos.Cluster, error) {
	syscall.Umask(taskUmask)
	if err := os.MkdirAll(o.Dir, 0o755); err != nil {
		return nil, server.Errorf(server.ExitFlag, "--work_dir: %w", err)
	}
	dir, err := filepath.Abs(o.Dir)
	if err != nil {
		return nil, server.Errorf(server.ExitFlag, "--work_dir: %w", err)
	}

	agents, err := agentConfigs(o, dir)
	if err != nil {
		return nil, err
	}
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find the path of this executable: %w", err)
	}

	sugar := o.Log.Named("minimesos").Sugar()
	cfg := minimesos.Config{
		Addr:                  net.JoinHostPort("127.0.0.1", strconv.Itoa(o.Port)),
		Agents:                agents,
		WorkDir:               dir,
		KeepsVolumes:          o.KeepsVolumes,
		NameServer:            o.NameServer,
		SecretsDir:            o.SecretsDir,
		AbortsOnReusedTaskID:  o.AbortsOnReusedTaskID,
		Isolation:             o.Isolation,
		AuthenticatesReads:    o.AuthenticatesReads,
		AllocationInterval:    o.AllocationInterval,
		AgentPingTimeout:      o.PingTimeout,
		AgentReregisterSpread: o.ReregisterSpread,
		OfferTimeout:          o.OfferTimeout,
		Masters:               o.Masters,
		HTTPCommandExecutor:   o.HTTPExecutor,
		Helper:                []string{self, ShimCommand},
		Log:                   sugar.Debugf,
	}

	cfg.Credentials, err = ReadCredentials(o.CredentialsFile)
	if err != nil {
		return nil, err
	}
	cfg.Domain, err = minimesos.ParseDomain(strings.ReplaceAll(o.Domain, "%d", "0"))
	if err != nil {
		return nil, server.Errorf(server.ExitFlag, "invalid value of --domain: %w", err)
	}
	if o.IsSimulated {
		cfg.Simulated, err = parseSimulation(o.Simulation)
		if err != nil {
			return nil, server.Errorf(server.ExitFlag, "invalid value of --simulation: %w", err)
		}
	}

	c, err := minimesos.Start(cfg)
	if err != nil {
		return nil, server.Errorf(server.ExitBind, "start minimesos: %w", err)
	}
	return c, nil
}

// parseSimulation parses the comma-separated key=value pairs of --simulation. Omitted values are zero, which means no
// delay and no failures.
func parseSimulation(pairs string) (*minimesos.Simulation, error) {
	s := &minimesos.Simulation{}
	durations := map[string]*time.Duration{
		"start":    &s.StartDelay,
		"run":      &s.RunDelay,
		"health":   &s.HealthDelay,
		"kill":     &s.KillDelay,
		"duration": &s.TaskDuration,
	}
	rates := map[string]*float64{"launch_failures": &s.LaunchFailures, "task_failures": &s.TaskFailures}

	for _, pair := range strings.FieldsFunc(pairs, func(r rune) bool { return r == ',' }) {
		key, value, _ := strings.Cut(pair, "=")
		var err error
		switch {
		case durations[key] != nil:
			*durations[key], err = time.ParseDuration(value)
		case rates[key] != nil:
			*rates[key], err = strconv.ParseFloat(value, 64)
		case key == "seed":
			s.Seed, err = strconv.ParseUint(value, 10, 64)
		default:
			err = fmt.Errorf("unknown key %q", key)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", pair, err)
		}
	}
	return s, nil
}

// agentConfigs returns the configuration of each agent. Resources that --resources does not set default to an equal
// share of this machine.
func agentConfigs(o MinimesosOptions, dir string) ([]minimesos.AgentConfig, error) {
	var configs []minimesos.AgentConfig
	for n := range o.Agents {
		res, err := minimesos.AgentResources(o.Resources, shareOfMachine(dir, n, o.Agents))
		if err != nil {
			return nil, server.Errorf(server.ExitFlag, "invalid value of --resources: %w", err)
		}
		attrs, err := minimesos.ParseAttributes(strings.ReplaceAll(o.Attributes, "%d", strconv.Itoa(n)))
		if err != nil {
			return nil, server.Errorf(server.ExitFlag, "invalid value of --attributes: %w", err)
		}
		domain, err := minimesos.ParseDomain(strings.ReplaceAll(o.Domain, "%d", strconv.Itoa(n)))
		if err != nil {
			return nil, server.Errorf(server.ExitFlag, "invalid value of --domain: %w", err)
		}

		configs = append(configs, minimesos.AgentConfig{
			Domain:     domain,
			Hostname:   "127.0.0.1",
			IP:         "127.0.0.1",
			Resources:  res,
			Attributes: attrs,
		})
	}

	// Give each agent its own loopback address, so that hostname constraints work.
	if len(configs) > 1 {
		for n := range configs {
			configs[n].Hostname = fmt.Sprintf("127.0.%d.%d", n/250, n%250+1)
			configs[n].IP = configs[n].Hostname
		}
	}

	// Apply --agent_hostname only to the host name. The IP stays a loopback address, because the agents' API has no
	// authentication.
	for n := range configs {
		configs[n].Hostname = cmp.Or(strings.ReplaceAll(o.Hostname, "%d", strconv.Itoa(n)), configs[n].Hostname)
	}
	return configs, nil
}

const (
	firstHostPort, lastHostPort = 31000, 32999 // range of host ports that is divided among the agents
	reservedMemoryMiB           = 512          // MiB reserved for this process
	minPortsPerAgent            = 10
)

// shareOfMachine returns agent n's share of this machine in the syntax of --resources. Like a Mesos agent, it uses the
// total size of the disk and not the free space. The free space would vary between starts.
func shareOfMachine(dir string, n, agents int) string {
	var fs syscall.Statfs_t
	disk := uint64(10000)
	if syscall.Statfs(dir, &fs) == nil {
		disk = fs.Blocks * uint64(fs.Bsize) >> 20
	}

	mem := cmp.Or(totalMemoryMiB(), 4096)
	if mem > 2*reservedMemoryMiB {
		mem -= reservedMemoryMiB
	}

	ports := max((lastHostPort-firstHostPort+1)/agents, minPortsPerAgent)
	first := firstHostPort + n%((math.MaxUint16+1-firstHostPort)/ports)*ports
	cpus := math.Floor(float64(runtime.NumCPU())/float64(agents)*1000) / 1000
	return fmt.Sprintf("cpus:%g;mem:%d;disk:%d;ports:[%d-%d]", cpus, mem/uint64(agents), disk/uint64(agents), first,
		first+ports-1)
}

// ShimCommand is the hidden subcommand that the emulated agents use to start tasks.
const ShimCommand = "task-shim"
