package main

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

	"stadion/cmd/stadion/flags"
	"stadion/offers/minimesos"
)

// runMinimesos runs the Mesos emulator until ctx is canceled. As with a real Mesos agent, tasks keep running after the
// emulator exits. The next start with the same --work_dir recovers them.
func runMinimesos(ctx context.Context, f *flags.Values) error {
	log, err := newLogger(f.String("logging_level"))
	if err != nil {
		return err
	}
	dir := f.String("work_dir")
	if dir == "" {
		return exitWith(exitFlag, "flag --work_dir is required")
	}
	c, err := startMinimesos(minimesosOptions{port: f.Int("port"), agents: f.Int("agents"), dir: dir,
		resources: f.String("resources"), hostname: f.String("agent_hostname"),
		attributes: f.String("attributes"), simulated: f.Bool("simulated"), log: log, credentials: f.String("credentials"),
		authenticatesReads: f.Bool("authenticate_http_readonly"),
		domain:             f.String("domain"), secretsDir: f.String("secrets_dir"),
		masters: f.Int("masters"), httpExecutor: f.Bool("http_command_executor"), simulation: f.String("simulation"),
		allocationInterval: f.Duration("allocation_interval"),
		pingTimeout:        f.Duration("agent_ping_timeout"),
		offerTimeout:       f.Duration("offer_timeout"),
		reregisterSpread:   f.Duration("agent_return_spread")})
	if err != nil {
		return err
	}
	if f.IsSet("faults_port") {
		addr, stop, err := serveFaults(f.Int("faults_port"), c)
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

// minimesosOptions holds the settings of the Mesos emulator.
type minimesosOptions struct {
	port, agents          int
	dir, secretsDir       string
	resources, attributes string
	hostname              string // reported by all agents; empty gives each agent its own loopback address
	simulated             bool
	credentials, domain   string
	masters               int  // 0 means one master
	httpExecutor          bool // --http_command_executor of the agents
	simulation            string
	authenticatesReads    bool // see minimesos.Config
	abortsOnReusedTaskID  bool // see minimesos.Config
	// For these durations, 0 selects the default. reregisterSpread is the period over which agents reregister after a
	// master failover.
	allocationInterval, pingTimeout, reregisterSpread time.Duration
	offerTimeout                                      time.Duration // 0 means that offers never expire
	log                                               *zap.Logger
}

func startMinimesos(o minimesosOptions) (*minimesos.Cluster, error) {
	syscall.Umask(taskUmask)
	if err := os.MkdirAll(o.dir, 0o755); err != nil {
		return nil, exitWith(exitFlag, "--work_dir: %w", err)
	}
	dir, err := filepath.Abs(o.dir)
	if err != nil {
		return nil, exitWith(exitFlag, "--work_dir: %w", err)
	}
	agents, err := agentConfigs(o, dir)
	if err != nil {
		return nil, err
	}
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find the path of this executable: %w", err)
	}
	sugar := o.log.Named("minimesos").Sugar()
	cfg := minimesos.Config{Addr: net.JoinHostPort("127.0.0.1", strconv.Itoa(o.port)), Agents: agents, WorkDir: dir,
		SecretsDir: o.secretsDir, AbortsOnReusedTaskID: o.abortsOnReusedTaskID, AuthenticatesReads: o.authenticatesReads,
		AllocationInterval: o.allocationInterval, AgentPingTimeout: o.pingTimeout,
		AgentReregisterSpread: o.reregisterSpread, OfferTimeout: o.offerTimeout,
		Masters: o.masters, HTTPCommandExecutor: o.httpExecutor, Helper: []string{self, shimCommand}, Log: sugar.Debugf}
	if cfg.Credentials, err = readCredentials(o.credentials); err != nil {
		return nil, err
	}
	if cfg.Domain, err = minimesos.ParseDomain(strings.ReplaceAll(o.domain, "%d", "0")); err != nil {
		return nil, exitWith(exitFlag, "invalid value of --domain: %w", err)
	}
	if o.simulated {
		if cfg.Simulated, err = parseSimulation(o.simulation); err != nil {
			return nil, exitWith(exitFlag, "invalid value of --simulation: %w", err)
		}
	}
	c, err := minimesos.Start(cfg)
	if err != nil {
		return nil, exitWith(exitBind, "start minimesos: %w", err)
	}
	return c, nil
}

// parseSimulation parses the comma-separated key=value pairs of --simulation. Omitted values are zero, which means no
// delay and no failures.
func parseSimulation(pairs string) (*minimesos.Simulation, error) {
	s := &minimesos.Simulation{}
	durations := map[string]*time.Duration{"start": &s.StartDelay, "run": &s.RunDelay, "health": &s.HealthDelay,
		"kill": &s.KillDelay, "duration": &s.TaskDuration}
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
func agentConfigs(o minimesosOptions, dir string) ([]minimesos.AgentConfig, error) {
	var configs []minimesos.AgentConfig
	for n := range o.agents {
		res, err := minimesos.AgentResources(o.resources, shareOfMachine(dir, n, o.agents))
		if err != nil {
			return nil, exitWith(exitFlag, "invalid value of --resources: %w", err)
		}
		attrs, err := minimesos.ParseAttributes(strings.ReplaceAll(o.attributes, "%d", strconv.Itoa(n)))
		if err != nil {
			return nil, exitWith(exitFlag, "invalid value of --attributes: %w", err)
		}
		domain, err := minimesos.ParseDomain(strings.ReplaceAll(o.domain, "%d", strconv.Itoa(n)))
		if err != nil {
			return nil, exitWith(exitFlag, "invalid value of --domain: %w", err)
		}
		configs = append(configs, minimesos.AgentConfig{Domain: domain, Hostname: "127.0.0.1", IP: "127.0.0.1", Resources: res,
			Attributes: attrs})
	}
	if len(configs) > 1 { // give each agent its own loopback address, so that hostname constraints work
		for n := range configs {
			configs[n].Hostname = fmt.Sprintf("127.0.%d.%d", n/250, n%250+1)
			configs[n].IP = configs[n].Hostname
		}
	}
	// Apply --agent_hostname only to the host name. The IP stays a loopback address, because the agents' API has no
	// authentication.
	for n := range configs {
		configs[n].Hostname = cmp.Or(o.hostname, configs[n].Hostname)
	}
	return configs, nil
}

const (
	firstHostPort, lastHostPort = 31000, 32999 // range of host ports that is divided among the agents
	reservedMemoryMiB           = 512          // MiB reserved for this process
	minPortsPerAgent            = 10
)

// shareOfMachine returns agent n's share of this machine in the syntax of --resources. Like a Mesos agent, it uses the
// total size of the disk and not the free space. The free space would vary between starts, and an agent loses its
// reservations if its resources change.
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
