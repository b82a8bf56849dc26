package routing

import (
	"fmt"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"stadion/core"
)

// T-11, T-16, T-23: Labels and template lines set the backend, and everything else is reported.
func TestBackendSettings(t *testing.T) {
	closed := func(b *Backend) { b.DenyAll = true }
	reuses := func(b *Backend) { b.Reuse = ReuseAllowed }
	reusesSafely := func(b *Backend) { b.Reuse = ReuseSafe }
	forbidsReuse := func(b *Backend) { b.Reuse = ReuseForbidden }
	removesA := func(b *Backend) { b.RequestHeaders = []HeaderRule{{"del", "A", ""}} }
	const head, server = "0_BACKEND_HEAD=", "0_BACKEND_SERVER_OPTIONS="
	for _, c := range []struct {
		label   string
		change  func(*Backend)
		problem string
	}{
		{"0_BALANCE=hdr(X-User)", func(b *Backend) { b.Balance, b.BalanceHeader = "hdr", "X-User" }, ""},
		{"0_BALANCE=fastest", nil, "expected roundrobin"},
		{"0_STICKY=Y", func(b *Backend) { b.Sticky = true }, ""},
		{"0_STICKY=1", nil, "expected true or false"},
		{"0_STICKEY=true", nil, "Did you mean HAPROXY_0_STICKY?"},
		{"1_STICKY=true", nil, "no port with the index 1"},
		{"HAPROXY_STICKY=true", nil, "HAPROXY_0_NAME"},
		{"0_PORT=70000", nil, "expected a port"},
		{"0_BIND_OPTIONS=ca-file /ca.pem verify required", closed, `bind option "ca-file"`},
		{"0_SSL_CERT=/etc/ssl/a.pem", func(b *Backend) { b.CertFile = "/etc/ssl/a.pem" }, ""},
		{"0_SSL_CERT=../key", func(b *Backend) { b.CertFile = "/etc/key" }, "not in --cert_dir"},
		{"0_BACKEND_NETWORK_ALLOWED_ACL=10.1.2.3/8 ::1", func(b *Backend) {
			b.AllowedNetworks = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8"), netip.MustParsePrefix("::1/128")}
		}, ""},
		{"0_BACKEND_NETWORK_ALLOWED_ACL=office", closed, "All clients are denied"},
		{"0_HTTP_BACKEND_NETWORK_ALLOWED_ACL=acl x src -f f", func(b *Backend) { b.DenyAll = true }, "are denied"},
		{"0_HTTP_BACKEND_NETWORK_ALLOWED_ACL= acl network_allowed src {network_allowed}\n", nil, ""},
		{"STADION_RATE_LIMIT=0.5", func(b *Backend) { b.RateLimit = 0.5 }, ""},
		{"STADION_RATE_LIMIT=NaN", nil, "requests per second"},
		{"STADION_MAX_BODY=10m", func(b *Backend) { b.MaxBodyBytes = 10 << 20 }, ""},
		{"STADION_MAX_BODY=99999999999g", nil, "expected a size"},
		{head + "backend {backend}\n balance {balance}\n mode {mode}\n option forwardfor # default\n" +
			"http-request set-header X-Forwarded-Port %[dst_port]\n" +
			"http-request add-header X-Forwarded-Proto https if {{ ssl_fc }}", nil, ""},
		{head + "timeout server 2m\ntimeout tunnel 500\nbalance leastconn", func(b *Backend) {
			b.ServerTimeout, b.TunnelTimeout, b.Balance = 2*time.Minute, 500*time.Millisecond, "leastconn"
		}, ""},
		{head + "http-request del-header A\nhttp-response set-header B \"c d\"\nrspadd E:\\ f", func(b *Backend) {
			b.RequestHeaders = []HeaderRule{{"del", "A", ""}}
			b.ResponseHeaders = []HeaderRule{{"set", "B", "c d"}, {"add", "E", "f"}}
		}, ""},
		{head + "http-request set-header A %[src]", removesA, "only fixed"},
		{head + "http-request set-header A b if x", removesA, "without a condition"},
		{head + "option http-keep-alive", reusesSafely, ""},
		{head + "http-reuse safe", reusesSafely, ""},
		{head + "option http-server-close\noption http-keep-alive\nhttp-reuse always", reuses, ""},
		{head + "option http-server-close", forbidsReuse, ""},
		{head + "no option http-keep-alive", forbidsReuse, ""},
		{head + "http-reuse never", forbidsReuse, ""},
		{head + "option httpclose", forbidsReuse, "only to the connections to the app"},
		{head + "option http-keep-alive\noption http-server-close", forbidsReuse, `"option http-keep-alive" is ignored`},
		{head + "option http-server-close\nhttp-reuse always", forbidsReuse, `"http-reuse always" is ignored`},
		{head + "http-reuse never\noption http-keep-alive", forbidsReuse, `because of "http-reuse never"`},
		{head + "http-reuse sometimes", nil, "is ignored"},
		{"0_FRONTEND_BACKEND_GLUE=use_backend {backend}\noption http-keep-alive", nil, "only a backend template"},
		{server + "option http-keep-alive\nserver {serverName} {host_ipv4}:{port} send-proxy",
			func(b *Backend) { b.SendProxy = true }, "serves only one client"},
		{head + "option httpchk GET /primary", nil, "runs no health checks"},
		{head + "http-request deny unless {{ hdr(x-token) hunter2 }}", closed, `hdr(x-token) ..." may restrict`},
		{head + "redirect scheme https if {{ path_beg /a }}", closed, "may restrict access"},
		{head + "stick-table type ip", nil, `"stick-table type ip" is ignored`},
		{head + strings.Repeat("log global\n", maxTemplateLines+1), closed, "first 200 lines"},
		{server + "server {serverName} {host_ipv4}:{port}{cookieOptions} maxconn 5 send-proxy ssl check inter 2s",
			func(b *Backend) { b.MaxConns, b.SendProxy, b.Scheme = 5, true, "https" }, ""},
		{server + "server {serverName} {host_ipv4}:{port} proto h2", func(b *Backend) { b.Scheme = "h2c" }, ""},
		{server + "server {serverName} {host_ipv4}:{port} proto fcgi", closed, "not supported"},
		{server + "server {serverName} {host_ipv4}:{port} proto h2 ssl",
			func(b *Backend) { b.DenyAll, b.Scheme = true, "https" }, "excludes"},
		{server + "server {serverName} {host_ipv4}:{port} proto h2 send-proxy", func(b *Backend) { b.DenyAll, b.SendProxy = true, true }, "excludes"},
		{"0_BIND_OPTIONS=alpn h2,http/1.1", nil, ""},
		{"0_BIND_OPTIONS=alpn http/1.1", nil, `options "alpn"`},
		{server + "server {serverName} {host_ipv4}:{port} backup", nil, `options "backup"`},
		{server + "server s 169.254.169.254:80", closed, "link-local"},
		{server + "server s [::ffff:169.254.169.254]:80", closed, "link-local"},
	} {
		t.Run(c.label[:min(len(c.label), 60)], func(t *testing.T) {
			want := *build(Options{}, newApp("/a", 1, "0_VHOST=a")).Routes[0].Backend
			if c.change != nil {
				c.change(&want)
			}
			table := build(Options{CertDir: "/etc/ssl"}, newApp("/a", 1, "0_VHOST=a", c.label))
			if got := *table.Routes[0].Backend; !reflect.DeepEqual(got, want) {
				t.Errorf("backend = %+v, want %+v", got, want)
			}
			if c.problem == "" {
				checkProblems(t, table)
			} else {
				checkProblems(t, table, c.problem)
			}
		})
	}
}

// T-51: The lines that allow reuse had no effect under marathon-lb's default options.
func TestReuseIsNoted(t *testing.T) {
	const head = "0_BACKEND_HEAD=backend {backend}\nmode {mode}\noption http-keep-alive"
	problems := build(Options{}, newApp("/a", 1, "0_VHOST=a", head)).Problems
	if len(problems) != 1 || !problems[0].IsNote || !strings.Contains(problems[0].Message, "shares idle connections") {
		t.Errorf("Problems = %+v, want a note about shared connections", problems)
	}

	checkProblems(t, build(Options{}, newApp("/a", 1, "0_MODE=tcp", head)), "cannot be reused in tcp mode")
}

// T-11, T-12, T-16: Labels and templates select hosts and paths.
func TestRules(t *testing.T) {
	const acl = "0_HTTP_FRONTEND_ACL="
	for _, c := range []struct {
		options Options
		labels  []string
		routes  string
		problem string
	}{
		{Options{}, []string{"0_VHOST=HTTP://A.example/, b.example:80 c."}, "a.example b.example c", ""},
		{Options{}, []string{"0_VHOST=a,b`c"}, "a", "expected a host name"},
		{Options{}, []string{"0_VHOST=a", "0_PATH=-i /x /long"}, "a/long a/x", ""},
		{Options{}, []string{"0_VHOST=a", "0_PATH=x"}, "", "No request can match"},
		{Options{}, []string{"0_PATH=/x", "0_MODE=http"}, "", "without HAPROXY_0_VHOST"},
		{Options{}, []string{"0_STICKY=true"}, "", "in tcp mode"},
		{Options{StrictMode: true}, []string{"0_VHOST=a"}, "", ""},
		{Options{StrictMode: true}, []string{"0_VHOST=a", "0_ENABLED=yes"}, "a", ""},
		{Options{}, []string{"0_VHOST=a", "HAPROXY_GROUP="}, "", "has no group"},
		{Options{}, []string{"0_VHOST=a", "0_BALANCE=x", "HAPROXY_GROUP=internal"}, "", ""},
		{Options{Groups: []string{"*"}}, []string{"0_VHOST=a", "HAPROXY_GROUP="}, "a", ""},
		{Options{}, []string{"0_VHOST=a.test", acl + "acl host_{cleanedUpHostname} hdr_end(host) -i {hostname}\n" +
			"use_backend {backend} if host_{cleanedUpHostname}"}, "a.test *.a.test", ""},
		{Options{}, []string{"0_VHOST=.a.test", acl + "acl x hdr_end(host) -i {hostname}\nuse_backend {backend} if x"}, "*.a.test", ""},
		{Options{}, []string{"0_VHOST=a", "0_HTTPS_FRONTEND_ACL=use_backend {backend} if {{ ssl_fc_sni {hostname} }}"}, "a", ""},
		{Options{}, []string{"0_VHOST=a", acl + "acl p path_beg /p\nuse_backend {backend} if p"}, "a/p a */p", ""},
		{Options{}, []string{acl + "acl p path_beg /p\nuse_backend {backend} if path_p"}, "", "does not use this template"},
		{Options{}, []string{"0_VHOST=a", acl + "acl p path_beg /p\nhttp-request deny if p"}, "a", "deny"},
		{Options{}, []string{"0_VHOST=a", acl + "use_backend other if host_x"}, "a", "All clients are denied"},
		{Options{Domain: "d"}, nil, "web-x-shop.d", ""},
		{Options{Domain: "d"}, []string{"0_VHOST=a"}, "a", ""},
		{Options{Domain: "d"}, []string{"0_MODE=tcp"}, "", ""},
		{Options{Domain: "d"}, []string{"HAPROXY_GROUP=internal"}, "", ""},
		{Options{Domain: "d"}, []string{"0_BIND_ADDR=10.0.0.1"}, "", ""},
		{Options{Domain: "d"}, []string{"0_BIND_ADDR=10.0.0.1", "0_VHOST=a"}, "a", ""},
		{Options{Domain: "d"}, []string{"0_BIND_ADDR=*"}, "web-x-shop.d", ""},
		{Options{Domain: "d"}, []string{"0_FRONTEND_HEAD=frontend {backend}\n  bind 10.0.0.1:{servicePort}\n  mode {mode}"}, "", ""},
		{Options{Domain: "d"}, []string{"traefik.frontend.auth.basic=x"}, "", ""},
		{Options{Domain: "d"}, []string{"traefik.enable=false"}, "", ""},
		{Options{Traefik: true, Domain: "d"}, []string{"0_BIND_ADDR=10.0.0.1"}, "", ""},
		{Options{Traefik: true, Domain: "d"}, []string{"0_BIND_ADDR=10.0.0.1", "traefik.enable=true"}, "shop-web.x.d web-x-shop.d", ""},
		{Options{}, []string{"traefik.frontend.rule=Host:a"}, "", ""},
		{Options{Traefik: true, Domain: "d"}, []string{"traefik.frontend.rule=Host:a,b; Path:/x"}, "a/x b/x", ""},
		{Options{Traefik: true}, []string{"traefik.frontend.rule=Host:a", "traefik.tags=internal"}, "", ""},
		{Options{Traefik: true}, []string{"traefik.frontend.rule=Host:a;Method:GET"}, "", "only Host"},
		{Options{Traefik: true}, []string{"traefik.x.frontend.rule=Host:x", "traefik.y.frontend.rule=PathPrefix:/y",
			"traefik.protocol=h2c"}, "x */y", "Add the hosts"},
		{Options{Traefik: true}, []string{"traefik.backend=b"}, "", "without a rule"},
		{Options{Traefik: true}, []string{"traefik.frontend.rule=Host:a", "traefik.backend.maxconn.amount=1"}, "a", "no effect"},
		{Options{Traefik: true, Domain: "d"}, nil, "shop-web.x.d web-x-shop.d", ""},
		{Options{Traefik: true, Domain: "d"}, []string{"traefik.enable=true"}, "shop-web.x.d web-x-shop.d", ""},
		{Options{Traefik: true, Domain: "d"}, []string{"traefik.enable=false"}, "", ""},
		{Options{Traefik: true, Domain: "d"}, []string{"traefik.My_UI.portIndex=0"}, "my-ui.shop-web.x.d", ""},
		{Options{Traefik: true}, []string{"traefik.domain=e"}, "shop-web.x.e", ""},
		{Options{Traefik: true}, []string{"traefik.frontend.auth.basic=x"}, "", "without a rule"},
	} {
		t.Run(fmt.Sprint(c.labels), func(t *testing.T) {
			table := build(c.options, newApp("/shop/web.x", 1, c.labels...))
			var routes []string
			for _, route := range table.Routes {
				routes = append(routes, route.String())
			}
			if got := strings.Join(routes, " "); got != c.routes {
				t.Errorf("routes = %q, want %q", got, c.routes)
			}
			if c.problem == "" {
				checkProblems(t, table)
			} else {
				checkProblems(t, table, c.problem)
			}
		})
	}
}

// T-51: A host that marathon-lb would never match is served with a note.
func TestLenientHostsHaveNote(t *testing.T) {
	for _, host := range []string{"*.a.example", "http://a.example", "a.example:8080"} {
		table := build(Options{}, newApp("/a", 1, "0_VHOST="+host))
		if len(table.Routes) != 1 || len(table.Problems) != 1 || !table.Problems[0].IsNote {
			t.Errorf("host %s: %d routes and the problems %+v, want one route and one note", host, len(table.Routes), table.Problems)
		}
	}
}

// T-17, T-51: A route that marathon-lb would never select is served with a note.
func TestLongerPathHasNote(t *testing.T) {
	for id, notes := range map[core.PathID]int{"/a": 0, "/z": 1} {
		table := build(Options{}, newApp("/m", 1, "0_VHOST=a", "0_PATH=/x"), newApp(id, 2, "0_VHOST=a", "0_PATH=/x/y"))
		checkProblems(t, table)
		if len(table.Problems) != notes {
			t.Errorf("longer path in %s: Problems = %+v, want %d notes", id, table.Problems, notes)
		}
	}
}

// T-11: Templates disable the service port and configure its listener.
func TestListenerTemplates(t *testing.T) {
	table := build(Options{}, newApp("/a", 1, "0_FRONTEND_HEAD=", "0_FRONTEND_BACKEND_GLUE="),
		newApp("/b", 2, "0_BIND_OPTIONS=accept-proxy"))
	if ports := table.ServicePorts; len(ports) != 1 || ports[0].Port != 2 || !ports[0].AcceptProxy {
		t.Errorf("ServicePorts = %+v, want only port 2 with AcceptProxy", ports)
	}
	checkProblems(t, table)
}

// T-16, T-18: The longest path comes first, and an invalid password denies access without being quoted.
func TestPasswords(t *testing.T) {
	table := build(Options{}, newApp("/a", 1, "0_VHOST=a", "0_AUTH=Staff Only:ann:$1$salt$ez2vlPGdaLYkJam5pWs/Y1"),
		newApp("/b", 2, "0_VHOST=a", "0_PATH=/b", "0_AUTH=realm:bob:hunter2"))
	if p := table.Passwords; len(p) != 4 || !p[0].Invalid || p[1].Invalid || p[1].Realm != "Staff Only" {
		t.Errorf("Passwords = %+v, want the invalid one of /b before the valid one of /a, and a copy of each", p)
	}
	if checkProblems(t, table, "returns 403"); strings.Contains(fmt.Sprint(table.Problems), "hunter2") {
		t.Errorf("Problems = %v, want no password in them", table.Problems)
	}
}

// T-12: Apps with the same backend share traffic according to their weights.
func TestSharedTraefikBackend(t *testing.T) {
	table := build(Options{Traefik: true},
		newApp("/a", 1, "traefik.frontend.rule=Host:a", "traefik.backend=shop", "traefik.weight=3"),
		newApp("/b", 2, "traefik.frontend.rule=Host:a", "traefik.backend=shop"))
	if got := table.Routes[0].Backend.Targets; len(got) != 2 || got[0].Weight != 3 || got[1].Weight != 1 {
		t.Errorf("targets = %+v, want the weights 3 and 1", got)
	}
	checkProblems(t, table)
}

// T-12: A route denies all clients if it has an access restriction of Traefik 1, which the gateway cannot enforce.
func TestTraefikRestrictionsDenyAccess(t *testing.T) {
	const rule, password = "traefik.frontend.rule=Host:a", "traefik.frontend.auth.basic=ann:hunter2"
	const public, private = "traefik.x.frontend.rule=Host:a", "traefik.y.frontend.rule=Host:b"
	for _, c := range []struct {
		labels []string
		denied string
	}{
		{[]string{rule, password}, "a"},
		{[]string{rule, "traefik.frontend.auth.basic.users=ann:hunter2"}, "a"},
		{[]string{rule, "traefik.frontend.auth.digest.usersFile=/users"}, "a"},
		{[]string{rule, "traefik.frontend.auth.forward.address=https://sso"}, "a"},
		{[]string{rule, "traefik.frontend.whiteList.sourceRange=10.0.0.0/8"}, "a"},
		{[]string{rule, "traefik.frontend.whitelistSourceRange=10.0.0.0/8"}, "a"},
		{[]string{rule, "traefik.frontend.entryPoints=internal"}, "a"},
		{[]string{rule, "traefik.frontend.entryPoints=https"}, ""},
		{[]string{rule, "traefik.frontend.rateLimit.extractorFunc=client.ip"}, "a"},
		{[]string{rule, "traefik.frontend.headers.allowedHosts=b"}, "a"},
		{[]string{rule, "traefik.http.routers.web.middlewares=sso"}, "a"},
		{[]string{rule, "traefik.portIndex=7"}, "a"},
		{[]string{rule, "traefik.frontend.auth.basic="}, ""},
		{[]string{rule, "traefik.backend=shop", password}, "a"},
		{[]string{password}, "web.d"},
		{[]string{public, private, password}, "a b"},
		{[]string{public, private, "traefik.y.frontend.auth.basic=ann:hunter2"}, "b"},
		{[]string{rule, "traefik.y.frontend.auth.basic=ann:hunter2"}, "a"},
		{[]string{rule, private, "traefik.z.frontend.whiteList.sourceRange=10.0.0.0/8"}, "a"},
	} {
		t.Run(fmt.Sprint(c.labels), func(t *testing.T) {
			// The other apps come before and after /web in a shared backend, and must stay reachable.
			table := build(Options{Traefik: true, Domain: "d"}, newApp("/web", 1, c.labels...),
				newApp("/a", 2, "traefik.frontend.rule=Host:first", "traefik.backend=shop"),
				newApp("/z", 3, "traefik.frontend.rule=Host:last", "traefik.backend=shop"))
			var denied []string
			for _, route := range table.Routes {
				if route.Backend.DenyAll {
					denied = append(denied, route.String())
				}
			}
			if got := strings.Join(denied, " "); got != c.denied {
				t.Errorf("denied routes = %q, want %q", got, c.denied)
			}
			if c.denied == "" {
				checkProblems(t, table)
			} else {
				checkProblems(t, table, "All clients are denied")
			}
			if strings.Contains(fmt.Sprint(table.Problems), "hunter2") {
				t.Errorf("Problems = %v, want no password in them", table.Problems)
			}
		})
	}
}

func TestLimitsPerApp(t *testing.T) {
	var hosts strings.Builder
	for n := range 2 * maxRulesPerApp {
		fmt.Fprintf(&hosts, "h%d ", n)
	}
	table := build(Options{}, newApp("/a", 1, "0_VHOST="+hosts.String()))
	if len(table.Routes) != maxRulesPerApp {
		t.Errorf("the table has %d routes, want %d", len(table.Routes), maxRulesPerApp)
	}
	checkProblems(t, table, "at most 2000 routes")
	table = build(Options{}, newApp("/a", 1, "0_VHOST="+strings.ReplaceAll(hosts.String(), "h", "!")))
	if len(table.Problems) != maxProblemsPerApp {
		t.Errorf("the table has %d problems, want %d", len(table.Problems), maxProblemsPerApp)
	}
}

// FuzzLabels checks that labels never cause a panic, an unsafe value in the table, or a change to a reserved host.
func FuzzLabels(f *testing.F) {
	for name := range portLabels {
		f.Add("0_"+name, "-i /a b:1", "0_VHOST", "a")
	}
	f.Add("0_BACKEND_SERVER_OPTIONS", "server a [::1]:80 ssl verify none maxconn", "0_MODE", "tcp")
	f.Add("0_BACKEND_HEAD", "timeout server 1d\nrspadd a:\\ 'b'\nredirect scheme https", "0_VHOST", "*.example")
	f.Add("0_HTTP_FRONTEND_ACL", "acl a hdr_end(host) .{hostname}\nuse_backend {backend} if a {{ path_beg /x }}",
		"0_VHOST", "example")
	f.Add("traefik.s.frontend.rule", "Host:a;PathPrefixStrip:/b", "traefik.s.portIndex", "0")
	f.Add("=", "", "", "a")
	f.Add("VIP_0", "/a:1", "HAPROXY_DEPLOYMENT_GROUP", "victim")
	options := Options{Traefik: true, Domain: "d", VIPNetwork: netip.MustParsePrefix("fd00::/64"),
		Reservations: []Reservation{{"/victim", "victim.example"}}}
	f.Fuzz(func(t *testing.T, key1, value1, key2, value2 string) {
		app := newApp("/fuzz", 1, key1+"="+value1, key2+"="+value2)
		app.Definition.Ports[0].Labels = app.Labels
		table := build(options, app, newApp("/victim", 2, "0_VHOST=victim.example", "HAPROXY_DEPLOYMENT_GROUP=victim"))
		checkRoutes(t, table, map[string]core.PathID{"victim.example/x": "/victim"})
		checkTargets(t, findBackend(table.Routes, "victim.example", "/"), "10.0.0.1:2")
		for _, password := range table.Passwords {
			if password.Matches("victim.example", password.Path) {
				t.Errorf("the password %+v covers a reserved host", password)
			}
		}
		for _, route := range table.Routes {
			b := route.Backend
			if strings.ContainsAny(route.String()+route.StripPrefix+b.Name, "` \"\r\n") ||
				strings.ContainsAny(fmt.Sprint(b.RootRedirect, b.RequestHeaders, b.ResponseHeaders), "\r\n\x00") {
				t.Errorf("the route %+v with the backend %+v contains an unsafe character", route, b)
			}
		}
	})
}

// T-16: The default mode follows the first health check of a port. The expected values are those of marathon-lb.
func TestModeFollowsHealthChecks(t *testing.T) {
	const borrowed = "0_BACKEND_HEALTHCHECK_PORT_INDEX=1"
	for _, c := range []struct {
		checks, label string
		want          Protocol
	}{
		{`{"protocol": "MESOS_HTTP", "portIndex": 0}`, "", TCP},
		{`{"protocol": "COMMAND"}, {"protocol": "HTTP", "portIndex": 0}`, "", HTTP},
		{`{"protocol": "TCP", "portIndex": 0}, {"protocol": "HTTP", "port": 8081}`, "", TCP},
		{`{"protocol": "MESOS_HTTP", "portIndex": 1}`, borrowed, HTTP},
		{`{"protocol": "TCP", "portIndex": 1}`, borrowed, TCP},
		{`{"protocol": "HTTP", "portIndex": 0}, {"protocol": "TCP", "portIndex": 1}`, borrowed, HTTP},
		{`{"protocol": "TCP", "portIndex": 0}, {"protocol": "HTTP", "portIndex": 1}`, borrowed, TCP},
	} {
		var definition core.App
		decode(t, `{"portDefinitions": [{"port": 1}, {"port": 2}], "healthChecks": [`+c.checks+`]}`, &definition)
		app := newApp("/a", 1, c.label)
		app.Definition = NewAppDefinition(&definition)
		if got := findServicePort(build(Options{}, app), 1).Protocol; got != c.want {
			t.Errorf("mode with the checks %s and the label %q = %s, want %s", c.checks, c.label, got, c.want)
		}
	}
}
