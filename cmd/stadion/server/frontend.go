package server

import (
	"net/http"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/leader/election"
	"stadion/leader/taskfiles"
	"stadion/marathonapi/auth"
	"stadion/marathonapi/controllers/notify"
	"stadion/marathonapi/handlers"
	"stadion/marathonapi/handlers/forward"
	"stadion/marathonapi/jobs/chronos"
	"stadion/marathonapi/metrics"
	"stadion/marathonapi/sso"
	"stadion/marathonapi/status/charts"
	"stadion/marathonapi/types"
)

// frontend handles HTTP requests. It serves the API while this server is the leader, and forwards requests to the
// leader otherwise.
type frontend struct {
	waitReason atomic.Pointer[string] // nil unless the installation waits for another one

	current  *currentTerm
	api      *handlers.Server
	standby  *forward.Handler
	tokens   *auth.TokenService
	sso      *sso.Service // nil without single sign-on
	notifier *notify.Notifier
	metrics  *metrics.Registry
	log      *zap.Logger
	health   *healthCheck
	files    *taskfiles.Server
	marathon *marathonAddress

	autoscaling autoscaling
	archive     *reloadable[*charts.Archive]

	memoryLimit func() int // in bytes
}

func newFrontend(o Options, identity string, l *Listeners, e *election.Election, a *accessControl, health *healthCheck) *frontend {
	f := &frontend{metrics: metrics.New(o.Metrics.Prefix, nonMesosEngineNames(o.Engines)...), log: o.Log, health: health}
	f.notifier = notify.New(o.Notifications, func(err error) {
		o.Log.Warn("cannot deliver a job notification; dropping it", zap.Error(err))
	})
	f.files = newFileServer(o, l)
	f.marathon = newMarathonAddress(o.Hostname, l)
	f.memoryLimit = newMemoryLimit()
	f.current = newCurrentTerm(identity, e, f.metrics)
	f.tokens = f.newTokenService(o.Access, a)

	f.metrics.SetGauge("debug.root-group.updates.active.gauge",
		func() float64 { return float64(f.current.inFlight.Load()) })
	f.metrics.SetGauge("stadion.files.refused.gauge", func() float64 { return float64(health.invalidFiles.Load()) })

	o.API.HostPort = identity
	o.API.Scheme = l.scheme
	o.API.SecretPattern = o.Access.AuditMask
	f.api = handlers.New(o.API, handlers.Deps{
		Loop:             f.current,
		Leadership:       f.current,
		Standbys:         e.Standbys,
		Tokens:           f.tokens,
		Secrets:          clusterSecrets{Secrets: o.Secrets, health: health},
		Engines:          f.current.engines,
		Etcd:             f.current.etcdStatus,
		MemoryLimit:      f.memoryLimit,
		Usage:            f.current.usageSource,
		Archive:          func() *charts.Archive { return f.archive.get() },
		Logging:          &logLevel{level: o.LogLevel},
		Log:              o.Log,
		Metrics:          f.metrics,
		Backups:          f.current,
		Capacity:         f.current,
		Autoscaler:       &f.autoscaling,
		Installation:     health.check,
		LastInstallation: health.lastResult,
		RevertObstacles:  f.revertObstacles,
		RevertLeftovers:  f.revertLeftovers,
		ProbeProblem:     health.unreachedAgentsProblem,
		AlertProblems:    f.current.alertProblems,
	})

	// A request for a stream is authorized only once, when the stream is opened. Close all streams when users or
	// permissions change, so that their clients must reconnect and be authorized again.
	a.users.onReload = func() { f.api.CloseStreams("the users have changed") }
	a.permissions.onReload = func() { f.api.CloseStreams("the permissions have changed") }

	o.Proxy.Self = identity
	o.Proxy.Scheme = l.scheme
	o.Proxy.SchemeOf = e.SchemeOf
	o.Proxy.TLS = l.leaderTLS
	o.Proxy.Log = o.Log
	f.standby = forward.New(o.Proxy, f.current, http.HandlerFunc(f.serveAPI))
	f.sso = a.newSSOService(f)
	return f
}

// ServeHTTP serves a request as the leader or passes it to the standby proxy.
func (f *frontend) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if leading := f.current.term.Load(); leading != nil {
		if types.IsRead(r.Method, r.URL.Path) || r.Method == http.MethodHead {
			leading.fresh.setStaleHeaders(w.Header())
		}
		f.serveAPI(w, r)
		return
	}
	f.standby.ServeHTTP(w, r)
}

// serveAPI serves a request on this server. A WebSocket ends with the term, even if it opens during the handover. An agent would
// otherwise keep following the term's final state. Other requests may finish until the listeners stop.
func (f *frontend) serveAPI(w http.ResponseWriter, r *http.Request) {
	if t := f.current.latest.Load(); t != nil && auth.IsWebSocket(r) {
		ctx, release := t.scope.bind(r.Context())
		defer release()
		r = r.WithContext(ctx)
	}
	f.api.Handler().ServeHTTP(w, f.marathon.withLeaderAlias(r))
}

// startLeading starts serving the API as the leader and registers the gauges of the term.
func (f *frontend) startLeading(t *term) {
	since := time.Now()
	f.current.begin(t)

	gauges := map[string]func() float64{
		"leadership.duration.gauge.seconds": func() float64 {
			if f.current.term.Load() != t {
				return 0
			}
			return time.Since(since).Seconds()
		},
		"stadion.store.unavailable.gauge": func() float64 {
			if t.loop.StoreError() != nil {
				return 1
			}
			return 0
		},
		"stadion.snapshot.age.gauge.seconds":       func() float64 { return t.loop.Lag().Seconds() },
		"stadion.loop.max-iteration.gauge.seconds": func() float64 { return t.loop.MaxIteration().Seconds() },
		"stadion.inbox.commands.gauge": func() float64 {
			commands, _ := t.loop.QueueDepths()
			return float64(commands)
		},
		"stadion.inbox.events.gauge": func() float64 {
			_, events := t.loop.QueueDepths()
			return float64(events)
		},
	}

	for name, value := range gauges {
		f.metrics.SetGauge(name, value)
	}
}

// stopLeading stops serving the API as the leader and closes all streams.
func (f *frontend) stopLeading() {
	f.current.end()
	f.api.EndTerm()
}

// Publish passes the events of a batch to the event streams, the metrics, the debug log and the job notifier.
func (f *frontend) Publish(term int64, seq uint64, events []core.Event) {
	start := time.Now()
	f.api.Publish(term, seq, events)
	meter{registry: f.metrics}.recordPublished(events, time.Since(start))
	debugLog{f.log}.logPublished(events)
	chronos.NotifyOwners(f.notifier, events)
}
