package minimesos

import (
	"crypto/tls"
	"net"
	"time"

	mesos "github.com/mesos/mesos-go/api/v1/lib"

	processes "stadion/offers/minimesos/agent"
)

// Config describes a Cluster. A zero duration selects the default. Settings that also exist in Apache Mesos have the
// same default as in Mesos.
type Config struct {
	// Addr is the master's listen address. Use "127.0.0.1:0" for any free port.
	Addr string
	// Masters is the number of masters. The default is 1. Standby masters redirect requests to the leader. The first
	// master listens on Addr, and the other masters listen on the next higher ports. If the port of Addr is 0, each
	// master picks a free port.
	Masters int
	// Agents lists the agents. A cluster without agents is valid but sends no offers.
	Agents []AgentConfig
	// WorkDir holds the registry and, in subdirectories, the agents' sandboxes.
	WorkDir string
	// KeepsVolumes keeps the volumes of the previous cluster in WorkDir usable if Agents has changed. An agent that holds
	// a volume stays in the cluster with only its reserved resources, and no other agent offers a reserved port.
	KeepsVolumes bool
	// Helper is the command line that starts a task shim. See agent.Config.
	Helper []string
	// SecretsDir contains the secrets that agents resolve. See agent.Config.
	SecretsDir string
	// NameServer provides the DNS server of containers. See agent.Config.
	NameServer processes.NameServerFunc
	// Simulated, if set, keeps tasks in memory instead of starting processes for them.
	Simulated *Simulation

	AllocationInterval     time.Duration // time between offer rounds; default 1s
	HeartbeatInterval      time.Duration // time between heartbeats on event streams; default 15s
	AgentPingTimeout       time.Duration // time until a disconnected agent is unreachable; default 75s
	AgentReregisterTimeout time.Duration // time agents have to register with a new master; default 10m
	AgentReregisterBackoff time.Duration // delay before agents register with a new master; default 100ms
	AgentReregisterSpread  time.Duration // period over which those registrations are spread; default 0
	// UpdateRetry is the delay before an unacknowledged status update is first resent. The delay doubles with each
	// retry, up to 10m. The default is 10s.
	UpdateRetry        time.Duration
	OfferTimeout       time.Duration // time until an offer is rescinded; 0 means never
	DefaultFilter      time.Duration // filter duration if a call omits refuse_seconds; default 5s
	ExecutorStartDelay time.Duration // delay before a real command task starts; default 100ms
	DiskWatchInterval  time.Duration // time between disk usage checks of a real task; default 1s
	ExecutorExitDelay  time.Duration // time an executor takes to exit after its task; default 1s

	// HTTPCommandExecutor corresponds to the Mesos flag --http_command_executor. If it is set, command tasks honor the
	// kill policy of a KILL call and the grace period of a drain.
	HTTPCommandExecutor bool
	// Credentials maps principals to secrets. Nil means no authentication.
	Credentials map[string]string
	// AuthenticatesReads makes the master's read-only endpoints require Credentials too, as the Mesos flag
	// --authenticate_http_readonly does.
	AuthenticatesReads bool
	// Isolation replaces the isolators that the agents report in /flags. It does not change how they run tasks.
	Isolation string
	// AbortsOnReusedTaskID makes an agent go down if it gets the ID of a command task whose executor is still exiting, as
	// in Mesos 1.11.0 and older (MESOS-9657). Otherwise, the agent drops the task, as later builds of Mesos do.
	AbortsOnReusedTaskID bool
	// TLS, if set, makes the masters and agents accept only TLS connections. See DefaultTLS.
	TLS *tls.Config
	// ForbiddenRoles lists the roles that no framework may subscribe with, as a register_frameworks ACL does.
	ForbiddenRoles []string
	// Domain is the fault domain of the master.
	Domain *mesos.DomainInfo
	// Log receives the cluster's log messages. If it is nil, they are discarded.
	Log func(format string, args ...any)
}

// DefaultTLS returns the TLS settings that Mesos has by default: TLS 1.2 with RSA key exchange. The certificate must
// have an RSA key.
func DefaultTLS(certificate tls.Certificate) *tls.Config {
	return &tls.Config{
		Certificates: []tls.Certificate{certificate},
		MinVersion:   tls.VersionTLS12,
		MaxVersion:   tls.VersionTLS12,
		CipherSuites: []uint16{tls.TLS_RSA_WITH_AES_128_CBC_SHA, tls.TLS_RSA_WITH_AES_256_CBC_SHA},
	}
}

// listen opens the port of a master or an agent.
func (c *Cluster) listen(address string) (net.Listener, error) {
	if c.cfg.TLS != nil {
		return tls.Listen("tcp", address, c.cfg.TLS)
	}
	return net.Listen("tcp", address)
}

// AgentConfig describes one agent of the cluster.
type AgentConfig struct {
	Hostname   string
	IP         string
	Resources  []mesos.Resource
	Attributes []mesos.Attribute
	Domain     *mesos.DomainInfo
}

// Simulation configures the behavior of simulated tasks. With the zero value, every task starts immediately and runs
// until it is killed.
type Simulation struct {
	StartDelay  time.Duration // from the launch to TASK_STARTING
	RunDelay    time.Duration // from TASK_STARTING to TASK_RUNNING
	HealthDelay time.Duration // from TASK_RUNNING to the first passed health check
	KillDelay   time.Duration // from the kill request to TASK_KILLED
	// TaskDuration is how long each task runs before it reports TASK_FINISHED. Zero means that tasks run until killed.
	TaskDuration time.Duration
	// LaunchFailures is the fraction (0 to 1) of tasks that fail to launch.
	LaunchFailures float64
	// TaskFailures is the fraction (0 to 1) of tasks that fail instead of finishing after TaskDuration.
	TaskFailures float64
	// Seed seeds the random failures so that they are reproducible.
	Seed uint64
}

// Limits and fixed settings. The limits on completed frameworks and tasks match Apache Mesos.
const (
	maxCompletedFrameworks = 50
	maxCompletedTasks      = 1000
	maxCompletedExecutors  = 150 // per agent, whereas Mesos counts per framework
	maxUpdateRetry         = 10 * time.Minute
	maxFilter              = 365 * 24 * time.Hour
	maxBodyBytes           = 256 << 20
	maxStreamQueue         = 4 << 20 // maximum number of events queued for a slow framework
	minCpusMilli           = 10      // minimum CPUs of an offer, in thousandths, unless it has enough memory
	minMemMilli            = 32_000  // minimum memory of an offer, in thousandths of a MiB, unless it has enough CPUs
	mesosVersion           = "1.12.0"
)

func (c Config) withDefaults() Config {
	set := func(d *time.Duration, to time.Duration) {
		if *d <= 0 {
			*d = to
		}
	}

	set(&c.AllocationInterval, time.Second)
	set(&c.HeartbeatInterval, 15*time.Second)
	set(&c.AgentPingTimeout, 75*time.Second)
	set(&c.AgentReregisterTimeout, 10*time.Minute)
	set(&c.AgentReregisterBackoff, 100*time.Millisecond)
	set(&c.UpdateRetry, 10*time.Second)
	set(&c.DefaultFilter, 5*time.Second)
	set(&c.ExecutorExitDelay, time.Second)
	set(&c.ExecutorStartDelay, 100*time.Millisecond)
	set(&c.DiskWatchInterval, time.Second)

	c.Masters = max(c.Masters, 1)
	if c.Addr == "" {
		c.Addr = "127.0.0.1:0"
	}
	if c.Log == nil {
		c.Log = func(string, ...any) {}
	}
	return c
}
