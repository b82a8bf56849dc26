package routing

import (
	"slices"
	"strings"
	"testing"

	"stadion/core"
)

// The server decides on names and permissions without knowing the flags of the gateways. No gateway may therefore find a
// route or a foreign target in a definition that the server has not seen.
func TestServerSeesWhatAnyGatewayServes(t *testing.T) {
	const foreignHost = "acl h hdr(host) -i shop.example\nuse_backend {backend} if h"
	templates := []map[string]string{
		{"HAPROXY_1_HTTP_FRONTEND_ACL": foreignHost},
		{"HAPROXY_1_HTTPS_FRONTEND_ACL": "acl p path_beg /login\nuse_backend {backend} if p"},
		{"HAPROXY_1_BACKEND_HTTP_OPTIONS": "server s 127.0.0.1:22"},
		{"HAPROXY_1_BACKEND_SERVER_OPTIONS": "server s 127.0.0.1:22"},
		{"HAPROXY_0_VHOST": "own.test", "HAPROXY_1_HTTP_FRONTEND_ACL": foreignHost},
		{"HAPROXY_2_VHOST": "no-such-port.test", "HAPROXY_1_HTTP_FRONTEND_ACL": foreignHost},
	}
	for length := 200; length < maxHostLength; length++ {
		templates = append(templates, map[string]string{"traefik." + strings.Repeat("s", length) + ".port": "22"})
	}
	for _, labels := range templates {
		labels["HAPROXY_1_GROUP"] = "external"
		labels["HAPROXY_1_ENABLED"] = "true"
		app := &core.App{ID: "/a/web", Labels: labels, PortDefinitions: []core.PortDefinition{{Protocol: "tcp"}, {Protocol: "tcp"}}}
		for _, options := range []Options{
			{Groups: []string{"external"}},
			{Groups: []string{"external"}, Domain: "d"},
			{Groups: []string{AllGroups}, Domain: "d", StrictMode: true},
			{Groups: []string{AllGroups}, Domain: "d", Traefik: true},
		} {
			checkServerSeesServices(t, app, options)
		}
	}
}

func checkServerSeesServices(t *testing.T, app *core.App, options Options) {
	t.Helper()
	claims := Claims(app)
	services, _ := parseLabels(StateWithoutTasks(app), &options)
	for _, s := range services {
		if (len(s.servers) > 0 || s.targetPort != 0) && len(ForeignTargetFields(app)) == 0 {
			t.Errorf("labels %q with %+v: the gateway has a foreign target that needs no permission", app.Labels, options)
		}
		for _, r := range s.rules {
			isClaim := func(c Claim) bool { return c.kind == routeName && c.value == r.Host && c.path.Path == r.Path }
			if !strings.HasSuffix(r.Host, ".d") && !slices.ContainsFunc(claims, isClaim) {
				t.Errorf("labels %q with %+v: the route %s is not claimed", app.Labels, options, r.Match)
			}
		}
	}
}
