package nameserver

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"
)

// startUpstream starts a DNS server that truncates its UDP responses, and returns its address. If reply returns nil,
// the query is not answered.
func startUpstream(t *testing.T, reply func(request *dns.Msg) *dns.Msg) string {
	t.Helper()
	l, err := listen(netip.AddrPortFrom(loopback, 0))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.close)
	err = l.start(dns.HandlerFunc(func(w dns.ResponseWriter, request *dns.Msg) {
		if response := reply(request); response != nil {
			if _, isUDP := w.RemoteAddr().(*net.UDPAddr); isUDP {
				response.Truncate(dns.MinMsgSize)
			}
			_ = w.WriteMsg(response)
		}
	}), zap.NewNop())
	if err != nil {
		t.Fatal(err)
	}
	return l.tcp.Addr().String()
}

// replyWith returns a function that answers every request with records in zone file format.
func replyWith(records ...string) func(*dns.Msg) *dns.Msg {
	return func(request *dns.Msg) *dns.Msg {
		response := new(dns.Msg).SetReply(request)
		for _, text := range records {
			record, err := dns.NewRR(text)
			if err != nil {
				panic(err)
			}
			if record.Header().Rrtype == dns.TypeSOA {
				response.Ns = append(response.Ns, record)
			} else {
				response.Answer = append(response.Answer, record)
			}
		}
		return response
	}
}

// T-31.
func TestForwardsAndCaches(t *testing.T) {
	var queries atomic.Int32
	resolver := startUpstream(t, func(request *dns.Msg) *dns.Msg {
		queries.Add(1)
		return replyWith("www.example.org. 600 A 192.0.2.1")(request).SetEdns0(4096, false)
	})
	s := startServer(t, Config{Resolvers: []string{resolver}}, newTestTable())
	checkAnswers(t, s, map[string]string{
		"A www.example.org": "192.0.2.1", "A WWW.example.org": "192.0.2.1", "A kafka.mesos": "NXDOMAIN SOA"})
	if stats := s.Stats(); queries.Load() != 1 || stats.CacheHits != 3 || stats.CacheMisses != 1 {
		t.Errorf("%d upstream queries and Stats() = %+v, want 1 query, 3 hits and 1 miss", queries.Load(), stats)
	}
	response := s.respond(newRequest("A wWw.example.org"), loopback, true)
	if !response.RecursionAvailable || response.IsEdns0() != nil || response.Answer[0].Header().Name[1] != 'W' {
		t.Errorf("respond() = %v, want RA, no EDNS, and the name spelled as in the query", response)
	}
}

// T-31.
func TestPublicClientsCannotRecurse(t *testing.T) {
	resolver := startUpstream(t, replyWith("www.example.org. 600 A 192.0.2.1"))
	s := startServer(t, Config{Resolvers: []string{resolver}}, newTestTable())
	for _, test := range [][3]string{
		{"10.1.2.3", "A www.example.org", "192.0.2.1"},
		{"100.64.0.9", "A www.example.org", "192.0.2.1"},
		{"203.0.113.5", "A www.example.org", "REFUSED"},
		{"2001:db8::1", "A www.example.org", "REFUSED"},
		{"203.0.113.5", "A own.marathon.mesos", "127.0.9.1"},
	} {
		if got := summarize(s.respond(newRequest(test[1]), netip.MustParseAddr(test[0]), true)); got != test[2] {
			t.Errorf("query %q from %s = %q, want %q", test[1], test[0], got, test[2])
		}
	}
}

// T-31, T-36.
func TestLargeForwardedResponse(t *testing.T) {
	var records []string
	for i := range 200 {
		records = append(records, fmt.Sprint("big.example. 60 A 192.0.2.", i))
	}
	s := startServer(t, Config{Resolvers: []string{startUpstream(t, replyWith(records...))}}, nil)
	if response := exchange(t, "udp", s.Addrs()[0], newRequest("A big.example")); !response.Truncated {
		t.Errorf("query over UDP = %d answers without TC, want TC", len(response.Answer))
	}
	if got := len(exchange(t, "tcp", s.Addrs()[0], newRequest("A big.example")).Answer); got != 200 {
		t.Errorf("query over TCP = %d answers, want 200", got)
	}
}

// T-31.
func TestSkipsFaultyResolvers(t *testing.T) {
	for name, reply := range map[string]func(*dns.Msg) *dns.Msg{
		"silent":  func(*dns.Msg) *dns.Msg { return nil },
		"failing": func(request *dns.Msg) *dns.Msg { return new(dns.Msg).SetRcode(request, dns.RcodeServerFailure) },
		"other question": func(request *dns.Msg) *dns.Msg {
			request.Question[0].Name = "bank.example."
			return replyWith("bank.example. 60 A 192.0.2.66")(request)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var queries atomic.Int32
			faulty := startUpstream(t, func(request *dns.Msg) *dns.Msg { queries.Add(1); return reply(request) })
			withoutEDNS := startUpstream(t, func(request *dns.Msg) *dns.Msg {
				if request.IsEdns0() != nil {
					return new(dns.Msg).SetRcodeFormatError(request)
				}
				return replyWith("www.example.org. 0 A 192.0.2.1")(request)
			})
			s := startServer(t, Config{Resolvers: []string{faulty, withoutEDNS}}, nil)
			checkAnswers(t, s, map[string]string{"A www.example.org": "192.0.2.1"})
			if got := queries.Load(); got == 0 {
				t.Error("the faulty resolver received no query")
			}
		})
	}
}

// T-31: A failure for one name does not send other names to the fallback resolver, which may not know them.
func TestResolversKeepTheirOrder(t *testing.T) {
	t.Parallel()
	internal := startUpstream(t, func(request *dns.Msg) *dns.Msg {
		switch request.Question[0].Name {
		case "failing.example.":
			return new(dns.Msg).SetRcode(request, dns.RcodeServerFailure)
		case "silent.example.":
			return nil
		}
		return replyWith("db.corp.test. 0 A 192.0.2.1")(request)
	})
	fallback := startUpstream(t, func(request *dns.Msg) *dns.Msg { return new(dns.Msg).SetRcode(request, dns.RcodeNameError) })
	s := startServer(t, Config{Resolvers: []string{internal, fallback}}, nil)
	for _, name := range []string{"failing.example", "silent.example"} {
		s.resolvers.Load().timeout = upstreamTimeout
		s.respond(newRequest("A "+name), loopback, true)
		s.resolvers.Load().timeout = silentDivisor * testTimeout
		if got := summarize(s.respond(newRequest("A db.corp.test"), loopback, true)); got != "192.0.2.1" {
			t.Errorf("after a query for %s, the internal name resolves to %q, want 192.0.2.1", name, got)
		}
	}
}

// T-35: The parents of the gateway's domains exist, even if Mesos-DNS does not know them.
func TestParentsOfDomainsExist(t *testing.T) {
	table := newTestTable()
	table.Cluster.Framework = "marathon.prod"
	checkAnswers(t, startServer(t, Config{}, table), map[string]string{
		"A slave.mesos": "NOERROR SOA", "A prod.mesos": "NOERROR SOA", "A prod.slave.mesos": "NOERROR SOA",
		"A prod.l4lb.thisdcos.directory": "NOERROR SOA", "A other.slave.mesos": "NXDOMAIN SOA",
	})
	old := startUpstream(t, func(request *dns.Msg) *dns.Msg { return new(dns.Msg).SetRcode(request, dns.RcodeNameError) })
	checkAnswers(t, startServer(t, Config{MesosDNS: []string{old}}, table), map[string]string{
		"A prod.mesos": "NOERROR", "A other.mesos": "NXDOMAIN",
	})
}

// T-34.
func TestCustomDomain(t *testing.T) {
	checkAnswers(t, startServer(t, Config{Domain: "dc1.example"}, newTestTable()), map[string]string{
		"A own.marathon.dc1.example": "127.0.9.1", "A own.marathon.slave.dc1.example": "127.0.1.1",
		"A leader.dc1.example": "10.0.0.2", "NS dc1.example": "ns1.dc1.example.", "A other.dc1.example": "NXDOMAIN SOA",
		"A own.marathon.mesos": "REFUSED", "A own.marathon.autoip.dcos.thisdcos.directory": "127.0.9.1",
	})
}

// T-37.
func TestOtherFrameworksGoToMesosDNS(t *testing.T) {
	old := startUpstream(t, replyWith("broker.kafka.mesos. 60 A 10.7.7.7"))
	s := startServer(t, Config{MesosDNS: []string{old}, InCluster: true}, newTestTable())
	checkAnswers(t, s, map[string]string{
		"A broker.kafka.mesos":     "10.7.7.7",
		"A missing.marathon.mesos": "NXDOMAIN SOA",
		"A www.example.org":        "REFUSED",
	})
}

// T-62.
func TestPodsResolveOtherNames(t *testing.T) {
	path := filepath.Join(t.TempDir(), "resolv.conf")
	if err := os.WriteFile(path, []byte("nameserver "+startUpstream(t, replyWith("a.example. 60 A 10.7.7.7"))), 0o600); err != nil {
		t.Fatal(err)
	}

	s := startServer(t, Config{ResolvConf: path, InCluster: true}, newTestTable())
	for question, want := range map[string]string{"A a.example": "10.7.7.7", "A broker.kafka.l4lb.thisdcos.directory": "REFUSED"} {
		if got := summarize(s.respond(newRequest(question), netip.MustParseAddr("240.0.0.7"), true)); got != want {
			t.Errorf("query %q = %q, want %q", question, got, want)
		}
	}
}

// T-31: the default resolvers are those of resolv.conf without the gateway itself.
func TestResolvConf(t *testing.T) {
	probe := startServer(t, Config{Addr: "127.0.53.3:0"}, nil)
	own := probe.Addrs()[0].String()
	probe.Close()
	awaitFreePort(t, netip.MustParseAddrPort(own))

	path := filepath.Join(t.TempDir(), "resolv.conf")
	content := "nameserver " + own + "\nnameserver invalid\nnameserver 192.0.2.53\n"
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	got := startServer(t, Config{Addr: own, ResolvConf: path}, nil).resolvers.Load().servers
	if want := []netip.AddrPort{netip.MustParseAddrPort("192.0.2.53:53")}; !slices.Equal(got, want) {
		t.Errorf("resolvers = %v, want %v", got, want)
	}
}

func TestPendingForwardsAreLimited(t *testing.T) {
	const limit = 3
	received := make(chan struct{}, limit+1)
	resolver := startUpstream(t, func(*dns.Msg) *dns.Msg { received <- struct{}{}; return nil })
	s := startServer(t, Config{Resolvers: []string{resolver}}, newTestTable())
	s.resolvers.Load().pending, s.resolvers.Load().timeout = make(chan struct{}, limit), time.Hour
	var waiting sync.WaitGroup
	for i := range limit {
		waiting.Go(func() { s.respond(newRequest(fmt.Sprintf("A %d.example", i)), loopback, true) })
		<-received
	}
	for question, want := range map[string]string{"A more.example": "SERVFAIL", "A own.marathon.mesos": "127.0.9.1"} {
		if got := summarize(s.respond(newRequest(question), loopback, true)); got != want {
			t.Errorf("query %q while %d queries wait = %q, want %q", question, limit, got, want)
		}
	}
	s.Close()
	waiting.Wait()
}

func TestCacheExpiry(t *testing.T) {
	const soa = "example. 900 SOA ns. root. 1 1 1 1 "
	now := time.Now()
	for _, test := range []struct {
		records []string
		rcode   int
		seconds time.Duration
	}{
		{[]string{"a.example. 60 A 192.0.2.1", "a.example. 30 A 192.0.2.2"}, dns.RcodeSuccess, 30},
		{[]string{"a.example. 999999 A 192.0.2.1"}, dns.RcodeSuccess, maxCacheTTL},
		{[]string{soa + "20"}, dns.RcodeNameError, 20},
		{[]string{soa + "9999"}, dns.RcodeSuccess, maxNegativeCacheTTL},
		{[]string{soa + "20"}, dns.RcodeServerFailure, 0},
		{nil, dns.RcodeNameError, 0},
	} {
		c, response := newCache(maxCacheBytes), replyWith(test.records...)(newRequest("A a.example"))
		response.Rcode = test.rcode
		c.put(query{}, response, now)
		if test.seconds > 0 {
			got := c.get(query{}, now.Add((test.seconds-1)*time.Second))
			want := slices.Concat(response.Answer, response.Ns)[0].Header().Ttl - uint32(test.seconds-1)
			if got == nil || slices.Concat(got.Answer, got.Ns)[0].Header().Ttl != want {
				t.Errorf("get(%v) just before it expires = %v, want the TTL %d", test.records, got, want)
			}
		}
		if got := c.get(query{}, now.Add(test.seconds*time.Second)); got != nil || c.size() != 0 {
			t.Errorf("get(%v) after %d s = %v, want an empty cache", test.records, test.seconds, got)
		}
	}
}

func TestCacheEvictsLeastRecentlyUsed(t *testing.T) {
	const limit = 10_000
	c, now := newCache(limit), time.Now()
	key := func(i int) query { return query{Question: dns.Question{Name: fmt.Sprint(i, ".example.")}} }
	response := replyWith("a.example. 60 A 192.0.2.1")(newRequest("A a.example"))
	for i := range 1000 {
		c.put(key(i), response, now)
		if c.get(key(0), now) == nil || c.size() > limit {
			t.Fatalf("after %d entries the cache has %d bytes, want at most %d with the entry in use",
				i+1, c.size(), limit)
		}
	}
	if c.get(key(1), now) != nil || c.get(key(999), now) == nil || len(c.entries) > limit/entryOverhead {
		t.Errorf("the full cache has %d entries, want only the most recently used ones", len(c.entries))
	}
}

// One failure of the internal resolver must not hide a name that the fallback does not know.
func TestFallbacksNegativeResponseIsNotCached(t *testing.T) {
	var queries atomic.Int32
	internal := startUpstream(t, func(request *dns.Msg) *dns.Msg {
		if queries.Add(1) == 1 {
			return new(dns.Msg).SetRcode(request, dns.RcodeServerFailure)
		}
		return replyWith("db.corp.test. 60 A 192.0.2.1")(request)
	})
	fallback := startUpstream(t, replyWith("test. 300 SOA ns.test. admin.test. 1 1 1 1 300"))
	s := startServer(t, Config{Resolvers: []string{internal, fallback}}, nil)

	if first := s.respond(newRequest("A db.corp.test"), loopback, true); len(first.Ns) > 0 {
		t.Errorf("the first response has the authority %v, which lets the client cache it", first.Ns)
	}
	if got := summarize(s.respond(newRequest("A db.corp.test"), loopback, true)); got != "192.0.2.1" {
		t.Errorf("the second query resolves to %q, want 192.0.2.1", got)
	}
}
