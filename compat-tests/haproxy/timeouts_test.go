package haproxy

import (
	"fmt"
	"strings"
	"time"
)

// beyondTimeouts is longer than marathon-lb's timeouts for clients and servers.
const beyondTimeouts = 35 * time.Second

// timed appends to the result of a function how long it took, rounded to 15 seconds.
func timed(wait func() string) string {
	start := time.Now()
	result := wait()
	return fmt.Sprint(result, " after ", time.Since(start).Round(15*time.Second))
}

// awaitClose returns "closed" when the other end has closed the connection, and "open" at the deadline.
func (p *peer) awaitClose() string {
	if _, isClosed := p.readRest(); isClosed {
		return "closed"
	}
	return "open"
}

// timeoutCells waits for the real timeouts of both proxies.
func timeoutCells() []cell {
	neverRespond := func(p *peer, _ *message) { p.readRest() }

	cells := []cell{
		{name: "silent client", want: "closed after 15s", measure: func(s *side) string { return timed(s.dial(s.http).awaitClose) }},
		{name: "trickling headers", want: "closed after 15s", measure: func(s *side) string {
			client := s.dial(s.http).send("GET / HTTP/1.1\r\n")
			go func() {
				for ; s.ctx.Err() == nil; time.Sleep(time.Second) {
					client.send("X-Slow: 1\r\n")
				}
			}()
			return timed(client.awaitClose)
		}},
		{name: "silent TLS client", want: "closed", measure: func(s *side) string { return s.dial(s.https).awaitClose() }},
		{name: "idle client", want: "closed after 0s", measure: func(s *side) string {
			s.serve(0, respondOK)
			client := s.dial(s.http).send(s.request("GET", "/", "", ""))
			client.readResponse()
			return timed(client.awaitClose)
		}},
		{name: "stalled upload", want: "408 after 30s", measure: func(s *side) string {
			s.serve(0, neverRespond)
			return timed(func() string {
				return s.exchange(s.request("POST", "/", "Content-Length: 9\r\n", "") + "seat").status()
			})
		}},
		{name: "stalled download", want: "released", measure: func(s *side) string {
			ended := make(chan string, 1)
			s.serve(0, func(p *peer, _ *message) {
				_, err := p.Write([]byte(streamHead))
				for data := []byte(chunk(strings.Repeat("x", 1<<16))); err == nil; {
					_, err = p.Write(data)
				}
				if !isTimeout(err) {
					ended <- "released"
				}
			})
			s.dial(s.http).send(s.request("GET", "/", "", ""))
			return s.receive(ended)
		}},
		{name: "silent app", want: "504 after 30s", measure: func(s *side) string {
			s.serve(0, neverRespond)
			return timed(func() string { return s.status("GET", "/") })
		}},
		{name: "silent app with its own timeout", app: settings{backendLine: "timeout server 15s"}, want: "504 after 15s",
			measure: func(s *side) string {
				s.serve(0, neverRespond)
				return timed(func() string { return s.status("GET", "/") })
			}},
		{name: "silent app whose client has left", want: "closed", measure: func(s *side) string {
			ended := make(chan string, 1)
			s.serve(0, func(p *peer, _ *message) { ended <- p.awaitClose() })
			_ = s.dial(s.http).send(s.request("POST", "/", "", "seat=12")).Close()
			return s.receive(ended)
		}},
		{name: "full queue", app: settings{serverOptions: "maxconn 1"}, want: "503 after 30s", measure: func(s *side) string {
			s.serve(0, func(p *peer, _ *message) {
				for p.send(streamHead); s.ctx.Err() == nil; time.Sleep(time.Second) {
					p.send(chunk("data: 0\n\n"))
				}
			})
			s.dial(s.http).send(s.request("GET", "/", "", "")).readHead()
			return timed(func() string { return s.status("GET", "/") })
		}},
		{name: "slow response", want: "ok", measure: func(s *side) string {
			s.serve(0, func(p *peer, request *message) {
				time.Sleep(beyondTimeouts)
				respondOK(p, request)
			})
			return s.call("GET", "/").summary()
		}},
		{name: "slow upload", want: "ok", measure: func(s *side) string {
			s.serve(0, respondOK)
			client := s.dial(s.http).send(s.request("POST", "/", "Content-Length: 7\r\n", ""))
			for range 7 {
				time.Sleep(beyondTimeouts / 7)
				client.send("x")
			}
			return client.readResponse().summary()
		}},
		{name: "idle WebSocket", want: "echoed", measure: func(s *side) string { return s.echoOverWebSocket("ws", 2*beyondTimeouts) }},
		{name: "idle TCP connection", app: settings{isTCP: true}, want: "hello", measure: func(s *side) string {
			s.accept(0, echo)
			client := s.dial(s.service)
			time.Sleep(2 * beyondTimeouts)
			return client.send("hello\n").readLine()
		}},
	}

	for i, c := range cells {
		cells[i].name, cells[i].isLong = "timeouts/"+c.name, true
		cells[i].measure = func(s *side) string {
			s.timeout = 90 * time.Second
			return c.measure(s)
		}
	}
	return cells
}
