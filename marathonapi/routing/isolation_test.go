package routing

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"stadion/core"
)

// T-24: A route without a host does not receive the requests for another team's hosts, even if the owner is suspended
// or serves only some paths.
func TestRoutesWithoutHostSkipReservedHosts(t *testing.T) {
	suspended := newApp("/team/suspended", 2, "0_VHOST=old.team.example")
	suspended.Instances = 0
	table := build(Options{Traefik: true, Reservations: []Reservation{{"/team", "*.team.example"}, {"/a", "a.team.example"}}},
		newApp("/team/api", 1, "0_VHOST=www.team.example", "0_PATH=/api"), suspended, newApp("/a", 3, "0_PORT=80"),
		newApp("/team/docs", 4, "traefik.frontend.rule=PathPrefix:/docs"))
	checkRoutes(t, table, map[string]core.PathID{"www.team.example/api": "/team/api", "www.team.example/login": "",
		"old.team.example/": "", "www.team.example/docs": "/team/docs", "a.team.example/docs": "/a",
		"other.example/": "/a", "other.example/docs": "/team/docs"})
}

func TestDeploymentGroupCannotTakeOverAppID(t *testing.T) {
	table := build(Options{}, newApp("/a", 1, "0_MODE=http", "HAPROXY_DEPLOYMENT_GROUP=team/web"),
		newApp("/team/web", 2, "0_MODE=http"))
	if got := table.FindByAppID("/team/web").App; got != "/team/web" {
		t.Errorf(`FindByAppID("/team/web") belongs to %s, want /team/web`, got)
	}
}

// T-11: Paths for all hosts are copied to every host, so one app may have only a few.
func TestPathsForAllHostsAreLimited(t *testing.T) {
	var paths strings.Builder
	for n := range maxPathsPerPort {
		fmt.Fprintf(&paths, " /%03d", n)
	}
	table := build(Options{}, newApp("/web", 1, "0_VHOST=web"),
		newApp("/wide", 2, "0_VHOST=wide", "0_HTTPS_FRONTEND_ACL=",
			"0_HTTP_FRONTEND_ACL=acl p path_beg"+paths.String()+"\nuse_backend {backend} if p"))
	if got, want := len(table.Routes), 1+2*maxAllHostRulesPerApp; got != want {
		t.Errorf("the table has %d routes, want %d", got, want)
	}
	checkProblems(t, table, "at most 10 paths for all hosts")
}

// T-11: A template cannot publish the gateway's own endpoints, which would reveal the password hashes of other apps.
func TestStaticServersExcludeOwnEndpoints(t *testing.T) {
	for server, isUsed := range map[string]bool{"127.0.0.1:9092": false, "[::1]:9092": false, "0.0.0.0:9092": false,
		"local.example:9092": false, "127.0.0.1:8000": true, "10.0.0.9:9092": true, "10.0.0.5:9092": false,
		"[::ffff:10.0.0.5]:9092": false, "10.0.0.5:1": false, "127.0.0.1:2": false, "10.0.0.9:2": true, "11.1.2.3:80": false,
		"1.2.3.4:80": false, "1.2.3.4:81": true} {
		other := newApp("/b", 2)
		other.Definition.Ports[0].Labels = map[string]string{"VIP_0": "1.2.3.4:80"}
		b := newBuilder(Options{OwnPorts: []uint16{9092}, OwnAddrs: []netip.Addr{netip.MustParseAddr("10.0.0.5")},
			VIPNetwork: netip.MustParsePrefix("11.0.0.0/8")},
			newApp("/a", 1, "0_VHOST=a", "0_BACKEND_SERVER_OPTIONS=server s "+server), other)
		b.SetHost("local.example", []netip.Addr{netip.MustParseAddr("127.0.0.2")})
		table := b.Build()
		if got := len(table.Routes[0].Backend.Targets) > 0; got != isUsed || got == (len(table.Problems) > 0) {
			t.Errorf("server %s: used = %v with the problems %v, want used = %v", server, got, table.Problems, isUsed)
		}
	}
}

// A fixed port of a task that runs on the gateway's machine is treated like a static server.
func TestFixedPortExcludesOwnEndpoints(t *testing.T) {
	options := Options{Traefik: true, OwnPorts: []uint16{9092}, OwnAddrs: []netip.Addr{netip.MustParseAddr("10.0.0.1")}}
	b := newBuilder(options, newApp("/a", 1, "traefik.frontend.rule=Host:a", "traefik.port=10002"))
	checkProblems(t, b.Build())
	b.SetApp(newApp("/b", 10002))
	for range 2 { // The second table is an incremental update.
		table := b.Build()
		checkProblems(t, table, "/a : The server 10.0.0.1:10002 is not used")
		if targets := table.Routes[0].Backend.Targets; len(targets) > 0 {
			t.Errorf("Targets = %v, want none", targets)
		}
	}
	b.RemoveApp("/b")
	checkProblems(t, b.Build())
}

// An app that moves to a container network needs no permission for a fixed port, but its old tasks are still on the agent.
func TestFixedPortOfContainerNetworkExcludesAgent(t *testing.T) {
	app := newApp("/a", 1, "traefik.frontend.rule=Host:a", "traefik.port=22")
	app.Definition.HasContainerNetwork = true
	inContainer := newTask("/a.2", 2)
	inContainer.IPs = []netip.Addr{netip.MustParseAddr("9.0.0.2")}
	app.Tasks = append(app.Tasks, inContainer)
	targets := build(Options{Traefik: true}, app).Routes[0].Backend.Targets
	if len(targets) != 1 || targets[0].Addr.String() != "9.0.0.2:22" {
		t.Errorf("Targets = %v, want only 9.0.0.2:22", targets)
	}
}

// T-18: A password also protects the routes of other apps, but it replaces no password and respects --hosts.
func TestPasswordProtectsRoutesOfOtherApps(t *testing.T) {
	table := build(Options{Domain: "example", Reservations: []Reservation{{"/", "*.example"}, {"/team", "team.example"}}},
		newApp("/default-host", 6), newApp("/web", 1, "0_VHOST=*.example", "0_PATH=/api", "0_AUTH=web:user:$1$salt$ez2vlPGdaLYkJam5pWs/Y1"),
		newApp("/api", 2, "0_VHOST=a.example"), newApp("/locked", 3, "0_VHOST=b.example", "0_AUTH=own:user:$1$salt$ez2vlPGdaLYkJam5pWs/Y1"),
		newApp("/open", 4, "0_VHOST=open.test"), newApp("/team/web", 5, "0_VHOST=team.example"))
	realms := map[core.PathID][]string{}
	for _, password := range table.Passwords {
		realms[password.App] = append(realms[password.App], password.Realm)
	}
	if got, want := fmt.Sprint(realms), "map[/api:[web] /locked:[own web] /web:[web own]]"; got != want {
		t.Errorf("realms in order of precedence = %s, want %s", got, want)
	}
}

// T-12: Traefik orders all routes by their priority, whose default is the length of the rule.
func TestOrderThatDiffersFromTraefikIsReported(t *testing.T) {
	const rule = "traefik.frontend.rule="
	options := Options{Traefik: true}
	api := newApp("/api", 1, rule+"Host:a;PathPrefix:/api")
	checkProblems(t, build(options, api, newApp("/web", 2, rule+"Host:a")))
	checkProblems(t, build(options, api, newApp("/web", 2, rule+"Host:a,www.a-long-name.example")), "Set frontend.priority")
	checkProblems(t, build(options, api, newApp("/web", 2, rule+"PathPrefix:/", "traefik.frontend.priority=99")), "Add the hosts")
}

// T-13: The first VIP gets a contested address.
func TestAddressCannotTakeOverNamedVIP(t *testing.T) {
	network := netip.MustParsePrefix("11.0.0.0/24")
	thief := newApp("/a", 1)
	thief.Definition.Ports[0].Labels = map[string]string{"VIP_0": vipAddress(network, "shop").String() + ":80"}
	owner := newApp("/b", 2)
	owner.Definition.Ports[0].Labels = map[string]string{"VIP_0": "/shop:80"}
	table := build(Options{VIPNetwork: network}, thief, owner)
	checkProblems(t, table, "which a VIP of /b already uses")
}
