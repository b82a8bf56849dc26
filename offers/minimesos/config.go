package minimesos

import (
	"time"

	mesos "github.com/mesos/mesos-go/api/v1/lib"
)

// Config describes a Cluster. The zero value of every duration is the default of Apache Mesos.
type Config struct {
	// Addr is where the master listens, "127.0.0.1:0" for any free port.
	Addr string
	// Masters is the number of masters; 1. The others redirect to the leading one. They listen on the ports after that
	// of Addr, or on any free port as well.
	Masters int
	// Agents may be empty: such a cluster never makes an offer.
	Agents []AgentConfig
	// WorkDir keeps the registry and, in sub-directories, the agents' sandboxes.
	WorkDir string
	// Helper is the command line that starts a task shim, see agent.Config.
	Helper []string
	// SecretsDir has the secrets that agents resolve, see agent.Config.
	SecretsDir string
	// Simulated agents start no processes: their tasks exist in memory only.
	Simulated *Simulation

	AllocationInterval     time.Duration // between two rounds of offers; 1 s
	HeartbeatInterval      time.Duration // on every event stream; 15 s
	AgentPingTimeout       time.Duration // until a silent agent is unreachable; 75 s
	AgentReregisterTimeout time.Duration // for agents to register with a new master; 10 min
	AgentReregisterBackoff time.Duration // before an agent registers with a new master; 100 ms
	AgentReregisterSpread  time.Duration // over which the agents come back to a new master; 0: at once
	UpdateRetry            time.Duration // first re-sending of an update, doubled up to 10 min; 10 s
	OfferTimeout           time.Duration // until an offer is rescinded; 0: never
	DefaultFilter          time.Duration // refuse_seconds of a call that has none; 5 s
	ExecutorStartDelay     time.Duration // from the launch of a command to its start, with real processes; 100 ms
	DiskWatchInterval      time.Duration // between two measurements of a task's disk usage, with real processes; 1 s
	ExecutorExitDelay      time.Duration // from the end of a task to that of its executor; 1 s

	// HTTPCommandExecutor lets command tasks follow the kill policy of a KILL and the grace period of a drain, as the
	// Mesos flag does.
	HTTPCommandExecutor bool
	// Credentials maps principals to secrets. Nil means no authentication.
	Credentials map[string]string
	// Domain is the fault domain of the master.
	Domain *mesos.DomainInfo
	// Log gets lines about what the cluster does; nil: none.
	Log func(format string, args ...any)
}

// AgentConfig describes one agent of the cluster.
type AgentConfig struct {
	Hostname   string
	IP         string
	Resources  []mesos.Resource
	Attributes []mesos.Attribute
	Domain     *mesos.DomainInfo
}

// Simulation is the behaviour of simulated tasks. The zero value starts every task at once and runs it until it is
// killed.
type Simulation struct {
	StartDelay  time.Duration // from the launch to TASK_STARTING
	RunDelay    time.Duration // from TASK_STARTING to TASK_RUNNING
	HealthDelay time.Duration // from TASK_RUNNING to the first passed health check
	KillDelay   time.Duration // from the order to TASK_KILLED
	// TaskDuration ends every task with TASK_FINISHED; zero lets tasks run.
	TaskDuration time.Duration
	// LaunchFailures is the share (0 to 1) of launches that fail at the start.
	LaunchFailures float64
	// TaskFailures is the share (0 to 1) of tasks that fail instead of finishing
	// after TaskDuration.
	TaskFailures float64
	// Seed makes the failures repeatable.
	Seed uint64
}

// Limits. Apache Mesos keeps as many completed frameworks and tasks; the others bound memory.
const (
	maxCompletedFrameworks = 50
	maxCompletedTasks      = 1000
	maxCompletedExecutors  = 150 // of an agent; Mesos counts per framework
	maxUpdateRetry         = 10 * time.Minute
	maxFilter              = 365 * 24 * time.Hour
	maxBodyBytes           = 256 << 20
	maxStreamQueue         = 4 << 20 // events that wait for a slow framework
	minCpusMilli           = 10      // an offer has at least this much cpu
	minMemMilli            = 32_000  // or this much memory (MiB, in thousandths)
	mesosVersion           = "1.12.0"
	agentPortBase          = 5051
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
