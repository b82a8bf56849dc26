package haproxy

import (
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
)

func echo(p *peer) { _, _ = io.Copy(p.Conn, p.reader) }

// tcpCells compares service ports in TCP mode.
func tcpCells() []cell {
	serveEcho := func(s *side) { s.accept(0, echo) }
	greet := func(s *side) string { return "got " + s.dial(s.service).send("hello\n").readLine() }
	serveAndGreet := func(s *side) string {
		serveEcho(s)
		return greet(s)
	}
	large := strings.Repeat("0123456789", 300_000)

	cells := []cell{
		{name: "echo", want: shorten(large), measure: func(s *side) string {
			serveEcho(s)
			client := s.dial(s.service)
			go func() { client.send(large).closeWrite() }()
			data, _ := client.readRest()
			return shorten(data)
		}},
		{name: "server speaks first", want: "220 ready", measure: func(s *side) string {
			s.accept(0, func(p *peer) { p.send("220 ready\n").readRest() })
			return s.dial(s.service).readLine()
		}},
		{name: "response after the client's half-close", want: "got question", measure: func(s *side) string {
			s.accept(0, func(p *peer) {
				question, _ := p.readRest()
				p.send("got " + question)
			})
			data, _ := s.dial(s.service).send("question").closeWrite().readRest()
			return data
		}},
		{name: "data after the server's half-close", want: "late data", measure: func(s *side) string {
			received := make(chan string, 1)
			s.accept(0, func(p *peer) { received <- p.closeWrite().readLine() })
			client := s.dial(s.service)
			client.readRest()
			client.send("late data\n")
			return s.receive(received)
		}},
		{name: "sender that does not wait", want: shorten(large), measure: func(s *side) string {
			received := make(chan string, 1)
			s.accept(0, func(p *peer) {
				data, _ := p.readRest()
				received <- shorten(data)
			})
			_ = s.dial(s.service).send(large).Close()
			return s.receive(received)
		}},
		{name: "reset by the server", want: "closed", measure: func(s *side) string {
			s.accept(0, func(p *peer) {
				p.readLine()
				p.abort()
			})
			return s.dial(s.service).send("hello\n").awaitClose()
		}},
		{name: "reset by the client", want: "closed", measure: func(s *side) string {
			ended := make(chan string, 1)
			s.accept(0, func(p *peer) { ended <- p.send("ready\n").awaitClose() })
			client := s.dial(s.service)
			client.readLine()
			client.abort()
			return s.receive(ended)
		}},
		{name: "no instance listens", want: "closed", measure: func(s *side) string { return s.dial(s.service).awaitClose() }},
		{name: "restart within a second", want: "got hello:4", measure: measureRestart(serveEcho, greet)},
		{name: "packets are lost for 8 s", isLong: true, want: "got hello", measure: measurePacketLoss(8*time.Second, serveEcho, greet)},
		{name: "one of two instances refuses", app: settings{instances: 2}, want: "got hello:6", measure: func(s *side) string {
			serveEcho(s)
			return repeat(6, func() string { return greet(s) })
		}},
		{name: "roundrobin", app: settings{instances: 3}, want: "0:4 1:4 2:4", measure: func(s *side) string {
			for i := range s.ports {
				s.accept(i, func(p *peer) { p.send(strconv.Itoa(i) + "\n") })
			}
			return repeat(12, func() string { return s.dial(s.service).readLine() })
		}},
		{name: "public client", want: "got hello", measure: func(s *side) string { return serveAndGreet(s.from(publicAddress)) }},
		{name: "allowed network", app: settings{allowed: "127.0.0.1"}, want: "got hello, got ", measure: func(s *side) string {
			return serveAndGreet(s) + ", " + greet(s.from("127.0.0.2"))
		}},
		{name: "TLS", app: settings{hasCert: true}, want: "hello", measure: func(s *side) string {
			serveEcho(s)
			return s.dialTLS(s.service, s.tlsConfig("postgresql")).send("hello\n").readLine()
		}},
		{name: "TLS with alpn", app: settings{hasCert: true, bindOptions: "alpn mqtt,h2"}, want: "mqtt", measure: func(s *side) string {
			serveEcho(s)
			return s.handshake(s.service, s.tlsConfig("h2", "mqtt")).NegotiatedProtocol
		}},
		{name: "TLS with alpn and another protocol", app: settings{hasCert: true, bindOptions: "alpn h2"}, want: "hello",
			measure: func(s *side) string {
				serveEcho(s)
				return s.dialTLS(s.service, s.tlsConfig("mqtt")).send("hello\n").readLine()
			}},
		{name: "PROXY protocol", app: settings{bindOptions: "accept-proxy", serverOptions: "send-proxy"},
			want: "PROXY TCP4 192.0.2.1 192.0.2.2 1000 2000, hello", measure: func(s *side) string {
				serveEcho(s)
				client := s.dial(s.service).send("PROXY TCP4 192.0.2.1 192.0.2.2 1000 2000\r\nhello\n")
				return fmt.Sprint(client.readLine(), ", ", client.readLine())
			}},
	}

	for i := range cells {
		cells[i].name = "tcp/" + cells[i].name
		cells[i].app.isTCP = true
	}
	return cells
}
