package export

import (
	"regexp"
	"strings"
	"testing"

	"stadion/offers/kubernetes/spectest"
	"stadion/offers/kubernetes/translate"
)

// exportOne returns the manifest of an app that has an image and the given further fields, and its text in one line.
func exportOne(t *testing.T, fields string, options *Settings) (*manifest, string) {
	t.Helper()
	if !strings.Contains(fields, `"container"`) {
		fields += `,"container":{"type":"DOCKER","docker":{"image":"app"}}`
	}
	if !strings.Contains(fields, `"upgradeStrategy"`) {
		fields += `,"upgradeStrategy":{"minimumHealthCapacity":1,"maximumOverCapacity":1}`
	}
	specs := []Item{{Spec: spectest.ParseWithDefaults(t, []byte(`{"id":"/app","cmd":"serve",`+fields+`}`))}}
	e, err := newExport(testConfig(), specs, options)
	if err != nil {
		t.Fatal(err)
	}
	out, _, err := ToYAML(testConfig(), specs, options)
	if err != nil || len(e.missing()) > 0 {
		t.Fatalf("ToYAML() = %s, %v, want a manifest", out, err)
	}
	return e.manifests[0], oneLine(string(out))
}

// An exported pod leaves the node's network.
func TestExportedUseOfNode(t *testing.T) {
	const (
		bridge    = `"networks":[{"mode":"container/bridge"}],`
		noOverlap = `"instances":3,"upgradeStrategy":{"minimumHealthCapacity":0.5,"maximumOverCapacity":0},`
	)
	container := func(docker, rest string) string {
		return `"container":{"type":"DOCKER","docker":{"image":"app"` + docker + `}` + rest + `}`
	}
	parameter := func(key, value string) string { return `,"parameters":[{"key":"` + key + `","value":"` + value + `"}]` }
	mapping := func(host string) string {
		return `,"portMappings":[{"containerPort":80,"protocol":"tcp","hostPort":` + host + `}]`
	}
	mount := func(mode string) string {
		return `,"volumes":[{"containerPath":"/data","hostPath":"/data","mode":"` + mode + `"}]`
	}
	for _, c := range []struct {
		fields, want, unwanted string
	}{
		{bridge + container("", mapping("81")), "not opened on the node", "hostPort: 8"},
		{bridge + container(parameter("net", "host"), mapping("0")), "host networking", "hostPort: 8"},
		{bridge + container(parameter("publish", "82:80"), ""), "the host port 82", "hostPort: 8"},
		{noOverlap + container("", mount("RW")), "hostPath", "hostNetwork"},
		{noOverlap + container("", mount("RO")), "hostPath", "hostNetwork"},
		{container("", mount("RW")), "hostPath", "hostNetwork"},
	} {
		_, text := exportOne(t, c.fields, nil)
		if !strings.Contains(text, c.want) || strings.Contains(text, c.unwanted) {
			t.Errorf("the export of %s is\n%s\nwant it to contain %q and not %q", c.fields, text, c.want, c.unwanted)
		}
	}
}

func TestExportKeepsOverriddenVariables(t *testing.T) {
	_, text := exportOne(t, `"env":{"HOST":"db.example","MARATHON_APP_VERSION":"seven"}`, nil)
	for _, want := range []string{"name: HOST value: db.example", "name: MARATHON_APP_VERSION value: seven"} {
		if !strings.Contains(text, want) {
			t.Errorf("the export is\n%s\nwant it to contain %q", text, want)
		}
	}
	if strings.Contains(text, translate.SampleUUID) {
		t.Errorf("the export contains the ID of the sample task:\n%s", text)
	}
}

// An app on the host's network may listen on a port that only its callers name.
func TestExportOpensPortsThatCallersName(t *testing.T) {
	caller := spectest.ParseWithDefaults(t, []byte(`{"id":"/caller","cmd":"call","env":{"CACHE":"redis://app.marathon.mesos:6379/0"}}`))
	options := &Settings{Others: []Item{{Spec: caller}}}
	_, text := exportOne(t, `"portDefinitions":[{"port":0,"protocol":"tcp"}]`, options)
	if !strings.Contains(text, "targetPort: 6379") {
		t.Errorf("the export is\n%s\nwant a Service with the port 6379", text)
	}
}

// The rules of all apps share one ConfigMap. The manual promises that 1,500 apps fit.
func TestDNSRulesAreSmall(t *testing.T) {
	const maxConfigMapSize, apps = 1 << 20, 1500
	spec := spectest.ParseWithDefaults(t, []byte(`{"id":"/production/payments/gateway","cmd":"serve",
		"container":{"type":"DOCKER","docker":{"image":"app"}},"portDefinitions":[{"port":10000,"protocol":"tcp","name":"http"}]}`))
	e, err := newExport(testConfig(), []Item{{Spec: spec}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	rules := e.manifests[0].dnsRules()
	if apps*len(rules) > maxConfigMapSize {
		t.Errorf("the rules of one app take %d bytes, want at most %d:\n%s", len(rules), maxConfigMapSize/apps, rules)
	}

	var patterns []string
	for _, line := range regexp.MustCompile(`(?m)^ +match (\S+)$`).FindAllStringSubmatch(rules, -1) {
		patterns = append(patterns, line[1])
	}
	anyRule := regexp.MustCompile("^(" + strings.Join(patterns, "|") + ")$")
	for _, name := range append(e.manifests[0].taskNames(), "_http._gateway-payments-production._tcp.marathon.mesos") {
		if !anyRule.MatchString(name + ".") {
			t.Errorf("no rule matches %s:\n%s", name, rules)
		}
	}
}

func TestExportedPortsHaveTheirNames(t *testing.T) {
	m, text := exportOne(t, `"portDefinitions":[{"port":10000,"protocol":"tcp","name":"http"},{"port":10001,"protocol":"tcp"}]`, nil)
	if strings.Contains(text, "port0") || !strings.Contains(text, "targetPort: http") || !strings.Contains(text, "targetPort: port1") ||
		len(m.template.Spec.Containers[0].Ports) != 2 {
		t.Errorf("the export is %s, want only the ports http and port1", text)
	}
}

func TestDNSRulesCoverOnlyOwnAndCalledNames(t *testing.T) {
	options := &Settings{}
	for id, labels := range map[string]string{"/cache": "", "/queue": `"VIP_0":"/jobs:80"`, "/unrelated": `"VIP_0":"/other:80"`} {
		definition := `{"id":"` + id + `","cmd":"serve","portDefinitions":[{"port":10001,"protocol":"tcp","labels":{` + labels + `}}]}`
		options.Others = append(options.Others, Item{Spec: spectest.ParseWithDefaults(t, []byte(definition))})
	}

	_, text := exportOne(t, `"portDefinitions":[{"port":10000,"protocol":"tcp"}],
		"env":{"CACHE":"cache.marathon.mesos","QUEUE":"jobs.marathon.l4lb.thisdcos.directory:80"}`, options)
	for service, want := range map[string]bool{"app": true, "cache": true, "queue": true, "unrelated": false} {
		if got := strings.Contains(text, "IN CNAME "+service+"."); got != want {
			t.Errorf("the export has a rule for %s: %t, want %t:\n%s", service, got, want, text)
		}
	}
}
