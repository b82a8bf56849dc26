package proxy

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strconv"
	"strings"
	"testing"

	"stadion/marathonapi/routing"
)

// T-17, T-40: the first matching route handles a request, even if it has no targets.
func TestFirstMatchingRouteHandlesRequest(t *testing.T) {
	route := func(host, path, name string) *routing.Route {
		return &routing.Route{Match: routing.Match{Host: host, Path: path},
			Backend: backendOf(name, echoTarget(t, name))}
	}
	table := &routing.Table{Routes: []*routing.Route{
		{Match: routing.Match{Host: "a.example", Path: "/empty"}, Backend: backendOf("empty")},
		route("a.example", "/api", "api"), route("a.example", "", "site"), route("*.example", "", "wildcard"),
		route("", "/.well-known", "acme"),
	}}
	table.Backends, table.ByAppID = []*routing.Backend{table.Routes[1].Backend}, map[string]int{"/api": 0}
	f := start(t, table)
	for _, c := range []struct{ host, uri, want string }{
		{"a.example", "/apiary", "api"}, {"A.Example.:8080", "/", "site"}, {"b.example", "/api", "wildcard"},
		{"other", "/.well-known/x", "acme"}, {"other", "http://a.example/api?x", "api"},
	} {
		expect(t, "GET "+c.host+c.uri, f.get(c.host, c.uri).body, c.want)
	}
	for _, host := range []string{"a.example", "other"} {
		r := f.get(host, "/empty")
		expect(t, "status for "+host, r.StatusCode, 503)
		expect(t, "Retry-After for "+host, r.Header.Get("Retry-After"), "1")
	}
	c := dialRaw(t, f.Addr(KindAppID).String())
	expect(t, "GET by app ID", c.sendGet("x", "/", appIDHeader+": /api").readReply().body, "api")
	expect(t, "status for an unknown app ID", c.sendGet("x", "/", appIDHeader+": /x").readReply().StatusCode, 503)
}

// T-43.
func TestHostPathAndQueryAreForwardedUnchanged(t *testing.T) {
	f := start(t, tableOf(backendOf("web", echoTarget(t, "a"))))
	for _, uri := range []string{
		"/a%2Fb", "//a//b%2f", "/a;b?c;d=%zz&&e", "/../a/./b", "/a?", "/{x}|\"ü\"", "/%41?a+b%20c", "/http://x/",
	} {
		r := f.get("WEB:81", uri)
		expect(t, "forwarded URI", r.Header.Get("Got-Uri"), uri)
		expect(t, "forwarded host", r.Header.Get("Got-Host"), "WEB:81")
	}
	r := f.get("web", "/", "Traceparent: 00-1-2-01", "Connection: X-Hop", "X-Hop: 1")
	expect(t, "forwarded traceparent", r.Header.Get("Got-Traceparent"), "00-1-2-01")
	for _, name := range []string{"X-Hop", "User-Agent", "Accept-Encoding"} {
		expect(t, "forwarded "+name, r.Header.Get("Got-"+name), "")
	}
}

// T-43.
func TestForwardedHeadersAreAcceptedOnlyFromTrustedProxies(t *testing.T) {
	table := tableOf(backendOf("web", echoTarget(t, "a")))
	forwarded := func(f *fixture) string {
		h := f.get("web", "/", "X-Forwarded-For: 1.2.3.4", "X-Forwarded-Proto: https", "X-Forwarded-Port: 443",
			"X-Forwarded-Host: h", "Connection: X-Forwarded-For").Header
		return strings.Join([]string{h.Get("Got-X-Forwarded-For"), h.Get("Got-X-Forwarded-Proto"),
			h.Get("Got-X-Forwarded-Port"), h.Get("Got-X-Forwarded-Host")}, "|")
	}
	f := start(t, table)
	port := tcpAddrPort(f.Addr(KindHTTP)).Port()
	expect(t, "headers from a client", forwarded(f), fmt.Sprintf("127.0.0.1|http|%d|", port))
	expect(t, "headers from a proxy", forwarded(start(t, table, trustLoopback)), "1.2.3.4, 127.0.0.1|https|443|h")
	r := dialTLS(t, f.Addr(KindHTTPS).String(), "other").sendGet("web", "/").readReply()
	expect(t, "X-Forwarded-Proto with TLS", r.Header.Get("Got-X-Forwarded-Proto"), "https")
}

// T-43: malformed requests are rejected, and the proxy keeps serving.
func TestMalformedRequests(t *testing.T) {
	f := start(t, tableOf(backendOf("web", echoTarget(t, "a"))))
	const post = "POST / HTTP/1.1\r\nHost: web\r\n"
	for name, c := range map[string]struct {
		request string
		want    int
	}{
		"binary":             {strings.Repeat("\x16\x03\x01\x00", 8) + "\r\n\r\n", 400},
		"no host":            {"GET / HTTP/1.1\r\n\r\n", 400},
		"two hosts":          {post + "Host: other\r\n\r\n", 400},
		"two lengths":        {post + "Content-Length: 1\r\nContent-Length: 2\r\n\r\nab", 400},
		"negative length":    {post + "Content-Length: -1\r\n\r\n", 400},
		"space before colon": {post + "Transfer-Encoding : chunked\r\n\r\n", 400},
		"unknown encoding":   {post + "Transfer-Encoding: gzip\r\n\r\n", 501},
		"broken chunk":       {post + "Transfer-Encoding: chunked\r\n\r\nzz\r\n", 400},
		"bad upgrade":        {post + "Connection: upgrade\r\nUpgrade: \xff\r\n\r\n", 400},
		"bad escape":         {"GET /%zz HTTP/1.1\r\nHost: web\r\n\r\n", 400},
		"connect":            {"CONNECT web:22 HTTP/1.1\r\nHost: web\r\n\r\n", 400},
		"opaque URL":         {"GET web:x://y/z HTTP/1.1\r\nHost: web\r\n\r\n", 400},
		"PROXY header":       {"PROXY TCP4 1.2.3.4 1.2.3.4 1 2\r\n" + post + "\r\n", 400},
		"largest headers":    {post + "Connection: X\r\nX: " + strings.Repeat("x", 127<<10) + "\r\n\r\n", 200},
		"oversized headers":  {post + "X: " + strings.Repeat("x", 128<<10) + "\r\n\r\n", 431},
	} {
		expect(t, "status for "+name, f.dial().send(c.request).readHead().StatusCode, c.want)
	}
	expect(t, "GET afterward", f.get("web", "/").body, "a")
}

// T-40: a broken response yields 502, or an aborted connection once the headers are sent.
func TestMalformedResponses(t *testing.T) {
	respond := func(response string) *rawConn {
		target := tcpTarget(t, "a", func(conn net.Conn) {
			must(http.ReadRequest(wrap(t, conn).reader))
			_, _ = io.WriteString(conn, response)
		})
		return start(t, tableOf(backendOf("web", target))).dial().sendGet("web", "/")
	}
	for _, response := range []string{
		"", "nonsense\r\n\r\n", "HTTP/1.1 099 Low\r\n\r\n", "HTTP/1.1 101 Switching\r\n\r\n",
		"HTTP/1.1 101 Switching\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\n",
		"HTTP/1.1 200 OK\r\nX: " + strings.Repeat("x", 2<<20) + "\r\n\r\n",
	} {
		expect(t, fmt.Sprintf("status for %.40q", response), respond(response).readHead().StatusCode, 502)
	}
	got := respond("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n").readUntilClosed(t)
	expect(t, "a truncated response looks complete", strings.HasSuffix(got, "0\r\n\r\n"), false)
	r := respond("HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\n<html>").readReply()
	expect(t, "Content-Type that the app did not send", r.Header.Get("Content-Type"), "")
}

// T-16, T-11.
func TestPathsAndHeadersAreRewritten(t *testing.T) {
	b := backendOf("web", echoTarget(t, "a"))
	b.LocationPrefix, b.RootRedirect, b.HSTS = "/wiki", "/home", true
	b.RequestHeaders = []routing.HeaderRule{
		{Action: "set", Name: "host", Value: "inner"}, {Action: "add", Name: "A", Value: "2"},
		{Action: "del", Name: "B"},
	}
	b.ResponseHeaders = []routing.HeaderRule{{Action: "set", Name: "X-Frame-Options", Value: "DENY"}}
	table := tableOf(b)
	table.Routes[0].StripPrefix = "/wiki"
	f := start(t, table)
	for uri, want := range map[string]string{"/wiki/a%20b?c;d": "/a%20b?c;d", "/wikix": "/x", "/w": "/w"} {
		expect(t, "forwarded URI of "+uri, f.get("web", uri).Header.Get("Got-Uri"), want)
	}
	for location, want := range map[string]string{
		"http://web/login?a#b": "/wiki/login?a#b", "/login": "/wiki/login", "login": "login",
		"http://other/x": "http://other/x", "//other/x": "//other/x",
	} {
		expect(t, "Location "+location, f.get("web", "/x", "Send-Location: "+location).Header.Get("Location"), want)
	}
	h := f.get("web", "/x", "A: 1", "B: 1").Header
	expect(t, "request headers", fmt.Sprint(h["Got-Host"], h["Got-A"], h["Got-B"]), "[inner] [1 2] []")
	expect(t, "X-Frame-Options", h.Get("X-Frame-Options"), "DENY")
	expect(t, "HSTS", h.Get("Strict-Transport-Security"), "max-age=15768000")
	r := f.get("web", "/")
	expect(t, "GET /", fmt.Sprint(r.StatusCode, r.Header["Location"]), "301 [/home]")
	r = f.get("web", "/wiki") // Like HAProxy, the proxy tests for the root after it has removed the prefix.
	expect(t, "GET /wiki", fmt.Sprint(r.StatusCode, r.Header["Location"]), "301 [/home]")
}

// T-18.
func TestRedirectToHTTPS(t *testing.T) {
	table := tableOf(backendOf("web", echoTarget(t, "a")))
	table.Redirects = []routing.Match{{Host: "web", Path: "/pay"}}
	table.Passwords = []routing.Password{{Match: routing.Match{Host: "web", Path: "/pay/secret"}, App: "/web", Invalid: true}}
	f := start(t, table)
	r := f.get("web", "/pay/secret?a=1", "X-Forwarded-Proto: https")
	expect(t, "response", fmt.Sprint(r.StatusCode, r.Header["Location"]), "301 [https://web/pay/secret?a=1]")
	expect(t, "Location for a client that named a port", f.get("web:8090", "/pay").Header.Get("Location"),
		fmt.Sprintf("https://web:%d/pay", tcpAddrPort(f.Addr(KindHTTPS)).Port()))
	expect(t, "GET of another path", f.get("web", "/").body, "a")
	expect(t, "GET with TLS", dialTLS(t, f.Addr(KindHTTPS).String(), "").sendGet("web", "/pay").readReply().body, "a")
	expect(t, "GET through a proxy",
		start(t, table, trustLoopback).get("web", "/pay", "X-Forwarded-Proto: https").body, "a")
}

// T-16: the list of allowed networks is matched against the connection and never against a header.
func TestAllowedNetworks(t *testing.T) {
	target := echoTarget(t, "a")
	inside, outside, invalid := backendOf("inside", target), backendOf("outside", target), backendOf("invalid", target)
	inside.AllowedNetworks, invalid.DenyAll = loopback, true
	outside.AllowedNetworks = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}
	table, address := servicePortOf(outside, routing.TCP)
	table.Routes = tableOf(inside, outside, invalid).Routes
	f := start(t, table, trustLoopback)
	for host, want := range map[string]int{"inside": 200, "outside": 403, "invalid": 403} {
		expect(t, "status for "+host, f.get(host, "/", "X-Forwarded-For: 10.0.0.1").StatusCode, want)
	}
	expect(t, "data on the TCP port", dialRaw(t, address).sendGet("x", "/").readUntilClosed(t), "")
}

func TestAllowedNetworksBehindIngress(t *testing.T) {
	target := echoTarget(t, "a")
	inside, office, open := backendOf("inside", target), backendOf("office", target), backendOf("open", target)
	inside.AllowedNetworks = loopback
	office.AllowedNetworks = []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}
	f := start(t, tableOf(inside, office, open), trustLoopback, func(c *Config, _ *limits) { c.ChecksForwardedClient = true })

	for clients, want := range map[string]int{
		"127.0.0.1": 200, "203.0.113.9": 403, "203.0.113.9:4711": 403, "127.0.0.1, 203.0.113.9": 403,
		"unknown": 403, "unknown, 127.0.0.2": 403, "127.0.0.1, unknown": 403,
	} {
		expect(t, "status for "+clients, f.get("inside", "/", "X-Forwarded-For: "+clients).StatusCode, want)
	}
	expect(t, "status without a list", f.get("open", "/", "X-Forwarded-For: unknown").StatusCode, 200)
	expect(t, "status for an unlisted peer", f.get("office", "/", "X-Forwarded-For: 192.0.2.1").StatusCode, 403)
}

// T-44: each part of a body arrives before the next part is sent, in both directions at once.
func TestBodiesAreStreamed(t *testing.T) {
	f := start(t, tableOf(backendOf("web", httpTarget(t, "a", func(w http.ResponseWriter, r *http.Request) {
		controller := http.NewResponseController(w)
		_ = controller.EnableFullDuplex()
		w.Header()["Content-Length"] = r.Header["Send-Length"]
		for range 3 {
			_, _ = io.WriteString(w, readString(r.Body, 2))
			_ = controller.Flush()
		}
		_, _ = io.Copy(io.Discard, r.Body) // In full-duplex mode, net/http cannot reuse the connection otherwise.
	}))))
	for _, header := range []string{"Send-Length: 6\r\n", ""} {
		c := f.dial().send("POST / HTTP/1.1\r\nHost: web\r\nTransfer-Encoding: chunked\r\n" + header +
			"\r\n2\r\nab\r\n")
		body := c.readHead().Body
		expect(t, "first part", readString(body, 2), "ab")
		c.send("2\r\ncd\r\n")
		expect(t, "second part", readString(body, 2), "cd")
		c.send("2\r\nef\r\n0\r\n\r\n")
		expect(t, "last part", string(must(io.ReadAll(body))), "ef")
	}
}

// T-44.
func TestLargeBodyAndExpectContinue(t *testing.T) {
	f := start(t, tableOf(backendOf("web", echoTarget(t, "a"))))
	body := strings.Repeat("0123456789", 1<<20)
	c := f.dial().send("PUT / HTTP/1.1\r\nHost: web\r\nExpect: 100-continue\r\nContent-Length: " +
		strconv.Itoa(len(body)) + "\r\n\r\n")
	expect(t, "first status", c.readHead().StatusCode, 100)
	r := c.send(body).readReply()
	for r.StatusCode == 100 {
		r = c.readReply()
	}
	expect(t, "the body is intact", r.body == "a"+body, true)
	expect(t, "next request on the connection", c.sendGet("web", "/").readReply().body, "a")
}

// The unread part of a body must never be parsed as a request.
func TestConnectionIsClosedAfterEarlyResponse(t *testing.T) {
	early := tcpTarget(t, "a", func(conn net.Conn) {
		must(http.ReadRequest(wrap(t, conn).reader))
		_, _ = io.WriteString(conn, "HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n")
		_, _ = io.Copy(io.Discard, conn)
	})
	f := start(t, tableOf(backendOf("web", early)))
	for host, want := range map[string]int{"web": 403, "unknown": 503} {
		c := f.dial().send("POST / HTTP/1.1\r\nHost: " + host + "\r\nContent-Length: 1000\r\n\r\nx")
		expect(t, "status for "+host, c.readReply().StatusCode, want)
		expect(t, "data after the response", c.sendGet("web", "/smuggled").readUntilClosed(t), "")
	}
}

// T-45: gRPC needs HTTP/2 on both sides and trailers.
func TestHTTP2AndTrailers(t *testing.T) {
	b := backendOf("web", httpTarget(t, "a", func(w http.ResponseWriter, r *http.Request) {
		body := must(io.ReadAll(r.Body))
		fmt.Fprint(w, r.Proto, r.Header["Te"], string(body), r.Trailer["Sum"])
		w.(http.Flusher).Flush()
		w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
	}))
	b.Scheme = "h2c"
	f := start(t, tableOf(b))
	transport := &http.Transport{Protocols: new(http.Protocols),
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	transport.Protocols.SetHTTP2(true)
	transport.Protocols.SetUnencryptedHTTP2(true)
	defer transport.CloseIdleConnections()
	for _, kind := range []Kind{KindHTTP, KindHTTPS} {
		request := must(http.NewRequest("POST", fmt.Sprintf("%s://%s/", kind, f.Addr(kind)),
			io.MultiReader(bytes.NewBufferString("body"))))
		request.Host, request.Header["Te"], request.Trailer = "web", []string{"trailers"}, http.Header{"Sum": {"7"}}
		response := must(transport.RoundTrip(request))
		expect(t, "response", response.Proto+" "+string(must(io.ReadAll(response.Body))),
			"HTTP/2.0 HTTP/2.0[trailers]body[7]")
		expect(t, "trailer", response.Trailer.Get("Grpc-Status"), "0")
	}
}

func upgradingTarget(t *testing.T) routing.Target {
	return httpTarget(t, "a", func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") == "" {
			return
		}
		conn, buffered, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		fmt.Fprintf(conn, "HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n", r.Header.Get("Upgrade"))
		_, _ = io.Copy(conn, buffered)
		fmt.Fprint(conn, "bye")
	})
}

// T-45, T-27: a WebSocket survives the removal of its route and can be half-closed.
func TestWebSocket(t *testing.T) {
	f := start(t, tableOf(backendOf("web", upgradingTarget(t))))
	expect(t, "status of an upgrade to h2c", f.get("web", "/", "Connection: Upgrade", "Upgrade: h2c").StatusCode, 200)
	c := f.dial().sendGet("web", "/", "Connection: Upgrade", "Upgrade: websocket")
	expect(t, "status", c.readHead().StatusCode, 101)
	f.Update(tableOf())
	expect(t, "echo", readString(c.send("ping").reader, 4), "ping")
	_ = closeWrite(c.Conn)
	expect(t, "data after the half-close", c.readUntilClosed(t), "bye")
}

// T-11.
func TestHTTPSTarget(t *testing.T) {
	server := httptest.NewTLSServer(echo("a"))
	defer server.Close()
	target := targetAt("a", server.Listener.Addr().String())
	verified, unverified := backendOf("verified", target), backendOf("unverified", target)
	verified.Scheme, unverified.Scheme, unverified.SkipVerify = "https", "https", true
	table, address := servicePortOf(unverified, routing.TCP)
	table.Routes = tableOf(verified, unverified).Routes
	f := start(t, table)
	expect(t, "status with an unknown authority", f.get("verified", "/").StatusCode, 502)
	expect(t, "GET without verification", f.get("unverified", "/").body, "a")
	expect(t, "GET on the TCP port", dialRaw(t, address).sendGet("x", "/").readReply().body, "a")
}
