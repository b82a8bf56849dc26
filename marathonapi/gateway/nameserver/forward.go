package nameserver

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"
	"golang.org/x/sync/singleflight"
)

const (
	// upstreamTimeout is the timeout of one upstream query. Stub resolvers wait 5 s for a response, and this timeout
	// leaves enough of that time to try a second server.
	upstreamTimeout = 2 * time.Second
	// After a server has failed to respond, its timeout is divided by silentDivisor for silentPeriod. The server keeps
	// its place in the order, because the next server may not know the same names.
	silentDivisor = 8
	silentPeriod  = 10 * time.Second
	// maxPendingForwards limits the queries that wait for one set of upstream servers. Further queries get SERVFAIL.
	maxPendingForwards = 1024
)

// forwarder sends queries to a list of upstream servers and caches the responses.
type forwarder struct {
	servers []netip.AddrPort
	timeout time.Duration
	cache   *cache
	log     *zap.Logger

	pending   chan struct{} // holds one value for each waiting query
	flights   singleflight.Group
	silentAt  []atomic.Pointer[time.Time] // by server, when it last failed to respond; nil after a response
	isFailing atomic.Bool

	hits, misses, failures atomic.Uint64
}

// newForwarder returns nil if there are no servers.
func newForwarder(servers []netip.AddrPort, log *zap.Logger) *forwarder {
	if len(servers) == 0 {
		return nil
	}
	return &forwarder{
		servers:  servers,
		timeout:  upstreamTimeout,
		cache:    newCache(maxCacheBytes),
		log:      log,
		pending:  make(chan struct{}, maxPendingForwards),
		silentAt: make([]atomic.Pointer[time.Time], len(servers)),
	}
}

// forward resolves q from the cache or an upstream server. The caller may modify the response, which has no OPT record.
// The response code is SERVFAIL if no server responded. Concurrent identical queries share one upstream query, which is
// aborted if ctx is canceled.
func (f *forwarder) forward(ctx context.Context, q query) *dns.Msg {
	originalName := q.Name
	q.Name = strings.ToLower(q.Name)

	response := f.cache.get(q, time.Now())
	if response != nil {
		f.hits.Add(1)
	} else {
		f.misses.Add(1)
		response = f.fetch(ctx, q)
		if response == nil {
			f.failures.Add(1)
			return newResponse(dns.RcodeServerFailure)
		}
	}

	for _, record := range response.Answer {
		if strings.EqualFold(record.Header().Name, originalName) {
			record.Header().Name = originalName
		}
	}
	return response
}

// fetch queries the upstream servers and caches the response. It returns nil if no server responded or too many queries
// are waiting.
func (f *forwarder) fetch(ctx context.Context, q query) *dns.Msg {
	select {
	case f.pending <- struct{}{}:
		defer func() { <-f.pending }()
	default:
		return nil
	}

	key := fmt.Sprint(q.Qtype, q.Qclass, q.dnssecOK, q.checkingDisabled, " ", q.Name)
	shared, err, _ := f.flights.Do(key, func() (any, error) {
		response, err := f.queryServers(ctx, q)
		wasFailing := f.isFailing.Swap(err != nil)
		if err != nil {
			if !wasFailing && ctx.Err() == nil {
				f.log.Warn("No upstream DNS server responded", zap.Error(err))
			}
			return nil, err
		}

		response.Authoritative = false
		response.Compress = true
		response.Extra = slices.DeleteFunc(response.Extra, func(record dns.RR) bool {
			return record.Header().Rrtype == dns.TypeOPT || record.Header().Rrtype == dns.TypeTSIG
		})
		f.cache.put(q, response, time.Now())
		return response, nil
	})
	if err != nil {
		return nil
	}
	return shared.(*dns.Msg).Copy()
}

// queryServers tries the servers in order until one of them resolves the query. If none does, it returns the last
// response that had an error code, such as SERVFAIL. It returns an error only if no server responded at all.
func (f *forwarder) queryServers(ctx context.Context, q query) (*dns.Msg, error) {
	var rejection *dns.Msg
	var errs []error
	for i, server := range f.servers {
		timeout := f.timeout
		silentAt := f.silentAt[i].Load()
		isSilent := silentAt != nil && time.Since(*silentAt) < silentPeriod
		if isSilent && i < len(f.servers)-1 {
			timeout /= silentDivisor
		}

		response, err := f.queryServer(ctx, server, q, timeout)
		if err == nil {
			f.silentAt[i].Store(nil)
		} else if !isSilent {
			f.silentAt[i].Store(new(time.Now()))
		}

		switch {
		case err != nil:
			errs = append(errs, fmt.Errorf("query %s: %w", f.servers[i], err))
		case isResolved(response):
			// The server that has failed may know the name. Without an SOA record, nobody caches a negative response (RFC 2308).
			if i > 0 {
				response.Ns = slices.DeleteFunc(response.Ns, func(record dns.RR) bool { return record.Header().Rrtype == dns.TypeSOA })
			}
			return response, nil
		default:
			rejection = response
		}
	}

	if rejection == nil {
		return nil, errors.Join(errs...)
	}
	return rejection, nil
}

// queryServer sends a query over UDP. It retries without EDNS if the server does not support EDNS, and over TCP if the
// response is truncated. It builds a new message instead of forwarding the client's, so that the client cannot choose
// the message ID.
func (f *forwarder) queryServer(ctx context.Context, server netip.AddrPort, q query, timeout time.Duration) (*dns.Msg, error) {
	request := &dns.Msg{
		Question: []dns.Question{q.Question},
		MsgHdr: dns.MsgHdr{
			RecursionDesired:  true,
			AuthenticatedData: true,
			CheckingDisabled:  q.checkingDisabled,
		},
	}
	request.SetEdns0(maxUDPSize, q.dnssecOK)

	response, err := f.exchange(ctx, "udp", server, request, timeout)
	if err == nil && response.Rcode == dns.RcodeFormatError {
		request.Extra = nil
		response, err = f.exchange(ctx, "udp", server, request, timeout)
	}

	// Check for truncation before err. If the server cut the message in the middle of a record, the library returns
	// both an error and a truncated response.
	if response != nil && response.Truncated {
		response, err = f.exchange(ctx, "tcp", server, request, timeout)
	}
	if err != nil {
		return nil, err
	}

	if response.Rcode > 0xF {
		return nil, fmt.Errorf("unexpected extended response code %d", response.Rcode)
	}
	answersOtherQuestion := isResolved(response) && !hasQuestion(response, q.Question)
	if !response.Response || answersOtherQuestion {
		return nil, errors.New("the response does not match the query")
	}
	return response, nil
}

func (f *forwarder) exchange(
	ctx context.Context, network string, server netip.AddrPort, request *dns.Msg, timeout time.Duration,
) (*dns.Msg, error) {
	client := dns.Client{Net: network, Timeout: timeout}
	conn, err := client.DialContext(ctx, server.String())
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()

	request.Id = dns.Id()
	response, _, err := client.ExchangeWithConnContext(ctx, request, conn)
	return response, err
}

// isResolved reports whether a response has the records of a name, or proves that the name does not exist.
func isResolved(response *dns.Msg) bool {
	return response.Rcode == dns.RcodeSuccess || response.Rcode == dns.RcodeNameError
}

func hasQuestion(response *dns.Msg, q dns.Question) bool {
	if len(response.Question) != 1 {
		return false
	}
	got := response.Question[0]
	return got.Qtype == q.Qtype && got.Qclass == q.Qclass && strings.EqualFold(got.Name, q.Name)
}

// parseServers parses IP addresses with optional ports. The default port is 53.
func parseServers(values []string) ([]netip.AddrPort, error) {
	var servers []netip.AddrPort
	for _, value := range values {
		server, err := netip.ParseAddrPort(value)
		if addr, addrErr := netip.ParseAddr(value); addrErr == nil {
			server, err = netip.AddrPortFrom(addr, 53), nil
		}

		if err != nil || server.Port() == 0 {
			return nil, fmt.Errorf("%q is not a valid DNS server; use an IP address with an optional port, "+
				"such as 10.0.0.2 or 10.0.0.2:53", value)
		}
		servers = append(servers, netip.AddrPortFrom(server.Addr().Unmap(), server.Port()))
	}
	return servers, nil
}

// readResolvConf returns the name servers of a resolv.conf file. Like the C library, it skips invalid entries.
func readResolvConf(path string) ([]netip.AddrPort, error) {
	config, err := dns.ClientConfigFromFile(path)
	if err != nil {
		return nil, err
	}
	var servers []netip.AddrPort
	for _, value := range config.Servers {
		if parsed, err := parseServers([]string{value}); err == nil {
			servers = append(servers, parsed...)
		}
	}
	return servers, nil
}
