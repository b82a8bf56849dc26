package haproxy

import (
	"fmt"
	"net"
	"sync"
	"time"

	"stadion/compat-tests/harness"
)

// absenceCells compares how long the proxies try to reach an instance.
func absenceCells() []cell {
	post := func(s *side) string { return s.status("POST", "/") }
	serveHTTP := func(s *side) { s.serve(0, respondOK) }

	return []cell{
		{name: "absence/restart within a second", want: "200:4", measure: measureRestart(serveHTTP, post)},
		{name: "absence/no instance listens", want: "503", measure: post},
		{name: "absence/one of two instances refuses", app: settings{instances: 2}, want: "200:6", measure: func(s *side) string {
			serveHTTP(s)
			return repeat(6, func() string { return post(s) })
		}},
		{name: "absence/three of four instances refuse", app: settings{instances: 4}, want: "200:4", measure: func(s *side) string {
			serveHTTP(s)
			return repeat(4, func() string { return post(s) })
		}},
		{name: "absence/packets are lost for 5 s", isLong: true, want: "200", measure: measurePacketLoss(5*time.Second, serveHTTP, post)},
		{name: "absence/packets are lost for 8 s", isLong: true, want: "200", measure: measurePacketLoss(8*time.Second, serveHTTP, post)},
		{name: "absence/packets of a running request are lost for 20 s", isLong: true, want: "200", measure: measurePauseInRequest},
		{name: "absence/packets stay lost", isLong: true, want: "503", measure: measurePacketLoss(20*time.Second, serveHTTP, post)},
	}
}

// measureRestart makes four calls to an instance that opens its port a second later.
func measureRestart(serve func(*side), call func(*side) string) func(*side) string {
	return func(s *side) string {
		for {
			isLate := false
			attempt := *s
			result := attempt.run(func(s *side) string {
				start := time.Now()
				results := make(chan string, 1)
				go func() { results <- together(4, func() string { return call(s) }) }()

				time.Sleep(time.Second)
				serve(s)
				isLate = time.Since(start) > 2*time.Second
				return <-results
			})

			// If the machine has delayed the test itself, the instance was away for longer than the cell intends.
			if !isLate {
				return result
			}
		}
	}
}

// measurePacketLoss makes a call to an instance whose packets are dropped for a time, as they are while its backlog is full.
func measurePacketLoss(duration time.Duration, serve func(*side), call func(*side) string) func(*side) string {
	return func(s *side) string {
		serve(s)
		s.changeDropRule("--append")
		var result string
		var calling sync.WaitGroup
		calling.Go(func() { result = call(s) })
		time.Sleep(duration)
		s.changeDropRule("--delete")
		calling.Wait()
		return result
	}
}

// measurePauseInRequest cuts off the app's machine after the request has arrived, and responds once the network is back.
func measurePauseInRequest(s *side) string {
	s.timeout = time.Minute
	arrived, restored := make(chan string, 1), make(chan string, 1)
	s.serve(0, func(p *peer, request *message) {
		// The app's own keep-alive probes would prove that its machine is alive.
		_ = p.Conn.(*net.TCPConn).SetKeepAlive(false)
		arrived <- ""
		s.receive(restored)
		respondOK(p, request)
	})

	client := s.dial(s.http).send(s.request("GET", "/", "", ""))
	s.receive(arrived)
	s.changeDropRule("--append")
	time.Sleep(20 * time.Second)
	s.changeDropRule("--delete")
	restored <- ""
	return client.readResponse().status()
}

// changeDropRule appends or deletes the firewall rule that drops the packets to the first instance.
func (s *side) changeDropRule(action string) {
	harness.Run(s.t, "", "iptables", "--wait", action, "INPUT", "-p", "tcp", "--dport", fmt.Sprint(s.ports[0]), "-j", "DROP")
}
