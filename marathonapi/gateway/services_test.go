package gateway

import (
	"fmt"
	"strings"
	"testing"

	"stadion/marathonapi/routing"
)

func TestOnlyPublishedPortsAreReported(t *testing.T) {
	published, err := parsePublished(strings.Fields("host=lb.example http=80 tcp=10000-10004 udp=53"))
	if err != nil {
		t.Fatal(err)
	}
	proxyConfig, err := parseProxyConfig(Flags{ServicePorts: true, ReservedPorts: []string{"10002"}})
	if err != nil {
		t.Fatal(err)
	}

	d := &describer{gateway: &Gateway{config: Config{Published: published, Proxy: proxyConfig}}}
	httpPort, httpsPort := d.clientPorts()
	got := fmt.Sprint(httpPort, httpsPort, d.servicePortRanges(routing.TCP), d.servicePortRanges(routing.UDP))
	if want := "80 0 [{10000 10001} {10003 10004}] [{53 53}]"; got != want {
		t.Errorf("ports = %s, want %s", got, want)
	}

	for _, value := range []string{"80", "http=1-2", "tcp=2-1", "udp=65536", "host=a/b"} {
		if _, err := parsePublished([]string{value}); err == nil {
			t.Errorf("parsePublished(%q) succeeded", value)
		}
	}
}
