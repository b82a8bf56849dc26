package nameserver

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"stadion/core"
	"stadion/marathonapi/routing"
)

// testTimeout is long enough for a heavily loaded machine.
const testTimeout = 30 * time.Second

var loopback = netip.MustParseAddr("127.0.0.1")

func parseAddrs(values ...string) []netip.Addr {
	var addrs []netip.Addr
	for _, value := range values {
		addrs = append(addrs, netip.MustParseAddr(value))
	}
	return addrs
}

// newTask returns a healthy task on the host network with a TCP port and a port for both protocols.
func newTask(id, agent, addr string, port uint16) routing.Task {
	return routing.Task{ID: id, AgentID: agent, Addrs: parseAddrs(addr), AgentAddrs: parseAddrs(addr), Healthy: true,
		Ports: []routing.TaskPort{
			{Name: "http", TCP: true, Port: port, HostPort: port},
			{Name: "Sip_Port", TCP: true, UDP: true, Port: port + 1, HostPort: port + 1},
		}}
}

// newLargeApp returns an app whose tasks have distinct addresses and one port.
func newLargeApp(id core.PathID, instances int) *routing.App {
	app := &routing.App{ID: id}
	for i := range instances {
		task := newTask(fmt.Sprint(id, i), fmt.Sprint("a-S", i), fmt.Sprintf("10.1.%d.%d", i/250, i%250+1), 31000)
		task.Ports = task.Ports[:1]
		app.Tasks = append(app.Tasks, task)
	}
	return app
}

// newTestTable returns apps for each network mode. It uses task IDs whose Mesos-DNS names are known.
func newTestTable() *routing.Table {
	return &routing.Table{
		Cluster: routing.Cluster{Framework: "marathon", LeaderAddrs: parseAddrs("10.0.0.1"),
			MesosLeaderAddrs: parseAddrs("10.0.0.2")},
		Apps: []*routing.App{
			{ID: "/bridge", Tasks: []routing.Task{{
				ID: "bridge.instance-71d21321-a8f3-11f0-3547-5dfe356285de._app.1", AgentID: "5a0b-S1",
				Addrs: parseAddrs("127.0.1.1"), AgentAddrs: parseAddrs("127.0.1.1"),
				ContainerAddrs: parseAddrs("172.17.0.2"),
				Ports:          []routing.TaskPort{{Name: "http", TCP: true, Port: 31001, HostPort: 31001}}}}},
			{ID: "/own", Tasks: []routing.Task{{
				ID: "own.instance-128f7579-917d-11f0-1c78-0b773a3d6d22._app.1", AgentID: "5a0b-S1",
				Addrs: parseAddrs("127.0.9.1", "fd01:b::9"), AgentAddrs: parseAddrs("127.0.1.1"),
				ContainerAddrs: parseAddrs("127.0.9.1", "fd01:b::9"),
				Ports:          []routing.TaskPort{{Name: "http", TCP: true, Port: 8080}}}}},
			{ID: "/prod/shop/idle"},
			{ID: "/prod/shop/web", Tasks: []routing.Task{
				newTask("prod_shop_web.instance-30078c45-78c5-11f0-dce6-0acae3efe26b._app.1", "5a0b-S7",
					"127.0.1.1", 31001),
				newTask("prod_shop_web.instance-3cf1beb4-56cb-11f0-f916-e74c274deef6._app.1", "5a0b-S12",
					"127.0.1.2", 31003),
			}},
		},
		VIPs: []*routing.VIP{
			{Addr: netip.MustParseAddr("10.9.9.9"), Port: 80},
			{Name: "geo.db", Addr: netip.MustParseAddr("11.0.0.7"), Port: 5432},
			{Name: "geo.db", Addr: netip.MustParseAddr("11.0.0.7"), Port: 5433},
			{Name: "unserved", Port: 80},
		},
	}
}

// startServer starts a server on a free loopback port. The table may be nil.
func startServer(t testing.TB, config Config, table *routing.Table) *Server {
	t.Helper()
	config.Addr, config.TTL = cmp.Or(config.Addr, "127.0.0.1:0"), 5*time.Second
	s, err := New(config)
	if err != nil {
		t.Fatalf("New(%+v) failed: %v", config, err)
	}
	t.Cleanup(s.Close)

	if table != nil {
		s.Update(table)
	}
	return s
}

// newRequest parses a question such as "A web.marathon.mesos".
func newRequest(question string) *dns.Msg {
	recordType, name, _ := strings.Cut(question, " ")
	return new(dns.Msg).SetQuestion(dns.Fqdn(name), dns.StringToType[recordType])
}

func exchange(t testing.TB, network string, server netip.AddrPort, request *dns.Msg) *dns.Msg {
	t.Helper()
	response, _, err := (&dns.Client{Net: network, Timeout: testTimeout}).Exchange(request, server.String())
	if err != nil {
		t.Fatalf("query %v over %s failed: %v", request.Question, network, err)
	}
	return response
}

// summarize returns the sorted answers, or the response code if there are no answers. It appends "SOA" if an SOA record is present.
func summarize(response *dns.Msg) string {
	var parts []string
	for _, record := range response.Answer {
		if srv, ok := record.(*dns.SRV); ok {
			parts = append(parts, fmt.Sprintf("%s:%d", strings.TrimSuffix(srv.Target, ".marathon.mesos."), srv.Port))
		} else {
			parts = append(parts, dns.Field(record, 1))
		}
	}
	slices.Sort(parts)

	if len(parts) == 0 {
		parts = append(parts, dns.RcodeToString[response.Rcode])
	}

	for _, record := range response.Ns {
		parts = append(parts, dns.TypeToString[record.Header().Rrtype])
	}
	return strings.Join(parts, " ")
}

func checkAnswers(t *testing.T, s *Server, want map[string]string) {
	t.Helper()
	for question, want := range want {
		for _, network := range []string{"udp", "tcp"} {
			if got := summarize(exchange(t, network, s.Addrs()[0], newRequest(question))); got != want {
				t.Errorf("query %q over %s = %q, want %q", question, network, got, want)
			}
		}
	}
}

// T-34, T-13, T-61.
func TestNames(t *testing.T) {
	const both, first, second = "127.0.1.1 127.0.1.2", "web-shop-prod-tcg8b-s7", "web-shop-prod-uaqwo-s12"
	const onAgent = ".marathon.slave.mesos."
	checkAnswers(t, startServer(t, Config{}, newTestTable()), map[string]string{
		"A web-shop-prod.marathon.mesos":                both,
		"A web.shop.prod.marathon.mesos":                both,
		"A WEB-shop-prod.Marathon.MESOS":                both,
		"A web-shop-prod.*.marathon.mesos":              both,
		"A web-shop-prod.marathon.slave.mesos":          both,
		"A web-shop-prod-tcg8b-s7.marathon.mesos":       "127.0.1.1",
		"A web.shop.prod-tcg8b-s7.marathon.slave.mesos": "127.0.1.1",
		"SRV _web-shop-prod._tcp.marathon.mesos": first + ":31001 " + first + ":31002 " + second + ":31003 " +
			second + ":31004",
		"SRV _http._web.shop.prod._tcp.marathon.mesos":     first + ":31001 " + second + ":31003",
		"SRV _sip-port._web-shop-prod._udp.marathon.mesos": first + ":31002 " + second + ":31004",
		"SRV _bridge._udp.marathon.slave.mesos":            "bridge-7nyk4-s1" + onAgent + ":31001",
		"SRV _own._tcp.marathon.slave.mesos":               "NOERROR SOA",
		"SRV _http._own._tcp.marathon.mesos":               "own-hpsp8-s1:8080",
		"ANY _http._own._tcp.marathon.mesos":               "own-hpsp8-s1:8080",
		"AAAA own.marathon.mesos":                          "fd01:b::9",
		"ANY own.marathon.mesos":                           "127.0.9.1 fd01:b::9",

		"A own.marathon.autoip.dcos.thisdcos.directory":         "127.0.9.1",
		"A own.marathon.agentip.dcos.thisdcos.directory":        "127.0.1.1",
		"A bridge.marathon.containerip.dcos.thisdcos.directory": "172.17.0.2",
		"A geo.db.marathon.l4lb.thisdcos.directory":             "11.0.0.7",

		"A marathon.mesos": "10.0.0.1",
		"A leader.mesos":   "10.0.0.2",
		"A master.mesos":   "10.0.0.2",
		"NS mesos":         "ns1.mesos.",
		"SOA mesos":        "ns1.mesos.",
		"A ns1.mesos":      "127.0.0.1",
	})
}

// T-34: DNS names include the framework name. If there is no Mesos leader, its name resolves to the leading server.
func TestFrameworkName(t *testing.T) {
	table := newTestTable()
	table.Cluster = routing.Cluster{Framework: "Team_A.prod", LeaderAddrs: parseAddrs("10.0.0.1")}
	checkAnswers(t, startServer(t, Config{}, table), map[string]string{
		"A bridge.team-a.prod.mesos": "127.0.1.1",
		"A bridge.marathon.mesos":    "NXDOMAIN SOA",
		"A leader.mesos":             "10.0.0.1",
	})
}

// T-35.
func TestOnlyUnknownNamesReturnNXDOMAIN(t *testing.T) {
	want := map[string]string{}
	for _, question := range []string{"AAAA web-shop-prod.marathon.mesos", "HTTPS web-shop-prod.marathon.mesos",
		"SRV web-shop-prod.marathon.mesos", "A _web-shop-prod._tcp.marathon.mesos", "A idle-shop-prod.marathon.mesos",
		"SRV _http._idle-shop-prod._tcp.marathon.mesos", "SRV _http._web-shop-prod._udp.marathon.mesos",
		"A shop.prod.marathon.mesos", "A _tcp.marathon.mesos", "A prod._udp.marathon.mesos", "A marathon.slave.mesos",
		"A unserved.marathon.l4lb.thisdcos.directory", "A db.marathon.l4lb.thisdcos.directory",
		"A l4lb.thisdcos.directory", "A dcos.thisdcos.directory", "A mesos"} {
		want[question] = "NOERROR SOA"
	}

	for _, question := range []string{"A missing.marathon.mesos", "SRV _missing._tcp.marathon.mesos",
		"A _own.marathon.mesos", "A own.xmarathon.mesos", "A kafka.mesos", "SRV own._tcp.marathon.mesos",
		"A missing.marathon.l4lb.thisdcos.directory", "SRV _own._tcp.marathon.autoip.dcos.thisdcos.directory"} {
		want[question] = "NXDOMAIN SOA"
	}

	checkAnswers(t, startServer(t, Config{}, newTestTable()), want)
}

// T-30.
func TestRecordsAreShuffledAndHaveTheTTL(t *testing.T) {
	s := startServer(t, Config{}, newTestTable())
	firstTargets := map[string]bool{}
	for range 100 {
		response := s.respond(newRequest("SRV _http._web-shop-prod._tcp.marathon.mesos"), loopback, true)
		srv := response.Answer[0].(*dns.SRV)
		if srv.Priority != 0 || srv.Weight != 1 || srv.Hdr.Ttl != 5 || !response.Authoritative ||
			len(response.Extra) != 2 || response.Extra[0].Header().Name != srv.Target {
			t.Fatalf("respond() = %v, want an authoritative SRV 0 1 with TTL 5 and the targets' addresses", response)
		}
		firstTargets[srv.Target] = true
	}

	if len(firstTargets) != 2 {
		t.Errorf("first targets of 100 responses = %v, want both tasks", firstTargets)
	}
}

// T-33, T-66.
func TestTaskSelection(t *testing.T) {
	lapsed := func(task *routing.Task) { task.Healthy = false }
	unhealthy := func(task *routing.Task) { lapsed(task); task.Eligible = false }
	withheld := func(task *routing.Task) { unhealthy(task); task.Withheld = true }
	draining := func(task *routing.Task) { task.Draining = true }
	unreachable := func(task *routing.Task) { task.Unreachable = true }
	malformed := func(task *routing.Task) { task.Addrs = []netip.Addr{{}} }
	healthy := func(*routing.Task) {}
	for name, test := range map[string]struct {
		first, second func(*routing.Task)
		want          string
	}{
		"one unhealthy":          {unhealthy, healthy, "127.0.1.2"},
		"all unhealthy":          {unhealthy, unhealthy, "127.0.1.1 127.0.1.2"},
		"lapsed":                 {unhealthy, lapsed, "127.0.1.2"},
		"withheld":               {withheld, unhealthy, "127.0.1.2"},
		"draining and unhealthy": {draining, unhealthy, "127.0.1.1"},
		"all draining":           {draining, draining, "127.0.1.1 127.0.1.2"},
		"one unreachable":        {unreachable, healthy, "127.0.1.2"},
		"all unreachable":        {unreachable, unreachable, "127.0.1.1 127.0.1.2"},
		"malformed address":      {healthy, malformed, "127.0.1.1"},
	} {
		t.Run(name, func(t *testing.T) {
			table := newTestTable()
			app := table.Apps[3]
			app.Tasks[0].Eligible = true
			app.Tasks[1].Eligible = true
			test.first(&app.Tasks[0])
			test.second(&app.Tasks[1])

			checkAnswers(t, startServer(t, Config{}, table), map[string]string{
				"A web-shop-prod.marathon.mesos":          test.want,
				"A web-shop-prod-tcg8b-s7.marathon.mesos": "127.0.1.1",
			})
		})
	}
}

// T-34: Apps with the same DNS name share one response. T-01: An update rebuilds only the apps that changed.
func TestUpdate(t *testing.T) {
	table := newTestTable()
	s := startServer(t, Config{}, table)
	unchanged := s.index.apps[table.Apps[0].ID]

	twin := &routing.App{ID: "/web-shop-prod", Tasks: []routing.Task{
		newTask("a", "S1", "127.0.1.2", 1), newTask("b", "S1", "127.0.1.3", 1)}}
	s.Update(&routing.Table{Apps: append(slices.Clone(table.Apps), twin)})
	checkAnswers(t, s, map[string]string{
		"A web-shop-prod.marathon.mesos":          "127.0.1.1 127.0.1.2 127.0.1.3",
		"A web.shop.prod-tcg8b-s7.marathon.mesos": "127.0.1.1",
		"A shop.prod-tcg8b-s7.marathon.mesos":     "NOERROR SOA",
		"A hop.prod-tcg8b-s7.marathon.mesos":      "NXDOMAIN SOA",
	})
	if s.index.apps[table.Apps[0].ID] != unchanged {
		t.Error("Update() rebuilt the records of an unchanged app, want them reused")
	}

	s.Update(&routing.Table{Apps: []*routing.App{twin}})
	checkAnswers(t, s, map[string]string{
		"A web-shop-prod.marathon.mesos":          "127.0.1.2 127.0.1.3",
		"A web-shop-prod-tcg8b-s7.marathon.mesos": "NXDOMAIN SOA",
		"A shop.prod.marathon.mesos":              "NXDOMAIN SOA",
	})

	s.Update(&routing.Table{})
	if len(s.index.owners)+len(s.index.parents) != 0 {
		t.Errorf("index of an empty table = %v and %v, want no names", s.index.owners, s.index.parents)
	}
}

// T-33: A query succeeds even if a name would exceed the maximum length of a DNS label.
func TestLongNames(t *testing.T) {
	name := strings.Repeat("a", 70)
	s := startServer(t, Config{}, &routing.Table{Apps: []*routing.App{{ID: core.PathID("/" + name),
		Tasks: []routing.Task{newTask("a", name+".internal", "10.0.0.1", 1), newTask("b", "", "10.0.0.2", 1)}}}})

	response := exchange(t, "tcp", s.Addrs()[0], newRequest("SRV _http._"+name[:62]+"._tcp.marathon.mesos"))
	if len(response.Extra) != 2 {
		t.Fatalf("SRV query = %v, want two targets", response)
	}

	for _, record := range response.Extra {
		checkAnswers(t, s, map[string]string{"A " + record.Header().Name: recordAddress(record)})
	}
}

// T-36.
func TestTruncation(t *testing.T) {
	s := startServer(t, Config{}, &routing.Table{Apps: []*routing.App{newLargeApp("/web", 1000)}})
	for _, question := range []string{"A wEb.marathon.mesos", "SRV _web._tcp.marathon.mesos"} {
		for edns, limit := range map[uint16]int{0: 512, 100: 512, 800: 800, 4096: 1232} {
			request := newRequest(question)
			if edns != 0 {
				request.SetEdns0(edns, false)
			}

			response := s.respond(request, loopback, true)
			packet, err := response.Pack()
			if err != nil || !response.Truncated || len(packet) > limit || len(packet) < limit-60 {
				t.Errorf("query %q with EDNS size %d = %d bytes, TC %t, error %v; want nearly %d bytes and TC",
					question, edns, len(packet), response.Truncated, err, limit)
			}
			if answers := strings.Fields(summarize(response)); len(slices.Compact(answers)) != len(response.Answer) {
				t.Errorf("query %q = %v, want no duplicates", question, response.Answer)
			}
			if summarize(response) == summarize(s.respond(request, loopback, true)) {
				t.Errorf("query %q returned the same subset twice, want random subsets", question)
			}
		}

		response := exchange(t, "tcp", s.Addrs()[0], newRequest(question))
		if len(response.Answer) != 1000 || response.Truncated {
			t.Errorf("query %q over TCP = %d answers, TC %t; want 1000 without TC",
				question, len(response.Answer), response.Truncated)
		}
	}

	s.Update(&routing.Table{Apps: []*routing.App{newLargeApp("/web", 5000)}})
	response := exchange(t, "tcp", s.Addrs()[0], newRequest("A web.marathon.mesos"))
	if len(response.Answer) < 4000 || !response.Truncated {
		t.Errorf("query for 5000 tasks = %d answers, TC %t; want 64 KiB and TC", len(response.Answer),
			response.Truncated)
	}
}

// T-62, T-65.
func TestInCluster(t *testing.T) {
	primary := &routing.App{ID: "/db/pg", ClusterIPs: parseAddrs("10.96.3.4")}
	standby := &routing.App{ID: "/db/standby", ClusterIPs: parseAddrs("10.96.3.5")}
	table := &routing.Table{Apps: []*routing.App{primary, standby}, VIPs: []*routing.VIP{
		{Name: "pg", Addr: netip.MustParseAddr("11.0.0.7"), Apps: []*routing.App{primary, standby},
			Backend: &routing.Backend{Targets: []routing.Target{
				{App: primary.ID, State: routing.Up}, {App: standby.ID, State: routing.Down}}}},
		{Name: "standby", Apps: []*routing.App{standby}, Backend: &routing.Backend{}},
	}}
	resolver := startUpstream(t, replyWith("www.example.org. 60 A 192.0.2.1"))
	checkAnswers(t, startServer(t, Config{InCluster: true, Resolvers: []string{resolver}}, table), map[string]string{
		"A pg.marathon.l4lb.thisdcos.directory":      "10.96.3.4",
		"A standby.marathon.l4lb.thisdcos.directory": "10.96.3.5",
		"A www.example.org":                          "192.0.2.1",
	})
}

// T-07.
func TestSERVFAILWithoutState(t *testing.T) {
	resolver := startUpstream(t, replyWith("www.example.org. 60 A 192.0.2.1"))
	checkAnswers(t, startServer(t, Config{Resolvers: []string{resolver}}, nil), map[string]string{
		"A web.marathon.mesos":                  "SERVFAIL",
		"A pg.marathon.l4lb.thisdcos.directory": "SERVFAIL",
		"A www.example.org":                     "192.0.2.1",
	})
}

func TestUnsupportedRequests(t *testing.T) {
	s := startServer(t, Config{}, newTestTable())
	for want, change := range map[int]func(*dns.Msg){
		dns.RcodeNotImplemented: func(m *dns.Msg) { m.Opcode = dns.OpcodeNotify },
		dns.RcodeFormatError:    func(m *dns.Msg) { m.Question = nil },
		dns.RcodeRefused:        func(m *dns.Msg) { m.Question[0].Qtype = dns.TypeAXFR },
		dns.RcodeBadVers:        func(m *dns.Msg) { m.SetEdns0(512, false).IsEdns0().SetVersion(1) },
	} {
		request := newRequest("A own.marathon.mesos")
		change(request)
		if got := exchange(t, "udp", s.Addrs()[0], request).Rcode; got != want {
			t.Errorf("response code for %v = %d, want %d", request, got, want)
		}
	}

	if got := s.Stats().Responses; got["BADVERS"] != 1 || got["REFUSED"] != 1 {
		t.Errorf("Stats().Responses = %v, want one BADVERS and one REFUSED", got)
	}
}

func TestMalformedPacketsDoNotStopTheServer(t *testing.T) {
	s := startServer(t, Config{}, newTestTable())
	const header = "\x00\x01\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00"
	for _, network := range []string{"udp", "tcp"} {
		for _, packet := range []string{"", "x", header, header + "\xc0\x0c\x00\x01\x00\x01", header + "\x3fabc"} {
			conn, err := dns.Dial(network, s.Addrs()[0].String())
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			if _, err := conn.Write([]byte(packet)); err != nil {
				t.Fatal(err)
			}
		}
	}

	checkAnswers(t, s, map[string]string{"A own.marathon.mesos": "127.0.9.1"})
}

// T-31: Each address has its own sockets. An address that is in use by another program does not affect the other addresses.
func TestBindsEachAddress(t *testing.T) {
	other := startServer(t, Config{Addr: "127.0.0.53:0"}, nil)
	port := other.Addrs()[0].Port()
	addrs := parseAddrs("127.0.0.53", "127.0.53.1")
	s, err := newServer(Config{Addr: fmt.Sprint(":", port)},
		func() ([]netip.Addr, error) { return slices.Clone(addrs), nil })
	if err != nil {
		t.Fatalf("newServer() failed: %v", err)
	}
	defer s.Close()

	s.Update(newTestTable())
	checkAnswers(t, s, map[string]string{"A ns1.mesos": "127.0.53.1"})

	other.Close()
	awaitFreePort(t, netip.AddrPortFrom(addrs[0], port))
	s.mu.Lock()
	addrs = parseAddrs("127.0.0.53", "127.0.53.2")
	s.mu.Unlock()

	if err := cmp.Or(s.bindAddrs(), s.startListeners()); err != nil {
		t.Fatalf("updating the listeners failed: %v", err)
	}
	checkAnswers(t, s, map[string]string{"A ns1.mesos": "127.0.0.53 127.0.53.2"})
}

// awaitFreePort waits until an address can be bound. The goroutines of a closed server may briefly keep its sockets open.
func awaitFreePort(t *testing.T, addr netip.AddrPort) {
	for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		l, err := listen(addr)
		if err == nil {
			l.close()
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("the address of the closed server is not free: %v", err)
		}
	}
}

func TestInvalidConfig(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()

	for want, config := range map[string]Config{
		"not a valid DNS listen address": {Addr: "53"},
		"address already in use":         {Addr: taken.Addr().String()},
		"not a valid DNS TTL":            {TTL: -time.Second},
		`--resolvers: "dns.example"`:     {Addr: "127.0.0.1:0", Resolvers: []string{"dns.example"}},
		`--mesos_dns: "10.0.0.1:0"`:      {MesosDNS: []string{"10.0.0.1:0"}},
	} {
		if _, err := New(config); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("New(%+v) = %v, want an error with %q", config, err, want)
		}
	}
}

// FuzzPacket checks that every parsable request gets a valid response that fits the transport.
func FuzzPacket(f *testing.F) {
	for _, question := range []string{"A web.shop.prod.marathon.mesos", "SRV _http._large._tcp.marathon.slave.mesos",
		"ANY large.marathon.mesos", "A geo.db.marathon.l4lb.thisdcos.directory", "SOA mesos", `A a\.b.*.mesos`} {
		for _, request := range []*dns.Msg{newRequest(question), newRequest(question).SetEdns0(4096, true)} {
			packet, err := request.Pack()
			if err != nil {
				f.Fatal(err)
			}
			f.Add(packet, true)
		}
	}

	table := newTestTable()
	table.Apps = append(table.Apps, newLargeApp("/large", 100))
	s := startServer(f, Config{}, table)

	f.Fuzz(func(t *testing.T, packet []byte, isUDP bool) {
		request, parsed := new(dns.Msg), new(dns.Msg)
		if request.Unpack(packet) != nil {
			return
		}

		response := s.respond(request, loopback, isUDP)
		s.countResponse(response)
		reply, err := response.Pack()
		if err != nil || parsed.Unpack(reply) != nil || !parsed.Response || parsed.Id != request.Id {
			t.Fatalf("respond(%v) = %v with error %v, want a valid response", request, response, err)
		}
		if isUDP && (len(reply) > maxUDPSize || request.IsEdns0() == nil && len(reply) > dns.MinMsgSize) {
			t.Fatalf("respond(%v) has %d bytes, want no more than the client accepts", request, len(reply))
		}
	})
}

// T-01: An update keeps the records of unchanged tasks, and updates the DNS names of the other tasks.
func TestUpdateOfSingleTasks(t *testing.T) {
	app := newLargeApp("/large", 4)
	s := startServer(t, Config{}, &routing.Table{Apps: []*routing.App{app}})
	unchanged := s.index.apps[app.ID].tasks[3]

	next := newLargeApp("/large", 5)
	next.Tasks[1].Draining = true
	next.Tasks[2].Addrs = parseAddrs("10.2.0.1")
	next.Tasks = next.Tasks[1:]
	s.Update(&routing.Table{Apps: []*routing.App{next}})

	nameOf := func(task routing.Task) string {
		return "A large" + taskSuffix(task.ID, task.AgentID) + ".marathon.mesos"
	}
	checkAnswers(t, s, map[string]string{
		"A large.marathon.mesos": "10.1.0.4 10.1.0.5 10.2.0.1", nameOf(app.Tasks[0]): "NXDOMAIN SOA",
		nameOf(app.Tasks[2]): "10.2.0.1", nameOf(app.Tasks[3]): "10.1.0.4",
	})
	if s.index.apps[app.ID].tasks[2] != unchanged {
		t.Error("Update() rebuilt the records of an unchanged task, want them reused")
	}

	s.Update(&routing.Table{})
	if len(s.index.tasks) != 0 {
		t.Errorf("index of an empty table = %v, want no names", s.index.tasks)
	}
}

// recordingWriter is the connection of a client that has sent its query to the address local.
type recordingWriter struct {
	dns.ResponseWriter
	local    string
	response *dns.Msg
}

func (w *recordingWriter) LocalAddr() net.Addr {
	return &net.UDPAddr{IP: net.ParseIP(w.local), Port: 53}
}

func (w *recordingWriter) RemoteAddr() net.Addr { return w.LocalAddr() }

func (w *recordingWriter) WriteMsg(response *dns.Msg) error {
	w.response = response
	return nil
}

// A gateway on the machine of the only server knows no other address for that server than the one of its host name.
func TestRemoteClientsGetNoLoopbackAddressOfTheLeader(t *testing.T) {
	cluster := routing.Cluster{Framework: "marathon", LeaderAddrs: parseAddrs("127.0.1.1"), MesosLeaderAddrs: parseAddrs("10.0.0.2")}
	s := startServer(t, Config{}, &routing.Table{Cluster: cluster})

	for _, c := range []struct{ local, question, want string }{
		{"127.0.0.1", "A marathon.mesos", "127.0.1.1"},
		{"192.0.2.7", "A Marathon.mesos", "192.0.2.7"},
		{"192.0.2.7", "A leader.mesos", "10.0.0.2"},
		{"127.0.0.1", "A marathon.mesos", "127.0.1.1"},
	} {
		w := &recordingWriter{local: c.local}
		s.serveDNS(w, newRequest(c.question))
		if got := summarize(w.response); got != c.want {
			t.Errorf("query %q at %s = %q, want %q", c.question, c.local, got, c.want)
		}
	}
}
