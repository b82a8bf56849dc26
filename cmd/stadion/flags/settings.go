package flags

import (
	"regexp"
	"time"

	"stadion/cmd/stadion/server"
	"stadion/leader/election"
	"stadion/leader/machine"
	"stadion/leader/secrets"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/gateway"
	"stadion/offers"
	"stadion/offers/kubernetes"
	"stadion/offers/mesos"
)

// Settings holds the fields that flags are bound to. Most flags are stored directly in the options of the component
// that uses them. The other fields hold values that must first be read from a file, parsed or combined.
type Settings struct {
	server.Options
	HTTP         server.HTTP
	SSO          server.SSO
	Mesos        mesos.Config
	MesosAuth    MesosAuth
	Kubernetes   Kubernetes
	Vault        secrets.VaultConfig
	SecretPolicy offers.SecretPolicy // shared by all its users, because the server completes it
	EtcdTLS      election.TLSFiles
	StatsD       MetricsTarget
	Datadog      MetricsTarget
	Emulator     Emulator
	Gateway      gateway.Flags
	Assess       AssessSettings
	Export       ExportSettings
	Migration    MigrationSettings
	Setup        SetupSettings

	// The flags of commands other than the server.
	Force        bool
	IsConfirmed  bool // --yes
	IsDryRun     bool
	OutputFormat string

	CapacityFile         string
	DefaultAcceptedRoles string
	DefaultEngines       []string // each element is ENGINE or /GROUP=ENGINE
	EtcdPasswordFile     string
	ExternalURL          string
	Features             []string
	InitialCompatVersion string
	KeystorePath         string
	Kubeconfig           string // a file; empty disables Kubernetes
	LoggingLevel         string
	NewGroupEnforceRole  string
	IsDemo               bool // stadion dev runs the example shop
	PluginConf           string
	PrefersKubernetes    bool // a new cluster with both engines runs apps on Kubernetes; set by stadion dev
	ResetsHistograms     bool
	ShortWorkAgents      string
	TestSettings         []string // each element is NAME=NUMBER
	ZooKeeperURL         string
}

// AssessSettings holds the flags of stadion assess.
type AssessSettings struct {
	PrintsNotes bool
	HasGateway  bool
	IsRouted    bool
	ClusterDNS  string // HOST:PORT

	Variables     []string // NAME=VALUE
	VariableFiles []string
}

// ExportSettings holds the flags of stadion export kubernetes.
type ExportSettings struct {
	Directory         string // empty for standard output
	NamespacePerGroup bool
	HasSecretValues   bool
	IngressClasses    []string // each element is GROUP=CLASS
}

// MigrationSettings holds the flags of the commands that import a Marathon, or rehearse or revert its takeover.
type MigrationSettings struct {
	URL           string // Marathon's URL, which may contain credentials
	CAFile        string
	EtcdEndpoints string // only for the command that a rehearsal prints
	IsVerbose     bool
}

// SetupSettings holds the flags of stadion setup and its subcommands.
type SetupSettings struct {
	JoinToken     string
	HasGateway    bool
	IsGatewayOnly bool
	IsAgent       bool
	BackupKeyFile string
	HasNewKeys    bool
	Permissions   string // --allow
}

// MesosAuth holds the flags that give the secret for Mesos.
type MesosAuth struct {
	IsEnabled  bool
	Secret     string
	SecretFile string // takes precedence over Secret
}

// Kubernetes holds the settings of the Kubernetes engine.
type Kubernetes struct {
	kubernetes.Config
	Binding       string
	HostPortRange string // FIRST-LAST
	Limits        []string
	PatchFile     string
	UserIDs       []string // each element is NAME=UID[:GID]
}

// MetricsTarget holds the flags of a system to which the server sends metrics.
type MetricsTarget struct {
	IsEnabled bool
	Host      string
	Port      int
	Interval  time.Duration
	Protocol  string // only for Datadog
	APIKey    string // only for Datadog
}

// Emulator holds the settings of the Mesos emulator.
type Emulator struct {
	Port            int
	FaultsPort      int
	Masters         int // 0 means one master
	Agents          int
	Dir             string
	SecretsDir      string
	CredentialsFile string
	Resources       string
	Attributes      string
	Domain          string
	Hostname        string // reported by all agents; empty gives each agent its own loopback address
	IsSimulated     bool
	Simulation      string
	HTTPExecutor    bool // --http_command_executor of the agents

	Isolation          string // see minimesos.Config
	AuthenticatesReads bool   // see minimesos.Config

	// For these durations, 0 selects the default.
	AllocationInterval time.Duration
	PingTimeout        time.Duration
	ReregisterSpread   time.Duration // period over which agents reregister after a master failover

	OfferTimeout time.Duration // 0 means that offers never expire
}

// etcdDefaultTxnOps is the default of etcd's --max-txn-ops.
const etcdDefaultTxnOps = 128

var auditMask = regexp.MustCompile(auth.DefaultMask)

// defaultSettings returns the settings that no flag changes. Parse adds the values of the flags.
func defaultSettings() *Settings {
	s := &Settings{}
	s.Machine = machine.DefaultConfig()
	s.Kubernetes.Config = kubernetes.DefaultConfig()
	s.HTTP.MaxConnections = 20000
	s.HTTP.MaxHeaderBytes = 64 << 10
	s.API.MaxBody = 32 << 20
	s.Access.AuditMask = auditMask
	s.Store.MaxTxnOps = etcdDefaultTxnOps
	s.Store.EarlyTakeover = true
	s.Secrets.Stale = 24 * time.Hour
	return s
}
