package assess

import (
	"bytes"
	"encoding/json"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"stadion/marathonapi/types"
)

var allInstalled = Installed{HasGateway: true, HasVIPs: true, HasPodDNS: true}

func TestGatewayReportsDecideTheVerdict(t *testing.T) {
	inCluster := &types.GatewayServices{DNSDomain: "mesos", IsInCluster: true}
	onAgents := &types.GatewayServices{DNSDomain: "mesos", HasVIPs: true}

	for name, c := range map[string]struct {
		gateways []*types.GatewayServices
		verdict  types.Verdict
		steps    int
	}{
		"only on the agents": {[]*types.GatewayServices{onAgents}, types.NeedsAttention, 0},
		"no names on Mesos":  {[]*types.GatewayServices{inCluster, {HTTPPort: 80}}, types.NeedsAttention, 0},
		"no VIPs on Mesos":   {[]*types.GatewayServices{inCluster, {DNSDomain: "mesos"}}, types.Moves, 1},
		"on both engines":    {[]*types.GatewayServices{inCluster, onAgents}, types.Moves, 0},
	} {
		env := Environment{Installed: Installed{HasPodDNS: true}}
		env.AddGateways(c.gateways)

		item := itemOf(Assess([]Definition{app(t, "/web", vip("/web:80"))}, env), "/web")
		if item.Verdict != c.verdict || len(item.Requires) != c.steps {
			t.Errorf("%s: Assess() = %q after %v, want %q after %d steps", name, item.Verdict, item.Requires, c.verdict, c.steps)
		}
	}
}

func TestRequiredSetup(t *testing.T) {
	const servicePort = `"container": {"portMappings": [{"containerPort": 80, "hostPort": 0, "servicePort": 10001}]}`
	routed, resolved := withGateway, withGateway
	routed.IsRouted, resolved.Zones = true, map[string]bool{"mesos": true, "consul": true}
	for _, c := range []struct {
		fields, other string
		env           Environment
		want          string
	}{
		{"", "", routed, ""},
		{vip("/web:80"), "", Environment{Network: withGateway.Network, Installed: allInstalled}, ""},
		{variable("db.marathon.mesos"), "", withGateway, "gateway dns-forward"},
		{variable("db.marathon.mesos db.service.consul"), "", resolved, "gateway"},
		{noPorts, variable("web.marathon.mesos"), routed, "gateway container-routes"},
		{vip("/web:80"), "", withGateway, "gateway dns-forward vip-network"},
		{servicePort, variable("web.marathon.mesos"), withGateway, "gateway"},
		{servicePort, variable("web.marathon.mesos:10001"), withGateway, "gateway node-gateways"},
		{`"labels": {"HAPROXY_0_VHOST": "web.marathon.mesos"}`, variable("http://web.marathon.mesos/"), withGateway,
			"gateway node-gateways"},
		{`"uris": ["file:///docker.tar.gz", "https://example.com/a.zip"]`, "", Environment{}, "pull-secret fetch-image"},
	} {
		item := itemOf(Assess([]Definition{app(t, "/web", c.fields), app(t, "/other", c.other)}, c.env), "/web")
		var names []string
		for _, step := range item.Requires {
			names = append(names, step.Name)
		}
		if got := strings.Join(names, " "); got != c.want || item.Verdict != types.Moves {
			t.Errorf("Assess(%s; %s) = %q after the steps %q, want moves after %q", c.fields, c.other, item.Verdict, got, c.want)
		}
	}
}

func TestReportsShowRequiredSetup(t *testing.T) {
	a := Assess([]Definition{app(t, "/plain", ""), app(t, "/web", `"uris": ["https://example.com/a.zip"]`)}, withGateway)
	var text, page, object bytes.Buffer
	for _, err := range []error{WriteText(&text, a, false), WriteHTML(&page, a, time.Time{}), json.NewEncoder(&object).Encode(a)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	for report, patterns := range map[string][]string{
		text.String(): {`/plain +app +moves +- +-\n`, `/web +app +moves +- +fetch-image\n`, `1 requires setup first`,
			`fetch-image \(required by 1\): Start the servers`},
		page.String():   {`(?s)<h3>/web .*holds only after.*Start the servers`, `fetch-image \(required by 1\)`},
		object.String(): {`"id":"/web".*"requires":\[{"name":"fetch-image","action":"Start the servers`},
	} {
		for _, pattern := range patterns {
			if !regexp.MustCompile(pattern).MatchString(report) {
				t.Errorf("the report does not match %s:\n%s", pattern, report)
			}
		}
	}
}

// The dry run of a move names each kind of advice once, and omits the setup that the servers' flags show to be done.
func TestAdviceIsNotRepeated(t *testing.T) {
	caller := variable("api.marathon.mesos") + `, "healthChecks": []`
	definitions := []Definition{app(t, "/a", caller), app(t, "/b", caller), app(t, "/api", "")}
	env := withGateway
	items := Assess(definitions, env).Items
	advice := FormatNotes(items) + FormatSetup(items)
	for _, once := range []string{"no-health-check (/a, /b)", stepDNSForward.Action} {
		if strings.Count(advice, once) != 1 {
			t.Errorf("the advice does not contain %q exactly once:\n%s", once, advice)
		}
	}
	env.Installed = allInstalled
	items = Assess(definitions, env).Items
	advice = FormatNotes(items) + FormatSetup(items)
	if strings.Contains(advice, "gateway") || strings.Contains(advice, "name") {
		t.Errorf("the advice repeats the setup of an installed gateway:\n%s", advice)
	}
}

func TestHTMLReportCanBeShared(t *testing.T) {
	d := app(t, "/web", hostPath("/srv"))
	d.Source = "/home/me/web.json"
	broken := Definition{ID: "/home/me/b.json", Source: "/home/me/b.json", Invalid: "open /home/me/b.json: denied"}
	var page bytes.Buffer
	err := WriteHTML(&page, Assess([]Definition{d, broken}, Environment{}), time.Date(2026, 3, 4, 0, 0, 0, 0, time.UTC))
	for _, want := range []string{"4 March 2026", meanings["host-path"], "from web.json", "Resolve the findings"} {
		if err != nil || !strings.Contains(page.String(), want) || strings.Contains(page.String(), "/home") {
			t.Errorf("WriteHTML() = %v, want %q and no directory in\n%s", err, want, &page)
		}
	}
}

func TestSetupStepsAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../cmd/stadion/docs/reference-assessment.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range setupSteps {
		if row := "| `" + step.Name + "` |"; !strings.Contains(string(page), row) {
			t.Errorf("reference-assessment.md lacks the row %s", row)
		}
	}
}
