package discovery

import (
	"fmt"
	"strings"
	"testing"
)

func calleesIn(s Setting) string {
	var callees []string
	for _, m := range s.Mentions(DefaultDomain) {
		callees = append(callees, m.Callee("marathon", DefaultDomain))
	}
	return strings.Join(callees, " ")
}

func TestCallee(t *testing.T) {
	for text, want := range map[string]string{
		"postgres://shop:hunter2@db.marathon." + VIPZone + ":5432/shop": "/db",
		"http://web-shop.marathon.mesos/":                               "web-shop",
		"db-${STAGE}.marathon." + VIPZone:                               AnyVIP,
		"marathon." + VIPZone:                                           AnyVIP,
		"$APP.marathon.mesos":                                           AnyApp,
		"broker.kafka.mesos":                                            NoApp,
		"example.com":                                                   "",
	} {
		if got := calleesIn(Setting{Value: text}); got != want {
			t.Errorf("callees of %q = %q, want %q", text, got, want)
		}

		hosts := JoinHosts(text)
		if got := calleesIn(Setting{Value: hosts}); got != want || strings.Contains(hosts, "hunter2") {
			t.Errorf("JoinHosts(%q) = %q with the callees %q, want only the names for %q", text, hosts, got, want)
		}
	}

	if got := calleesIn(Setting{Variable: "NO_PROXY", Value: "localhost,.marathon.mesos"}); got != NoApp {
		t.Errorf("callees of NO_PROXY = %q, want no app", got)
	}
}

func TestJoinHostsLimit(t *testing.T) {
	var text strings.Builder
	for n := range maxSecretHostsBytes {
		fmt.Fprintf(&text, "app%d.marathon.mesos,", n)
	}

	if got := calleesIn(Setting{Value: JoinHosts(text.String())}); got != AnyApp+" "+AnyVIP {
		t.Errorf("callees = %.100q, want all apps and VIPs", got)
	}
}
