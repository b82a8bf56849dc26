package proxy

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"testing"

	"stadion/marathonapi/routing"
)

// T-18: No spelling of a protected host or path reaches the app without the password.
func TestPasswordsCannotBeBypassed(t *testing.T) {
	app := backendOf("web", echoTarget(t, "a"))
	table := &routing.Table{Routes: []*routing.Route{
		{Match: routing.Match{Host: "shop.example", Path: "/wiki"}, StripPrefix: "/wiki", Backend: app},
		{Match: routing.Match{Host: "*.example"}, Backend: app},
	}}
	for _, m := range []routing.Match{{Host: "shop.example", Path: "/wiki/admin"}, {Host: "shop.example", Path: "/admin"},
		{Host: "shop.example", Path: "/my%20files"}, {Host: "staff.example"}} {
		table.Passwords = append(table.Passwords, routing.Password{Match: m, User: "anna", Hash: secretHashes[0]})
	}
	f := start(t, table)
	for _, c := range []struct {
		host, uri string
		want      int
	}{
		{"shop.example", "/wiki/page", 200}, {"shop.example", "/a..b/...", 200}, {"open.example", "/a/../admin", 200},
		{"[::1]:80", "/", 503},
		{"SHOP.example.:8080", "/admin", 401}, {"open.example", "http://shop.example/admin", 401},
		{"staff.example:1.example:80", "/", 400},
		{"shop.example", "/%6dy%20files", 401}, {"shop.example", `/\admin`, 401}, {"shop.example", "/./admin", 401},
		{"shop.example", "/wikiadmin", 401}, {"shop.example", "/wiki%61dmin", 401},
		{"shop.example", "/wiki/../admin", 400}, {"shop.example", "/wiki/../x", 400}, {"shop.example", "/wiki../x", 400},
		{"shop.example", "/%61dmin/../x", 401}, {"shop.example", "//admin/..;/x", 401},
		{"shop.example", "/a%2fb/../admin", 401}, {"shop.example", "/x/../admin/%2e%2e/y", 401},
		{"shop.example", "/x/../admin#/../y", 400}, {"open.example", "/a#b", 400},
	} {
		expect(t, "status for "+c.host+c.uri, f.get(c.host, c.uri).StatusCode, c.want)
	}
	expect(t, "status with the password", f.get("shop.example", "/wikiadmin", basicAuth("anna:secret")).StatusCode, 200)
}

// T-43: A space in an HTTP/2 path must not become part of the request line that the app receives.
func TestHTTP2CannotSplitRequestLine(t *testing.T) {
	target := tcpTarget(t, "a", func(conn net.Conn) {
		_, _ = conn.Read(make([]byte, 4096))
		_, _ = io.WriteString(conn, "HTTP/1.0 200 OK\r\nContent-Length: 0\r\n\r\n")
	})
	f := start(t, tableOf(backendOf("web", target)))
	transport := &http.Transport{ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	defer transport.CloseIdleConnections()
	for uri, want := range map[string]int{"/a": 200, "/ /admin": 400, "/?a /admin": 400} {
		response := must(transport.RoundTrip(&http.Request{Method: "GET", Host: "web", Header: http.Header{},
			URL: &url.URL{Scheme: "https", Host: f.Addr(KindHTTPS).String(), Opaque: uri}}))
		response.Body.Close()
		expect(t, "HTTP version", response.ProtoMajor, 2)
		expect(t, "status for "+uri, response.StatusCode, want)
	}
}

// T-43: The app receives one unambiguous framing, so it cannot take a part of the body for another request.
func TestBodyCannotSmuggleRequest(t *testing.T) {
	const smuggled = "GET /admin HTTP/1.1\r\nHost: web\r\n\r\n"
	chunked := fmt.Sprintf("%x\r\n%s\r\n0\r\n\r\n", len(smuggled), smuggled)
	f := start(t, tableOf(backendOf("web", echoTarget(t, "a"))))
	for _, request := range []string{
		"Content-Length: 4\r\nTransfer-Encoding: chunked\r\n\r\n" + chunked,
		"Connection: Transfer-Encoding\r\nTransfer-Encoding: chunked\r\n\r\n" + chunked,
		fmt.Sprintf("Connection: Content-Length\r\nContent-Length: %d\r\n\r\n%s", len(smuggled), smuggled),
	} {
		for _, method := range []string{"GET", "POST"} {
			got := f.dial().send(method + " / HTTP/1.1\r\nHost: web\r\n" + request).readReply().body
			expect(t, fmt.Sprintf("body that the app read for %s with %.50q", method, request), got, "a"+smuggled)
		}
	}
}

// T-45: A trailer cannot carry a header that the proxy controls.
func TestTrailersCannotForgeHeaders(t *testing.T) {
	target := httpTarget(t, "a", func(w http.ResponseWriter, r *http.Request) {
		must(io.ReadAll(r.Body))
		fmt.Fprint(w, r.Trailer)
	})
	forged := []string{"X-Forwarded-For", "X_Real_IP", "Forwarded", "X-Original-Url", "Host", "Authorization", "X_Role", "Api_Key"}

	for _, scheme := range []string{"http", "h2c"} {
		// One of the requests is retried after the first target has refused it.
		b := backendOf("web", targetAt("closed", unusedAddress().String()), target)
		b.Scheme = scheme
		b.RequestHeaders = []routing.HeaderRule{{Action: "set", Name: "X-Role", Value: "guest"}, {Action: "del", Name: "Api_Key"}}
		f := start(t, tableOf(b), trustLoopback)

		for _, name := range forged {
			for _, announced := range []string{"Sum", "Sum, " + name} {
				request := "POST / HTTP/1.1\r\nHost: web\r\nTransfer-Encoding: chunked\r\nTrailer: " + announced + "\r\n\r\n" +
					"1\r\na\r\n0\r\nSum: 7\r\n" + name + ": forged\r\n\r\n"
				got := f.dial().send(request).readReply().body
				expect(t, fmt.Sprintf("trailers over %s with %s after announcing %q", scheme, name, announced), got, "map[Sum:[7]]")
			}
		}
	}
}

// T-17: A wildcard in tcp mode does not take the TLS connections of a host that another app serves.
func TestExactHostPrecedesWildcardPassthrough(t *testing.T) {
	server := httptest.NewTLSServer(echo("inner"))
	defer server.Close()
	table := tableOf(backendOf("shop.example", echoTarget(t, "terminated")), backendOf("db.example"))
	target := targetAt("a", server.Listener.Addr().String())
	table.Passthroughs = tableOf(backendOf("db.example", target), backendOf("*.example", target)).Routes
	table.Passthroughs[0].Backend.Name = "db"
	address := start(t, table).Addr(KindHTTPS).String()
	for name, want := range map[string]string{"shop.example": "terminated", "db.example": "inner", "x.example": "inner"} {
		expect(t, "GET with the server name "+name, dialTLS(t, address, name).sendGet(name, "/").readReply().body, want)
	}
}

// T-13: A VIP with one of the machine's own addresses does not take over the traffic of other apps.
func TestVIPCannotTakeOverSharedPort(t *testing.T) {
	table := tableOf(backendOf("web", echoTarget(t, "web")))
	thief := backendOf("thief", echoTarget(t, "thief"))
	port := unusedAddress().Port() // The targets are already running, so none of them can bind this port.
	table.VIPs = []*routing.VIP{{Addr: netip.MustParseAddr("127.0.0.1"), Port: port, Protocol: routing.TCP, Backend: thief}}
	f := start(t, table, func(c *Config, _ *limits) { c.HTTP = fmt.Sprintf(":%d", port) })
	expect(t, "GET on the HTTP port", dialRaw(t, fmt.Sprint("127.0.0.1:", port)).sendGet("web", "/").readReply().body, "web")
	if got := f.Problems(); len(got) != 1 || got[0].App != "/thief" {
		t.Errorf("Problems() = %v, want one for /thief", got)
	}
}

// A request that was routed with the previous table must not reach another app that has taken over the backend's name.
// The members of a blue/green deployment do share the backend, because zdd.py relies on its counters.
func TestBackendIsNotReusedForAnotherApp(t *testing.T) {
	blue, green := targetAt("blue", "10.0.0.1:1"), targetAt("green", "10.0.0.2:1")
	blue.App, green.App = "/blue", "/green"
	first, second, other := backendOf("web", blue, green), backendOf("web", green), backendOf("web")
	first.App, second.App, other.App = "/blue", "/green", "/other"
	f := start(t, tableOf(first))
	original := f.snapshot.Load().backends["web"]
	f.Update(tableOf(second))
	expect(t, "backend after the switch to green", f.snapshot.Load().backends["web"], original)
	f.Update(tableOf(other))
	expect(t, "app of the original backend", original.pool.Load().App, "/green")
}
