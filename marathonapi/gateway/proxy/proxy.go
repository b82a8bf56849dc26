package proxy

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/marathonapi/routing"
)

// Config holds the settings of a Proxy.
type Config struct {
	// HTTP, HTTPS and AppID are the addresses of the shared ports, as host:port. An empty address disables the port.
	HTTP, HTTPS, AppID string
	// AcceptProxy requires a PROXY protocol header on every connection to the HTTP and HTTPS ports.
	AcceptProxy bool
	// ServesPort selects the service ports that the proxy opens. If it is nil, the proxy opens none.
	ServesPort func(routing.ServicePort) bool
	// VIPs makes the proxy listen on the addresses of VIPs.
	VIPs bool
	// VIPPort is the port to which the machine's firewall redirects all TCP connections to VIPNetwork, without changing their
	// address. If it is 0, the proxy listens on the ports of the VIPs.
	VIPPort    uint16
	VIPNetwork netip.Prefix
	// ReservedPorts holds the ports of other programs on this machine. No service port or VIP may use them, because the proxy
	// would otherwise take such a port while its program restarts.
	ReservedPorts map[uint16]bool

	// CertPaths lists PEM files or directories of PEM files. Each file holds a certificate chain and its key. CertPEM
	// is the content of one more such file. If both fields are empty, the proxy generates a self-signed certificate.
	CertPaths []string
	CertPEM   []byte
	// CertDir is the only directory from which labels may select certificates.
	CertDir string

	// TrustedProxies lists the networks from which X-Forwarded headers and PROXY protocol headers are accepted.
	TrustedProxies []netip.Prefix
	// HasDefaultProxies is set if the operator has not chosen the TrustedProxies. They then cannot change a restricted host's path.
	HasDefaultProxies bool
	// HasLocalNetworks lets the clients in private networks use the routes that are otherwise limited to loopback clients.
	HasLocalNetworks bool
	// ChecksForwardedClient makes a list of allowed networks apply to the client behind trusted proxies as well as to the peer.
	ChecksForwardedClient bool
	// ResponseTimeout is how long the proxy waits for the next data from a target. Zero means 60 seconds.
	ResponseTimeout time.Duration
	// MaxConnections limits the client connections of all TCP ports together. Zero means 50,000.
	MaxConnections int
	// ShutdownDelay is how long Shutdown keeps accepting connections after Ready has started to fail.
	ShutdownDelay time.Duration

	// AccessLog receives one line of JSON for each request and TCP connection. It may be nil.
	AccessLog io.Writer
	// Logger may be nil.
	Logger *zap.Logger
}

// limits holds the fixed timeouts and limits. Tests lower them.
type limits struct {
	headerTimeout, clientTimeout, tunnelTimeout, udpTimeout time.Duration
	minBackoff, maxBackoff, unreachableInterval             time.Duration
	probeSpacing, maintenanceInterval                       time.Duration

	retryPause, retryPeriod time.Duration // see backend.connect

	requestsPerApp      int64
	abandonedPerBackend int64 // beyond this number, an abandoned request is canceled unless it may still change something
	overflowConnections int   // connections beyond Config.MaxConnections that are accepted in order to return 503
	udpSessionsPerPort  int
}

var defaultLimits = limits{
	headerTimeout:       15 * time.Second,
	clientTimeout:       30 * time.Second,
	tunnelTimeout:       time.Hour,
	udpTimeout:          time.Minute,
	minBackoff:          time.Second,
	maxBackoff:          30 * time.Second,
	unreachableInterval: 2 * time.Second,
	probeSpacing:        2 * time.Millisecond,
	maintenanceInterval: 10 * time.Second,
	retryPause:          time.Second,
	retryPeriod:         12 * time.Second,
	requestsPerApp:      10_000,
	abandonedPerBackend: 1000,
	overflowConnections: 1000,
	udpSessionsPerPort:  10_000,
}

const (
	// maxHeaderBytes results in an effective limit of 128 KiB, because net/http adds 4 KiB to the configured value.
	maxHeaderBytes = 124 << 10
	// closeNoticePeriod is how long responses carry "Connection: close" before a shutdown closes idle connections.
	closeNoticePeriod = time.Second
)

// Proxy forwards traffic according to the latest routing table. Its methods are safe for concurrent use.
type Proxy struct {
	config Config
	limits limits
	log    *zap.Logger

	ctx  context.Context // canceled when the shutdown is complete
	stop context.CancelFunc

	snapshot     atomic.Pointer[snapshot] // nil before the first Update
	shuttingDown atomic.Bool              // Shutdown has been called
	closing      atomic.Bool              // the shutdown delay has passed

	server             *http.Server
	httpConns          *connQueue
	forwarder          *httputil.ReverseProxy
	connections        connectionSet
	certificates       *certificateStore
	tlsEvidence        tlsEvidence
	coverage           coverageCache
	httpTLS, streamTLS *tls.Config
	accessLog          *accessLog // nil if disabled
	passwordCheckSlots chan struct{}
	unrouted           counters // responses to requests that reached no backend
	sharedPorts        []*frontend
	activity           activityLog
	unreachableTargets atomic.Int64 // see probeRound

	socketsMu     sync.Mutex // guards the following fields and serializes Update
	sockets       map[endpoint]*socket
	listenFailure map[endpoint]error
	draining      map[*target]core.InstanceID // see DrainingInstances
}

// New validates the configuration and loads the certificates. The proxy starts to listen at the first Update.
func New(config Config) (*Proxy, error) { return newWithLimits(config, defaultLimits) }

func newWithLimits(config Config, limits limits) (*Proxy, error) {
	config.ResponseTimeout = cmp.Or(config.ResponseTimeout, time.Minute)
	config.MaxConnections = cmp.Or(config.MaxConnections, 50_000)

	p := &Proxy{
		config:             config,
		limits:             limits,
		log:                cmp.Or(config.Logger, zap.NewNop()),
		sockets:            map[endpoint]*socket{},
		draining:           map[*target]core.InstanceID{},
		passwordCheckSlots: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2)),
		httpConns:          newConnQueue(),
	}

	var err error
	p.sharedPorts, err = sharedFrontends(config)
	if err != nil {
		return nil, err
	}
	p.certificates, err = newCertificateStore(config)
	if err != nil {
		return nil, err
	}

	// Log the errors of net/http at debug level. Clients can trigger most of them, such as failed handshakes, and could
	// otherwise flood the log.
	errorLog, err := zap.NewStdLogAt(p.log, zap.DebugLevel)
	if err != nil {
		return nil, fmt.Errorf("create the proxy's logger: %w", err)
	}

	p.httpTLS = p.newTLSConfig("h2", "http/1.1", "http/1.0")
	p.streamTLS = p.newTLSConfig()
	p.streamTLS.GetConfigForClient = p.chooseStreamProtocol
	p.forwarder = newForwarder(errorLog)
	p.server = &http.Server{
		Handler:           http.HandlerFunc(p.serveHTTP),
		ReadHeaderTimeout: limits.headerTimeout,
		IdleTimeout:       limits.clientTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		ConnContext:       withClientConn,
		ErrorLog:          errorLog,
		Protocols:         new(http.Protocols),
		HTTP2:             &http.HTTP2Config{WriteByteTimeout: limits.clientTimeout},
	}
	p.server.Protocols.SetHTTP1(true)
	p.server.Protocols.SetHTTP2(true)
	p.server.Protocols.SetUnencryptedHTTP2(true)

	if config.AccessLog != nil {
		p.accessLog = newAccessLog(config.AccessLog)
	}

	p.ctx, p.stop = context.WithCancel(context.Background())
	go func() { _ = p.server.Serve(p.httpConns) }()
	go p.maintain()
	return p, nil
}

// Update makes the proxy serve table, and opens and closes ports accordingly. Running requests are not affected.
func (p *Proxy) Update(table *routing.Table) {
	p.socketsMu.Lock()
	defer p.socketsMu.Unlock()
	if p.closing.Load() {
		return
	}

	previous := p.snapshot.Load()
	if previous != nil && previous.hasSameRoutes(table) {
		p.updateTargets(table, previous)
		return
	}

	next := p.buildSnapshot(table, previous)
	p.certificates.setLabelFiles(next.certFiles)
	p.snapshot.Store(next)
	p.reconcileSockets(false)
}

// updateTargets switches to a table that has the routes of the previous snapshot. The caller holds socketsMu.
func (p *Proxy) updateTargets(table *routing.Table, previous *snapshot) {
	affectsPorts := false
	for _, spec := range table.ChangedBackends(previous.table) {
		b := previous.backends[spec.Name]
		if b == nil {
			continue
		}

		old := b.pool.Load()
		b.update(spec, old.appLoad, old.isUDP)
		affectsPorts = affectsPorts || old.hasTargets() != b.pool.Load().hasTargets()
	}

	next := *previous
	next.table = table
	p.snapshot.Store(&next)
	if affectsPorts {
		p.reconcileSockets(false)
	}
}

// maintain periodically retries ports that could not be opened, reloads certificates and computes rates.
func (p *Proxy) maintain() {
	ticker := time.NewTicker(p.limits.maintenanceInterval)
	defer ticker.Stop()
	for {
		select {
		case <-p.ctx.Done():
			return
		case <-ticker.C:
		}

		p.socketsMu.Lock()
		if p.snapshot.Load() != nil && !p.closing.Load() {
			p.reconcileSockets(true)
		}
		p.socketsMu.Unlock()

		p.certificates.reload()
		p.sampleRates()
	}
}

// ReloadCertificates reads the certificate files that have changed, without waiting for the periodic check.
func (p *Proxy) ReloadCertificates() { p.certificates.reload() }

// Ready returns nil if a load balancer should send traffic to the proxy. Otherwise, it returns an error with the
// reason.
func (p *Proxy) Ready() error {
	if p.shuttingDown.Load() {
		return errors.New("the gateway is shutting down")
	}

	p.socketsMu.Lock()
	defer p.socketsMu.Unlock()
	if p.snapshot.Load() == nil {
		return errors.New("the gateway has not read the list of apps yet")
	}
	for _, f := range p.sharedPorts {
		if err := p.listenFailure[f.endpoint]; err != nil && f.kind != KindAppID {
			return err
		}
	}
	return nil
}

// Addr returns the address of the shared port KindHTTP, KindHTTPS or KindAppID, or nil if that port is not open.
func (p *Proxy) Addr(kind Kind) net.Addr {
	p.socketsMu.Lock()
	defer p.socketsMu.Unlock()
	for _, f := range p.sharedPorts {
		if s := p.sockets[f.endpoint]; s != nil && f.kind == kind {
			return s.addr
		}
	}
	return nil
}

// Problems lists the ports that could not be opened, the certificates and passwords that cannot be used, and the hosts whose
// certificate clients reject. The list is sorted by app. The App field is empty for a problem with the gateway's own configuration.
func (p *Proxy) Problems() []routing.Problem {
	s := p.snapshot.Load()
	if s == nil {
		return nil
	}

	problems := slices.Concat(s.problems, p.certificates.problems(), p.coverageProblems(s, time.Now()), p.portProblems(s))
	slices.SortFunc(problems, func(a, b routing.Problem) int {
		return cmp.Or(cmp.Compare(a.App, b.App), cmp.Compare(a.Message, b.Message))
	})
	return slices.Compact(problems)
}

// portProblems returns a problem for each port that could not be opened.
func (p *Proxy) portProblems(s *snapshot) (problems []routing.Problem) {
	p.socketsMu.Lock()
	failures := p.listenFailure // The map is replaced and never modified.
	p.socketsMu.Unlock()
	if len(failures) == 0 {
		return nil
	}

	hasRoute := map[string]bool{}
	for _, route := range slices.Concat(s.table.Routes, s.table.Passthroughs) {
		hasRoute[route.Backend.Name] = true
	}

	for _, f := range s.frontends {
		err := failures[s.socketFor(f.endpoint)]
		if err == nil || !f.shouldListen() {
			continue
		}

		problem := routing.Problem{
			App:     f.app,
			Message: fmt.Sprintf("Cannot open the port: %v. %s The gateway keeps trying.", err, listenRemedy(err)),
		}

		// Most apps with a host never use their service port, and few clusters use --appid.
		isOnlyEntrance := f.backend != nil && !hasRoute[f.backend.pool.Load().Name]
		if isOnlyEntrance || f.kind == KindHTTP || f.kind == KindHTTPS {
			problem.Impact = routing.NeedsOperator
		}
		problems = append(problems, problem)
	}
	return problems
}

// Shutdown stops the proxy gracefully. It first makes Ready fail and waits for Config.ShutdownDelay. It then closes the
// ports and waits for the running requests and connections. If ctx expires first, Shutdown closes the remaining
// connections and returns the context's error.
func (p *Proxy) Shutdown(ctx context.Context) error {
	p.shuttingDown.Store(true)
	ctxtime.Sleep(ctx, p.config.ShutdownDelay)

	// The tasks of this machine have no other gateway, so their VIPs stay open during the drain.
	p.closing.Store(true)
	p.closeSockets(func(e endpoint) bool { return !p.config.isRedirected(e) })

	// Closing a keep-alive connection just as the client sends a request would lose that request. Wait briefly, so that
	// active clients see "Connection: close" and disconnect on their own.
	notice, cancel := context.WithTimeout(ctx, closeNoticePeriod)
	_ = p.connections.waitUntilEmpty(notice)
	cancel()

	_ = p.server.Shutdown(ctx) // If ctx has expired, waitUntilEmpty returns the error.
	err := p.connections.waitUntilEmpty(ctx)
	p.closeSockets(p.config.isRedirected)
	p.connections.closeAll()
	p.stop()
	p.accessLog.close(ctx)
	return err
}

func containsAddr(networks []netip.Prefix, addr netip.Addr) bool {
	return slices.ContainsFunc(networks, func(network netip.Prefix) bool { return network.Contains(addr) })
}

func (p *Proxy) isTrusted(addr netip.Addr) bool { return containsAddr(p.config.TrustedProxies, addr) }
