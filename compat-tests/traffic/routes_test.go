package traffic

import (
	"fmt"
	"maps"
	"net"
	"strings"
	"testing"
	"time"

	"stadion/compat-tests/harness"
	"stadion/compat-tests/testapp"
)

// The rows in this file release an app through the less common kinds of routes.

const (
	udpClients = 16
	// datagramTimeout is the time after which a datagram counts as lost. The clients never repeat one.
	datagramTimeout = 5 * time.Second
)

func startClusterWithServicePorts(t *testing.T) *cluster {
	c := startServers(t, harness.ClusterOptions{Servers: 2})
	c.gateway = c.startGateway(t, "--service_ports=true")
	c.proxyURL = c.gateway.URL
	return c
}

// releaseAcrossFailover returns a row that releases two good versions. The leader is killed during the second release.
func releaseAcrossFailover(prepare func(*site)) func(*site) {
	return func(s *site) {
		s.instances, s.rate = 4, 100
		s.fields = upgradeStrategy(1, 0.25)
		prepare(s)
		s.start(s.define(oldVersion, nil))

		output, code := s.deploy(s.define(version{Name: "between"}, nil))
		s.wantExitCode(output, code, 0)
		s.wantServedBy("between")

		s.put(s.define(newVersion, nil), "")
		s.load.AwaitVersion(s.t, "new")
		s.awaitFailover()
		s.wantCleanFinish("new")
	}
}

func useSlowTenth(s *site) { s.clients = browseWithSlowTenth }

// useUDP gives the site a UDP service port. Its clients keep their sockets, as those of StatsD and syslog do.
func useUDP(s *site) {
	port := harness.NewPorts(s.t).Next(s.t)
	s.fields["portDefinitions"] = []object{{"port": 0, "name": "web"}, {"port": port, "name": "echo", "protocol": "udp"}}
	s.labels = object{"HAPROXY_1_GROUP": "external", "HAPROXY_1_BIND_ADDR": "127.0.0.1"}

	idle := make(chan net.Conn, udpClients)
	for range udpClients {
		socket, err := net.Dial("udp", fmt.Sprint("127.0.0.1:", port))
		harness.NoError(s.t, err)
		s.t.Cleanup(func() { socket.Close() })
		idle <- socket
	}

	s.send = func(_ testapp.Request, n int) testapp.Result {
		socket := <-idle
		defer func() { idle <- socket }()
		return exchangeDatagram(socket, fmt.Sprint("order-", n))
	}
}

func exchangeDatagram(socket net.Conn, payload string) testapp.Result {
	_ = socket.SetDeadline(time.Now().Add(datagramTimeout)) // It fails only for a closed socket.
	if _, err := socket.Write([]byte(payload)); err != nil {
		return testapp.Result{Err: err}
	}

	reply := make([]byte, 512)
	n, err := socket.Read(reply)
	if err != nil {
		return testapp.Result{Err: err}
	}

	name, isEcho := strings.CutSuffix(string(reply[:n]), " "+payload)
	if !isEcho {
		return testapp.Result{Err: fmt.Errorf("the reply to %q is %q", payload, reply[:n])}
	}
	return testapp.Result{Version: name}
}

// useTemplates routes the site with custom templates of marathon-lb. Its clients request a host that only a template names, and
// expect a header that only a template sets.
func useTemplates(s *site) {
	s.host = "alias.localhost"
	maps.Copy(s.labels, object{
		"HAPROXY_0_BIND_ADDR":              "127.0.0.1",
		"HAPROXY_0_HTTP_FRONTEND_ACL":      "  acl alias hdr(host) -i alias.localhost\n  use_backend {backend} if alias\n",
		"HAPROXY_0_BACKEND_HEAD":           "backend {backend}\n  balance leastconn\n  mode {mode}\n  timeout server 30s\n",
		"HAPROXY_0_BACKEND_HTTP_OPTIONS":   "  option forwardfor\n  http-response set-header Set-Cookie site=shop\n",
		"HAPROXY_0_BACKEND_SERVER_OPTIONS": "  server {serverName} {host_ipv4}:{port}{cookieOptions}{healthCheckOptions} maxconn 8\n",
	})
	s.fields["portDefinitions"] = []object{{"port": harness.NewPorts(s.t).Next(s.t), "name": "web"}}

	s.clients = browseWithSlowTenth
	s.send = func(r testapp.Request, n int) testapp.Result {
		result := r.Send(n)
		if result.Err == nil && result.Cookie != "site=shop" {
			result.Err = fmt.Errorf("the response sets the cookie %q", result.Cookie)
		}
		return result
	}
}
