package haproxy

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// deliver sends data in which HOST stands for the app's host. It returns the status, and the request that the app has received with
// the given headers.
func (s *side) deliver(data string, headers ...string) string {
	received := make(chan string, 10)
	s.serve(0, func(p *peer, request *message) {
		description := request.start[0] + " " + shorten(strings.TrimPrefix(request.start[1], "http://"+s.host()))
		for _, name := range headers {
			if values := request.values(name); values != nil {
				description += fmt.Sprintf(" [%s: %s]", name, shorten(strings.Join(strings.Fields(request.header(name)), " ")))
			}
		}
		received <- strings.TrimSpace(description + " " + request.body)
		respondOK(p, request)
	})

	result := s.exchange(strings.NewReplacer("HOST", s.host(), "CAPITALS", strings.ToUpper(s.host())).Replace(data)).status()
	for len(received) > 0 {
		result += " " + <-received
	}
	return result
}

// requestCells sends unusual requests, and compares what reaches the app.
func requestCells() (cells []cell) {
	add := func(name, data string, headers ...string) {
		cells = append(cells, cell{name: "request/" + name, measure: func(s *side) string { return s.deliver(data, headers...) }})
	}
	start := func(line string) string { return line + " HTTP/1.1\r\nHost: HOST\r\n" }

	for _, target := range []string{"/a|b", "/{id}", `/"q"`, "/a[0]", "/a^b`c", `/a\b`, "/a%2Fb", "/a//b", "//a", "//a|b", "/a/./b",
		"/a/../b", "/a;v=1", "/50%-off", "/%u00e9", "/caf%E9", "/café", "/a#top", "/?", "/?a=1;b=2", "/?q=100%", "/?f={%22a%22:[1]}",
		"/?q=é", "/?a#b"} {
		add("target "+target, start("GET "+target)+"\r\n")
	}
	add("path of 7 kB", start("GET /"+strings.Repeat("a", 7000))+"\r\n")
	add("query of 20 kB", start("GET /?"+strings.Repeat("a", 20_000))+"\r\n")

	for _, header := range []string{"X_Api_Key: 1", "X.Dotted: 1", "Cookie: a=1\r\nCookie: b=2", `Cookie: a={"b": 1}; c`, "X-Empty:",
		"X-Name: Jos\xe9", "X-Folded: a\r\n b", "X-Control: a\x01b", "Proxy-Authorization: Bearer abc", "Pragma: no-cache", "TE: trailers",
		"Accept-Encoding: br", "Range: bytes=0-1", "Expect: none", "X-Real-IP: 192.0.2.1", "X-Forwarded-Host: a.example",
		"Forwarded: for=192.0.2.1", "Content-Length: 0", "X-Original-URL: /a", "Authorization: NTLM abc", "User-Agent:", "X Space: 1",
		"Keep-Alive: 300", "X-Hop: 1\r\nConnection: X-Hop"} {
		name, _, _ := strings.Cut(header, ":")
		add(fmt.Sprintf("header %+q", header), start("GET /")+header+"\r\n\r\n", name)
	}
	for _, size := range []int{8, 30} {
		add(fmt.Sprintf("cookie of %d kB", size), start("GET /")+"Cookie: a="+strings.Repeat("x", size*1000)+"\r\n\r\n", "Cookie")
	}
	add("200 headers", start("GET /")+strings.Repeat("X-Item: 1\r\n", 200)+"\r\n", "X-Item")

	add("nothing is added", start("GET /")+"\r\n", "User-Agent", "Accept-Encoding", "Content-Length", "Via")
	add("nothing is added to Pragma", start("GET /")+"Pragma: no-cache\r\n\r\n", "Cache-Control")
	add("Host twice", start("GET /")+"Host: HOST\r\n\r\n")
	add("Host with a port", "GET / HTTP/1.1\r\nHost: HOST:80\r\n\r\n", "Host")
	add("Host in capitals", "GET / HTTP/1.1\r\nHost: CAPITALS\r\n\r\n", "Host")
	add("version 1.0", "GET / HTTP/1.0\r\nHost: HOST\r\n\r\n")
	add("bare line feeds", "GET / HTTP/1.1\nHost: HOST\n\n")
	add("empty line before the request", "\r\n"+start("GET /")+"\r\n")
	add("two spaces in the request line", start("GET  /")+"\r\n")
	add("absolute target", start("GET http://HOST/a")+"\r\n")
	add("OPTIONS *", start("OPTIONS *")+"\r\n")
	for _, method := range []string{"PURGE", "PROPFIND", "PATCH", "TRACE", "get"} {
		add("method "+method, start(method+" /")+"\r\n")
	}

	const chunked = "Transfer-Encoding: chunked\r\n"
	add("GET with a body", start("GET /")+"Content-Length: 2\r\n\r\n{}", "Content-Length")
	add("DELETE with length 0", start("DELETE /")+"Content-Length: 0\r\n\r\n", "Content-Length")
	add("POST without a length", start("POST /")+"\r\n", "Transfer-Encoding")
	add("POST with the same length twice", start("POST /")+"Content-Length: 2\r\nContent-Length: 2\r\n\r\n{}")
	add("chunked POST", start("POST /")+chunked+"\r\n2;x=1\r\n{}\r\n0\r\n\r\n")
	add("chunked POST with a length", start("POST /")+chunked+"Content-Length: 2\r\n\r\n2\r\n{}\r\n0\r\n\r\n")
	add("identity encoding", start("POST /")+"Transfer-Encoding: identity\r\nContent-Length: 2\r\n\r\n{}")

	// A proxy must keep these requests from the app.
	for name, data := range map[string]string{
		"two different lengths": start("POST /") + "Content-Length: 2\r\nContent-Length: 1\r\n\r\n{}",
		"a negative length":     start("POST /") + "Content-Length: -1\r\n\r\n",
		"a space before colon":  start("POST /") + "Transfer-Encoding : chunked\r\n\r\n0\r\n\r\n",
		"a null byte":           start("GET /") + "X-Null: a\x00b\r\n\r\n",
		"a header of 200 kB":    start("GET /") + "Cookie: a=" + strings.Repeat("x", 200_000) + "\r\n\r\n",
	} {
		cells = append(cells, cell{name: "request/" + name, want: "withheld", measure: func(s *side) string {
			if result := s.deliver(data); strings.Contains(result, "/") {
				return result
			}
			return "withheld"
		}})
	}
	return cells
}

// unusualResponses returns responses by name.
func unusualResponses() map[string]string {
	const chunked, chunks = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n", "\r\n2\r\nok\r\n0\r\n\r\n"
	with := func(header string) string { return reply("200 OK", header+"\r\n", "ok") }

	return map[string]string{
		"own reason phrase":            reply("400 Seat is taken", "", "ok"),
		"status 599":                   reply("599 X", "", "ok"),
		"version 1.0 without a length": "HTTP/1.0 200 OK\r\n\r\nok",
		"bare line feeds":              "HTTP/1.1 200 OK\nContent-Length: 2\n\nok",
		"two cookies":                  with("Set-Cookie: a=1\r\nSet-Cookie: b={x y}"),
		"header of 12 kB":              with("Link: " + strings.Repeat("x", 12_000)),
		"header of 40 kB":              with("Link: " + strings.Repeat("x", 40_000)),
		"Latin-1 in a header":          with("Content-Disposition: attachment; filename=caf\xe9"),
		"control character":            with("X-Note: a\x1bb"),
		"space in a header name":       with("X Note: a"),
		"folded header":                with("X-Note: a\r\n b"),
		"same length twice":            with("Content-Length: 2"),
		"Pragma":                       with("Pragma: no-cache"),
		"gzip":                         with("Content-Encoding: gzip"),
		"identity encoding":            with("Transfer-Encoding: identity"),
		"binary encoding":              with("Transfer-Encoding: binary"),
		"offer of an upgrade":          with("Upgrade: h2\r\nConnection: Upgrade"),
		"list of equal lengths":        "HTTP/1.1 200 OK\r\nContent-Length: 2, 2\r\n\r\nok",
		"length that is too short":     reply("200 OK", "", "ok") + "ay",
		"length that is too long":      "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nok",
		"Proxy-Authenticate":           reply("407 Proxy Authentication Required", "Proxy-Authenticate: Basic\r\n", "ok"),
		"304 with an ETag":             "HTTP/1.1 304 Not Modified\r\nETag: x\r\n\r\n",
		"204 with a body":              reply("204 No Content", "", "ok"),
		"unrequested 100":              "HTTP/1.1 100 Continue\r\n\r\n" + reply("200 OK", "", "ok"),
		"invalid Location":             reply("302 Found", "Location: /a b%\r\n", ""),
		"no reason phrase":             reply("200", "", "ok"),
		"chunked":                      "HTTP/1.1 200 OK\r\nTransfer-Encoding: Chunked\r\n" + chunks,
		"chunked twice":                chunked + "Transfer-Encoding: chunked\r\n" + chunks,
		"chunked with a length":        chunked + "Content-Length: 2\r\n" + chunks,
		"chunked with bare line feeds": chunked + "\r\n2\nok\r\n0\n\r\n",
		"chunked and cut off":          chunked + "\r\n2\r\nok\r\n",
	}
}

// tolerated holds the right results of the responses that only the test's clients would reject without a proxy.
var tolerated = map[string]string{"chunked with bare line feeds": "200 [] ok", "list of equal lengths": "200 [] ok"}

// serveOnce makes the app send data in response to a request, and then close the connection.
func (s *side) serveOnce(data string) {
	s.serve(0, func(p *peer, _ *message) { _ = p.send(data).Close() })
}

// describeResponse returns what a client can use of a response. How much of a broken response arrives depends on timing.
func describeResponse(response *message) string {
	if response == nil || response.isCut || response.status() == "502" {
		return "failed"
	}
	return fmt.Sprint(response.status(), " ", describeHeaders(response.headers), " ", response.body)
}

// responseCells makes the app send unusual responses, and compares what reaches the client.
func responseCells() (cells []cell) {
	responses := unusualResponses()
	for _, name := range slices.Sorted(maps.Keys(responses)) {
		cells = append(cells, cell{name: "response/" + name, want: tolerated[name], measure: func(s *side) string {
			s.serveOnce(responses[name])
			return describeResponse(s.call("GET", "/"))
		}})
	}

	return append(cells, cell{name: "response/text of the reason phrase", measure: func(s *side) string {
		s.serveOnce(responses["own reason phrase"])
		if response := s.call("GET", "/"); response != nil {
			return strings.Join(response.start[1:], " ")
		}
		return noResponse
	}}, cell{name: "response/none", want: "502", measure: func(s *side) string {
		s.serveOnce("")
		return s.status("GET", "/")
	}}, cell{name: "response/not HTTP", want: "502", measure: func(s *side) string {
		s.serveOnce("-ERR unknown command\r\n\r\n")
		return s.status("GET", "/")
	}})
}

// serveHeaders makes the app respond with the values of the given request headers. The port of a proxy appears as PORT.
func (s *side) serveHeaders(names ...string) {
	s.serve(0, func(p *peer, request *message) {
		var values []string
		for _, name := range names {
			value := request.header(name)
			if slices.Contains([]string{s.http, s.https, s.service}, "127.0.0.1:"+value) {
				value = "PORT"
			}
			values = append(values, value)
		}
		p.send(reply("200 OK", "", strings.Join(values, " | ")))
	})
}

// headerCells compares the headers that a proxy sets or respells, and the responses of the proxies themselves.
func headerCells() []cell {
	forwarded := func(name, source, sent, header, want string) cell {
		return cell{name: "headers/" + name, want: "value " + want, measure: func(s *side) string {
			s.serveHeaders(header)
			return "value " + s.from(source).exchange(s.request("GET", "/", sent, "")).summary()
		}}
	}
	const claims = "X-Forwarded-For: 192.0.2.1\r\nX-Forwarded-Proto: https\r\nX-Forwarded-Port: 443\r\nX-Real-IP: 192.0.2.1\r\n"

	return []cell{
		forwarded("address of a client", publicAddress, "", "X-Forwarded-For", publicAddress),
		forwarded("port of a client", publicAddress, "", "X-Forwarded-Port", "PORT"),
		forwarded("scheme of a client", publicAddress, "", "X-Forwarded-Proto", ""),
		forwarded("address from a private proxy", "", claims, "X-Forwarded-For", "192.0.2.1, 127.0.0.1"),
		forwarded("scheme from a private proxy", "", claims, "X-Forwarded-Proto", "https"),
		forwarded("port from a private proxy", "", claims, "X-Forwarded-Port", "PORT"),
		forwarded("address from a public proxy", publicAddress, claims, "X-Forwarded-For", "192.0.2.1, "+publicAddress),
		forwarded("scheme from a public proxy", publicAddress, claims, "X-Forwarded-Proto", "https"),
		forwarded("port from a public proxy", publicAddress, claims, "X-Forwarded-Port", "PORT"),
		forwarded("X-Real-IP from a public proxy", publicAddress, claims, "X-Real-IP", "192.0.2.1"),

		// HAProxy 2 sends all names in lowercase.
		{name: "headers/case of names", measure: func(s *side) string {
			s.serve(0, func(p *peer, request *message) {
				p.send(reply("200 OK", "X-API-Token: 1\r\n", findName(request, "SOAPAction")))
			})
			response := s.exchange(s.request("GET", "/", "SOAPAction: a\r\n", ""))
			return response.summary() + " " + findName(response, "X-API-Token")
		}},
		{name: "headers/unknown host", want: "503", measure: func(s *side) string {
			return s.exchange("GET / HTTP/1.1\r\nHost: unknown.example\r\n\r\n").status()
		}},
		{name: "headers/allowed network", app: settings{allowed: "127.0.0.1"}, want: "200 403", measure: func(s *side) string {
			s.serve(0, respondOK)
			forged := s.request("GET", "/", "X-Forwarded-For: 127.0.0.1\r\n", "")
			return s.status("GET", "/") + " " + s.from("127.0.0.2").exchange(forged).status()
		}},
	}
}

// findName returns the spelling of a header's name in a message, which may be nil.
func findName(m *message, name string) string {
	if m == nil {
		return ""
	}
	for _, h := range m.headers {
		if strings.EqualFold(h[0], name) {
			return h[0]
		}
	}
	return ""
}
