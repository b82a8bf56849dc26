package routing

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"stadion/core"
)

// appWithLabels returns an app with two ports. The labels are given as KEY=VALUE.
func appWithLabels(id core.PathID, labels ...string) *core.App {
	app := &core.App{ID: id, Labels: map[string]string{},
		PortDefinitions: []core.PortDefinition{{Port: 10000, Protocol: "tcp"}, {Port: 10001, Protocol: "tcp"}}}
	for _, label := range labels {
		key, value, _ := strings.Cut(label, "=")
		app.Labels[key] = value
	}
	return app
}

// K-44: a route is portable only if it cannot bypass an access restriction, and all other labels are listed.
func TestFindPortableRoutes(t *testing.T) {
	const host, rule = "HAPROXY_0_VHOST=a.example", "traefik.frontend.rule=Host:a.example"
	const auth = "AUTH=realm:user:$1$salt$ez2vlPGdaLYkJam5pWs/Y1"
	for name, c := range map[string]struct {
		labels, otherApp []string
		routes           []string // host, path, port index and groups
		dropped          []string // a substring of each entry
		isRestricted     bool
	}{
		"hosts and paths": {labels: []string{"HAPROXY_1_VHOST=a.example,b.example", "HAPROXY_1_PATH=/api", "HAPROXY_1_STICKY=false"},
			routes: []string{"a.example/api 1 []", "b.example/api 1 []"}},
		"group": {labels: []string{host, "HAPROXY_0_GROUP=internal", "HAPROXY_0_STICKY=true"},
			routes: []string{"a.example 0 [internal]"}, dropped: []string{"service port 10000", "labels.HAPROXY_0_STICKY"}},
		"traefik": {labels: []string{rule + ";PathPrefixStrip:/x", "traefik.portIndex=1", "traefik.frontend.entryPoints=http"},
			routes: []string{"a.example/x 1 []"}, dropped: []string{"prefix /x", "labels.traefik.frontend.entryPoints"}},
		"invalid host": {labels: []string{host + ",a b!"}, routes: []string{"a 0 []", "a.example 0 []"},
			dropped: []string{"labels.HAPROXY_0_VHOST"}},
		"disabled":    {labels: []string{host, "HAPROXY_0_ENABLED=false"}, dropped: []string{"_ENABLED", "_VHOST"}},
		"passthrough": {labels: []string{host, "HAPROXY_0_MODE=tcp"}, dropped: []string{"pass TLS", "_MODE", "_VHOST"}},

		"password":         {labels: []string{host, "HAPROXY_0_" + auth}, isRestricted: true},
		"invalid password": {labels: []string{host, "HAPROXY_0_AUTH=x"}, isRestricted: true},
		"allow list":       {labels: []string{host, "HAPROXY_0_BACKEND_NETWORK_ALLOWED_ACL=10.0.0.0/8"}, isRestricted: true},
		"template":         {labels: []string{host, "HAPROXY_0_BACKEND_HEAD=http-request deny if x"}, isRestricted: true},
		"password template": {labels: []string{host, "HAPROXY_0_BACKEND_HEAD=http-request auth realm {realm} if !ok"},
			isRestricted: true},
		"client certificate":  {labels: []string{host, "HAPROXY_0_BIND_OPTIONS=verify required"}, isRestricted: true},
		"traefik password":    {labels: []string{rule, "traefik.frontend.auth.basic=u:p"}, isRestricted: true},
		"traefik allow list":  {labels: []string{rule, "traefik.frontend.whiteList.sourceRange=10.0.0.0/8"}, isRestricted: true},
		"traefik entry point": {labels: []string{rule, "traefik.frontend.entryPoints=vpn"}, isRestricted: true},
		"redirect to HTTPS":   {labels: []string{host, "HAPROXY_0_REDIRECT_TO_HTTPS=true"}, isRestricted: true},
		"traefik redirect":    {labels: []string{rule, "traefik.frontend.redirect.entryPoint=https"}, isRestricted: true},
		"traefik only HTTPS":  {labels: []string{rule, "traefik.frontend.entryPoints=https"}, isRestricted: true},
		"redirect of another app": {labels: []string{host, "HAPROXY_0_PATH=/api"}, isRestricted: true,
			otherApp: []string{host, "HAPROXY_0_REDIRECT_TO_HTTPS=true"}},
		"password on a path of another app": {labels: []string{host}, isRestricted: true,
			otherApp: []string{host, "HAPROXY_0_PATH=/admin", "HAPROXY_0_" + auth}},
		"password on another host": {labels: []string{host}, routes: []string{"a.example 0 []"},
			otherApp: []string{"HAPROXY_0_VHOST=b.example", "HAPROXY_0_" + auth}},
		"allow list on a path of another port": {isRestricted: true, labels: []string{host, "HAPROXY_1_VHOST=a.example",
			"HAPROXY_1_PATH=/admin", "HAPROXY_1_BACKEND_NETWORK_ALLOWED_ACL=10.0.0.0/8"}},
	} {
		t.Run(name, func(t *testing.T) {
			got := FindPortableRoutes([]core.RunSpec{appWithLabels("/a", c.labels...), appWithLabels("/b", c.otherApp...)}, true)["/a"]
			var routes []string
			for _, r := range got.Routes {
				routes = append(routes, fmt.Sprintf("%s%s %d %v", r.Host, r.Path, r.PortIndex, r.Groups))
			}
			if !slices.Equal(routes, c.routes) || got.IsRestricted != c.isRestricted {
				t.Errorf("FindPortableRoutes() has routes %q and IsRestricted %t, want %q and %t", routes, got.IsRestricted,
					c.routes, c.isRestricted)
			}
			if !c.isRestricted && !slices.EqualFunc(got.Dropped, c.dropped, strings.Contains) {
				t.Errorf("FindPortableRoutes() dropped %q, want %q", got.Dropped, c.dropped)
			}
		})
	}
}

func TestUnpublishedRouteIsNotPortable(t *testing.T) {
	for labels, want := range map[string]int{
		"HAPROXY_0_VHOST=a.example":                        0,
		"HAPROXY_0_VHOST=a.example HAPROXY_GROUP=external": 1,
		"traefik.frontend.rule=Host:a.example":             1,
	} {
		got := FindPortableRoutes([]core.RunSpec{appWithLabels("/a", strings.Fields(labels)...)}, false)["/a"]
		if len(got.Routes) != want {
			t.Errorf("FindPortableRoutes(%s) = %+v, want %d routes", labels, got, want)
		}
	}
}
