package haproxy

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/coder/websocket"
)

const streamHead = "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: chunked\r\n\r\n"

func chunk(data string) string { return fmt.Sprintf("%x\r\n%s\r\n", len(data), data) }

// connectionCells compares how the proxies use their connections to the app, and how they treat a client that leaves.
func connectionCells() []cell {
	reuses := settings{backendLine: "option http-keep-alive"}

	return []cell{
		{name: "connections/one for each request", want: "not reused", measure: measureReuse},
		{name: "connections/reuse on request", app: reuses, want: "reused", measure: measureReuse},
		{name: "connections/health check of a busy server", want: "200", measure: measureCheckOfBusyServer},
		{name: "connections/visitor after a HEAD for a stream", want: "ok", measure: measureVisitorAfterHead},
		{name: "connections/server that closes without notice", want: "200:10", measure: measureSilentClose},
		{name: "connections/server that responds twice", want: "own page:10", measure: measureSecondResponse},
		{name: "connections/fatal GET", want: "502, arrivals: 1", measure: measureFatalRequest("GET", "", 1)},
		{name: "connections/fatal POST with an idempotency key", want: "502, arrivals: 1",
			measure: measureFatalRequest("POST", "Idempotency-Key: 1\r\n", 1)},
		{name: "connections/fatal GET with reuse", app: reuses, want: "502, arrivals: 1 to 2", measure: measureFatalRequest("GET", "", 2)},
		{name: "connections/fatal POST with reuse", app: reuses, want: "502, arrivals: 1",
			measure: measureFatalRequest("POST", "Idempotency-Key: 1\r\n", 1)},
		{name: "connections/pipelined requests", want: "/1 /2", measure: func(s *side) string {
			s.serve(0, func(p *peer, request *message) { p.send(reply("200 OK", "", request.start[1])) })
			client := s.dial(s.http).send(s.request("GET", "/1", "", "") + s.request("GET", "/2", "", ""))
			return client.readResponse().summary() + " " + client.readResponse().summary()
		}},
		{name: "connections/early rejection of an upload", want: "401", measure: func(s *side) string {
			s.accept(0, func(p *peer) {
				p.readHead()
				p.send(reply("401 Unauthorized", "Connection: close\r\n", "no")).readRest()
			})
			return s.exchange(s.request("POST", "/", "Content-Length: 200000\r\n", "") + "the first bytes").status()
		}},
		{name: "connections/upload after an early success", isLong: true, want: "received 4 bytes", measure: measureUploadAfterResponse},
		{name: "connections/NTLM", want: "200", measure: measureNTLM},
		{name: "connections/prompt event", want: "data: 0", measure: func(s *side) string {
			s.serve(0, func(p *peer, _ *message) { p.send(streamHead + chunk("data: 0\n")).readRest() })
			client := s.dial(s.http).send(s.request("GET", "/", "", ""))
			client.readHead()
			client.readLine()
			return client.readLine()
		}},
		{name: "connections/WebSocket", want: "echoed", measure: func(s *side) string { return s.echoOverWebSocket("ws", 0) }},

		{name: "departure/half-closed GET", want: "ok", measure: measureHalfClose("GET", "")},
		{name: "departure/half-closed POST", want: "ok", measure: measureHalfClose("POST", "seat=12")},
		{name: "departure/GETs whose sender does not wait", want: "processed:16", measure: measureImpatientSender("GET", "")},
		{name: "departure/POSTs whose sender does not wait", want: "processed:16", measure: measureImpatientSender("POST", "seat=12")},
		{name: "departure/browser that cancels a POST", want: "processed", measure: measureCanceledPost},
		{name: "departure/end of a stream", want: "closed", measure: measureDepartureFromStream},
		{name: "departure/incomplete upload", want: "cut off: true", measure: func(s *side) string {
			started, ended := make(chan string, 1), make(chan string, 1)
			s.accept(0, func(p *peer) {
				if request := p.readHead(); request != nil {
					started <- ""
					p.readBody(request)
					ended <- fmt.Sprint("cut off: ", request.isCut)
				}
			})
			client := s.dial(s.http).send(s.request("POST", "/", "Transfer-Encoding: chunked\r\n", "") + chunk("seat"))
			s.receive(started)
			_ = client.Close()
			return s.receive(ended)
		}},
	}
}

// measureReuse reports whether any of one client's requests arrives on a connection that has carried another.
func measureReuse(s *side) string {
	s.accept(0, func(p *peer) {
		requests := 0
		p.serveRequests(func(p *peer, _ *message) {
			requests++
			p.send(reply("200 OK", "", fmt.Sprint(requests)))
		})
	})

	// The requests are pipelined, so that no pause of the test exceeds HAProxy's keep-alive timeout.
	const count = 10
	client := s.dial(s.http).send(strings.Repeat(s.request("GET", "/", "", ""), count))
	for range count {
		response := client.readResponse()
		if response.status() != "200" {
			return response.status()
		}
		if response.body != "1" {
			return "reused"
		}
	}
	return "not reused"
}

// measureCheckOfBusyServer sends a health check to a server whose only worker serves one connection at a time, as Apache's do, while a
// visitor keeps browsing.
func measureCheckOfBusyServer(s *side) string {
	listener := s.listen(0)
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			p := s.newPeer(conn)
			_ = p.SetDeadline(time.Time{})
			p.serveRequests(respondOK)
			_ = p.Close()
		}
	}()

	s.call("GET", "/")
	check := make(chan string, 1)
	go func() {
		check <- s.dial(loopback(s.ports[0])).send(s.request("GET", "/", "Connection: close\r\n", "")).readResponse().status()
	}()
	for len(check) == 0 {
		s.call("GET", "/")
		time.Sleep(50 * time.Millisecond)
	}
	return <-check
}

// measureVisitorAfterHead uses a handler that runs its stream for HEAD too, as those of Go and Tomcat do.
func measureVisitorAfterHead(s *side) string {
	s.serve(0, func(p *peer, request *message) {
		if request.start[0] != "HEAD" {
			respondOK(p, request)
			return
		}
		p.send("HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n\r\n")
		<-s.ctx.Done()
	})

	// A proxy may put the connection into its pool only after the next visitor has arrived, so there are several rounds.
	for range 5 {
		s.dial(s.http).send(s.request("HEAD", "/events", "", "")).readHead()
		time.Sleep(50 * time.Millisecond)
		if page := s.call("GET", "/").summary(); page != "ok" {
			return page
		}
	}
	return "ok"
}

// measureSilentClose uses a server that serves one request on each connection without saying so, as uWSGI does. It closes the
// connection at the worst moment, when the next request is on its way.
func measureSilentClose(s *side) string {
	s.accept(0, func(p *peer) {
		respondOK(p, p.readRequest())
		p.readLine()
	})
	return repeat(10, func() string { return s.status("POST", "/") })
}

// measureSecondResponse uses a server that sends each response again, at the moment when the next request arrives.
func measureSecondResponse(s *side) string {
	s.accept(0, func(p *peer) {
		if request := p.readRequest(); request != nil {
			page := reply("200 OK", "", request.start[1])
			p.send(page).readRequest()
			p.send(page)
		}
	})

	visitors := 0
	return repeat(10, func() string {
		visitors++
		if path := fmt.Sprint("/", visitors); s.call("GET", path).summary() != path {
			return "wrong page"
		}
		return "own page"
	})
}

// measureFatalRequest counts the arrivals of a request that kills its worker, after 16 visitors have been served at once.
func measureFatalRequest(method, headers string, allowed int) func(*side) string {
	return func(s *side) string {
		const visitors = 16
		var arrivals tally
		awaitAllVisitors := s.newBarrier(visitors)
		s.serve(0, func(p *peer, request *message) {
			arrivals.add(request.start[1])
			if request.start[1] == "/fatal" {
				_ = p.Close()
				return
			}
			awaitAllVisitors()
			respondOK(p, request)
		})

		together(visitors, func() string { return s.status("GET", "/") })
		status := s.exchange(s.request(method, "/fatal", headers, "")).status()
		count := arrivals.count("/fatal")
		if allowed > 1 && count >= 1 && count <= allowed {
			return fmt.Sprintf("%s, arrivals: 1 to %d", status, allowed)
		}
		return fmt.Sprintf("%s, arrivals: %d", status, count)
	}
}

// measureUploadAfterResponse sends a body for three seconds to an app that has already accepted the request.
func measureUploadAfterResponse(s *side) string {
	received := make(chan string, 1)
	s.accept(0, func(p *peer) {
		if request := p.readHead(); request != nil {
			p.send(reply("202 Accepted", "", "")).readBody(request)
			received <- fmt.Sprint("received ", len(request.body), " bytes")
		}
	})

	client := s.dial(s.http).send(s.request("POST", "/", "Content-Length: 4\r\n", "") + "x")
	for range 3 {
		time.Sleep(time.Second)
		client.send("x")
	}
	return s.receive(received)
}

// measureNTLM uses a server that accepts the second step of a login only on the connection of the first.
func measureNTLM(s *side) string {
	s.accept(0, func(p *peer) {
		status := "401 Unauthorized"
		p.serveRequests(func(p *peer, _ *message) {
			p.send(reply(status, "WWW-Authenticate: NTLM challenge\r\n", ""))
			status = "200 OK"
		})
	})

	client := s.dial(s.http).send(strings.Repeat(s.request("GET", "/", "Authorization: NTLM step\r\n", ""), 2))
	client.readResponse()
	return client.readResponse().status()
}

// measureCanceledPost makes a browser leave the page once its POST has reached the app.
func measureCanceledPost(s *side) string {
	browser := *s
	var leave context.CancelFunc
	browser.ctx, leave = context.WithCancel(s.ctx)
	defer leave()

	result := make(chan string, 1)
	s.serve(0, func(p *peer, _ *message) {
		leave()
		result <- map[bool]string{true: "dropped", false: "processed"}[p.isClosedSoon()]
	})
	browser.fetch(s.newClient(likeBrowser), "https", "/", nil, strings.NewReader("seat=12"))
	return s.receive(result)
}

// isClosedSoon reports whether the proxy closes the connection while the app works on a request. A busy machine can only make it
// miss a close.
func (p *peer) isClosedSoon() bool {
	_ = p.SetReadDeadline(time.Now().Add(500 * time.Millisecond))
	_, isClosed := p.readRest()
	return isClosed
}

// measureHalfClose closes the sending side after the request, as "nc -N" does.
func measureHalfClose(method, body string) func(*side) string {
	return func(s *side) string {
		s.serve(0, func(p *peer, request *message) {
			p.isClosedSoon()
			respondOK(p, request)
		})
		return s.dial(s.http).send(s.request(method, "/", "", body)).closeWrite().readResponse().summary()
	}
}

// measureImpatientSender closes each connection after the request. Like Puma and nginx, the app drops a waiting request whose
// connection is closed.
func measureImpatientSender(method, body string) func(*side) string {
	return func(s *side) string {
		const count = 16
		var requests tally
		s.accept(0, func(p *peer) {
			request := p.readRequest()
			if request == nil {
				return
			}
			if request.isCut || p.isClosedSoon() {
				requests.add("dropped")
				return
			}
			requests.add("processed")
			respondOK(p, request)
		})

		for range count {
			_ = s.dial(s.http).send(s.request(method, "/", "", body)).Close()
		}
		s.eventually(func() bool { return requests.count("processed")+requests.count("dropped") == count })
		return requests.String()
	}
}

// measureDepartureFromStream reports whether the app learns that the reader of an endless stream has left.
func measureDepartureFromStream(s *side) string {
	ended := make(chan string, 1)
	s.serve(0, func(p *peer, _ *message) {
		_, err := p.Write([]byte(streamHead))
		for ; err == nil; time.Sleep(50 * time.Millisecond) {
			_, err = p.Write([]byte(chunk("data: 0\n\n")))
		}
		if !isTimeout(err) {
			ended <- "closed"
		}
	})

	client := s.dial(s.http).send(s.request("GET", "/", "", ""))
	client.readHead()
	_ = client.Close()
	return s.receive(ended)
}

// echoOverWebSocket sends a small message and, after a pause, a large one. The scheme is ws or wss.
func (s *side) echoOverWebSocket(scheme string, pause time.Duration) string {
	s.serveHandler(0, func(w http.ResponseWriter, r *http.Request) {
		conn, err := websocket.Accept(w, r, nil)
		if err != nil {
			return
		}
		defer conn.CloseNow()
		conn.SetReadLimit(-1)
		for kind, data, err := conn.Read(s.ctx); err == nil; kind, data, err = conn.Read(s.ctx) {
			_ = conn.Write(s.ctx, kind, data)
		}
	})

	ctx, cancel := context.WithTimeout(s.ctx, pause+s.timeout)
	defer cancel()
	conn, _, err := websocket.Dial(ctx, scheme+"://"+s.host(), &websocket.DialOptions{HTTPClient: s.newClient(onlyHTTP1)})
	if err != nil {
		return "no connection"
	}
	defer conn.CloseNow()
	conn.SetReadLimit(-1)

	isEchoed := func(sent string) bool {
		_ = conn.Write(ctx, websocket.MessageText, []byte(sent))
		_, received, _ := conn.Read(ctx)
		return string(received) == sent
	}
	isOpen := isEchoed("hello")
	time.Sleep(pause)
	if !isOpen || !isEchoed(strings.Repeat("x", 900_000)) {
		return "lost"
	}
	return "echoed"
}
