package marathonapi

import (
	"context"
	"math"
	"net/http"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/labstack/echo/v4"
	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/machine"
	"stadion/core/state"
	"stadion/deployments"
	"stadion/marathonapi/chronos"
	"stadion/marathonapi/compat"
	"stadion/marathonapi/definitions"
	"stadion/marathonapi/events"
	"stadion/marathonapi/metrics"
	"stadion/marathonapi/status"
	"stadion/offers"
	"stadion/offers/inspect"
)

// Bounds of what clients can make the server hold, used where Config leaves them zero.
const (
	DefaultMaxBody       = 32 << 20 // bytes of a request body
	compressionMinLength = 16
)

// Loop is what the API needs of the heart.
type Loop interface {
	// Submit hands over a command and waits until its result is durable.
	Submit(ctx context.Context, cmd machine.Command) (any, error)
	// Snapshot is the state as of the last durable batch.
	Snapshot() *state.Snapshot
}

// Leadership tells who leads.
type Leadership interface {
	// Leader is host:port of the leader, as /v2/leader and /v2/info show it.
	Leader() (address string, known bool)
	// Changed is closed when another one leads, or nobody does.
	Changed() <-chan struct{}
	// Leading reports whether this process is the leader and ready to serve.
	Leading() bool
	// Abdicate gives the leadership up a moment after it returned, so that the answer gets out. backup and restore are
	// the URIs of the request, empty without; what the next leader could not do with them is an error, and changes
	// nothing.
	Abdicate(ctx context.Context, backup, restore string) error
}

// Logging reads and sets log levels (http-api.md 3.5).
type Logging interface {
	Levels() map[string]string
	SetLevel(logger, level string, back time.Duration) error
}

// Config is what the command line says about the API.
type Config struct {
	Definitions definitions.Config
	Chronos     chronos.Config
	Plan        deployments.Flags // for dry runs
	Offers      offers.Config     // of the machine, for explanations
	// DryRuns ask engines whether they would take a definition; those that cannot be asked are missing.
	DryRuns map[core.Engine]func(context.Context, core.RunSpec) error
	// OrphanRetention is how long volumes are kept that no instance explains, for GET /v2/volumes.
	OrphanRetention time.Duration
	HostPort        string      // own identity, host:port
	Engine          core.Engine // whose framework id and address /v2/info shows
	Scheme          string      // http or https; empty: http
	HTTPPort        int
	HTTPSPort       int
	NoCompression   bool
	AllowOrigins    []string // --access_control_allow_origin; nil: no CORS headers
	MaxConcurrent   int      // --http_max_concurrent_requests; 0: no bound
	MaxBody         int64    // bytes; 0: DefaultMaxBody
	MaxStreams      int      // of /v2/events at once; 0: 4096
	EventBacklog    int      // --event_stream_max_outstanding_messages; 0: 1024
	Version         string   // of the server, 1.11.x
	BuildRef        string
	ClusterName     string         // --cluster_name
	Secret          *regexp.Regexp // names of variables and labels whose values pages and commands hide
	Flags           map[string]any // values of the command line flags by name, for /v2/info and /config
	Exec            bool           // --task_exec: clients may run commands in tasks
	NoPrometheus    bool           // --disable_metrics_prometheus
}

// Deps are the parts the server talks to. Loop and Leadership are required.
type Deps struct {
	Loop       Loop
	Leadership Leadership
	Logging    Logging           // nil: /logging answers 501
	Metrics    *metrics.Registry // of the process; nil: one of its own
	// Engines are those of the present term; nil: there are none.
	Engines     func() map[core.Engine]inspect.Engine
	Standbys    func(context.Context) []string // host:port of the other servers; nil: not known
	Etcd        func() status.Etcd             // nil: not known
	MemoryLimit func() int                     // bytes that the process may use; nil: unlimited
	Log         *zap.Logger
	Now         func() time.Time
}

// Server is the HTTP API of one process. It serves as leader; a standby puts a Proxy in front of it.
type Server struct {
	cfg         Config
	definitions definitions.Config
	loop        Loop
	leader      Leadership
	logging     Logging
	log         *zap.Logger
	now         func() time.Time
	started     time.Time
	router      *router
	dialects    *router // of the APIs of jobs
	caches      *caches
	streams     *events.Hub
	inspectors  func() map[core.Engine]inspect.Engine
	agents      sync.Map // *agentCache by engine
	taskStreams streamSet
	stats       httpStats
	samples     samples
	standbys    func(context.Context) []string
	inflight    atomic.Int64
	handler     http.Handler
	ui          http.Handler

	translatedSpecs     compat.Cache
	removedRoutesLogged sync.Map // by error message; see unknownRoute

	etcd                     func() status.Etcd
	memoryLimit              func() int
	uploadMemory, workMemory *memoryPool // see requestMemory
}

// New makes a server. It starts no goroutine of its own.
func New(cfg Config, deps Deps) *Server {
	cfg.fill()
	s := &Server{cfg: cfg, definitions: cfg.Definitions, loop: deps.Loop, leader: deps.Leadership,
		logging: deps.Logging, log: deps.Log, now: deps.Now, standbys: deps.Standbys}
	s.stats.to = deps.Metrics
	if s.stats.to == nil {
		s.stats.to = metrics.New("")
	}
	if s.etcd = deps.Etcd; s.etcd == nil {
		s.etcd = func() status.Etcd { return status.Etcd{} }
	}
	if s.memoryLimit = deps.MemoryLimit; s.memoryLimit == nil {
		s.memoryLimit = func() int { return math.MaxInt }
	}
	s.uploadMemory = newMemoryPool(func() int { return s.memoryLimit() / uploadShare })
	s.workMemory = newMemoryPool(func() int { return s.memoryLimit() / workShare })
	s.setGauges()
	s.setStorageGauges()
	if s.log == nil {
		s.log = zap.NewNop()
	}
	if s.now == nil {
		s.now = time.Now
	}
	if s.inspectors = deps.Engines; s.inspectors == nil {
		s.inspectors = func() map[core.Engine]inspect.Engine { return nil }
	}
	s.started = s.now()
	s.router = newRouter(Routes())
	s.dialects = newRouter(dialectRoutes(cfg.Chronos))
	s.caches = newCaches()
	s.streams = events.NewHub(events.Config{MaxStreams: cfg.MaxStreams, Backlog: cfg.EventBacklog, Now: s.now})
	e := echo.New()
	e.HideBanner, e.HidePort = true, true
	e.HTTPErrorHandler = s.onError
	e.Use(s.middleware()...)
	e.Any("/*", s.dispatch)
	s.handler, s.ui = e, s.newUI()
	return s
}

func (c *Config) fill() {
	if c.Scheme == "" {
		c.Scheme = "http"
	}
	if c.MaxBody <= 0 {
		c.MaxBody = DefaultMaxBody
	}
}

// Handler serves the API.
func (s *Server) Handler() http.Handler { return s.handler }

// Close cuts all event streams; new ones are refused with 503.
func (s *Server) Close() {
	const reason = "server is shutting down"
	s.streams.Close(reason)
	s.taskStreams.cut(reason)
}

// EndTerm cuts all event streams because the leadership ended; clients find the new leader (http-api.md 11.1).
func (s *Server) EndTerm() { s.CutStreams("leadership ended") }

// CutStreams ends all event streams, logs and commands and tells them why; their clients come back.
func (s *Server) CutStreams(reason string) {
	s.streams.Cut(reason)
	s.taskStreams.cut(reason)
}
