package traffic

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"stadion/compat-tests/harness"
	"stadion/compat-tests/testapp"
)

// browse returns clients that request the home page.
func browse(s *site) testapp.Sender {
	return func(n int) testapp.Result { return s.send(s.request("/"), n) }
}

// browseDuringOutage returns clients whose requests fail in both versions, from 3 to 8 seconds after the new version's first response.
func browseDuringOutage(s *site) testapp.Sender {
	var firstResponseAt atomic.Pointer[time.Time]
	return func(n int) testapp.Result {
		if at := firstResponseAt.Load(); at != nil && time.Since(*at) >= 3*time.Second && time.Since(*at) < 8*time.Second {
			return excuseAppError(s.send(s.request("/broken"), n))
		}

		result := s.send(s.request("/"), n)
		if result.Version == newVersion.Name {
			firstResponseAt.CompareAndSwap(nil, new(time.Now()))
		}
		return result
	}
}

// excuseAppError accepts a status 500 that the app itself has sent. A request that the gateway loses still fails.
func excuseAppError(r testapp.Result) testapp.Result {
	if r.Status == http.StatusInternalServerError && r.Version != "" {
		r.Err = nil
	}
	return r
}

// poll starts a load balancer that polls Marathon's API for the site's tasks, and sends requests to them.
func poll(s *site) *harness.Load { return startBalancer(s, nil) }

// followEvents is like poll, but reads the tasks only after an event of the site.
func followEvents(s *site) *harness.Load {
	stream := s.api().OpenEvents("?event_type=status_update_event&event_type=health_status_changed_event", nil)
	events := make(chan harness.Event, 1)
	go func() {
		defer close(events)
		for e := range stream.Events {
			// The events of other rows would hide a missing one. A pending event already causes a refresh.
			if e.Data["appId"] == s.id && len(events) == 0 {
				events <- e
			}
		}
	}()
	return startBalancer(s, events)
}

func startBalancer(s *site, events <-chan harness.Event) *harness.Load {
	api := s.api()
	return harness.StartLoad(s.t, events, func() ([]string, error) { return api.Addresses(s.id, true) })
}

// browseColdVersion returns clients that accept the errors of the new version's first seconds.
func browseColdVersion(s *site) testapp.Sender {
	return func(n int) testapp.Result { return excuseAppError(s.send(s.request("/"), n)) }
}

// browseImpatiently returns clients that leave long before the gateway's timeout.
func browseImpatiently(s *site) testapp.Sender {
	r := s.request("/")
	r.Timeout = 3 * time.Second
	return func(n int) testapp.Result { return s.send(r, n) }
}

// browseSlowPage returns clients whose requests take seconds in every version.
func browseSlowPage(s *site) testapp.Sender {
	return func(n int) testapp.Result { return s.send(s.request("/?wait=3s"), n) }
}

// holdRequests returns clients with only long polls and streams. Half of them leave before the response is complete.
func holdRequests(s *site) testapp.Sender {
	return func(n int) testapp.Result {
		// A stream outlasts the minimum healthy time.
		r := s.request([]string{"/?wait=4s", "/?stream=12s"}[n%2])
		if n%4 < 2 {
			return s.send(r, n)
		}

		r.Timeout = 2 * time.Second
		result := s.send(r, n)
		if errors.Is(result.Err, context.DeadlineExceeded) {
			result.Err = nil
		}
		return result
	}
}

// alternate returns a client that requests a good and a broken URL in turn.
func alternate(s *site) testapp.Sender {
	return func(n int) testapp.Result {
		if n%2 == 1 {
			return excuseAppError(s.send(s.request("/broken"), n))
		}
		return s.send(s.request("/"), n)
	}
}

// browseBesideAttacker returns ordinary clients, and a visitor who tries to get the new version rolled back.
func browseBesideAttacker(s *site) testapp.Sender {
	return func(n int) testapp.Result {
		if n%2 == 1 {
			return s.attack()
		}
		return s.send(s.request("/"), n)
	}
}

// attack pins a connection to an instance with the header of NTLM. If that instance is new, it requests a page that is broken in
// every version, and then sends a request that the gateway cannot forward.
func (s *site) attack() testapp.Result {
	connection, err := net.Dial("tcp", strings.TrimPrefix(s.proxyURL, "http://"))
	if err != nil {
		return testapp.Result{Err: err}
	}
	defer connection.Close()
	_ = connection.SetDeadline(time.Now().Add(testapp.DefaultTimeout)) // It fails only for a closed connection.

	reader := bufio.NewReader(connection)
	send := func(line, rest string) testapp.Result {
		fmt.Fprintf(connection, "%s HTTP/1.1\r\nHost: %s\r\nAuthorization: NTLM x\r\n%s\r\n", line, s.host, rest)
		response, err := http.ReadResponse(reader, nil)
		if err != nil {
			return testapp.Result{Err: err}
		}
		return testapp.ReadResult(response, "")
	}

	result := send("GET /", "")
	if result.Version != newVersion.Name {
		return result
	}

	send("GET /broken", "")
	malformed := send("POST /", "Transfer-Encoding: chunked\r\nTrailer: a b\r\n\r\n0\r\n")
	if malformed.Status >= http.StatusInternalServerError {
		return malformed // A malformed request is the client's error.
	}
	return result
}

// useGRPC routes the site as the manual describes for gRPC, and turns its requests into calls.
func (s *site) useGRPC() {
	connection, err := grpc.NewClient("passthrough:///"+strings.TrimPrefix(s.proxyURL, "http://"),
		grpc.WithAuthority(s.host), grpc.WithTransportCredentials(insecure.NewCredentials()))
	harness.NoError(s.t, err)
	s.t.Cleanup(func() { _ = connection.Close() })

	s.labels = object{"traefik.frontend.rule": "Host:" + s.host, "traefik.protocol": "h2c"}
	s.send = func(r testapp.Request, _ int) testapp.Result { return r.Call(connection) }
}

// useStickySessions lets half of the requests come from users who keep the gateway's cookie, and the others from new visitors.
func (s *site) useStickySessions() {
	if s.labels["traefik.protocol"] != nil {
		s.labels["traefik.backend.loadbalancer.stickiness"] = "true"
	} else {
		s.labels["HAPROXY_0_STICKY"] = "true"
	}

	var cookies [4]atomic.Value
	send := s.send
	s.send = func(r testapp.Request, n int) testapp.Result {
		user := rand.IntN(2 * len(cookies))
		if user >= len(cookies) {
			return send(r, n)
		}

		r.Cookie, _ = cookies[user].Load().(string)
		result := send(r, n)
		if result.Cookie != "" {
			cookies[user].Store(result.Cookie)
		} else if r.Cookie == "" && result.Err == nil {
			result.Err = errors.New("the gateway has set no cookie")
		}
		return result
	}
}

func halveTraffic(s *site) { s.rate /= 2 }

// useQuietTraffic reduces the clients to one request per second, and adds a monitor that requests /health every two seconds.
func useQuietTraffic(s *site) {
	s.rate = quietRate
	clients := s.clients
	s.clients = func(s *site) testapp.Sender {
		send := clients(s)
		return func(n int) testapp.Result {
			if n%2 == 0 {
				s.request("/health").Send(1) // Only the gateway's count of this request matters.
			}
			return send(n)
		}
	}
}
