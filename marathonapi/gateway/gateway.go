package gateway

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"stadion/core"
	"stadion/core/ctxtime"
	"stadion/core/privatenet"
	"stadion/marathonapi/gateway/admin"
	"stadion/marathonapi/gateway/nameserver"
	"stadion/marathonapi/gateway/proxy"
	"stadion/marathonapi/gateway/traefik"
	"stadion/marathonapi/gateway/watch"
	"stadion/marathonapi/routing"
)

// The timeouts of the gateway's own HTTP listeners.
const (
	requestTimeout = 15 * time.Second
	writeTimeout   = time.Minute
)

const startupPollInterval = 50 * time.Millisecond

// Gateway is a running gateway. Its methods are safe for concurrent use.
type Gateway struct {
	config  Config
	log     *zap.Logger
	watcher *watch.Watcher
	proxy   *proxy.Proxy
	dns     *nameserver.Server // nil if an embedded gateway cannot open its port
	traefik *traefik.Provider  // nil without --traefik_provider
	table   atomic.Pointer[routing.Table]
	closers []io.Closer

	reach     reachability
	partition partition
	problems  problemTracker
	hasTable  chan struct{} // closed once table is set

	names atomic.Pointer[core.AgentNames] // nil unless the gateway is an agent's
}

// New creates a gateway and opens the listeners that do not depend on the routing table. The caller must call Run,
// which closes the listeners before it returns.
func New(config Config, log *zap.Logger) (*Gateway, error) {
	g := &Gateway{config: config, log: log, reach: reachability{log: log}, partition: partition{log: log}, hasTable: make(chan struct{})}
	g.problems.log = log
	g.watcher = watch.New(watch.Config{
		Client:    config.Client,
		Routing:   config.Routing,
		StateDir:  config.StateDir,
		InCluster: config.DNS.InCluster,
		Publish:   g.update,
		Log:       log,
		Member:    g.newMember(),
		Agent:     g.newAgent(),
	})

	if err := g.open(); err != nil {
		g.close(0)
		return nil, err
	}
	return g, nil
}

func (g *Gateway) open() (err error) {
	c := &g.config
	c.Proxy.Logger = g.log
	c.DNS.Log = g.log

	// An embedded gateway listens on loopback unless its user wants more, as in a container, whose host has a private address.
	c.Proxy.HasLocalNetworks = c.IsEmbedded

	c.Proxy.AccessLog, err = g.openAccessLog()
	if err != nil {
		return err
	}
	g.proxy, err = proxy.New(c.Proxy)
	if err != nil {
		return err
	}

	g.dns, err = nameserver.New(c.DNS)
	if err != nil {
		if err := g.listenError("dns", err); err != nil {
			return err
		}
	} else if err := g.serve("dns_http", c.DNSHTTPAddr, forPrivateClients("dns_http", c.DNSHTTPAddr, g.dns.Handler())); err != nil {
		return err
	}

	if c.TraefikAddr != "" {
		g.traefik = traefik.NewProvider(c.Traefik)
		provider := forPrivateClients("traefik_provider", c.TraefikAddr, g.traefik)
		if err := g.serve("traefik_provider", c.TraefikAddr, provider); err != nil {
			return err
		}
	}
	return g.serve("admin", c.AdminAddr, g.adminSources().Handler())
}

// adminSources returns the components that the admin port reports on.
func (g *Gateway) adminSources() admin.Sources {
	sources := admin.Sources{Proxy: g.proxy, Watcher: g.watcher, StatusAs: g.config.Client.StatusAs}

	// An embedded gateway shares its machine with the tasks, and an agent has no load balancer that could avoid it.
	if !g.config.IsEmbedded && !g.config.isAgentOnly() {
		sources.Proxy = probedProxy{g.proxy, g}
	}
	if g.dns != nil {
		sources.DNS = g.dns
	}
	if g.traefik != nil {
		sources.TraefikProblems = g.traefik.Problems
	}
	return sources
}

// Table returns the current routing table, or nil before the gateway has read the apps.
func (g *Gateway) Table() *routing.Table { return g.table.Load() }

// DNSAddr returns an address on which the gateway serves DNS, or false if there is none.
func (g *Gateway) DNSAddr() (netip.AddrPort, bool) {
	if g.dns == nil {
		return netip.AddrPort{}, false
	}
	addrs := g.dns.Addrs()
	if len(addrs) == 0 {
		return netip.AddrPort{}, false
	}
	return addrs[0], true
}

func (g *Gateway) openAccessLog() (io.Writer, error) {
	switch g.config.AccessLog {
	case "":
		return nil, nil
	case "-":
		return os.Stdout, nil
	}

	file, err := os.OpenFile(g.config.AccessLog, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o640)
	if err != nil {
		return nil, fmt.Errorf("open --access_log: %w", err)
	}
	g.closers = append(g.closers, file)
	return file, nil
}

// serve starts an HTTP server on address, unless address is empty. The flag name is used in error messages.
func (g *Gateway) serve(flag, address string, handler http.Handler) error {
	if address == "" {
		return nil
	}

	listener, err := net.Listen("tcp", address)
	if err != nil {
		return g.listenError(flag, err)
	}

	server := &http.Server{Handler: handler, ReadTimeout: requestTimeout, WriteTimeout: writeTimeout}
	g.closers = append(g.closers, server, listener)
	go func() {
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			g.log.Error("listener failed", zap.String("flag", flag), zap.Error(err))
		}
	}()
	return nil
}

// forPrivateClients makes the handler of an internal listener reject public clients, unless the listener's address is a public one.
func forPrivateClients(flag, address string, handler http.Handler) http.Handler {
	if own, err := netip.ParseAddrPort(address); err == nil && !own.Addr().IsUnspecified() && !privatenet.Contains(own.Addr()) {
		return handler
	}

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !privatenet.ContainsPeer(r) || !privatenet.ContainsForwarded(r.Header) {
			http.Error(w, "This endpoint is available only to clients in private networks, unless --"+flag+" names a public address.",
				http.StatusForbidden)
			return
		}
		handler.ServeHTTP(w, r)
	})
}

// listenError returns the error to report when a listener cannot be opened. In an embedded gateway, it logs a warning
// and returns nil.
func (g *Gateway) listenError(flag string, err error) error {
	if g.config.IsEmbedded {
		g.log.Warn("cannot open a listener of the gateway", zap.String("flag", "--gateway_"+flag), zap.Error(err))
		return nil
	}
	return fmt.Errorf("cannot listen on --%s: %w; choose another address, or disable it with --%[1]s ''", flag, err)
}

// Run serves until ctx is canceled, and then drains the proxy's connections. Routes and DNS records continue to be
// updated during the drain.
func (g *Gateway) Run(ctx context.Context) {
	// An embedded gateway starts and stops together with its server, so it needs no updates during the drain.
	if g.config.IsEmbedded {
		defer g.close(g.config.DrainTimeout)
		if g.waitForServer(ctx) {
			go g.watchProblems(ctx)
			g.watcher.Run(ctx)
		}
		return
	}

	watchCtx, stopWatching := context.WithCancel(context.WithoutCancel(ctx))
	defer stopWatching()

	if g.config.isAgent() {
		g.setNamesProblem("it has no routes yet")
		go g.testNames(ctx)
	}
	if g.config.isAgentOnly() {
		keepHeapSmall()
	} else {
		go tuneGarbageCollector(watchCtx)
		go g.probeTasks(watchCtx)
		go g.probePartition(watchCtx)
		go g.watchProblems(ctx)
	}
	if g.traefik != nil {
		go g.traefik.Run(watchCtx)
	}

	go func() {
		<-ctx.Done()
		g.close(g.config.DrainTimeout)
		stopWatching()
	}()
	g.watcher.Run(watchCtx)
}

// Leave declares that the gateway will not be restarted. Call it before canceling the context of Run.
func (g *Gateway) Leave() { g.watcher.Leave() }

// waitForServer waits until the server has become the leader. It returns false if ctx is canceled first.
func (g *Gateway) waitForServer(ctx context.Context) bool {
	for {
		if info, err := g.config.Client.Info(ctx); err == nil && info.Elected {
			return true
		}
		if !ctxtime.Sleep(ctx, startupPollInterval) {
			return false
		}
	}
}

func (g *Gateway) close(drainTimeout time.Duration) {
	if g.proxy != nil {
		ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
		defer cancel()
		if err := g.proxy.Shutdown(ctx); err != nil && drainTimeout > 0 {
			g.log.Warn("closed the connections that were still open after --drain_timeout")
		}
	}

	if g.dns != nil {
		g.dns.Close()
	}
	for _, closer := range g.closers {
		_ = closer.Close()
	}
}

// update passes a new table to all components, and logs the problems that are new.
func (g *Gateway) update(table *routing.Table) {
	g.proxy.Update(table)
	if g.dns != nil {
		g.dns.Update(table)
	}
	if g.traefik != nil {
		g.traefik.Update(table)
	}

	previous := g.table.Swap(table)
	if previous == nil {
		close(g.hasTable)
		previous = &routing.Table{}
		g.log.Info("gateway is serving", zap.Int("apps", len(table.Apps)), zap.Int("routes", len(table.Routes)),
			zap.String("http", g.config.Proxy.HTTP), zap.String("dns", g.config.DNS.Addr))
	}

	if slices.Equal(table.Problems, previous.Problems) {
		return
	}
	isLogged := make(map[routing.Problem]bool)
	for _, p := range previous.Problems {
		isLogged[p] = true
	}

	for _, p := range table.Problems {
		if !p.IsNote && !isLogged[p] {
			g.log.Warn("routing problem", zap.String("app", string(p.App)), zap.String("label", p.Label),
				zap.String("problem", p.Message))
		}
	}
}

// Refresh makes the gateway read the list of apps again.
func (g *Gateway) Refresh() { g.watcher.Refresh() }

// AppURL returns an app's HTTP URL under --domain, or "" if the gateway has no such route for the app.
func (g *Gateway) AppURL(id core.PathID) string {
	table := g.table.Load()
	addr, isOpen := g.proxy.Addr(proxy.KindHTTP).(*net.TCPAddr)
	if table == nil || !isOpen {
		return ""
	}

	for _, route := range table.Routes {
		isInDomain := strings.HasSuffix(route.Host, "."+g.config.Routing.Domain) && route.Host[0] != '*'
		if route.Backend.App == id && isInDomain {
			return "http://" + strings.TrimSuffix(route.Host+":"+strconv.Itoa(addr.Port), ":80") + route.Path
		}
	}
	return ""
}
