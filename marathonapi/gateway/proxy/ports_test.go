package proxy

import (
	"fmt"
	"io"
	"net"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/pires/go-proxyproto"

	"stadion/marathonapi/routing"
)

// greetingTarget sends its name first, like a database, and returns the client's data after the client's half-close.
func greetingTarget(t *testing.T, name string) routing.Target {
	return tcpTarget(t, name, func(conn net.Conn) {
		fmt.Fprint(conn, name)
		data, _ := io.ReadAll(conn)
		_, _ = conn.Write(data)
	})
}

func (c *rawConn) exchangeAll(t *testing.T, data string) string {
	_ = closeWrite(c.send(data).Conn)
	return c.readUntilClosed(t)
}

// T-07: the proxy opens no port and is not ready until it has a routing table.
func TestNoPortIsOpenBeforeFirstTable(t *testing.T) {
	address := unusedAddress().String()
	p := must(New(Config{HTTP: address}))
	defer func() { _ = p.Shutdown(t.Context()) }()
	expect(t, "refused and not ready", isRefused(address) && p.Ready() != nil, true)
	p.Update(tableOf())
	expect(t, "open and ready", !isRefused(address) && p.Ready() == nil, true)
}

func TestNewRejectsInvalidConfig(t *testing.T) {
	for want, config := range map[string]Config{
		"--http must":        {HTTP: "80"},
		"--http and --https": {HTTP: ":80", HTTPS: "127.0.0.1:80"},
		"--ssl_certs":        {CertPaths: []string{"/nonexistent.pem"}},
		"HAPROXY_SSL_CERT":   {CertPEM: []byte("x")},
	} {
		if _, err := New(config); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("New(%+v) = %v, want an error that contains %q", config, err, want)
		}
	}
}

// T-45, T-40, T-19, T-27: a TCP port without targets is closed, and its sessions continue.
func TestTCPPort(t *testing.T) {
	b := backendOf("db", targetAt("dead", unusedAddress().String()), greetingTarget(t, "a"))
	b.Balance = "first"
	table, address := servicePortOf(b, routing.TCP)
	f := start(t, table)
	c := dialRaw(t, address)
	expect(t, "greeting", readString(c.reader, 1), "a")

	empty := table.ServicePorts[0]
	empty.Backend = backendOf("db")
	f.Update(&routing.Table{ServicePorts: []routing.ServicePort{empty}})
	expect(t, "refused without targets", isRefused(address), true)
	expect(t, "response after the half-close", c.exchangeAll(t, "query"), "query")
	f.Update(table)
	expect(t, "response after the port has reopened", dialRaw(t, address).exchangeAll(t, "x"), "ax")
}

// T-18: passwords and redirects do not apply on service ports.
func TestHTTPServicePort(t *testing.T) {
	table, address := servicePortOf(backendOf("web", echoTarget(t, "a")), routing.HTTP)
	table.Redirects, table.Passwords = []routing.Match{{}}, []routing.Password{{App: "/web", Invalid: true}}
	f := start(t, table)
	c := dialRaw(t, address)
	expect(t, "GET", c.sendGet("any", "/").readReply().body, "a")
	f.Update(tableOf())
	expect(t, "status after the app is gone", c.sendGet("any", "/").readReply().StatusCode, 503)
	start(t, table, func(c *Config, _ *limits) { c.ServesPort = nil })
	expect(t, "refused without service ports", isRefused(address), true)
}

// T-19: a service port that another program uses is reported, and is opened once it is free. Only a missing HTTP port makes the
// proxy unready.
func TestOccupiedPortIsReportedAndRetried(t *testing.T) {
	b := backendOf("web", echoTarget(t, "a"))
	table, address := servicePortOf(b, routing.HTTP)
	table.Routes = tableOf(b).Routes
	other := must(net.Listen("tcp", address))
	f := start(t, table)
	if got := f.Problems(); len(got) != 1 || got[0].App != "/web" || !strings.Contains(got[0].Message, address) {
		t.Errorf("Problems() = %v, want one for /web that names %s", got, address)
	}
	expect(t, "GET on the shared port", f.get("web", "/").body, "a")
	expect(t, "Ready()", f.Ready(), nil)
	blocked := start(t, tableOf(), func(c *Config, _ *limits) { c.HTTP = f.Addr(KindHTTP).String() })
	expect(t, "ready without the HTTP port", blocked.Ready() == nil, false)
	other.Close()
	eventually(t, "the problem is gone", func() bool { return len(f.Problems()) == 0 })
	expect(t, "GET on the service port", dialRaw(t, address).sendGet("x", "/").readReply().body, "a")
}

// T-13, T-19: VIPs may share the number of the HTTP port, but a service port may not take it over.
func TestVIPsShareOnePort(t *testing.T) {
	web, a, b := echoTarget(t, "web"), greetingTarget(t, "a"), greetingTarget(t, "b")
	port := unusedAddress().Port() // The targets are already running, so none of them can bind this port.
	vip := func(ip string, b *routing.Backend) *routing.VIP {
		return &routing.VIP{Addr: netip.MustParseAddr(ip), Port: port, Protocol: routing.TCP, Backend: b}
	}
	at := func(ip string) *rawConn { return dialRaw(t, fmt.Sprintf("%s:%d", ip, port)) }
	table := tableOf(backendOf("web", web))
	table.VIPs = []*routing.VIP{
		vip("127.11.0.1", backendOf("a", a)),
		vip("127.11.0.2", backendOf("b", b)), vip("127.11.0.3", backendOf("empty")),
	}
	table.ServicePorts = []routing.ServicePort{
		{Addr: netip.MustParseAddr("127.0.0.1"), Port: port, Protocol: routing.HTTP, Backend: backendOf("thief")},
	}
	f := start(t, table, func(c *Config, _ *limits) { c.HTTP = fmt.Sprintf(":%d", port) })
	expect(t, "first VIP", at("127.11.0.1").exchangeAll(t, ""), "a")
	expect(t, "second VIP", at("127.11.0.2").exchangeAll(t, ""), "b")
	expect(t, "VIP without targets", at("127.11.0.3").sendGet("web", "/").readUntilClosed(t), "")
	expect(t, "HTTP port", at("127.0.0.1").sendGet("web", "/").readReply().body, "web")
	if got := f.Problems(); len(got) != 1 || got[0].App != "/thief" {
		t.Errorf("Problems() = %v, want one for /thief", got)
	}
	_ = f.Shutdown(canceledContext())

	f = start(t, table)
	expect(t, "VIP with a socket of its own", at("127.11.0.2").exchangeAll(t, ""), "b")
	_ = f.Shutdown(canceledContext())
	start(t, table, func(c *Config, _ *limits) { c.VIPs = false })
	expect(t, "refused without --vip_network", isRefused(fmt.Sprintf("127.11.0.1:%d", port)), true)
}

// T-11, T-43: the client's address from a PROXY header of either version reaches the target. A connection with an invalid header,
// or with a header from an untrusted peer, is closed.
func TestProxyProtocol(t *testing.T) {
	const header = "PROXY TCP4 1.2.3.4 5.6.7.8 1111 443\r\n"
	source, destination := &net.TCPAddr{IP: net.IP{1, 2, 3, 4}, Port: 1111},
		&net.TCPAddr{IP: net.IP{5, 6, 7, 8}, Port: 443}
	binary := string(must(proxyproto.HeaderProxyFromAddrs(2, source, destination).Format()))
	b := backendOf("db", greetingTarget(t, "a"))
	b.SendProxy, b.AllowedNetworks = true, []netip.Prefix{netip.MustParsePrefix("1.2.3.4/32")}
	table, address := servicePortOf(b, routing.TCP)
	table.ServicePorts[0].AcceptProxy = true
	table.Routes = tableOf(backendOf("web", echoTarget(t, "a"))).Routes
	f := start(t, table, trustLoopback, func(c *Config, _ *limits) { c.AcceptProxy = true })
	for _, sent := range []string{header, binary} {
		expect(t, "data at the target", dialRaw(t, address).exchangeAll(t, sent+"x"), "a"+header+"x")
		h := f.dial().send(sent).sendGet("web", "/", "X-Forwarded-For: 9.9.9.9").readReply().Header
		expect(t, "forwarded address", h.Get("Got-X-Forwarded-For")+" "+h.Get("Got-X-Forwarded-Port"), "1.2.3.4 443")
	}
	for _, sent := range []string{"x", "PROXY TCP4 1.2.3.4\r\n", binary[:20], "PROXY " + strings.Repeat("x", 1000)} {
		expect(t, fmt.Sprintf("response to %.30q", sent), dialRaw(t, address).exchangeAll(t, sent), "")
	}
	_ = f.Shutdown(canceledContext())
	start(t, table)
	expect(t, "response to an untrusted peer", dialRaw(t, address).exchangeAll(t, header), "")
}

// T-11: a connection that starts with one client's address is not reused for another client.
func TestSendProxyWithHTTP(t *testing.T) {
	server := httptest.NewUnstartedServer(echoRemoteAddr)
	server.Listener = &proxyproto.Listener{Listener: server.Listener}
	server.Start()
	defer server.Close()
	b := backendOf("web", targetAt("a", server.Listener.Addr().String()))
	b.SendProxy = true
	f := start(t, tableOf(reusing(b)))
	for range 2 {
		c := f.dial()
		expect(t, "address at the target", c.sendGet("web", "/").readReply().body, c.LocalAddr().String())
	}
}

// T-16: a TLS connection whose server name matches a passthrough reaches its target unchanged. The proxy terminates all others.
func TestTLSPassthrough(t *testing.T) {
	server := httptest.NewTLSServer(echo("inner"))
	defer server.Close()
	table := tableOf(backendOf("web", echoTarget(t, "terminated")))
	table.Passthroughs = tableOf(backendOf("db.example", targetAt("a", server.Listener.Addr().String()))).Routes
	address := start(t, table).Addr(KindHTTPS).String()
	for name, want := range map[string]string{"DB.example": "inner", "web": "terminated", "": "terminated"} {
		expect(t, "GET with the server name "+name, dialTLS(t, address, name).sendGet("web", "/").readReply().body,
			want)
	}
	dialRaw(t, address).send("GET / HTTP/1.1\r\n\r\n").readUntilClosed(t)
}

func udpTarget(t *testing.T, name string) routing.Target {
	conn := must(net.ListenPacket("udp", "127.0.0.1:0"))
	t.Cleanup(func() { conn.Close() })
	go func() {
		for buffer := make([]byte, maxDatagramSize); ; {
			n, client, err := conn.ReadFrom(buffer)
			if err != nil {
				return
			}
			_, _ = conn.WriteTo(append([]byte(name), buffer[:n]...), client)
		}
	}()
	return targetAt(name, conn.LocalAddr().String())
}

func dialUDP(t *testing.T, address string) *rawConn { return wrap(t, must(net.Dial("udp", address))) }

func (c *rawConn) exchangeDatagram(data string) string {
	buffer := make([]byte, maxDatagramSize)
	return string(buffer[:must(c.send(data).Read(buffer))])
}

// T-45, T-13: a client keeps its target, and replies come from the address that the client sent to.
func TestUDPSessions(t *testing.T) {
	targets := map[string]routing.Target{"a": udpTarget(t, "a"), "b": udpTarget(t, "b")}
	addr := unusedAddress()
	tableWith := func(targets ...routing.Target) *routing.Table {
		return &routing.Table{
			ServicePorts: []routing.ServicePort{
				{Port: addr.Port(), Protocol: routing.UDP, Backend: backendOf("dns", targets...)},
			},
			VIPs: []*routing.VIP{{Addr: netip.MustParseAddr("127.11.0.1"), Port: addr.Port(), Protocol: routing.UDP,
				Backend: backendOf("vip", udpTarget(t, "vip"))}},
		}
	}
	f := start(t, tableWith(targets["a"], targets["b"]))
	first, second := dialUDP(t, addr.String()), dialUDP(t, addr.String())
	name, otherName := first.exchangeDatagram(""), second.exchangeDatagram("")
	expect(t, "two clients have different targets", name != otherName, true)
	large := strings.Repeat("x", 60_000)
	for range 3 {
		expect(t, "the same target echoes a large datagram", first.exchangeDatagram(large) == name+large, true)
	}
	expect(t, "reply of the VIP", dialUDP(t, fmt.Sprintf("127.11.0.1:%d", addr.Port())).exchangeDatagram("1"), "vip1")
	f.Update(tableWith(targets[otherName]))
	expect(t, "reply after the target has left", first.exchangeDatagram(""), otherName)
}

// T-45: a client leaves a target that is stopping or unhealthy, and still receives the reply that the target owes it.
func TestUDPClientLeavesUnavailableTarget(t *testing.T) {
	for _, state := range []routing.TargetState{routing.Draining, routing.Down} {
		socket := must(net.ListenPacket("udp", "127.0.0.1:0"))
		defer socket.Close()
		old := targetAt("old", socket.LocalAddr().String())
		table, address := servicePortOf(backendOf("dns", old), routing.UDP)
		f := start(t, table)

		client := dialUDP(t, address).send("1")
		buffer := make([]byte, 8)
		_, session, err := socket.ReadFrom(buffer)
		if err != nil {
			t.Fatal(err)
		}

		old.State = state
		port := table.ServicePorts[0]
		port.Backend = backendOf("dns", old, udpTarget(t, "new"))
		f.Update(&routing.Table{ServicePorts: []routing.ServicePort{port}})
		expect(t, "reply after the update", client.exchangeDatagram("2"), "new2")

		must(socket.WriteTo([]byte("old1"), session))
		expect(t, "late reply", string(buffer[:must(client.Read(buffer))]), "old1")
	}
}

// T-45: the stable version serves if the canary has all the weight but no target.
func TestUDPClientKeepsFallbackTarget(t *testing.T) {
	b := backendOf("dns", udpTarget(t, "a"), udpTarget(t, "b"))
	b.Canary = &routing.Canary{Percent: 100}
	table, address := servicePortOf(b, routing.UDP)
	f := start(t, table)
	updateTargets := func(targets ...routing.Target) {
		port := table.ServicePorts[0]
		port.Backend = backendOf("dns", targets...)
		port.Backend.Canary = b.Canary
		f.Update(&routing.Table{ServicePorts: []routing.ServicePort{port}})
	}

	client := dialUDP(t, address)
	first := client.exchangeDatagram("")
	for range 4 {
		expect(t, "target of a later datagram", client.exchangeDatagram(""), first)
		updateTargets(b.Targets...)
	}

	canary := udpTarget(t, "canary")
	canary.IsCanary = true
	updateTargets(append(b.Targets, canary)...)
	expect(t, "target once the canary is up", client.exchangeDatagram(""), "canary")
}

// T-45: once a UDP port has its maximum number of sessions, new clients are dropped and existing ones are still served.
func TestUDPSessionLimit(t *testing.T) {
	table, address := servicePortOf(backendOf("dns", udpTarget(t, "a")), routing.UDP)
	f := start(t, table, func(_ *Config, l *limits) { l.udpSessionsPerPort = 1 })
	first := dialUDP(t, address)
	first.exchangeDatagram("")
	dialUDP(t, address).send("x")
	eventually(t, "the second client is dropped", func() bool { return f.Stats().Backends[0].Local.Errors == 1 })
	expect(t, "reply to the first client", first.exchangeDatagram("1"), "a1")
}

// T-45: a UDP session ends after its idle timeout, or at once if the target refuses a datagram.
func TestUDPSessionEndsWhenIdleOrRefused(t *testing.T) {
	for timeout, target := range map[time.Duration]routing.Target{
		shortTimeout: udpTarget(t, "a"), time.Hour: targetAt("dead", unusedAddress().String()),
	} {
		table, address := servicePortOf(backendOf("dns", target), routing.UDP)
		f := start(t, table, func(_ *Config, l *limits) { l.udpTimeout = timeout })
		dialUDP(t, address).send("x")
		eventually(t, "the session with "+target.Name+" ends", func() bool {
			stats := f.targetStats(0)
			return stats.Total() == 1 && stats.Active == 0
		})
	}
}

// T-16: As with marathon-lb, the redirect from "/" applies only to the app's hosts.
func TestServicePortDoesNotRedirectRoot(t *testing.T) {
	b := backendOf("web", echoTarget(t, "a"))
	b.RootRedirect = "/home"
	table, address := servicePortOf(b, routing.HTTP)
	start(t, table)
	expect(t, "status for /", dialRaw(t, address).sendGet("x", "/").readReply().StatusCode, 200)
}

func TestReservedPortStaysClosed(t *testing.T) {
	table, address := servicePortOf(backendOf("db", greetingTarget(t, "a")), routing.TCP)
	port := table.ServicePorts[0].Port
	table.VIPs = []*routing.VIP{{Addr: netip.MustParseAddr("127.0.0.2"), Port: port, Protocol: routing.TCP,
		Backend: table.ServicePorts[0].Backend}}
	f := start(t, table, func(c *Config, _ *limits) {
		c.VIPs = true
		c.ReservedPorts = map[uint16]bool{port: true}
	})
	expect(t, "the service port is closed", isRefused(address), true)
	expect(t, "the VIP is closed", isRefused(fmt.Sprint("127.0.0.2:", port)), true)
	expect(t, "the port is reported", strings.Contains(fmt.Sprint(f.snapshot.Load().problems), "--reserved_ports"), true)
}
