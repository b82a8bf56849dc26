package gateway

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"stadion/core"
	"stadion/marathonapi/gateway/proxy"
	"stadion/marathonapi/routing"
	"stadion/marathonapi/types"
)

func TestReportedURLsAreLimited(t *testing.T) {
	table := &routing.Table{}
	addRoute := func(app core.PathID, pathBytes int) {
		match := routing.Match{Host: "a.example", Path: "/" + strings.Repeat("p", pathBytes)}
		table.Routes = append(table.Routes, &routing.Route{Match: match, Backend: &routing.Backend{App: app}})
	}
	addRoute("/long", maxURLBytes)
	const pathBytes = maxURLBytes / 2
	for n := range 2 * maxTotalURLBytes / pathBytes {
		addRoute(core.PathID(fmt.Sprint("/app", n)), pathBytes)
	}
	urls := listURLs(table, "edge", 80, 443, nil)
	if urls["/long"] != nil || urls["/app0"] == nil || len(urls) > maxTotalURLBytes/pathBytes {
		t.Errorf("listURLs() has %d apps, with %.40q for /long; want at most %d, without /long", len(urls), urls["/long"],
			maxTotalURLBytes/pathBytes)
	}
}

func TestIdentify(t *testing.T) {
	for address, want := range map[string][2]string{
		"":                  {"edge", "edge"},
		":80":               {"edge:80", "edge"},
		"0.0.0.0:80":        {"edge:80", "edge"},
		"127.0.0.1:80":      {"edge:80", "127.0.0.1"},
		"192.0.2.1:80":      {"edge:192.0.2.1:80", "192.0.2.1"},
		"[fe80::1%eth0]:80": {"edge:fe80::1:80", "fe80::1"},
	} {
		id, host := identify("edge", address)
		if id != want[0] || host != want[1] {
			t.Errorf("identify(%q) = %q, %q; want %q", address, id, host, want)
		}
	}
}

func TestClosedServicePortHasNoURL(t *testing.T) {
	table := &routing.Table{ServicePorts: []routing.ServicePort{
		{Protocol: routing.HTTP, Port: 10000, Backend: &routing.Backend{App: "/a"}}}}
	d := &describer{gateway: &Gateway{}}
	closed := listURLs(table, "edge", 80, 0, d.servesPort)
	d.gateway.config.Proxy.ServesPort = func(routing.ServicePort) bool { return true }
	open := listURLs(table, "edge", 80, 0, d.servesPort)
	if len(closed) != 0 || len(open) != 1 {
		t.Errorf("listURLs() = %v for a closed port and %v for an open one, want only the latter", closed, open)
	}
}

func TestOnlyOverdueCertificatesAreReported(t *testing.T) {
	now := time.Now()
	certificate := func(source string, days, daysLeft int) proxy.CertificateInfo {
		return proxy.CertificateInfo{Source: source, NotBefore: now.AddDate(0, 0, daysLeft-days), NotAfter: now.AddDate(0, 0, daysLeft)}
	}

	certificates := []proxy.CertificateInfo{certificate("due", 90, 29), certificate("short", 6, 2), certificate("yearly", 365, 40)}
	if got := firstExpiring(certificates, now); got != nil {
		t.Errorf("firstExpiring() = %+v, want nil", got)
	}

	certificates = append(certificates, certificate("later", 365, 29), certificate("first", 90, 22))
	if got := firstExpiring(certificates, now); got == nil || got.Source != "first" {
		t.Errorf("firstExpiring() = %+v, want the certificate first", got)
	}
}

func TestSoonestSiteCertificatesAreReported(t *testing.T) {
	now := time.Now()
	certificates := []proxy.CertificateInfo{{Source: proxy.SelfSigned, NotAfter: now}}
	for days := 2 * types.MaxReportedCertificates; days > 0; days-- {
		certificates = append(certificates, proxy.CertificateInfo{Names: []string{"a", "b", "c", "d"}, NotAfter: now.AddDate(0, 0, days)})
	}

	got := listSiteCertificates(certificates)
	want := types.GatewayCertificate{Hosts: "a, b, c and 1 more", ExpiresAt: core.NewTimestamp(now.AddDate(0, 0, 1))}
	if len(got) != types.MaxReportedCertificates || got[0] != want {
		t.Errorf("listSiteCertificates() = %+v, want %d that begin with %+v", got, types.MaxReportedCertificates, want)
	}
	if listSiteCertificates(nil) == nil {
		t.Error("listSiteCertificates(nil) = nil, which the leader takes for unknown certificates")
	}
}
