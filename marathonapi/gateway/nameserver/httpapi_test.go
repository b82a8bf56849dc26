package nameserver

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
)

func get(s *Server, path string) (int, string) {
	recorder := httptest.NewRecorder()
	s.Handler().ServeHTTP(recorder, httptest.NewRequest(http.MethodGet, path, nil))
	return recorder.Code, strings.TrimSpace(recorder.Body.String())
}

// T-32, T-37.
func TestHTTPAPI(t *testing.T) {
	old := startUpstream(t, replyWith("broker.kafka.mesos. 60 A 10.7.7.7"))
	s := startServer(t, Config{Version: "1.2.3", MesosDNS: []string{old}, Resolvers: []string{old}}, newTestTable())
	const service = `{"service":"_Own._tcp.marathon.mesos","host":"own-hpsp8-s1.marathon.mesos.",`
	for path, want := range map[string]string{
		"/v1/hosts/OWN.marathon.mesos": `[{"host":"own.marathon.mesos.","ip":"127.0.9.1"},` +
			`{"host":"own.marathon.mesos.","ip":"fd01:b::9"}]`,
		"/v1/hosts/missing.marathon.mesos.": `[{"host":"","ip":""}]`,
		"/v1/hosts/www.example.org":         `[{"host":"","ip":""}]`,
		"/v1/hosts/a..mesos":                `[{"host":"","ip":""}]`,
		"/v1/hosts/broker.kafka.mesos":      `[{"host":"broker.kafka.mesos.","ip":"10.7.7.7"}`,
		"/v1/services/_Own._tcp.marathon.mesos": `[` + service + `"ip":"127.0.9.1","port":"8080"},` +
			service + `"ip":"fd01:b::9","port":"8080"}]`,
		"/v1/services/_missing._tcp.marathon.mesos": `[{"service":"","host":"","ip":"","port":""}]`,

		"/v1/version": `"Version":"1.2.3"`,
		"/v1/config":  `"Resolvers":["` + old + `"]`,
		"/v1/enumerate": `{"frameworks":[{"name":"marathon","tasks":[{"name":"bridge",` +
			`"id":"bridge.instance-71d21321-a8f3-11f0-3547-5dfe356285de._app.1",` +
			`"records":[{"name":"bridge.marathon.slave.mesos.","host":"127.0.1.1","rtype":"A"},`,
	} {
		if code, body := get(s, path); code != http.StatusOK || !strings.Contains(body, want) {
			t.Errorf("GET %s = %d %s, want 200 with %s", path, code, body, want)
		}
	}
}

// T-32: every record set of /v1/axfr equals the DNS response for its name.
func TestZoneTransferMatchesDNS(t *testing.T) {
	table := newTestTable()
	table.Apps[3].Tasks[0].Draining = true
	s := startServer(t, Config{}, table)
	var zone struct {
		Records map[string]map[string][]string
	}
	_, body := get(s, "/v1/axfr")
	if err := json.Unmarshal([]byte(body), &zone); err != nil {
		t.Fatalf("GET /v1/axfr = %s, want JSON: %v", body, err)
	}
	for kind, name := range map[string]string{"As": "leader.mesos.", "AAAAs": "own.marathon.mesos.",
		"SRVs": "_sip-port._web.shop.prod._udp.marathon.mesos."} {
		if len(zone.Records[kind][name]) != 1 {
			t.Errorf("Records.%s[%q] = %v, want one record", kind, name, zone.Records[kind][name])
		}
		for name, values := range zone.Records[kind] {
			slices.Sort(values)
			want := strings.ReplaceAll(strings.Join(values, " "), ".marathon.mesos.", "")
			checkAnswers(t, s, map[string]string{strings.TrimSuffix(kind, "s") + " " + name: want})
		}
	}
}

// T-07: an empty list would make clients remove all their backends.
func TestHTTPAPIWithoutState(t *testing.T) {
	s := startServer(t, Config{}, nil)
	for _, path := range []string{"/v1/hosts/a.marathon.mesos", "/v1/services/_a._tcp.marathon.mesos", "/v1/axfr",
		"/v1/enumerate"} {
		if code, body := get(s, path); code != http.StatusServiceUnavailable {
			t.Errorf("GET %s = %d %s, want 503", path, code, body)
		}
	}
}
