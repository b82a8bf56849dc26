package proxy

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"

	"stadion/marathonapi/routing"
)

// T-18: The routing table decides which passwords the routes of an app have.
func TestPasswordAppliesOnlyToListedApp(t *testing.T) {
	table := tableOf(backendOf("shop", echoTarget(t, "a")), backendOf("open", echoTarget(t, "b")))
	table.Passwords = []routing.Password{
		{Match: routing.Match{Path: "/broken"}, App: "/thief", Invalid: true},
		{Match: routing.Match{Path: "/orders"}, App: "/thief", User: "alice", Hash: secretHashes[0]},
		{Match: routing.Match{Host: "shop"}, App: "/shop", User: "bob", Hash: secretHashes[0]},
	}
	f := start(t, table)
	expect(t, "status with the other app's password", f.get("shop", "/orders", basicAuth("alice:secret")).StatusCode, 401)
	expect(t, "status with the app's own password", f.get("shop", "/orders", basicAuth("bob:secret")).StatusCode, 200)
	expect(t, "status beside an invalid password", f.get("shop", "/broken", basicAuth("bob:secret")).StatusCode, 200)
	expect(t, "status of an app without a password", f.get("open", "/orders/../x").StatusCode, 200)
}

// loginTarget authenticates connections like an NTLM server. It responds with its name and the connection's user.
func loginTarget(t *testing.T, name string) routing.Target {
	var users sync.Map
	return httpTarget(t, name, func(w http.ResponseWriter, r *http.Request) {
		if _, user, ok := strings.Cut(r.Header.Get("Authorization"), " "); ok {
			users.Store(r.RemoteAddr, user)
		}
		user, _ := users.LoadOrStore(r.RemoteAddr, "anonymous")
		fmt.Fprint(w, name, " ", user)
	})
}

func TestAuthenticatedConnectionStaysPrivate(t *testing.T) {
	for _, scheme := range []string{"NTLM", "Negotiate", "negotiate"} {
		b := backendOf("web", loginTarget(t, "a"), loginTarget(t, "b"))
		if scheme != "NTLM" {
			b.Reuse = routing.ReuseAllowed
		}
		f := start(t, tableOf(b))
		ann := f.dial()
		first := ann.sendGet("web", "/", "Authorization: "+scheme+" ann").readReply().body
		for range 3 {
			expect(t, scheme+": response to the same client", ann.sendGet("web", "/").readReply().body, first)
			expect(t, scheme+": responses to a stranger", fmt.Sprint(f.tally(4, "web")), "map[a anonymous:2 b anonymous:2]")
		}
		ann.Close()
		expect(t, scheme+": responses afterward", fmt.Sprint(f.tally(4, "web")), "map[a anonymous:2 b anonymous:2]")
	}
}

func TestPrivateConnectionsAreLimitedAndClosed(t *testing.T) {
	closed := make(chan struct{}, maxPrivateBackends+1)
	target := tcpTarget(t, "a", func(conn net.Conn) {
		_, _ = conn.Read(make([]byte, 4096))
		_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
		_, _ = io.Copy(io.Discard, conn)
		closed <- struct{}{}
	})
	var backends []*routing.Backend
	for n := range maxPrivateBackends + 1 {
		backends = append(backends, backendOf(fmt.Sprint("web", n), target))
	}
	c := start(t, tableOf(backends...), func(_ *Config, l *limits) { l.clientTimeout = 2 * patience }).dial()
	for _, b := range backends {
		expect(t, "status", c.sendGet(b.Name, "/", "Authorization: NTLM ann").readReply().StatusCode, 200)
	}
	eventually(t, "the connection beyond the limit is closed", func() bool { return len(closed) == 1 })
	c.Close()
	eventually(t, "all private connections are closed", func() bool { return len(closed) == len(backends) })
}

func TestForgedClientAddressIsNotPassedOn(t *testing.T) {
	table := tableOf(backendOf("web", echoTarget(t, "a")))
	forged := []string{"X-Real-IP: 10.6.6.6", "x_real_ip: 10.6.6.6", "X_Forwarded-For: 10.6.6.6", "X-Forwarded-For: 10.0.0.7"}
	for want, f := range map[string]*fixture{"": start(t, table), "10.0.0.7": start(t, table, trustLoopback)} {
		header := f.get("web", "/", forged...).Header
		expect(t, "X-Real-IP", header.Get("Got-X-Real-Ip"), want)
		if strings.Contains(fmt.Sprint(header), "10.6.6.6") {
			t.Errorf("the app received the forged address: %v", header)
		}
	}
}

// T-47: An app cannot use up the connections, whichever kind of port its clients use.
func TestAppGetsShareOfConnections(t *testing.T) {
	const limit = 8
	const share = 6
	for _, protocol := range []routing.Protocol{"", routing.HTTP, routing.TCP} {
		greedy := backendOf("greedy", echoTarget(t, "a"))
		table, address := servicePortOf(greedy, protocol)
		table.Routes = tableOf(greedy, backendOf("other", echoTarget(t, "b"))).Routes
		if protocol == "" {
			table.ServicePorts = nil
		}
		f := start(t, table, func(c *Config, _ *limits) { c.MaxConnections = limit })
		if protocol == "" {
			address = f.Addr(KindHTTP).String()
		}
		var conns []*rawConn
		for range share {
			c := dialRaw(t, address)
			conns = append(conns, c)
			expect(t, "GET within the share", c.sendGet("greedy", "/").readReply().body, "a")
		}
		rejected := dialRaw(t, address).sendGet("greedy", "/").readUntilClosed(t)
		expect(t, "503 beyond the share", strings.Contains(rejected, " 503 "), protocol == "")
		expect(t, "RejectedConnections", f.Stats().RejectedConnections, 1)
		expect(t, "GET of another app", f.get("other", "/").body, "b")
		expect(t, "GET on an earlier connection", conns[1].sendGet("greedy", "/").readReply().body, "a")
		conns[0].Close()
		eventually(t, "the closed connections are released", func() bool { return f.Stats().Connections == share-1 })
		expect(t, "GET after a connection was closed", dialRaw(t, address).sendGet("greedy", "/").readReply().body, "a")
	}
}
