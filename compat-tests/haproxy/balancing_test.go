package haproxy

import (
	"fmt"
	"strconv"
	"sync/atomic"
	"time"
)

// serveIndexes makes each instance respond with its index.
func (s *side) serveIndexes() {
	for i := range s.ports {
		s.serve(i, func(p *peer, _ *message) { p.send(reply("200 OK", "", strconv.Itoa(i))) })
	}
}

func (s *side) pickInstance() string { return s.call("GET", "/").summary() }

// awaitAllInstances waits until each instance has responded with its index. HAProxy's own checks have found the ports closed.
func (s *side) awaitAllInstances() {
	for i := range s.ports {
		s.eventually(func() bool { return s.pickInstance() == strconv.Itoa(i) })
	}
}

// balancingCells compares the choice of instances.
func balancingCells() []cell {
	return []cell{
		{name: "balancing/roundrobin", app: settings{instances: 3}, want: "0:4 1:4 2:4", measure: func(s *side) string {
			s.serveIndexes()
			return repeat(12, s.pickInstance)
		}},
		{name: "balancing/leastconn", app: settings{instances: 3, balance: "leastconn"}, want: "avoided", measure: measureStuckInstance},
		{name: "balancing/source", app: settings{instances: 3, balance: "source"}, want: "true:40", measure: func(s *side) string {
			s.serveIndexes()
			clients := 0
			return repeat(40, func() string {
				clients++
				client := s.from(fmt.Sprint("127.0.1.", clients))
				first := client.pickInstance()
				return fmt.Sprint(len(first) == 1 && first == client.pickInstance())
			})
		}},
		{name: "balancing/instance of a source", app: settings{instances: 3, balance: "source"}, want: "as in HAProxy",
			measure: measureInstancesOfSources},
		{name: "balancing/sticky", app: settings{instances: 3, isSticky: true}, want: "1:6, marathon-lb's cookie: true",
			measure: measureStickiness},
		{name: "balancing/maxconn", app: settings{serverOptions: "maxconn 2"}, want: "200:24, above the limit: false",
			measure: measureMaxConn},
		{name: "balancing/order of the queue", app: settings{serverOptions: "maxconn 2"}, isLong: true, want: allServed,
			measure: func(s *side) string {
				s.serve(0, func(p *peer, request *message) {
					time.Sleep(50 * time.Millisecond)
					respondOK(p, request)
				})
				return s.load(24, 6*time.Second, "GET", "/")
			}},
		{name: "balancing/check that only the proxy sees fail", app: settings{instances: 2, hasCheck: true}, isLong: true, want: "avoided",
			measure: measureFailingCheck},
	}
}

// measureStuckInstance reports whether an instance that finishes no request gets clearly less than its third of 30 requests.
func measureStuckInstance(s *side) string {
	const count = 30
	arrivals := make(chan string, count)
	s.serve(0, func(*peer, *message) {
		arrivals <- "stuck"
		<-s.ctx.Done()
	})
	s.serve(1, respondOK)
	s.serve(2, respondOK)

	var results tally
	for range count {
		go func() { arrivals <- s.status("GET", "/") }()
		results.add(s.receive(arrivals))
	}
	if stuck := results.count("stuck"); stuck <= 5 && stuck+results.count("200") == count {
		return "avoided"
	}
	return results.String()
}

// measureInstancesOfSources reports whether 40 clients reach the instances that HAProxy selects for them.
func measureInstancesOfSources(s *side) string {
	s.serveIndexes()
	for n := range 40 {
		client := s.from(fmt.Sprint("127.0.1.", n+1))
		picked := client.pickInstance()
		client.http = loopback(haproxyEntrances.http)
		if client.pickInstance() != picked {
			return "others"
		}
	}
	return "as in HAProxy"
}

func measureStickiness(s *side) string {
	s.serveIndexes()
	s.awaitAllInstances()

	const name = "mesosphere_server_id="
	results := repeat(6, func() string {
		return s.exchange(s.request("GET", "/", "Cookie: "+name+stickyCookie(s.ports[1])+"\r\n", "")).summary()
	})

	response := s.call("GET", "/")
	instance, err := strconv.Atoi(response.summary())
	if err != nil || instance >= len(s.ports) {
		return response.summary()
	}
	isSame := response.header("Set-Cookie") == name+stickyCookie(s.ports[instance])+"; path=/"
	return fmt.Sprint(results, ", marathon-lb's cookie: ", isSame)
}

func measureMaxConn(s *side) string {
	var running atomic.Int32
	var isExceeded atomic.Bool
	s.serve(0, func(p *peer, request *message) {
		if running.Add(1) > 2 {
			isExceeded.Store(true)
		}
		time.Sleep(20 * time.Millisecond)
		running.Add(-1)
		respondOK(p, request)
	})

	results := together(24, func() string { return s.status("GET", "/") })
	return fmt.Sprint(results, ", above the limit: ", isExceeded.Load())
}

// measureFailingCheck makes an instance fail its health check while the API reports it as healthy, as during an outage of the servers.
func measureFailingCheck(s *side) string {
	var isBroken atomic.Bool
	s.serve(0, func(p *peer, _ *message) { p.send(reply("200 OK", "", "0")) })
	s.serve(1, func(p *peer, _ *message) {
		if isBroken.Load() {
			p.send(reply("500 Internal Server Error", "", ""))
			return
		}
		p.send(reply("200 OK", "", "1"))
	})
	s.awaitAllInstances()

	isBroken.Store(true)
	if s.eventually(func() bool { return repeat(4, s.pickInstance) == "0:4" }) {
		return "avoided"
	}
	return "still used"
}
