package handlers

import (
	"context"
	"math"
	"net/http"
	"regexp"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/labstack/echo/v4"
	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/leader/machine"
	"stadion/marathonapi/admission"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/auth/ownership"
	"stadion/marathonapi/compat"
	"stadion/marathonapi/definitions"
	"stadion/marathonapi/dryrun"
	"stadion/marathonapi/events"
	"stadion/marathonapi/gateway/agentfeed"
	"stadion/marathonapi/jobs/chronos"
	"stadion/marathonapi/limits"
	"stadion/marathonapi/metrics"
	"stadion/marathonapi/related"
	"stadion/marathonapi/render"
	"stadion/marathonapi/restoration"
	"stadion/marathonapi/status/charts"
	"stadion/marathonapi/status/gateways"
	"stadion/marathonapi/status/overview"
	"stadion/marathonapi/status/traffic"
	"stadion/marathonapi/status/traffic/marathonlb"
	"stadion/marathonapi/types"
	"stadion/offers"
	"stadion/offers/inspect"
)

// Defaults for request and response sizes.
const (
	DefaultMaxBody       = 32 << 20 // maximum size of a request body in bytes, unless Config sets one
	compressionMinLength = 16
)

// Loop is the part of the scheduler loop that the API uses.
type Loop interface {
	// Submit sends a command to the scheduler and waits until its result is durable.
	Submit(ctx context.Context, cmd machine.Command) (any, error)
	// Snapshot returns the state as of the last durable batch.
	Snapshot() *state.Snapshot
	// AwaitChange waits until the current term has a snapshot other than seen. It returns false if ctx is done first.
	AwaitChange(ctx context.Context, seen *state.Snapshot) bool
}

// Leadership gives the API access to the leader election.
type Leadership interface {
	// Leader returns the host:port of the leader, as reported by /v2/leader and /v2/info.
	Leader() (address string, known bool)
	// Changed returns a channel that is closed when the leader changes or is lost.
	Changed() <-chan struct{}
	// Leading reports whether this process is the leader and ready to serve.
	Leading() bool
	// Abdicate schedules this server's resignation after a short delay, so that the response can still be sent. If the
	// requested backup or restore is not possible, Abdicate returns an error and changes
	// nothing.
	Abdicate(ctx context.Context, request Abdication) error
}

// Abdication is the work that DELETE /v2/leader requests in addition to the resignation.
type Abdication struct {
	Backup, Restore string // file URIs; empty if the operation is not requested
	// Deploy starts the deployment of the backup at Restore. On an error, it changes nothing.
	Deploy func(*restoration.VerifiedBackup) error
}

// Logging reads and sets log levels for the /logging endpoint.
type Logging interface {
	Levels() map[string]string
	SetLevel(logger, level string, revertAfter time.Duration) error
}

// Config holds the settings of the API, most of which come from command-line flags.
type Config struct {
	Definitions definitions.Config
	Chronos     chronos.Config
	Plan        deployments.Flags // used for dry runs
	Offers      offers.Config     // the scheduler's offer matching configuration, used for explanations
	// Scheduler holds the other settings of the scheduler that previews run. If it is nil, they have their defaults.
	Scheduler *machine.Config
	// DryRunFuncs maps an engine to a function that checks whether the engine would accept a definition. Engines
	// without such a check have no entry.
	DryRunFuncs map[core.Engine]func(context.Context, core.RunSpec) error
	Move        *Move // nil if the server has no Kubernetes engine
	// ExportKeys finds the definitions for the parameter relatedTo. If it is nil, the parameter is ignored.
	ExportKeys related.NameKeys
	// AppURL returns the URL at which the embedded gateway serves an app, or "" if the gateway does not serve the app.
	// The field is nil if there is no embedded gateway.
	AppURL func(core.PathID) string
	// Kubectl starts the kubectl commands that the API suggests. The default is "kubectl".
	Kubectl string
	// AlertReceivers checks the alert receivers that labels name. It is nil if alerts are disabled.
	AlertReceivers admission.AlertReceivers
	// MarathonLB holds the elements of --marathon_lb.
	MarathonLB []string
	// OrphanRetention is how long orphaned volumes are kept, or 0 for no limit. GET /v2/volumes reports when they expire.
	OrphanRetention time.Duration
	HostPort        string      // host:port of this server
	Engine          core.Engine // engine whose framework ID and address /v2/info reports
	Scheme          string      // http (the default) or https
	HTTPPort        int
	HTTPSPort       int
	NoCompression   bool
	AllowOrigins    []string // --access_control_allow_origin; nil disables CORS headers
	MaxConcurrent   int      // --http_max_concurrent_requests; 0 means unlimited
	MaxBody         int64    // in bytes; 0 selects DefaultMaxBody
	MaxStreams      int      // maximum number of concurrent event streams; 0 selects 4096
	EventBacklog    int      // --event_stream_max_outstanding_messages; 0 selects 1024
	EventSubscriber string   // --event_subscriber; "http_callback" enables event callbacks
	EventEndpoints  []string // --http_endpoints
	Version         string   // version that /v2/info reports, such as 1.11.x
	MesosUser       string   // effective default user of tasks, for /v2/info
	BuildRef        string
	ClusterName     string         // --cluster_name
	SecretPattern   *regexp.Regexp // matches the variables and labels whose values the UI and the CLI hide
	Flags           map[string]any // flag values by name, for /v2/info and /config
	Exec            bool           // --task_exec, which allows clients to run commands in tasks
	NoPrometheus    bool           // --disable_metrics_prometheus
}

// Deps holds the dependencies of a Server. Loop and Leadership are required, and the other fields may be nil.
type Deps struct {
	Loop       Loop
	Leadership Leadership
	Logging    Logging            // if nil, /logging responds with 501
	Backups    Backups            // if nil, /v2/backup and /v2/restore respond with 501
	Tokens     *auth.TokenService // if nil, /v2/tokens responds with 501
	Secrets    overview.Secrets   // if nil, no secret can be set
	Metrics    *metrics.Registry  // registry of the process; if nil, the server creates one
	Capacity   CapacitySignals    // if nil, capacity recommendations are disabled
	// Engines returns the engines of the current leadership term.
	Engines     func() map[core.Engine]inspect.Engine
	Standbys    func(context.Context) []string // returns the host:port of each of the other servers
	Etcd        func() types.Etcd              // returns the usage and health of etcd
	MemoryLimit func() int                     // returns the process's memory limit in bytes; nil means unlimited
	Usage       func() UsageSource             // returns nil if usage collection is disabled
	Archive     func() *charts.Archive         // returns nil without --prometheus_file
	Autoscaler  admission.Autoscaler
	// Installation checks the servers and the etcd members. If it is nil, types.InstallationPath lists none.
	Installation func(context.Context) types.Installation
	// ProbeProblem returns a sentence about the agents that the health checks do not reach, or "". It may be nil.
	ProbeProblem func() string
	// AlertProblems returns sentences about the destinations that alerts do not reach. It may be nil.
	AlertProblems func() []string
	// RevertObstacles and RevertLeftovers may be nil.
	RevertObstacles overview.RevertObstacles
	RevertLeftovers overview.RevertLeftovers
	// LastInstallation returns a recent result of Installation without waiting. It may be nil.
	LastInstallation func() types.Installation
	Log              *zap.Logger
	Now              func() time.Time
}

// Server is the HTTP API of one process. It serves requests as the leader. A standby wraps it in a
// forward.Handler.
type Server struct {
	cfg           Config
	definitions   definitions.Config
	loop          Loop
	leader        Leadership
	logging       Logging
	tokens        *auth.TokenService
	secrets       overview.Secrets
	log           *zap.Logger
	now           func() time.Time
	started       time.Time
	router        *router
	dialectRouter func() *router // routes of the job APIs, which are compiled on first use
	caches        *render.Cache
	names         ownership.Index
	routeUsers    *dryrun.SpecIndex
	related       *related.Finder
	reachCache    gateways.ReachCache
	searchCache   gateways.SearchCache
	eventHub      *events.Hub
	agentFeed     *agentfeed.Hub
	callbacks     callbackSenders
	inspectors    func() map[core.Engine]inspect.Engine
	agents        sync.Map // maps each engine to its *agentCache
	capacity      CapacitySignals
	taskStreams   limits.StreamSet
	stats         httpStats
	standbys      func(context.Context) []string
	inflight      atomic.Int64
	turns         *limits.Turns
	handler       http.Handler
	ui            http.Handler

	marathonLB atomic.Pointer[marathonlb.Reader] // nil unless this server leads and has --marathon_lb

	autoscaler   admission.Autoscaler                     // may be nil
	installation func(context.Context) types.Installation // may be nil

	lastInstallation func() types.Installation // may be nil
	revertLeftovers  overview.RevertLeftovers  // may be nil
	revertObstacles  overview.RevertObstacles  // may be nil
	probeProblem     func() string             // may be nil
	alertProblems    func() []string           // may be nil

	backups    Backups
	backupSlot chan struct{} // held by the backup or restore in progress

	translatedSpecs     compat.Cache
	removedRoutesLogged sync.Map // set of the error messages that unknownRoute has already logged

	etcd                     func() types.Etcd
	memoryLimit              func() int
	usage                    func() UsageSource
	uploadMemory, workMemory *limits.MemoryPool // see requestMemory

	gateways gateways.Reports
	traffic  traffic.Evidence
	figures  charts.Store
	meter    charts.Meter
	archive  func() *charts.Archive
}

// New returns a Server. It does not start any goroutines.
func New(cfg Config, deps Deps) *Server {
	cfg.setDefaults()
	deps.setDefaults()
	cfg.Definitions.DefaultEngine = cfg.Offers.DefaultEngine

	s := &Server{
		cfg:              cfg,
		definitions:      cfg.Definitions,
		loop:             pausingLoop{deps.Loop},
		turns:            limits.NewTurns(runtime.GOMAXPROCS(0)),
		leader:           deps.Leadership,
		logging:          deps.Logging,
		log:              deps.Log,
		now:              deps.Now,
		tokens:           deps.Tokens,
		secrets:          deps.Secrets,
		standbys:         deps.Standbys,
		backups:          deps.Backups,
		related:          related.NewFinder(cfg.ExportKeys),
		routeUsers:       dryrun.NewSpecIndex(dryrun.DeclaredNames),
		backupSlot:       make(chan struct{}, 1),
		autoscaler:       deps.Autoscaler,
		installation:     deps.Installation,
		lastInstallation: deps.LastInstallation,
		revertObstacles:  deps.RevertObstacles,
		revertLeftovers:  deps.RevertLeftovers,
		probeProblem:     deps.ProbeProblem,
		alertProblems:    deps.AlertProblems,
		capacity:         deps.Capacity,
		etcd:             deps.Etcd,
		memoryLimit:      deps.MemoryLimit,
		usage:            deps.Usage,
		archive:          deps.Archive,
		inspectors:       deps.Engines,
		started:          deps.Now(),
	}
	s.uploadMemory = limits.NewMemoryPool(func() int { return s.memoryLimit() / uploadPoolDivisor })
	s.workMemory = limits.NewMemoryPool(func() int { return s.memoryLimit() / workPoolDivisor })

	s.stats.registry = deps.Metrics
	s.setGauges()
	s.setStorageGauges()
	s.setClientGauges()
	s.setProblemGauges()

	s.router = apiRouter()
	s.dialectRouter = sync.OnceValue(func() *router { return newRouter(dialectRoutes(cfg.Chronos)) })
	s.caches = render.NewCache(render.DefaultCacheLimits, func() time.Time { return s.now() })
	s.eventHub = events.NewHub(events.Config{MaxStreams: cfg.MaxStreams, Backlog: cfg.EventBacklog, Now: s.now})
	s.agentFeed = s.newAgentFeed()

	e := echo.New()
	e.HideBanner, e.HidePort = true, true
	e.HTTPErrorHandler = s.handleError
	e.Use(s.middleware()...)
	e.Any("/*", s.dispatch)
	s.handler = e
	s.ui = s.newUI()
	return s
}

func (c *Config) setDefaults() {
	if c.Scheme == "" {
		c.Scheme = "http"
	}
	if c.MaxBody <= 0 {
		c.MaxBody = DefaultMaxBody
	}
}

func (d *Deps) setDefaults() {
	if d.Metrics == nil {
		d.Metrics = metrics.New("")
	}
	if d.Etcd == nil {
		d.Etcd = func() types.Etcd { return types.Etcd{} }
	}
	if d.MemoryLimit == nil {
		d.MemoryLimit = func() int { return math.MaxInt }
	}
	if d.Usage == nil {
		d.Usage = func() UsageSource { return nil }
	}
	if d.Archive == nil {
		d.Archive = func() *charts.Archive { return nil }
	}
	if d.Secrets == nil {
		d.Secrets = noSecrets{}
	}
	if d.Log == nil {
		d.Log = zap.NewNop()
	}
	if d.Now == nil {
		d.Now = time.Now
	}
	if d.Engines == nil {
		d.Engines = func() map[core.Engine]inspect.Engine { return nil }
	}
}

// Handler returns the HTTP handler of the API.
func (s *Server) Handler() http.Handler { return s.handler }

// Close closes all event streams and task streams. New event streams are rejected with 503.
func (s *Server) Close() {
	const reason = "server is shutting down"
	s.eventHub.Close(reason)
	s.taskStreams.CloseAll(reason)
}

// EndTerm closes all streams when this server loses the leadership, so that clients reconnect to the new leader.
func (s *Server) EndTerm() { s.CloseStreams("leadership ended") }

// CloseStreams closes all event, log and exec streams and sends the reason to their clients. Clients may reconnect.
func (s *Server) CloseStreams(reason string) {
	s.eventHub.CloseStreams(reason)
	s.agentFeed.DisconnectUsers()
	s.taskStreams.CloseAll(reason)
}
