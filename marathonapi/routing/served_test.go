package routing

import (
	"testing"

	"stadion/core"
)

func TestAreRoutesServed(t *testing.T) {
	type (
		labels   = map[string]string
		gateways = []core.RouteSelection
	)
	external := core.RouteSelection{Groups: []string{"external"}}
	internal := core.RouteSelection{Groups: []string{"internal"}}
	strict := core.RouteSelection{Groups: []string{"external"}, StrictMode: true}
	hostsOnly := core.RouteSelection{Groups: []string{"external"}, NeedsRoute: true}
	all := core.RouteSelection{Groups: []string{AllGroups}}
	traefik := core.RouteSelection{Groups: []string{AllGroups}, Traefik: true}

	for _, c := range []struct {
		labels   labels
		gateways gateways
		want     bool
	}{
		{labels{"HAPROXY_GROUP": "external"}, gateways{external}, true},
		{labels{"HAPROXY_GROUP": "external"}, gateways{internal}, false},
		{labels{"HAPROXY_GROUP": "external"}, gateways{strict}, false},
		{labels{"HAPROXY_GROUP": "external"}, gateways{hostsOnly}, false},
		{labels{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "a"}, gateways{hostsOnly}, true},
		{labels{"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "a", "HAPROXY_1_PORT": "5432"}, gateways{hostsOnly}, false},
		{labels{"HAPROXY_GROUP": "external", "traefik.enable": "false"}, gateways{external}, true},
		{labels{"HAPROXY_GROUP": "external", "traefik.enable": "false", "traefik.http.routers.a.tls": "true"}, gateways{external}, true},
		{labels{"HAPROXY_GROUP": "external", "HAPROXY_0_ENABLED": "true"}, gateways{strict}, true},
		{labels{"HAPROXY_GROUP": "external", "HAPROXY_0_ENABLED": "true", "HAPROXY_1_VHOST": "a"}, gateways{strict}, false},
		{labels{"HAPROXY_0_GROUP": "external", "HAPROXY_1_PORT": "5432"}, gateways{external}, false},
		{labels{"HAPROXY_GROUP": "external,internal"}, gateways{external}, false},
		{labels{"HAPROXY_GROUP": "external,internal"}, gateways{external, internal}, true},
		{labels{"traefik.frontend.rule": "Host:a"}, gateways{all}, false},
		{labels{"traefik.frontend.rule": "Host:a"}, gateways{traefik}, true},
		{labels{"traefik.http.routers.a.rule": "Host(`a`)"}, gateways{traefik}, false},
	} {
		app := &core.App{ID: "/web", Labels: c.labels, Networks: []core.Network{{Mode: core.NetworkHost}},
			PortDefinitions: []core.PortDefinition{{Port: 10000, Protocol: "tcp"}, {Port: 10001, Protocol: "tcp"}}}
		if got := AreRoutesServed(app, c.gateways); got != c.want {
			t.Errorf("AreRoutesServed(%v, %v) = %t, want %t", c.labels, c.gateways, got, c.want)
		}
	}
}
