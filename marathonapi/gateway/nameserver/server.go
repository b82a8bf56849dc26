// Package nameserver is the gateway's DNS server. It serves the names of Mesos-DNS and DC/OS from a routing table,
// forwards all other queries, and provides the HTTP API of Mesos-DNS.
package nameserver

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"

	"stadion/core/discovery"
	"stadion/marathonapi/routing"
)

// Config holds the settings of a Server.
type Config struct {
	// Addr is the address for UDP and TCP, such as "127.0.0.1:8053". With ":53" or "0.0.0.0:53", the server binds each
	// address of the machine separately. Addr may be empty.
	Addr string
	// LocalAddr is a further address, to which the machine's firewall redirects port 53 of the same IP address. It may be zero.
	LocalAddr netip.AddrPort
	// Domain is the zone of the Mesos-DNS names, in lower case and without a trailing dot. The default is "mesos".
	Domain string
	// TTL is the lifetime of the gateway's own records, in whole seconds. Zero tells clients not to cache them.
	TTL time.Duration
	// Resolvers lists the upstream servers for names that the gateway does not serve. Each entry is an IP address with
	// an optional port. If the list is empty, the servers follow the file ResolvConf. The gateway's own
	// addresses are always skipped. If no server remains, queries that would be forwarded get REFUSED.
	Resolvers  []string
	ResolvConf string // usually "/etc/resolv.conf"
	// MesosDNS lists the servers that resolve the names of other frameworks in the zone "mesos". The entries have the
	// same format as in Resolvers.
	MesosDNS []string
	// InCluster makes VIP names resolve to Kubernetes Services, and forwards queries for pods with any address.
	InCluster bool
	Version   string      // reported by /v1/version
	Log       *zap.Logger // may be nil
}

// Server is a DNS server. Until the first call of Update, it returns SERVFAIL for the gateway's names, so that clients
// try their next server. Its methods are safe for concurrent use.
type Server struct {
	config    Config
	ttl       uint32 // seconds
	log       *zap.Logger
	index     *index
	local     *listener // nil without Config.LocalAddr
	listAddrs func() ([]netip.Addr, error)

	resolvers         atomic.Pointer[forwarder] // nil if there are no such servers, like mesosDNS
	mesosDNS          *forwarder
	resolversHaveZone atomic.Bool // see detectMesosDNS
	testName          string      // a name that only this server resolves

	ctx        context.Context // canceled by Close
	cancel     context.CancelFunc
	background sync.WaitGroup
	updating   sync.Mutex

	responses [dns.RcodeBadVers + 1]atomic.Uint64 // by response code
	truncated atomic.Uint64

	mu           sync.Mutex // guards the following fields
	port         uint16
	listeners    map[netip.Addr]*listener
	bindFailures map[netip.Addr]error
}

// New opens the sockets and starts to serve queries. It fails if it cannot bind any address.
func New(config Config) (*Server, error) { return newServer(config, listInterfaceAddrs) }

func newServer(config Config, listMachineAddrs func() ([]netip.Addr, error)) (*Server, error) {
	if config.TTL < 0 || config.TTL > math.MaxInt32*time.Second || config.TTL%time.Second != 0 {
		return nil, fmt.Errorf("%s is not a valid DNS TTL; use a whole number of seconds that is not negative",
			config.TTL)
	}

	s := &Server{
		config:    config,
		ttl:       uint32(config.TTL / time.Second),
		log:       cmp.Or(config.Log, zap.NewNop()),
		index:     newIndex(mesosZone(cmp.Or(config.Domain, discovery.DefaultDomain)+"."), config.InCluster),
		listeners: map[netip.Addr]*listener{},
	}
	s.testName = "gateway-" + strings.ToLower(rand.Text()) + "." + s.index.zone.name()
	s.ctx, s.cancel = context.WithCancel(context.Background())
	if err := s.start(listMachineAddrs); err != nil {
		s.Close()
		return nil, err
	}
	if err := s.startLocalListener(); err != nil {
		s.Close()
		return nil, fmt.Errorf("serve DNS queries on %s for --vip_port: %w", config.LocalAddr, err)
	}

	if len(config.Resolvers) == 0 && config.ResolvConf != "" {
		s.background.Go(func() { s.repeat(resolvConfInterval, s.reloadResolvConf) })
	}
	if config.LocalAddr.IsValid() && s.mesosDNS == nil {
		s.background.Go(func() { s.repeat(mesosDNSInterval, s.detectMesosDNS) })
	}
	return s, nil
}

func (s *Server) startLocalListener() (err error) {
	if !s.config.LocalAddr.IsValid() {
		return nil
	}

	s.local, err = listen(s.config.LocalAddr)
	if err != nil {
		return err
	}
	return s.local.start(dns.HandlerFunc(s.serveDNS), s.log)
}

// start binds the sockets and starts serving. It selects the upstream servers after binding, so that it can exclude the
// server's own addresses.
func (s *Server) start(listMachineAddrs func() ([]netip.Addr, error)) error {
	if s.config.Addr == "" {
		return s.createForwarders()
	}

	host, port, err := parseListenAddr(s.config.Addr)
	if err != nil {
		return err
	}
	s.port = port
	s.listAddrs = func() ([]netip.Addr, error) {
		if host.IsValid() && !host.IsUnspecified() {
			return []netip.Addr{host}, nil
		}
		addrs, err := listMachineAddrs()
		return slices.DeleteFunc(addrs, func(addr netip.Addr) bool { return host.Is4() && !addr.Is4() }), err
	}

	if err := s.bindAddrs(); err != nil {
		return fmt.Errorf("listen for DNS queries on %s: %w", s.config.Addr, err)
	}
	if err := s.createForwarders(); err != nil {
		return err
	}
	if err := s.startListeners(); err != nil {
		return fmt.Errorf("serve DNS queries on %s: %w", s.config.Addr, err)
	}
	s.background.Go(s.followAddrs)
	return nil
}

func (s *Server) createForwarders() error {
	mesosDNS, err := parseServers(s.config.MesosDNS)
	if err != nil {
		return fmt.Errorf("--mesos_dns: %w", err)
	}
	if i := slices.IndexFunc(mesosDNS, s.isOwn); i >= 0 {
		return fmt.Errorf("--mesos_dns: %s is the gateway's own address; name the address of Mesos-DNS", mesosDNS[i])
	}
	s.mesosDNS = newForwarder(mesosDNS, s.log)

	resolvers, err := parseServers(s.config.Resolvers)
	if err != nil {
		return fmt.Errorf("--resolvers: %w", err)
	}
	if len(resolvers) == 0 && s.config.ResolvConf == "" {
		return nil
	}

	if len(resolvers) == 0 {
		resolvers, err = readResolvConf(s.config.ResolvConf)
	}
	s.resolvers.Store(newForwarder(slices.DeleteFunc(resolvers, s.isOwn), s.log))
	if s.resolvers.Load() == nil {
		s.log.Warn("No upstream DNS server is known, so queries for other names are refused; set --resolvers",
			zap.Error(err))
	}
	return nil
}

// Update replaces the routing table from which queries are answered. It rebuilds only the records of the apps that
// changed.
func (s *Server) Update(table *routing.Table) {
	s.updating.Lock()
	defer s.updating.Unlock()
	s.index.update(table)
}

// Addrs returns the addresses on which the server listens, in ascending order.
func (s *Server) Addrs() []netip.AddrPort {
	s.mu.Lock()
	defer s.mu.Unlock()
	var addrs []netip.AddrPort
	for addr := range s.listeners {
		addrs = append(addrs, netip.AddrPortFrom(addr, s.port))
	}
	slices.SortFunc(addrs, netip.AddrPort.Compare)
	return addrs
}

// Close aborts forwarded queries, closes the sockets, and waits for the server's goroutines.
func (s *Server) Close() {
	s.cancel()
	s.background.Wait()
	if s.local != nil {
		s.local.close()
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.listeners {
		l.close()
	}
	clear(s.listeners)
}

// Stats holds the counters of a Server since it started. Packets that cannot be parsed are not counted.
type Stats struct {
	Responses       map[string]uint64 // by response code, such as "NOERROR"
	Truncated       uint64            // responses from which records were omitted
	CacheHits       uint64            // queries for external names that were answered from the cache
	CacheMisses     uint64
	ForwardFailures uint64 // cache misses that failed because no server responded or too many queries were waiting
	CacheBytes      int    // current size
}

// Stats returns the current counters.
func (s *Server) Stats() Stats {
	stats := Stats{Responses: map[string]uint64{}, Truncated: s.truncated.Load()}
	for rcode := range s.responses {
		name := dns.RcodeToString[rcode]
		count := s.responses[rcode].Load()
		if rcode == dns.RcodeBadVers {
			name = "BADVERS" // the library calls this code BADSIG, which is its meaning in TSIG records
		}
		if count > 0 {
			stats.Responses[cmp.Or(name, "OTHER")] += count
		}
	}

	for _, f := range []*forwarder{s.resolvers.Load(), s.mesosDNS} {
		if f != nil {
			stats.CacheHits += f.hits.Load()
			stats.CacheMisses += f.misses.Load()
			stats.ForwardFailures += f.failures.Load()
			stats.CacheBytes += f.cache.size()
		}
	}
	return stats
}

func (s *Server) countResponse(response *dns.Msg) {
	s.responses[response.Rcode].Add(1)
	if response.Truncated {
		s.truncated.Add(1)
	}
}
