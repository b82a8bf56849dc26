package handlers

import (
	"strings"
	"testing"

	"stadion/core"
	"stadion/core/state"
	"stadion/marathonapi/types"
)

// serverWithSites returns a server with a gateway for the group "external", and with a running app for each set of labels.
func serverWithSites(t *testing.T, sites map[core.PathID]map[string]string) (s *Server, body func(user, method, path, body string) string) {
	st := state.New()
	st.PutGateway(&core.Gateway{ID: "a:80", SeenAt: start})
	for id, labels := range sites {
		site := testApp(id, 1)
		site.HealthChecks, site.Labels, site.PortDefinitions = nil, labels, []core.PortDefinition{{Protocol: "tcp"}}
		st.PutGroup(&core.Group{ID: id.Parent(), Version: start})
		st.PutSpec(site)
		st.PutStable(id, core.StableVersions{Stable: start})
		st.PutInstance(runningInstance(site, 1))
	}

	s, _ = staticServer(st)
	h := guardedServer(t, s)
	requestAs(h, "admin", "POST", types.GatewaysPath, `{"id": "a:80", "services": {"groups": ["external"], "httpPort": 80}}`)
	return s, func(user, method, path, body string) string {
		return requestAs(h, user, method, path, body).Body.String()
	}
}

func siteLabels(group, path string) map[string]string {
	return map[string]string{"HAPROXY_GROUP": group, "HAPROXY_0_VHOST": "site.example", "HAPROXY_0_PATH": path}
}

func TestTakenRouteNamesOnlyVisibleApps(t *testing.T) {
	_, body := serverWithSites(t, map[core.PathID]map[string]string{
		"/other/copy": siteLabels("external", "/shop"), "/team/site": siteLabels("external", "/shop"),
		"/team/api": siteLabels("external", "/api"),
	})

	for _, c := range []struct {
		user, path, text string
		want             bool
	}{
		{"admin", "/v2/status/apps/team/site", "site.example/shop to /other/copy instead", true},
		{"admin", "/v2/status/apps/other/copy", "takes the route site.example/shop from /team/site", true},
		{"admin", "/v2/status/apps?q=is:problem", `"withProblems":1`, true},
		{"owner", "/v2/status/apps?q=is:problem", "site.example/shop to another app instead", true},
		{"owner", "/v2/status/apps?q=is:problem", "/other", false},
		{"owner", "/v2/status/apps/team/api", `"problems"`, false},
	} {
		if got := body(c.user, "GET", c.path, ""); strings.Contains(got, c.text) != c.want {
			t.Errorf("GET %s as %s = %s; want %q: %t", c.path, c.user, got, c.text, c.want)
		}
	}
}

func TestCopyOfASiteNeedsAConfirmation(t *testing.T) {
	_, body := serverWithSites(t, map[core.PathID]map[string]string{"/team/site": siteLabels("external", "/shop")})
	for path, want := range map[string]bool{"/shop": true, "/api": false} {
		got := body("admin", "PUT", "/v2/apps/dev/site?dryRun=true",
			`{"cmd": "run", "ports": [12345],
			"labels": {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "site.example", "HAPROXY_0_PATH": "`+path+`"}}`)
		if !strings.Contains(got, `"steps"`) || strings.Contains(got, `"affectsAccess":true`) != want {
			t.Errorf("the dry run for the path %s = %s; want an objection: %t", path, got, want)
		}
	}
}

// The longer path wins, so the path / takes every visitor from an app without a path.
func TestRootPathIsTheSameRouteAsTheBareHost(t *testing.T) {
	_, body := serverWithSites(t, map[core.PathID]map[string]string{
		"/team/site": {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "site.example"},
	})

	for labels, want := range map[string]bool{
		`"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": "site.example", "HAPROXY_0_PATH": "/"`: true,
		`"traefik.frontend.rule": "Host:site.example;PathPrefix:/"`:                             true,
		`"traefik.frontend.rule": "Host:site.example;Path:/"`:                                   false,
	} {
		got := body("admin", "PUT", "/v2/apps/dev/site?dryRun=true", `{"cmd": "run", "ports": [12345], "labels": {`+labels+`}}`)
		if !strings.Contains(got, `"steps"`) || strings.Contains(got, `"shared-host"`) != want {
			t.Errorf("the dry run with the labels %s = %s; want a warning about the host: %t", labels, got, want)
		}
	}
}

func TestMarathonLBMayServeAGroupBesideAGateway(t *testing.T) {
	for _, hasMarathonLB := range []bool{false, true} {
		s, body := serverWithSites(t, map[core.PathID]map[string]string{"/team/site": siteLabels("legacy", "/shop")})
		if hasMarathonLB {
			s.cfg.MarathonLB = []string{"/marathon-lb"}
		}

		got := body("admin", "GET", "/v2/status/apps/team/site", "")
		if strings.Contains(got, "gateway serves the group") == hasMarathonLB {
			t.Errorf("with marathon-lb %t, the status is %s", hasMarathonLB, got)
		}
	}
}
